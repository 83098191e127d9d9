package replica

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// With acks=1 a leader acknowledges records that no other replica has yet. A new leader would lack them, so a planned change of
// the leader has three steps:
//
//  1. acks=1 begins to wait for the high watermark, as acks=all does. The leader notes where its log ends.
//  2. The followers in the ISR reach that offset.
//  3. The leader tells the controller so (AlterPartition with handed_over), and the controller elects the successor.
//
// A handover begins when the controller asks for it in the response to a heartbeat, when a reassignment waits only for the
// removal of the leader, when the leader's disk is full, or when no follower reaches the leader (resign.go).
// It belongs to one partition epoch: the controller refuses step 3 in any other.

// handover is the state of these steps. The partition's mu guards the fields that change, except for the atomic ones.
type handover struct {
	partitionEpoch int32
	successor      int32 // NoNode: any replica that stays
	// end is where the log ended in step 1, and flushed how much of it was on the disk.
	end, flushed int64
	// delaysAcks is true while acks=1 waits for the high watermark.
	delaysAcks atomic.Bool
	// offered is true once step 3 has begun, and asking while its request is under way. The controller may accept a request whose
	// response was lost, so only a response or a new partition epoch ends an offered handover.
	offered, inFlight bool
	// mayBeAccepted is true from each request of step 3 until a response shows that this replica still leads.
	mayBeAccepted atomic.Bool
	// stale is true once the controller has refused step 3 for its epochs. A leader on a full disk then asks to leave the ISR too, which
	// holds in any epoch. Without it: 1. another program keeps the disk full, and takes the reserves, 2. the partition changes, 3. the
	// broker cannot store that metadata, and repeats the old epoch for ever.
	stale bool
	// unreachable is true for a resignation.
	unreachable bool
	// until is when the leader stops waiting in step 2, repeats step 3, or may begin again after it has given up.
	until time.Duration
}

const (
	// handoverTimeout is how long step 2 may take, and how long acks=1 is left alone after it took longer.
	handoverTimeout = 5 * time.Second
	// handoverRetryBackoff is the pause before step 3 is repeated.
	handoverRetryBackoff = 500 * time.Millisecond
)

// acksEarly reports whether acks=1 may be answered before the high watermark has passed the records. A partition with one replica
// never does that, also while it moves: its records must be readable when they are acknowledged, and outlast a crash of the
// leader. The caller holds waitMu, so every waiting entry was appended before the end that a later handover notes.
func (p *Partition) acksEarly() bool {
	h := p.handover.Load() // before the role, which is then at least as new
	r := p.role.Load()
	m := p.dir.manager
	single := r.soleReplica() || r.replicationFactor() == 1 && !m.hasPlantedBug(AcksEarlyWhileMoving)
	leaves := m.shuttingDown.Load() || p.mayLeave(r)
	return r.leading && !single && !leaves && (h == nil || h.partitionEpoch < r.partitionEpoch || !h.delaysAcks.Load())
}

// awaitsLeaderRemoval reports whether a reassignment removes the leader, and every replica that stays is in sync.
func (r *role) awaitsLeaderRemoval() bool {
	if r.reassignment == nil || !slices.Contains(r.reassignment.Removing, r.leader) {
		return false
	}
	return !slices.ContainsFunc(r.replicas, func(id int32) bool {
		return !slices.Contains(r.reassignment.Removing, id) && !slices.Contains(r.isr, id)
	})
}

// currentHandover returns the handover of a role's partition epoch, or nil. One that was given up counts until its pause is over.
func (p *Partition) currentHandover(r *role, now time.Duration) *handover {
	h := p.handover.Load()
	if h != nil && (h.partitionEpoch < r.partitionEpoch || !h.delaysAcks.Load() && now >= h.until) {
		p.handover.Store(nil)
		return nil
	}
	return h
}

// beginHandover is step 1. The caller holds mu.
func (p *Partition) beginHandover(partitionEpoch, successor int32, now time.Duration) *handover {
	h := &handover{partitionEpoch: partitionEpoch, successor: successor, until: now + handoverTimeout}
	h.delaysAcks.Store(true)
	p.handover.Store(h)
	h.end, h.flushed = p.log.EndOffset(), p.log.Flushed()
	return h
}

// followersReached reports whether step 2 is done. A replica that takes the leader's place must also have on its disk what the
// leader has on its own, which is not implied in class cache. The caller holds mu.
func (p *Partition) followersReached(h *handover, r *role) bool {
	if r.awaitsLeaderRemoval() && !p.leaderState.FlushedBy(r.reassignment.Adding, min(h.flushed, p.log.EndOffset())) {
		return false
	}
	return p.isrHas(h.end)
}

// isrHas reports whether the ISR has the records before an offset. The high watermark does not say so while the ISR is too small.
// A linked leader may have cut its log since it noted the offset. The caller holds mu.
func (p *Partition) isrHas(offset int64) bool {
	return p.highWatermark.Load() >= offset || p.leaderState.ISRReached(min(offset, p.log.EndOffset()))
}

// stepHandover takes the next step of a handover, and begins one if a reassignment or a full disk calls for it. It returns true while
// the request of step 3 is under way, which no other change of the ISR may accompany. The caller holds mu, and the partition has a Lead.
func (p *Partition) stepHandover(now time.Duration) (inFlight bool) {
	m, r := p.dir.manager, p.role.Load()
	h := p.currentHandover(r, now)
	if h == nil && r.awaitsLeaderRemoval() {
		h = p.beginHandover(r.partitionEpoch, kafka.NoNode, now)
	}
	if successor, ok := p.leaderState.SuccessorIfFull(); h == nil && ok {
		h = p.beginHandover(r.partitionEpoch, successor, now)
	}
	switch {
	case h == nil || !h.delaysAcks.Load():
		return false
	case h.inFlight, h.offered && now < h.until:
	case !p.leaderState.Proposing() && (h.offered || h.unreachable || p.followersReached(h, r)):
		h.offered, h.inFlight = true, true
		h.mayBeAccepted.Store(true)
		p.changed()
		isr := r.isrMembers()
		leavesAsFull := h.stale && p.dir.Full() // this also applies to a resignation, which would repeat its old epochs for ever
		if h.unreachable || leavesAsFull {
			isr = slices.DeleteFunc(isr, func(x replication.ISRMember) bool { return x.Node == m.nodeID })
		}
		m.isrChanges.add(isrChange{partition: p, role: r, isr: isr, handover: h, resigns: h.unreachable && !leavesAsFull})
	case !h.offered && now >= h.until:
		p.abortHandover(h, now)
	}
	return h.inFlight
}

// abortHandover lets acks=1 be answered early again. The caller holds mu.
func (p *Partition) abortHandover(h *handover, now time.Duration) {
	h.delaysAcks.Store(false)
	h.until = now + handoverTimeout
	p.releaseDelayedAcks()
}

// releaseDelayedAcks answers the appends with acks=1 that need not wait any more.
func (p *Partition) releaseDelayedAcks() {
	p.dir.manager.spawn(func() {
		wake := newWakeList()
		p.collectReady(wake)
		wake.run()
	})
}

// handleHandoverResponse takes the controller's answer to step 3. The election of the successor arrives as an error, NEW_LEADER_ELECTED. No
// error means that the leader stays: a controller of an earlier release does not know the request.
func (p *Partition) handleHandoverResponse(h *handover, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.dir.manager.now()
	h.inFlight, h.until = false, now+handoverRetryBackoff
	switch kafka.CodeOf(err) {
	case kafka.None:
		h.mayBeAccepted.Store(false)
		p.abortHandover(h, now)
	case kafka.IneligibleReplica, kafka.InvalidRequest:
		h.mayBeAccepted.Store(false)
		if h.unreachable { // the ISR shrinks instead, and does not wait for the end of resignInterval if that fails at first
			p.abortHandover(h, now)
			p.nextResignation = 0
		}
	case kafka.InvalidUpdateVersion, kafka.FencedLeaderEpoch:
		h.stale = true
	}
}

// HandOver begins the handovers that the controller asks for. It does not wait. The controller repeats its request until the
// leader changes.
func (m *Manager) HandOver(requests []wire.BrokerHeartbeatResponseHandOvers) {
	for _, a := range requests {
		p, err := m.find("", a.TopicID, a.PartitionIndex)
		if err != nil {
			continue
		}
		p.mu.Lock()
		r, now := p.role.Load(), m.now()
		if p.leaderState != nil && r.epoch == a.LeaderEpoch && slices.Contains(r.isr, a.Successor) && p.currentHandover(r, now) == nil {
			p.beginHandover(r.partitionEpoch, a.Successor, now)
			p.proposeISRChange(now)
		}
		p.mu.Unlock()
	}
}

// HandOverAll takes step 1 for all partitions of a broker that is about to stop, whose controlled shutdown is step 3. The
// function that it returns reports whether step 2 is done, and the log directories have their last stamps.
func (m *Manager) HandOverAll() (reached func() bool) {
	m.shuttingDown.Store(true)
	ends := make(map[*Partition]int64)
	for p := range m.topics.replicas() {
		if r := p.currentRole(); r.leading && !r.soleReplica() && p.log != nil {
			p.mu.Lock()
			if ends[p] = p.log.EndOffset(); p.leaderState != nil {
				p.leaderState.BeginShutdown(ends[p])
			}
			p.mu.Unlock()
		}
	}
	stamped := m.raiseStamps()
	return func() bool {
		maps.DeleteFunc(ends, func(p *Partition, end int64) bool {
			p.mu.Lock()
			defer p.mu.Unlock()
			return p.leaderState == nil || p.isrHas(end)
		})
		return len(ends) == 0 && stamped()
	}
}
