package replica

import (
	"slices"
	"time"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// What a leader does with its Lead: the rules are in package replication, and here they meet the partition and its log.

// now is a monotonic clock.
func (m *Manager) now() time.Duration {
	if c := m.crank; c != nil {
		return c.Now()
	}
	return time.Since(m.begun)
}

// wall is the wall clock.
func (m *Manager) wall() time.Time {
	if c := m.crank; c != nil {
		return c.Begun.Add(c.Now())
	}
	return time.Now()
}

// current reports whether a broker may be in an ISR, as far as the newest image says.
func (m *Manager) current(x replication.ISRMember) bool {
	b := m.image.Load().Broker(x.Node)
	return b != nil && b.Epoch == x.BrokerEpoch && !b.Fenced && !b.InControlledShutdown
}

// mayJoin is current for one partition, whose replica must lie in a directory that works.
func (p *Partition) mayJoin(x replication.ISRMember) bool {
	m := p.dir.manager
	if !m.current(x) {
		return false
	}
	image := m.image.Load()
	part := image.TopicByID(p.topic.id).Partition(p.index)
	if part == nil {
		return false
	}
	dir, known := part.Directory(x.Node)
	if dirs := image.Broker(x.Node).LogDirs; known && len(dirs) > 0 && !slices.Contains(dirs, dir) {
		return kafka.IsReservedDirectory(dir) && dir != kafka.LostDirectory // the follower will report its directory soon
	}
	return true
}

// resetLead creates, keeps or drops the partition's Lead for a new role. The caller holds mu.
func (p *Partition) resetLead(old, r *role) {
	m := p.dir.manager
	if !r.leading || r.alone() || p.log == nil {
		if p.lead != nil {
			p.lead = nil
			p.ackedAlone.Store(0)
			m.leads(p, false)
		}
		if m.broken(CutsAtHighWatermark) && !r.leading && old.epoch != r.epoch && p.log != nil {
			m.beside(func() { p.truncate(r.epoch, p.high.Load()) })
		}
		return
	}
	now := m.now()
	if p.lead == nil || old.epoch != r.epoch {
		p.lead = replication.NewLeaderState(m.nodeID, r.epoch, r.replicas, p.high.Load(), now)
		p.lead.RequireLogStart(p.log.StartOffset()) // an earlier leader may have acknowledged that deletion
		if m.broken(CountsCommittedISR) {
			p.lead.PlantCommittedOnly()
		}
		p.epochInLog.Store(-1)
		m.leads(p, true)
		queue := p.dir.QueueUrgent
		if old.replicas == nil { // the first role: a new topic may bring thousands
			queue = func(do func()) { p.dir.Queue(do) }
		}
		queue(func() { // do not wait for an append: followers ask, and existing records may become committed
			err := p.dir.RetryOnFDLimit(func() error { return p.beginEpoch(r) }) // an empty partition gets no other chance
			if err != nil && err != commitlog.ErrWriter {
				p.readFailed(err)
			}
			p.healIfFlawed()
		})
	}
	p.updateLead(r, now)
}

// updateLead passes the current role and settings to the Lead. The caller holds mu.
func (p *Partition) updateLead(r *role, now time.Duration) {
	s := p.topic.settings.Load()
	p.lead.ApplyState(&replication.PartitionState{
		PartitionEpoch: r.partitionEpoch, Replicas: r.replicas, ISR: r.isr, Recovering: r.recovering, MinISR: r.minISR(s),
		Durable: s.Durability == DurabilityDisk && !p.dir.manager.broken(CountsAppended),
	}, now)
	p.takeHigh()
	p.propose(now)
}

// takeHigh adopts the watermark of the Lead, and reports whether it has moved. The caller holds mu.
func (p *Partition) takeHigh() (moved bool) {
	p.lead.SetLocalOffset(p.position())
	high := p.lead.HighWatermark()
	if high <= p.high.Load() {
		return false
	}
	p.commit(high)
	return true
}

// beginEpoch notes in the log where the leader epoch of a role begins. A linked leader notes nothing: the epochs in its log are the source's.
func (p *Partition) beginEpoch(r *role) (err error) {
	var start int64
	if r.copies() {
		_, start = p.log.Bounds()
	} else if start, err = p.log.BeginEpoch(r.epoch); err != nil {
		return err
	}
	p.mu.Lock()
	moved := false
	if p.lead != nil && p.role.Load().epoch == r.epoch && !(r.copies() && p.lead.HasEpochStart()) {
		p.lead.SetEpochStart(start)
		moved = p.takeHigh()
		p.propose(p.dir.manager.now())
	}
	p.mu.Unlock()
	if moved {
		wake := newWakes()
		p.collect(wake)
		p.dir.manager.answer(wake)
	}
	return nil
}

// positionOf returns the position in a follower's fetch.
func positionOf(req *FetchRequest, it *FetchPartition) replication.FollowerPosition {
	return replication.FollowerPosition{
		Node: req.ReplicaID, BrokerEpoch: req.ReplicaEpoch, LogStart: max(it.LogStartOffset, 0),
		Appended: it.FetchOffset, Flushed: min(it.FlushedOffset, it.FetchOffset), MustFlush: it.MustFlush, DiskFull: hasNoSpace(req, it),
	}
}

// fetched records that position.
func (p *Partition) fetched(req *FetchRequest, it *FetchPartition, wake *wakes) error {
	m, f := p.dir.manager, positionOf(req, it)
	p.mu.Lock()
	if p.lead == nil {
		p.mu.Unlock()
		return kafka.NotLeaderOrFollower
	}
	if p.lead.IsIdle(f.Node) { // this request may be a late one, so the follower's session must report its position again
		p.changed()
	}
	now := m.now()
	err := p.lead.Fetched(f, p.log.EndOffset(), now)
	if p.lead.Stuck(f.Node) { // a fetch cannot say that the last response had a corrupt batch
		p.log.VerifyReadsAt(it.FetchOffset)
	}
	p.lead.AwaitJoins(now, p.mayJoin)
	moved := p.takeHigh()
	if err == nil {
		p.agreedInDoubt(f.Node)
		p.propose(now)
		p.settleDeletions()
	}
	p.mu.Unlock()
	if moved {
		p.collect(wake)
	}
	return err
}

// knowsHigh reports whether the watermark is that of this leadership: a new leader learns only from its followers what was
// committed before.
func (p *Partition) knowsHigh() bool {
	if p.role.Load().alone() {
		return true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lead != nil && p.lead.HighWatermarkKnown()
}
