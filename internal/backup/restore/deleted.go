package restore

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/amount"
	"github.com/millrace-io/millrace/internal/backup/format"
	"github.com/millrace-io/millrace/kafka"
)

// checkDeleted names the topics that were deleted before the point. If the source has lost all its topics at once, the newest point is
// probably of a cluster that was installed again with the old id, so the user must choose a time.
func (r *Restore) checkDeleted(ctx context.Context, _ *cluster) error {
	var names []string
	for _, d := range r.point.Deleted {
		if d.Point < r.point.Number && (len(r.o.Topics) == 0 || slices.Contains(r.o.Topics, d.Name)) {
			names = append(names, d.Name)
		}
	}
	if len(names) == 0 || r.o.Undelete {
		return nil
	}
	slices.Sort(names)
	r.Plan.note("topics that were deleted before this point stay in the backup: %s; an earlier --at restores them",
		kafka.SomeOf(slices.Compact(names)))
	if !r.o.At.IsZero() || r.Plan.Continues {
		return nil
	}
	choices, err := r.beforeWipes(ctx)
	if len(choices) > 0 {
		r.Plan.refuse("the source lost all its topics at once, as a cluster on empty disks does. For the state before that, give %s; "+
			"for the newest state, give %s", kafka.SomeOf(choices), atFlag(r.point.Time))
	}
	return err
}

func atFlag(t time.Time) string { return "--at " + t.UTC().Format("2006-01-02T15:04:05.000Z") }

// beforeWipes returns the flags that choose the last point before each deletion of all topics, the newest first.
func (r *Restore) beforeWipes(ctx context.Context) (choices []string, _ error) {
	lastPoint := map[kafka.TopicID]int64{}
	for _, d := range r.point.Deleted {
		lastPoint[d.ID] = d.Point
	}
	for _, t := range r.point.Topics {
		lastPoint[t.ID] = math.MaxInt64
	}
	var next int64 // an earlier point was read already, or has a topic that outlived it
	for _, d := range r.point.Deleted {
		if d.Point < next {
			continue
		}
		next = d.Point + 1
		p, err := r.o.Backup.Point(ctx, d.Point)
		if format.IsLoss(err) { // it may have expired
			continue
		} else if err != nil {
			return nil, err
		}
		var last int64
		for _, t := range p.Topics {
			last = max(last, lastPoint[t.ID])
		}
		if last == p.Number {
			before := p.Time.Add(-time.Millisecond) // the next point may have the same time
			choices = append(choices, fmt.Sprintf("%s (%s)", atFlag(before), amount.Of(int64(len(p.Topics)), "topic")))
		}
		next = max(next, last)
	}
	slices.Reverse(choices)
	return choices, nil
}
