package format

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
)

// Wipe is the loss of all topics at once, as when a cluster is installed on empty disks with its old id.
type Wipe struct {
	Before time.Time // chooses the last point before it
	Topics int
	Undone bool // all these topics have been restored since
}

// Wipes returns the wipes before the restore point upTo that the backup still has, newest first.
func (b *Backup) Wipes(ctx context.Context, upTo *Point) (wipes []Wipe, _ error) {
	lastPoint := map[kafka.TopicID]int64{}
	for _, d := range upTo.Deleted {
		lastPoint[d.ID] = d.Point
	}
	present := map[string]kafka.TopicID{}
	for _, t := range upTo.Topics {
		lastPoint[t.ID], present[t.Name] = math.MaxInt64, t.ID
	}
	gone := func(t Topic) bool {
		return present[t.Name].IsZero() || present[t.Name] == t.ID || !copyrules.Related(t.ID, present[t.Name])
	}
	var next int64 // an earlier point was read already, or has a topic that outlived it
	for _, d := range upTo.Deleted {
		if d.Point < next {
			continue
		}
		next = d.Point + 1
		p, err := b.atOrJustBefore(ctx, d.Point)
		if Unavailable(err) { // it may have expired
			continue
		} else if err != nil {
			return nil, err
		}
		var last int64
		for _, t := range p.Topics {
			last = max(last, lastPoint[t.ID])
		}
		if last == d.Point {
			before := p.Time.Add(-time.Millisecond) // the next point may have the same time
			if p.Number < d.Point && p.Time.Before(d.Time) {
				before = p.Time
			}
			wipes = append(wipes, Wipe{before, len(p.Topics), !slices.ContainsFunc(p.Topics, gone)})
		}
		next = max(next, last)
	}
	slices.Reverse(wipes)
	return wipes, nil
}

// atOrJustBefore reads a point. If that is unavailable, it reads the nearest of the listed points that directly precede it.
func (b *Backup) atOrJustBefore(ctx context.Context, number int64) (*Point, error) {
	for n := number; ; n-- {
		p, err := b.Point(ctx, n)
		if _, listed := b.Search(n - 1); !Unavailable(err) || !listed || number-n == unreadableMax {
			return p, err
		}
	}
}
