package capture

import (
	"context"
	"fmt"
)

// Errand is work that runs beside the log, one at a time. Its methods are for the goroutine that reads the log. The work shares
// nothing with that goroutine: it gets copies, and returns a result.
type Errand[Result any] struct {
	cancel context.CancelFunc // nil: no work is under way
	done   chan Result
}

// Start begins work in a goroutine of the task, and calls wake when it has a result. The errand must not be busy.
func (e *Errand[Result]) Start(ctx context.Context, t *Task, what string, work func(context.Context) Result, wake func()) {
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
func (e *Errand[Result]) Busy() bool { return e.cancel != nil }

// Ready reports whether a result waits.
func (e *Errand[Result]) Ready() bool { return len(e.done) > 0 }

// Take returns the result, and ends the work first if it has none yet. It returns the zero value if the errand is not busy.
func (e *Errand[Result]) Take() (r Result) {
	if e.Busy() {
		e.cancel()
		r = <-e.done
		e.cancel, e.done = nil, nil
	}
	return r
}

// Judge returns the error of an errand if it must fail the task. A temporary one is a finding until the errand succeeds.
func Judge(trouble *string, what string, err error, temporary func(error) bool) error {
	switch {
	case err == nil:
		*trouble = ""
	case temporary(err):
		*trouble = fmt.Sprintf("%s has failed, and is tried again: %v.", what, err)
	default:
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}
