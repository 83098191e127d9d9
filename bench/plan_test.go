package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
)

// planLoads are the loads of BenchmarkPlan: MB/s, KB in a batch, replicas, readers, partitions. LOADS gives others in the same form.
const planLoads = "20 100 3 4 6; 40 500 3 1 6; 5 16 3 2 24; 30 250 1 0 3; 0.5 2 2 1 100"

// planTolerance is how far a prediction may be off, as a share of the measurement.
const planTolerance = 0.3

// BenchmarkPlan puts steady loads on three nodes, and compares what `millrace plan` predicts for them with the kernel's counters. The plan
// gets the rate that the nodes acknowledged, so a load that falls behind is still compared fairly. The logs are on an ext4 file system of
// their own, whose device counts the writes. It needs root, mkfs.ext4 and ss.
func BenchmarkPlan(b *testing.B) {
	node.Binary(b) // it is built before TMPDIR changes
	table := "\n| MB/s, batch, replicas, readers, partitions | stored MB | disk MB/s | in MB/s | out MB/s | cores | memory MB |\n" +
		"|---|---|---|---|---|---|---|\n"
	for text := range strings.SplitSeq(cmp.Or(os.Getenv("LOADS"), planLoads), ";") {
		var l steadyLoad
		if _, err := fmt.Sscan(text, &l.rate, &l.batch, &l.replicas, &l.readers, &l.partitions); err != nil {
			b.Fatalf("LOADS has %q: %v", text, err)
		}
		b.Run(strings.Join(strings.Fields(text), "-"), func(b *testing.B) {
			device := ownDisk(b)
			b.Run("nodes", func(b *testing.B) { // they and their data are gone before the disk is
				table += l.compare(b, device)
				b.ReportMetric(0, "ns/op")
			})
		})
	}
	fmt.Println(table + "\nEach cell is predicted / measured, for the three nodes together.")
}

type steadyLoad struct {
	rate                                 float64
	batch, replicas, readers, partitions int
}

// resources are what `plan --output json` calls usage.
type resources struct {
	StoredBytes, DiskBytesPerSecond, ReceivedBytesPerSecond, SentBytesPerSecond, Cores, MemoryBytes float64
}

// compare runs the load, and returns its row of the table.
func (l steadyLoad) compare(b *testing.B, device string) string {
	measured, rate, seconds := l.measure(b, device)
	var plan struct{ Usage resources }
	out, errOut, err := node.Run(b, "", strings.Fields(fmt.Sprintf(
		"plan --write %.0fB/s --keep %.3fs --batch %dKB --replicas %d --readers %d --partitions %d --brokers 3 --output json",
		rate, seconds, l.batch, l.replicas, l.readers, l.partitions))...)
	if json.Unmarshal([]byte(out), &plan) != nil {
		b.Fatalf("plan: %v\n%s%s", err, out, errOut)
	}
	row := fmt.Sprintf("| %.3g, %d KB, %d, %d, %d |", rate/1e6, l.batch, l.replicas, l.readers, l.partitions)
	cell := func(name string, predicted, measured, unit, noise float64) {
		row += fmt.Sprintf(" %.4g / %.4g |", round3(predicted/unit), round3(measured/unit))
		if math.Abs(predicted-measured) > max(planTolerance*measured, noise) {
			b.Errorf("%s: plan predicts %.4g, and the nodes use %.4g", name, predicted, measured)
		}
	}
	p, m := plan.Usage, measured
	cell("stored bytes", p.StoredBytes, m.StoredBytes, 1e6, 0)
	cell("disk writes", p.DiskBytesPerSecond, m.DiskBytesPerSecond, 1e6, 0)
	cell("network in", p.ReceivedBytesPerSecond, m.ReceivedBytesPerSecond, 1e6, 0)
	cell("network out", p.SentBytesPerSecond, m.SentBytesPerSecond, 1e6, rate/100) // without followers and readers the plan says 0
	cell("cores", p.Cores, m.Cores, 1, 0)
	cell("memory", p.MemoryBytes, m.MemoryBytes, 1e6, 0)
	return row + "\n"
}

func round3(n float64) float64 {
	n, _ = strconv.ParseFloat(fmt.Sprintf("%.3g", n), 64)
	return n
}

// planRecord is the size of a value. Batches of any size can be filled with such records to within a few percent.
const planRecord = 200

const planTopic = "plan"

// measure returns what the nodes use, the bytes per second that they acknowledge, and for how long it measured. The bytes are counted
// before the producer starts and after all that it wrote has been read, so it does not matter how long the counting takes.
func (l steadyLoad) measure(b *testing.B, device string) (used resources, rate, seconds float64) {
	const stored = planRecord + 10 // with the record's header
	window := time.Duration(number(b, "SECONDS", 10)) * time.Second
	c := system{name: "disk", program: millraceNode, dirs: dataDirs(b.TempDir(), replicas),
		settings: map[string]string{"min.insync.replicas": "1"}}.start(b)
	if l.batch <= journaledBatchKB {
		c.fillJournals(b)
	}
	client, err := c.client()
	if err != nil {
		b.Fatal(err)
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	ctx, cancel := context.WithTimeout(b.Context(), window+2*time.Minute)
	var readers sync.WaitGroup
	defer readers.Wait()
	defer cancel()
	if err := makeTopic(ctx, admin, planTopic, int32(l.partitions), int16(l.replicas)); err != nil {
		b.Fatal(err)
	}
	var read atomic.Int64
	for range l.readers {
		readers.Go(func() { follow(ctx, b, c, &read) })
	}
	time.Sleep(2 * time.Second) // the followers create their logs
	mustRun(b, "sync", "--file-system", os.TempDir())

	before := readCounters(b, c, device)
	cpu, began := c.cpuSeconds(b), time.Now()
	producer := process.Start(b, "load", self(b, strings.Fields(fmt.Sprintf(
		"load -mode produce -raw -acks all -topic %s -brokers %s -record-size %d -batch-bytes %d -rate %f -duration 1h",
		planTopic, c.addr, planRecord, l.batch*1000, l.rate*1e6/stored))...))
	defer producer.Kill()
	time.Sleep(window)
	if err := producer.Signal(syscall.SIGSTOP); err != nil { // its connections stay open, and so do their counters
		b.Fatalf("%v: %s", err, producer.Output())
	}
	records := awaitRead(ctx, b, admin, l.readers, &read)
	cpu, seconds = c.cpuSeconds(b)-cpu, time.Since(began).Seconds()
	mustRun(b, "sync", "--file-system", os.TempDir()) // what the journal has is written to the logs later
	after := readCounters(b, c, device)
	return resources{after.stored - before.stored, (after.written - before.written) / seconds, (after.received - before.received) / seconds,
		(after.sent - before.sent) / seconds, cpu / seconds, after.resident}, float64(records) * stored / seconds, seconds
}

// journaledBatchKB is the size up to which batches are written to the journal.
const journaledBatchKB = 32

// fillJournals writes small batches until both halves of each node's journal have their full size. A growing journal is also filled with
// zeros, but the plan predicts the steady state.
func (c cluster) fillJournals(b *testing.B) {
	const seconds = 16 // 80 MB for two halves of 32 MiB
	const load = "-mode produce -raw -acks all -topic warmup -warmup 0s -record-size 1000 -batch-bytes 8000 -rate 5000"
	c.createTopic(b, "warmup", topicSpec{partitions: 24})
	c.mustGenerate(b, load, seconds*time.Second)
}

// follow reads the topic as it grows and counts its records, until the context ends.
func follow(ctx context.Context, b *testing.B, c cluster, read *atomic.Int64) {
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(c.addr, ",")...), kgo.ConsumeTopics(planTopic))
	if err != nil {
		b.Error(err)
		return
	}
	defer client.Close()
	for ctx.Err() == nil {
		read.Add(int64(client.PollFetches(ctx).NumRecords()))
	}
}

// awaitRead waits until the topic has stopped growing and all readers are at its end, and returns its records.
func awaitRead(ctx context.Context, b *testing.B, admin *kadm.Client, readers int, read *atomic.Int64) int64 {
	for last := int64(-1); ; time.Sleep(100 * time.Millisecond) {
		ends, err := admin.ListEndOffsets(ctx, planTopic)
		if err = cmp.Or(err, ends.Error()); err != nil {
			b.Fatal(err)
		}
		var records int64
		ends.Each(func(o kadm.ListedOffset) { records += o.Offset })
		if records == last && read.Load() == records*int64(readers) {
			return records
		}
		last = records
	}
}

func (c cluster) cpuSeconds(b *testing.B) (all float64) {
	for _, p := range c.nodes {
		all += cpuTime(b, p.Pid()).Seconds()
	}
	return all
}

// counters are the bytes of all nodes. All but resident only grow.
type counters struct{ stored, written, received, sent, resident float64 }

func readCounters(b *testing.B, c cluster, device string) (n counters) {
	n.written = 512 * wordOf(b, "/sys/block/"+device+"/stat", 6)
	sockets := mustRun(b, "ss", "--tcp", "--info", "--processes", "--numeric", "--oneline", "--no-header", "src", "127.0.0.0/8")
	for _, p := range c.nodes {
		n.resident += float64(os.Getpagesize()) * wordOf(b, fmt.Sprintf("/proc/%d/statm", p.Pid()), 1)
		for line := range strings.Lines(sockets) {
			if strings.Contains(line, fmt.Sprintf(",pid=%d,", p.Pid())) {
				n.received, n.sent = n.received+socketCounter(line, "bytes_received"), n.sent+socketCounter(line, "bytes_acked")
			}
		}
	}
	filepath.WalkDir(os.TempDir(), func(path string, e fs.DirEntry, err error) error {
		if err == nil && strings.HasPrefix(filepath.Base(filepath.Dir(path)), planTopic+"-") {
			if info, err := e.Info(); err == nil {
				n.stored += float64(info.Size())
			}
		}
		return nil
	})
	return n
}

func socketCounter(line, name string) (n float64) {
	if m := regexp.MustCompile(name + `:(\d+)`).FindStringSubmatch(line); m != nil {
		n, _ = strconv.ParseFloat(m[1], 64)
	}
	return n
}

// wordOf returns a number of a file, by its position.
func wordOf(b *testing.B, file string, i int) float64 {
	text, err := os.ReadFile(file)
	if err != nil {
		b.Fatal(err)
	}
	n, err := strconv.ParseFloat(strings.Fields(string(text))[i], 64)
	if err != nil {
		b.Fatal(err)
	}
	return n
}

func mustRun(b *testing.B, name string, args ...string) string {
	out, errOut, err := process.Run(time.Minute, name, args...)
	if err != nil {
		b.Fatalf("%s: %v\n%s", name, err, errOut)
	}
	return strings.TrimSpace(out)
}

// ownDisk mounts a new file system, makes it TMPDIR, and returns the name of its device.
func ownDisk(b *testing.B) string {
	v := newVolumes(b)
	device := v.attach(v.sparseImage("data", 32<<30))
	b.Setenv("TMPDIR", v.mount(device, "data"))
	return device
}
