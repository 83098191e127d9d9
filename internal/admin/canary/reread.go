package canary

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace-io/millrace/internal/admin/canary/check"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// rereadAttempts is how often an error must repeat. One answer is no proof, because a deposed leader may lack the newest offsets.
const rereadAttempts = 3

// rereadUnderLoad runs reread during the load. An error is only a warning, because the next reread covers the same records.
func (t *Test) rereadUnderLoad(ctx context.Context) {
	bounded, cancel := context.WithTimeout(ctx, t.config.maxAge())
	defer cancel()
	if err := t.reread(bounded, func() {}); err != nil && ctx.Err() == nil {
		t.locked(func(time.Time) { t.config.Notify(fmt.Sprintf("Warning: %v", err)) })
	}
}

// reread reads the retained records again, and calls progress whenever it has advanced.
func (t *Test) reread(ctx context.Context, progress func()) error {
	t.locked(t.ledger.Seal)
	for _, topic := range t.topics {
		err := t.rereadTopic(ctx, topic, progress)
		for attempt := 1; err != nil && !corrupt(err) && attempt < rereadAttempts; attempt++ {
			retry.Sleep(ctx, time.Second)
			err = t.rereadTopic(ctx, topic, progress)
		}
		violate := func(kind check.Kind) {
			t.locked(func(now time.Time) { t.stats.violate(check.Violation{Time: now, Kind: kind, Text: err.Error()}) })
		}
		switch {
		case err == nil:
		case corrupt(err):
			violate(check.Corrupt)
		case errors.Is(err, scan.ErrTruncated):
			violate(check.Lost)
		case ctx.Err() != nil:
			return fmt.Errorf("the second read of %s did not finish: %w", topic, context.Cause(ctx))
		default:
			return fmt.Errorf("the second read of %s failed: %w", topic, err)
		}
	}
	return nil
}

func (t *Test) rereadTopic(ctx context.Context, topic string, progress func()) error {
	var rereads []*check.Reread
	var ranges []scan.Range
	t.locked(func(time.Time) {
		for partition := range t.config.Partitions {
			r := t.ledger.Reread(t.logOf(topic, partition))
			rereads = append(rereads, r)
			ranges = append(ranges, scan.Range{Partition: partition, From: r.From, To: r.To})
		}
	})
	tail := scan.Tail{Client: t.admin, Topic: topic, Isolation: scan.Committed}
	return tail.Read(ctx, ranges, func(part scan.Part) error {
		progress()
		t.locked(func(now time.Time) {
			reread := rereads[part.Partition]
			for _, r := range part.Records {
				reread.Read(now, t.recordOf(r))
			}
			if part.Next >= reread.To {
				reread.Finish(now)
			}
		})
		return nil
	})
}
