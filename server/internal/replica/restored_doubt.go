package replica

import (
	"math"
	"slices"
	"sync/atomic"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// A replica whose log may be an older copy leads in doubt (replication/unverified_leader.go).

// doubt lasts from the election of an unproven replica until it takes an answer of another leader.
type doubt struct {
	// since is the leader epoch of that election.
	since int32
	// yield is guarded by the partition's mu. alone is true once MayAckAlone has been, and spares appends that lock.
	yield replication.LeaderYield
	alone atomic.Bool
	// dispute is guarded by the partition's mu.
	dispute replication.LeaderDispute
}

// roleInDoubt precedes a change of the role. A leader takes a replica into the ISR only with all committed records. The caller holds mu.
func (p *Partition) roleInDoubt(old, r *role) {
	self := p.dir.manager.nodeID
	switch {
	case !p.unproven.Load():
	case r.leading && !r.alone() && p.doubt.Load() == nil:
		p.doubt.Store(&doubt{since: r.epoch})
	case r.leader != self && r.leader != kafka.NoNode && old.replicas != nil && !slices.Contains(old.isr, self) && slices.Contains(r.isr, self):
		p.unproven.Store(false)
		p.doubt.Store(nil)
	}
}

// followInDoubt follows an answer that has agreed with the log, or cut it. A log that has records of the leader's epoch and reaches
// its watermark has all committed records. That proves a replica which has never left the ISR.
func (p follower) followInDoubt(epoch int32, agrees bool, high int64) {
	if !p.unproven.Load() {
		return
	}
	proven := agrees && p.log.LastEpoch() == epoch && p.log.EndOffset() >= high
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.role.Load().epoch == epoch {
		p.unproven.Store(!proven)
		p.doubt.Store(nil)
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

// doubtFor returns the doubt for a follower whose last epoch ends at an offset in this log.
func (x *reading) doubtFor(q replication.FetchRequest, end int64) replication.DivergenceHint {
	d, m := x.doubt.Load(), x.dir.manager
	if d == nil || x.req.ReplicaID < 0 || x.as.linked() || m.broken(TrustsOwnLog) {
		return replication.NoHint
	}
	x.raiseDispute()
	_, electedWith := x.log.EndOffsetForEpoch(d.since - 1)
	if q.LastEpoch >= d.since || end != electedWith || q.End <= end || x.high.Load() > end || !x.as.electable(x.req.ReplicaID) {
		return replication.LeaderMayLack
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return d.yield.Offer(x.req.ReplicaID, m.now())
}

// raiseDispute follows a fetch that shows records which this leader lacks.
func (x *reading) raiseDispute() {
	d, m := x.doubt.Load(), x.dir.manager
	if d == nil || !x.as.electable(x.req.ReplicaID) {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	d.dispute.Raise(x.req.ReplicaID, m.now(), m.leaseTerm())
	x.changed() // consumers get no watermark from now on
}

// disputed reports whether a follower may be asking the controller to replace this leader.
func (p *Partition) disputed() bool {
	d := p.doubt.Load()
	if d == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return d.dispute.Open(p.dir.manager.now(), p.dir.manager.leaseTerm())
}

// agreedInDoubt follows a fetch that has agreed with this leader's log. The caller holds mu.
func (p *Partition) agreedInDoubt(follower int32) {
	if d := p.doubt.Load(); d != nil {
		d.yield.Agreed(follower)
		d.dispute.Agreed(follower)
	}
}

// mayActAlone reports whether this leader may take records that it acknowledges without its followers.
func (p *Partition) mayActAlone() bool {
	d := p.doubt.Load()
	if d == nil || d.alone.Load() {
		return true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	d.alone.Store(d.yield.MayAckAlone(p.dir.manager.now()))
	return d.alone.Load()
}
