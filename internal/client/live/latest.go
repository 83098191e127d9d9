package live

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Ends lists where a consumer with auto.offset.reset=latest begins in topics.
func Ends(ctx context.Context, consumer *kgo.Client, topics ...string) (kadm.ListedOffsets, error) {
	admin := kadm.NewClient(consumer)
	if level, _ := consumer.OptValue(kgo.FetchIsolationLevel).(int8); level != 0 { // an open transaction is still to come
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
	ends, _ := Ends(ctx, r.Client(), names...)
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, name := range names {
		in := r.inlet(name)
		if id := topics[name].ID; id != (kadm.TopicID{}) {
			in.renewed = in.renewed || in.placed != (kadm.TopicID{}) && in.placed != id
			in.placed = id
		}
		for p, at := range from[name] {
			left, known := in.left[p]
			switch listed, found := ends.Lookup(name, p); {
			case at != end:
			case in.renewed:
				from[name][p] = kgo.NewOffset().AtStart()
			case known:
				from[name][p] = kgo.NewOffset().At(left)
			case found && listed.Err == nil && listed.Offset >= 0:
				from[name][p] = kgo.NewOffset().At(listed.Offset)
				skipped = append(skipped, &kgo.Record{Topic: name, Partition: p, Offset: listed.Offset - 1, LeaderEpoch: -1})
			}
			delete(in.left, p)
		}
	}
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
	starts, _ := kadm.NewClient(consumer).ListStartOffsets(ctx, slices.Collect(maps.Keys(from))...)
	for name, partitions := range from {
		ends := sync.OnceValue(func() kadm.ListedOffsets { listed, _ := Ends(ctx, consumer, name); return listed })
		pin := func(to kadm.ListedOffset) {
			partitions[to.Partition] = kgo.NewOffset().At(to.Offset)
			before = append(before, &kgo.Record{Topic: name, Partition: to.Partition, Offset: to.Offset - 1, LeaderEpoch: -1})
		}
		for p, at := range partitions {
			next := at.EpochOffset().Offset
			switch start, found := starts.Lookup(name, p); {
			case !found || start.Err != nil || start.Offset < 0:
			case at == kgo.NewOffset().AtStart():
				pin(start)
			case next >= 0 && next < start.Offset:
				if end, found := ends().Lookup(name, p); found && end.Err == nil && end.Offset >= start.Offset {
					pin(end)
					deleted = append(deleted, Notice{Kind: Skipped, Topic: name, Partition: p, From: next, To: start.Offset})
				}
			}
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
