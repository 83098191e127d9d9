package controller

import (
	"iter"
	"slices"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// alterReassignments decides AlterPartitionReassignments (KIP-455): partitions get other replicas, or keep those they had. A
// reassignment goes like this:
//
//  1. The new replicas join the old ones, and fetch from the leader.
//  2. Leaders ask for other ISRs as ever. The first ISR that has every replica of the target completes the reassignment
//     (partitionChange.record), so that no moment is without enough replicas in sync.
//  3. The replicas that are not in the target go, with their logs. If the leader is one of them, the first of the others leads.
//
// Where the target is in sync already, all of that is one record.
func (v *view) alterReassignments(r *wire.AlterPartitionReassignmentsRequest) (decision, error) {
	if len(r.Topics) == 0 {
		none := ""
		return respond(&wire.AlterPartitionReassignmentsResponse{AllowReplicationFactorChange: true, ErrorMessage: &none})
	}
	response := &wire.AlterPartitionReassignmentsResponse{AllowReplicationFactorChange: r.AllowReplicationFactorChange}
	var records []record
	// A record says what differs from the image, so a second one for the same partition takes the place of the first.
	places := make(map[kafka.TopicPartition]int)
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
			switch place, again := places[at]; {
			case changed == nil:
			case again:
				records[place] = *changed
			default:
				places[at], records = len(records), append(records, *changed)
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

// reassign makes the record for one partition, nil when nothing is to change.
func (v *view) reassign(name string, r *wire.AlterPartitionReassignmentsRequestPartitions, anyFactor bool) (*record, error) {
	topic := v.image.Topic(name)
	if topic == nil {
		return nil, kafka.UnknownTopicOrPartition.Errorf("there is no topic %q", name)
	}
	p := topic.Partition(r.PartitionIndex)
	if p == nil {
		return nil, kafka.UnknownTopicOrPartition.Errorf("there is no partition %s-%d", name, r.PartitionIndex)
	}
	current, rules := assignmentOf(p), v.rules(name)
	c := partitionChange{Partition: p, topic: topic.ID, partition: r.PartitionIndex, minISR: rules.minISR, elr: v.elr(),
		version: v.partitionVersion(), recovery: -1, mayLead: v.mayLeadAssuming(p, kafka.NoNode, kafka.NoNode), directoryFor: v.directory,
		lastResort: v.lastResort}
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

// checkTarget judges the replicas that a partition is to have.
func (v *view) checkTarget(current *assignment, target []int32, anyFactor bool) error {
	if err := v.checkAssignment(target, -1); err != nil {
		return err
	}
	for _, id := range target {
		if !slices.Contains(current.replicas, id) && cordoned(v.image.Broker(id)) {
			return kafka.InvalidReplicaAssignment.Errorf("all log directories of broker %d are cordoned, so it takes no new replica", id)
		}
		if !slices.Contains(current.replicas, id) && Drains(v.image, id) {
			return kafka.InvalidReplicaAssignment.Errorf("broker %d has %s=drain, so it takes no new replica", id, BalanceBrokerKey)
		}
	}
	if factor := len(current.target()); !anyFactor && factor != len(target) { // KIP-860
		return kafka.InvalidReplicationFactor.Errorf("The replication factor is changed from %d to %d", factor, len(target))
	}
	return nil
}

// cancelReassignment takes the new replicas away again. Where none of the old ones is in sync any more, records that only the new
// ones have would be lost: that takes the permission for unclean elections.
func (v *view) cancelReassignment(c *partitionChange, current *assignment, rules topicRules) error {
	if !current.isReassigning() {
		return kafka.NoReassignmentInProgress // Kafka says no more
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
	if !c.elr && !slices.ContainsFunc(c.assignment.replicas, c.mayLead) { // a replica that can lead later must remain
		c.isr, c.recovery = c.assignment.replicas[:1], recovering
	}
	return nil
}

// listReassignments decides ListPartitionReassignments: the partitions that move, of the topics that are named or, with null, of all.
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
