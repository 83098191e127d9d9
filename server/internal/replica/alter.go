package replica

import (
	"context"
	"time"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/replica/linklead"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// isrChange is what the leader of a partition asks for.
type isrChange struct {
	partition *Partition
	role      *role
	isr       []replication.ISRMember
	// link is what a linked leader asks for instead.
	link linklead.Request
	// handover is set if the leader gives the partition away.
	handover *handover
	// resigns is true if the controller is to accept the handover only as a resignation, which needs the current epochs.
	resigns bool
	// moves are the followers that join and leave, for the log.
	moves []isrMove
}

// alterWait is the timeout of one request. After it, the outcome is unknown.
const alterWait = 5 * time.Second

// propose asks for a change of the ISR if one is due. The caller holds the partition's mu.
func (p *Partition) propose(now time.Duration) {
	m := p.dir.manager
	p.queueLagCheck()
	p.lead.SetDiskFull(p.dir.Full())
	if m.cluster == nil {
		return
	}
	holdISR := p.resignIfUnreachable(now)
	if p.handOver(now) || holdISR {
		return
	}
	isr, ok := p.lead.ProposeISR(now, m.lags(), p.mayJoin)
	if !ok {
		return
	}
	m.alter.add(isrChange{partition: p, role: p.role.Load(), isr: isr, moves: p.isrMoves(isr, now)})
}

// changeISRs asks the controller for changes of ISRs, and hands each partition its answer.
func (m *Manager) changeISRs(changes []isrChange) {
	wake := newWakes()
	errs := m.alterPartitions(changes)
	for i, err := range errs {
		c := changes[i]
		if c.handover != nil {
			c.partition.handedOver(c.handover, err)
			continue
		}
		if err != nil {
			m.log.Debug("the ISR was not changed as asked for", "partition", c.partition.tp(), "err", err)
		}
		c.partition.altered(c.role, err, wake)
	}
	wake.run()
	m.logISRChanges(changes, errs)
}

// alterPartitions sends one request, and returns the outcome of each change.
func (m *Manager) alterPartitions(changes []isrChange) []error {
	ctx, cancel := context.WithTimeout(m.ctx, alterWait)
	defer cancel()
	response, err := m.cluster.AlterPartition(ctx, m.alterRequest(changes))
	if err == nil && response.ErrorCode != kafka.None {
		err = response.ErrorCode
	}
	answers := map[kafka.TopicIDPartition]kafka.ErrorCode{}
	if err == nil {
		for _, t := range response.Topics {
			for _, p := range t.Partitions {
				answers[kafka.TopicIDPartition{TopicID: t.TopicID, Partition: p.PartitionIndex}] = p.ErrorCode
			}
		}
	}
	errs := make([]error, len(changes))
	for i, c := range changes {
		switch code, answered := answers[c.partition.key()]; {
		case err != nil:
			errs[i] = err
		case !answered:
			errs[i] = kafka.UnknownServerError
		case code != kafka.None:
			errs[i] = code
		}
	}
	return errs
}

// members returns the ISR as it is, for a request that changes something else.
func (r *role) members() []replication.ISRMember {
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
		asked := wire.AlterPartitionRequestPartitions{PartitionIndex: c.partition.index, LeaderEpoch: c.role.epoch, PartitionEpoch: c.role.partitionEpoch}
		asked.LinkRaise, asked.LinkOpen, asked.LinkRestart = c.link.Raise, c.link.Open, c.link.Restart
		asked.LinkCompleteMs, asked.LinkCompleteEnd, asked.LinkStale = c.link.CompleteMs, c.link.CompleteEnd, c.link.Stale
		if h := c.handover; h != nil {
			// A resignation omits handed_over, so that a controller which would not check the followers refuses it as invalid.
			asked.HandedOver = !c.resigns
			asked.Unreachable = c.resigns
			asked.Successor = h.successor
		}
		for _, member := range c.isr {
			epoch := member.BrokerEpoch
			if member.Node == m.nodeID {
				epoch = r.BrokerEpoch
			}
			asked.NewIsr = append(asked.NewIsr, member.Node)
			asked.NewIsrWithEpochs = append(asked.NewIsrWithEpochs, wire.AlterPartitionRequestNewIsrWithEpochs{BrokerID: member.Node, BrokerEpoch: epoch})
		}
		r.Topics[at].Partitions = append(r.Topics[at].Partitions, asked)
	}
	return r
}

// altered takes the controller's answer.
func (p *Partition) altered(asked *role, err error, wake *wakes) {
	p.mu.Lock()
	moved := false
	if p.lead != nil && p.role.Load().epoch == asked.epoch {
		p.lead.HandleProposalResponse(asked.partitionEpoch, err, p.dir.manager.now())
		moved = p.takeHigh()
	}
	p.mu.Unlock()
	if moved {
		p.collect(wake)
	}
}
