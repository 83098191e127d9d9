package streams

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/streams/internal/state"
)

// App is an application: a topology and how to run it.
type App struct {
	define  func(*Builder)
	config  Config
	running atomic.Pointer[instance]
	result  atomic.Pointer[error] // of Run, once it has returned
	counts  counts

	// These outlive a restart.
	suspects suspects
	large    live.LargeTopics
	warnings warnings
	gaps     gaps
	deployed atomic.Bool // checkDeploy has passed
	// quota is how many records a turn may take, or 0 for any number. Without it: 1. a service fails for one call in a thousand,
	// 2. each turn on a backlog meets an ErrRetry and is aborted, 3. nothing is ever committed.
	quota atomic.Int64
}

// New makes an application, which does nothing before Run.
func New(define func(*Builder), c Config) *App {
	a := &App{define: define, config: c}
	a.gaps.notify = a.warnIncomplete
	return a
}

// Run computes until the context ends, then commits and leaves the group. With ExactlyOnce every result is written exactly
// once: outputs, changelogs and consumed offsets are one transaction. Several instances with the same application id
// share the work.
//
// While the cluster is unreachable, Run logs warnings and keeps trying, up to Config.RetryTimeout. It returns an error that waiting
// cannot fix.
func Run(ctx context.Context, define func(*Builder), c Config) error { return New(define, c).Run(ctx) }

// Run is like the function [Run]. Meanwhile [Query] and [App.Handler] can read the stores.
func (a *App) Run(ctx context.Context) error {
	a.result.Store(nil)
	logging, stop := context.WithCancel(context.Background())
	var logger sync.WaitGroup
	logger.Go(func() { a.repeatWarnings(logging) })
	defer logger.Wait()
	defer stop()
	err := a.restarting(ctx)
	a.result.Store(&err)
	return err
}

// restarting starts the instance again after each error that may pass.
func (a *App) restarting(ctx context.Context) error {
	for began, backoff := time.Now(), retry.Between(50*time.Millisecond, 2*time.Second); ; {
		start := time.Now()
		opened, err := a.once(ctx)
		if opened && time.Since(start) > 10*time.Second || errors.Is(err, errIsolate) { // the last start had succeeded
			began = time.Now()
			backoff.Reset()
		}
		if err == nil || !restartable(err) && (!mayPass(err) || time.Since(began) > time.Minute) {
			return err
		}
		if limit := a.config.RetryTimeout; limit != 0 && !opened && time.Since(began) > limit {
			return fmt.Errorf("the application has not started within its RetryTimeout of %v: %w", limit, err)
		}
		// Verdict: harmless.
		a.warn(err.Error(), "streams: restarting after an error", "cause", err)
		if backoff.Wait(ctx) != nil {
			return nil
		}
	}
}

// once works from a start until an error or the end of the context. opened says that it has reached the cluster and prepared its topics.
func (a *App) once(ctx context.Context) (opened bool, err error) {
	top, err := build(a.define, a.config.ApplicationID)
	if err != nil {
		return false, err
	}
	c := a.config
	if c.ApplicationID == "" {
		return false, errors.New("streams.Config needs an ApplicationID")
	}
	if c.MaxUpstreamWait < 0 {
		return false, errors.New("streams.Config.MaxUpstreamWait is negative: to turn timestamp ordering off, use a negative UpstreamIdle")
	}
	if len(c.Brokers) == 0 {
		c.Brokers = []string{"127.0.0.1:9092"}
	}
	if c.Commit <= 0 {
		c.Commit = 100 * time.Millisecond
	}
	c.UpstreamIdle = cmp.Or(c.UpstreamIdle, 2*time.Second)
	c.Threads = max(c.Threads, 1)
	i := &instance{app: a, top: top, config: c, sources: map[string]*node{}, topicIDs: live.IDs{}, former: map[string]string{},
		busy: map[taskID]chan struct{}{}, shelf: map[taskID]state.DB{}, kept: map[taskID]map[string]int64{}, orders: map[int]ordered{}, internals: map[string]string{},
		changed: make(chan struct{}, 1), live: map[taskID]state.DB{}, working: map[taskID]bool{}, restores: map[*placement]Restoring{},
		partitions: map[string]int32{}, shapes: map[string][]storeShape{}, demand: make(chan struct{}, 1), vacantTo: offsets.Map{}}
	defer func() { err = errors.Join(err, i.close()) }()
	if err := i.open(ctx); ctx.Err() != nil {
		return false, nil
	} else if err != nil {
		return false, err
	}
	c.log().Info("streams: started", "application", c.ApplicationID, "process", i.process, "threads", c.Threads, "state", cmp.Or(c.StateDir, "in memory"))
	a.running.Store(i)
	defer a.running.Store(nil)
	work := []func(context.Context) error{i.copies, i.watch, i.watchPatterns, i.followWatermarks}
	for n := range c.Threads {
		work = append(work, func(ctx context.Context) error { return i.thread(ctx, n) })
	}
	for _, g := range i.globals {
		work = append(work, func(ctx context.Context) error { return i.followGlobal(ctx, g) })
	}
	return true, together(ctx, work)
}

// together runs functions side by side until all have returned. The first error ends the context of the others.
func together(ctx context.Context, work []func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var all sync.WaitGroup
	var once sync.Once
	var first error
	for _, f := range work {
		all.Go(func() {
			if err := f(ctx); err != nil {
				once.Do(func() { first = err; cancel(err) })
			}
		})
	}
	all.Wait()
	return first
}
