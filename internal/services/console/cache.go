package console

import (
	"context"
	"sync"
	"time"
)

// A response of the cluster is cached for freshTimes as long as its request took, within minFresh and maxFresh. So the same request is in flight
// for at most a tenth of the time, whatever the number of browsers.
const (
	minFresh   = 2 * time.Second
	maxFresh   = time.Minute
	freshTimes = 10
)

// slowFrom is the longest request that browsers wait for at each refresh. The response to a slower request stays usable for a second period of the
// same length after it has expired, and browsers get it while the refresh runs in the background.
const slowFrom = time.Second

// cached is a recent answer of the cluster. Concurrent callers share one request.
type cached[T any] struct {
	mu      sync.Mutex
	value   T
	until   time.Time       // the value is fresh until this time
	usable  time.Time       // until this time a stale value is served during a refresh; never before until
	pending *pendingLoad[T] // nil unless a refresh is running
}

type pendingLoad[T any] struct {
	done  chan struct{}
	value T
	err   error
}

// get returns the cached answer, or asks for a new one. The request outlives the caller that started it. Errors are not cached.
func (c *cached[T]) get(ctx context.Context, by *background, load func(context.Context) (T, error)) (T, error) {
	return c.getWithin(ctx, by, minFresh, maxFresh, load)
}

// getWithin is get with other bounds for the time that an answer stays fresh.
func (c *cached[T]) getWithin(ctx context.Context, by *background, minimum, greatest time.Duration, load func(context.Context) (T, error)) (T, error) {
	c.mu.Lock()
	if time.Now().Before(c.until) {
		defer c.mu.Unlock()
		return c.value, nil
	}
	q := c.pending
	if q == nil {
		q = &pendingLoad[T]{done: make(chan struct{})}
		c.pending = q
		by.run(func(ctx context.Context) {
			begin := time.Now()
			q.value, q.err = load(ctx)
			took := time.Since(begin)
			c.complete(q, took, min(max(minimum, freshTimes*took), greatest))
		})
	}
	if time.Now().Before(c.usable) {
		defer c.mu.Unlock()
		return c.value, nil
	}
	c.mu.Unlock()
	select {
	case <-q.done:
		return q.value, q.err
	case <-ctx.Done():
		var none T
		return none, ctx.Err()
	}
}

func (c *cached[T]) complete(q *pendingLoad[T], took, fresh time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pending == q { // else something has changed since it was asked
		c.pending = nil
		if q.err == nil {
			c.value, c.until = q.value, time.Now().Add(fresh)
			if c.usable = c.until; took > slowFrom {
				c.usable = c.until.Add(fresh)
			}
		}
	}
	close(q.done)
}

// forget drops the answer.
func (c *cached[T]) forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	var none T
	c.value, c.until, c.usable, c.pending = none, time.Time{}, time.Time{}, nil
}

// background runs work that belongs to no single request, until the console closes.
type background struct {
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func newBackground() *background {
	b := &background{}
	b.ctx, b.cancel = context.WithCancel(context.Background())
	return b
}

func (b *background) run(do func(context.Context)) {
	b.running.Go(func() {
		ctx, cancel := context.WithTimeout(b.ctx, callTimeout)
		defer cancel()
		do(ctx)
	})
}

func (b *background) close() {
	b.cancel()
	b.running.Wait()
}
