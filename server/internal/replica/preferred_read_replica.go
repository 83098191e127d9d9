package replica

import (
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
)

// Consumers may fetch from a follower in their own rack instead of the leader (KIP-392). The leader names this preferred read replica
// in its response, and the consumer then fetches from it for a while. replica.selector.class turns this on.

// The supported values of replica.selector.class.
const (
	leaderSelector = "org.apache.kafka.common.replica.LeaderSelector"
	rackSelector   = "org.apache.kafka.common.replica.RackAwareReplicaSelector"
)

// preferredReadReplica returns the follower that a consumer should fetch from, or kafka.NoNode if it should stay with this leader.
// The follower is in sync, is in the consumer's rack, and has the offset. Of several such followers, the one with the most records is
// chosen.
func (p *Partition) preferredReadReplica(req *FetchRequest, r *role, offset int64) int32 {
	inRack := p.rackFilter(req, r, offset)
	if inRack == nil {
		return kafka.NoNode
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.leaderState == nil {
		return kafka.NoNode
	}
	return p.leaderState.FurthestFollower(offset, inRack)
}

// mayRedirect reports whether the result of preferredReadReplica depends on the positions of the followers, and so can change at any
// time.
func (p *Partition) mayRedirect(req *FetchRequest, r *role, offset int64) bool {
	inRack := p.rackFilter(req, r, offset)
	return inRack != nil && slices.ContainsFunc(r.isr, inRack)
}

// rackFilter returns a function that reports whether a broker is in the consumer's rack. It returns nil if this replica serves the
// consumer itself in any case.
func (p *Partition) rackFilter(req *FetchRequest, r *role, offset int64) func(node int32) bool {
	m := p.dir.manager
	if !m.broker.FromFollowers || req.Rack == "" || req.ReplicaID != consumerReplica || req.Version < 11 || !r.leading || r.soleReplica() {
		return nil
	}
	// If this broker has no lease from the controller, the followers probably have none either. They would then report no high
	// watermark to a consumer at the end of the log (lease.go).
	if !m.hasLease() {
		return nil
	}
	image := m.image.Load()
	inRack := func(node int32) bool {
		b := image.Broker(node)
		return b != nil && !b.Fenced && b.Rack != nil && *b.Rack == req.Rack
	}
	if inRack(m.nodeID) || offset < p.log.StartOffset() {
		return nil
	}
	return inRack
}
