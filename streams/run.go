package streams

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/retry"
	"github.com/millrace-io/millrace/streams/state"
)

// App is an application: a topology and how to run it.
type App struct {
	define  func(*Builder)
	config  Config
	running atomic.Pointer[instance]
	counts  counts

	// These outlive a restart.
	suspects suspects
	large    live.LargeTopics
}

// New makes an application, which does nothing before Run.
func New(define func(*Builder), c Config) *App { return &App{define: define, config: c} }

// Run computes until the context ends, then commits and leaves the group. With ExactlyOnce every result is written exactly
// once: outputs, changelogs and consumed offsets are one transaction. Several instances with the same application id
// share the work.
//
// While the cluster is unreachable, Run restarts for up to a minute. After that, and after any other error, it returns.
func Run(ctx context.Context, define func(*Builder), c Config) error { return New(define, c).Run(ctx) }

// Run is like the function [Run]. Meanwhile [App.Handler] can serve queries and metrics.
func (a *App) Run(ctx context.Context) error {
	for began, backoff := time.Now(), retry.Between(50*time.Millisecond, time.Second); ; {
		start := time.Now()
		err := a.once(ctx)
		if time.Since(start) > 10*time.Second || errors.Is(err, errIsolate) { // the last start had succeeded
			began = time.Now()
			backoff.Reset()
		}
		if err == nil || !restartable(err) || time.Since(began) > time.Minute {
			return err
		}
		a.config.log().Warn("streams: restarting after an error", "application", a.config.ApplicationID, "cause", err)
		if backoff.Wait(ctx) != nil {
			return nil
		}
	}
}

// errAgain asks for a restart from the committed offsets.
var errAgain = errors.New("the group rebalanced while results were written")

// restartable reports whether a restart may fix an error: the cluster is unreachable or not ready, or it has fenced this member and
// discarded its uncommitted work.
func restartable(err error) bool {
	var connection net.Error
	if errors.As(err, &connection) || errors.Is(err, errAgain) || errors.Is(err, errTopicChanged) || errors.Is(err, errIsolate) ||
		errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) || kerr.IsRetriable(err) {
		return true
	}
	for _, fenced := range []error{kerr.ProducerFenced, kerr.InvalidProducerEpoch, kerr.UnknownProducerID, kerr.InvalidProducerIDMapping, kerr.InvalidTxnState,
		kerr.TransactionAbortable, kerr.IllegalGeneration, kerr.UnknownMemberID, kerr.FencedMemberEpoch} {
		if errors.Is(err, fenced) {
			return true
		}
	}
	return false
}

// once works from a start until an error or the end of the context.
func (a *App) once(ctx context.Context) (err error) {
	top, err := Build(a.define)
	if err != nil {
		return err
	}
	c := a.config
	if c.ApplicationID == "" {
		return errors.New("streams.Config needs an ApplicationID")
	}
	if len(c.Brokers) == 0 {
		c.Brokers = []string{"127.0.0.1:9092"}
	}
	if c.Commit <= 0 {
		c.Commit = 100 * time.Millisecond
	}
	c.Threads = max(c.Threads, 1)
	i := &instance{app: a, top: top, config: c, sources: map[string]*node{}, topicIDs: live.IDs{}, former: map[string]string{},
		busy: map[taskID]chan struct{}{}, shelf: map[taskID]state.DB{}, kept: map[taskID]map[string]int64{}, orders: map[int]ordered{}, internals: map[string]string{},
		changed: make(chan struct{}, 1), hosts: map[taskID]string{}, live: map[taskID]state.DB{}, working: map[taskID]bool{}, restores: map[*placement]Restoring{}}
	defer func() { err = errors.Join(err, i.close()) }()
	if err := i.open(ctx); ctx.Err() != nil {
		return nil
	} else if err != nil {
		return err
	}
	a.running.Store(i)
	defer a.running.Store(nil)
	work := []func(context.Context) error{i.copies, i.watch}
	for n := range c.Threads {
		work = append(work, func(ctx context.Context) error { return i.thread(ctx, n) })
	}
	for _, g := range i.globals {
		work = append(work, func(ctx context.Context) error { return i.followGlobal(ctx, g) })
	}
	return together(ctx, work)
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
