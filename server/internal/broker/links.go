package broker

import (
	"context"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/server/internal/api"
	"github.com/millrace-io/millrace/server/internal/coordinator/group"
	"github.com/millrace-io/millrace/server/internal/peer"
	"github.com/millrace-io/millrace/server/internal/replica"
)

const (
	// linkLane keeps the commits of links, which wait for disks, apart from other requests.
	linkLane peer.Lane = 55
	// commitWithin is for how long a commit is tried again while its coordinator is being created, elected or loaded.
	commitWithin = 3 * time.Second
)

// Links carries the requests of the links that this broker coordinates to the nodes of the cluster.
type Links struct {
	Broker   *Broker
	Replicas *replica.Manager
	Groups   *group.Coordinator
	Peers    *Peers
	// CreateGroupTopic asks for the topic of the groups, and does not wait.
	CreateGroupTopic func()
}

// Decide implements link.Cluster.
func (l *Links) Decide(ctx context.Context, request wire.Message) (wire.Message, error) {
	return l.Broker.Forward(ctx, l.Broker.self(), request, request.Info().MaxVersion)
}

// Copies implements link.Cluster.
func (l *Links) Copies(ctx context.Context, partitions []kafka.TopicPartition) map[kafka.TopicPartition]*wire.DescribeLogDirsResponseLink {
	found := make(map[kafka.TopicPartition]*wire.DescribeLogDirsResponseLink, len(partitions))
	image := l.Broker.Image()
	if image == nil {
		return found
	}
	byLeader := make(map[int32][]kafka.TopicPartition)
	for _, tp := range partitions {
		if p := image.Topic(tp.Topic).Partition(tp.Partition); p != nil && p.Leader != kafka.NoNode {
			byLeader[p.Leader] = append(byLeader[p.Leader], tp)
		}
	}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for leader, led := range byLeader {
		wg.Go(func() {
			response := l.logDirs(ctx, leader, led)
			mu.Lock()
			defer mu.Unlock()
			for _, dir := range response.Results {
				for _, t := range dir.Topics {
					for _, p := range t.Partitions {
						if p.Link != nil {
							found[kafka.TopicPartition{Topic: t.Name, Partition: p.PartitionIndex}] = p.Link
						}
					}
				}
			}
		})
	}
	wg.Wait()
	return found
}

// logDirs asks a broker about its replicas of some partitions. The response is empty if it does not answer.
func (l *Links) logDirs(ctx context.Context, node int32, partitions []kafka.TopicPartition) *wire.DescribeLogDirsResponse {
	request := wire.NewDescribeLogDirsRequest()
	byTopic(partitions, func(topic string, partitions []int32) {
		request.Topics = append(request.Topics, wire.DescribeLogDirsRequestTopics{Topic: topic, Partitions: partitions})
	})
	if node == l.Broker.o.NodeID {
		return api.LogDirs(l.Replicas, request)
	}
	response, err := l.call(ctx, node, request)
	if err != nil {
		return wire.NewDescribeLogDirsResponse()
	}
	return response.(*wire.DescribeLogDirsResponse)
}

// call sends a request to another broker, and gives up when that one is fenced.
func (l *Links) call(ctx context.Context, node int32, request wire.Message) (wire.Message, error) {
	ctx, cancel := context.WithTimeout(ctx, l.Peers.Timeout)
	defer cancel()
	ctx, end := peer.While(ctx, func() bool {
		b := l.Broker.Image().Broker(node)
		return b != nil && !b.Fenced
	})
	defer end()
	return l.Peers.Call(ctx, node, linkLane, request)
}

// Commit implements link.Cluster.
func (l *Links) Commit(ctx context.Context, request *wire.OffsetCommitRequest) (*wire.OffsetCommitResponse, error) {
	begun := time.Now()
	for pause := backoffMin; ; pause = min(2*pause, backoffMax) {
		response, err := l.commit(ctx, request)
		if !kafka.CodeOf(err).Retriable() || time.Since(begun) > commitWithin {
			return response, err
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return nil, err
		}
	}
}

func (l *Links) commit(ctx context.Context, request *wire.OffsetCommitRequest) (*wire.OffsetCommitResponse, error) {
	offsets := l.Broker.Image().Topic(group.Topic)
	if offsets.NumPartitions() == 0 {
		l.CreateGroupTopic()
		return nil, kafka.CoordinatorNotAvailable.Errorf("%s does not exist yet", group.Topic)
	}
	switch node := offsets.Partitions[group.PartitionOf(request.GroupID, len(offsets.Partitions))].Leader; node {
	case kafka.NoNode:
		return nil, kafka.CoordinatorNotAvailable
	case l.Broker.o.NodeID:
		return l.commitHere(ctx, request)
	default:
		answer, err := l.call(ctx, node, request)
		if err != nil {
			return nil, err
		}
		response := answer.(*wire.OffsetCommitResponse)
		if len(response.Topics) == 0 || len(response.Topics[0].Partitions) == 0 {
			return nil, kafka.UnknownServerError.Errorf("the response of broker %d lacks the offsets", node)
		}
		if code := response.Topics[0].Partitions[0].ErrorCode; code.Retriable() && code != kafka.UnknownTopicID { // of the whole request
			return nil, code
		}
		return response, nil
	}
}

func (l *Links) commitHere(ctx context.Context, request *wire.OffsetCommitRequest) (*wire.OffsetCommitResponse, error) {
	type result struct {
		response *wire.OffsetCommitResponse
		err      error
	}
	done := make(chan result, 1)
	l.Groups.LinkCommit(request, func(response *wire.OffsetCommitResponse, err error) { done <- result{response, err} })
	select {
	case r := <-done:
		return r.response, r.err
	case <-ctx.Done():
		return nil, kafka.RequestTimedOut
	}
}
