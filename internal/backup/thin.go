package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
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

// checkThin refuses periods that keep more than the commands can list. A point needs those of up to Renew before it.
func (o *Options) checkThin() error {
	t := o.Thin
	switch {
	case t.For == 0:
		return nil
	case t.Every < time.Hour || t.For < t.Every || t.For/t.Every > thinnedMax:
		return fmt.Errorf("--thin takes a period of an hour or more, and a time of 1 to %d such periods", thinnedMax)
	}
	needed := t.For / t.Every * min(t.Every, o.Renew)
	if points := int64(needed / o.Every); !o.Once && points > listedMax {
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
	for end := oldest.Time.Truncate(t.Every); end.After(limit) && !end.Before(first.Time); end = end.Add(-t.Every) {
		ends = append(ends, end)
	}
	slices.Reverse(ends)
	last := func(ctx context.Context, end time.Time) (format.Header, error) {
		return inv.lastOfPeriod(ctx, end, t.Every)
	}
	err = format.Ahead(ctx, ends, requestsAtOnce, last, func(_ time.Time, h format.Header, err error) error {
		if 0 < h.Number && h.Number < oldest.Number && (len(all) == 0 || all[len(all)-1].Number < h.Number) {
			all = append(all, h)
		}
		return err
	})
	return all, err
}

// lastOfPeriod returns the last exact point of a period, or else the last loose or exact one up to its end, or the zero header.
func (inv *inventory) lastOfPeriod(ctx context.Context, end time.Time, period time.Duration) (format.Header, error) {
	last, _, err := inv.Last(ctx, end)
	if err != nil {
		return format.Header{}, err
	}
	for _, number := range []int64{last.LastExact, last.LastLoose} {
		if number == 0 {
			continue
		}
		h, err := inv.Header(ctx, number)
		if err == nil && !inv.kept.Has(number) && inv.Lacks(h) > 0 { // a whole point counts even if the record has lost its list
			continue
		}
		if !format.IsLoss(err) && (err != nil || number == last.LastLoose || end.Sub(h.Time) < period) {
			return h, err
		}
	}
	return format.Header{}, nil
}

// thinned returns the points that stay before kept.From.
func (inv *inventory) thinned(ctx context.Context, kept format.Kept, oldest format.Header, keep time.Duration) ([]format.Header, error) {
	settings, _, err := inv.SettingsNear(ctx, inv.newest)
	if err != nil {
		return nil, err
	}
	var t format.Thin
	if settings != nil {
		t = settings.Writer.Thin
	}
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
