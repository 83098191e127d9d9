package replica

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
)

// This file has the data structures of requests that wait, which correspond to Kafka's purgatory. A waiting, or "parked", request has
// no goroutine: it is on the wait lists of its partitions, and the goroutine that unblocks it also completes it. high_watermark.go
// decides when.

// waitLists has the requests that wait on one partition. It exists only while there are any, so one atomic load
// (Partition.hasWaiters) tells the hot path that there are none. The partition's waitMu guards it.
//
// No wake-up is lost, because of this order: a waiter joins the list and then checks the offset again, while a writer stores the
// offset and then checks the list.
type waitLists struct {
	// allAcks wait for the high watermark, and leaderAcks (acks=1) only for this replica's durability.
	allAcks, leaderAcks ackQueue
	fetches             [visibilities]watchQueue
	// idle has a watch for each fetch session in which the partition is idle (idle_partitions.go).
	idle []*idleWatch
}

var waitingPool = sync.Pool{New: func() any { return new(waitLists) }}

func (w *waitLists) empty() bool {
	return !w.hasAppends() && len(w.idle) == 0 && !slices.ContainsFunc(w.fetches[:], func(q watchQueue) bool { return q.head != nil })
}

func (w *waitLists) hasAppends() bool { return len(w.allAcks)+len(w.leaderAcks) > 0 }

// watchers yields the waiting fetches of any visibility.
func (w *waitLists) watchers(yield func(*watcher) bool) {
	for i := range w.fetches {
		for x := w.fetches[i].head; x != nil; x = x.next {
			if !yield(x) {
				return
			}
		}
	}
}

// wakeList collects unblocked requests while locks are held, so that they are completed after every lock is released. Completing a
// request encodes a response and writes to a socket, and completing a fetch also reads from the disk.
type wakeList struct {
	appends []*AppendRequest
	fetches []*parkedFetch
}

var wakeListPool = sync.Pool{New: func() any { return new(wakeList) }}

func newWakeList() *wakeList { return wakeListPool.Get().(*wakeList) }

func (w *wakeList) empty() bool { return len(w.appends) == 0 && len(w.fetches) == 0 }

// add adds a fetch to the list, but only once, even if several of its partitions have changed.
func (w *wakeList) add(f *parkedFetch) {
	if f.queuedIn.Load() != w {
		f.queuedIn.Store(w)
		w.fetches = append(w.fetches, f)
	}
}

// release adds the request of an entry that no longer waits, if that was its last one.
func (w *wakeList) release(e *AppendEntry) {
	if e.waiter.owner.release() {
		w.appends = append(w.appends, e.waiter.owner)
	}
}

// run completes the appends in the list, checks its fetches, and returns w to its pool. The caller must hold no lock.
func (w *wakeList) run() {
	for i, req := range w.appends {
		w.appends[i] = nil
		// The request of a coordinator is completed on a goroutine of its own, because its callback may wait for a disk.
		if req.asyncDone != nil {
			req.asyncDone.Go(req.finish)
			continue
		}
		req.finish()
	}
	for i, f := range w.fetches {
		w.fetches[i] = nil
		f.queuedIn.CompareAndSwap(w, nil) // clear this before the check, so that a later change triggers another one
		f.wake()
	}
	w.appends, w.fetches = w.appends[:0], w.fetches[:0]
	wakeListPool.Put(w)
}

// ackWaiter is the state of an AppendEntry while it waits for its acknowledgement. It is stored inside the entry, so that waiting
// allocates nothing. The partition's waitMu guards all fields except partition.
type ackWaiter struct {
	// partition is the replica on which the entry waits, or nil if it does not have to wait.
	partition *Partition
	owner     *AppendRequest
	// epoch is the leader epoch that the records were appended in.
	epoch int32
	// position is the offset after the entry's last record. The entry waits until the log is flushed or committed up to there.
	position  int64
	committed bool // true for acks=all, which always waits for the high watermark
	// queue has the entry at index. It is nil while the entry does not wait.
	queue *ackQueue
	index int
}

// AppendRequest.pending is a reference count of what the request waits for: one for each waiting entry, one for the running call of
// Append, and timerRef while the timer is armed. The goroutine that takes the count to 0 calls Done. The goroutine that leaves only
// timerRef stops the timer. If it is too late for that, the timer's function removes timerRef.
const timerRef = 1 << 30

// release decrements the request's reference count, and reports whether the caller must now complete the request.
func (req *AppendRequest) release() bool {
	switch req.pending.Add(-1) {
	case 0:
		return true
	case timerRef:
		// Only timerRef is left. Append has released its own reference, so the timer has been set, and no other goroutine stops it.
		return req.timer.Stop() && req.pending.Add(-timerRef) == 0
	}
	return false
}

// arm starts the request's timeout timer, unless it has no timeout. The caller still holds the reference of Append.
//
// In Kafka, a client's timeout applies only to the other replicas: the leader's own write never times out, and some clients send a
// timeout of 0. So if the request waits for no other replica, its timeout is at least fsyncTimeout, the time that an fsync of the
// local disk may take.
func (req *AppendRequest) arm(fsyncTimeout time.Duration) {
	if req.Timeout == noTimeout {
		return
	}
	req.pending.Add(timerRef)
	timeout := req.Timeout
	// others is true if the request waits for other replicas.
	if !req.others {
		timeout = max(timeout, fsyncTimeout)
	}
	if req.timer == nil {
		req.timer = time.AfterFunc(timeout, req.expire)
		return
	}
	req.timer.Reset(timeout)
}

// expire fails the entries that still wait with REQUEST_TIMED_OUT. Their records stay in the log, and may still be committed.
func (req *AppendRequest) expire() {
	for i := range req.Entries {
		e := &req.Entries[i]
		p := e.waiter.partition
		if p == nil {
			continue
		}
		p.waitMu.Lock()
		if e.waiter.queue != nil {
			e.waiter.queue.leave(e)
			p.dropEmptyLists()
			e.Err = kafka.RequestTimedOut
			p.topic.failedProduce.Add(1)
			req.pending.Add(-1) // never reaches 0: timerRef is still counted
		}
		p.waitMu.Unlock()
	}
	if req.pending.Add(-timerRef) == 0 {
		req.finish()
	}
}

// fetchInterest is what a fetch waits for in one partition.
type fetchInterest struct {
	partition *Partition
	// offset is where the fetch reads next. The fetch is woken when records that it may see exist at or beyond this offset.
	offset   int64
	maxBytes int32
	// start is the log start offset that a follower has reported.
	start int64
	// epoch is the leader epoch at the time of the read. A different epoch ends the wait.
	epoch int32
	view  visibility
}

func (p *Partition) interest(req *FetchRequest, it *FetchPartition, r *FetchedPartition) fetchInterest {
	return fetchInterest{
		partition: p, offset: r.waitsAt(it), maxBytes: it.MaxBytes, start: it.LogStartOffset, epoch: p.currentRole().epoch, view: req.readerVisibility(),
	}
}

// watcher is the entry of a waiting fetch in the wait list of one partition. Guarded by the partition's waitMu.
type watcher struct {
	fetchInterest
	fetch *parkedFetch
	// throttled is true if the leader's replication throttle withholds the partition's records from the follower that fetches.
	throttled bool
	// awaitsRemote is true while the records are being loaded from object storage. The end of that load wakes the fetch.
	awaitsRemote atomic.Bool
	// availableBytes is how many bytes were available at the last check, when the readable records ended at the offset checkedEnd. Only the
	// goroutine that checks the fetch uses them.
	availableBytes, checkedEnd int64
	queued                     bool
	next, prev                 *watcher
}

// parkedFetch is a fetch that waits for records, like Kafka's DelayedFetch. Each wait gets a new value that is never reused, so that
// a late wake-up finds an ended one and does nothing.
type parkedFetch struct {
	manager  *Manager
	req      *FetchRequest
	minBytes int32
	follower bool // the fetch is a follower's; copied from req, which must not be read once the wait has ended
	// mu guards watchers, which only grows: a partition is added when it stops being idle in the fetch's session.
	mu       sync.Mutex
	watchers []*watcher
	timer    atomic.Pointer[time.Timer]
	// queuedIn is the wakeList that this fetch was last added to, until that list checks it.
	queuedIn atomic.Pointer[wakeList]
	// postponedBy is the number of the group commit (commitDelay) that this fetch has waited for, or 0. Guarded by commitDelay.mu.
	postponedBy uint64
	// wakeups counts the wake-ups since a goroutine began to check the fetch. It is 0 while no goroutine is checking.
	wakeups atomic.Int32
	// ended is set by whatever ends the wait: an event, the timer, or a closed connection. Only that goroutine may still use req.
	ended atomic.Bool
}

// watch adds the fetch to the wait list of a partition, unless its wait has ended.
func (f *parkedFetch) watch(w *watcher) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.ended.Load() {
		f.watchers = append(f.watchers, w)
		w.partition.watch(w)
	}
}

func (f *parkedFetch) watched() []*watcher {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.watchers
}

// wake checks whether the fetch can complete, and sends its response if so. Only one goroutine checks at a time, and it repeats the
// check if further wake-ups have arrived in the meantime.
func (f *parkedFetch) wake() {
	if f.ended.Load() || f.manager.commitDelay.delaysWakeUp(f) || f.wakeups.Add(1) > 1 {
		return
	}
	for {
		seen := f.wakeups.Load()
		if f.manager.canComplete(f) {
			if f.ended.CompareAndSwap(false, true) {
				f.end()
				f.manager.finishFetch(f.req)
			}
			return
		}
		if f.ended.Load() || f.wakeups.CompareAndSwap(seen, 0) {
			return
		}
	}
}

// expire completes a fetch whose maximum wait has passed, with the records that exist.
func (f *parkedFetch) expire() {
	if f.ended.CompareAndSwap(false, true) {
		f.end()
		f.manager.finishFetch(f.req)
	}
}

// Overtaken implements fetchsession.Waiter. The client has already sent the session's next request, so this fetch ends without
// reading. That way no throttle counts records that the client would drop.
func (f *parkedFetch) Overtaken() {
	if f.ended.CompareAndSwap(false, true) {
		f.end()
		f.manager.endFetch(f.req)
	}
}

// end stops the fetch's timer, and removes it from the wait lists of its partitions.
func (f *parkedFetch) end() {
	if t := f.timer.Load(); t != nil {
		t.Stop()
	}
	for _, w := range f.watched() {
		p := w.partition
		p.waitMu.Lock()
		if w.queued {
			p.waiting.fetches[w.view].leave(w)
			p.dropEmptyLists()
		}
		p.waitMu.Unlock()
	}
}
