package tenancy

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/network/httpserver"
)

// ttl says how long a response of the brokers is cached.
type ttl struct {
	refresh  time.Duration // after this it is refreshed in the background
	valid    time.Duration // after this a request waits for the refresh
	inOutage time.Duration // after this it is not used even if the refresh fails
}

var (
	aclTTL     = ttl{refresh: 5 * time.Second, valid: 8 * time.Second, inOutage: time.Minute}
	sessionTTL = ttl{refresh: 45 * time.Second, valid: time.Minute, inOutage: time.Hour}
)

const (
	// refreshTimeout bounds a refresh.
	refreshTimeout = 10 * time.Second
	// retryPause is the time after a failed refresh in which no other begins.
	retryPause = time.Second
)

// cached is a response of the brokers. Concurrent requests share one refresh.
type cached[T any] struct {
	gate *Gate
	load func(context.Context) (T, error)

	mu          sync.Mutex
	value       T
	requestedAt time.Time     // when the request for value was sent; zero without a value
	err         error         // of the last refresh
	failed      time.Time     // when err occurred
	pending     chan struct{} // closed at the end of the running refresh; nil without one
}

// get returns the response and its age.
func (c *cached[T]) get(ctx context.Context, l ttl) (value T, age time.Duration, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	age = time.Since(c.requestedAt)
	if age > l.refresh && c.pending == nil && (time.Since(c.failed) >= retryPause || errors.Is(c.err, httpserver.ErrWrongCredentials)) {
		c.refresh()
	}
	// During an outage each request would otherwise wait for a timeout before it uses the old answer.
	outage := c.err != nil && time.Since(c.failed) < refreshTimeout+retryPause && age <= l.inOutage
	if pending := c.pending; pending != nil && age > l.valid && !outage {
		c.mu.Unlock()
		select {
		case <-pending:
		case <-ctx.Done():
			err = ctx.Err()
		}
		c.mu.Lock()
		age = time.Since(c.requestedAt)
	}
	if err != nil || age > l.inOutage {
		return value, age, cmp.Or(err, c.err, context.DeadlineExceeded)
	}
	return c.value, age, nil
}

// refresh starts a request. The caller holds mu.
func (c *cached[T]) refresh() {
	done, began := make(chan struct{}), time.Now()
	started := c.gate.spawn(func(ctx context.Context) {
		value, err := c.load(ctx)
		c.mu.Lock()
		defer c.mu.Unlock()
		defer close(done)
		c.err, c.pending = err, nil
		switch {
		case err == nil:
			c.value, c.requestedAt = value, began
		case errors.Is(err, httpserver.ErrWrongCredentials):
			c.requestedAt = time.Time{}
		default:
			c.failed = time.Now()
		}
	})
	if started {
		c.pending = done
	}
}
