package controller

import (
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// The election types of ElectLeaders (KIP-460).
const (
	electionPreferred int8 = 0
	electionUnclean   int8 = 1
)

// electLeaders handles ElectLeaders. The response to a request for all partitions lists every topic, but omits the partitions that
// needed no election.
func (v *view) electLeaders(r *wire.ElectLeadersRequest, version int16) (decision, error) {
	response := &wire.ElectLeadersResponse{}
	kind := r.ElectionType
	if version == 0 {
		kind = electionPreferred
	}
	var records []record
	add := func(topic string, partitions []int32, all bool) {
		result := wire.ElectLeadersResponseReplicaElectionResults{Topic: topic}
		for _, p := range partitions {
			changed, err := v.electLeader(kind, topic, p)
			if changed != nil {
				records = append(records, *changed)
			}
			if all && kafka.CodeOf(err) == kafka.ElectionNotNeeded {
				continue
			}
			result.PartitionResult = append(result.PartitionResult, wire.ElectLeadersResponsePartitionResult{
				PartitionID: p, ErrorCode: kafka.CodeOf(err), ErrorMessage: kafka.MessageOf(err)})
		}
		response.ReplicaElectionResults = append(response.ReplicaElectionResults, result)
	}
	if kind != electionPreferred && kind != electionUnclean {
		response.ErrorCode = kafka.InvalidRequest
	}
	if r.TopicPartitions == nil {
		for t := range v.image.Topics() {
			partitions := make([]int32, len(t.Partitions))
			for i := range partitions {
				partitions[i] = int32(i)
			}
			add(t.Name, partitions, true)
		}
	} else {
		for _, t := range r.TopicPartitions {
			add(t.Topic, t.Partitions, false)
		}
	}
	return decision{records: records, response: response}, nil
}

// electLeader runs a preferred or unclean election for one partition. A working leader that supports handovers is not replaced at
// once, but is requested to hand the partition over when its followers have caught up (elect_wait.go). The error is then
// errHandoverPending.
func (v *view) electLeader(kind int8, name string, partition int32) (*record, error) {
	if kind != electionPreferred && kind != electionUnclean {
		return nil, kafka.InvalidRequest.Errorf("%d is no type of election", kind)
	}
	topic := v.image.Topic(name)
	if topic == nil {
		return nil, kafka.UnknownTopicOrPartition.Errorf("there is no topic %q", name)
	}
	p := topic.Partition(partition)
	if p == nil {
		return nil, kafka.UnknownTopicOrPartition.Errorf("there is no partition %s-%d", name, partition)
	}
	if kind == electionPreferred && p.Leader == preferred(p) || kind == electionUnclean && p.Leader != kafka.NoNode {
		return nil, kafka.ElectionNotNeeded.Errorf("%s-%d has its leader", name, partition)
	}
	// A demoted, draining or unreachable broker leads only as a last resort (demote.go).
	if kind == electionPreferred && p.Leader != kafka.NoNode && v.lastResortRank(preferred(p)) != notLastResort {
		return nil, kafka.PreferredLeaderNotAvailable.Errorf("the preferred leader of %s-%d is demoted, or other brokers cannot reach it, "+
			"or it is being drained", name, partition)
	}
	c := partitionChange{Partition: p, topic: topic.ID, partition: partition, minISR: v.electionRules(name).minISR, elrEnabled: v.elrEnabled(),
		version: v.partitionVersion(), recovery: -1, election: electPreferred, mayLead: v.mayLeadAssuming(p, kafka.NoNode, kafka.NoNode),
		lastResort: v.lastResortRank, witness: v.requiredWitness}
	if kind == electionUnclean {
		c.election, c.mayElectAdding = electUnclean, true // the operator has given up on the replicas that are down
		c.forgoAnyWitness()
		logs, unreported := v.reportedLogs(kafka.TopicIDPartition{TopicID: topic.ID, Partition: partition}, p)
		switch {
		case len(logs) == 0 || slices.ContainsFunc(unreported, c.mayLead): // a live replica that has not reported may have a longer log
		case hasEligibleLog(p, logs):
			winner, _ := compareLogs(p, logs, eligibleWitness, false)
			c.longestLogReplica = []int32{winner.broker}
		default:
			c.longestLogReplica = []int32{longestLog(logs).broker}
		}
	}
	changed, ok := c.record()
	at := kafka.TopicIDPartition{TopicID: topic.ID, Partition: partition}
	switch first := preferred(p); {
	case kind == electionPreferred && slices.Contains(p.ISR, first) && c.mayLead(first) && c.mayLead(p.Leader) &&
		v.requestHandoverFor(electionHandoverTTL, at, p, first):
		return nil, errHandoverPending.Errorf("broker %d has not handed %s-%d over in time", p.Leader, name, partition)
	case ok:
		return &changed, nil
	case kind == electionPreferred:
		return nil, kafka.PreferredLeaderNotAvailable.Errorf("the preferred leader of %s-%d is not in sync, or not alive", name, partition)
	}
	return nil, kafka.EligibleLeadersNotAvailable.Errorf("no replica of %s-%d is alive", name, partition)
}

// preferred returns the preferred leader of a partition, which is its first replica. During a reassignment, that is the first replica
// of the target.
func preferred(p *metadata.Partition) int32 {
	if len(p.Replicas) == 0 {
		return kafka.NoNode
	}
	return p.Replicas[0]
}
