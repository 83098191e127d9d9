package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

const (
	// thinnedMax bounds the periods of --thin. Each expiry searches the points once for each.
	thinnedMax = 1000
	// listedMax bounds the points that thinned ones need. Every command lists them all.
	listedMax = 1_000_000
)

// NoThinning lets the thinned points expire.
var NoThinning = format.Thin{Every: day}

// checkThin refuses a --thin that keeps more points than the commands can list. An inherited value only gets a warning, because it must not
// prevent the backup from starting.
func (o *Options) checkThin() error {
	switch t := o.Thin; {
	case t.For == 0 || o.inheritsThin:
		return nil
	case t.Every < time.Hour || t.For < t.Every || t.For/t.Every > thinnedMax:
		return fmt.Errorf("--thin takes a period of an hour or more, and a time of 1 to %d such periods", thinnedMax)
	}
	return o.checkListed()
}

// checkListed counts the points that the thinned ones may need. A point needs those of up to Renew before it.
func (o *Options) checkListed() error {
	t := o.Thin
	if t.For == 0 || o.Once {
		return nil
	}
	needed := t.For / t.Every * min(t.Every, o.Renew)
	if points := int64(needed / o.Every); points > listedMax {
		return fmt.Errorf("with --thin the backup may have to keep %s, and it can list %s; give --every %v or more",
			amount.Of(points, "point"), amount.Grouped(listedMax), (needed/listedMax).Truncate(time.Second)+time.Second)
	}
	return nil
}

// period is one period of --thin.
type period struct {
	before, last format.Header   // the last readable points up to its beginning and up to its end
	unplaced     []error         // of the unavailable points that follow last; they may belong to the period
	chosen       []format.Header // the points that stay
}

// periods returns the periods that --thin keeps, oldest first. They are derived from the restore points alone, so losing the record of an
// earlier expiry cannot make a point expire.
func (inv *inventory) periods(ctx context.Context, t format.Thin, oldest format.Header, keep time.Duration) (all []period, _ error) {
	first, err := inv.First(ctx, 1)
	if err != nil {
		return nil, err
	}
	// The period of oldest counts too, since its last exact point may be an earlier one. So does the one before first, which may have
	// unreadable points.
	var ends []time.Time
	end, limit := oldest.Time.Truncate(t.Every).Add(t.Every), oldest.Time.Add(keep-t.For)
	for ; end.After(limit) && !end.Add(t.Every).Before(first.Time); end = end.Add(-t.Every) {
		ends = append(ends, end)
	}
	slices.Reverse(ends)
	before, _, err := inv.Last(ctx, end)
	if err != nil {
		return nil, err
	}
	choose := func(ctx context.Context, end time.Time) (p period, err error) {
		if p.last, p.unplaced, err = inv.Last(ctx, end); err == nil {
			p.chosen, err = inv.ofPeriod(ctx, p.last, end, t.Every)
		}
		return p, err
	}
	err = parallel.Ahead(ctx, ends, requestsAtOnce, choose, func(_ time.Time, p period, err error) error {
		p.before, before = before, p.last
		all = append(all, p)
		return err
	})
	return all, err
}

// ofPeriod returns the last point of a period, and an earlier whole one if that is not whole. After a change of --thin, the last
// points may be there only because a later one needs their packs.
func (inv *inventory) ofPeriod(ctx context.Context, last format.Header, end time.Time, period time.Duration) ([]format.Header, error) {
	h, err := inv.bestUpTo(ctx, last, end.Add(-period))
	if err != nil || h.Number > 0 && inv.Lacks(h) == 0 {
		return []format.Header{h}, err
	}
	for number := inv.beforeGap(last.Number); number > 0; number = inv.beforeGap(number) {
		earlier, err := inv.Header(ctx, number)
		if err == nil && !earlier.Time.After(end.Add(-period)) {
			break
		}
		if err == nil {
			earlier, err = inv.bestUpTo(ctx, earlier, end.Add(-period))
		}
		if !format.Unavailable(err) && (err != nil || earlier.Number > 0 && inv.Lacks(earlier) == 0) {
			return []format.Header{earlier, h}, err
		}
	}
	return []format.Header{h}, nil
}

// beforeGap returns the last listed point from which the numbers do not run on to a given one, or 0.
func (inv *inventory) beforeGap(number int64) int64 {
	i, _ := inv.Search(number)
	first := sort.Search(i, func(j int) bool { return number-inv.Points[j].Number == int64(i-j) })
	if first == 0 {
		return 0
	}
	return inv.Points[first-1].Number
}

// bestUpTo returns the last exact point up to one if it is after a time, or else the last loose or exact one, or the zero header.
func (inv *inventory) bestUpTo(ctx context.Context, last format.Header, after time.Time) (format.Header, error) {
	for _, number := range []int64{last.LastExact, last.LastLoose} {
		if number == 0 {
			continue
		}
		h, err := inv.Header(ctx, number)
		if err == nil && !inv.kept.Has(number) && inv.Lacks(h) > 0 { // a whole point counts even if the record has lost its list
			continue
		}
		if !format.Unavailable(err) && (err != nil || number == last.LastLoose || h.Time.After(after)) {
			return h, err
		}
	}
	return format.Header{}, nil
}

// thinned returns the points that stay before kept.From, sorted, and the periods from which it has chosen them.
func (inv *inventory) thinned(ctx context.Context, kept format.Kept, oldest format.Header, keep time.Duration) (
	all []format.Header, periods []period, _ error) {
	settings, err := inv.Settings(ctx, inv.newest) // those of another point may have another --thin
	if err != nil {
		return nil, nil, fmt.Errorf("nothing expires without the settings of the newest point: %v", err)
	}
	t := settings.Writer.Thin
	switch archived := func(l format.Listed) bool { return l.Archived }; {
	case t.For == 0 && t != NoThinning && inv.kept.Loss != nil:
		return nil, nil, fmt.Errorf("nothing expires without the list of the thinned points, until a run has --thin: %v", inv.kept.Loss)
	case t.For == 0 && (len(inv.kept.Thinned) == 0 || t == NoThinning && kept.Key() != inv.kept.Key()):
		return nil, nil, nil
	case slices.ContainsFunc(inv.Points, archived): // a lifecycle rule archives them all, and each search would try each
		return nil, nil, errors.New("nothing expires while points are archived and --thin keeps some")
	case t.For > 0:
		if periods, err = inv.periods(ctx, t, oldest, keep); err != nil {
			return nil, nil, err
		}
	}
	for _, p := range periods {
		all = append(all, p.chosen...)
	}
	all = slices.DeleteFunc(all, func(h format.Header) bool { return h.Number == 0 || h.Number >= oldest.Number })
	if t.For == 0 || kept.From == inv.kept.From { // what the record lists stays until there is a later one
		recorded, err := inv.headers(ctx, inv.kept.Thinned)
		if err != nil {
			return nil, nil, err
		}
		all = append(all, recorded...)
	}
	slices.SortStableFunc(all, func(a, b format.Header) int { return cmp.Compare(a.Number, b.Number) })
	return slices.CompactFunc(all, func(a, b format.Header) bool { return a.Number == b.Number }), periods, nil
}
