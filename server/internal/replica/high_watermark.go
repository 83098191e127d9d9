package replica

import (
	"math"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/invariants"
)

// visibility is how far a reader sees.
type visibility uint8

const (
	viewCommitted visibility = iota // to the high watermark
	viewStable                      // to the last stable offset: read_committed
	viewAll                         // to the end: followers, debugging consumers
)

// visibleEnd is the offset behind the last record in view.
func (p *Partition) visibleEnd(v visibility) int64 {
	switch v {
	case viewStable:
		return p.lastStable(p.highWatermark.Load())
	case viewAll:
		return p.log.EndOffset()
	}
	return p.highWatermark.Load()
}

// lastStable is the offset before which every transaction is decided, as far as committed.
func (p *Partition) lastStable(high int64) int64 { return p.log.LastStable(high) }

// countedEnd is how far this replica counts: to what it flushed in class disk, to what it wrote in class cache.
func (p *Partition) countedEnd() int64 {
	if end := p.log.EndOffset(); p.meetsDurability(end, p.log.Flushed()) {
		return end
	}
	return p.log.Flushed()
}

// meetsDurability reports whether the records before a position are as safe on this replica as the class promises, given how much is flushed. In class
// cache, the append that reaches flush.messages waits for the disk, as in Kafka; with 1, every append does. So do appends
// that class disk left in memory before a change of the class.
func (p *Partition) meetsDurability(position, flushed int64) bool {
	s := p.topic.settings.Load()
	return flushed >= position ||
		s.Durability == DurabilityCache && position-flushed < s.log.FlushMessages && flushed >= p.log.HeldEnd()
}

// raiseHighWatermark moves the high watermark forward. With followers, replication.LeaderState says how far. A sole replica commits what it has, as long as
// min.insync.replicas allows (strict min ISR, KIP-966). It does so under mu: with a stale role it could commit records that a newly added
// replica lacks, although that one may be in the ISR by now.
func (p *Partition) raiseHighWatermark() {
	if !p.role.Load().leading {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch r := p.role.Load(); {
	case !r.leading:
	case !r.soleReplica():
		if p.leaderState != nil {
			p.adoptHighWatermark()
		}
	case len(r.isr) > 0 && !r.underMinISR(p.topic.settings.Load()):
		if reached := p.countedEnd(); reached > p.highWatermark.Load() {
			p.commit(reached)
		}
	}
}

// commit raises the high watermark of a leader. The caller holds mu.
func (p *Partition) commit(high int64) {
	if invariants.Enabled {
		invariants.Check(p.checkCommit(high))
	}
	p.highWatermark.Store(high)
	p.dir.HighWatermarkMoved()
}

// advance moves the high watermark after a position has moved, and collects the requests that this releases.
func (p *Partition) advance(w *wakeList) {
	if p.log == nil {
		return
	}
	p.following.Flushed()
	p.raiseHighWatermark()
	p.collectReady(w)
}

// collectReady moves the requests whose position is reached from the partition's lists to w.
func (p *Partition) collectReady(w *wakeList) {
	if !p.dir.manager.hasPlantedBug(MissesRecords) {
		p.changed()
	}
	if !p.hasWaiters.Load() {
		return
	}
	r := p.currentRole()
	underMinISR := r.underMinISR(p.topic.settings.Load()) // then the records are committed, but on fewer replicas than promised
	p.waitMu.Lock()
	defer p.waitMu.Unlock()
	if p.waiting == nil {
		return
	}
	high, flushed := p.highWatermark.Load(), p.log.Flushed()
	early := p.acksEarly()
	for e := p.waiting.acks.head; e != nil; {
		next := e.waiter.next
		if high >= e.waiter.position || !e.waiter.committed && early && p.meetsDurability(e.waiter.position, flushed) {
			p.waiting.acks.remove(e)
			if high < e.waiter.position {
				p.noteAckedAlone(e.waiter.position)
			}
			if e.waiter.committed && underMinISR {
				e.Err = kafka.NotEnoughReplicasAfterAppend
				p.topic.failedProduce.Add(1)
			}
			if e.waiter.owner.release() {
				w.appends = append(w.appends, e.waiter.owner)
			}
		}
		e = next
	}
	stable, known := int64(-1), true
	for x := p.waiting.fetches.head; x != nil; x = x.next {
		limit := high
		switch x.view {
		case viewStable:
			if stable < 0 && !p.log.Hot() {
				break // the fetch opens the log itself, outside waitMu, if the watermark has passed it
			}
			if stable < 0 && known {
				stable, known = p.log.LastStableNow(high)
			}
			if limit = stable; !known {
				limit = math.MaxInt64 // the fetch looks for itself, and may wait for a descriptor
			}
		case viewAll:
			limit = p.log.EndOffset()
		}
		if (limit > x.offset || x.offset < p.log.StartOffset()) && !x.awaitsRemote.Load() {
			w.add(x.fetch)
		}
	}
	p.dropEmptyLists()
}

// wakeFetches makes every fetch parked here look again.
func (p *Partition) wakeFetches(w *wakeList) {
	p.changed()
	p.waitMu.Lock()
	defer p.waitMu.Unlock()
	if p.waiting == nil {
		return
	}
	for x := p.waiting.fetches.head; x != nil; x = x.next {
		w.add(x.fetch)
	}
}

// wakeFetchesNow is wakeFetches for a caller that holds no lock.
func (p *Partition) wakeFetchesNow() {
	wake := newWakeList()
	p.wakeFetches(wake)
	wake.run()
}

// wakeFetchesBelow wakes the fetches that wait at an offset below a new log start. Waking the others would have each of them look
// at all its partitions for nothing. The caller holds no lock.
func (p *Partition) wakeFetchesBelow(start int64) {
	p.changed()
	wake := newWakeList()
	p.waitMu.Lock()
	if p.waiting != nil {
		for x := p.waiting.fetches.head; x != nil; x = x.next {
			if x.offset < start {
				wake.add(x.fetch)
			}
		}
	}
	p.waitMu.Unlock()
	wake.run()
}

// failWaiters answers every entry that waits here with an error, and makes the fetches look again.
func (p *Partition) failWaiters(err error, w *wakeList) {
	p.wakeFetches(w)
	p.waitMu.Lock()
	defer p.waitMu.Unlock()
	if p.waiting == nil {
		return
	}
	for e := p.waiting.acks.head; e != nil; {
		next := e.waiter.next
		p.waiting.acks.remove(e)
		e.Err = err
		p.topic.failedProduce.Add(1)
		if e.waiter.owner.release() {
			w.appends = append(w.appends, e.waiter.owner)
		}
		e = next
	}
	p.dropEmptyLists()
}

// park adds an entry to those that wait for their acknowledgement. It returns an error if the leadership of the append has ended or the log
// is offline, because fail may have run already and would miss the entry.
func (p *Partition) park(e *AppendEntry) error {
	p.waitMu.Lock()
	defer p.waitMu.Unlock()
	switch r := p.currentRole(); {
	case r.moved:
		return errMoved
	case r.removed:
		return kafka.UnknownTopicOrPartition
	case !p.disk.Online():
		return p.disk.OfflineError()
	case !r.leading || r.leaderSince > e.waiter.epoch:
		return kafka.NotLeaderOrFollower
	}
	p.ensureWaitLists().acks.push(e)
	return nil
}

// watch puts a parked fetch on the list of those that wait for records.
func (p *Partition) watch(x *watcher) {
	p.waitMu.Lock()
	p.ensureWaitLists().fetches.push(x)
	p.waitMu.Unlock()
}

// ensureWaitLists returns the partition's lists, and creates them if needed. The caller holds waitMu.
func (p *Partition) ensureWaitLists() *waitLists {
	if p.waiting == nil {
		p.waiting = waitingPool.Get().(*waitLists)
		p.hasWaiters.Store(true)
	}
	return p.waiting
}

// dropEmptyLists returns the lists to their pool when no request waits. The caller holds waitMu.
func (p *Partition) dropEmptyLists() {
	if p.waiting != nil && p.waiting.empty() {
		waitingPool.Put(p.waiting)
		p.waiting = nil
		p.hasWaiters.Store(false)
	}
}
