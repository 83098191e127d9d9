package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/redact"
)

// maxCatchUp is for how long copying counts as progress while it gives no exact or loose point.
const maxCatchUp = 8 * time.Minute

// startGrace is how long a restarted backup may take for its first point before the age of the stored points counts.
const startGrace = 10 * time.Second

// Watchdog reports the health findings of a backup to a finding.Board. It outlives Run, so a backup that has failed is a finding too. The methods
// that the writer calls do nothing on a nil Watchdog.
type Watchdog struct {
	board   *finding.Board
	store   store.Store
	every   time.Duration
	subject string

	mu               sync.Mutex
	newest           Progress
	whole            Progress  // the newest exact or loose point
	behind           bool      // the newest point is partial because copying has not caught up
	usable           time.Time // when this process wrote its last exact or loose point, or began
	inherited        time.Time // of the newest such point that an earlier process wrote; zero if there is none
	progress         int64     // grows with each such point, and with the bytes of a backup that catches up
	faults, warnings []string  // of the last inspection
	unproven         error     // why the last full read of a point did not complete
	unexpired        []string  // why the last expiry has left old points
	requests         int       // how many requests to the store are in flight
	failure          error     // of the last of them, or of Run
	missing          error     // the loss that has ended Run, until the next point
}

// NewWatchdog watches the backup of these options, whose Watchdog it should become.
func NewWatchdog(board *finding.Board, o Options) *Watchdog {
	d := &Watchdog{board: board, store: o.Store, every: cmp.Or(o.Every, DefaultEvery), usable: time.Now(),
		subject: finding.Subject("backup", o.Store.String())}
	board.Add(finding.Source{Name: "the backup's points", Check: d.checkPoints})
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

// resumed takes the time of the newest exact or loose point in the store.
func (d *Watchdog) resumed(at time.Time) { d.update(func() { d.inherited = at }) }

// inheritsStall reports whether the stored points are overdue, and this process has made no progress either. Otherwise each restart
// would begin the delay of the finding again, and a crash loop would hide it.
func (d *Watchdog) inheritsStall() bool {
	tried := d.failure != nil || time.Since(d.usable) >= startGrace
	return tried && d.progress == 0 && !d.inherited.IsZero() && time.Since(d.inherited) > d.every+finding.BackupStalled.Kind().Delay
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
		case d.behind && p.Bytes > d.newest.Bytes && time.Since(d.usable) < d.every+maxCatchUp:
			d.progress++
		}
		d.newest = p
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

// ended takes the error of Run. An object that the writer has missed is a finding at once.
func (d *Watchdog) ended(err error) {
	d.update(func() { d.failure = err })
	if d != nil && d.board != nil && format.Unavailable(err) {
		d.update(func() { d.missing = err })
		d.board.CheckNow(context.Background())
	}
}

// inspected takes the faults and the warnings that `backup status` would show.
func (d *Watchdog) inspected(faults, warnings []string) {
	d.update(func() { d.faults, d.warnings = faults, warnings })
}

// proved takes the error that has interrupted a proof, or nil.
func (d *Watchdog) proved(err error) { d.update(func() { d.unproven = err }) }

// expired takes the reasons for which an expiry has left old points.
func (d *Watchdog) expired(obstacles []string) { d.update(func() { d.unexpired = obstacles }) }

// repaired takes the loss of an object, and what the writer does about it.
func (d *Watchdog) repaired(cause error, how string) {
	d.update(func() {
		d.board.Event(finding.BackupDamaged, d.subject, d.sentence("has a lost or damaged object", cause.Error(), how))
	})
}

func (d *Watchdog) checkPoints(_ context.Context, r *finding.Round) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.inheritsStall() {
		r.Overdue(finding.BackupStalled, d.subject, d.progress,
			d.sentence("has written no exact or loose restore point since "+format.Stamp(d.inherited), d.obstacle()))
	} else if time.Since(d.usable) > d.every {
		r.Due(finding.BackupStalled, d.subject, d.progress, d.sentence("writes no exact or loose restore point", d.obstacle()))
	}
	switch {
	case len(d.faults) > 0:
		r.See(finding.BackupUnrestorable, d.subject, d.sentence("writes restore points that cannot be restored", d.faults[0]))
	case d.missing != nil:
		r.See(finding.BackupUnrestorable, d.subject, d.sentence("has lost an object", d.missing.Error()))
	}
	if d.whole.Kind == format.Loose { // a partial point in between must not begin the delay again
		r.See(finding.BackupNotExact, d.subject, d.sentence("writes only loose restore points", d.whole.Reasons...))
	}
	warnings := slices.Concat(d.newest.Warnings, d.warnings)
	if d.unproven != nil {
		warnings = append(warnings, "the newest restore point could not be read for verification: "+d.unproven.Error())
	}
	if len(d.unexpired) > 0 {
		warnings = append(warnings, "expired restore points are not deleted: "+d.unexpired[0])
	}
	if len(warnings) > 0 {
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
		return "it is waiting for a response from the store"
	}
	return "it is waiting for a response from the cluster or the store"
}

func (d *Watchdog) sentence(predicate string, reasons ...string) string {
	return fmt.Sprintf("the backup to %s %s: %s", d.store, predicate, redact.Text(strings.Join(reasons, "; ")))
}
