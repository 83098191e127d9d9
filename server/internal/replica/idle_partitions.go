package replica

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/fetchsession"
)

// Kafka reads every partition of a fetch session for each request, which is expensive with many quiet partitions. Here a partition
// that has nothing new for the reader becomes "idle" in that session, and is skipped until a change activates it again. This file
// decides when that happens. doc.go has the rules, under "Idle partitions".

// changeSnapshot is the state of a partition just before a fetch reads it. It shows whether the partition has changed during the
// read.
type changeSnapshot struct {
	changes uint32
	// committed is true if the high watermark was at the log end offset. Only such a partition may become idle, which guarantees
	// that an append has activated it again by the time the append is acknowledged.
	committed bool
}

func (p *Partition) takeChangeSnapshot() changeSnapshot {
	return changeSnapshot{changes: p.changes.Load(), committed: p.log != nil && p.highWatermark.Load() == p.log.EndOffset()}
}

// activateInFetchSessions activates the partition in all fetch sessions in which it is idle. Call it after any change that a fetch
// could see, and before waking the waiting fetches. The caller must not hold waitMu.
func (p *Partition) activateInFetchSessions() {
	p.changes.Add(1)
	for w := p.lastIdle(); w != nil; w = p.lastIdle() {
		w.entry.Activate(w)
	}
}

func (p *Partition) lastIdle() *idleWatch {
	if !p.hasWaiters.Load() {
		return nil
	}
	p.waitMu.Lock()
	defer p.waitMu.Unlock()
	if p.waiting == nil || len(p.waiting.idle) == 0 {
		return nil
	}
	return p.waiting.idle[len(p.waiting.idle)-1]
}

// sessionTerms returns the inputs of a fetch response that can change without a call of Partition.activateInFetchSessions: the reader's
// identity, its authorization, and whether the broker has a lease from the controller. When they change, the session reads its idle
// partitions again.
//
// Before the first read, hasLease must be the value that mayIdle uses. Otherwise a partition could become idle under terms that do
// not change when the lease ends.
func (m *Manager) sessionTerms(req *FetchRequest, hasLease bool) fetchsession.Terms {
	t := fetchsession.Terms{Reader: fetchsession.Reader{
		ReplicaID: req.ReplicaID, ReplicaEpoch: req.ReplicaEpoch, Version: req.Version, ReadCommitted: req.Isolation == kafka.ReadCommitted,
		ClientID: req.ClientID, Rack: req.Rack, Principal: req.Principal,
	}}
	if req.ReplicaID >= 0 {
		t.Denied = req.Authorize != nil && !req.Authorize("")
		return t
	}
	// Only the simulator plants the bug IdlesWithoutLease: partitions stay idle when the lease ends.
	t.Leased = hasLease || m.hasPlantedBug(IdlesWithoutLease)
	if req.Authorize != nil || m.broker.FromFollowers && req.Rack != "" { // the authorizer gets each image before the manager does
		t.Metadata = m.image.Load().Offset()
	}
	return t
}

// dropIdle runs after the first read of a fetch. It makes the partitions with nothing new idle, and removes them from the responses.
func (req *FetchRequest) dropIdle() {
	kept := 0
	for i := range req.Responses {
		r := &req.Responses[i]
		it := &req.items[r.item]
		// r.counts is the partition that was read, and r.before is its state before the read.
		if it.MayIdle() && r.before.committed && r.counts.mayIdle(req, it, r) && r.counts.makeIdle(req, it, r) {
			continue
		}
		if kept != i {
			req.Responses[kept] = *r
		}
		kept++
	}
	req.Responses = slices.Delete(req.Responses, kept, len(req.Responses))
}

// mayIdle reports whether the reader has all the records that it may see, and would get the same response until the partition or the
// session's terms (sessionTerms) change.
func (p *Partition) mayIdle(req *FetchRequest, it *FetchPartition, r *FetchedPartition) bool {
	if r.Err != nil || r.Slice.Range != nil || r.HighWatermark < 0 {
		return false
	}
	if end, err := p.visibleEnd(req.readerVisibility()); err != nil || r.waitsAt(it) < end {
		return false
	}
	role := p.currentRole()
	if req.ReplicaID >= 0 {
		return slices.Contains(role.isr, req.ReplicaID) && !p.deletionWaitsForFollower(it.LogStartOffset)
	}
	return req.confirmed.hadLease && !p.mayRedirect(req, role, it.FetchOffset)
}

// makeIdle makes the partition idle in the request's session. It returns false if the response has something new for the client.
func (p *Partition) makeIdle(req *FetchRequest, it *FetchPartition, r *FetchedPartition) bool {
	w := &idleWatch{fetchInterest: p.interest(req, it, r)}
	w.stoppedAt.Store(notStopped)
	if !req.session.Idle(it, sessionResult(r), w) {
		return false
	}
	it.Waited = true // the partition existed when the fetch began to wait
	if p.changes.Load() != r.before.changes || req.ReplicaID >= 0 && !p.followerIdles(req, it, w) {
		w.entry.Activate(w)
	}
	return true
}

// followerIdles tells leaderState that a follower's session skips this partition from now on. It returns false if the leader still
// needs that follower's fetches.
func (p *Partition) followerIdles(req *FetchRequest, it *FetchPartition, w *idleWatch) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.leaderState != nil && p.leaderState.MarkIdle(positionOf(req, it), p.log.EndOffset(), w)
}

// idleWatch represents a partition that is idle in one fetch session. It implements fetchsession.Watch. For a follower it also
// implements replication.IdleSession, through which the leader counts the session's requests as fetches of this partition.
type idleWatch struct {
	fetchInterest
	entry *fetchsession.Entry
	// index is the position of this watch in waitLists.idle. Guarded by the partition's waitMu.
	index int
	// stoppedAt is the time of the session's last request before Stop, or notStopped. Later requests must not count for this
	// partition. That prevents this sequence: 1. a follower's disk fails, 2. the follower removes the partition from its session,
	// 3. its fetches for other partitions keep it in this partition's ISR.
	stoppedAt atomic.Int64
}

const notStopped = -1

// Start implements fetchsession.Watch. It adds the watch to the partition's list, so that the next change activates the session's
// entry.
func (w *idleWatch) Start(e *fetchsession.Entry) {
	p := w.partition
	p.waitMu.Lock()
	defer p.waitMu.Unlock()
	list := p.ensureWaitLists()
	w.entry, w.index = e, len(list.idle)
	list.idle = append(list.idle, w)
}

// Stop implements fetchsession.Watch. It removes the watch from the partition's list. If the reader may be a follower, it also queues
// the partition for the periodic check of the followers' lag.
func (w *idleWatch) Stop() {
	p := w.partition
	w.stoppedAt.Store(int64(w.entry.LastFetch()))
	p.waitMu.Lock()
	idle, last := p.waiting.idle, len(p.waiting.idle)-1
	idle[last].index = w.index
	idle[w.index] = idle[last]
	p.waiting.idle = slices.Delete(idle, last, last+1)
	p.dropEmptyLists()
	p.waitMu.Unlock()
	// Only the simulator plants the bug SkipsLagCheck: a partition that stops being idle is not checked for lag.
	if w.view == visibleToLogEnd && !p.dir.manager.hasPlantedBug(SkipsLagCheck) {
		p.queueLagCheck()
	}
}

// Join implements fetchsession.Watch. It makes a waiting fetch of the session wait on this partition too.
func (w *idleWatch) Join(to fetchsession.Waiter) {
	f := to.(*parkedFetch)
	f.watch(&watcher{fetch: f, fetchInterest: w.fetchInterest})
}

func (w *idleWatch) LastFetch() (at time.Duration, idle bool) {
	at = w.entry.LastFetch() // read this before stoppedAt, because it keeps advancing after Stop
	if stopped := w.stoppedAt.Load(); stopped != notStopped {
		return time.Duration(stopped), false
	}
	return at, true
}
