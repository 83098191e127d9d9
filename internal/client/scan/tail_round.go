package scan

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/unpack"
)

// cursor is the position of a tail in a partition.
type cursor struct {
	remainingRange
	epoch *int32 // of the record just before From; nil if that offset had none
}

func cursorsOf(ranges []Range) []*cursor {
	cursors := make([]*cursor, len(ranges))
	for i, r := range ranges {
		cursors[i] = &cursor{remainingRange: remainingRange{Range: r, bytes: MinChunk}}
	}
	return cursors
}

// reading is one call of a tail.
type reading struct {
	*Tail
	open    []*cursor
	each    func(Part) error
	stopped error  // the error that each has returned; it is never treated as transient
	topic   *Topic // nil: the leaders are not known
	maxWait time.Duration
	rounds  int
}

// unfinished drops the cursors that are at their ends, and reports whether any are left.
func (r *reading) unfinished() bool {
	r.open = slices.DeleteFunc(r.open, func(c *cursor) bool { return c.From >= c.To })
	return len(r.open) > 0
}

// round fetches once from each leader, and reports whether a cursor has moved.
func (r *reading) round(ctx context.Context) (moved bool, err error) {
	r.rounds++
	chunks, err := r.fetch(ctx)
	cursors := make(map[int32]*cursor, len(r.open))
	for _, c := range r.open {
		cursors[c.Partition] = c
	}
	for i := 0; i < len(chunks) && err == nil && r.stopped == nil; i++ {
		c := cursors[chunks[i].Partition]
		if c == nil {
			continue
		}
		was := c.Range
		err = r.step(ctx, c, chunks[i])
		if c.Range != was || chunks[i].First {
			c.served = r.rounds
		}
		moved = moved || c.Range != was
	}
	if err != nil {
		r.topic = nil
	}
	return moved, err
}

func (r *reading) fetch(ctx context.Context) (chunks []Chunk, err error) {
	if r.topic == nil {
		r.topic, err = r.describe(ctx)
		if missing, is := errors.AsType[*Missing](err); is {
			missing.Deleted = true // the ranges are of a topic that was there
		}
		if err != nil {
			return nil, err
		}
	}
	// Only the first partition of a request is sure to get a batch, so the one that has waited longest comes first.
	slices.SortStableFunc(r.open, func(a, b *cursor) int { return cmp.Compare(a.served, b.served) })
	maxBytes := min(r.Client.OptValue(kgo.FetchMaxBytes).(int32), maxFetch)
	maxPartitionBytes := min(r.Client.OptValue(kgo.FetchMaxPartitionBytes).(int32), maxBytes)
	requests := make([]PartitionRequest, len(r.open))
	for i, c := range r.open {
		if _, exists := r.topic.Detail.Partitions[c.Partition]; !exists {
			return nil, &Missing{Topic: r.Topic, Deleted: true} // a topic does not shrink
		}
		c.bytes = min(c.bytes, maxPartitionBytes)
		requests[i] = PartitionRequest{Partition: c.Partition, Offset: c.From, Bytes: c.bytes, epoch: c.epoch}
		c.bytes *= 2
	}
	r.topic.maxWait = r.maxWait
	chunks, err = r.topic.fetch(ctx, requests, maxBytes)
	if err == nil && r.ID != (kadm.TopicID{}) && slices.ContainsFunc(chunks, func(c Chunk) bool { return c.version < firstWithIDs }) {
		err = r.topic.refresh(ctx) // Kafka 2.8 and 3.0 have ids, but answer for whichever topic has the name
	}
	return chunks, err
}

// step moves a cursor by a response of its leader. The comment of Tail has the table.
func (r *reading) step(ctx context.Context, c *cursor, chunk Chunk) error {
	switch {
	case chunk.Gone > c.From:
		next := min(chunk.Gone, c.To)
		if r.Deleted != nil {
			r.Deleted(Range{c.Partition, c.From, next})
		}
		r.deliver(c, nil, next)
	case chunk.Gone >= 0 && c.epoch != nil: // this is also the response for an epoch that the leader does not know
		c.epoch = nil
	case chunk.Gone >= 0, chunk.diverged:
		return r.topic.failed(c.Partition, ErrTruncated)
	case len(chunk.Batches) > 0:
		return r.unpack(c, chunk)
	case chunk.End <= c.From:
		return r.checkEnd(ctx, c)
	case chunk.First:
		r.deliver(c, nil, min(chunk.End, c.To))
	}
	return nil
}

// checkEnd returns ErrTruncated if the log no longer reaches the end of a range. A low high watermark does not prove that, since that of
// a new leader lags. But a leader of any version refuses an offset only beyond the end of its log.
func (r *reading) checkEnd(ctx context.Context, c *cursor) error {
	r.topic.maxWait = 0
	chunks, err := r.topic.fetch(ctx, []PartitionRequest{{Partition: c.Partition, Offset: c.To, Bytes: 1}}, 1)
	if len(chunks) == 1 && chunks[0].Gone >= 0 && chunks[0].Gone <= c.To {
		return r.topic.failed(c.Partition, ErrTruncated)
	}
	return err
}

// portionBytes is the memory of the records that a tail delivers at a time, unless a single batch is larger.
const portionBytes = 16 << 20

// unpack delivers the records of a chunk, up to portionBytes or a batch that cannot be read.
func (r *reading) unpack(c *cursor, chunk Chunk) error {
	options := kgo.ProcessFetchPartitionOpts{Topic: r.Topic, Partition: c.Partition, Offset: c.From, KeepControlRecords: true,
		DisableCRCValidation: r.Client.OptValue(kgo.DisableFetchCRCValidation).(bool)}
	if r.Isolation != Uncommitted {
		options.IsolationLevel = kgo.ReadCommitted()
	}
	response := kmsg.FetchResponseTopicPartition{Partition: c.Partition, RecordBatches: chunk.Batches}
	for _, a := range chunk.aborted {
		response.AbortedTransactions = append(response.AbortedTransactions,
			kmsg.FetchResponseTopicPartitionAbortedTransaction{ProducerID: a.producer, FirstOffset: a.first})
	}
	portion := unpack.NewPortion(r.Client, portionBytes)
	fetched, next := kgo.ProcessFetchPartition(options, &response, portion, nil)
	if portion.Full() { // the rest is fetched again, so the next request asks for half as much
		c.bytes = int32(max(len(chunk.Batches)/2, 1))
	}
	if fetched.Err != nil { // kgo may have moved past what it cannot read
		next = c.From
		if n := len(fetched.Records); n > 0 {
			next = fetched.Records[n-1].Offset + 1
		}
	}
	switch {
	case next > c.From: // the next fetch meets the error again, unless the range ends before it
		r.deliver(c, fetched.Records, min(next, c.To))
	case errors.Is(fetched.Err, kerr.ThrottlingQuotaExceeded): // the process has no memory for the batch now
	case fetched.Err != nil:
		return r.topic.failed(c.Partition, fetched.Err)
	case chunk.First:
		return r.topic.failed(c.Partition, errTorn)
	}
	return nil
}

// deliver gives the owner the records before next, and moves the cursor there.
func (r *reading) deliver(c *cursor, records []*kgo.Record, next int64) {
	records = slices.DeleteFunc(records, func(record *kgo.Record) bool { return record.Offset >= next })
	gaps := int64(len(records)) < next-c.From
	c.From, c.epoch = next, nil
	if n := len(records); n > 0 && records[n-1].Offset+1 == next && records[n-1].LeaderEpoch >= 0 {
		c.epoch = new(records[n-1].LeaderEpoch)
	}
	records = slices.DeleteFunc(records, func(record *kgo.Record) bool { return record.Attrs.IsControl() })
	if err := r.each(Part{c.Partition, records, next, gaps}); err == ErrSkipPartition {
		c.To = c.From
	} else {
		r.stopped = err
	}
}
