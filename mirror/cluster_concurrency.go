package mirror

import (
	"context"
	"time"

	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// The clusters of a mirror are often far apart, so requests in sequence are slow. This file has small helpers that run requests
// concurrently, and that bound how long a write may delay a shutdown.

// concurrently runs independent steps at once, so that their round trips overlap.
func concurrently(steps ...func()) {
	parallel.Do(len(steps), len(steps), func(i int) { steps[i]() })
}

// withGracePeriod returns a context that ends some time after its parent. A write can thus finish during a shutdown, but cannot block it.
func withGracePeriod(parent context.Context, grace time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(parent))
	stop := context.AfterFunc(parent, func() {
		_ = retry.Sleep(ctx, grace) // it returns early if the caller has finished
		cancel()
	})
	return ctx, func() {
		stop()
		cancel()
	}
}

// channelLock is a lock that is held across requests. Unlike a mutex, it lets the clock of a synctest bubble advance meanwhile.
type channelLock chan struct{}

func (l channelLock) lock() (release func()) {
	l <- struct{}{}
	return func() { <-l }
}

// eachTopic changes topics concurrently, and returns the errors of those that fail.
func eachTopic(topics []string, change func(topic string) error) map[string]error {
	errs := make([]error, len(topics))
	parallel.Do(len(topics), parallel.Requests, func(i int) { errs[i] = change(topics[i]) })
	failed := map[string]error{}
	for i, err := range errs {
		if err != nil {
			failed[topics[i]] = err
		}
	}
	return failed
}
