package quota

import (
	"sync"
	"time"
)

// WorkClock estimates the processor time of requests, which Go does not measure for a goroutine. It runs with the wall clock while each
// request that is being handled can have a processor, and slower in proportion when there are more. So all requests together are never
// charged more than the processors can have given, however many of them wait for a processor or a lock.
type WorkClock struct {
	processors int

	mu      sync.Mutex
	running int
	reading time.Duration
	readAt  time.Time
}

// Work is the time of one request. The zero value has not begun.
type Work struct {
	clock       *WorkClock // nil unless it runs
	began, took time.Duration
}

// Begin starts the time of a request. The caller must call End.
func (c *WorkClock) Begin() Work { return Work{clock: c, began: c.advance(1)} }

// End stops the time if it runs.
func (w *Work) End() {
	if w.clock != nil {
		w.took = w.clock.advance(-1) - w.began
		w.clock = nil
	}
}

// Took returns the time of work that has ended.
func (w *Work) Took() time.Duration { return w.took }

// advance changes the number of running requests, and returns the clock's reading.
func (c *WorkClock) advance(change int) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if c.running > 0 {
		c.reading += now.Sub(c.readAt) * time.Duration(min(c.processors, c.running)) / time.Duration(c.running)
	}
	c.readAt = now
	c.running += change
	return c.reading
}
