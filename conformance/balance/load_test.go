package balance

import (
	"context"
	"encoding/binary"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// load writes with acks=all. The key of a record is the offset that it must get, so a loss, a duplicate and a change of order all show.
type load struct {
	c      *cluster
	client *kgo.Client
	next   []uint64 // by partition
	// phase sorts the latencies of the writes that begin in it.
	phase atomic.Int32

	mu        sync.Mutex
	latencies [phases][]time.Duration
	pending   sync.WaitGroup
}

const (
	before  int32 = iota // nothing has moved yet
	moving               // replicas move
	failing              // the active controller is down or comes back
	resting              // between these
	phases
)

func (c *cluster) newLoad(partitions int) *load {
	return &load{c: c, client: c.newClient(kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0), kgo.MaxBufferedBytes(64<<20)), next: make([]uint64, partitions)}
}

func (l *load) write(partition int, value []byte) {
	phase, begun := l.phase.Load(), time.Now()
	r := &kgo.Record{Partition: int32(partition), Key: binary.BigEndian.AppendUint64(nil, l.next[partition]), Value: value}
	l.next[partition]++
	l.pending.Add(1)
	l.client.Produce(context.Background(), r, func(_ *kgo.Record, err error) {
		defer l.pending.Done()
		if err != nil && !errors.Is(err, kgo.ErrClientClosed) { // which only a test that has failed does
			l.c.t.Errorf("a write to partition %d has failed: %v", partition, err)
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		phase = max(phase, min(l.phase.Load(), failing)) // a write that meets a failure belongs to it
		l.latencies[phase] = append(l.latencies[phase], time.Since(begun))
	})
}

// preload writes so many bytes, evenly.
func (l *load) preload(bytes int64) {
	l.phase.Store(resting)
	perPartition := bytes / int64(len(l.next))
	zeros, sparse := make([]byte, min(perPartition/16, 500_000)), map[string]bool{}
	for written, dug := int64(0), int64(0); written < perPartition; written += int64(len(zeros)) {
		for p := range l.next {
			l.write(p, zeros)
		}
		if number("BALANCE_SPARSE", 0) != 0 && written-dug > 16<<20 {
			l.digHoles(sparse)
			dug = written
		}
	}
	l.pending.Wait()
}

// digHoles frees the zeros in all closed segments that are not done yet.
func (l *load) digHoles(done map[string]bool) {
	segments, _ := filepath.Glob(filepath.Join(l.c.base, "disk*", "data", topic+"-*", "*.log"))
	for i := 0; i+1 < len(segments); i++ {
		if name := segments[i]; !done[name] && filepath.Dir(name) == filepath.Dir(segments[i+1]) {
			l.c.must(exec.Command("fallocate", "--dig-holes", name).Run())
			done[name] = true
		}
	}
}

// run writes a record at an interval, to one partition after the other, until the function that it returns is called.
func (l *load) run(size int, every time.Duration) (stop func()) {
	l.phase.Store(before)
	ctx, cancel := context.WithCancel(l.c.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		ticker, value := time.NewTicker(every), make([]byte, size)
		defer ticker.Stop()
		for p := 0; ctx.Err() == nil; p = (p + 1) % len(l.next) {
			<-ticker.C
			l.write(p, value)
		}
	})
	stop = func() {
		cancel()
		running.Wait()
		l.pending.Wait()
	}
	l.c.t.Cleanup(func() { cancel(); running.Wait(); l.client.Close(); l.pending.Wait() })
	return stop
}

// p99 returns the 99th percentile of the latencies in some phases.
func (l *load) p99(of ...int32) time.Duration {
	var all []time.Duration
	for _, phase := range of {
		all = append(all, l.latencies[phase]...)
	}
	if len(all) == 0 {
		return 0
	}
	slices.Sort(all)
	return all[len(all)*99/100]
}

// check reads everything.
func (l *load) check() {
	consumer, next := l.c.newClient(kgo.ConsumeTopics(topic)), make([]uint64, len(l.next))
	for !slices.Equal(next, l.next) {
		ctx, cancel := context.WithTimeout(l.c.t.Context(), patience)
		fetches := consumer.PollFetches(ctx)
		if cancel(); fetches.NumRecords() == 0 && ctx.Err() == context.DeadlineExceeded {
			l.c.t.Fatalf("of %v records only %v came", l.next, next)
		}
		for _, r := range fetches.Records() {
			if key := binary.BigEndian.Uint64(r.Key); key != next[r.Partition] || key != uint64(r.Offset) {
				l.c.t.Fatalf("partition %d has record %d at offset %d, want record %d", r.Partition, key, r.Offset, next[r.Partition])
			}
			next[r.Partition]++
		}
	}
}

// leastISR returns the fewest replicas in sync that any partition ever had, by the metadata log of a controller.
func (c *cluster) leastISR() int {
	segments, _ := filepath.Glob(filepath.Join(c.nodes[c.controller()].dir, "data", kafka.MetadataTopic+"-0", "*.log"))
	least := -1
	note := func(isr []int32) {
		if isr != nil && (least < 0 || len(isr) < least) {
			least = len(isr)
		}
	}
	for _, name := range segments {
		data, err := os.ReadFile(name)
		c.must(err)
		for batch, rest, err := record.Next(data); err == nil && len(batch) > 0; batch, rest, err = record.Next(rest) {
			if batch.Control() {
				continue
			}
			for r, err := range batch.Records(nil) {
				c.must(err)
				switch m, _, err := wire.DecodeMetadataRecord(r.Value); m := m.(type) {
				case *wire.PartitionRecord:
					note(m.Isr)
				case *wire.PartitionChangeRecord:
					note(m.Isr)
				default:
					c.must(err)
				}
			}
		}
	}
	return least
}
