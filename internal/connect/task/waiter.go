package task

import (
	"errors"
	"fmt"
	"time"

	"github.com/millrace-io/millrace/connect"
)

// Waiter is an asynchronous sink task whose records can wait for a change in its target. The worker calls its Put without records when they
// are due, so the task needs no goroutine of its own.
type Waiter interface {
	RetryAt() (_ time.Time, waits bool)
}

// retryDue returns a channel that tells when the task wants to try its waiting records again, or nil.
func (r *sink) retryDue() <-chan time.Time {
	if w, can := r.task.(Waiter); can && r.stopPhase == running {
		if at, waits := w.RetryAt(); waits {
			return time.After(time.Until(at))
		}
	}
	return nil
}

// retryWaiting returns only an error that fails the task. After any other, the task names the time of its next attempt.
func (r *sink) retryWaiting() error {
	switch err := guard(func() error { return r.task.Put(r.ctx, nil) }); {
	case err == nil, r.ctx.Err() != nil:
		return nil
	case errors.Is(err, connect.ErrRetriable):
		r.Events.Add("waiting records are tried again", "error", err)
		return nil
	default:
		return fmt.Errorf("writing records that have waited: %w", err)
	}
}
