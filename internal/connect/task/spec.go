// Package task runs one task of a connector: the loops between a source or a sink and Kafka, with transforms, converters, the tolerance of
// errors and the offsets.
//
// All calls to a task come from one goroutine. A source polls, converts and produces; acknowledgements come back to it in batches, and a
// position is stored once all records before it are acknowledged. A sink has a second goroutine, which reads and converts the next batch
// while the task is in Put.
package task

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"runtime/debug"
	"sync"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// Spec has the settings and dependencies that source and sink tasks share.
type Spec struct {
	Connector string
	Task      int
	Log       *slog.Logger
	Config    connect.Config

	Key, Value, Header connect.Converter
	Steps              []Step
	Errors             Errors

	FlushInterval time.Duration // between commits of offsets
	FlushTimeout  time.Duration // for the last commit of a task that stops
	MaxBytes      int64         // the limit of the bytes in flight; above it no more records are read

	Events  *Events
	Stats   *Stats
	Health  *Health
	Losses  *Losses
	Started func()                                        // the task is open; may be nil
	Topic   func(ctx context.Context, topic string) error // before the first record of a topic; may be nil
}

// Step is one transform of a chain.
type Step struct {
	Name, Class string
	Apply       connect.Transform
	If          connect.Predicate // nil: always
	Negate      bool
}

// Control pauses a running task.
type Control struct {
	mu      sync.Mutex
	paused  bool
	changed chan struct{}
}

// NewControl returns the control of a task that starts paused or not.
func NewControl(paused bool) *Control { return &Control{paused: paused, changed: make(chan struct{})} }

// Pause stops or resumes the flow of records. The task stays open.
func (c *Control) Pause(paused bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.paused != paused {
		c.paused = paused
		close(c.changed)
		c.changed = make(chan struct{})
	}
}

// state returns whether the task is paused, and a channel that is closed when that changes.
func (c *Control) state() (bool, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.paused, c.changed
}

// host is the part of a task context that sources and sinks share.
type host struct {
	ctx    context.Context // of the task
	cancel context.CancelCauseFunc
	spec   *Spec
	group  sync.WaitGroup
}

func newHost(ctx context.Context, spec *Spec) *host {
	h := &host{spec: spec}
	h.ctx, h.cancel = context.WithCancelCause(ctx)
	return h
}

// Go implements connect.TaskHost.
func (h *host) Go(what string, f func(ctx context.Context) error) {
	h.group.Go(func() {
		if err := guard(func() error { return f(h.ctx) }); err != nil && h.ctx.Err() == nil {
			h.cancel(fmt.Errorf("%s: %w", what, err))
		}
	})
}

// Event implements connect.TaskHost.
func (h *host) Event(what string, args ...any) { h.spec.Events.Add(what, args...) }

// Retrying is behind connect.TaskContext.Retrying.
func (h *host) Retrying(err error) {
	if h.spec.Health.own.note(err); err != nil {
		h.spec.Stats.Retries.Add(1)
	}
}

// Report is behind connect.TaskContext.Report.
func (h *host) Report(r connect.Report) { h.spec.Health.Report.Store(&r) }

// Skipped is behind connect.TaskContext.Skipped.
// Verdict: harmless.
func (h *host) Skipped(records int, why string) { h.spec.Stats.skipped(int64(records), why) }

// failure returns what ended the task: nil if it was asked to stop.
func (h *host) failure() error {
	if cause := context.Cause(h.ctx); cause != nil && !errors.Is(cause, context.Canceled) {
		return cause
	}
	return nil
}

// guard turns a panic of a connector into an error with its stack.
func guard(f func() error) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = &PanicError{r, debug.Stack()}
		}
	}()
	return f()
}

// PanicError is a panic in the code of a connector, converter or transform.
type PanicError struct {
	Value any
	Stack []byte
}

func (e *PanicError) Error() string { return fmt.Sprintf("panic: %v\n%s", e.Value, e.Stack) }

// retryForever calls f until it returns no retriable error, with a growing pause.
func (s *Spec) retryForever(ctx context.Context, what string, f func() error) error {
	defer s.Health.call.note(nil)
	for backoff := retry.Between(100*time.Millisecond, 10*time.Second); ; {
		err := guard(f)
		if err == nil || !errors.Is(err, connect.ErrRetriable) || ctx.Err() != nil {
			return err
		}
		s.Stats.Retries.Add(1)
		s.Health.call.note(err)
		pause := backoff.Next()
		s.Events.Add(what+" is tried again", "after", pause, "error", err)
		if retry.Sleep(ctx, pause) != nil {
			return err
		}
	}
}

// polled notes the error of a source's Poll, and reports whether the task is polled again after a pause.
func (s *Spec) polled(err error) (retry bool) {
	switch {
	case err == nil, errors.Is(err, io.EOF):
		s.Health.call.note(nil)
	case errors.Is(err, connect.ErrRetriable) && !oversized(err) && !errors.Is(err, context.Canceled):
		s.Stats.Retries.Add(1)
		s.Health.call.noteFor(err, stallRenewed)
		s.Events.Add("Poll is tried again", "error", err)
		return true
	}
	return false
}
