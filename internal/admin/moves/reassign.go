package moves

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
)

// Replicas has the brokers of each of some partitions.
type Replicas map[kafka.TopicPartition][]int32

func (r Replicas) sorted() []kafka.TopicPartition {
	return slices.SortedFunc(maps.Keys(r), offsets.Compare)
}

func (r Replicas) topics() (names []string) {
	for _, tp := range r.sorted() {
		names = append(names, tp.Topic)
	}
	return slices.Compact(names)
}

// File returns the replicas as a file for kafka-reassign-partitions. dir names the log directory of a replica; it may be nil.
func (r Replicas) File(dir func(kafka.TopicPartition, int32) string) string {
	type partition struct {
		Topic     string   `json:"topic"`
		Partition int32    `json:"partition"`
		Replicas  []int32  `json:"replicas"`
		LogDirs   []string `json:"log_dirs"`
	}
	file := struct {
		Version    int         `json:"version"`
		Partitions []partition `json:"partitions"`
	}{1, []partition{}}
	for _, tp := range r.sorted() {
		p := partition{tp.Topic, tp.Partition, r[tp], make([]string, len(r[tp]))}
		for i, id := range p.Replicas {
			if p.LogDirs[i] = "any"; dir != nil {
				p.LogDirs[i] = cmp.Or(dir(tp, id), "any")
			}
		}
		file.Partitions = append(file.Partitions, p)
	}
	text, _ := json.Marshal(file) // plain values
	return string(text)
}

// Current returns the racks of the brokers that are up, and the replicas of those of the topics that exist.
func Current(ctx context.Context, from kmsg.Requestor, topics ...string) (racks map[int32]*string, replicas Replicas, err error) {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = make([]kmsg.MetadataRequestTopic, len(topics))
	for i := range topics {
		request.Topics[i].Topic = &topics[i]
	}
	response, err := request.RequestWith(ctx, from)
	if err != nil {
		return nil, nil, kafkaerr.Explain(err)
	}
	racks, replicas = make(map[int32]*string), make(Replicas)
	for _, b := range response.Brokers {
		racks[b.NodeID] = b.Rack
	}
	for _, t := range response.Topics {
		switch err := kerr.ErrorForCode(t.ErrorCode); err {
		case nil, kerr.LeaderNotAvailable:
			for _, p := range t.Partitions {
				replicas[kafka.TopicPartition{Topic: *t.Topic, Partition: p.Partition}] = p.Replicas
			}
		case kerr.UnknownTopicOrPartition:
		default:
			return nil, nil, kafkaerr.Explain(err)
		}
	}
	return racks, replicas, nil
}

// Refused has the partitions that the cluster does not reassign.
type Refused map[kafka.TopicPartition]error

// Err returns an error with a line for each partition, or nil.
func (r Refused) Err() error {
	var all []error
	for _, tp := range slices.SortedFunc(maps.Keys(r), offsets.Compare) {
		all = append(all, fmt.Errorf("%s: %w", tp, r[tp]))
	}
	return errors.Join(all...)
}

// Assign begins reassignments; nil replicas cancel one. If the whole request is refused, it may also return each partition.
func Assign(ctx context.Context, to kmsg.Requestor, wanted Replicas, anyFactor bool) (Refused, error) {
	request := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	request.TimeoutMillis, request.AllowReplicationFactorChange = 30_000, anyFactor
	for _, tp := range wanted.sorted() {
		if n := len(request.Topics); n == 0 || request.Topics[n-1].Topic != tp.Topic {
			request.Topics = append(request.Topics, kmsg.AlterPartitionAssignmentsRequestTopic{Topic: tp.Topic})
		}
		t := &request.Topics[len(request.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: tp.Partition, Replicas: wanted[tp]})
	}
	response, err := request.RequestWith(ctx, to)
	if err != nil {
		return nil, kafkaerr.Explain(err)
	}
	refused := make(Refused)
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			if err := kafkaerr.Code(p.ErrorCode, p.ErrorMessage); err != nil {
				refused[kafka.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = err
			}
		}
	}
	return refused, kafkaerr.Code(response.ErrorCode, response.ErrorMessage)
}

// ElectPreferred makes the first replicas lead. One that cannot lead now is left to the cluster's own elections.
func ElectPreferred(ctx context.Context, to kmsg.Requestor, partitions []kafka.TopicPartition) error {
	if len(partitions) == 0 {
		return nil
	}
	if _, err := Elect(ctx, to, partitions, false); !kerr.IsRetriable(err) {
		return err
	}
	return nil
}

// Elect asks for the preferred leaders of some partitions, or of all for nil. With unclean it takes a replica that is out of sync where
// there is no leader. It returns the outcome of each partition.
func Elect(ctx context.Context, to kmsg.Requestor, partitions []kafka.TopicPartition, unclean bool) (map[kafka.TopicPartition]error, error) {
	request := kmsg.NewPtrElectLeadersRequest()
	if unclean {
		request.ElectionType = 1
	}
	if partitions != nil {
		request.Topics = []kmsg.ElectLeadersRequestTopic{}
	}
	for topic, numbers := range offsets.ByTopic(partitions) {
		request.Topics = append(request.Topics, kmsg.ElectLeadersRequestTopic{Topic: topic, Partitions: numbers})
	}
	response, err := request.RequestWith(ctx, to)
	if err != nil {
		return nil, kafkaerr.Explain(err)
	}
	outcomes := make(map[kafka.TopicPartition]error)
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			outcomes[kafka.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = kafkaerr.Code(p.ErrorCode, p.ErrorMessage)
		}
	}
	return outcomes, kafkaerr.Code(response.ErrorCode, nil)
}

// Reassignment is the state of a partition that moves.
type Reassignment struct{ Replicas, Adding, Removing []int32 }

// Reassignments returns those that are under way among some partitions, or among all for nil.
func Reassignments(ctx context.Context, from kmsg.Requestor, of []kafka.TopicPartition) (map[kafka.TopicPartition]Reassignment, error) {
	request := kmsg.NewPtrListPartitionReassignmentsRequest()
	if request.TimeoutMillis = 30_000; of != nil {
		request.Topics = make([]kmsg.ListPartitionReassignmentsRequestTopic, len(of))
	}
	for i, tp := range of {
		request.Topics[i].Topic, request.Topics[i].Partitions = tp.Topic, []int32{tp.Partition}
	}
	response, err := request.RequestWith(ctx, from)
	if err != nil {
		return nil, kafkaerr.Explain(err)
	}
	all := make(map[kafka.TopicPartition]Reassignment)
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			all[kafka.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = Reassignment{p.Replicas, p.AddingReplicas, p.RemovingReplicas}
		}
	}
	return all, kafkaerr.Code(response.ErrorCode, response.ErrorMessage)
}
