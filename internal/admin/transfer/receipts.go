package transfer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/topics"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// A compacted topic next to the queue has a receipt for each letter that was sent back:
//
//	key    PARTITION/OFFSET/TIMESTAMP of the letter, in decimal
//	value  the name of the group
//
// The timestamp tells the letter from one at the same offset of a topic that was created again. Committed offsets could not hold chosen
// letters, and they expire. Readers skip other keys.
type receipt struct {
	Position
	timestamp int64
}

func receiptOf(r *scan.Record) receipt { return receipt{positionOf(r), r.Timestamp} }

// Receipts returns the name of the topic that remembers which letters were sent back.
func (q *Queue) Receipts() string { return q.Topic + ".receipts" }

func (q *Queue) readReceipts(ctx context.Context) (map[receipt]bool, error) {
	if _, err := scan.Describe(ctx, q.client, q.Receipts()); errors.Is(err, kerr.UnknownTopicOrPartition) {
		return nil, nil
	}
	return q.readExistingReceipts(ctx)
}

func (q *Queue) readExistingReceipts(ctx context.Context) (map[receipt]bool, error) {
	all, tail := make(map[receipt]bool), scan.Tail{Client: q.client, Topic: q.Receipts()}
	ranges, err := tail.Ranges(ctx)
	if err == nil {
		err = tail.Read(ctx, ranges, func(part scan.Part) error {
			for _, r := range part.Records {
				var one receipt
				if _, err := fmt.Sscanf(string(r.Key), "%d/%d/%d", &one.Partition, &one.Offset, &one.timestamp); err == nil {
					all[one] = r.Value != nil
				}
			}
			return nil
		})
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read %s, which tracks the records that were already resent: %w", q.Receipts(), err)
	}
	return all, nil
}

// tryReceipts is openReceipts for a dry run. If the topic is missing, it does not check the permission to create it.
func (q *Queue) tryReceipts(ctx context.Context) (map[receipt]bool, error) {
	all, err := q.readReceipts(ctx)
	if all == nil {
		return nil, err
	}
	return all, q.mayWrite(ctx, q.Receipts())
}

// mayWrite returns the authorization error that a write to a topic would get, if the cluster reports authorized operations.
func (q *Queue) mayWrite(ctx context.Context, topic string) error {
	if err := access.OnTopic(ctx, q.client, topic, kmsg.ACLOperationWrite); err != nil && !errors.Is(err, access.ErrUnknown) {
		return fmt.Errorf("cannot write to %s: %w", topic, err)
	}
	return nil
}

// creationTimeout is how long the brokers may take to learn of the new topic.
const creationTimeout = 15 * time.Second

// openReceipts creates the topic if it must, and reads it. It first writes to it: a job must not be sent if its receipt would be refused.
func (q *Queue) openReceipts(ctx context.Context, writer *live.Writer) (map[receipt]bool, error) {
	_, err := scan.Describe(ctx, q.client, q.Receipts())
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		spec := topics.Spec{Name: q.Receipts(), Partitions: 1, Replicas: topics.Default}
		spec.Set(map[string]string{"cleanup.policy": "compact"})
		if err = topics.One(topics.Create(ctx, q.client, false, spec)); errors.Is(err, kerr.TopicAlreadyExists) {
			err = nil
		}
	}
	for until := time.Now().Add(creationTimeout); err == nil; {
		err = q.write(ctx, writer, "begun")
		if !errors.Is(err, kerr.UnknownTopicOrPartition) || time.Now().After(until) {
			break
		}
		err = retry.Sleep(ctx, 100*time.Millisecond)
	}
	if err != nil {
		return nil, fmt.Errorf("nothing was sent, since %s cannot take the receipts: %w", q.Receipts(), kafkaerr.Explain(err))
	}
	return q.readExistingReceipts(ctx)
}

// writeReceipts writes even if the context has ended, since the jobs have arrived.
func (q *Queue) writeReceipts(ctx context.Context, writer *live.Writer, all []receipt) error {
	if q.Internal() {
		return q.markResent(context.WithoutCancel(ctx), all)
	}
	keys := make([]string, len(all))
	for i, r := range all {
		keys[i] = fmt.Sprintf("%v/%d", r.Position, r.timestamp)
	}
	if err := q.write(context.WithoutCancel(ctx), writer, keys...); err != nil {
		return fmt.Errorf("%s has not taken the receipts: %w", q.Receipts(), kafkaerr.Explain(err))
	}
	return nil
}

func (q *Queue) write(ctx context.Context, writer *live.Writer, keys ...string) error {
	ctx, cancel := context.WithTimeout(ctx, windowTimeout)
	defer cancel()
	records := make([]*kgo.Record, len(keys))
	for i, key := range keys {
		records[i] = &kgo.Record{Topic: q.Receipts(), Key: []byte(key), Value: []byte(q.Group)}
	}
	return writer.ProduceSync(ctx, records...).FirstErr()
}
