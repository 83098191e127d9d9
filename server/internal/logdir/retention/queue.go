package retention

import (
	"cmp"
	"container/heap"
	"time"

	"github.com/millrace-io/millrace/server/internal/logdir"
)

// target is a directory to delete, or a log with segment files to unlink.
type target struct {
	path string
	log  *logdir.Log
}

// pendingDeletion is a target together with the time at which its files may be deleted.
type pendingDeletion struct {
	target
	at time.Time
}

// compare orders by time. It breaks ties by name, so that a simulation is deterministic.
func (x pendingDeletion) compare(y pendingDeletion) int {
	if order := cmp.Or(x.at.Compare(y.at), cmp.Compare(x.path, y.path)); order != 0 || x.log == nil || y.log == nil {
		return order
	}
	a, b := x.log.Name(), y.log.Name()
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// queue is a priority queue of pending deletions, ordered by time, which holds each target once. It is a heap, with O(log n) for each
// target, because deleting a topic adds all its partitions at once.
type queue struct {
	items  []pendingDeletion // a heap
	queued map[target]struct{}
}

// add adds a target unless it is queued already. A log that is queued is checked again when its time comes.
func (q *queue) add(x pendingDeletion) {
	if _, known := q.queued[x.target]; known {
		return
	}
	if q.queued == nil {
		q.queued = map[target]struct{}{}
	}
	q.queued[x.target] = struct{}{}
	heap.Push(q, x)
}

// first returns the earliest time, and false if the queue is empty.
func (q *queue) first() (time.Time, bool) {
	if len(q.items) == 0 {
		return time.Time{}, false
	}
	return q.items[0].at, true
}

// takeDue removes and returns what is due.
func (q *queue) takeDue(now time.Time) (due []pendingDeletion) {
	for len(q.items) > 0 && !q.items[0].at.After(now) {
		x := heap.Pop(q).(pendingDeletion)
		delete(q.queued, x.target)
		due = append(due, x)
	}
	if len(q.items) == 0 {
		*q = queue{} // frees the memory
	}
	return due
}

// The methods of heap.Interface.

func (q *queue) Len() int           { return len(q.items) }
func (q *queue) Less(i, j int) bool { return q.items[i].compare(q.items[j]) < 0 }
func (q *queue) Swap(i, j int)      { q.items[i], q.items[j] = q.items[j], q.items[i] }
func (q *queue) Push(x any)         { q.items = append(q.items, x.(pendingDeletion)) }

func (q *queue) Pop() any {
	last := len(q.items) - 1
	x := q.items[last]
	q.items[last] = pendingDeletion{}
	q.items = q.items[:last]
	return x
}
