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
	if c := m.simulation; c != nil {
		return c.Now()
	}
	return time.Since(m.clockOrigin)
}

// wall is the wall clock.
func (m *Manager) wall() time.Time {
	if c := m.simulation; c != nil {
		return c.Begun.Add(c.Now())
	}
	return time.Now()
}

// isEligibleBroker reports whether a broker may be in an ISR, as far as the newest image says.
func (m *Manager) isEligibleBroker(x replication.ISRMember) bool {
	b := m.image.Load().Broker(x.Node)
	return b != nil && b.Epoch == x.BrokerEpoch && !b.Fenced && !b.InControlledShutdown
}

// mayJoinISR is current for one partition, whose replica must lie in a directory that works.
func (p *Partition) mayJoinISR(x replication.ISRMember) bool {
	m := p.dir.manager
	if !m.isEligibleBroker(x) {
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

// resetLeaderState creates, keeps or drops the partition's Lead for a new role. The caller holds mu.
func (p *Partition) resetLeaderState(old, r *role) {
	m := p.dir.manager
	if !r.leading || r.soleReplica() || p.log == nil {
		if p.leaderState != nil {
			p.leaderState = nil
			p.ackedAlone.Store(0)
			m.trackLeader(p, false)
		}
		if m.hasPlantedBug(TruncatesAtHighWatermark) && !r.leading && old.epoch != r.epoch && p.log != nil {
			m.runAsync(func() { p.truncate(r.epoch, p.highWatermark.Load()) })
		}
		return
	}
	now := m.now()
	if p.leaderState == nil || old.epoch != r.epoch {
		p.leaderState = replication.NewLeaderState(m.nodeID, r.epoch, r.replicas, p.highWatermark.Load(), now)
		p.leaderState.RequireLogStart(p.log.StartOffset()) // an earlier leader may have acknowledged that deletion
		if m.hasPlantedBug(CountsCommittedISR) {
			p.leaderState.PlantCommittedOnly()
		}
		p.epochInLog.Store(-1)
		m.trackLeader(p, true)
		queue := p.dir.QueueUrgent
		if old.replicas == nil { // the first role: a new topic may bring thousands
			queue = func(do func()) { p.dir.Queue(do) }
		}
		queue(func() { // do not wait for an append: followers ask, and existing records may become committed
			err := p.dir.RetryOnFDLimit(func() error { return p.beginEpoch(r) }) // an empty partition gets no other chance
			if err != nil && err != commitlog.ErrWriter {
				p.readFailed(err)
			}
			p.repairIfCorrupt()
		})
	}
	p.updateLeaderState(r, now)
}

// updateLeaderState passes the current role and settings to the Lead. The caller holds mu.
func (p *Partition) updateLeaderState(r *role, now time.Duration) {
	s := p.topic.settings.Load()
	p.leaderState.ApplyState(&replication.PartitionState{
		PartitionEpoch: r.partitionEpoch, Replicas: r.replicas, ISR: r.isr, Recovering: r.recovering, MinISR: r.minISR(s),
		Durable: s.Durability == DurabilityDisk && !p.dir.manager.hasPlantedBug(CountsAppended),
	}, now)
	p.adoptHighWatermark()
	p.proposeISRChange(now)
}

// adoptHighWatermark adopts the watermark of the Lead, and reports whether it has moved. The caller holds mu.
func (p *Partition) adoptHighWatermark() (moved bool) {
	p.leaderState.SetLocalOffset(p.countedEnd())
	high := p.leaderState.HighWatermark()
	if high <= p.highWatermark.Load() {
		return false
	}
	p.commit(high)
	return true
}

// beginEpoch notes in the log where the leader epoch of a role begins. A linked leader notes nothing: the epochs in its log are the source's.
func (p *Partition) beginEpoch(r *role) (err error) {
	var start int64
	if r.copiesSource() {
		_, start = p.log.Bounds()
	} else if start, err = p.log.BeginEpoch(r.epoch); err != nil {
		return err
	}
	p.mu.Lock()
	moved := false
	if p.leaderState != nil && p.role.Load().epoch == r.epoch && !(r.copiesSource() && p.leaderState.HasEpochStart()) {
		p.leaderState.SetEpochStart(start)
		moved = p.adoptHighWatermark()
		p.proposeISRChange(p.dir.manager.now())
	}
	p.mu.Unlock()
	if moved {
		wake := newWakeList()
		p.collectReady(wake)
		p.dir.manager.completeAsync(wake)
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

// recordFollowerFetch records that position.
func (p *Partition) recordFollowerFetch(req *FetchRequest, it *FetchPartition, wake *wakeList) error {
	m, f := p.dir.manager, positionOf(req, it)
	p.mu.Lock()
	if p.leaderState == nil {
		p.mu.Unlock()
		return kafka.NotLeaderOrFollower
	}
	if p.leaderState.IsIdle(f.Node) { // this request may be a late one, so the follower's session must report its position again
		p.changed()
	}
	now := m.now()
	err := p.leaderState.Fetched(f, p.log.EndOffset(), now)
	if p.leaderState.Stuck(f.Node) { // a fetch cannot say that the last response had a corrupt batch
		p.log.VerifyReadsAt(it.FetchOffset)
	}
	p.leaderState.AwaitJoins(now, p.mayJoinISR)
	moved := p.adoptHighWatermark()
	if err == nil {
		p.noteFollowerAgreed(f.Node)
		p.proposeISRChange(now)
		p.completeDeletions()
	}
	p.mu.Unlock()
	if moved {
		p.collectReady(wake)
	}
	return err
}

// highWatermarkKnown reports whether the watermark is that of this leadership: a new leader learns only from its followers what was
// committed before.
func (p *Partition) highWatermarkKnown() bool {
	if p.role.Load().soleReplica() {
		return true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.leaderState != nil && p.leaderState.HighWatermarkKnown()
}
