package replica

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// With acks=1, a leader acknowledges records that no other replica has yet, and a new leader would lack them. To avoid that loss, a
// planned change of the leader is a "handover" in three steps:
//
//  1. acks=1 begins to wait for the high watermark, as acks=all does. The leader notes where its log ends.
//  2. The followers in the ISR reach that offset.
//  3. The leader tells the controller so (AlterPartition with handed_over), and the controller elects the successor.
//
// A handover begins when the controller asks for it in the response to a heartbeat, when a reassignment waits only for the
// removal of the leader, when the leader's disk is full, or when no follower reaches the leader (resign.go).
// It belongs to one partition epoch: the controller refuses step 3 in any other.

// handover is the state of one leadership handover; its steps are listed above. The partition's mu guards the fields that change,
// except for the atomic ones.
type handover struct {
	partitionEpoch int32
	successor      int32 // the next leader; with kafka.NoNode, any replica that the reassignment keeps
	// end is the log end offset when the handover began, and flushed is the offset up to which the log was fsynced then.
	end, flushed int64
	// delaysAcks is true while acks=1 waits for the high watermark. It becomes false when the handover is aborted.
	delaysAcks atomic.Bool
	// electionRequested is true once the AlterPartition request that asks for the election of the successor has been queued, and
	// inFlight is true until its result arrives. The controller may accept a request whose response is lost, so only a response or a
	// new partition epoch ends a handover after that request.
	electionRequested, inFlight bool
	// mayBeAccepted is true from each AlterPartition request for the election of the successor until a response shows that this
	// replica is still the leader.
	mayBeAccepted atomic.Bool
	// refusedAsStale is true once the controller has refused the handover because the request's epochs are outdated. A leader on a full
	// disk then also asks to leave the ISR, which the controller accepts in any epoch. That prevents this sequence: 1. another program
	// keeps the disk full and uses up the reserved space, 2. the partition changes, 3. the broker cannot store the new metadata, and
	// repeats its request with the old epoch forever.
	refusedAsStale bool
	// isResignation is true if the leader resigns because no follower reaches it (resign.go).
	isResignation bool
	// retryUntil is when the leader stops repeating a resignation that the controller answers with REPLICA_NOT_AVAILABLE. It is 0
	// before the first such response. Without it: 1. a follower's heartbeats stay too rare for the controller, but keep its session
	// alive, 2. the leader keeps its ISR and asks forever, 3. writes with acks=1 wait forever.
	retryUntil time.Duration
	// deadline is the time of the leader's next action. While the followers are catching up, that action is to abort the handover.
	// After the request to the controller, it is to repeat the request. After an abort, no new handover begins before this time.
	deadline time.Duration
}

const (
	// handoverTimeout is how long the followers may take to catch up before the leader aborts a handover. After an aborted handover,
	// it is also how long acks=1 works normally before the next attempt.
	handoverTimeout = 5 * time.Second
	// handoverRetryBackoff is the pause before the AlterPartition request of a handover is repeated.
	handoverRetryBackoff = 500 * time.Millisecond
)

// mayAckBeforeHighWatermark reports whether acks=1 may be acknowledged before the high watermark has passed the records. That is not
// allowed while the leadership is about to end: during a handover, a shutdown, or an operator's re-replication of this replica
// (recopy.go). A partition with replication factor 1 never does it, even during a reassignment: its records must be readable when they
// are acknowledged, and must survive a crash of the leader.
//
// The caller holds waitMu, so every waiting entry was appended before the log end offset that a later handover records.
func (p *Partition) mayAckBeforeHighWatermark() bool {
	h := p.handover.Load() // load this before the role, so that the role is at least as new
	r := p.role.Load()
	m := p.dir.manager
	// Only the simulator plants the bug AcksEarlyWhileMoving: acks=1 does not wait while the only replica is reassigned.
	single := r.soleReplica() || r.replicationFactor() == 1 && !m.hasPlantedBug(AcksEarlyWhileMoving)
	leaves := m.shuttingDown.Load() || p.mayLeaveISR(r)
	return r.leading && !single && !leaves && (h == nil || h.partitionEpoch < r.partitionEpoch || !h.delaysAcks.Load())
}

// awaitsLeaderRemoval reports whether a reassignment only has to remove the leader: every replica that it keeps is in sync.
func (r *role) awaitsLeaderRemoval() bool {
	if r.reassignment == nil || !slices.Contains(r.reassignment.Removing, r.leader) {
		return false
	}
	return !slices.ContainsFunc(r.replicas, func(id int32) bool {
		return !slices.Contains(r.reassignment.Removing, id) && !slices.Contains(r.isr, id)
	})
}

// currentHandover returns the handover of a role's partition epoch, or nil. It still returns an aborted handover until the pause
// after the abort is over, so that no new one begins.
func (p *Partition) currentHandover(r *role, now time.Duration) *handover {
	h := p.handover.Load()
	if h != nil && (h.partitionEpoch < r.partitionEpoch || !h.delaysAcks.Load() && now >= h.deadline) {
		p.handover.Store(nil)
		return nil
	}
	return h
}

// beginHandover is step 1 of a handover, a planned change of the leader: it makes acks=1 wait for the high watermark, and records the
// log end offset. The caller holds mu.
func (p *Partition) beginHandover(partitionEpoch, successor int32, now time.Duration) *handover {
	h := &handover{partitionEpoch: partitionEpoch, successor: successor, deadline: now + handoverTimeout}
	h.delaysAcks.Store(true)
	p.handover.Store(h)
	h.end, h.flushed = p.log.EndOffset(), p.log.Flushed()
	return h
}

// followersReached reports whether the followers have caught up, which is step 2 of a handover (a planned change of the leader). If a
// reassignment removes the leader, the replicas that it adds must also have fsynced what the leader has fsynced, which catching up
// does not imply with durability=cache. The caller holds mu.
func (p *Partition) followersReached(h *handover, r *role) bool {
	if r.awaitsLeaderRemoval() && !p.leaderState.FlushedBy(r.reassignment.Adding, min(h.flushed, p.log.EndOffset())) {
		return false
	}
	return p.isrHasRecordsBefore(h.end)
}

// isrHasRecordsBefore reports whether all in-sync replicas have the records before an offset. The high watermark alone cannot tell,
// because it does not advance while the ISR is below min.insync.replicas. The offset is limited to the log end offset, because the
// leader of a linked partition may have truncated its log since. The caller holds mu.
func (p *Partition) isrHasRecordsBefore(offset int64) bool {
	return p.highWatermark.Load() >= offset || p.leaderState.ISRReached(min(offset, p.log.EndOffset()))
}

// stepHandover takes the next step of a handover (a planned change of the leader), and begins one if a reassignment or a full disk
// requires it. It returns true while the handover's AlterPartition request is in flight, during which no other ISR change may be
// sent. The caller holds mu, and leaderState is not nil.
func (p *Partition) stepHandover(now time.Duration) (inFlight bool) {
	m, r := p.dir.manager, p.role.Load()
	h := p.currentHandover(r, now)
	if h == nil && r.awaitsLeaderRemoval() {
		h = p.beginHandover(r.partitionEpoch, kafka.NoNode, now)
	}
	if successor, ok := p.leaderState.SuccessorIfDiskFull(); h == nil && ok {
		h = p.beginHandover(r.partitionEpoch, successor, now)
	}
	switch {
	case h == nil || !h.delaysAcks.Load():
		return false
	case h.inFlight, h.electionRequested && now < h.deadline:
	case !p.leaderState.HasPendingISRChange() && (h.electionRequested || h.isResignation || p.followersReached(h, r)):
		h.electionRequested, h.inFlight = true, true
		h.mayBeAccepted.Store(true)
		p.activateInFetchSessions()
		isr := r.isrMembers()
		leavesAsFull := h.refusedAsStale && p.dir.Full() // also for a resignation, which would otherwise repeat its old epochs forever
		if h.isResignation || leavesAsFull {
			isr = slices.DeleteFunc(isr, func(x replication.ISRMember) bool { return x.Node == m.nodeID })
		}
		m.isrChanges.add(isrChange{partition: p, role: r, isr: isr, handover: h, resigns: h.isResignation && !leavesAsFull})
	case !h.electionRequested && now >= h.deadline:
		p.abortHandover(h, now)
	}
	return h.inFlight
}

// abortHandover ends the delay of acks=1, and keeps a new handover from beginning for handoverTimeout. The caller holds mu.
func (p *Partition) abortHandover(h *handover, now time.Duration) {
	h.delaysAcks.Store(false)
	h.deadline = now + handoverTimeout
	p.releaseDelayedAcks()
}

// releaseDelayedAcks completes, on another goroutine, the appends with acks=1 that no longer have to wait for the high watermark.
func (p *Partition) releaseDelayedAcks() {
	p.dir.manager.spawn(func() {
		wake := newWakeList()
		p.collectReady(wake)
		wake.run()
	})
}

// handleHandoverResponse handles the controller's result for the AlterPartition request of a handover. The election of the successor
// is reported as the error NEW_LEADER_ELECTED. No error means that the leader stays, because the successor is not in the ISR that
// the request names.
func (p *Partition) handleHandoverResponse(h *handover, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.dir.manager.now()
	h.inFlight, h.deadline = false, now+handoverRetryBackoff
	switch kafka.CodeOf(err) {
	case kafka.None:
		h.mayBeAccepted.Store(false)
		p.abortHandover(h, now)
	case kafka.ReplicaNotAvailable:
		if h.isResignation && p.retriesResignation(h, now) {
			return
		}
		fallthrough
	case kafka.IneligibleReplica, kafka.InvalidRequest:
		h.mayBeAccepted.Store(false)
		// The resignation was refused, so the ISR shrinks instead. If that fails at first, the next attempt must not have to wait
		// for the end of resignInterval.
		if h.isResignation {
			p.abortHandover(h, now)
			p.nextResignation = 0
		}
	case kafka.InvalidUpdateVersion, kafka.FencedLeaderEpoch:
		h.refusedAsStale = true
	}
}

// HandOver begins the leadership handovers that the controller requests in a heartbeat response. It does not wait. The controller
// repeats its request until the leader changes.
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

// HandOverAll prepares the controlled shutdown of this broker, in which the controller moves all its leaderships without a request
// for each partition. From now on, acks=1 waits for the high watermark in all partitions. The returned function reports whether the
// followers have caught up, and the log directories have written their final stamps, the timestamps by which the controller
// recognizes an older copy of a directory (raiseStamps).
func (m *Manager) HandOverAll() (reached func() bool) {
	m.shuttingDown.Store(true)
	endOffsets := make(map[*Partition]int64)
	for p := range m.topics.replicas() {
		if r := p.currentRole(); r.leading && !r.soleReplica() && p.log != nil {
			p.mu.Lock()
			if endOffsets[p] = p.log.EndOffset(); p.leaderState != nil {
				p.leaderState.BeginShutdown(endOffsets[p])
			}
			p.mu.Unlock()
		}
	}
	stampsWritten := m.raiseStamps()
	return func() bool {
		maps.DeleteFunc(endOffsets, func(p *Partition, end int64) bool {
			p.mu.Lock()
			defer p.mu.Unlock()
			return p.leaderState == nil || p.isrHasRecordsBefore(end)
		})
		return len(endOffsets) == 0 && stampsWritten()
	}
}
