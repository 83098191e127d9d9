package links

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// readTimeout is how long fetches of a partition may return nothing, as when it has no leader, or its broker throttles the client.
const readTimeout = 30 * time.Second

// errOldFormat is the error of a cursor that meets a message of format 0 or 1 and was not told to convert it.
var errOldFormat = errors.New("the log has messages of an old format")

// damage is the error for bytes that are not a valid batch. The cursor cannot continue past them.
type damage struct {
	side   side
	offset int64
	err    error
}

func (d *damage) Error() string { return fmt.Sprintf("the batch %s is damaged: %v", d.side, d.err) }

// side is one of the two clusters: here is the cluster that has the link, and there is the link's source.
type side int

const (
	here side = iota
	there
)

func (s side) String() string { return [...]string{"here", "at the source"}[s] }

// cursor reads the batches of a partition on one side, with markers and aborted transactions.
type cursor struct {
	side      side
	log       log
	compacted bool
	partition int32
	next, end int64
	start     int64                // of the log, as far as known; retention may move it while the cursor reads
	converter *record.Decompressor // nil: an old message is errOldFormat
	rest      []byte               // of the last response
}

// batch returns the next batch, and nil at the end. Its CRC is not checked.
func (c *cursor) batch(ctx context.Context) (record.Batch, error) {
	for fetched := false; c.next < c.end; {
		b, err := c.split()
		switch {
		case b != nil && b.LastOffset() < c.next:
		case b != nil:
			c.next = b.NextOffset()
			return b, nil
		case err != nil && !errors.Is(err, record.ErrTorn):
			return nil, err
		case fetched: // a response has at least one whole batch at or behind the offset
			return nil, &damage{c.side, c.next, errors.New("its length or its offset is wrong")}
		default:
			if err := c.fetch(ctx); err != nil {
				return nil, err
			}
			fetched = true
		}
	}
	return nil, nil
}

// eachRecord calls each for the records of the remaining batches, except for transaction markers.
func (c *cursor) eachRecord(ctx context.Context, each func(record.Record)) error {
	var decompressor record.Decompressor
	for {
		b, err := c.batch(ctx)
		if b == nil {
			return err
		}
		if b.Control() {
			continue
		}
		for r, err := range b.Records(&decompressor) {
			if err != nil {
				return err
			}
			each(r)
		}
	}
}

// split takes a batch off the last response.
func (c *cursor) split() (b record.Batch, err error) {
	b, rest, err := record.Next(c.rest)
	if errors.Is(err, record.ErrMagic) {
		if c.converter == nil {
			return nil, errOldFormat
		}
		if b, rest, err = record.NextConverted(c.rest, c.converter); b != nil {
			b.SetLeaderEpoch(record.NoLeaderEpoch)
		}
	}
	if err != nil && !errors.Is(err, record.ErrTorn) {
		return nil, &damage{c.side, c.next, err}
	}
	c.rest = rest
	return b, err
}

// fetch returns when there are bytes, or the cursor is at its end.
func (c *cursor) fetch(ctx context.Context) error {
	c.rest = nil
	for began, empty := time.Now(), 0; c.next < c.end; {
		chunk, err := c.log.read(ctx, c.partition, c.next)
		switch {
		case err != nil:
			return err
		case chunk.Gone > c.next:
			c.start, c.next = chunk.Gone, chunk.Gone
			continue
		case len(chunk.Batches) > 0:
			c.rest = chunk.Batches
			return nil
		case c.compacted && chunk.End >= c.end:
			if empty++; empty == 3 { // it is no throttle: compaction has removed the last records
				c.next = c.end
				return nil
			}
		case time.Since(began) > readTimeout:
			return fmt.Errorf("partition %d %s gives no records from offset %d on", c.partition, c.side, c.next)
		}
		if err := retry.Sleep(ctx, pollEvery); err != nil {
			return err
		}
	}
	return nil
}

// log is a topic on one side. Its methods may run at the same time.
type log interface {
	// ranges returns what each partition has now, by number.
	ranges(ctx context.Context) ([]scan.Range, error)
	// read returns batches from an offset on. It may return none.
	read(ctx context.Context, partition int32, offset int64) (scan.Chunk, error)
}

// localLog is the topic here. Each call works on a copy of it, which finds the leaders again if they have moved.
type localLog struct{ topic scan.Topic }

func (l localLog) ranges(ctx context.Context) ([]scan.Range, error) {
	return l.topic.Ranges(ctx, slices.Sorted(slices.Values(l.topic.Detail.Partitions.Numbers())))
}

func (l localLog) read(ctx context.Context, partition int32, offset int64) (scan.Chunk, error) {
	chunks, err := l.topic.Fetch(ctx, []scan.PartitionRequest{{Partition: partition, Offset: offset, Bytes: scan.MaxChunk}})
	if len(chunks) == 0 {
		return scan.Chunk{Gone: -1}, err
	}
	return chunks[0], nil
}

// sourceLog is the topic at the source, which a broker here reads.
type sourceLog struct {
	link  *Link
	topic string
}

func (s sourceLog) ranges(ctx context.Context) (all []scan.Range, err error) {
	err = withRetries(ctx, func() error {
		view, err := s.link.describeSourceOffsets(ctx, s.topic)
		if err != nil {
			return err
		}
		t, err := view.topic(s.topic)
		if err != nil {
			return err
		}
		for _, p := range t.SourcePartitions {
			all = append(all, scan.Range{Partition: p.PartitionIndex, From: p.StartOffset, To: p.EndOffset})
		}
		return nil
	})
	return all, err
}

func (s sourceLog) read(ctx context.Context, partition int32, offset int64) (chunk scan.Chunk, err error) {
	err = withRetries(ctx, func() error {
		results, err := s.link.readSource(ctx, wire.DescribeConfigsRequestReads{Topic: s.topic, PartitionIndex: partition, Offset: offset, Epoch: -1})
		if err != nil {
			return err
		}
		chunk = scan.Chunk{Batches: results[0].Records, End: results[0].EndOffset, Gone: -1}
		return kafkaerr.Code(int16(results[0].ErrorCode), nil)
	})
	if errors.Is(err, kerr.OffsetOutOfRange) {
		var now []scan.Range
		if now, err = s.ranges(ctx); int(partition) < len(now) {
			chunk = scan.Chunk{Gone: now[partition].From}
		}
	}
	if err != nil {
		err = fmt.Errorf("partition %d of %s cannot be read at the source: %w", partition, s.topic, err)
	}
	return chunk, err
}
