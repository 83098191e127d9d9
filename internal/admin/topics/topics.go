// Package topics creates, grows and deletes topics.
package topics

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka"
)

// Default stands for the cluster's number of partitions or of replicas.
const Default = -1

// Spec describes a new topic.
type Spec struct {
	Name       string
	Partitions int32
	Replicas   int16
	Assignment map[int32][]int32 // the brokers of each partition; both numbers are then Default
	Configs    map[string]*string
}

// Set adds settings.
func (s *Spec) Set(values map[string]string) {
	if s.Configs == nil {
		s.Configs = make(map[string]*string)
	}
	for key, value := range values {
		s.Configs[key] = &value
	}
}

// Assign names the brokers of the partitions from 0 on.
func (s *Spec) Assign(brokers [][]int32) {
	s.Assignment = make(map[int32][]int32)
	for i, of := range brokers {
		s.Assignment[int32(i)] = of
	}
}

// Result is the outcome for one topic. Only Create fills the id and the numbers, as far as the broker tells them.
type Result struct {
	Name       string
	Err        error
	ID         kafka.UUID
	Partitions int32
	Replicas   int16
}

// One turns the outcome of a call for one topic into an error.
func One(results []Result, err error) error {
	if err != nil {
		return err
	}
	if len(results) != 1 {
		return fmt.Errorf("the broker's response is about %d topics, not one", len(results))
	}
	return results[0].Err
}

// Create creates topics. With checkOnly the cluster checks the request and creates nothing.
func Create(ctx context.Context, to kmsg.Requestor, checkOnly bool, specs ...Spec) (results []Result, err error) {
	request := kmsg.NewPtrCreateTopicsRequest()
	request.TimeoutMillis, request.ValidateOnly = timeoutMs(ctx), checkOnly
	for _, s := range specs {
		t := kmsg.CreateTopicsRequestTopic{Topic: s.Name, NumPartitions: s.Partitions, ReplicationFactor: s.Replicas}
		for _, p := range slices.Sorted(maps.Keys(s.Assignment)) {
			t.ReplicaAssignment = append(t.ReplicaAssignment,
				kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: s.Assignment[p]})
		}
		for _, key := range slices.Sorted(maps.Keys(s.Configs)) {
			t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: s.Configs[key]})
		}
		request.Topics = append(request.Topics, t)
	}
	response, err := request.RequestWith(ctx, to)
	if err != nil {
		return nil, kafkaerr.Explain(err)
	}
	for _, t := range response.Topics {
		results = append(results, Result{t.Topic, kafkaerr.Code(t.ErrorCode, t.ErrorMessage), t.TopicID, t.NumPartitions, t.ReplicationFactor})
	}
	return results, nil
}

// Growth is the number of partitions that a topic is to have.
type Growth struct {
	Name       string
	Total      int32
	Assignment [][]int32 // the brokers of each new partition; nil lets the cluster choose
}

// Grow adds partitions. With checkOnly the cluster checks the request and adds none.
func Grow(ctx context.Context, to kmsg.Requestor, checkOnly bool, growths ...Growth) (results []Result, err error) {
	request := kmsg.NewPtrCreatePartitionsRequest()
	request.TimeoutMillis, request.ValidateOnly = timeoutMs(ctx), checkOnly
	for _, g := range growths {
		t := kmsg.CreatePartitionsRequestTopic{Topic: g.Name, Count: g.Total}
		if g.Assignment != nil {
			t.Assignment = make([]kmsg.CreatePartitionsRequestTopicAssignment, len(g.Assignment))
		}
		for i, brokers := range g.Assignment {
			t.Assignment[i].Replicas = brokers
		}
		request.Topics = append(request.Topics, t)
	}
	response, err := request.RequestWith(ctx, to)
	if err != nil {
		return nil, kafkaerr.Explain(err)
	}
	for _, t := range response.Topics {
		results = append(results, Result{Name: t.Topic, Err: kafkaerr.Code(t.ErrorCode, t.ErrorMessage)})
	}
	return results, nil
}

// Delete deletes topics.
func Delete(ctx context.Context, to kmsg.Requestor, names ...string) (results []Result, err error) {
	request := kmsg.NewPtrDeleteTopicsRequest()
	request.TimeoutMillis, request.TopicNames = timeoutMs(ctx), names
	for _, name := range names {
		request.Topics = append(request.Topics, kmsg.DeleteTopicsRequestTopic{Topic: &name})
	}
	response, err := request.RequestWith(ctx, to)
	if err != nil {
		return nil, kafkaerr.Explain(err)
	}
	for _, t := range response.Topics {
		results = append(results, Result{Name: *cmp.Or(t.Topic, new("")), Err: kafkaerr.Code(t.ErrorCode, t.ErrorMessage)})
	}
	return results, nil
}

// timeoutMs is how long the controller may take: 30 s, or less if the caller gives up sooner.
func timeoutMs(ctx context.Context) int32 {
	timeout := 30 * time.Second
	if deadline, ok := ctx.Deadline(); ok {
		timeout = max(min(timeout, time.Until(deadline)), time.Millisecond)
	}
	return int32(timeout.Milliseconds())
}
