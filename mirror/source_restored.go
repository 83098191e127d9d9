package mirror

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/parallel"
	"github.com/millrace-io/millrace/kafka"
)

// A source that returns from a backup or from older disks offers its old records again. Appended to the copy, they would be processed
// twice, and would replace the newer values of a compacted topic. So a copier that starts over in a partition first looks whether the
// target has one of the fetched records, and then holds that partition until its task is restarted.

// holdRestored pauses the partitions whose fetched records the target already has. It returns positions at their starts, so that the
// next task checks them again.
func (k *copier) holdRestored(ctx context.Context, fetches kgo.Fetches) (positions []connect.SourceRecord) {
	var parts []*copied
	var fetched [][]*kgo.Record
	fetches.EachPartition(func(part kgo.FetchTopicPartition) {
		p := k.parts[connect.TopicPartition{Topic: part.Topic, Partition: part.Partition}]
		if p != nil && len(part.Records) > 0 && (p.startsOver || part.Records[0].Offset < p.next.Load()) {
			parts, fetched = append(parts, p), append(fetched, part.Records)
		}
	})
	if len(parts) == 0 {
		return nil
	}
	restored := make([]bool, len(parts))
	parallel.Do(len(parts), parallel.Requests, func(i int) {
		checked := !keyRestored.Get(k.flow.config) && !k.flow.policy.isHeartbeats(parts[i].at.Topic)
		restored[i] = checked && k.flow.target.hasOneOf(ctx, parts[i].remote, fetched[i])
	})
	k.t.RequestCommit() // after a crash, a position that still starts over would find this task's own copies
	for i, p := range parts {
		p.startsOver = restored[i]
		if !p.startsOver {
			continue
		}
		k.consumer.Client().PauseFetchPartitions(map[string][]int32{p.at.Topic: {p.at.Partition}})
		text := fmt.Sprintf("%s is not copied, because it starts again with records that %s has; %s=true copies them a second time",
			p.at, k.flow.Target, keyRestored.Info().Name)
		k.t.Log.Error(text)
		k.t.Event(text)
		positions = append(positions, connect.SourceRecord{From: p.from, At: p.position(-1)})
	}
	return positions
}

// hasOneOf reports whether a topic is known to have the copy of one of the records, which are from one partition.
func (e *endpoint) hasOneOf(ctx context.Context, topic string, records []*kgo.Record) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second) // each acknowledgement ends a connector's context
	defer cancel()
	tp := kafka.TopicPartition{Topic: topic, Partition: records[0].Partition}
	found, _ := offsets.Leaders{Client: e.client}.List(ctx, []kafka.TopicPartition{tp}, max(records[0].Timestamp.UnixMilli(), 0))
	at, listed := found[tp]
	if !listed || at < 0 {
		return false
	}
	target := upstream{endpoint: e}
	copied, _ := target.sample(ctx, topic, scan.Range{Partition: tp.Partition, From: at, To: at + 1}, scan.Committed)
	return copied != nil && slices.ContainsFunc(records, func(r *kgo.Record) bool {
		return r.Timestamp.Equal(copied.Timestamp) && bytes.Equal(r.Key, copied.Key) && bytes.Equal(r.Value, copied.Value)
	})
}

// rewoundSource names the partitions that end before records which a flow in connector mode has copied. Status counts no lag there.
func (c *comparison) rewoundSource(ctx context.Context) error {
	x, err := c.readIndex(ctx) // first, so that the ends cover the originals of all copies
	if err != nil || len(x) == 0 || len(c.from.topics) == 0 {
		return err
	}
	ends, err := c.source.admin.ListEndOffsets(ctx, c.from.topics.Names()...)
	for _, end := range ends.Offsets().Sorted() {
		tp := connect.TopicPartition{Topic: end.Topic, Partition: end.Partition}
		blocks := x[place{TopicPartition: tp}]
		if len(blocks) == 0 || end.At < 0 || blocks[len(blocks)-1].epoch != generation(idText(c.from.topics[tp.Topic].ID)) {
			continue
		}
		if last := blocks[len(blocks)-1].last; last.up+last.n > end.At {
			c.add(doubt, "%s: %s has lost its own records at the offsets %d to %d, so new ones may not be copied",
				tp, c.Source, end.At, last.up+last.n-1)
		}
	}
	return err
}
