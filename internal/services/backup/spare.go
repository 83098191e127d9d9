package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

// Expiry first chooses the points that stay, and passes over those that it cannot read. This file then makes the choice safe:
// points go only if the one that takes their place is restorable. So a failed read can only keep more.
//
//	in doubt                                               what stays
//	the first or the last exact or loose point of --keep   everything
//	the newest exact point                                 all points before it
//	the point of a period of --thin                        all points of the period
//	what a kept point needs                                all that it can need
//	the settings of a kept point                           an object with the same content

// retainedRange is a range of restore points whose objects are kept beyond their retention.
type retainedRange struct {
	after format.Header // the last readable point before them, or zero. Needs never decreases, so they need nothing earlier than it does.
	last  int64
	why   error
}

// holdForProof returns the oldest restore point to keep, such that the kept points include one that was read in full (proved), since a listing
// does not reveal corrupt bytes. If necessary, it proves the newest point. With awaitProof, it instead goes back to the last proved point; it
// then returns the zero header if no kept point is proved, and a reason if the proof is more than a day late.
func (inv *inventory) holdForProof(ctx context.Context, oldest format.Header, o ExpireOptions) (_ format.Header, late []string, _ error) {
	if oldest.Number <= inv.proof.Point || oldest.Needs <= 1 && !o.awaitProof {
		return oldest, nil, nil
	}
	settings, loss, err := inv.SettingsNear(ctx, inv.newest)
	if err != nil || loss == nil && !settings.Writer.Proves {
		return oldest, nil, err
	}
	if !o.awaitProof {
		defect, err := inv.checkRestorable(ctx, inv.newest.LastLoose)
		if defect == nil && err == nil {
			defect, err = inv.checkRecords(ctx, inv.newest.LastLoose, o)
		}
		return oldest, nil, cmp.Or(err, defect)
	}
	if since := inv.lastProof(); oldest.Time.Sub(since) > day {
		late = []string{fmt.Sprintf("the proof of --prove has read no point after %s whole", format.Stamp(since))}
	}
	if inv.proof.Point < inv.kept.From {
		return format.Header{}, late, nil
	}
	oldest, err = inv.Header(ctx, inv.proof.Point)
	return oldest, late, err
}

// checkSeries fails unless both ends of the kept series are restorable.
func (inv *inventory) checkSeries(ctx context.Context, oldest format.Header) error {
	for _, number := range []int64{cmp.Or(oldest.LastLoose, oldest.Number), inv.newest.LastLoose} {
		if number < inv.kept.From { // an expiry with a shorter --keep has given it up
			continue
		}
		if defect, err := inv.checkRestorable(ctx, number); err != nil {
			return err
		} else if defect != nil {
			return fmt.Errorf("nothing expires while point %d cannot take the place of older ones: %v", number, defect)
		}
	}
	return nil
}

// spare returns the ranges of points that must be kept in addition to what the chosen points need.
func (inv *inventory) spare(ctx context.Context, n neededPoints, periods []period, o ExpireOptions) (all []retainedRange, _ error) {
	add := func(s retainedRange, err error) error {
		if s.why != nil && inv.wouldExpire(n, s.after.Needs, s.last) {
			all = append(all, s)
		}
		return err
	}
	if exact := inv.newest.LastExact; exact > 0 && exact != inv.newest.LastLoose {
		defect, err := inv.checkRestorable(ctx, exact)
		if err := add(retainedRange{last: exact, why: defect}, err); err != nil {
			return nil, err
		}
	}
	for _, h := range n.single {
		if !h.Time.IsZero() {
			continue
		}
		i, _ := inv.Search(h.Number)
		earlier := *inv.Backup
		earlier.Points = earlier.Points[:i]
		before, _, err := earlier.Last(ctx, time.Time{})
		if err := add(retainedRange{before, h.Number, fmt.Errorf("the kept point %d cannot be read", h.Number)}, err); err != nil {
			return nil, err
		}
	}
	for _, p := range periods {
		if err := add(inv.sparePeriod(ctx, n, p, o)); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// sparePeriod reads nothing for a period that is thinned already.
func (inv *inventory) sparePeriod(ctx context.Context, n neededPoints, p period, o ExpireOptions) (s retainedRange, err error) {
	i, _ := inv.Search(p.last.Number + 1)
	s = retainedRange{after: p.before, last: p.last.Number}
	if len(p.unplaced) > 0 {
		s.last, s.why = inv.Points[i+len(p.unplaced)-1].Number, p.unplaced[0]
		return s, nil
	}
	if p.last.Number <= p.before.Number || !inv.wouldExpire(n, s.after.Needs, s.last) {
		return s, nil
	}
	s.why, err = inv.checkKindsReadable(ctx, max(p.before.Number, p.last.LastExact)+1, min(p.last.Number, n.oldest.Number))
	if s.why != nil || err != nil || p.last.LastLoose <= p.before.Number {
		return s, err
	}
	successor, err := inv.successor(ctx, p)
	if err != nil {
		return s, err
	}
	if successor == 0 { // as after a change of --thin
		if slices.ContainsFunc(inv.kept.Thinned, func(number int64) bool { return p.before.Number < number && number <= s.last }) {
			s.why = fmt.Errorf("no point can stand for the period of %s", format.Stamp(p.last.Time))
		}
		return s, nil
	}
	switch s.why, err = inv.checkRestorable(ctx, successor); {
	case s.why != nil || err != nil:
	case !slices.ContainsFunc(p.chosen, func(h format.Header) bool { return h.Number == successor }):
		s.why = fmt.Errorf("point %d could not be read a moment ago", successor)
	case p.last.Number < inv.newest.Number: // until a period ends, its point changes
		s.why, err = inv.checkRecords(ctx, successor, o)
	}
	return s, err
}

// checkKindsReadable returns the error of an unreadable point in a range, or nil. It may be the best of its period: a writer that has started
// without it does not count it in LastExact and LastLoose.
func (inv *inventory) checkKindsReadable(ctx context.Context, first, last int64) (defect, _ error) {
	read := func(ctx context.Context, l format.Listed) (format.Header, error) { return inv.Header(ctx, l.Number) }
	err := parallel.Ahead(ctx, inv.Between(first, last), requestsAtOnce, read, func(_ format.Listed, _ format.Header, err error) error {
		if format.StateOf(err) == format.Lost {
			return nil
		}
		return err
	})
	if format.Unavailable(err) {
		return err, nil
	}
	return nil, err
}

// checkRecords reads all records of a point, unless a check says that they were whole. It returns what the point lacks, or nil.
func (inv *inventory) checkRecords(ctx context.Context, number int64, o ExpireOptions) (defect, _ error) {
	p, err := inv.Point(ctx, number)
	if err != nil {
		return nil, err
	}
	proof := p.Proof().Key()
	if slices.ContainsFunc(inv.checks, func(c format.Check) bool { return c.Object.Key == proof }) {
		return nil, nil
	}
	x, err := inv.readRecords(ctx, p)
	if err != nil {
		return nil, err
	}
	if !o.Plan {
		err = inv.recordProof(ctx, p, x.Losses)
	}
	if len(x.Holes) > 0 {
		defect = format.Lacking(p, x.Holes)
	}
	return defect, err
}

// successor returns the point that should stand for a period, or 0. It passes over those that an earlier expiry has given up.
func (inv *inventory) successor(ctx context.Context, p period) (int64, error) {
	for _, number := range []int64{p.last.LastExact, p.last.LastLoose} {
		if _, listed := inv.Search(number); number <= p.before.Number || !listed && !inv.kept.Has(number) {
			continue
		}
		switch h, err := inv.Header(ctx, number); {
		case format.StateOf(err) == format.Unknown:
			return 0, err
		case err != nil || inv.kept.Has(number) || inv.Lacks(h) == 0:
			return number, nil
		}
	}
	return p.chosen[0].Number, nil
}

// wouldExpire reports whether a range has a point that nothing needs.
func (inv *inventory) wouldExpire(n neededPoints, first, last int64) bool {
	return slices.ContainsFunc(inv.Between(first, last), func(l format.Listed) bool { return !n.has(l.Number) })
}

// spareTwins takes out of the obsolete objects the settings that a kept point reads in place of its own.
func (inv *inventory) spareTwins(ctx context.Context, n neededPoints, obsolete []store.Object) ([]store.Object, error) {
	if !slices.ContainsFunc(obsolete, func(o store.Object) bool { return strings.HasPrefix(o.Key, format.SettingsFolder) }) {
		return obsolete, nil
	}
	twinOf := func(ctx context.Context, h format.Header) (string, error) {
		p, err := inv.Point(ctx, h.Number)
		if format.Unavailable(err) {
			return "", nil
		} else if err != nil {
			return "", err
		}
		return inv.Twin(ctx, p)
	}
	kept, twins := append(slices.Clone(n.single), n.oldest), map[string]bool{}
	err := parallel.Ahead(ctx, kept, uploadsMax, twinOf, func(_ format.Header, key string, err error) error {
		twins[key] = true
		return err
	})
	return slices.DeleteFunc(obsolete, func(o store.Object) bool { return twins[o.Key] }), err
}
