package replica

import (
	"time"

	"github.com/millrace-io/millrace/server/internal/replication"
)

// A leader that no follower reaches resigns; replication/resign.go says when. That is a handover without step 2, in which the leader also
// leaves the ISR. The controller refuses that unless it hears the followers itself (controller/resign.go), and the ISR then shrinks as usual.
// After a resignation, the broker's heartbeats say that it is unreachable, so that the controller gives it no partition back, and asks the
// other brokers to probe it. Their probes end that state.

// resignInterval is the least time between two resignations of one replica. It keeps leadership from rotating when all brokers are sick.
const resignInterval = time.Minute

// resignIfUnreachable begins a resignation if one is due. It returns true while the ISR must not shrink. The caller holds mu.
func (p *Partition) resignIfUnreachable(now time.Duration) (holdISR bool) {
	m, r := p.dir.manager, p.role.Load()
	state, successor := p.leaderState.Resignation(now, m.lagLimits(), m.broker.SyncStallTimeout, m.isSilentSince)
	if state == replication.NoResignation {
		return false
	}
	if h := p.currentHandover(r, now); h != nil && h.offered {
		return h.mayBeAccepted.Load()
	}
	// Without a lease, the metadata may be too old to show that the followers are fenced. A leader on a full disk cannot wait for
	// one, because it may be unable to store any more metadata, so it relies on the controller's check of the followers.
	if !m.hasLease() && !p.dir.Full() || !p.isrHasAcknowledged() {
		return false
	}
	if state == replication.ResignationPending || now < p.nextResignation {
		return true
	}
	h := p.beginHandover(r.partitionEpoch, successor, now)
	if !p.isrHasAcknowledged() { // only now is the answer final
		p.abortHandover(h, now)
		return false
	}
	h.unreachable = true
	p.nextResignation = now + resignInterval
	for _, node := range r.isr {
		if node != m.nodeID {
			m.followers.update(node, func(b *followerBroker) { b.unreachable = true })
		}
	}
	return true
}

// isrHasAcknowledged reports whether the followers have all records that their producers will not send again. The caller holds mu.
func (p *Partition) isrHasAcknowledged() bool {
	p.waitMu.Lock() // waits for a collect that began before step 1
	end := p.ackedAlone.Load()
	p.waitMu.Unlock()
	return p.isrHas(end)
}

// noteAckedAlone raises ackedAlone.
func (p *Partition) noteAckedAlone(position int64) {
	for {
		old := p.ackedAlone.Load()
		if old >= position || p.ackedAlone.CompareAndSwap(old, position) {
			return
		}
	}
}

// Probe sends an empty fetch to each of the other brokers in a list, which tells them that this one reaches them. It does not wait.
func (m *Manager) Probe(nodes []int32) {
	for _, node := range nodes {
		if node != m.nodeID && m.canProbe() {
			m.proberFor(node).enqueue(nil)
		}
	}
}
