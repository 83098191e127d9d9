package api

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// The coordinator of a group asks a leader for the timestamps at the committed offsets, to report the age of the lag. It uses a connection
// for that alone. The leader reads on another goroutine and answers without the timestamps that come late, so a disk that hangs holds back
// neither the connection nor the ends of the partitions.

const (
	// MaxTimestampReads is how many timestamps a leader reads for one scrape.
	MaxTimestampReads = 1000
	// timestampTimeout is how long a request waits for its reads: half of the time that the coordinator waits for the response.
	timestampTimeout = 500 * time.Millisecond
	// maxPendingReads bounds readsForNodes.
	maxPendingReads = 64
)

// readsForNodes is counted for the process, because each read that hangs holds one of its threads.
var readsForNodes TimestampReads

// TimestampReads counts the reads of timestamps that have not returned.
type TimestampReads struct{ pending atomic.Int32 }

// Do waits for a read until ctx ends. A read cannot be cancelled, so Do starts none while limit others have not returned.
func (r *TimestampReads) Do(ctx context.Context, limit int32, read func() (ms int64, found bool, err error)) (ms int64, known bool) {
	if ctx.Err() != nil {
		return 0, false
	}
	if r.pending.Add(1) > limit {
		r.pending.Add(-1)
		return 0, false
	}
	type result struct {
		ms    int64
		known bool
	}
	results := make(chan result, 1)
	go func() {
		ms, found, err := read()
		r.pending.Add(-1)
		results <- result{ms, found && err == nil} // errors mean a deleted partition or a failed disk, which other figures report
	}()
	select {
	case got := <-results:
		return got.ms, got.known
	case <-ctx.Done():
		return 0, false
	}
}

// addTimestamps adds the timestamps that a request asks for to its response. Offsets from the answered one on cost no read.
func addTimestamps(ctx context.Context, request *wire.ListOffsetsRequest, response *wire.ListOffsetsResponse,
	timestampAt func(topic string, partition int32, offset int64) (ms int64, found bool, err error)) {
	requested := make(map[kafka.TopicPartition][]int64)
	for _, t := range request.Topics {
		for _, p := range t.Partitions {
			requested[kafka.TopicPartition{Topic: t.Name, Partition: p.PartitionIndex}] = p.TimestampsAt
		}
	}
	ctx, cancel := context.WithTimeout(ctx, timestampTimeout)
	defer cancel()
	reads := 0
	read := func(tp kafka.TopicPartition, offset int64) int64 {
		reads++
		ms, known := readsForNodes.Do(ctx, maxPendingReads, func() (int64, bool, error) { return timestampAt(tp.Topic, tp.Partition, offset) })
		if !known {
			return -1
		}
		return ms
	}
	for _, t := range response.Topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			if p.ErrorCode != kafka.None {
				continue
			}
			tp := kafka.TopicPartition{Topic: t.Name, Partition: p.PartitionIndex}
			for _, offset := range requested[tp] {
				ms := int64(-1)
				if offset < p.Offset && reads < MaxTimestampReads {
					ms = read(tp, offset)
				}
				p.Timestamps = append(p.Timestamps, ms)
			}
		}
	}
}
