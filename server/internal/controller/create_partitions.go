package controller

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// createPartitions handles CreatePartitions. Each topic succeeds or fails independently.
func (v *view) createPartitions(r *wire.CreatePartitionsRequest) (decision, error) {
	response := &wire.CreatePartitionsResponse{}
	addResult := func(name string, err error) {
		response.Results = append(response.Results, wire.CreatePartitionsResponseResults{
			Name: name, ErrorCode: kafka.CodeOf(err), ErrorMessage: kafka.MessageOf(err)})
	}
	count := make(map[string]int)
	var twice []string
	additional := 0
	for _, t := range r.Topics {
		switch count[t.Name]++; count[t.Name] {
		case 1:
			if topic := v.image.Topic(t.Name); topic != nil {
				additional += max(0, int(t.Count)-len(topic.Partitions))
			}
		case 2:
			twice = append(twice, t.Name)
		}
	}
	tooMany := additional > maxPartitionsPerRequest
	var records []record
	policies := v.newPolicyAdmission()
	for i := range r.Topics {
		t := &r.Topics[i]
		switch {
		case count[t.Name] > 1: // reported once, after this loop
		case tooMany:
			addResult(t.Name, kafka.PolicyViolation.Errorf("the request asks for %d more partitions; at most %d are allowed in one request", additional, maxPartitionsPerRequest))
		case v.image.LinkOf(t.Name) != "":
			// The topic is a read-only copy that a cluster link replicates from another cluster.
			addResult(t.Name, kafka.PolicyViolation.Errorf("%s is a copy, and gets its partitions from the source of the link %s", t.Name, v.image.LinkOf(t.Name)))
		default:
			added, err := v.addPartitions(t)
			if err == nil {
				added, err = policies.admit(t.Name, added)
			}
			records = append(records, added...)
			addResult(t.Name, err)
		}
	}
	for _, name := range twice {
		addResult(name, kafka.InvalidRequest.Errorf("the request names the topic %q more than once", name))
	}
	if r.ValidateOnly {
		records = nil
	}
	return decision{records: records, response: response}, nil
}

func (v *view) addPartitions(t *wire.CreatePartitionsRequestTopics) ([]record, error) {
	topic := v.image.Topic(t.Name)
	if topic == nil {
		return nil, kafka.UnknownTopicOrPartition // without a message, as in Kafka, so that clients recognize it by its code
	}
	have := len(topic.Partitions)
	additional := int(t.Count) - have
	switch {
	case additional == 0:
		return nil, kafka.InvalidPartitions.Errorf("Topic already has %d partition(s).", have)
	case additional < 0:
		return nil, kafka.InvalidPartitions.Errorf("The topic %s currently has %d partition(s); %d would not be an increase.", t.Name, have, t.Count)
	case t.Assignments != nil && len(t.Assignments) != additional:
		return nil, kafka.InvalidReplicaAssignment.Errorf("%d partitions are to be added, but replicas are assigned for %d", additional, len(t.Assignments))
	}
	if err := v.checkFreeSpace(); err != nil {
		return nil, err
	}
	factor := len(topic.Partitions[0].Replicas)
	var partitions [][]int32
	for _, a := range t.Assignments {
		partitions = append(partitions, a.BrokerIDs)
	}
	if t.Assignments == nil {
		var err error
		if partitions, err = v.newPlacer(topic.Partitions).assign(additional, factor); err != nil {
			return nil, err
		}
	}
	var records []record
	for i, replicas := range partitions {
		if t.Assignments != nil {
			if err := v.checkAssignment(replicas, factor); err != nil {
				return nil, err
			}
		}
		r, err := v.newPartition(topic.ID, int32(have+i), replicas, t.Assignments != nil)
		if err != nil {
			return nil, err
		}
		records = append(records, r)
	}
	return records, nil
}
