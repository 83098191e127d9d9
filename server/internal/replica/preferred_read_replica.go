package replica

import (
	"slices"

	"github.com/millrace-io/millrace/kafka"
)

// Consumers may read from a follower that is nearer to them than the leader (KIP-392). The leader names it, and they fetch from it for a
// while. replica.selector.class turns this on.

// The classes of replica.selector.class.
const (
	leaderSelector = "org.apache.kafka.common.replica.LeaderSelector"
	rackSelector   = "org.apache.kafka.common.replica.RackAwareReplicaSelector"
)

// preferredReadReplica returns the follower that a consumer should read from, NoNode for this leader: one in sync, in the consumer's rack, that has
// the offset, and of several the one that has most.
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

// mayRedirect reports whether the answer of nearest depends on the positions of the followers.
func (p *Partition) mayRedirect(req *FetchRequest, r *role, offset int64) bool {
	inRack := p.rackFilter(req, r, offset)
	return inRack != nil && slices.ContainsFunc(r.isr, inRack)
}

// rackFilter returns a test for the brokers in the consumer's rack, or nil if this replica serves the consumer in any case.
func (p *Partition) rackFilter(req *FetchRequest, r *role, offset int64) func(node int32) bool {
	m := p.dir.manager
	if !m.broker.FromFollowers || req.Rack == "" || req.ReplicaID != consumerReplica || req.Version < 11 || !r.leading || r.soleReplica() {
		return nil
	}
	if !m.hasLease() { // then the followers probably have none either, and report no watermark at the end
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
