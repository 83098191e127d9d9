package restproxy

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/live"
)

// placed notes the ends at which a member begins, and applies the seeks that came while its client asked for the group's offsets.
func (i *instance) placed(from live.Offsets, ends []*kgo.Record) {
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, last := range ends {
		i.began[spot{last.Topic, last.Partition}] = last.Offset + 1
	}
	for s := range i.sought {
		if _, given := from[s.Topic][s.Partition]; given {
			from[s.Topic][s.Partition] = kgo.NewOffset().At(i.next[s].Offset)
		}
	}
}

// seekAgain repeats a member's seek once if the first records after it begin elsewhere: kgo passes over a seek while it looks up or
// checks a partition's first offset. The caller has work.
func (i *instance) seekAgain(fetched kgo.Fetches) {
	missed := make(map[string]map[int32]kgo.EpochOffset)
	i.mu.Lock()
	fetched.EachPartition(func(p kgo.FetchTopicPartition) {
		s := spot{p.Topic, p.Partition}
		outside := i.next[s].Offset < p.LogStartOffset || i.next[s].Offset > p.HighWatermark
		if len(p.Records) > 0 && outside && i.reset == kgo.NewOffset().AtEnd() { // a second reset would skip these records
			delete(i.sought, s)
		}
	})
	for _, r := range slices.Clone(i.pending) {
		s := spot{r.Topic, r.Partition}
		if at := i.next[s]; i.sought[s] && r.Offset != at.Offset {
			if missed[s.Topic] == nil {
				missed[s.Topic] = make(map[int32]kgo.EpochOffset)
			}
			i.forget(s)
			i.next[s], missed[s.Topic][s.Partition] = at, at
		}
		delete(i.sought, s)
	}
	i.mu.Unlock()
	if len(missed) > 0 {
		i.reader.SetOffsets(missed)
	}
}

// positions returns where the instance goes on in the topics that were not replaced. The caller has work.
func (i *instance) positions(ctx context.Context) map[string]map[int32]kgo.EpochOffset {
	all := i.read()
	if len(all) > 0 {
		outdated, _ := i.reader.Outdated(ctx, slices.Collect(maps.Keys(all))...)
		for _, topic := range outdated {
			delete(all, topic)
		}
	}
	return all
}

// placeLatest gives a position to the assigned partitions that would begin at the end, and returns those positions. A partition of
// the last assignment keeps its own. Without an answer, kgo finds the end.
func placeLatest(ctx context.Context, c *kgo.Client, from live.Offsets, kept map[string]map[int32]kgo.EpochOffset) map[spot]int64 {
	began := make(map[spot]int64)
	for topic, partitions := range from {
		if !slices.Contains(slices.Collect(maps.Values(partitions)), kgo.NewOffset().AtEnd()) {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, closeTimeout)
		ends, _ := live.Ends(limited, c, topic)
		cancel()
		for n, at := range partitions {
			end, found := ends.Lookup(topic, n)
			if last, known := kept[topic][n]; known {
				end.Offset, end.Err, found = last.Offset, nil, true
			}
			if at == kgo.NewOffset().AtEnd() && found && end.Err == nil && end.Offset >= 0 {
				partitions[n], began[spot{topic, n}] = kgo.NewOffset().At(end.Offset), end.Offset
			}
		}
	}
	return began
}

// settle forgets the starts of partitions whose offsets were committed.
func (i *instance) settle(committed map[string]map[int32]kgo.EpochOffset) {
	i.mu.Lock()
	defer i.mu.Unlock()
	maps.DeleteFunc(i.began, func(s spot, _ int64) bool {
		_, is := committed[s.Topic][s.Partition]
		return is
	})
}
