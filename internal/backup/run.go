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

	"github.com/millrace-io/millrace/internal/backup/format"
	"github.com/millrace-io/millrace/internal/backup/store"
	"github.com/millrace-io/millrace/internal/backupproto"
	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/internal/retry"
)

const (
	upkeepInterval = time.Hour
	// recheckInterval takes its place while the store has faults, so that their finding goes soon after them.
	recheckInterval = 5 * time.Minute
	// oncePatience is how long a run with Once tries for an exact point while it has nothing to catch up with.
	oncePatience = 2 * time.Minute
	// After a stop, the last point is partial if its cut takes longer than lastCutPatience.
	lastCutPatience, defaultStopPatience = 5 * time.Second, 20 * time.Second
)

// writer is a running backup. One goroutine owns it; uploads and upkeep use only Options and keptFrom.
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
	holds                            [backupproto.HoldsMost]time.Time // when the last requests for one were answered, oldest first
	anyTransactions, newTransactions bool

	// Copying and cutting.
	packer                 packer
	decompressor           record.Decompressor
	lastCopy               format.CopyID
	rounds, copied, missed int64
	judge                  judge
	why                    error // the last point is not exact

	// The store.
	storing       context.Context // of packs and points; it outlasts a stop
	identity      format.Identity
	number        int64 // of the next point
	last          Progress
	previous      store.Ref // of the last point
	settingsRef   store.Ref
	settingsTime  time.Time
	tallies       []format.Tally
	storeWarnings []string
	keptFrom      atomic.Int64 // earlier points have expired
}

func newWriter(o Options) (*writer, error) {
	patterns, err := o.complete()
	w := &writer{Options: o, patterns: patterns, now: time.Now, sleep: retry.Sleep, view: &view{}, topics: map[string]*topic{}, number: 1}
	w.packer, w.storing = packer{put: w.put, runID: rand.Text()[:8]}, context.Background()
	return w, err
}

// Run copies a cluster until ctx ends, and then writes a last point. It continues from the last point in the store, and expires
// old points. With Once it returns nil only after an exact point.
func Run(ctx context.Context, o Options) (err error) {
	defer func() { o.Watchdog.ended(err) }()
	w, err := newWriter(o)
	if err != nil {
		return err
	}
	source, err := connect(o.Client, w.patterns.selects)
	if err != nil {
		return err
	}
	defer source.client.Close()
	w.source = source
	return w.run(ctx)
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
	alive, end := context.WithCancelCause(context.WithoutCancel(ctx))
	ctx, stop := context.WithCancel(ctx)
	fail := func(err error) { end(err); stop() }
	var background sync.WaitGroup
	defer func() {
		fail(nil)
		w.packer.close()
		background.Wait()
	}()
	w.storing = outlasting(alive, ctx, w.StopPatience, &background)
	cutting := ctx
	if !w.Once { // a stop during the start gets a last point too
		cutting = outlasting(alive, ctx, lastCutPatience, &background)
	}
	switch err := w.open(cutting); {
	case cutting.Err() != nil && !w.Once:
		return nil
	case err != nil:
		return err
	case w.Once:
		return w.once(ctx)
	}
	for first := true; ; first = false {
		due, last := w.now().Add(w.Every), ctx.Err() != nil
		switch err := w.point(cutting); {
		case alive.Err() != nil:
			return context.Cause(alive)
		case err != nil && w.storing.Err() != nil:
			return fmt.Errorf("%s did not take the last point within %v; the next run copies those records again", w.Store, w.StopPatience)
		case err != nil || last || cutting.Err() != nil:
			return err
		}
		if first {
			background.Go(func() {
				if err := w.upkeepHourly(ctx); err != nil {
					fail(err)
				}
			})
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
		switch stuck := w.now().Sub(busy) > oncePatience; {
		case w.why == nil && !renewing:
			return w.upkeep(ctx)
		case ctx.Err() != nil:
			return ctx.Err()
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

// upkeepHourly returns nil when ctx ends.
func (w *writer) upkeepHourly(ctx context.Context) error {
	for {
		if err := w.upkeep(ctx); err != nil {
			return err
		}
		pause := upkeepInterval
		if w.Watchdog.hasFaults() {
			pause = recheckInterval
		}
		if retry.Sleep(ctx, pause) != nil {
			return nil
		}
	}
}

// upkeep expires old points. It fails only if objects that new points need have disappeared.
func (w *writer) upkeep(ctx context.Context) error {
	inv, err := takeInventory(ctx, w.Store)
	if err == nil {
		w.Watchdog.inspect(ctx, inv)
		if lost := inv.lastLoss(); lost > 0 {
			return fmt.Errorf("%s has lost objects of point %d, so new points cannot be restored; check the store's lifecycle rules, "+
				"and start the backup again to copy anew", w.Store, lost)
		}
		_, err = inv.expire(ctx, ExpireOptions{Keep: w.Keep})
		w.keptFrom.Store(inv.kept.From)
	}
	if errors.Is(err, store.ErrDenied) {
		w.Log.Info("old points stay, because this key may not delete; run `millrace backup expire` with another key", "error", err)
	} else if err != nil && ctx.Err() == nil {
		w.Metrics.storeErrors.Add(1)
		w.Log.Warn("old points could not be expired", "error", err)
	}
	return nil
}
