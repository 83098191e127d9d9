package scan

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

// countedTopics is how many topics Find reads at once. Each holds a response of every broker.
const countedTopics = 8

// Find is like offsets.Leaders.Find, but for a position of the kind BeforeEnd it counts records instead of offsets. The two differ because
// transaction markers and records removed by compaction also have offsets.
func Find(ctx context.Context, leaders offsets.Leaders, at offsets.Position,
	spans map[kafka.TopicPartition]offsets.Span) (offsets.Map, error) {
	if at.Kind != offsets.BeforeEnd {
		return leaders.Find(ctx, at, spans)
	}
	ranges := map[string][]Range{}
	for tp, s := range spans {
		ranges[tp.Topic] = append(ranges[tp.Topic], Range{tp.Partition, s.Start, s.End})
	}
	found := make(offsets.Map, len(spans))
	topics := slices.Sorted(maps.Keys(ranges))
	firsts, err := parallel.Map(ctx, topics, countedTopics, func(ctx context.Context, topic string) (map[int32]int64, error) {
		tail := Tail{Client: leaders.Client, Topic: topic, Isolation: IsolationOf(leaders.Committed)}
		return tail.last(ctx, ranges[topic], at.N)
	})
	if err != nil {
		return nil, fmt.Errorf("counting the last %d records, which reads them; an offset or a time does not: %w", at.N, err)
	}
	for i, first := range firsts {
		for p, offset := range first {
			found[kafka.TopicPartition{Topic: topics[i], Partition: p}] = offset
		}
	}
	return found, nil
}

// last returns for each range the offset of its nth record from the end, or its From if it has fewer. It reads backwards in windows
// that double, and keeps only counts.
func (t *Tail) last(ctx context.Context, ranges []Range, n int64) (map[int32]int64, error) {
	first, lacking := make(map[int32]int64, len(ranges)), make(map[int32]int64, len(ranges))
	for _, r := range ranges {
		first[r.Partition], lacking[r.Partition] = r.To, n
	}
	var final []Range // the windows that have the first record
	for width := n; ; width += min(width, Endless-width) {
		var windows []Range
		for _, r := range ranges {
			if to := first[r.Partition]; lacking[r.Partition] > 0 && to > r.From {
				first[r.Partition] = to - min(width, to-r.From)
				windows = append(windows, Range{r.Partition, first[r.Partition], to})
			}
		}
		if len(windows) == 0 {
			break
		}
		err := t.readPromptly(ctx, windows, func(p Part) error {
			lacking[p.Partition] -= int64(len(p.Records))
			return nil
		})
		if err != nil {
			return nil, err
		}
		final = append(final, slices.DeleteFunc(windows, func(w Range) bool { return lacking[w.Partition] > 0 })...)
	}
	return first, t.readPromptly(ctx, final, func(p Part) error {
		surplus := -lacking[p.Partition]
		if surplus < int64(len(p.Records)) {
			first[p.Partition] = p.Records[surplus].Offset
			return ErrSkipPartition
		}
		first[p.Partition] = p.Next
		lacking[p.Partition] += int64(len(p.Records))
		return nil
	})
}

// readPromptly is Read that gives up when no partition has moved for endsTimeout.
func (t *Tail) readPromptly(ctx context.Context, ranges []Range, each func(Part) error) error {
	reading, cancel := context.WithCancel(ctx)
	defer cancel()
	stalled := time.AfterFunc(endsTimeout, cancel)
	defer stalled.Stop()
	err := t.Read(reading, ranges, func(p Part) error {
		stalled.Reset(endsTimeout)
		return each(p)
	})
	if err != nil && ctx.Err() == nil && reading.Err() != nil {
		return fmt.Errorf("no records have come for %s: %v", endsTimeout, err)
	}
	return err
}
