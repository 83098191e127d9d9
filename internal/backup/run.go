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
	// oncePatience is how long a run with Once tries for an exact point while it has nothing to catch up with.
	oncePatience = 2 * time.Minute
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
	anyTransactions, newTransactions bool

	// Copying and cutting.
	packer                 packer
	decompressor           record.Decompressor
	lastCopy               format.CopyID
	rounds, copied, missed int64
	judge                  judge
	why                    error // the last point is not exact

	// The store.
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
	w.packer = packer{put: w.put, runID: rand.Text()[:8]}
	return w, err
}

// Run copies a cluster until ctx ends, and then returns nil. It continues from the last point in the store, and expires old points.
// With Once it returns nil only after an exact point.
func Run(ctx context.Context, o Options) error {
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
	if err = w.run(ctx); ctx.Err() != nil && !o.Once {
		return nil
	}
	return err
}

func (w *writer) run(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	var background sync.WaitGroup
	defer func() {
		cancel(nil)
		w.packer.close()
		background.Wait()
	}()
	if err := w.open(ctx); err != nil {
		return err
	}
	if w.Once {
		return w.once(ctx)
	}
	for first := true; ; first = false {
		due := w.now().Add(w.Every)
		if err := w.point(ctx); ctx.Err() != nil {
			return context.Cause(ctx)
		} else if err != nil {
			return err
		}
		if first {
			background.Go(func() { cancel(w.upkeepHourly(ctx)) })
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

func (w *writer) upkeepHourly(ctx context.Context) (err error) {
	for err == nil {
		if err = w.upkeep(ctx); err == nil {
			err = retry.Sleep(ctx, upkeepInterval)
		}
	}
	return err
}

// upkeep expires old points. It fails only if objects that new points need have disappeared.
func (w *writer) upkeep(ctx context.Context) error {
	inv, err := takeInventory(ctx, w.Store)
	if err == nil {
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
