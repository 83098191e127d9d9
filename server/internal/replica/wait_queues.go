package replica

import (
	"container/heap"
	"iter"
	"math"
)

// This file has the queues of a partition's wait lists. A partition is slowest when most requests wait on it, so no event may visit the
// waiters of a queue in which it can release none.

// ackQueue has waiting entries, ordered by their positions. That is not the order of arrival, because a duplicate batch waits for the
// end of the original batch. Its exported methods are for container/heap.
type ackQueue []*AppendEntry

func (q ackQueue) Len() int           { return len(q) }
func (q ackQueue) Less(i, j int) bool { return q[i].waiter.position < q[j].waiter.position }

func (q ackQueue) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].waiter.index, q[j].waiter.index = i, j
}

func (q *ackQueue) Push(entry any) {
	e := entry.(*AppendEntry)
	e.waiter.queue, e.waiter.index = q, len(*q)
	*q = append(*q, e)
}

func (q *ackQueue) Pop() any {
	last := len(*q) - 1
	e := (*q)[last]
	(*q)[last], e.waiter.queue = nil, nil
	*q = (*q)[:last]
	return e
}

func (q *ackQueue) push(e *AppendEntry)  { heap.Push(q, e) }
func (q *ackQueue) leave(e *AppendEntry) { heap.Remove(q, e.waiter.index) }

// takeWhile takes the entries out of the queue whose positions are reached, the lowest first. If a position is not reached, no higher
// one may be.
func (q *ackQueue) takeWhile(reached func(position int64) bool) iter.Seq[*AppendEntry] {
	return func(yield func(*AppendEntry) bool) {
		for len(*q) > 0 && reached((*q)[0].waiter.position) && yield(heap.Pop(q).(*AppendEntry)) {
		}
	}
}

// watchQueue is a linked list of the fetches that wait with one visibility.
type watchQueue struct {
	head, tail *watcher
	// lowest is at most the lowest offset in the queue.
	lowest int64
}

func (q *watchQueue) push(w *watcher) {
	w.queued, w.next, w.prev = true, nil, q.tail
	if q.tail == nil {
		q.head, q.lowest = w, w.offset
	} else {
		q.tail.next, q.lowest = w, min(q.lowest, w.offset)
	}
	q.tail = w
}

func (q *watchQueue) leave(w *watcher) {
	if w.prev == nil {
		q.head = w.next
	} else {
		w.prev.next = w.next
	}
	if w.next == nil {
		q.tail = w.prev
	} else {
		w.next.prev = w.prev
	}
	w.queued, w.next, w.prev = false, nil, nil
}

// below yields the watchers whose offsets are below limit, and leaves them in the queue. A call that yields none raises q.lowest, so
// the next one with that limit visits none.
func (q *watchQueue) below(limit int64) iter.Seq[*watcher] {
	return func(yield func(*watcher) bool) {
		if limit <= q.lowest {
			return
		}
		lowest := int64(math.MaxInt64)
		for w := q.head; w != nil; w = w.next {
			lowest = min(lowest, w.offset)
			if w.offset < limit && !yield(w) {
				return
			}
		}
		q.lowest = lowest
	}
}
