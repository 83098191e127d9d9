package broker

import (
	"context"
	"sync"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/api"
	"github.com/millrace-io/millrace/server/internal/coordinator/group"
	"github.com/millrace-io/millrace/server/internal/peer"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// linkLane keeps the commits of links, which wait for disks, apart from other requests.
const linkLane peer.Lane = 55

// Links sends the requests of the cluster links that this broker coordinates to the nodes of this cluster.
type Links struct {
	Broker   *Broker
	Replicas *replica.Manager
	Groups   *group.Coordinator
	Peers    *Peers
	// CreateGroupTopic requests the creation of __consumer_offsets, and does not wait.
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
