package effects

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// expiryHorizon is how soon after a change a record must expire to count as deleted by it. So a retention of a few seconds counts all records.
const expiryHorizon = time.Minute

// deletion is a change of one of retentionKeys that starts to delete records, with the new limit if the key has one.
type deletion struct {
	key   string
	limit int64
}

func (d deletion) compare(other deletion) int {
	return cmp.Or(cmp.Compare(d.key, other.key), cmp.Compare(d.limit, other.limit))
}

type spans = map[kafka.TopicPartition]offsets.Span

// report warns if the deletion affects any record. It counts offsets, which compaction and transactions make an upper bound.
func (d deletion) report(ctx context.Context, client *kgo.Client, partitions []kafka.TopicPartition, p *Preview) error {
	leaders := offsets.Leaders{Client: client, Timeout: timeout / 2}
	logs, err := leaders.Spans(ctx, partitions)
	maps.DeleteFunc(logs, func(_ kafka.TopicPartition, s offsets.Span) bool { return s.Start == s.End })
	if err != nil || len(logs) == 0 {
		return err
	}
	bounds, err := d.bounds(ctx, leaders, logs)
	if err != nil {
		return err
	}
	var count int64
	topics := map[string]bool{}
	for tp, s := range logs {
		if bounds[tp] > s.Start {
			count += bounds[tp] - s.Start
			topics[tp.Topic] = true
		}
	}
	switch records := amount.Of(count, "record") + " of " + someOf(slices.Sorted(maps.Keys(topics))); {
	case count == 0:
	case d.key == retentionMs:
		p.warnf("a retention of %s deletes up to %s", amount.Millis(d.limit), records)
	case d.key == retentionBytes:
		p.warnf("a retention of %s per partition deletes about %s, in whole segments", amount.Bytes(d.limit), records)
	case d.key == cleanupPolicy:
		p.warnf("compaction keeps only the last record of each key, and none without a key, among up to %s", records)
	default:
		p.warnf("disabling tiered storage deletes up to %s", records)
	}
	return nil
}

// bounds returns the offsets below which the deletion affects records.
func (d deletion) bounds(ctx context.Context, leaders offsets.Leaders, logs spans) (offsets.Map, error) {
	partitions := slices.Collect(maps.Keys(logs))
	switch d.key {
	case retentionMs:
		return leaders.Find(ctx, offsets.Position{Kind: offsets.Time, N: time.Now().Add(expiryHorizon).UnixMilli() - d.limit}, logs)
	case cleanupPolicy:
		return leaders.Find(ctx, offsets.Position{Kind: offsets.End}, logs)
	case remoteStorage:
		return leaders.At(ctx, partitions, kafka.TimestampEarliestLocal)
	}
	sizes, err := moves.Sizes(ctx, leaders.Client, partitions)
	bounds := offsets.Map{}
	for tp, s := range logs {
		if size := max(sizes[tp].Size, sizes[tp].Tiered); size > d.limit { // the estimate assumes records of equal size
			bounds[tp] = s.End - int64(float64(s.End-s.Start)*float64(d.limit)/float64(size))
		}
	}
	return bounds, err
}

func someOf(topics []string) string {
	const named = 3
	if len(topics) <= named {
		return strings.Join(topics, ", ")
	}
	return strings.Join(topics[:named], ", ") + " and " + amount.Of(int64(len(topics)-named), "more topic")
}

// OfTopicDeletion says how many records the deletion of a topic deletes, unless it is empty.
func OfTopicDeletion(ctx context.Context, client *kgo.Client, partitions []kafka.TopicPartition) []string {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	logs, err := offsets.Leaders{Client: client, Timeout: timeout / 2}.Spans(ctx, partitions)
	if err != nil {
		return []string{"its records could not be counted: " + err.Error()}
	}
	var count int64
	for _, s := range logs {
		count += s.End - s.Start
	}
	if count == 0 {
		return nil
	}
	return []string{"this deletes up to " + amount.Of(count, "record")}
}
