package logdir

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// tasks are the timers and background goroutines of a directory. Stop waits for those that run and refuses new ones.
type tasks struct {
	ctx    context.Context
	cancel context.CancelFunc
	// simAfter replaces timers and goroutines in the simulator (Simulation.After). It is nil in production.
	simAfter func(delay time.Duration, f func())
	// uptime and volume take the place of the real clock in the simulator. They are nil in production.
	uptime func() time.Duration
	volume *Volume

	mu      sync.Mutex
	running sync.WaitGroup
	timers  map[*time.Timer]struct{} // those that are armed
	stopped bool
}

func (t *tasks) init() {
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.timers = map[*time.Timer]struct{}{}
}

// Context is cancelled when the directory stops. Long tasks must watch it.
func (d *Dir) Context() context.Context { return d.tasks.ctx }

// Active reports whether background work should continue: the directory is online and not stopping.
func (d *Dir) Active() bool { return d.tasks.ctx.Err() == nil && !d.Offline() }

// begin registers a task, which ends with running.Done. It returns false once the directory is stopping.
func (t *tasks) begin() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.stopped {
		t.running.Add(1)
	}
	return !t.stopped
}

// Go runs f as a background task. It returns false, and does not run f, once the directory is stopping.
func (d *Dir) Go(f func()) bool {
	t := &d.tasks
	if !t.begin() {
		return false
	}
	task := func() {
		defer t.running.Done()
		f()
	}
	if t.simAfter != nil {
		t.simAfter(0, task)
	} else {
		go task()
	}
	return true
}

// After runs f as a task after a delay, unless the directory stops first.
func (d *Dir) After(delay time.Duration, f func()) {
	t := &d.tasks
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopped {
		return
	}
	if t.simAfter != nil {
		t.simAfter(delay, func() { t.run(f) })
		return
	}
	var timer *time.Timer
	timer = time.AfterFunc(delay, func() {
		t.mu.Lock() // After has stored timer by the time it unlocks
		delete(t.timers, timer)
		t.mu.Unlock()
		t.run(f)
	})
	t.timers[timer] = struct{}{}
}

func (t *tasks) run(f func()) {
	if t.begin() {
		defer t.running.Done()
		f()
	}
}

func (t *tasks) stop() {
	t.cancel()
	t.mu.Lock()
	t.stopped = true
	for timer := range t.timers {
		timer.Stop()
	}
	t.timers = nil
	t.mu.Unlock()
	t.running.Wait()
}

// atOnce returns the concurrency to use: n, or 1 in the simulator, which runs one thing at a time.
func (t *tasks) atOnce(n int) int {
	if t.simAfter != nil {
		return 1
	}
	return n
}

// inParallel runs n jobs, at most atOnce at a time, on the caller's goroutine and on additional ones. It returns when all
// have finished.
func inParallel(n, atOnce int, job func(i int)) {
	var next atomic.Int32
	work := func() {
		for {
			i := int(next.Add(1)) - 1
			if i >= n {
				return
			}
			job(i)
		}
	}
	var helpers sync.WaitGroup
	for range min(n, atOnce) - 1 {
		helpers.Go(work)
	}
	work()
	helpers.Wait()
}
