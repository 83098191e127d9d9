package node_test

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
)

const (
	trafficPartitions = 3
	trafficPause      = 20 * time.Millisecond // between two writes, each with one record for every partition
	trafficTimeout    = 2 * time.Minute
)

// traffic is a producer and a consumer group in the source of a link or mirror. Each record has its offset in the source as its value.
type traffic struct {
	t              *testing.T
	source, target *securedRegion
	topic, copy    string // the topic's names in the source and in the target
	group          string
	duplicates     duplicates

	acknowledged               atomic.Int64 // the number of records in each partition
	stopProducer, stopConsumer func()
}

// duplicates says whether a copy may have a record more than once.
type duplicates int

const (
	exactlyOnce duplicates = iota
	atLeastOnce
)

// loop calls step with a pause until stop is called, which waits for the last call.
func loop(t *testing.T, step func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for tick := time.Tick(trafficPause); ctx.Err() == nil; <-tick {
			step(ctx)
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}

func (f *traffic) start() {
	f.source.run("topic create --partitions", fmt.Sprint(trafficPartitions), f.topic)
	producer := f.source.connect(kgo.DefaultProduceTopic(f.topic), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	f.stopProducer = loop(f.t, func(context.Context) { f.write(producer) })
	consumer := f.source.connect(kgo.ConsumerGroup(f.group), kgo.ConsumeTopics(f.topic), kgo.AutoCommitInterval(200*time.Millisecond))
	stopPolling := loop(f.t, func(ctx context.Context) { consumer.PollFetches(ctx) })
	f.stopConsumer = func() {
		stopPolling()
		consumer.Close()
	}
}

func (f *traffic) write(producer *kgo.Client) {
	var records []*kgo.Record
	for partition := range int32(trafficPartitions) {
		records = append(records, &kgo.Record{Partition: partition, Value: fmt.Append(nil, f.acknowledged.Load())})
	}
	if err := producer.ProduceSync(f.t.Context(), records...).FirstErr(); err != nil && f.t.Context().Err() == nil {
		f.t.Errorf("write to %s: %v", f.topic, err)
	}
	f.acknowledged.Add(1)
}

// awaitWrites returns a number of acknowledged records that includes some which were sent after the call.
func (f *traffic) awaitWrites() int64 {
	goal := f.acknowledged.Load() + 10
	node.Await(f.t, f.topic+" takes writes", func() error { return equal(f.acknowledged.Load() >= goal, true) })
	return goal
}

// firstOffsets has, for each partition and record, the offset at which a region first has that record.
type firstOffsets [trafficPartitions][]int64

// read reads a topic until it has a number of records of each partition. It fails at a gap, and at a duplicate that is not allowed.
func (f *traffic) read(r *securedRegion, topic string, count int64, allowed duplicates) (offsets firstOffsets) {
	f.t.Helper()
	reader := r.connect(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer reader.Close()
	ctx, cancel := context.WithTimeout(f.t.Context(), trafficTimeout)
	defer cancel()
	for partition := range offsets {
		for int64(len(offsets[partition])) < count {
			if ctx.Err() != nil {
				f.t.Fatalf("%s-%d in %s has %d of %d records", topic, partition, r.name, len(offsets[partition]), count)
			}
			for _, record := range reader.PollFetches(ctx).Records() {
				number, err := strconv.Atoi(string(record.Value))
				due := len(offsets[record.Partition])
				if err != nil || number > due || number < due && allowed == exactlyOnce {
					f.t.Fatalf("%s-%d in %s has %q where record %d is due", topic, record.Partition, r.name, record.Value, due)
				}
				if number == due {
					offsets[record.Partition] = append(offsets[record.Partition], record.Offset)
				}
			}
		}
	}
	return offsets
}

// awaitGroup waits until the group's offsets in the target are past count records of each partition. It fails if they skip a record
// that the group has not read in the source.
func (f *traffic) awaitGroup(count [trafficPartitions]int64) {
	f.t.Helper()
	copies := f.read(f.target, f.copy, f.awaitWrites(), f.duplicates)
	var synchronized [trafficPartitions]int64
	node.Await(f.t, "the offsets of "+f.group+" are synchronized", func() (err error) {
		synchronized, err = f.target.offsets(f.group, f.copy)
		for partition, offset := range synchronized {
			if last := count[partition] - 1; last >= 0 && offset <= copies[partition][last] {
				return fmt.Errorf("partition %d is at %d, and has record %d at %d (%v)", partition, offset, last, copies[partition][last], err)
			}
		}
		return err
	})
	committed := f.committed()
	copies = f.read(f.target, f.copy, f.awaitWrites(), f.duplicates)
	for partition, offset := range synchronized {
		if unread := copies[partition][committed[partition]]; offset > unread {
			f.t.Fatalf("%s is at %d of %s-%d, and skips the unread record at %d", f.group, offset, f.copy, partition, unread)
		}
	}
}

// committed returns the group's offsets in the source.
func (f *traffic) committed() (offsets [trafficPartitions]int64) {
	node.Await(f.t, "the offsets of "+f.group+" can be read", func() (err error) {
		offsets, err = f.source.offsets(f.group, f.topic)
		return err
	})
	return offsets
}

// awaitReplicated returns when the target has records that were written after the call, and offsets that are past them.
func (f *traffic) awaitReplicated() {
	f.t.Helper()
	var count [trafficPartitions]int64
	written := f.awaitWrites()
	for partition := range count {
		count[partition] = written
	}
	f.awaitGroup(count)
}

// finish stops the group with a backlog. The target must have every record, and the group must resume at its first unread one there.
func (f *traffic) finish() {
	f.t.Helper()
	f.stopConsumer()
	f.awaitGroup(f.committed())
	f.stopProducer()
	f.read(f.source, f.topic, f.acknowledged.Load(), exactlyOnce)
	f.read(f.target, f.copy, f.acknowledged.Load(), f.duplicates)
	f.t.Logf("%d records of %s were acknowledged and replicated", trafficPartitions*f.acknowledged.Load(), f.topic)
}
