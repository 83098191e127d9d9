// Package retry computes the backoff between attempts.
package retry

import (
	"context"
	"math/rand/v2"
	"time"
)

// Sleep waits for a time, or until ctx ends. It returns the error of ctx.
func Sleep(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
	return ctx.Err()
}

// Longer returns the pause that follows another one: twice as long, from first up to maxDelay. It has no random part, so it suits code that
// a simulation must repeat exactly, and state that keeps only its last pause. Other loops use [Backoff].
func Longer(pause, first, maxDelay time.Duration) time.Duration {
	if pause > maxDelay/2 {
		return maxDelay
	}
	return min(max(2*pause, first), maxDelay)
}

// Backoff gives pauses that double up to a limit. Each is up to a fifth shorter at random, so that clients that failed together do
// not return together.
type Backoff struct {
	first, maxDelay time.Duration
	failures        int
}

// Between returns a back-off from a first pause to a longest one.
func Between(first, maxDelay time.Duration) *Backoff {
	return &Backoff{first: first, maxDelay: maxDelay}
}

// After returns the pause after a number of failures in a row. It does not change b.
func (b *Backoff) After(failures int) time.Duration {
	pause, doublings := b.maxDelay, max(failures-1, 0)
	if b.first <= b.maxDelay>>doublings {
		pause = b.first << doublings
	}
	return pause - rand.N(max(pause, 0)/5+1).Truncate(time.Millisecond)
}

// Next counts a failure, and returns the pause after it.
func (b *Backoff) Next() time.Duration {
	b.failures++
	return b.After(b.failures)
}

// Wait counts a failure, and sleeps for the pause after it. It returns the error of ctx.
func (b *Backoff) Wait(ctx context.Context) error { return Sleep(ctx, b.Next()) }

// Reset makes the next pause the first one again.
func (b *Backoff) Reset() { b.failures = 0 }
