package quorum

import "sync"

// queue is an unbounded FIFO queue between goroutines. The consumer takes all waiting items at once.
type queue[T any] struct {
	mu     sync.Mutex
	cond   *sync.Cond
	items  []T
	closed bool
}

// condition returns the queue's condition variable, and creates it on first use. The caller holds q.mu.
func (q *queue[T]) condition() *sync.Cond {
	if q.cond == nil {
		q.cond = sync.NewCond(&q.mu)
	}
	return q.cond
}

func (q *queue[T]) push(item T) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.items = append(q.items, item)
	q.condition().Signal()
}

// take blocks until the queue has items, and removes and returns all of them. It returns false if the queue is closed and empty.
func (q *queue[T]) take() ([]T, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.items) == 0 && !q.closed {
		q.condition().Wait()
	}
	items := q.items
	q.items = nil
	return items, len(items) > 0
}

func (q *queue[T]) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	q.condition().Broadcast()
}
