package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/group"
	"github.com/millrace-io/millrace/internal/connect/herder"
	"github.com/millrace-io/millrace/internal/connect/store"
	"github.com/millrace-io/millrace/internal/connect/task"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// run is a task or a connector instance, from the herder's Start to its Stop. In between, it may fail and restart.
type run struct {
	w     *Worker
	unit  herder.Unit
	id    int
	props herder.Props
	*unitHistory
	control *task.Control

	lease     *group.Lease // of the group membership under which the unit was assigned; nil in standalone mode
	abandoned atomic.Bool  // it did not stop in time, and the herder has given its unit up

	ctx        context.Context
	cancel     context.CancelFunc
	done       chan struct{}   // closed when nothing of it runs any more
	attemptCtx context.Context // lasts from a start to a failure or a reload; only the goroutine of main uses it

	writing sync.Mutex // is held while a status is chosen and written, and taken before mu

	mu      sync.Mutex
	target  herder.State
	state   store.State // as it was written last
	trace   string
	changed chan struct{}
	version string
}

// unitHistory is the state that a worker keeps for a task or a connector instance across its runs.
type unitHistory struct {
	events  task.Events
	stats   task.Stats
	secrets secrets                     // are hidden in errors
	health  atomic.Pointer[task.Health] // nil while no task runs
	turn    chan struct{}               // holds a token while a run executes the unit, so a run that hangs while stopping blocks all later runs
	// failed says that the unit has failed since it last ran. Each `connect skip` restarts a failed task, whose status would otherwise
	// count only the last of the skipped records.
	failed atomic.Bool

	// Of a connector, not of a task.
	inspected atomic.Pointer[connect.Report]
	planning  atomic.Bool // its tasks are being planned or written

	missed atomic.Int64 // stats.Missed at the last call of checkConnectors
}

func (w *Worker) start(e herder.Start) {
	r := &run{w: w, unit: e.Unit, id: e.Run, props: e.Props, control: task.NewControl(e.Target == herder.Paused), done: make(chan struct{}),
		target: e.Target, changed: make(chan struct{})}
	if member, shared := w.group.(*group.Member); shared {
		r.lease = member.Lease()
	}
	r.ctx, r.cancel = context.WithCancel(context.WithoutCancel(w.ctx))
	context.AfterFunc(w.ctx, r.cancel) // one that begins while the worker closes
	w.runsMu.Lock()
	if r.unitHistory = w.history[e.Unit]; r.unitHistory == nil {
		r.unitHistory = &unitHistory{turn: make(chan struct{}, 1), secrets: secrets{worker: &w.own}}
		w.history[e.Unit] = r.unitHistory
	}
	w.runs[e.Unit] = r
	w.runsMu.Unlock()
	w.loops.Go(func() {
		defer close(r.done)
		select {
		case r.turn <- struct{}{}:
		default:
			r.events.Add("it waits for an earlier run of it, which has not ended")
			select {
			case r.turn <- struct{}{}:
			case <-r.ctx.Done():
				return
			}
		}
		defer func() { <-r.turn }()
		r.stats.Skips.Restart(r.failed.Load())
		r.awaitAdmission()
		r.main()
	})
}

// stop ends a run. One that does not end in time is left to itself: nothing of the same unit begins here before it returns.
func (w *Worker) stop(e herder.Stop) {
	w.runsMu.Lock()
	r := w.runs[e.Unit]
	w.runsMu.Unlock()
	if r == nil || r.id != e.Run {
		w.post(herder.Ended(e))
		return
	}
	r.cancel()
	w.loops.Go(func() {
		timeout := time.NewTimer(w.stopTimeout() + 2*time.Second)
		defer timeout.Stop()
		select {
		case <-r.done:
		case <-timeout.C:
			r.abandoned.Store(true)
			r.events.Add("it did not stop in time, and was left to itself", "timeout", w.stopTimeout())
			// Verdict: harmless.
			w.log.Error("a task or connector (unit) did not stop within task.shutdown.graceful.timeout.ms. It is reported as "+
				"UNASSIGNED, and cannot start again on this worker until it has stopped",
				"connector", e.Unit.Connector, "unit", e.Unit.String())
		}
		r.put(store.Unassigned, "")
		w.flushStatuses() // or it comes behind that of the next owner
		w.post(herder.Ended(e))
	})
}

// forgetDeleted releases the state and the metrics of deleted connectors. It keeps those of a task that has not stopped.
func (w *Worker) forgetDeleted() {
	w.mu.Lock()
	names := w.herder.Configs.Names()
	w.mu.Unlock()
	w.crashes.keepOnly(names)
	w.runsMu.Lock()
	defer w.runsMu.Unlock()
	for unit, r := range w.runs {
		select {
		case <-r.done:
		default:
			continue
		}
		if r.ctx.Err() != nil && len(r.turn) == 0 && !slices.Contains(names, unit.Connector) {
			delete(w.runs, unit)
			delete(w.history, unit)
		}
	}
}

// flushStatuses waits a while until the statuses are written.
func (w *Worker) flushStatuses() {
	if w.topics == nil {
		return
	}
	ctx, cancel := context.WithTimeout(w.ctx, 2*time.Second)
	defer cancel()
	_ = w.topics.Client.Flush(ctx)
}

// setTargetState pauses or resumes a run.
func (w *Worker) setTargetState(e herder.SetTargetState) {
	w.runsMu.Lock()
	r := w.runs[e.Unit]
	w.runsMu.Unlock()
	if r == nil || r.id != e.Run {
		return
	}
	r.mu.Lock()
	r.target = e.Target
	close(r.changed)
	r.changed = make(chan struct{})
	running := r.state == store.Running || r.state == store.Paused
	r.mu.Unlock()
	r.control.Pause(e.Target == herder.Paused)
	if running {
		r.running()
	}
}

// stopAll stops all runs of a worker that closes.
func (w *Worker) stopAll() {
	w.runsMu.Lock()
	runs := make([]*run, 0, len(w.runs))
	for _, r := range w.runs {
		runs = append(runs, r)
	}
	w.runsMu.Unlock()
	for _, r := range runs {
		r.cancel()
	}
	defer w.flushStatuses()
	timeout := time.NewTimer(w.stopTimeout() + 2*time.Second)
	defer timeout.Stop()
	for _, r := range runs {
		select {
		case <-r.done:
			if r.ctx.Err() != nil {
				r.put(store.Unassigned, "")
			}
		case <-timeout.C:
			// Verdict: harmless.
			w.log.Error("a task or connector (unit) did not stop within task.shutdown.graceful.timeout.ms. The worker no longer waits "+
				"for any that are still stopping, so their last offsets may not be committed",
				"connector", r.unit.Connector, "unit", r.unit.String())
			return
		}
	}
}

// put writes the status of the unit.
func (r *run) put(state store.State, trace string) {
	r.writing.Lock()
	defer r.writing.Unlock()
	r.write(state, trace)
}

// write is put for a caller that holds r.writing.
func (r *run) write(state store.State, trace string) {
	r.mu.Lock()
	same := r.state == state && r.trace == trace && state != store.Failed
	r.state, r.trace = state, trace
	r.mu.Unlock()
	if state == store.Failed || state == store.Running {
		r.failed.Store(state == store.Failed)
	}
	if !same {
		r.publish()
	}
}

// publish stores the current status. The caller holds r.writing.
func (r *run) publish() {
	r.mu.Lock()
	state, trace, version := r.state, r.trace, r.version
	r.mu.Unlock()
	r.w.mu.Lock()
	generation := max(r.w.herder.Generation(), 0)
	c := r.w.herder.Configs.Get(r.unit.Connector)
	gone := c == nil || r.unit.Task >= len(c.Tasks)
	r.w.mu.Unlock()
	if gone && state == store.Unassigned { // the leader may have removed the statuses of what is not configured already
		r.w.statuses.Drop(store.Unit(r.unit))
		return
	}
	st := store.Status{State: state, Trace: trace, Worker: r.w.id(), Generation: generation, Version: version}
	if state == store.Unassigned || state == store.Failed {
		r.w.statuses.PutSafe(store.Unit(r.unit), st)
		return
	}
	r.w.statuses.Put(store.Unit(r.unit), st)
}

// running writes that the unit works, or is paused.
func (r *run) running() {
	r.mu.Lock()
	target := r.target
	r.mu.Unlock()
	if target == herder.Paused {
		r.put(store.Paused, strings.Join(r.skips(), "\n"))
		return
	}
	r.put(store.Running, r.warningTrace())
}

// The backoff between a failure and the next attempt.
const (
	minRestartBackoff = time.Second
	maxRestartBackoff = 5 * time.Minute
	backoffResetAfter = 10 * time.Minute // after this long without a failure the next restart comes soon again
)

// permanentError is an error that a restart cannot fix.
type permanentError struct{ error }

func (p permanentError) Unwrap() error { return p.error }

// main runs the unit until it is stopped, and restarts it when it fails.
func (r *run) main() {
	backoff := retry.Between(minRestartBackoff, maxRestartBackoff)
	for r.ctx.Err() == nil {
		r.attempt(backoff)
	}
}

// attempt runs the unit once, and returns when it should start again. A changed value of a config provider also ends the wait after
// a failure, since the old value may be its cause.
func (r *run) attempt(backoff *retry.Backoff) {
	began := time.Now()
	ctx, end := context.WithCancelCause(r.ctx)
	defer end(nil)
	attemptCtx, endAttempt := context.WithCancel(ctx)
	r.attemptCtx = attemptCtx
	err := recoverPanic(func() error { return r.runOnce(ctx, end) })
	endAttempt()
	if ctx.Err() == nil {
		if time.Since(began) > backoffResetAfter {
			backoff.Reset()
		}
		r.fail(ctx, cmp.Or(err, errors.New("the task ended by itself")), backoff)
	}
	if context.Cause(ctx) == errReload {
		r.events.Add("a value of a config provider has changed: restarting, as config.action.reload says")
		backoff.Reset()
	}
}

// fail reports a failure, and waits until the next attempt is due or ctx ends.
func (r *run) fail(ctx context.Context, err error, backoff *retry.Backoff) {
	reason := r.secrets.hide(err.Error())
	r.events.Add("it failed", "error", reason)
	// Verdict: harmless.
	r.w.log.Error("a task has failed (unit is the connector's name and the task's number); run `millrace connect explain` for details",
		"connector", r.unit.Connector, "unit", r.unit.String(), "err", reason)
	r.put(store.Failed, reason)
	r.w.post(herder.Failing{Unit: r.unit, Run: r.id, Failed: true})
	_, final := errors.AsType[permanentError](err)
	cause, lasts := errors.AsType[blockingError](err)
	switch {
	case final || strings.TrimSpace(r.props["errors.restart"]) == "none":
		<-ctx.Done()
	case lasts:
		r.events.Add("it starts again once max.message.bytes of the topic has changed")
		for retry.Sleep(ctx, backoff.Next()) == nil && !cause.resolved() {
		}
	default:
		wait := backoff.Next()
		r.events.Add("it starts again", "after", wait.Round(time.Millisecond))
		_ = retry.Sleep(ctx, wait) // the callers look at the context
	}
	if r.ctx.Err() == nil {
		r.w.post(herder.Failing{Unit: r.unit, Run: r.id})
	}
}

func (r *run) runOnce(attempt context.Context, end context.CancelCauseFunc) error {
	props, err := r.w.expand(r.props)
	if !maps.Equal(props, r.props) && strings.TrimSpace(cmp.Or(props[reloadKey], r.props[reloadKey])) != "none" { // also if a value is missing
		go r.reload(attempt, props, end)
	}
	if err != nil {
		return err
	}
	r.secrets.learn(r.w.providers, r.props, props)
	if names := r.w.unknownProviders(r.props); len(names) > 0 {
		const what = "ignoring config.providers of a connector, so references to them are not resolved; declare providers in the " +
			"worker's properties"
		r.events.Add(what, "providers", strings.Join(names, ", "))
		// Verdict: harmless.
		r.w.log.Warn(what, "connector", r.unit.Connector, "providers", names)
	}
	class, err := r.w.plugins.Connector(props["connector.class"])
	if err != nil {
		return permanentError{err}
	}
	r.mu.Lock()
	r.version = class.Version()
	r.mu.Unlock()
	c, err := class.Config().Parse(props)
	if err != nil {
		return permanentError{err}
	}
	r.attemptCtx = connect.WithFactStore(r.attemptCtx, r.facts(class))
	if r.unit.Task < 0 {
		defaults := r.w.reviewedDefaults(r.attemptCtx, r.unit.Connector, props)
		r.w.logFindings(r.w.plugins.Review(props, defaults), &r.secrets, "connector", r.unit.Connector)
		return r.connector(class, c)
	}
	if err := class.CheckOpen(); err != nil {
		return permanentError{err}
	}
	return r.task(class, c, props)
}

// recoverPanic calls code of a plugin, and returns its panic as an error.
func recoverPanic(f func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	return f()
}
