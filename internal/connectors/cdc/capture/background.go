package capture

import (
	"context"
	"fmt"
)

// Background runs one function at a time in its own goroutine, so that the log reader is not blocked. Only the log reader's goroutine may call its
// methods. The function shares nothing with that goroutine: it gets copies, and returns a result.
type Background[Result any] struct {
	cancel context.CancelFunc // nil: no work is under way
	done   chan Result
}

// Start runs work in a goroutine of the task, and calls wake when it has a result. Busy must be false.
func (e *Background[Result]) Start(ctx context.Context, t *Task, what string, work func(context.Context) Result, wake func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan Result, 1)
	e.cancel, e.done = cancel, done
	t.Host.Go(what, func(context.Context) error {
		defer close(done) // a panic fails the task, and Stop must not wait for a result
		done <- work(ctx)
		wake()
		return nil
	})
}

// Busy reports whether work has begun whose result is not taken yet.
func (e *Background[Result]) Busy() bool { return e.cancel != nil }

// Ready reports whether a result waits.
func (e *Background[Result]) Ready() bool { return len(e.done) > 0 }

// Take returns the result. It cancels the work first if that is still running. It returns the zero value if no work was started.
func (e *Background[Result]) Take() (r Result) {
	if e.Busy() {
		e.cancel()
		r = <-e.done
		e.cancel, e.done = nil, nil
	}
	return r
}

// ClassifyError returns the error of background work if it must fail the task. For a temporary error it sets finding instead, and a success clears
// finding.
func ClassifyError(finding *string, what string, err error, temporary func(error) bool) error {
	switch {
	case err == nil:
		*finding = ""
	case temporary(err):
		*finding = fmt.Sprintf("%s has failed, and is tried again: %v.", what, err)
	default:
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}
