package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/amount"
	"github.com/millrace-io/millrace/internal/backup/format"
	"github.com/millrace-io/millrace/internal/backup/store"
	"github.com/millrace-io/millrace/internal/finding"
	"github.com/millrace-io/millrace/internal/redact"
)

const (
	// probeInterval is how often the watchdog reads the two small objects that every new point needs.
	probeInterval = 30 * time.Second
	// catchUpMost is for how long copying counts as progress while it gives no exact or loose point.
	catchUpMost = 8 * time.Minute
)

// Watchdog puts the findings of a backup on a board. It outlives Run, so a backup that has failed is a finding too. The methods
// that the writer calls do nothing on a nil Watchdog.
type Watchdog struct {
	board   *finding.Board
	store   store.Store
	every   time.Duration
	subject string

	mu       sync.Mutex
	newest   Progress
	whole    Progress  // the newest exact or loose point
	behind   bool      // the newest point is partial because copying has not caught up
	usable   time.Time // when this process wrote its last exact or loose point, or began
	progress int64     // grows with each such point, and with the bytes of a backup that catches up
	identity []byte    // what backup.json should have; nil before the first point
	settings store.Ref // of the newest point
	status   Status    // of the last upkeep
	requests int       // to the store, under way
	failure  error     // of the last of them, or of Run
	missing  error     // the loss that has ended Run, until the next point
	fault    string    // what the last probe has found
}

// NewWatchdog watches the backup of these options, whose Watchdog it should become.
func NewWatchdog(board *finding.Board, o Options) *Watchdog {
	d := &Watchdog{board: board, store: o.Store, every: cmp.Or(o.Every, DefaultEvery), usable: time.Now(),
		subject: finding.Subject("backup", o.Store.String())}
	board.Add(finding.Source{Name: "the backup's points", Look: d.lookAtPoints})
	board.Add(finding.Source{Name: "the backup's store", Every: probeInterval, Look: d.lookAtStore})
	return d
}

func (d *Watchdog) update(change func()) {
	if d == nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	change()
}

// wrote takes a point that is durable. missed is how many more offsets it has missed than the point before.
func (d *Watchdog) wrote(w *writer, p Progress, missed int64) {
	d.update(func() {
		d.behind = errors.Is(w.why, errBehind)
		switch {
		case p.Kind <= format.Loose:
			d.usable = time.Now()
			d.whole = p
			d.progress++
		case d.behind && p.Bytes > d.newest.Bytes && time.Since(d.usable) < d.every+catchUpMost:
			d.progress++
		}
		d.newest = p
		d.identity = w.identity.Encode()
		d.settings = w.settingsRef
		d.failure = nil
		d.missing = nil
		if missed > 0 {
			d.board.Event(finding.BackupMissedRecords, d.subject,
				fmt.Sprintf("the cluster has deleted %s before the backup to %s copied them", amount.Of(missed, "record"), d.store))
		}
	})
}

// request notes a request to the store, until done is called with its result.
func (d *Watchdog) request() (done func(error)) {
	d.update(func() { d.requests++ })
	return func(err error) {
		d.update(func() {
			d.requests--
			d.failure = err
		})
	}
}

// ended takes the error of Run. An object that the writer has missed is a finding at once, without waiting for the next probe.
func (d *Watchdog) ended(err error) {
	d.update(func() { d.failure = err })
	if d != nil && d.board != nil && format.IsLoss(err) {
		d.update(func() { d.missing = err })
		d.board.Ask(context.Background())
	}
}

// inspect reads the faults and the warnings that `backup status` would show.
func (d *Watchdog) inspect(ctx context.Context, inv *inventory) {
	if d == nil {
		return
	}
	s, err := inv.status(ctx)
	if err != nil { // lookAtStore reports a store that does not answer
		return
	}
	s.Warnings = s.Warnings[len(inv.newest.Warnings):] // wrote has those of a newer point
	d.update(func() { d.status = *s })
}

func (d *Watchdog) hasFaults() (has bool) {
	d.update(func() { has = len(d.status.Faults) > 0 })
	return has
}

func (d *Watchdog) lookAtPoints(_ context.Context, r *finding.Round) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Since(d.usable) > d.every {
		r.Due(finding.BackupStalled, d.subject, d.progress, d.sentence("writes no exact or loose point", d.obstacle()))
	}
	switch {
	case d.fault != "":
		r.See(finding.BackupUnrestorable, d.subject, d.sentence("writes points that cannot be restored", d.fault))
	case d.missing != nil:
		r.See(finding.BackupUnrestorable, d.subject, d.sentence("has lost an object", d.missing.Error()))
	}
	if d.whole.Kind == format.Loose { // a partial point in between must not begin the delay anew
		r.See(finding.BackupNotExact, d.subject, d.sentence("writes only loose points", d.whole.Reasons...))
	}
	if warnings := slices.Concat(d.newest.Warnings, d.status.Warnings); len(warnings) > 0 {
		r.See(finding.BackupIncomplete, d.subject, d.sentence("has warnings", warnings...))
	}
	return nil
}

// obstacle says what a backup without a recent usable point waits for.
func (d *Watchdog) obstacle() string {
	switch {
	case d.failure != nil:
		return d.failure.Error()
	case d.newest.Kind == format.Partial && d.behind:
		return "it is behind by " + amount.Of(d.newest.Lag, "record")
	case d.newest.Kind == format.Partial:
		return strings.Join(d.newest.Reasons, "; ")
	case d.requests > 0:
		return "it waits for an answer of the store"
	}
	return "it waits for an answer of the cluster or the store"
}

func (d *Watchdog) sentence(predicate string, reasons ...string) string {
	return fmt.Sprintf("the backup to %s %s: %s", d.store, predicate, redact.Text(strings.Join(reasons, "; ")))
}

// lookAtStore asks the store, since the writer believes in what it has written. lookAtPoints reports what it finds.
func (d *Watchdog) lookAtStore(ctx context.Context, _ *finding.Round) error {
	d.mu.Lock()
	identity, settings, faults := d.identity, d.settings, d.status.Faults
	d.mu.Unlock()
	if identity != nil {
		err := d.probe(ctx, identity, settings)
		if format.IsLoss(err) {
			faults = []string{err.Error()}
		} else if err != nil {
			return err
		}
	}
	d.update(func() {
		d.fault = ""
		if len(faults) > 0 {
			d.fault = faults[0]
		}
	})
	return nil
}

// probe reads backup.json and the settings of the newest point. It costs three requests, where ReadStatus lists the whole store.
func (d *Watchdog) probe(ctx context.Context, identity []byte, settings store.Ref) error {
	found, err := format.ReadIdentity(ctx, d.store)
	if err == nil && !bytes.Equal(found.Encode(), identity) {
		err = fmt.Errorf("%s is that of another backup: %w", format.IdentityKey, format.ErrDamaged)
	}
	if err != nil {
		return err
	}
	if _, err := d.store.Get(ctx, settings, 0, 1); err != nil {
		return fmt.Errorf("the settings of all topics: %w", err)
	}
	return nil
}
