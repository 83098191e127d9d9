package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/connect/herder"
	"github.com/millrace-io/millrace/internal/connect/store"
)

// queue is an unbounded queue of events for the worker's loop. Any goroutine can add to it without blocking.
type queue struct {
	mu     sync.Mutex
	events []herder.Event
	posted chan struct{}
}

func (w *Worker) post(e herder.Event) {
	w.queue.mu.Lock()
	w.queue.events = append(w.queue.events, e)
	w.queue.mu.Unlock()
	select {
	case w.queue.posted <- struct{}{}:
	default:
	}
}

func (q *queue) take() []herder.Event {
	q.mu.Lock()
	defer q.mu.Unlock()
	events := q.events
	q.events = nil
	return events
}

// loop passes events to the herder, and carries out the effects that the herder returns.
func (w *Worker) loop() {
	ready := sync.OnceFunc(func() { close(w.ready) })
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		events := w.queue.take()
		if len(events) == 0 {
			if wake := w.herder.Wake(); !wake.IsZero() {
				timer.Reset(max(time.Until(wake), 0))
			}
			select {
			case <-w.queue.posted:
				continue
			case <-timer.C:
				events = []herder.Event{herder.Tick{}}
			case <-w.ctx.Done():
				return
			}
		}
		for _, e := range events {
			if seen, ok := e.(barrier); ok {
				close(seen)
				continue
			}
			if _, again := e.(sweepAgain); again {
				if w.herder.IsLeader() {
					w.sweep()
				}
				continue
			}
			w.mu.Lock()
			effects := w.herder.Step(time.Now(), e)
			w.mu.Unlock()
			for _, effect := range effects {
				w.carryOut(effect)
			}
			if _, joined := e.(herder.Joined); joined {
				ready()
				w.hasJoined()
				if w.leading != nil {
					w.loops.Go(func() { w.leading.joined(w.ctx) })
				}
			}
		}
	}
}

func (w *Worker) carryOut(effect herder.Effect) {
	switch e := effect.(type) {
	case herder.Start:
		w.start(e)
	case herder.Stop:
		w.stop(e)
	case herder.SetTargetState:
		w.setTargetState(e)
	case herder.Join:
		w.group.Join(e)
	case herder.Write:
		w.loops.Go(func() {
			ctx, cancel := context.WithTimeout(w.ctx, writeTimeout)
			defer cancel()
			last, err := w.configs.Append(ctx, e.Records)
			w.post(herder.Written{Request: e.Request, Offset: last, Err: err})
		})
	case herder.Level:
		if _, err := w.levels.Set(e.Logger, e.Level); err != nil {
			// Verdict: harmless.
			w.log.Warn("cannot change the level of a logger", "logger", e.Logger, "err", err)
		}
	case herder.Skipped:
		// Verdict: elsewhere: Kafka has deleted the records, or their producer has changed or left out something.
		w.log.Warn("ignoring an invalid record of the config topic (config.storage.topic)", "err", e.Err)
	case herder.Sweep:
		w.sweep()
		time.AfterFunc(time.Second, func() { w.post(sweepAgain{}) }) // statuses that were on their way
	case herder.Respond:
		if c, found := w.pendingRequests.LoadAndDelete(e.ID); found {
			c.(chan herder.Outcome) <- e.Outcome
		}
	default:
		panic(fmt.Sprintf("worker: unknown effect %T", effect))
	}
}

const (
	writeTimeout   = 30 * time.Second // to the config topic
	requestTimeout = 90 * time.Second // of the REST API, as in Kafka
)

var errTimeout = errors.New("Request timed out. The worker is waiting for the group of workers, or for its topics")

// do hands a request to the herder and waits for its answer.
func (w *Worker) do(ctx context.Context, r herder.Request) (herder.Outcome, error) {
	w.nextID.Lock()
	w.lastID++
	r.ID = w.lastID
	w.nextID.Unlock()
	outcomes := make(chan herder.Outcome, 1)
	w.pendingRequests.Store(r.ID, outcomes)
	defer w.pendingRequests.Delete(r.ID)
	w.post(r)
	timeout := time.NewTimer(requestTimeout)
	defer timeout.Stop()
	select {
	case out := <-outcomes:
		return out, nil
	case <-ctx.Done():
		return herder.Outcome{}, ctx.Err()
	case <-w.ctx.Done():
		return herder.Outcome{}, errors.New("the worker is shutting down")
	case <-timeout.C:
		return herder.Outcome{}, errTimeout
	}
}

// sweepAgain is an event for the loop itself.
type sweepAgain struct{}

// sweep removes the statuses of what is not configured any more.
func (w *Worker) sweep() {
	w.mu.Lock()
	configured := map[store.Unit]bool{}
	for _, u := range w.herder.Configs.Units() {
		configured[store.Unit(u)] = true
	}
	w.mu.Unlock()
	ending := map[store.Unit]time.Time{}
	for _, u := range w.statuses.All() {
		if configured[u] || w.isEnding(herder.Unit(u)) {
			continue
		}
		if since := cmp.Or(w.ending[u], time.Now()); w.runsElsewhere(u) && time.Since(since) < w.stopTimeout()+2*time.Second {
			ending[u] = since
			continue
		}
		w.statuses.Drop(u)
		if u.Task < 0 {
			w.statuses.ResetTopics(u.Connector)
		}
	}
	w.ending = ending
	if len(ending) > 0 && w.resweep == nil {
		w.resweep = time.AfterFunc(endingInterval, func() { w.post(sweepAgain{}) })
	} else if len(ending) > 0 {
		w.resweep.Reset(endingInterval)
	}
}

// endingInterval is how often the leader looks at the statuses of tasks that end on other workers.
const endingInterval = 250 * time.Millisecond

// runsElsewhere reports whether the status of a task says that another worker runs it. That worker changes the status after the task
// has stored its last offsets. The leader waits for that as long as a stop may take, since the worker may have died.
func (w *Worker) runsElsewhere(u store.Unit) bool {
	st, _ := w.statuses.Get(u)
	return u.Task >= 0 && st.Worker != w.id() && (st.State == store.Running || st.State == store.Paused)
}

// isEnding reports whether a task that is not configured any more still runs here. It removes its status itself, after it has stored its
// last offsets: tools take a stopped connector without tasks for one whose offsets are final.
func (w *Worker) isEnding(u herder.Unit) bool {
	w.runsMu.Lock()
	defer w.runsMu.Unlock()
	r := w.runs[u]
	if r == nil || u.Task < 0 {
		return false
	}
	select {
	case <-r.done:
		return false
	default:
		return true
	}
}

// memoryLog replaces the config topic in a standalone worker.
type memoryLog struct {
	w      *Worker
	mu     sync.Mutex
	offset int64
}

func (l *memoryLog) Append(_ context.Context, records []herder.Record) (int64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range records {
		l.w.post(herder.Read{Offset: l.offset, Record: r})
		l.offset++
	}
	return l.offset - 1, nil
}

// standaloneMembership is the membership of a standalone worker, to which all connectors and tasks are assigned.
type standaloneMembership struct {
	w          *Worker
	balance    herder.Balance
	generation int32
}

func (a *standaloneMembership) Join(j herder.Join) {
	a.w.mu.Lock()
	configured := a.w.herder.Configs.Units()
	offset := a.w.herder.Configs.Offset
	a.w.mu.Unlock()
	me := a.w.id()
	shares := a.balance.Assign(time.Now(), a.generation, a.generation+1, configured, map[string][]herder.Unit{me: j.Mine}, nil)
	a.generation++
	a.w.post(herder.Joined{Generation: a.generation, Member: me, Leader: me, LeaderURL: a.w.url(), Offset: offset, Share: shares[me]})
}

func (a *standaloneMembership) Close() {}
