package replica

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/kafka"
)

// waitLists lists the requests that wait on a partition. It exists only while there are any, and one atomic load tells the hot path that there
// are none.
//
// No wake-up is lost because of this order: a waiter joins the list and then checks the position again, while a writer stores the position
// and then checks the list.
type waitLists struct {
	acks    ackQueue
	fetches watchQueue
	// idle has a watch for each session in which the partition is idle (idle_partitions.go).
	idle []*idleWatch
}

var waitingPool = sync.Pool{New: func() any { return new(waitLists) }}

func (w *waitLists) empty() bool {
	return w.acks.head == nil && w.fetches.head == nil && len(w.idle) == 0
}

// wakeList collects the requests to answer once every lock is released. Answering encodes and writes to sockets, and answering a fetch reads
// from the disk.
type wakeList struct {
	appends []*AppendRequest
	fetches []*parkedFetch
}

var wakeListPool = sync.Pool{New: func() any { return new(wakeList) }}

func newWakeList() *wakeList { return wakeListPool.Get().(*wakeList) }

func (w *wakeList) empty() bool { return len(w.appends) == 0 && len(w.fetches) == 0 }

// add adds a fetch once, although many of its partitions may have moved.
func (w *wakeList) add(f *parkedFetch) {
	if f.due.Load() != w {
		f.due.Store(w)
		w.fetches = append(w.fetches, f)
	}
}

// run answers the requests, and returns w to its pool. The caller holds no lock.
func (w *wakeList) run() {
	for i, req := range w.appends {
		w.appends[i] = nil
		if req.beside != nil {
			req.beside.Go(req.finish)
			continue
		}
		req.finish()
	}
	for i, f := range w.fetches {
		w.fetches[i] = nil
		f.due.CompareAndSwap(w, nil) // before the check, so that a later change triggers another
		f.wake()
	}
	w.appends, w.fetches = w.appends[:0], w.fetches[:0]
	wakeListPool.Put(w)
}

// ackWaiter is the part of an AppendEntry that waits for its acknowledgement. It lies inside the entry, so that
// waiting allocates nothing. All but partition is guarded by the partition's waitMu.
type ackWaiter struct {
	// partition is where the entry waits, nil when it does not have to.
	partition *Partition
	owner     *AppendRequest
	// epoch is the leader epoch that the records were appended in.
	epoch int32
	// position is the offset behind the last record: what must be flushed, or committed, first.
	position   int64
	committed  bool // waits for the high watermark, not only for what the leader itself keeps
	queued     bool
	next, prev *AppendEntry
}

// ackQueue is a list of entries in the order they came. Their positions mostly rise, but a duplicate waits for the
// end of the batch it repeats, so every entry is looked at.
type ackQueue struct{ head, tail *AppendEntry }

func (q *ackQueue) push(e *AppendEntry) {
	w := &e.waiter
	w.queued, w.next, w.prev = true, nil, q.tail
	if q.tail == nil {
		q.head = e
	} else {
		q.tail.waiter.next = e
	}
	q.tail = e
}

func (q *ackQueue) remove(e *AppendEntry) {
	w := &e.waiter
	if w.prev == nil {
		q.head = w.next
	} else {
		w.prev.waiter.next = w.next
	}
	if w.next == nil {
		q.tail = w.prev
	} else {
		w.next.waiter.prev = w.prev
	}
	w.queued, w.next, w.prev = false, nil, nil
}

// An AppendRequest counts what it waits for: one for each parked entry, one for the call of Append, and timerRef while the timer is armed.
// The goroutine that takes the count to 0 calls Done. The one that leaves only timerRef stops the timer; if that is too late, the timer's
// function takes the last count.
const timerRef = 1 << 30

// release takes one off the count and reports whether Done is now due.
func (req *AppendRequest) release() bool {
	switch req.pending.Add(-1) {
	case 0:
		return true
	case timerRef:
		// Append has released its own count, so the timer is set, and no other goroutine stops it.
		return req.timer.Stop() && req.pending.Add(-timerRef) == 0
	}
	return false
}

// arm starts the timer that ends the wait, if it is to end. The caller still holds the count of Append.
//
// In Kafka a client's timeout applies to other replicas: the leader's own write never times out, and some clients send a timeout of 0. So if
// no other replica is awaited, the local disk gets as long as a sync may take.
func (req *AppendRequest) arm(sync time.Duration) {
	if req.Timeout == noTimeout {
		return
	}
	req.pending.Add(timerRef)
	timeout := req.Timeout
	if !req.others {
		timeout = max(timeout, sync)
	}
	if req.timer == nil {
		req.timer = time.AfterFunc(timeout, req.expire)
		return
	}
	req.timer.Reset(timeout)
}

// expire answers what still waits with REQUEST_TIMED_OUT. The records stay appended, and may yet be committed.
func (req *AppendRequest) expire() {
	for i := range req.Entries {
		e := &req.Entries[i]
		p := e.waiter.partition
		if p == nil {
			continue
		}
		p.waitMu.Lock()
		if e.waiter.queued {
			p.waiting.acks.remove(e)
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

// fetchInterest is what a reader waits for in a partition.
type fetchInterest struct {
	partition *Partition
	// offset is where the fetch wants to read next: it is woken when the limit of what it may see is past it.
	offset   int64
	maxBytes int32
	// start is the log start that a follower has reported.
	start int64
	// epoch is the leader epoch that the fetch found: another one ends the wait.
	epoch int32
	view  visibility
}

func (p *Partition) interest(req *FetchRequest, it *FetchPartition, r *FetchedPartition) fetchInterest {
	return fetchInterest{
		partition: p, offset: r.waitsAt(it), maxBytes: it.MaxBytes, start: it.LogStartOffset, epoch: p.currentRole().epoch, view: req.view(),
	}
}

// watcher is one partition that a parked fetch watches. Guarded by the partition's waitMu.
type watcher struct {
	fetchInterest
	fetch *parkedFetch
	// throttled says that the leader's throttle holds the partition back from the follower that fetches.
	throttled bool
	// awaitsRemote says that the records are on their way from object storage, and wake the fetch.
	awaitsRemote atomic.Bool
	// found is how many bytes the fetch found up to the limit seen. Only the goroutine that checks the fetch touches them.
	found, seen int64
	queued      bool
	next, prev  *watcher
}

type watchQueue struct{ head, tail *watcher }

func (q *watchQueue) push(w *watcher) {
	w.queued, w.next, w.prev = true, nil, q.tail
	if q.tail == nil {
		q.head = w
	} else {
		q.tail.next = w
	}
	q.tail = w
}

func (q *watchQueue) remove(w *watcher) {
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

// parkedFetch is a fetch that waits. There is one for each wait, never used twice, so that a wake-up that comes
// late finds an old one and does nothing.
type parkedFetch struct {
	manager  *Manager
	req      *FetchRequest
	minBytes int32
	follower bool // the fetch is another replica's; req says so, too, but is not to be read once the fetch is over
	// mu guards watchers, which only grows: a partition joins when it stops being idle.
	mu       sync.Mutex
	watchers []*watcher
	timer    atomic.Pointer[time.Timer]
	// due is the last wakes that this fetch was added to.
	due atomic.Pointer[wakeList]
	// postponedBy is the group of the commit delay that the fetch has waited for, or 0. Guarded by commitDelay.mu.
	postponedBy uint64
	// wakeups counts the wake-ups since a goroutine began to check the fetch. It is 0 while none does.
	wakeups atomic.Int32
	// ended is set by what ends the wait: an event, the timer, or the end of the connection. Only that goroutine may still touch req.
	ended atomic.Bool
}

// watch puts the fetch on the list of a partition, unless the wait is over.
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

// wake checks whether the fetch has enough, and answers it if so. One goroutine checks at a time, and repeats the check for wake-ups that
// came meanwhile.
func (f *parkedFetch) wake() {
	if f.ended.Load() || f.manager.commitDelay.postpones(f) || f.wakeups.Add(1) > 1 {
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

// expire answers with what there is.
func (f *parkedFetch) expire() {
	if f.ended.CompareAndSwap(false, true) {
		f.end()
		f.manager.finishFetch(f.req)
	}
}

// Overtaken implements fetchsession.Waiter. It reads nothing, so no throttle counts records that the client would drop.
func (f *parkedFetch) Overtaken() {
	if f.ended.CompareAndSwap(false, true) {
		f.end()
		f.manager.endFetch(f.req)
	}
}

// end stops the timer and takes the fetch off the lists of its partitions.
func (f *parkedFetch) end() {
	if t := f.timer.Load(); t != nil {
		t.Stop()
	}
	for _, w := range f.watched() {
		p := w.partition
		p.waitMu.Lock()
		if w.queued {
			p.waiting.fetches.remove(w)
			p.dropEmptyLists()
		}
		p.waitMu.Unlock()
	}
}
