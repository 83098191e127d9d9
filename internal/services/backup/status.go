package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// clockSkewMax is how far the writer's clock may be ahead of the store's. S3 refuses requests beyond that.
const clockSkewMax = 15 * time.Minute

// Status describes a backup. A header with the number 0 means that there is no such point.
type Status struct {
	format.Identity
	Oldest, Newest format.Header // of any kind
	Exact, Loose   format.Header // the newest exact point, and the newest that is exact or loose

	Gaps          []Gap // the longest times without a point, oldest first
	Thinned       int   // the points before Oldest that --thin keeps
	OldestThinned format.Header
	Proved        time.Time // when a point was last read whole, or zero
	Writer        format.Writer
	Broken        []int64 // those of Exact, Loose and Newest that have a fault

	Topics, Partitions, Groups int
	Bytes                      int64 // of all packs and points
	Missed                     int64 // offsets that the source deleted before they were copied
	Keep, Renew                time.Duration
	Lock                       time.Duration // the bucket's default retention
	Deleted                    []format.Deleted
	Wiped                      bool // the source has lost all its topics within Keep; a warning says when

	Reasons  []string // why the newest point is not exact
	Warnings []string
	Faults   []string // why the newest points cannot be trusted

	checks []format.Check
}

// ReadStatus lists the store, and reads a few points. It finds the missing objects of the newest point; Verify finds all damage.
func ReadStatus(ctx context.Context, from store.Store) (*Status, error) {
	inv, err := takeInventory(ctx, from)
	if err != nil {
		return nil, err
	}
	s, err := inv.status(ctx)
	if err != nil {
		return nil, err
	}
	return s, s.readLock(ctx, inv.Store)
}

// status has the faults and the warnings of `backup status`, and those of the watchdog.
func (inv *inventory) status(ctx context.Context) (*Status, error) {
	p := inv.newest
	s := &Status{Identity: inv.Identity, Newest: p.Header, Topics: len(p.Topics), Groups: len(p.Groups), Missed: p.Missed,
		Keep: p.Keep, Renew: p.Renew, Reasons: p.Reasons, Warnings: slices.Clone(p.Warnings),
		Thinned: len(inv.kept.Thinned), Proved: inv.proof.Object.Modified, checks: inv.checks}
	if inv.kept.Loss != nil {
		s.Warnings = append(s.Warnings, fmt.Sprintf("%v; expired points count as kept until more points expire", inv.kept.Loss))
	}
	if format.StateOf(inv.IdentityLoss) == format.Unreadable {
		s.Warnings = append(s.Warnings, fmt.Sprintf("%v; restores do without it", inv.IdentityLoss))
	} else if inv.IdentityLoss != nil {
		s.Warnings = append(s.Warnings,
			fmt.Sprintf("%v; restores do without it, and `millrace backup run` writes it again", inv.IdentityLoss))
	}
	s.Deleted = slices.DeleteFunc(slices.Clone(p.Deleted), func(d format.Deleted) bool { return !inv.kept.Has(d.Point) })
	for _, t := range p.Topics {
		s.Partitions += len(t.Partitions)
	}
	for _, o := range inv.packs {
		s.Bytes += o.Size
	}
	for _, l := range inv.Points {
		s.Bytes += l.Size
	}
	for _, err := range inv.unreadable {
		s.Faults = append(s.Faults, err.Error())
	}
	if p.Number > 0 {
		if err := s.readPoints(ctx, inv); err != nil {
			return nil, err
		}
	}
	return s, s.readWipes(ctx, inv)
}

// readWipes warns while good points of an emptied cluster let those of the old one expire. To delete the only topic is no wipe.
func (s *Status) readWipes(ctx context.Context, inv *inventory) error {
	wipes, err := inv.Wipes(ctx, inv.newest)
	for _, w := range wipes {
		if expiry := w.Before.Add(s.Keep); w.Topics > 1 && !w.Undone && s.Loose.Time.Before(expiry) {
			s.Wiped = true
			s.Warnings = append(s.Warnings, fmt.Sprintf("the source lost all its %d topics at once; `millrace backup restore %s` "+
				"brings them back, at most until %s", w.Topics, format.AtFlag(w.Before), format.Stamp(expiry)))
		}
	}
	return err
}

// MissedSince returns how many of the missed offsets the backup has noticed after a time.
func (s *Status) MissedSince(ctx context.Context, from store.Store, since time.Time) (int64, error) {
	if s.Missed == 0 {
		return 0, nil
	}
	b, err := format.Open(ctx, from)
	if err != nil {
		return 0, err
	}
	h, _, err := b.Last(ctx, since)
	if err != nil {
		return 0, err
	}
	i, _ := b.Search(max(h.Number, s.Oldest.Number))
	for _, l := range b.Points[i:] {
		if before, err := b.Point(ctx, l.Number); err == nil {
			return max(0, s.Missed-before.Missed), nil
		} else if !format.Unavailable(err) {
			return 0, err
		}
	}
	return 0, nil
}

// readPoints finds the range of the backup, and checks the newest point of each kind against the listings.
func (s *Status) readPoints(ctx context.Context, inv *inventory) error {
	for _, number := range slices.Compact([]int64{0, s.Newest.LastExact, s.Newest.LastLoose, s.Newest.Number})[1:] {
		p, err := inv.Point(ctx, number)
		if format.Unavailable(err) {
			s.Faults = append(s.Faults, err.Error())
			continue
		} else if err != nil {
			return err
		}
		a, err := inv.assess(ctx, p)
		if err != nil {
			return err
		}
		if a.settings != nil {
			s.Writer = a.settings.Writer
		}
		for _, warning := range a.warnings {
			if !slices.Contains(s.Warnings, warning) {
				s.Warnings = append(s.Warnings, warning)
			}
		}
		if len(a.faults) > 0 {
			s.Faults, s.Broken = append(s.Faults, a.faults...), append(s.Broken, number)
		}
		if number == s.Newest.LastExact {
			s.Exact = p.Header
		}
		if number == s.Newest.LastLoose {
			s.Loose = p.Header
		}
	}
	if i, _ := inv.Search(s.Newest.Number); s.Newest.Time.Sub(inv.Points[i].Modified) > clockSkewMax {
		s.Faults = append(s.Faults, "the newest point's time is ahead of the store's clock, so its age is unknown")
	}
	var err error
	if s.Oldest, err = inv.First(ctx, inv.kept.From); err != nil {
		return err
	}
	if s.Thinned > 0 {
		if s.OldestThinned, err = inv.First(ctx, inv.kept.Thinned[0]); err != nil {
			return err
		}
	}
	if s.Keep, err = inv.keep(ctx); err != nil {
		return err
	}
	s.Gaps, err = inv.gaps(ctx)
	return err
}

func (s *Status) readLock(ctx context.Context, from store.Store) (err error) {
	if s.Lock, err = from.Retention(ctx); errors.Is(err, store.ErrDenied) {
		s.Warnings = append(s.Warnings, "Object Lock cannot be checked: "+err.Error())
		return nil
	}
	if needed := s.Keep + s.Renew + day; 0 < s.Lock && s.Lock < needed {
		s.Warnings = append(s.Warnings, fmt.Sprintf("Object Lock protects objects for %s, but the backup needs them for %s",
			amount.Of(int64(s.Lock/day), "day"), amount.Of(int64((needed+day-1)/day), "day")))
	}
	return err
}
