package worker

import (
	"context"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/client/service"
	"github.com/millrace-io/millrace/internal/connect/store"
	"github.com/millrace-io/millrace/internal/connect/task"
)

// warningTraceInterval is the minimum time between two records in the status topic that differ only in their warning trace.
const warningTraceInterval = 10 * time.Second

// retryCause returns since when and why the task retries.
func (h *unitHistory) retryCause() task.StallCause {
	if health := h.health.Load(); health != nil {
		return health.StallCause(time.Now())
	}
	return task.StallCause{}
}

// warningTrace returns the trace of a task that has not failed: a line if it retries or is blocked, and one for each reason of skipped records.
// Kafka Connect has no task state for either, but its tools show a trace in any state.
func (h *unitHistory) warningTrace() string {
	var lines []string
	if o := h.retryCause(); o.Err != nil {
		reason := strings.Join(strings.Fields(h.secrets.hide(o.Err.Error())), " ")
		lines = []string{service.RetryingSince + o.Since.UTC().Format(time.RFC3339) + ": " + reason}
	} else if h.report().Blocked {
		lines = []string{service.BlockedTrace}
	}
	return strings.Join(append(lines, h.skips()...), "\n")
}

// skips returns a line for each reason of skipped records.
func (h *unitHistory) skips() (lines []string) {
	for _, line := range h.stats.Skips.Lines() {
		lines = append(lines, h.secrets.hide(line))
	}
	return lines
}

// watch keeps the warning trace of a task in its status, where all workers see it, until stop is called.
func (r *run) watch(health *task.Health) (stop func()) {
	r.health.Store(health)
	ctx, cancel := context.WithCancel(r.attemptCtx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		tick := time.NewTicker(time.Second)
		defer tick.Stop()
		for written := (time.Time{}); ; {
			select {
			case <-ctx.Done():
				return
			case now := <-tick.C:
				if r.putWarningTrace(ctx, !r.w.shared || now.Sub(written) >= warningTraceInterval) {
					written = now
				}
			}
		}
	}()
	return func() {
		cancel()
		<-ended
		r.health.Store(nil)
	}
}

// putWarningTrace writes the status if the task has started or stopped retrying or being blocked. With anyChange, it also does so if the text of
// the trace has changed.
func (r *run) putWarningTrace(ctx context.Context, anyChange bool) (written bool) {
	r.writing.Lock()
	defer r.writing.Unlock()
	r.mu.Lock()
	state, before := r.state, r.trace
	r.mu.Unlock()
	if state == "" { // it retries its Open
		state = store.Unassigned
	}
	trace := r.warningTrace()
	if ctx.Err() != nil || state != store.Running && state != store.Unassigned || trace == before ||
		!anyChange && service.Retrying(trace) == service.Retrying(before) && service.Blocked(trace) == service.Blocked(before) {
		return false
	}
	r.write(state, trace)
	return true
}
