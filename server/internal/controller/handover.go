package controller

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// A handover is a planned change of leader that loses no acknowledged record. A leader may have acknowledged records (acks=1) that
// its followers lack, so the controller does not simply replace a working leader. It requests a handover in its responses to the
// leader's heartbeats, and elects the successor when the leader confirms in AlterPartition that the ISR has all those records
// (replica/handover.go).

// handoverRequests are the handovers that the controller is requesting from leaders. They exist only in memory: a new controller
// starts without any, and the balancer and the preferred leader election request them again.
type handoverRequests struct {
	pending map[int32]map[kafka.TopicIDPartition]handover // by leader
}

type handover struct {
	leaderEpoch, successor int32
	expiresAt              time.Time
}

// handoverTTL is how long a handover that the controller itself initiates is repeated in heartbeat responses.
const handoverTTL = 30 * time.Second

// requestHandover requests that the leader of a partition hand it over to successor. It returns false if no handover is possible or
// needed, in which case the caller has to elect the successor itself.
func (v *view) requestHandover(at kafka.TopicIDPartition, p *metadata.Partition, successor int32) bool {
	return v.requestHandoverFor(handoverTTL, at, p, successor)
}

// requestHandoverFor is like requestHandover, but repeats the request for ttl instead of handoverTTL.
func (v *view) requestHandoverFor(ttl time.Duration, at kafka.TopicIDPartition, p *metadata.Partition, successor int32) bool {
	h := &v.balancer.handovers
	if p.Leader == kafka.NoNode || p.Leader == successor {
		return false
	}
	if h.pending[p.Leader] == nil {
		h.pending[p.Leader] = make(map[kafka.TopicIDPartition]handover)
	}
	h.pending[p.Leader][at] = handover{p.LeaderEpoch, successor, v.now.Add(ttl)}
	return true
}

// heartbeatWithHandovers handles a heartbeat, and adds two lists to the response: the partitions that the broker should hand over,
// and the brokers that report being unreachable, which it should probe. It also stores the object storage location that the broker
// reports.
func (v *view) heartbeatWithHandovers(r *wire.BrokerHeartbeatRequest) (decision, error) {
	decided, err := v.heartbeat(r)
	if response, ok := decided.response.(*wire.BrokerHeartbeatResponse); ok && response.ErrorCode == kafka.None {
		decided.records = append(decided.records, v.noteObjectStorage(r.ObjectStorage)...)
		response.HandOvers = v.pendingHandovers(r.BrokerID)
		response.Probe = v.sessions.toProbe()
	}
	return decided, err
}

// pendingHandovers returns the handovers that are requested from a leader, sorted by partition. It drops those that have completed,
// have expired or no longer apply.
func (v *view) pendingHandovers(leader int32) (pending []wire.BrokerHeartbeatResponseHandOvers) {
	all := &v.balancer.handovers
	for at, h := range all.pending[leader] {
		p := v.image.Partition(at.TopicID, at.Partition)
		if p == nil || p.Leader != leader || !slices.Contains(p.ISR, h.successor) || v.now.After(h.expiresAt) ||
			p.LeaderEpoch != h.leaderEpoch && preferred(p) != h.successor { // the end of a reassignment raises the epoch, too
			delete(all.pending[leader], at)
			continue
		}
		pending = append(pending, wire.BrokerHeartbeatResponseHandOvers{
			TopicID: at.TopicID, PartitionIndex: at.Partition, LeaderEpoch: p.LeaderEpoch, Successor: h.successor,
		})
	}
	slices.SortFunc(pending, func(a, b wire.BrokerHeartbeatResponseHandOvers) int {
		return cmp.Or(bytes.Compare(a.TopicID[:], b.TopicID[:]), cmp.Compare(a.PartitionIndex, b.PartitionIndex))
	})
	return pending
}

// awaitsHandover reports whether the completion of a reassignment must wait, because it would remove a working leader that will hand
// over by itself. The metadata shows the wait, as an ISR that contains the whole target of an unfinished reassignment, so it
// survives a controller failover. A change that sets the replicas or the leader explicitly does not wait.
func (c *partitionChange) awaitsHandover(to *assignment, isr []int32) bool {
	if c.assignment != nil || c.election == electPreferred || c.election == electSuccessor {
		return false
	}
	leaves := slices.Contains(to.removing, c.Leader) && slices.Contains(isr, c.Leader) && c.mayLead(c.Leader)
	return leaves && (c.leaderHandsOver || to.isComplete(c.ISR))
}
