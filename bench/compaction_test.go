package main

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// BenchmarkCompaction compacts a log in which every key occurs twice, with memory for fewer keys than it has: how long that takes,
// and what of the processor and of memory. COMPACT_MB and COMPACT_KEYS say how large it is, COMPACT_BUFFER is
// log.cleaner.dedupe.buffer.size; COMPACT_WHO is millrace, kafka or both.
func BenchmarkCompaction(b *testing.B) {
	number := func(name string, otherwise int) int {
		if n, err := strconv.Atoi(os.Getenv(name)); err == nil {
			return n
		}
		return otherwise
	}
	mb, keys, buffer := number("COMPACT_MB", 2048), number("COMPACT_KEYS", 2_000_000), number("COMPACT_BUFFER", 16<<20)
	settings := map[string]string{"log.cleaner.dedupe.buffer.size": strconv.Itoa(buffer), "log.cleaner.backoff.ms": "100", "log.segment.delete.delay.ms": "0", "log.retention.ms": "-1"}
	for _, name := range strings.Fields(cmp.Or(os.Getenv("COMPACT_WHO"), "millrace kafka")) {
		b.Run(name, func(b *testing.B) {
			if name == "kafka" {
				k := oracle.StartOn(b, []string{"-Xms1g", "-Xmx1g", "-XX:+UseG1GC"}, settings)
				compaction(b, compacting{k.Process, name, k.Addr, k.Dir, func() *process.Process { k.Restart(b); return k.Process }}, mb, keys, buffer)
				return
			}
			n := node.Start(b, settings)
			compaction(b, compacting{n.Process, name, n.Addr, n.Dir, func() *process.Process { n.Restart(b); return n.Process }}, mb, keys, buffer)
		})
	}
}

// compacting is a broker whose compaction is measured.
type compacting struct {
	*process.Process
	name, addr, dir string
	restart         func() *process.Process
}

func compaction(b *testing.B, s compacting, mb, keys, buffer int) {
	ctx := context.Background()
	client, err := kgo.NewClient(kgo.SeedBrokers(s.addr), kgo.DefaultProduceTopic("t"), kgo.ProducerBatchMaxBytes(1<<20), kgo.MaxBufferedRecords(200_000), kgo.ProducerLinger(20*time.Millisecond),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		b.Fatal(err)
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	set := func(key, value string) {
		if r, err := admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: key, Value: &value}}, "t"); err != nil || r[0].Err != nil {
			b.Fatalf("%s=%s: %v %v", key, value, err, r)
		}
	}
	segment, ratio := strconv.Itoa(max(mb/20, 1)<<20), "0"
	if r, err := admin.CreateTopic(ctx, 1, 1, map[string]*string{"segment.bytes": &segment, "min.cleanable.dirty.ratio": &ratio}, "t"); err != nil || r.Err != nil {
		b.Fatal(err, r.Err)
	}
	if err := awaitLeaders(ctx, admin, "t", 1); err != nil {
		b.Fatal(err)
	}
	// The same input for everybody: twice every key, in another order each time.
	size := mb << 20 / keys / 2
	dice := rand.New(rand.NewPCG(1, 2))
	var failed atomic.Pointer[error]
	for range 2 {
		for _, key := range dice.Perm(keys) {
			value := make([]byte, max(size-28, 0))
			for i := 0; i+8 <= len(value); i += 8 {
				binary.LittleEndian.PutUint64(value[i:], dice.Uint64())
			}
			client.Produce(ctx, &kgo.Record{Key: fmt.Appendf(nil, "customer %09d", key), Value: value}, func(_ *kgo.Record, err error) {
				if err != nil {
					failed.CompareAndSwap(nil, &err)
				}
			})
		}
	}
	if err := client.Flush(ctx); err != nil {
		b.Fatal(err)
	}
	if err := failed.Load(); err != nil {
		b.Fatal(*err)
	}
	before := logBytes(s.dir)
	// The memory that the writing took does not count. A JVM exits with an error when it is asked to stop.
	if err := s.Stop(b, time.Minute); err != nil && s.name != "kafka" {
		b.Fatal(err)
	}
	s.Process = s.restart()
	time.Sleep(3 * time.Second)
	idle, cpu := resident(b, s.Pid()), cpuTime(b, s.Pid())
	began := time.Now()
	set("cleanup.policy", "compact")
	peak, last, compacted := idle, int64(0), false
	for !compacted {
		time.Sleep(20 * time.Millisecond)
		peak = max(peak, resident(b, s.Pid()))
		last, compacted = compactedTo(s.dir, "t", 0)
		if time.Since(began) > 10*time.Minute {
			b.Fatalf("compacted to %d after ten minutes", last)
		}
	}
	took := time.Since(began)
	fmt.Printf("%-6s %d MB, %d keys, buffer %d MiB: %.1f s, %.1f CPU s, %.0f MiB above idle (%.0f MiB), %d MB left\n", s.name, before>>20, keys, buffer>>20,
		took.Seconds(), (cpuTime(b, s.Pid()) - cpu).Seconds(), float64(peak-idle)/(1<<20), float64(idle)/(1<<20), logBytes(s.dir)>>20)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(took.Seconds(), "s")
}

// logBytes adds up the segments of the topic.
func logBytes(dir string) (sum int64) {
	for _, name := range segmentsIn(dir, "t", 0) {
		if info, err := os.Stat(name); err == nil {
			sum += info.Size()
		}
	}
	return sum
}

func segmentsIn(dir, topic string, partition int) []string {
	names, _ := filepath.Glob(filepath.Join(dir, fmt.Sprint(topic, "-", partition), "*.log"))
	return names
}

// compactedTo reads how far the log is compacted, and whether that is all: up to the segment that is appended to.
func compactedTo(dir, topic string, partition int) (offset int64, all bool) {
	segments := segmentsIn(dir, topic, partition)
	if len(segments) == 0 {
		return 0, false
	}
	active := int64(0)
	for _, name := range segments {
		base, _ := strconv.ParseInt(strings.TrimSuffix(filepath.Base(name), ".log"), 10, 64)
		active = max(active, base)
	}
	text, err := os.ReadFile(filepath.Join(dir, "cleaner-offset-checkpoint"))
	if err != nil {
		return 0, false
	}
	for line := range strings.Lines(string(text)) {
		if n, err := fmt.Sscanf(line, fmt.Sprintf("%s %d %%d", topic, partition), &offset); n == 1 && err == nil {
			return offset, offset >= active
		}
	}
	return 0, false
}
