package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/millrace-io/millrace/internal/amount"
	"github.com/millrace-io/millrace/internal/backup/format"
)

const (
	// thinnedMax bounds the periods of --thin. Each expiry searches the points once for each.
	thinnedMax = 1000
	// listedMax bounds the points that thinned ones need. Every command lists them all.
	listedMax = 1_000_000
)

// NoThinning lets the thinned points expire.
var NoThinning = format.Thin{Every: day}

// checkThin refuses periods that keep more than the commands can list. Inherited ones get a warning: they must not prevent a start.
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

// thin returns the points before oldest that stay, sorted. They follow from the points alone, so no lost record lets them expire.
func (inv *inventory) thin(ctx context.Context, t format.Thin, oldest format.Header, keep time.Duration) (all []format.Header, _ error) {
	first, err := inv.First(ctx, 1)
	if err != nil {
		return nil, err
	}
	var ends []time.Time
	limit := oldest.Time.Add(keep - t.For)
	// The period of oldest counts too, since its last exact point may be an earlier one.
	for end := oldest.Time.Truncate(t.Every).Add(t.Every); end.After(limit) && !end.Before(first.Time); end = end.Add(-t.Every) {
		ends = append(ends, end)
	}
	choose := func(ctx context.Context, end time.Time) ([]format.Header, error) {
		return inv.ofPeriod(ctx, end, t.Every)
	}
	err = format.Ahead(ctx, ends, requestsAtOnce, choose, func(_ time.Time, chosen []format.Header, err error) error {
		all = append(all, chosen...)
		return err
	})
	all = slices.DeleteFunc(all, func(h format.Header) bool { return h.Number == 0 || h.Number >= oldest.Number })
	slices.SortFunc(all, func(a, b format.Header) int { return cmp.Compare(a.Number, b.Number) })
	return slices.CompactFunc(all, func(a, b format.Header) bool { return a.Number == b.Number }), err
}

// ofPeriod returns the last point of a period, and an earlier whole one if that is not whole. After a change of --thin, the last
// points may be there only because a later one needs their packs.
func (inv *inventory) ofPeriod(ctx context.Context, end time.Time, period time.Duration) ([]format.Header, error) {
	last, _, err := inv.Last(ctx, end)
	if err != nil {
		return nil, err
	}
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
		if !format.IsLoss(err) && (err != nil || earlier.Number > 0 && inv.Lacks(earlier) == 0) {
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
		if !format.IsLoss(err) && (err != nil || number == last.LastLoose || h.Time.After(after)) {
			return h, err
		}
	}
	return format.Header{}, nil
}

// thinned returns the points that stay before kept.From.
func (inv *inventory) thinned(ctx context.Context, kept format.Kept, oldest format.Header, keep time.Duration) ([]format.Header, error) {
	settings, err := inv.Settings(ctx, inv.newest) // those of another point may have another --thin
	if err != nil {
		return nil, fmt.Errorf("nothing expires without the settings of the newest point: %w", err)
	}
	t := settings.Writer.Thin
	if t.For == 0 && (t == NoThinning || len(inv.kept.Thinned) == 0) && kept.Key() != inv.kept.Key() {
		return nil, nil
	}
	// An archived point cannot say what it needs, and a thaw would bring it back.
	if slices.ContainsFunc(inv.Points, func(l format.Listed) bool { return l.Archived }) && (t.For > 0 || len(inv.kept.Thinned) > 0) {
		return nil, errors.New("nothing expires while points are archived and --thin keeps some")
	}
	if t.For == 0 {
		return inv.headers(ctx, inv.kept.Thinned)
	}
	chosen, err := inv.thin(ctx, t, oldest, keep)
	if err != nil || kept.From > inv.kept.From {
		return chosen, err
	}
	numbers := slices.Clone(inv.kept.Thinned) // what the record lists stays until there is a later one
	for _, h := range chosen {
		numbers = append(numbers, h.Number)
	}
	slices.Sort(numbers)
	return inv.headers(ctx, slices.Compact(numbers))
}
