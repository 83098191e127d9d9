package controller

import (
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// alterPartition handles AlterPartition, by which a leader proposes a new ISR (KIP-497). The leader must send the partition's
// current leader epoch and partition epoch. Every proposed member must be active with the broker epoch that the leader saw
// (KIP-841, KIP-903), and must have its log in an online directory.
func (v *view) alterPartition(r *wire.AlterPartitionRequest, version int16) (decision, error) {
	response := &wire.AlterPartitionResponse{}
	if err := v.checkEpoch(r.BrokerID, r.BrokerEpoch); err != nil {
		response.ErrorCode = kafka.CodeOf(err)
		return respond(response)
	}
	var records []record
	for i := range r.Topics {
		requested := &r.Topics[i]
		topicResult := wire.AlterPartitionResponseTopics{TopicID: requested.TopicID}
		topic := v.image.TopicByID(requested.TopicID)
		var rules electionConfig
		if topic != nil {
			rules = v.electionRules(topic.Name)
		}
		for j := range requested.Partitions {
			p := &requested.Partitions[j]
			result := wire.AlterPartitionResponsePartitions{PartitionIndex: p.PartitionIndex}
			changed, err := v.alterISR(r, topic, rules, p, version, &result)
			if err != nil {
				result.ErrorCode = kafka.CodeOf(err)
			}
			records = append(records, changed...)
			topicResult.Partitions = append(topicResult.Partitions, result)
		}
		response.Topics = append(response.Topics, topicResult)
	}
	// endPromotions affects only topics that were replicated from another cluster and are being made writable.
	return decision{records: v.endPromotions(records), response: response}, nil
}

// alterISR handles one partition of an AlterPartition request, and fills in its result. It can return records together with the
// error NEW_LEADER_ELECTED.
//
// Millrace extends the request in three ways. With HandedOver, the leader confirms that its followers have caught up for a planned
// leader change (handover.go). With Unreachable, it offers to resign (resign.go). The Link fields change the state of a partition
// that a cluster link replicates from another cluster (link_partitions.go).
func (v *view) alterISR(from *wire.AlterPartitionRequest, topic *metadata.Topic, rules electionConfig,
	r *wire.AlterPartitionRequestPartitions, version int16, result *wire.AlterPartitionResponsePartitions) ([]record, error) {
	if topic == nil {
		return nil, kafka.UnknownTopicID
	}
	p := topic.Partition(r.PartitionIndex)
	if p == nil {
		return nil, kafka.UnknownTopicOrPartition
	}
	isr := r.NewIsr
	epochs := make(map[int32]int64)
	if version >= 3 {
		isr = nil
		for _, member := range r.NewIsrWithEpochs {
			isr = append(isr, member.BrokerID)
			epochs[member.BrokerID] = member.BrokerEpoch
		}
	}
	switch {
	case r.LeaderEpoch > p.LeaderEpoch || r.PartitionEpoch > p.PartitionEpoch:
		// The broker has newer metadata than this node, so a newer controller must exist.
		return nil, kafka.NotController
	case r.Unreachable && r.PartitionEpoch < p.PartitionEpoch:
		// The leader offers to resign because its followers cannot reach it, but the request is outdated. The leader may since have
		// shrunk the ISR, and acknowledged records that only it has.
		return nil, kafka.InvalidUpdateVersion
	case (r.HandedOver || r.Unreachable) && from.BrokerID == p.Leader && !slices.Contains(isr, p.Leader):
		// The leader resigns: it gives up the leadership and leaves the ISR (resign.go). Outdated epochs are accepted, because a
		// leader with a full disk may be unable to store the metadata that has the current ones.
		return v.resign(kafka.TopicIDPartition{TopicID: topic.ID, Partition: r.PartitionIndex}, p, r.Successor)
	case r.LeaderEpoch < p.LeaderEpoch:
		return nil, kafka.FencedLeaderEpoch
	case from.BrokerID != p.Leader:
		return nil, kafka.InvalidRequest
	case r.PartitionEpoch < p.PartitionEpoch:
		return nil, kafka.InvalidUpdateVersion
	case r.LinkOpen || r.LinkRaise > 0 || r.LinkRestart || r.LinkCompleteMs > 0 || r.LinkStale:
		return v.alterLinkState(topic, r, result)
	case !slices.Contains(isr, p.Leader):
		return nil, kafka.InvalidRequest
	case r.LeaderRecoveryState != recovered && r.LeaderRecoveryState != recovering:
		return nil, kafka.InvalidRequest
	case r.LeaderRecoveryState == recovering && len(isr) > 1:
		return nil, kafka.InvalidRequest
	case r.LeaderRecoveryState == recovering && p.RecoveryState == recovered:
		return nil, kafka.InvalidRequest
	}
	for i, id := range isr {
		if !p.HasReplica(id) || slices.Contains(isr[:i], id) {
			return nil, kafka.InvalidRequest
		}
	}
	mayLead := v.mayLeadAssuming(p, kafka.NoNode, kafka.NoNode)
	for _, id := range isr {
		epoch, known := epochs[id]
		if !mayLead(id) || known && epoch >= 0 && v.image.Broker(id).Epoch != epoch {
			return nil, kafka.IneligibleReplica
		}
	}
	c := partitionChange{Partition: p, topic: topic.ID, partition: r.PartitionIndex, minISR: rules.minISR, elrEnabled: v.elrEnabled(),
		version: v.partitionVersion(), isr: isr, recovery: r.LeaderRecoveryState, mayLead: mayLead, directoryFor: v.dirForNewReplica,
		leaderHandsOver: from.HandsOver, lastResort: v.lastResortRank, witness: v.requiredWitness}
	if r.HandedOver {
		c.election, c.successor = electSuccessor, r.Successor
	}
	change, changed := c.record()
	result.LeaderID, result.LeaderEpoch, result.Isr = p.Leader, p.LeaderEpoch, isr
	result.LeaderRecoveryState, result.PartitionEpoch = r.LeaderRecoveryState, p.PartitionEpoch
	if !changed {
		return nil, nil
	}
	made := change.message.(*wire.PartitionChangeRecord)
	if made.Leader != noLeaderChange && made.Leader != p.Leader {
		*result = wire.AlterPartitionResponsePartitions{PartitionIndex: r.PartitionIndex}
		return []record{change}, kafka.NewLeaderElected
	}
	if made.Leader != noLeaderChange {
		result.LeaderEpoch++
	}
	if made.Isr != nil { // the change may have completed a reassignment, which removes replicas from the proposed ISR
		result.Isr = made.Isr
	}
	result.PartitionEpoch++
	return []record{change}, nil
}
