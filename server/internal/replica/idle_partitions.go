package replica

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/fetchsession"
)

// Which partitions a fetch session stops reading, and how they return. doc.go has the rules, under "Idle partitions".

// changeSnapshot is the state of a partition before a fetch reads it.
type changeSnapshot struct {
	changes uint32
	// committed is true if the watermark was at the end of the log. Only such a partition becomes idle, so an append has activated it
	// by the time of its acknowledgement.
	committed bool
}

func (p *Partition) snapshot() changeSnapshot {
	return changeSnapshot{changes: p.changes.Load(), committed: p.log != nil && p.highWatermark.Load() == p.log.EndOffset()}
}

// changed activates the partition in all sessions. Call it after any change that a fetch could see, and before waking the parked fetches.
// The caller does not hold waitMu.
func (p *Partition) changed() {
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

// sessionTerms returns what the answers to a request depend on, and no partition announces. Before the first read, leased must be what mayIdle
// goes by, or a partition would become idle under terms that the end of the lease does not change.
func (m *Manager) sessionTerms(req *FetchRequest, leased bool) fetchsession.Terms {
	t := fetchsession.Terms{Reader: fetchsession.Reader{
		ReplicaID: req.ReplicaID, ReplicaEpoch: req.ReplicaEpoch, Version: req.Version, ReadCommitted: req.Isolation == kafka.ReadCommitted,
		ClientID: req.ClientID, Rack: req.Rack, Principal: req.Principal,
	}}
	if req.ReplicaID >= 0 {
		t.Denied = req.Authorize != nil && !req.Authorize("")
		return t
	}
	t.Leased = leased || m.hasPlantedBug(IdlesWithoutLease)
	if req.Authorize != nil || m.broker.FromFollowers && req.Rack != "" { // the authorizer gets each image before the manager
		t.Metadata = m.image.Load().Offset()
	}
	return t
}

// dropIdle follows the first read of a fetch. It makes the partitions without news idle, and takes them out of the responses.
func (req *FetchRequest) dropIdle() {
	kept := 0
	for i := range req.Responses {
		r := &req.Responses[i]
		it := &req.items[r.item]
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

// mayIdle reports whether the reader has all that it may see, and gets the same answer until the partition or the terms change.
func (p *Partition) mayIdle(req *FetchRequest, it *FetchPartition, r *FetchedPartition) bool {
	if r.Err != nil || r.Slice.Range != nil || r.HighWatermark < 0 || r.waitsAt(it) < p.visibleEnd(req.view()) {
		return false
	}
	role := p.currentRole()
	if req.ReplicaID >= 0 {
		return slices.Contains(role.isr, req.ReplicaID) && !p.deletionAwaits(it.LogStartOffset)
	}
	return req.confirmed.leased && !p.mayRedirect(req, role, it.FetchOffset)
}

// makeIdle returns false if the response has news for the client.
func (p *Partition) makeIdle(req *FetchRequest, it *FetchPartition, r *FetchedPartition) bool {
	w := &idleWatch{fetchInterest: p.interest(req, it, r)}
	w.stoppedAt.Store(notStopped)
	if !req.session.Idle(it, sessionResult(r), w) {
		return false
	}
	it.Waited = true
	if p.changes.Load() != r.before.changes || req.ReplicaID >= 0 && !p.followerIdles(req, it, w) {
		w.entry.Activate(w)
	}
	return true
}

func (p *Partition) followerIdles(req *FetchRequest, it *FetchPartition, w *idleWatch) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.leaderState != nil && p.leaderState.MarkIdle(positionOf(req, it), p.log.EndOffset(), w)
}

// idleWatch is a fetchsession.Watch, and for a follower also a replication.IdleSession.
type idleWatch struct {
	fetchInterest
	entry *fetchsession.Entry
	// index is its place in waitLists.idle. Guarded by the partition's waitMu.
	index int
	// stoppedAt is the time of the session's last request before Stop. Without it: 1. a follower's disk fails, 2. it takes the partition
	// out of its session, 3. its fetches for other partitions keep it in this one's ISR.
	stoppedAt atomic.Int64
}

const notStopped = -1

func (w *idleWatch) Start(e *fetchsession.Entry) {
	p := w.partition
	p.waitMu.Lock()
	defer p.waitMu.Unlock()
	list := p.ensureWaitLists()
	w.entry, w.index = e, len(list.idle)
	list.idle = append(list.idle, w)
}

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
	if w.view == viewAll && !p.dir.manager.hasPlantedBug(SkipsLagCheck) {
		p.queueLagCheck()
	}
}

func (w *idleWatch) Join(to fetchsession.Waiter) {
	f := to.(*parkedFetch)
	f.watch(&watcher{fetch: f, fetchInterest: w.fetchInterest})
}

func (w *idleWatch) LastFetch() (at time.Duration, idle bool) {
	at = w.entry.LastFetch() // first, since it advances after Stop
	if stopped := w.stoppedAt.Load(); stopped != notStopped {
		return time.Duration(stopped), false
	}
	return at, true
}
