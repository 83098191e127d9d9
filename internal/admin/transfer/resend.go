package transfer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/topics"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/producer"
	"github.com/millrace-io/millrace/internal/client/scan"
)

const (
	// windowBytes is how much is sent before the acknowledgements are awaited. A record counts recordBytes in addition to its own bytes.
	windowBytes = 4 << 20
	recordBytes = 512
	// windowTimeout is how long the acknowledgements are awaited.
	windowTimeout = 2 * time.Minute
)

// Copy returns a record for a producer, with the key, the value and the headers of a stored one. It has no partition (-1) and no time.
func Copy(r *scan.Record) *kgo.Record {
	made := &kgo.Record{Partition: -1, Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value)}
	for _, h := range r.Headers {
		made.Headers = append(made.Headers, kgo.RecordHeader{Key: string(h.Key), Value: bytes.Clone(h.Value)})
	}
	return made
}

// Resender is a sink that writes to a topic. A record keeps the number of its partition if both topics have as many; otherwise its key
// decides.
type Resender struct {
	// KeepTime keeps the timestamps. The target's retention then counts from them.
	KeepTime bool
	// ByKey chooses the partition of every record. It may be nil.
	ByKey producer.KeyPartitioner

	writer        *live.Writer
	topic         string
	policy        topics.Policy
	samePartition bool
	partitions    int                // of the target
	stored        func(number int64) // nil, or called for each record that has arrived; the first call of Write has number 0

	window           []*kgo.Record
	positions        []Position // of the window's records
	bytes            int
	flushed, written int64 // records
	expired          int64 // records that are older than the retention of the target
}

// NewResender checks the target, which must exist. The writer must leave a record in the partition that it names. A nil writer makes a
// dry run, which counts the records as written.
func NewResender(ctx context.Context, from *scan.Topic, target string, writer *live.Writer) (*Resender, error) {
	policy, _ := topics.PolicyOf(ctx, from.Client, target) // a writer needs no right to read the settings
	if err := policy.CheckWrite(); err != nil {
		return nil, err
	}
	to, err := scan.Describe(ctx, from.Client, target)
	if err != nil {
		return nil, err
	}
	return &Resender{writer: writer, topic: target, policy: policy, partitions: len(to.Partitions),
		samePartition: len(to.Partitions) == len(from.Detail.Partitions)}, nil
}

// Warnings says how the resend changes the target beyond adding records. Writing records may append further warnings to the list.
func (s *Resender) Warnings() (all []string) {
	if s.policy.Compacted() {
		all = append(all, s.topic+" is compacted: each record that is sent replaces the current value of its key, even a newer one or a deletion.")
	}
	if !s.samePartition && s.partitions > 1 && s.ByKey == nil {
		all = append(all, "The topics differ in their number of partitions, so keys are placed as Java's producer does it; librdkafka's default differs.")
	}
	if s.expired > 0 {
		all = append(all, s.policy.ExpiryWarning(s.expired))
	}
	return all
}

// Write implements Sink.
func (s *Resender) Write(ctx context.Context, r *scan.Record) error {
	made := Copy(r)
	made.Topic = s.topic
	if s.samePartition {
		made.Partition = r.Partition
	}
	if s.ByKey != nil {
		made.Partition = int32(s.ByKey(r.Key, s.partitions))
		if made.Partition == producer.AnyPartition {
			made.Partition = int32(rand.IntN(s.partitions))
		}
	}
	if s.KeepTime {
		made.Timestamp = time.UnixMilli(r.Timestamp)
	}
	if s.policy.Expired(made.Timestamp) {
		s.expired++
	}
	s.window, s.positions = append(s.window, made), append(s.positions, positionOf(r))
	s.bytes += recordBytes + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		s.bytes += 64 + len(h.Key) + len(h.Value)
	}
	if s.bytes < windowBytes {
		return nil
	}
	return s.Flush(ctx)
}

// Flush implements Sink. It awaits what it has sent even if the context ends, so that Written is exact.
func (s *Resender) Flush(ctx context.Context) (failure error) {
	if ctx.Err() != nil || len(s.window) == 0 {
		return ctx.Err()
	}
	results := make(kgo.ProduceResults, len(s.window))
	if s.writer != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), windowTimeout)
		defer cancel()
		results = s.writer.ProduceSync(ctx, s.window...)
	} else {
		for i, r := range s.window {
			results[i].Err = s.policy.CheckKey(r.Key)
		}
	}
	for i, result := range results {
		switch {
		case result.Err == nil:
			s.written++
			if s.stored != nil {
				s.stored(s.flushed + int64(i))
			}
		case failure == nil:
			failure = s.refusal(s.positions[i], result.Err)
		}
	}
	s.flushed += int64(len(results))
	s.window, s.positions, s.bytes = nil, s.positions[:0], 0
	return failure
}

func (s *Resender) refusal(at Position, err error) error {
	switch {
	case errors.Is(err, kerr.MessageTooLarge):
		return fmt.Errorf("the record %v is too large for max.message.bytes of %s, or for the client: %w", at, s.topic, err)
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, kgo.ErrRecordTimeout):
		return fmt.Errorf("%s has not acknowledged the record %v in time; it and later ones may be written all the same", s.topic, at)
	}
	return fmt.Errorf("the record %v was not written to %s: %w", at, s.topic, kafkaerr.Explain(err))
}

// Written implements Sink.
func (s *Resender) Written() int64 { return s.written }
