package live

import (
	"context"
	"fmt"
	"maps"
	"slices"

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
