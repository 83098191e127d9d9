package live

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/kafka"
)

// ReadsCommitted reports whether a consumer has isolation.level=read_committed.
func ReadsCommitted(consumer *kgo.Client) bool {
	level, _ := consumer.OptValue(kgo.FetchIsolationLevel).(int8)
	return level != 0
}

// Ends lists where a consumer with auto.offset.reset=latest begins in topics.
func Ends(ctx context.Context, consumer *kgo.Client, topics ...string) (kadm.ListedOffsets, error) {
	admin := kadm.NewClient(consumer)
	if ReadsCommitted(consumer) { // an open transaction is still to come
		return admin.ListCommittedOffsets(ctx, topics...)
	}
	return admin.ListEndOffsets(ctx, topics...)
}

// placeLatest gives a position to the partitions that would begin at the end. When the reader leaves its group and joins again, such a
// partition continues at its position, or at the start if its topic was replaced meanwhile. Without an answer, kgo finds the end.
// It returns the last record before each end that it has looked up.
func (r *Reader) placeLatest(ctx context.Context, from Offsets) (skipped []*kgo.Record) {
	end := kgo.NewOffset().AtEnd()
	var names []string
	for name, partitions := range from {
		if slices.Contains(slices.Collect(maps.Values(partitions)), end) {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	topics, _ := Describe(ctx, r.Client(), names...)
	r.mu.Lock()
	for _, name := range names {
		in := r.inlet(name)
		if id := topics[name].ID; id != (kadm.TopicID{}) {
			in.renewed = in.renewed || in.placed != (kadm.TopicID{}) && in.placed != id
			in.placed = id
		}
		for p, at := range from[name] {
			switch left, known := in.left[p]; {
			case at != end:
			case in.renewed:
				from[name][p] = kgo.NewOffset().AtStart()
			case known:
				from[name][p] = kgo.NewOffset().At(left)
			}
			delete(in.left, p)
		}
	}
	r.mu.Unlock()
	skipped, _ = pin(ctx, r.Client(), from, func(at kgo.Offset) bool { return at == end })
	return skipped
}

// Pin gives a position to the partitions that a consumer with auto.offset.reset=latest would otherwise place without a word: those
// that begin at the start, and those whose offset was deleted, which begin at the end. If the owner kept no such position, the next
// consumer would skip to a later end. Pin returns the last record before each position, and the notices of deleted records.
// Without an answer, kgo places the partitions.
func Pin(ctx context.Context, consumer *kgo.Client, from Offsets) (before []*kgo.Record, deleted []Notice) {
	if reset, _ := consumer.OptValue(kgo.ConsumeResetOffset).(kgo.Offset); reset != kgo.NewOffset().AtEnd() || len(from) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	return pin(ctx, consumer, from, func(at kgo.Offset) bool { return at != kgo.NewOffset().AtEnd() })
}

// pin applies Place with auto.offset.reset=latest to some of the offsets. Its results are those of Pin.
func pin(ctx context.Context, consumer *kgo.Client, from Offsets, wanted func(kgo.Offset) bool) (before []*kgo.Record, deleted []Notice) {
	known := map[kafka.TopicPartition]Known{}
	for name, partitions := range from {
		for p, at := range partitions {
			if wanted(at) {
				known[kafka.TopicPartition{Topic: name, Partition: p}] = Known{At: at.EpochOffset(), New: at == kgo.NewOffset().AtStart()}
			}
		}
	}
	for tp, to := range Place(ctx, consumer, kgo.NewOffset().AtEnd(), known) {
		if to.Err == nil && to.At != known[tp].At {
			from[tp.Topic][tp.Partition] = kgo.NewOffset().At(to.At.Offset)
			before = append(before, &kgo.Record{Topic: tp.Topic, Partition: tp.Partition, Offset: to.At.Offset - 1, LeaderEpoch: -1})
		}
		if to.Deleted != nil {
			deleted = append(deleted, *to.Deleted)
		}
	}
	return before, deleted
}

// commitEnds commits the offsets after records, if the owner wants that.
func (r *Reader) commitEnds(ctx context.Context, skipped []*kgo.Record) {
	if len(skipped) == 0 || r.config.Commits == nil || !r.config.Commits() {
		return
	}
	limited, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	if err := r.Client().CommitRecords(limited, skipped...); err != nil && ctx.Err() == nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		err = fmt.Errorf("the start of some partitions was not committed, so auto.offset.reset may act again: %w", err)
		r.notices = append(r.notices, Notice{Kind: Failing, Partition: -1, Err: err})
	}
}
