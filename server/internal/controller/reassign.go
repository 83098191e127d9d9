package controller

import (
	"iter"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// alterReassignments handles AlterPartitionReassignments (KIP-455), which starts, changes or cancels reassignments. A
// reassignment has three steps:
//
//  1. The new replicas are added to the old ones, and fetch from the leader.
//  2. The leader expands the ISR as usual. The first ISR that contains the whole target completes the reassignment
//     (partitionChange.record), so the partition never has too few in-sync replicas because of it.
//  3. The replicas that are not in the target are removed, with their logs. If the leader is among them, the first of
//     the others leads.
//
// If the target is already in sync, one record does all three steps.
func (v *view) alterReassignments(r *wire.AlterPartitionReassignmentsRequest) (decision, error) {
	if len(r.Topics) == 0 {
		none := ""
		return respond(&wire.AlterPartitionReassignmentsResponse{AllowReplicationFactorChange: true, ErrorMessage: &none})
	}
	response := &wire.AlterPartitionReassignmentsResponse{AllowReplicationFactorChange: r.AllowReplicationFactorChange}
	var records []record
	// Each record is a difference from the same image, so a second record for a partition must replace the first.
	indexes := make(map[kafka.TopicPartition]int)
	for i := range r.Topics {
		t := &r.Topics[i]
		topicResult := wire.AlterPartitionReassignmentsResponseResponses{Name: t.Name}
		for _, requested := range t.Partitions {
			result := wire.AlterPartitionReassignmentsResponsePartitions{PartitionIndex: requested.PartitionIndex}
			changed, err := v.reassign(t.Name, &requested, r.AllowReplicationFactorChange)
			if err != nil {
				result.ErrorCode, result.ErrorMessage = kafka.CodeOf(err), kafka.MessageOf(err)
			}
			at := kafka.TopicPartition{Topic: t.Name, Partition: requested.PartitionIndex}
			switch index, again := indexes[at]; {
			case changed == nil:
			case again:
				records[index] = *changed
			default:
				indexes[at], records = len(records), append(records, *changed)
			}
			topicResult.Partitions = append(topicResult.Partitions, result)
		}
		response.Responses = append(response.Responses, topicResult)
	}
	if len(records) > maxRecordsPerRequest {
		return decision{}, tooManyRecords
	}
	return decision{records: records, response: response}, nil
}

// reassign returns the record that starts, changes or cancels the reassignment of one partition, or nil if nothing changes.
func (v *view) reassign(name string, r *wire.AlterPartitionReassignmentsRequestPartitions, anyFactor bool) (*record, error) {
	topic := v.image.Topic(name)
	if topic == nil {
		return nil, kafka.UnknownTopicOrPartition.Errorf("there is no topic %q", name)
	}
	p := topic.Partition(r.PartitionIndex)
	if p == nil {
		return nil, kafka.UnknownTopicOrPartition.Errorf("there is no partition %s-%d", name, r.PartitionIndex)
	}
	current, rules := assignmentOf(p), v.electionRules(name)
	c := partitionChange{Partition: p, topic: topic.ID, partition: r.PartitionIndex, minISR: rules.minISR, elrEnabled: v.elrEnabled(),
		version: v.partitionVersion(), recovery: -1, mayLead: v.mayLeadAssuming(p, kafka.NoNode, kafka.NoNode), directoryFor: v.dirForNewReplica,
		lastResort: v.lastResortRank, witness: v.requiredWitness}
	if r.Replicas == nil {
		if err := v.cancelReassignment(&c, current, rules); err != nil {
			return nil, err
		}
	} else {
		if err := v.checkTarget(current, r.Replicas, anyFactor); err != nil {
			return nil, err
		}
		c.assignment = current.reassignTo(r.Replicas)
	}
	if changed, ok := c.record(); ok {
		return &changed, nil
	}
	return nil, nil
}

// checkTarget validates the target replicas of a reassignment. anyFactor allows them to change the replication factor.
func (v *view) checkTarget(current *assignment, target []int32, anyFactor bool) error {
	if err := v.checkAssignment(target, -1); err != nil {
		return err
	}
	for _, id := range target {
		if !slices.Contains(current.replicas, id) && cordoned(v.image.Broker(id)) {
			return kafka.InvalidReplicaAssignment.Errorf("all log directories of broker %d are cordoned, so it takes no new replica", id)
		}
		if !slices.Contains(current.replicas, id) && IsDraining(v.image, id) {
			return kafka.InvalidReplicaAssignment.Errorf("broker %d has %s=drain, so it takes no new replica", id, BalanceBrokerKey)
		}
	}
	if factor := len(current.target()); !anyFactor && factor != len(target) { // KIP-860
		return kafka.InvalidReplicationFactor.Errorf("The replication factor is changed from %d to %d", factor, len(target))
	}
	return nil
}

// cancelReassignment fills in c so that it removes the adding replicas again. If none of the original replicas is in sync any more,
// records that only the adding replicas have would be lost, so the topic must then allow unclean elections.
func (v *view) cancelReassignment(c *partitionChange, current *assignment, rules electionConfig) error {
	if !current.isReassigning() {
		return kafka.NoReassignmentInProgress // without a message, as in Kafka
	}
	c.assignment = &assignment{replicas: current.original()}
	c.isr = notNil(c.assignment.filterAssigned(c.ISR))
	if len(c.isr) > 0 {
		return nil
	}
	if !rules.unclean {
		return kafka.InvalidReplicaAssignment.Errorf("no replica from before the reassignment is in sync, so going back to them needs an unclean leader election, which the topic does not allow")
	}
	c.election = electUnclean
	if !c.elrEnabled && !slices.ContainsFunc(c.assignment.replicas, c.mayLead) { // a replica that can lead later must remain
		c.isr, c.recovery = c.assignment.replicas[:1], recovering
	}
	return nil
}

// listReassignments handles ListPartitionReassignments. It lists the ongoing reassignments of the requested partitions, or of all
// partitions if the list of topics is null.
func (v *view) listReassignments(r *wire.ListPartitionReassignmentsRequest) wire.Message {
	response := &wire.ListPartitionReassignmentsResponse{}
	add := func(t *metadata.Topic, partitions iter.Seq[int32]) {
		topic := wire.ListPartitionReassignmentsResponseTopics{Name: t.Name}
		for i := range partitions {
			if p := t.Partition(i); p != nil && assignmentOf(p).isReassigning() {
				topic.Partitions = append(topic.Partitions, wire.ListPartitionReassignmentsResponsePartitions{PartitionIndex: i, Replicas: p.Replicas, AddingReplicas: p.Adding, RemovingReplicas: p.Removing})
			}
		}
		if len(topic.Partitions) > 0 {
			response.Topics = append(response.Topics, topic)
		}
	}
	if r.Topics == nil {
		for t := range v.image.Topics() {
			add(t, func(yield func(int32) bool) {
				for i := range t.Partitions {
					if !yield(int32(i)) {
						return
					}
				}
			})
		}
		return response
	}
	for _, requested := range r.Topics {
		if t := v.image.Topic(requested.Name); t != nil {
			add(t, slices.Values(requested.PartitionIndexes))
		}
	}
	return response
}
