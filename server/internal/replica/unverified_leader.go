package replica

import (
	"math"
	"slices"
	"sync/atomic"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// A broker may start on a copy of its disk from the last seconds before a crash, and nothing on the disk reveals that. So after a
// start, each replica is "unverified" until it has been in sync with another leader. If it is elected before then, it cannot be sure
// that a follower's extra records were never acknowledged. It says so in each response with a diverging epoch, and the follower then
// either keeps a copy of the records or objects, which asks the controller for another leader. The rules are in
// replication/unverified_leader.go.

// unverifiedLeadership is the state of a leader that may lack committed records. Its broker has recently started, possibly on an
// older copy of its disk, and the replica was elected before it had been in sync with another leader. The state lasts until the
// replica applies a fetch response of another leader, or rejoins the ISR under one.
type unverifiedLeadership struct {
	// electedEpoch is the leader epoch in which the unverified replica was elected.
	electedEpoch int32
	// yield decides whether this leader gives way to a follower with a longer log. It is guarded by the partition's mu. acksAlone is
	// true once yield.MayAckWithoutFollowers has returned true, which saves later appends from taking that lock.
	yield     replication.LeaderYield
	acksAlone atomic.Bool
	// dispute has the followers that may be asking the controller to replace this leader, because it lacks their records. It is
	// guarded by the partition's mu.
	dispute replication.LeaderDispute
}

// updateVerification precedes a change of the role. If an unverified replica becomes the leader, it sets unverifiedLeader. If another
// leader has added the replica to the ISR, the replica is verified, because that requires all committed records. The caller holds mu.
func (p *Partition) updateVerification(old, r *role) {
	self := p.dir.manager.nodeID
	switch {
	case !p.unverified.Load():
	case r.leading && !r.soleReplica() && p.unverifiedLeader.Load() == nil:
		p.unverifiedLeader.Store(&unverifiedLeadership{electedEpoch: r.epoch})
	case r.leader != self && r.leader != kafka.NoNode && old.replicas != nil && !slices.Contains(old.isr, self) && slices.Contains(r.isr, self):
		p.unverified.Store(false)
		p.unverifiedLeader.Store(nil)
	}
}

// verifyAgainstLeader is called after a fetch response has matched the follower's log (logMatches is true), or has caused a
// truncation. It matters only for an unverified replica, one that is not known to have had all committed records since its broker
// started. A matching log that has records of the leader's epoch and reaches the leader's high watermark has all committed records.
// This is how a replica that never left the ISR becomes verified.
func (p follower) verifyAgainstLeader(epoch int32, logMatches bool, high int64) {
	if !p.unverified.Load() {
		return
	}
	proven := logMatches && p.log.LastEpoch() == epoch && p.log.EndOffset() >= high
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.role.Load().epoch == epoch {
		p.unverified.Store(!proven)
		p.unverifiedLeader.Store(nil)
	}
}

// damagedFrom reads the records from an offset on, and reports whether they are corrupt. A follower calls it before it objects to its
// leader for the sake of those records. That prevents this sequence: 1. the follower objects, 2. the intact leader leaves the ISR and
// the ELR, 3. no replica can fetch past the corruption, so the ISR never grows again.
func (p follower) damagedFrom(offset int64) bool {
	for {
		s, err := p.log.Read(offset, math.MaxInt32, math.MaxInt64, true)
		next := s.NextOffset
		s.Release()
		if err != nil || next <= offset {
			return kafka.CodeOf(err) == kafka.CorruptMessage && p.log.Damaged()
		}
		offset = next
	}
}

// divergenceHint returns what an unverified leader tells a diverging follower about its own log: that it may lack acknowledged
// records, or that it also yields to the follower. end is where the follower's last epoch ends in this log. Any other leader sends no
// hint.
func (x *partitionRead) divergenceHint(q replication.FetchRequest, end int64) replication.DivergenceHint {
	d, m := x.unverifiedLeader.Load(), x.dir.manager
	if d == nil || x.req.ReplicaID < 0 || x.readRole.linked() || m.hasPlantedBug(TrustsOwnLog) {
		return replication.NoHint
	}
	x.raiseDispute()
	_, electedWith, err := x.log.EndOffsetForEpoch(d.electedEpoch - 1)
	if x.readError(err) != nil {
		return replication.LeaderMayLack
	}
	if q.LastEpoch >= d.electedEpoch || end != electedWith || q.End <= end || x.highWatermark.Load() > end || !x.readRole.electable(x.req.ReplicaID) {
		return replication.LeaderMayLack
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return d.yield.Offer(x.req.ReplicaID, m.now())
}

// raiseDispute records that an electable follower has records which this unverified leader lacks, so that it may object to this
// leader.
func (x *partitionRead) raiseDispute() {
	d, m := x.unverifiedLeader.Load(), x.dir.manager
	if d == nil || !x.readRole.electable(x.req.ReplicaID) {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	d.dispute.Raise(x.req.ReplicaID, m.now(), m.leaseTerm())
	x.activateInFetchSessions() // from now on, empty responses to consumers have no high watermark
}

// disputed reports whether a follower may be asking the controller to replace this leader.
func (p *Partition) disputed() bool {
	d := p.unverifiedLeader.Load()
	if d == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return d.dispute.IsOpen(p.dir.manager.now(), p.dir.manager.leaseTerm())
}

// noteFollowerAgreed tells an unverified leader that a follower's log is a prefix of its own, so that this follower has no reason to
// object. The caller holds mu.
func (p *Partition) noteFollowerAgreed(follower int32) {
	if d := p.unverifiedLeader.Load(); d != nil {
		d.yield.Agreed(follower)
		d.dispute.Agreed(follower)
	}
}

// mayAckAlone reports whether this leader may accept records that it acknowledges without its followers. An unverified leader may not
// while it waits to be replaced by a follower with a longer log.
func (p *Partition) mayAckAlone() bool {
	d := p.unverifiedLeader.Load()
	if d == nil || d.acksAlone.Load() {
		return true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	d.acksAlone.Store(d.yield.MayAckWithoutFollowers(p.dir.manager.now()))
	return d.acksAlone.Load()
}
