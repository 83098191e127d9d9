package controller

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// A leader may have acknowledged records (acks=1) that its followers lack. So the controller does not take a partition from a
// leader that works. It asks the leader in the responses to its heartbeats, and elects the successor when the leader says in
// AlterPartition that the ISR has all those records (replica/handover.go). A broker of an earlier release cannot say that, and
// loses its partitions at once.

// handoverRequests are the requests to leaders. A new controller starts without any; the balancer and the preferred election ask again.
type handoverRequests struct {
	// unsupported are the brokers whose last heartbeat lacked hands_over.
	unsupported map[int32]bool
	pending     map[int32]map[kafka.TopicIDPartition]handover // by leader
}

type handover struct {
	leaderEpoch, successor int32
	expiresAt              time.Time
}

// handoverTTL is for how long a request of the controller's own is repeated.
const handoverTTL = 30 * time.Second

// requestHandover asks the leader of a partition to hand it over. It returns false if the caller has to elect the successor itself.
func (v *view) requestHandover(at kafka.TopicIDPartition, p *metadata.Partition, successor int32) bool {
	return v.requestHandoverFor(handoverTTL, at, p, successor)
}

// requestHandoverFor is requestHandover with the time for which the request is repeated.
func (v *view) requestHandoverFor(ttl time.Duration, at kafka.TopicIDPartition, p *metadata.Partition, successor int32) bool {
	h := &v.balancer.handovers
	if p.Leader == kafka.NoNode || p.Leader == successor || h.unsupported[p.Leader] {
		return false
	}
	if h.pending[p.Leader] == nil {
		h.pending[p.Leader] = make(map[kafka.TopicIDPartition]handover)
	}
	h.pending[p.Leader][at] = handover{p.LeaderEpoch, successor, v.now.Add(ttl)}
	return true
}

// heartbeatWithHandovers decides a heartbeat, and adds the open requests to the response.
func (v *view) heartbeatWithHandovers(r *wire.BrokerHeartbeatRequest) (decision, error) {
	decided, err := v.heartbeat(r)
	if response, ok := decided.response.(*wire.BrokerHeartbeatResponse); ok && response.ErrorCode == kafka.None {
		decided.records = append(decided.records, v.noteObjectStorage(r.ObjectStorage)...)
		v.balancer.handovers.unsupported[r.BrokerID] = !r.HandsOver
		response.HandOvers = v.pendingHandovers(r.BrokerID)
		response.Probe = v.sessions.toProbe()
	}
	return decided, err
}

// pendingHandovers returns the requests to a leader in a fixed order, and forgets those that are done or void.
func (v *view) pendingHandovers(leader int32) (open []wire.BrokerHeartbeatResponseHandOvers) {
	all := &v.balancer.handovers
	for at, h := range all.pending[leader] {
		p := v.image.Partition(at.TopicID, at.Partition)
		if p == nil || p.Leader != leader || !slices.Contains(p.ISR, h.successor) || v.now.After(h.expiresAt) || all.unsupported[leader] ||
			p.LeaderEpoch != h.leaderEpoch && preferred(p) != h.successor { // the end of a reassignment raises the epoch, too
			delete(all.pending[leader], at)
			continue
		}
		open = append(open, wire.BrokerHeartbeatResponseHandOvers{
			TopicID: at.TopicID, PartitionIndex: at.Partition, LeaderEpoch: p.LeaderEpoch, Successor: h.successor,
		})
	}
	slices.SortFunc(open, func(a, b wire.BrokerHeartbeatResponseHandOvers) int {
		return cmp.Or(bytes.Compare(a.TopicID[:], b.TopicID[:]), cmp.Compare(a.PartitionIndex, b.PartitionIndex))
	})
	return open
}

// awaitsHandover reports whether a reassignment that the ISR completes has to wait, because it removes a leader that works and will
// hand over by itself. The metadata shows that state, so it outlasts the controller. A client that names the replicas or the
// leader does not wait.
func (c *partitionChange) awaitsHandover(to *assignment, isr []int32) bool {
	if c.assignment != nil || c.election == electPreferred || c.election == electSuccessor {
		return false
	}
	leaves := slices.Contains(to.removing, c.Leader) && slices.Contains(isr, c.Leader) && c.mayLead(c.Leader)
	return leaves && (c.handsOver || to.isComplete(c.ISR))
}
