package backup

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
	"github.com/millrace-io/millrace/internal/system/retry"
)

const (
	upkeepInterval = time.Hour
	// recheckInterval replaces upkeepInterval while the store has faults or fails, so that the finding is cleared soon after it recovers.
	recheckInterval = 5 * time.Minute
	// pointsPerGlance is after how many restore point intervals the writer lists the checks, in which `verify` records damage.
	pointsPerGlance = 6
)

// signal wakes the goroutine that receives from a channel with capacity for one value.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// keepUp inspects the store and expires points until ctx ends.
func (w *writer) keepUp(ctx context.Context) {
	glances := time.NewTicker(min(max(pointsPerGlance*w.Every, time.Second), upkeepInterval))
	defer glances.Stop()
	for ctx.Err() == nil {
		checks, faults := w.upkeep(ctx)
		pause := recheckInterval
		if len(faults) == 0 {
			pause = upkeepInterval
		}
		if w.Prove > 0 {
			pause = min(pause, w.Prove)
		}
		due := time.After(pause)
		for waiting := true; waiting; {
			select {
			case <-glances.C:
				now, err := format.Checks(ctx, w.Store)
				waiting = err != nil || slices.EqualFunc(now, checks, func(a, b format.Check) bool { return a.Key() == b.Key() })
			case <-due:
				waiting = false
			case <-w.inspectNow:
				waiting = false
			case <-ctx.Done():
				return
			}
		}
	}
}

// upkeep reports damage to the writer, or else expires old restore points. It returns the checks that it has seen, and the reasons why the
// newest points cannot be trusted.
func (w *writer) upkeep(ctx context.Context) (_ []format.Check, faults []string) {
	inv, s, err := w.inspect(ctx)
	if err != nil {
		// Verdict: harmless.
		w.failed(ctx, "the backup's store could not be inspected", err)
		return nil, []string{"the backup cannot be read back: " + err.Error()}
	}
	if inv == nil {
		return s.checks, s.Faults
	}
	if w.Prove > 0 && len(inv.Points) > 0 && time.Since(inv.lastProof()) >= w.Prove {
		signal(w.proveNow)
	}
	if inv.newest.Number <= w.resumedAt { // the --thin of an earlier run does not go with the --keep of this one
		return s.checks, s.Faults
	}
	expired, err := inv.expire(ctx, ExpireOptions{Keep: w.Keep, awaitProof: true})
	w.keptFrom.Store(inv.kept.From)
	var obstacles []string
	switch {
	case errors.Is(err, store.ErrDenied):
		w.Log.Info("expired restore points are kept, because the backup's credentials lack the permission to delete objects; run "+
			"`millrace backup expire` with credentials that have it",
			"error", err)
	case err != nil:
		// Verdict: harmless.
		w.failed(ctx, "old points could not be expired", err)
		obstacles = []string{err.Error()}
	default:
		obstacles = expired.Spared
	}
	w.Watchdog.expired(obstacles)
	return s.checks, s.Faults
}

// inspect publishes what `backup status` would show. The inventory is nil if the writer must repair the backup.
func (w *writer) inspect(ctx context.Context) (*inventory, *Status, error) {
	inv, err := takeInventory(ctx, w.Store)
	if err != nil {
		return nil, nil, err
	}
	s, err := inv.status(ctx)
	if err != nil {
		return nil, nil, err
	}
	w.Metrics.faults.Store(int64(len(s.Faults)))
	w.Metrics.provedMs.Store(max(s.Proved.UnixMilli(), 0))
	w.Watchdog.inspected(s.Faults, s.Warnings[len(inv.newest.Warnings):]) // wrote has the warnings of a newer point
	d, err := inv.damage(ctx)
	if format.StateOf(d.cause) == format.Unreadable { // the guard and the proof wait to see whether that lasts
		return nil, s, nil
	}
	if d.cause != nil {
		w.found(d)
		return nil, s, nil
	}
	return inv, s, err
}

func (w *writer) failed(ctx context.Context, text string, err error) {
	if ctx.Err() == nil {
		w.Metrics.storeErrors.Add(1)
		w.Log.Warn(text, "error", err)
	}
}

// lastProof returns when the last proved point was written, or else the oldest one. The time of its check would not do, because
// thinning proves old points.
func (inv *inventory) lastProof() time.Time {
	if i, listed := inv.Search(inv.proof.Point); listed {
		return inv.Points[i].Modified
	}
	if inv.proof.Whole {
		return inv.proof.Object.Modified
	}
	return inv.Points[0].Modified
}

// findProof returns the last proof that matches its point, or the zero check. That of an expired point has nothing to match: it says
// when the next one is due, and lets no kept point expire.
func (inv *inventory) findProof(ctx context.Context) (format.Check, error) {
	var unavailable []error
	for _, c := range slices.Backward(inv.checks) {
		if !c.Whole {
			continue
		}
		if _, listed := inv.Search(c.Point); !listed && !inv.kept.Has(c.Point) {
			return c, nil
		}
		switch matches, err := inv.Matches(ctx, c); {
		case matches:
			return c, nil
		case format.Unavailable(err):
			if unavailable = append(unavailable, err); format.TooManyUnreadable(unavailable) != nil {
				return format.Check{}, nil
			}
		case err != nil:
			return format.Check{}, err
		}
	}
	return format.Check{}, nil
}

// keepProving reads the newest point whenever the upkeep asks for that, until ctx ends. A proof may take hours.
func (w *writer) keepProving(ctx context.Context) {
	for {
		select {
		case <-w.proveNow:
		case <-ctx.Done():
			return
		}
		err := w.prove(ctx)
		if err != nil {
			// Verdict: harmless.
			w.failed(ctx, "the newest point could not be read for its proof", err)
		}
		w.Watchdog.proved(err)
	}
}

// prove reads all that a restore of the newest point would read, and records the result as checks.
func (w *writer) prove(ctx context.Context) error {
	inv, err := takeInventory(ctx, w.Store)
	if err != nil {
		return err
	}
	p := inv.newest
	if p.Number == 0 || p.Kind == format.Partial || time.Since(inv.lastProof()) < w.Prove {
		return nil
	}
	x, err := inv.readRecords(ctx, p)
	if err != nil {
		return err
	}
	if len(x.Holes) == 0 {
		if _, err := inv.Settings(ctx, p); err != nil {
			return err
		}
	} else {
		d := damage{cause: format.Lacking(p, x.Holes)}
		for _, h := range x.Holes {
			d.checks = append(d.checks, format.Check{Point: h.Point, Copy: h.Copy})
		}
		w.found(d)
	}
	return inv.recordProof(ctx, p, x.Losses) // the next glance of the upkeep sees it
}

// recordProof stores what a reading of all records of a point has found.
func (inv *inventory) recordProof(ctx context.Context, p *format.Point, losses []*format.Loss) error {
	if len(losses) == 0 {
		return inv.Record(ctx, p.Proof())
	}
	return inv.RecordDamage(ctx, losses...)
}

// readRecords reads a point, and after a pause reads its damaged topics again if an object was unreadable. It fails if the store does
// not give out the newest packs either, since it would not give out a new copy.
func (inv *inventory) readRecords(ctx context.Context, p *format.Point) (*format.Index, error) {
	x, err := inv.Survey(ctx, p, p.Topics, format.Bytes, nil)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(x.Losses, func(l *format.Loss) bool { return format.StateOf(l.Cause) == format.Unreadable }) {
		return x, nil
	}
	if err := retry.Sleep(ctx, unreadableTimeout); err != nil {
		return nil, err
	}
	if failures := inv.probe(ctx, inv.packs[max(len(inv.packs)-packProbes, 0):]); len(failures) == packProbes {
		return nil, failures[0]
	}
	damaged := map[string]bool{}
	for _, h := range x.Holes {
		damaged[h.Topic] = true
	}
	topics := slices.DeleteFunc(slices.Clone(p.Topics), func(t format.Topic) bool { return !damaged[t.Name] })
	return inv.Survey(ctx, p, topics, format.Bytes, nil)
}
