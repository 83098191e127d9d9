package backup

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

// ListOptions choose the points that List returns.
type ListOptions struct {
	At    time.Time     // the last point is at or before this time; zero: the newest
	Every time.Duration // only the last point of each such period; 0: all
	Count int
}

// List returns the last kept points, oldest first, and the errors of those that it could not read.
func List(ctx context.Context, s store.Store, o ListOptions) (points []format.Header, unreadable []error, _ error) {
	b, err := format.Open(ctx, s)
	if err != nil {
		return nil, nil, err
	}
	kept, err := b.Kept(ctx)
	if err != nil {
		return nil, nil, err
	}
	b.Points = slices.DeleteFunc(b.Points, func(l format.Listed) bool { return !kept.Has(l.Number) })
	for at := o.At; len(points) < o.Count; {
		h, skipped, err := b.Last(ctx, at)
		if err != nil {
			return nil, nil, err
		}
		unreadable = append(unreadable, skipped...)
		if h.Number == 0 {
			break
		}
		i, _ := b.Search(h.Number)
		points, b.Points, at = append(points, h), b.Points[:i], time.Time{}
		if o.Every > 0 {
			at = h.Time.Add(-1).Truncate(o.Every)
		}
	}
	slices.Reverse(points)
	return points, unreadable, nil
}

const (
	// A pause between two points is a gap if it is longer than gapMin, and gapFactor times as long as the usual one.
	gapMin, gapFactor = 5 * time.Minute, 10
	// gapsMax is how many of the longest gaps a status has.
	gapsMax = 10
)

// Gap is a time without a point.
type Gap struct{ From, To time.Time }

// gaps finds the longest periods without a restore point. It uses the listing, and reads only the points at the ends of each period.
func (inv *inventory) gaps(ctx context.Context) (all []Gap, _ error) {
	from, _ := inv.Search(inv.kept.From)
	points := inv.Points[from:]
	if len(points) < 2 {
		return nil, nil
	}
	pause := func(i int) time.Duration { return points[i+1].Modified.Sub(points[i].Modified) }
	order := make([]int, len(points)-1)
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(i, j int) int { return cmp.Compare(pause(j), pause(i)) })
	limit := gapMin
	if len(order) > 1 {
		limit = max(limit, gapFactor*pause(order[len(order)/2]))
	}
	longest := slices.DeleteFunc(order[:min(len(order), gapsMax)], func(i int) bool { return pause(i) <= limit })
	slices.Sort(longest)
	for _, i := range longest {
		ends, err := inv.headers(ctx, []int64{points[i].Number, points[i+1].Number})
		if err != nil {
			return nil, err
		}
		if !ends[0].Time.IsZero() && ends[1].Time.Sub(ends[0].Time) > limit {
			all = append(all, Gap{ends[0].Time, ends[1].Time})
		}
	}
	return all, nil
}
