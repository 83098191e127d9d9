package replica

import (
	"context"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/replica/linklead"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// This file sends AlterPartition requests, with which a leader asks the controller to change the ISR (KIP-497). The changes of all
// partitions are batched. Leadership handovers (handover.go) and the leaders of linked partitions use the same request.

// isrChange is the entry of one partition in an AlterPartition request.
type isrChange struct {
	partition *Partition
	role      *role
	isr       []replication.ISRMember
	// link is set if the leader of a linked partition asks for a change of the link's state. isr is then the unchanged ISR.
	link linklead.Request
	// handover is set if the leader asks the controller to move the leadership to another replica.
	handover *handover
	// resigns is true if the controller must treat the handover as a resignation, by a leader that no follower reaches (resign.go). A
	// resignation needs the current epochs.
	resigns bool
	// memberChanges lists the followers that join or leave the ISR. It is used only for logging.
	memberChanges []isrMemberChange
}

// alterPartitionTimeout is the timeout of one AlterPartition request. After a timeout, the outcome is unknown.
const alterPartitionTimeout = 5 * time.Second

// proposeISRChange queues an AlterPartition request if the ISR must shrink or expand, or if the leader must ask the controller to
// elect another replica (a handover or a resignation). The caller holds the partition's mu, and leaderState is not nil.
func (p *Partition) proposeISRChange(now time.Duration) {
	m := p.dir.manager
	p.queueLagCheck()
	p.leaderState.SetDiskFull(p.dir.Full())
	if m.cluster == nil {
		return
	}
	holdISR := p.resignIfUnreachable(now)
	if p.stepHandover(now) || holdISR {
		return
	}
	isr, ok := p.leaderState.ProposeISR(now, m.lagLimits(), p.mayJoinISR)
	if !ok {
		return
	}
	m.isrChanges.add(isrChange{partition: p, role: p.role.Load(), isr: isr, memberChanges: p.isrMemberChanges(isr, now)})
}

// changeISRs sends a batch of ISR changes to the controller, and passes each result to its partition.
func (m *Manager) changeISRs(changes []isrChange) {
	wake := newWakeList()
	errs := m.alterPartitions(changes)
	for i, err := range errs {
		c := changes[i]
		if c.handover != nil {
			c.partition.handleHandoverResponse(c.handover, err)
			continue
		}
		if err != nil {
			m.log.Debug("the ISR was not changed as asked for", "partition", c.partition.tp(), "err", err)
		}
		c.partition.handleAlterResponse(c.role, err, wake)
	}
	wake.run()
	m.logISRChanges(changes, errs)
}

// alterPartitions sends one AlterPartition request, and returns an error or nil for each change.
func (m *Manager) alterPartitions(changes []isrChange) []error {
	ctx, cancel := context.WithTimeout(m.ctx, alterPartitionTimeout)
	defer cancel()
	response, err := m.cluster.AlterPartition(ctx, m.alterRequest(changes))
	if err == nil && response.ErrorCode != kafka.None {
		err = response.ErrorCode
	}
	codes := map[kafka.TopicIDPartition]kafka.ErrorCode{}
	if err == nil {
		for _, t := range response.Topics {
			for _, p := range t.Partitions {
				codes[kafka.TopicIDPartition{TopicID: t.TopicID, Partition: p.PartitionIndex}] = p.ErrorCode
			}
		}
	}
	errs := make([]error, len(changes))
	for i, c := range changes {
		switch code, found := codes[c.partition.key()]; {
		case err != nil:
			errs[i] = err
		case !found:
			errs[i] = kafka.UnknownServerError
		case code != kafka.None:
			errs[i] = code
		}
	}
	return errs
}

// isrMembers returns the current ISR, for an AlterPartition request whose purpose is not to change the ISR.
func (r *role) isrMembers() []replication.ISRMember {
	members := make([]replication.ISRMember, len(r.isr))
	for i, node := range r.isr {
		members[i] = replication.ISRMember{Node: node, BrokerEpoch: -1}
	}
	return members
}

func (m *Manager) alterRequest(changes []isrChange) *wire.AlterPartitionRequest {
	r := wire.NewAlterPartitionRequest()
	r.BrokerID, r.BrokerEpoch, r.HandsOver = m.nodeID, m.brokerEpoch.Load(), true
	topics := map[kafka.TopicID]int{}
	for _, c := range changes {
		id := c.partition.topic.id
		at, known := topics[id]
		if !known {
			at = len(r.Topics)
			topics[id] = at
			r.Topics = append(r.Topics, wire.AlterPartitionRequestTopics{TopicID: id})
		}
		entry := wire.AlterPartitionRequestPartitions{PartitionIndex: c.partition.index, LeaderEpoch: c.role.epoch, PartitionEpoch: c.role.partitionEpoch}
		entry.LinkRaise, entry.LinkOpen, entry.LinkRestart = c.link.Raise, c.link.Open, c.link.Restart
		entry.LinkCompleteMs, entry.LinkCompleteEnd, entry.LinkStale = c.link.CompleteMs, c.link.CompleteEnd, c.link.Stale
		if h := c.handover; h != nil {
			// A resignation omits handed_over, so that a controller which would not check the followers refuses it as invalid.
			entry.HandedOver = !c.resigns
			entry.Unreachable = c.resigns
			entry.Successor = h.successor
		}
		for _, member := range c.isr {
			epoch := member.BrokerEpoch
			if member.Node == m.nodeID {
				epoch = r.BrokerEpoch
			}
			entry.NewIsr = append(entry.NewIsr, member.Node)
			entry.NewIsrWithEpochs = append(entry.NewIsrWithEpochs, wire.AlterPartitionRequestNewIsrWithEpochs{BrokerID: member.Node, BrokerEpoch: epoch})
		}
		r.Topics[at].Partitions = append(r.Topics[at].Partitions, entry)
	}
	return r
}

// handleAlterResponse passes the controller's result for an ISR change to leaderState, unless the leader epoch has changed since the
// request. If the high watermark advances as a result, the requests that can now complete are added to wake.
func (p *Partition) handleAlterResponse(proposedIn *role, err error, wake *wakeList) {
	p.mu.Lock()
	moved := false
	if p.leaderState != nil && p.role.Load().epoch == proposedIn.epoch {
		p.leaderState.HandleProposalResponse(proposedIn.partitionEpoch, err, p.dir.manager.now())
		moved = p.adoptHighWatermark()
	}
	p.mu.Unlock()
	if moved {
		p.collectReady(wake)
	}
}
