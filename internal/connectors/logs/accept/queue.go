package accept

import (
	"context"
	"math"
	"sync"

	"github.com/millrace-io/millrace/connect"
)

// Queue hands records from the goroutines that receive them to Poll. What it holds is lost in a crash, so a source that
// acknowledges to its senders waits for [Queue.Written]. Any other gives the worker [Queue.TakeAll] when it is stopped.
type Queue struct {
	capacity, batch int
	weigh           func(*connect.SourceRecord) int
	ready           chan struct{} // has a token when records wait

	mu       sync.Mutex
	records  []connect.SourceRecord
	weight   int           // of records
	drained  chan struct{} // is closed by the next Poll; nil while no sender waits
	put, got int64         // how many records were ever put, and how many of them are in Kafka
	waiting  []waiter      // ordered by count
}

type waiter struct {
	count   int64
	written chan struct{}
}

// NewQueue returns a queue that is full when its records weigh capacity. Poll returns at most batch records.
func NewQueue(capacity, batch int, weigh func(*connect.SourceRecord) int) *Queue {
	return &Queue{capacity: capacity, batch: batch, weigh: weigh, ready: make(chan struct{}, 1)}
}

// NewEventQueue returns a queue for 8 MiB of events as JSON.
func NewEventQueue() *Queue {
	return NewQueue(8<<20, 2000, func(r *connect.SourceRecord) int {
		const overhead = 200
		if text, encoded := r.Value.Encoded(); encoded {
			return len(text) + overhead
		}
		return len(r.Value.Str()) + overhead
	})
}

// Full reports whether Put would wait.
func (q *Queue) Full() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.weight >= q.capacity
}

// Put copies records into the queue. It waits while the queue is full, and returns an error if ctx ends meanwhile.
func (q *Queue) Put(ctx context.Context, records ...connect.SourceRecord) error {
	if len(records) == 0 {
		return nil
	}
	for {
		drained := q.offer(records)
		if drained == nil {
			return nil
		}
		select {
		case <-drained:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Offer is Put for a sender that cannot wait. It returns false if the queue is full.
func (q *Queue) Offer(records ...connect.SourceRecord) bool { return q.offer(records) == nil }

// offer returns nil if it has taken the records, and else a channel that is closed when there may be capacity.
func (q *Queue) offer(records []connect.SourceRecord) <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.weight >= q.capacity {
		if q.drained == nil {
			q.drained = make(chan struct{})
		}
		return q.drained
	}
	first := len(q.records)
	q.records = append(q.records, records...)
	for i := first; i < len(q.records); i++ {
		q.weight += q.weigh(&q.records[i])
	}
	q.put += int64(len(records))
	select {
	case q.ready <- struct{}{}:
	default:
	}
	return nil
}

// Poll waits for records until ctx ends. It implements [connect.SourceTask].
func (q *Queue) Poll(ctx context.Context) ([]connect.SourceRecord, error) {
	for {
		if records := q.take(q.batch); len(records) > 0 {
			return records, nil
		}
		select {
		case <-q.ready:
		case <-ctx.Done():
			return nil, nil
		}
	}
}

// TakeAll empties the queue.
func (q *Queue) TakeAll() []connect.SourceRecord { return q.take(math.MaxInt) }

func (q *Queue) take(limit int) []connect.SourceRecord {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := min(len(q.records), limit)
	records := q.records[:n:n]
	if q.records = q.records[n:]; len(q.records) == 0 {
		q.records = nil
	}
	for i := range records {
		q.weight -= q.weigh(&records[i])
	}
	if q.drained != nil {
		close(q.drained)
		q.drained = nil
	}
	return records
}

// Written returns a channel that is closed when all records that were put so far are in Kafka. The task must be a [connect.Deliverer] that
// calls [Queue.Advance].
func (q *Queue) Written() <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	written := make(chan struct{})
	q.waiting = append(q.waiting, waiter{q.put, written})
	q.wake()
	return written
}

// Advance notes that the next n records are delivered.
func (q *Queue) Advance(n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.got += int64(n)
	q.wake()
}

func (q *Queue) wake() {
	for len(q.waiting) > 0 && q.waiting[0].count <= q.got {
		close(q.waiting[0].written)
		q.waiting = q.waiting[1:]
	}
}
