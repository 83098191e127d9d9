package replica

import (
	"math"
	"slices"
	"sync/atomic"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// A replica whose log may be an older copy leads in doubt (replication/unverified_leader.go).

// unverifiedLeadership lasts from the election of an unproven replica until it takes an answer of another leader.
type unverifiedLeadership struct {
	// since is the leader epoch of that election.
	since int32
	// yield is guarded by the partition's mu. alone is true once MayAckAlone has been, and spares appends that lock.
	yield     replication.LeaderYield
	acksAlone atomic.Bool
	// dispute is guarded by the partition's mu.
	dispute replication.LeaderDispute
}

// updateVerification precedes a change of the role. A leader takes a replica into the ISR only with all committed records. The caller holds mu.
func (p *Partition) updateVerification(old, r *role) {
	self := p.dir.manager.nodeID
	switch {
	case !p.unverified.Load():
	case r.leading && !r.soleReplica() && p.unverifiedLeader.Load() == nil:
		p.unverifiedLeader.Store(&unverifiedLeadership{since: r.epoch})
	case r.leader != self && r.leader != kafka.NoNode && old.replicas != nil && !slices.Contains(old.isr, self) && slices.Contains(r.isr, self):
		p.unverified.Store(false)
		p.unverifiedLeader.Store(nil)
	}
}

// verifyAgainstLeader follows an answer that has agreed with the log, or cut it. A log that has records of the leader's epoch and reaches
// its watermark has all committed records. That proves a replica which has never left the ISR.
func (p follower) verifyAgainstLeader(epoch int32, agrees bool, high int64) {
	if !p.unverified.Load() {
		return
	}
	proven := agrees && p.log.LastEpoch() == epoch && p.log.EndOffset() >= high
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.role.Load().epoch == epoch {
		p.unverified.Store(!proven)
		p.unverifiedLeader.Store(nil)
	}
}

// damagedFrom checks the records from an offset on, before this follower asks to lead for their sake. Without it: 1. it objects, 2. the
// intact leader leaves the ISR and the ELR, 3. no replica can fetch past the damage, so the ISR never grows again.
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

// divergenceHint returns the doubt for a follower whose last epoch ends at an offset in this log.
func (x *partitionRead) divergenceHint(q replication.FetchRequest, end int64) replication.DivergenceHint {
	d, m := x.unverifiedLeader.Load(), x.dir.manager
	if d == nil || x.req.ReplicaID < 0 || x.readRole.linked() || m.hasPlantedBug(TrustsOwnLog) {
		return replication.NoHint
	}
	x.raiseDispute()
	_, electedWith := x.log.EndOffsetForEpoch(d.since - 1)
	if q.LastEpoch >= d.since || end != electedWith || q.End <= end || x.highWatermark.Load() > end || !x.readRole.electable(x.req.ReplicaID) {
		return replication.LeaderMayLack
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return d.yield.Offer(x.req.ReplicaID, m.now())
}

// raiseDispute follows a fetch that shows records which this leader lacks.
func (x *partitionRead) raiseDispute() {
	d, m := x.unverifiedLeader.Load(), x.dir.manager
	if d == nil || !x.readRole.electable(x.req.ReplicaID) {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	d.dispute.Raise(x.req.ReplicaID, m.now(), m.leaseTerm())
	x.changed() // consumers get no watermark from now on
}

// disputed reports whether a follower may be asking the controller to replace this leader.
func (p *Partition) disputed() bool {
	d := p.unverifiedLeader.Load()
	if d == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return d.dispute.Open(p.dir.manager.now(), p.dir.manager.leaseTerm())
}

// noteFollowerAgreed follows a fetch that has agreed with this leader's log. The caller holds mu.
func (p *Partition) noteFollowerAgreed(follower int32) {
	if d := p.unverifiedLeader.Load(); d != nil {
		d.yield.Agreed(follower)
		d.dispute.Agreed(follower)
	}
}

// mayAckAlone reports whether this leader may take records that it acknowledges without its followers.
func (p *Partition) mayAckAlone() bool {
	d := p.unverifiedLeader.Load()
	if d == nil || d.acksAlone.Load() {
		return true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	d.acksAlone.Store(d.yield.MayAckAlone(p.dir.manager.now()))
	return d.acksAlone.Load()
}
