package scan

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/system/retry"
)

// Some owners follow a topic with a consumer of kgo, and know only the offset after their last record. A tail tells them whether that is
// the end.

// Skip advances the From of each range to its first record, or to its To if it has none. It does not wait: a range is left unchanged if its
// leader cannot answer now, or a transaction is open. So it never returns a transient error.
func (t *Tail) Skip(ctx context.Context, ranges []Range) error {
	lookupCtx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	index := make(map[int32]int, len(ranges))
	for i, r := range ranges {
		index[r.Partition] = i
	}
	r := reading{Tail: t, open: cursorsOf(ranges), each: func(p Part) error {
		if len(p.Records) == 0 {
			ranges[index[p.Partition]].From = p.Next
			return nil
		}
		ranges[index[p.Partition]].From = p.Records[0].Offset
		return ErrSkipPartition
	}}
	// A round may answer for only the first partition. So it ends when each has been first since the last one moved.
	for idle := 0; r.unfinished() && idle < len(r.open); idle++ {
		moved, err := r.round(lookupCtx)
		switch {
		case err != nil && (lookupCtx.Err() != nil || passing(err)):
			return ctx.Err()
		case err != nil:
			return err
		case moved:
			idle = -1
		}
	}
	return nil
}

// Follower is an owner that applies the records of a topic in another goroutine.
type Follower interface {
	// Position returns the offset before which all records of a partition are applied, and a channel that is closed when a position moves.
	Position(topic string, partition int32) (next int64, moved <-chan struct{})
}

// quiet is how long Sync waits for a follower before it asks whether a record is left.
const quiet = 300 * time.Millisecond

// Sync returns when a follower has applied all records that the topic has now. It returns the ranges that it has waited for.
func (t *Tail) Sync(ctx context.Context, f Follower) ([]Range, error) {
	for {
		ranges, err := t.Ranges(ctx)
		if err != nil {
			return nil, err
		}
		if err := t.await(ctx, f, slices.Clone(ranges)); !errors.Is(err, ErrTruncated) { // a truncated log has another end
			return ranges, err
		}
	}
}

func (t *Tail) await(ctx context.Context, f Follower, left []Range) error {
	var classifier errorClassifier
	timer := time.NewTimer(quiet)
	defer timer.Stop()
	for pause := quiet; len(left) > 0; {
		_, moved := f.Position(t.Topic, left[0].Partition) // before the positions, so that no move is missed
		was := Size(left)
		for i := range left {
			next, _ := f.Position(t.Topic, left[i].Partition)
			left[i].From = max(left[i].From, next)
		}
		if Size(left) < was {
			timer.Reset(pause)
		}
		left = slices.DeleteFunc(left, func(r Range) bool { return r.From >= r.To })
		if len(left) == 0 {
			break
		}
		select {
		case <-moved:
		case <-timer.C:
			if err := t.Skip(ctx, left); ctx.Err() == nil && classifier.final(err) {
				return err
			}
			pause = retry.Longer(pause, quiet, time.Second)
			timer.Reset(pause)
		case <-ctx.Done():
			return t.interrupted(ctx, left[0], nil)
		}
	}
	return nil
}
