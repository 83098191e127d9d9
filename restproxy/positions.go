package restproxy

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/kafka"
)

// seekTime is how long records may take after a member's seek before the instance checks it, and how long the check may take.
const seekTime = time.Second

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
// checks a partition's first offset. The caller holds i.work.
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

// checkSeeks repeats a member's seeks once if no records have followed them, although their partitions have some. The caller holds i.work.
func (i *instance) checkSeeks(ctx context.Context) {
	if i.checkAt.IsZero() || time.Now().Before(i.checkAt) {
		return
	}
	var waiting []kafka.TopicPartition
	i.mu.Lock()
	for s := range i.sought {
		waiting = append(waiting, kafka.TopicPartition(s))
	}
	i.mu.Unlock()
	if i.checkAt = (time.Time{}); len(waiting) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, seekTime)
	defer cancel()
	spans, err := offsets.Leaders{Client: i.proxy.client}.Spans(ctx, waiting)
	if err != nil {
		i.checkAt = time.Now().Add(5 * seekTime)
		return
	}
	for _, epoch := range []int32{-2, -1} { // both mean none; kgo ignores a seek that equals the last one
		missed := make(map[string]map[int32]kgo.EpochOffset)
		i.mu.Lock()
		for tp, span := range spans {
			at := i.next[spot(tp)].Offset
			if i.sought[spot(tp)] && at < span.End && (at >= span.Start || i.reset != kgo.NewOffset().AtEnd()) {
				if missed[tp.Topic] == nil {
					missed[tp.Topic] = make(map[int32]kgo.EpochOffset)
				}
				missed[tp.Topic][tp.Partition] = kgo.EpochOffset{Epoch: epoch, Offset: at}
			}
		}
		i.mu.Unlock()
		i.reader.SetOffsets(missed)
	}
}

// positions returns the next offset of each assigned partition, and the replaced or deleted topics. The caller holds i.work.
func (i *instance) positions(ctx context.Context) (kept map[string]map[int32]kgo.EpochOffset, replaced []string) {
	var topics []string
	for _, s := range i.partitions() {
		topics = append(topics, s.Topic)
	}
	if topics = slices.Compact(topics); len(topics) > 0 {
		now, _ := live.Describe(ctx, i.reader.Client(), topics...)
		replaced, _ = i.reader.Outdated(ctx, topics...)
		for name, topic := range now {
			if errors.Is(topic.Err, kerr.UnknownTopicOrPartition) {
				replaced = append(replaced, name)
			}
		}
	}
	return i.read(), replaced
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

// pin is live.Pin for an instance with an assignment. It returns the positions that it has given.
func (i *instance) pin(ctx context.Context, reader *live.Reader, from live.Offsets) map[spot]int64 {
	before, deleted := live.Pin(ctx, reader.Client(), from)
	for _, n := range deleted {
		i.proxy.cfg.Log.Warn(n.String(), "group", i.group, "instance", i.name)
	}
	began := make(map[spot]int64)
	for _, last := range before {
		began[spot{last.Topic, last.Partition}] = last.Offset + 1
	}
	return began
}

// pinReplaced notes the starts at which an instance with an assignment begins in replaced topics. The caller holds i.work.
func (i *instance) pinReplaced(ctx context.Context, notices []live.Notice) {
	for _, n := range notices {
		if n.Kind != live.Replaced || !i.manual {
			continue
		}
		from := live.Offsets{n.Topic: {}}
		for _, s := range i.partitions() {
			if s.Topic == n.Topic {
				from[s.Topic][s.Partition] = kgo.NewOffset().AtStart()
			}
		}
		began := i.pin(ctx, i.reader, from)
		i.mu.Lock()
		maps.Copy(i.began, began)
		i.mu.Unlock()
	}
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
