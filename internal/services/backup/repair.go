package backup

import (
	"cmp"
	"context"
	"slices"

	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// damage describes the lost or corrupt pieces that new restore points would need.
type damage struct {
	upTo   int64          // any piece that this point or an earlier one lists may be lost
	checks []format.Check // name single copies
	cause  error          // nil if there is no damage
}

func (d damage) breaks(c format.Copy) bool {
	if len(c.Marks) == 0 {
		return false
	}
	first := c.Marks[0].Point
	return first <= d.upTo || slices.ContainsFunc(d.checks, func(check format.Check) bool { return check.Breaks(c.ID, first) })
}

// damage returns what the listings and the checks say about the objects that the writer builds on.
func (inv *inventory) damage(ctx context.Context) (d damage, _ error) {
	if d.upTo = inv.lastLoss(); d.upTo > 0 {
		d.cause = cmp.Or(cmp.Or(inv.unreadable...), errLostObjects(inv.Store, d.upTo))
	}
	switch point, err := inv.lastArchived(ctx, inv.newest.Header); {
	case format.Unavailable(err):
		d.upTo, d.cause = max(d.upTo, point), err
	case err != nil:
		return d, err
	}
	var copies []format.Copy
	for _, c := range inv.newest.Copies { // a damaged renewal must not replace a whole copy
		copies = append(copies, c)
	}
	for _, c := range inv.checks {
		if !c.Whole && c.Point <= inv.newest.Number && slices.ContainsFunc(copies, damage{checks: []format.Check{c}}.breaks) {
			d.checks, d.cause = append(d.checks, c), cmp.Or(d.cause, errDamagedRecords(inv.Store, c.Point))
		}
	}
	return d, nil
}

// found reports damage to the writer, which repairs it. It may run on any goroutine.
func (w *writer) found(d damage) {
	w.damageMu.Lock()
	defer w.damageMu.Unlock()
	w.damage = damage{max(w.damage.upTo, d.upTo), append(w.damage.checks, d.checks...), cmp.Or(w.damage.cause, d.cause)}
}

// harm returns the cause if damage that is not yet repaired breaks a current copy.
func (w *writer) harm() error {
	w.damageMu.Lock()
	defer w.damageMu.Unlock()
	broken := func(p *partition) bool { return p.current != nil && w.damage.breaks(p.current.Copy) }
	if w.damage.cause != nil && slices.ContainsFunc(w.partitions, broken) {
		return w.damage.cause
	}
	return nil
}

// broken reports whether damage that is not yet repaired breaks a copy.
func (w *writer) broken(c *logCopy) bool {
	w.damageMu.Lock()
	defer w.damageMu.Unlock()
	return w.damage.breaks(c.Copy)
}

// abandonBroken gives up the broken copies, so that new ones begin. The points are partial until those have caught up.
// It reports whether the next point builds on less than the last.
func (w *writer) abandonBroken() bool {
	w.damageMu.Lock()
	d := w.damage
	w.damage = damage{}
	w.damageMu.Unlock()
	if d.cause == nil {
		return false
	}
	before := len(w.tallies)
	for len(w.tallies) > 0 && w.tallies[0].First <= d.upTo { // no tally would watch its other packs
		d.upTo, w.tallies = max(d.upTo, w.tallies[0].Last), w.tallies[1:]
	}
	changed := len(w.tallies) < before
	if n := format.NumberOf(w.storedSettings.Key); 0 < n && n <= d.upTo { // its number would keep the lost point needed
		w.storedSettings, changed = protectedObject{}, true
	}
	var recopyBytes int64
	for _, p := range w.partitions {
		if p.renewal != nil && d.breaks(p.renewal.Copy) {
			p.renewal, changed = nil, true
		}
		if p.current != nil && d.breaks(p.current.Copy) {
			p.origin, p.copiedTo = afterDamage, p.current.Next
			p.current, p.renewal = p.renewal, nil
			recopyBytes++
		}
	}
	if recopyBytes > 0 {
		w.evaluator = evaluator{}
		for kind := range format.Partial + 1 {
			w.Metrics.lastMs[kind].Store(0)
		}
	}
	if changed || recopyBytes > 0 {
		w.repaired(d.cause, "the backup copies "+amount.Of(recopyBytes, "partition")+" anew")
	}
	return changed || recopyBytes > 0
}

// repaired reports a repair, and has the store inspected after the next exact or loose point.
func (w *writer) repaired(cause error, how string) {
	w.repairs++
	w.repairing = true
	w.Metrics.repairs.Add(1)
	// Verdict: elsewhere: The source or the target has lost or deleted records before they were copied.
	w.Log.Warn("the backup's object store has lost or damaged an object; "+how, "error", cause)
	w.Watchdog.repaired(cause, how)
}

// brokenTopics returns the topics of a point whose records may be in what a check has found damaged.
func brokenTopics(p *format.Point, c format.Check) (names []string) {
	broken := func(part format.Partition) bool { return part.Start < part.End && c.Breaks(part.Copy, part.FirstPoint) }
	for _, t := range p.Topics {
		if c.Point <= p.Number && slices.ContainsFunc(t.Partitions, broken) {
			names = append(names, t.Name)
		}
	}
	return names
}
