package replica

import (
	"math"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/invariants"
)

// This file advances a leader's high watermark, and finds the waiting produce and fetch requests that can complete as a result.
// wait.go has the wait lists.

// visibility says up to which offset a reader may read.
type visibility uint8

const (
	visibleToHighWatermark visibility = iota // up to the high watermark
	visibleToLastStable                      // up to the last stable offset, for read_committed
	visibleToLogEnd                          // up to the log end offset, for followers and debugging consumers
	visibilities
)

// visibleEnd returns the offset after the last record that a reader with this visibility may read. With an error, that offset is only
// a lower bound.
func (p *Partition) visibleEnd(v visibility) (int64, error) {
	switch v {
	case visibleToLastStable:
		return p.log.LastStable(p.highWatermark.Load())
	case visibleToLogEnd:
		return p.log.EndOffset(), nil
	}
	return p.highWatermark.Load(), nil
}

// lastStable returns the last stable offset for a high watermark: every transaction before it has a committed marker. With an error,
// that offset is only a lower bound.
func (p *Partition) lastStable(high int64) (int64, error) {
	stable, err := p.log.LastStable(high)
	return stable, p.readError(err)
}

// countedEnd returns the offset up to which this replica's own log counts towards the high watermark. That is the log end offset if
// the records meet the topic's durability, as is usual with durability=cache, and otherwise the fsynced offset.
func (p *Partition) countedEnd() int64 {
	if end := p.log.EndOffset(); p.meetsDurability(end, p.log.Flushed()) {
		return end
	}
	return p.log.Flushed()
}

// meetsDurability reports whether the records before position are as safe on this replica as the topic's durability setting promises,
// if the log is fsynced up to the offset in the second argument. With durability=disk they must be fsynced. With durability=cache
// they need not be, with two exceptions. The append that reaches flush.messages waits for an fsync, as in Kafka; with
// flush.messages=1, every append does. And appends wait if the log still has records that it buffered in memory before durability was
// changed from disk.
func (p *Partition) meetsDurability(position, flushed int64) bool {
	s := p.topic.settings.Load()
	return flushed >= position ||
		s.Durability == DurabilityCache && position-flushed < s.log.FlushMessages && flushed >= p.log.BufferedEndOffset()
}

// raiseHighWatermark advances a leader's high watermark as far as possible. With followers, replication.LeaderState decides how far.
// A sole replica commits what it has, provided that min.insync.replicas allows it (strict min ISR, KIP-966). It does so under mu,
// because with a stale role it could commit records that a newly added replica lacks, although that replica may be in the ISR by now.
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

// onLogAdvanced is called after the log was appended to or fsynced. A leader raises its high watermark, and a follower reports its new
// offsets with the next fetch. The requests that can now complete are added to w.
func (p *Partition) onLogAdvanced(w *wakeList) {
	if p.log == nil {
		return
	}
	// If this replica is a follower, tell its fetcher that there is a new position to report.
	p.following.Flushed()
	p.raiseHighWatermark()
	p.collectReady(w)
}

// collectReady finds the waiting requests that the partition's current offsets satisfy, and adds them to w. It removes such appends
// from the wait list; fetches stay on it until they complete.
func (p *Partition) collectReady(w *wakeList) {
	// Only the simulator plants the bug MissesRecords: fetch sessions keep skipping a partition that has changed.
	if !p.dir.manager.hasPlantedBug(MissesRecords) {
		p.activateInFetchSessions()
	}
	if !p.hasWaiters.Load() {
		return
	}
	r := p.currentRole()
	// Below min.insync.replicas, committed records are on fewer replicas than acks=all promises.
	underMinISR := r.underMinISR(p.topic.settings.Load())
	p.waitMu.Lock()
	defer p.waitMu.Unlock()
	if p.waiting == nil {
		return
	}
	high := p.highWatermark.Load()
	p.collectAppends(w, high, underMinISR)
	p.collectFetches(w, high)
	p.dropEmptyLists()
}

// collectAppends is the part of collectReady for produce requests. The caller holds waitMu.
func (p *Partition) collectAppends(w *wakeList, high int64, underMinISR bool) {
	flushed, early := p.log.Flushed(), p.mayAckBeforeHighWatermark()
	for e := range p.waiting.allAcks.takeWhile(func(position int64) bool { return high >= position }) {
		if underMinISR {
			e.Err = kafka.NotEnoughReplicasAfterAppend
			p.topic.failedProduce.Add(1)
		}
		w.release(e)
	}
	durable := func(position int64) bool { return high >= position || early && p.meetsDurability(position, flushed) }
	for e := range p.waiting.leaderAcks.takeWhile(durable) {
		if high < e.waiter.position {
			p.noteAckedWithoutISR(e.waiter.position)
		}
		w.release(e)
	}
}

// collectFetches is the part of collectReady for fetches. The caller holds waitMu.
func (p *Partition) collectFetches(w *wakeList, high int64) {
	for view := range visibilities {
		queue := &p.waiting.fetches[view]
		if queue.head == nil {
			continue
		}
		for x := range queue.below(max(p.wakeLimit(view, high), p.log.StartOffset())) {
			if !x.awaitsRemote.Load() {
				w.add(x.fetch)
			}
		}
	}
}

// wakeLimit returns the offset below which a fetch may have something to read. Unlike visibleEnd, it opens no file, because the caller
// holds waitMu.
func (p *Partition) wakeLimit(view visibility, high int64) int64 {
	switch {
	case view == visibleToLogEnd:
		return p.log.EndOffset()
	case view == visibleToHighWatermark, !p.log.Hot(): // a fetch that the high watermark has passed opens the log's files itself
		return high
	}
	stable, err := p.log.LastStableNow(high)
	if err != nil {
		return math.MaxInt64 // the fetch finds the last stable offset itself, and reports the error or waits for a file descriptor
	}
	return stable
}

// wakeFetches adds every fetch that waits on this partition to w, so that each checks again whether it can complete.
func (p *Partition) wakeFetches(w *wakeList) {
	p.activateInFetchSessions()
	p.waitMu.Lock()
	defer p.waitMu.Unlock()
	if p.waiting == nil {
		return
	}
	for x := range p.waiting.watchers {
		w.add(x.fetch)
	}
}

// wakeFetchesNow checks every fetch that waits on this partition at once. The caller must hold no lock.
func (p *Partition) wakeFetchesNow() {
	wake := newWakeList()
	p.wakeFetches(wake)
	wake.run()
}

// wakeFetchesBelow wakes the fetches that wait at an offset below a new log start offset. Waking the others would make each of them
// check all its partitions for nothing. The caller must hold no lock.
func (p *Partition) wakeFetchesBelow(start int64) {
	p.activateInFetchSessions()
	wake := newWakeList()
	p.waitMu.Lock()
	if p.waiting != nil {
		for view := range visibilities {
			for x := range p.waiting.fetches[view].below(start) {
				wake.add(x.fetch)
			}
		}
	}
	p.waitMu.Unlock()
	wake.run()
}

// failWaiters fails every append that waits on this partition with an error, and makes the waiting fetches check again. It adds both
// to w.
func (p *Partition) failWaiters(err error, w *wakeList) {
	p.wakeFetches(w)
	p.waitMu.Lock()
	defer p.waitMu.Unlock()
	if p.waiting == nil {
		return
	}
	for _, queue := range []*ackQueue{&p.waiting.allAcks, &p.waiting.leaderAcks} {
		for e := range queue.takeWhile(func(int64) bool { return true }) {
			e.Err = err
			p.topic.failedProduce.Add(1)
			w.release(e)
		}
	}
	p.dropEmptyLists()
}

// park adds an entry to the list of those that wait for their acknowledgement. It returns an error if the leadership of the append
// has ended or the log is offline, because failWaiters may have run already and would then miss the entry.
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
	if lists := p.ensureWaitLists(); e.waiter.committed {
		lists.allAcks.push(e)
	} else {
		lists.leaderAcks.push(e)
	}
	return nil
}

// watch adds a fetch to the partition's list of those that wait for records.
func (p *Partition) watch(x *watcher) {
	p.waitMu.Lock()
	p.ensureWaitLists().fetches[x.view].push(x)
	p.waitMu.Unlock()
}

// ensureWaitLists returns the partition's wait lists, and creates them if needed. The caller holds waitMu.
func (p *Partition) ensureWaitLists() *waitLists {
	if p.waiting == nil {
		p.waiting = waitingPool.Get().(*waitLists)
		p.hasWaiters.Store(true)
	}
	return p.waiting
}

// dropEmptyLists returns the wait lists to their pool when no request waits. The caller holds waitMu.
func (p *Partition) dropEmptyLists() {
	if p.waiting != nil && p.waiting.empty() {
		waitingPool.Put(p.waiting)
		p.waiting = nil
		p.hasWaiters.Store(false)
	}
}
