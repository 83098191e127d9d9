package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/backupproto"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
	"github.com/millrace-io/millrace/internal/system/retry"
)

const (
	// onceTimeout is how long a run with Once tries for an exact point while it has nothing to catch up with.
	onceTimeout = 2 * time.Minute
	// onceRepairs is how often such a run repairs the backup before it fails.
	onceRepairs = 4
	// After a stop, the last point is partial if its cut takes longer than lastCutTimeout.
	lastCutTimeout, defaultStopTimeout = 5 * time.Second, 20 * time.Second
)

// writer is a running backup. One goroutine owns it; uploads and background maintenance (upkeep.go) use only Options, keptFrom and the last
// group of fields.
type writer struct {
	Options
	patterns patterns
	source   source
	now      func() time.Time
	sleep    func(context.Context, time.Duration) error
	fatal    error // ends the backup

	// The source.
	view                             *view
	topics                           map[string]*topic
	partitions                       []*partition   // sorted by topic and index
	groups                           []format.Group // the last offsets that are known to belong to these topics
	deleted                          []format.Deleted
	settings                         format.Settings
	clusterWarnings                  []string
	blind                            error // why the lists of transactions and groups may be incomplete
	holdOutcome                      backupproto.Outcome
	holds                            [backupproto.MaxHolds]time.Time // when the last requests for a hold were answered, oldest first
	anyTransactions, newTransactions bool

	// Copying and cutting.
	packer                 packer
	decompressor           record.Decompressor
	lastCopy               format.CopyID
	rounds, copied, missed int64
	pendingGaps            []pendingGap
	erasures               erasureLog
	evaluator              evaluator
	why                    error // why the last point is not exact

	// The store.
	storing                                  context.Context // of packs and points; it outlasts a stop
	identity                                 format.Identity
	number                                   int64 // of the next point
	last                                     Progress
	started                                  time.Time
	unconditional                            bool // the store ignores If-None-Match
	previous, storedSettings, storedIdentity protectedObject
	settingsTime, guardedAll                 time.Time
	givenUp                                  int   // for how many points in a row guard has done without an unreadable object
	unread                                   error // why the settings of the next point could not be read back
	tallies                                  []format.Tally
	repairs                                  int
	repairing                                bool         // no exact or loose point has followed the last repair
	keptFrom                                 atomic.Int64 // earlier points have expired

	// These fields are shared by the writer and the goroutines that inspect the store and verify points (upkeep.go).
	damageMu             sync.Mutex
	damage               damage // that the writer has yet to repair
	inspectNow, proveNow chan struct{}
	resumedAt            int64 // the last point of earlier runs; only open sets it
}

func newWriter(o Options) (*writer, error) {
	patterns, err := o.complete()
	w := &writer{Options: o, patterns: patterns, now: time.Now, sleep: retry.Sleep, view: &view{}, topics: map[string]*topic{}, number: 1}
	w.packer, w.storing = packer{put: w.put, runID: rand.Text()[:8]}, context.Background()
	w.started, w.inspectNow, w.proveNow = time.Now().UTC(), make(chan struct{}, 1), make(chan struct{}, 1)
	return w, err
}

// Run copies a cluster until ctx ends, and then writes a last point. It continues from the last point in the store, and expires
// old points. With Once it returns nil only after an exact point.
func Run(ctx context.Context, o Options) (err error) {
	defer func() { o.Watchdog.ended(err) }()
	return runSenior(ctx, o, func(w *writer) error {
		source, err := connect(o.Client, w.selects)
		if err != nil {
			return err
		}
		defer source.close()
		w.source = source
		return w.run(ctx)
	})
}

// runSenior runs a writer. If another process takes the number of a point, the one that started later ends, and the other continues
// from that point with a new writer. So a command that is typed while a service runs never ends the service.
func runSenior(ctx context.Context, o Options, run func(*writer) error) error {
	for started := time.Now().UTC(); ; {
		w, err := newWriter(o)
		if err != nil {
			return err
		}
		w.started = started
		err = run(w)
		if !errors.Is(err, store.ErrExists) || ctx.Err() != nil {
			return err
		}
		if senior, failed := w.isSenior(ctx); failed != nil {
			return fmt.Errorf("%w; which of the two started first cannot be read: %w", err, failed)
		} else if !senior {
			return fmt.Errorf("%w; that one started first, and continues", err)
		}
		// Verdict: harmless.
		w.Log.Warn("a second backup process has written to this location; this one continues, and the other one exits", "error", err)
		o = w.Options
		o.Existing, o.Narrow, o.RenewNow = true, true, nil
		if len(o.Topics)+len(o.Exclude) == 0 { // it must not inherit the other's
			o.Topics = []string{AllTopics}
		}
		if err := retry.Sleep(ctx, min(o.Every, time.Second)); err != nil {
			return err
		}
	}
}

// isSenior reports whether the writer of the newest point has not started before this one. If its settings are lost, both writers
// continue, and their next collision decides.
func (w *writer) isSenior(ctx context.Context) (senior bool, err error) {
	err = w.insist(ctx, func() error {
		inv, err := takeInventory(ctx, w.Store)
		if errors.Is(err, format.ErrNoBackup) {
			return fmt.Errorf("%w: %w", err, store.ErrMissing)
		}
		if err != nil || inv.newest.Number == 0 {
			return err
		}
		s, loss, err := inv.SettingsNear(ctx, inv.newest)
		senior = err == nil && (loss != nil || !s.Writer.Started.Before(w.started))
		return err
	})
	return senior, err
}

var errStopped = errors.New("the backup was stopped")

// outlasting returns a child of parent that ends some time after stop. The caller must end parent.
func outlasting(parent, stop context.Context, by time.Duration, owner *sync.WaitGroup) context.Context {
	ctx, cancel := context.WithCancelCause(parent)
	owner.Go(func() {
		defer cancel(errStopped)
		<-stop.Done()
		_ = retry.Sleep(parent, by)
	})
	return ctx
}

func (w *writer) run(ctx context.Context) error {
	alive, end := context.WithCancel(context.WithoutCancel(ctx))
	ctx, stop := context.WithCancel(ctx)
	var background sync.WaitGroup
	defer func() {
		end()
		stop()
		w.packer.close()
		background.Wait()
	}()
	w.storing = outlasting(alive, ctx, w.StopTimeout, &background)
	attemptCtx := ctx
	if !w.Once { // a stop during the start gets a last point too
		attemptCtx = outlasting(alive, ctx, lastCutTimeout, &background)
	}
	switch err := w.open(attemptCtx); {
	case attemptCtx.Err() != nil && !w.Once:
		return nil
	case err != nil:
		return err
	case w.Once:
		return w.once(ctx)
	}
	for first := true; ; first = false {
		due, last := w.now().Add(w.Every), ctx.Err() != nil
		if last { // the next run would not know of the pending gaps
			w.resolveGaps(w.groups)
		}
		switch err := w.point(attemptCtx); {
		case err != nil && w.storing.Err() != nil:
			return fmt.Errorf("%s did not take the last point within %v; the next run copies those records again", w.Store, w.StopTimeout)
		case err != nil || last || attemptCtx.Err() != nil:
			return err
		}
		if first {
			background.Go(func() { w.keepUp(ctx) })
			background.Go(func() { w.keepProving(ctx) })
		}
		w.follow(ctx, due)
	}
}

// once writes points until one is exact and no renewal is under way.
func (w *writer) once(ctx context.Context) error {
	for busy, copied := w.now(), w.copied; ; {
		due := w.now().Add(min(w.Every, time.Second))
		if err := w.point(ctx); err != nil {
			return err
		}
		renewing := slices.ContainsFunc(w.partitions, func(p *partition) bool { return p.renewal != nil || p.renewNow })
		var faults []string
		var abandoned bool
		if w.why == nil && !renewing { // the upkeep reads back what the point needs
			if w.Prove > 0 {
				if err := w.prove(ctx); err != nil {
					return fmt.Errorf("the last point is exact, but could not be read for its proof: %w", err)
				}
			}
			_, faults = w.upkeep(ctx)
			abandoned = w.abandonBroken()
		}
		if abandoned { // the proof may have taken hours
			busy = w.now()
		}
		switch stuck := w.now().Sub(busy) > onceTimeout; {
		case w.why == nil && !renewing && len(faults) == 0 && !abandoned:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case w.repairs > onceRepairs:
			return fmt.Errorf("%s loses or damages the objects that the backup writes; the log names them", w.Store)
		case len(faults) > 0 && !abandoned:
			return errors.New(faults[0])
		case (renewing || errors.Is(w.why, errBehind)) && w.copied > copied:
			busy, copied = w.now(), w.copied
		case stuck && w.why == nil:
			return errors.New("the last point is exact, but the renewal of its copies makes no progress")
		case stuck || errors.Is(w.why, errDenied) || errors.Is(w.why, errNoLists):
			return fmt.Errorf("the last point is only %s: %w", w.last.Kind, w.why)
		}
		w.follow(ctx, due)
	}
}
