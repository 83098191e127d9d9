package broker

import (
	"cmp"
	"context"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/peer"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// timestampLane keeps the requests for which a leader reads its disk apart from all others.
const timestampLane peer.Lane = 53

// Ends asks the leaders of partitions for their end offsets, as a consumer would see them.
type Ends struct {
	NodeID int32
	Image  func() *metadata.Image
	// Here answers a query from this broker's own replicas.
	Here  func(replica.OffsetQuery) (replica.OffsetResult, error)
	Peers *Peers
	// Timestamp is a negative timestamp of ListOffsets, for another offset than the end. Zero asks for the end.
	Timestamp int64
	// Isolation makes the end the last stable offset if it is kafka.ReadCommitted.
	Isolation kafka.IsolationLevel
}

func (e *Ends) timestamp() int64 { return cmp.Or(e.Timestamp, kafka.TimestampLatest) }

// End is what a leader has answered for a partition.
type End struct {
	Offset int64
	// Timestamps are in milliseconds, by offset. They lack what the leader has not read; a leader of an older release reads none.
	Timestamps map[int64]int64
}

// Of implements group.EndOffsets.
func (e *Ends) Of(partitions []kafka.TopicPartition, done func(offsets []int64, errs []error)) {
	byLeader := e.byLeader(partitions)
	offsets := make([]int64, len(partitions)) // each element is written once, before parts.arrived is called for it
	parts := newParts(len(partitions), len(byLeader), func(errs []error) { done(offsets, errs) })
	for leader, led := range byLeader {
		e.listOffsets(leader, peer.Requests, led.partitions, nil, func(ends []End, errs []error) {
			for i, index := range led.indexes {
				offsets[index] = ends[i].Offset
			}
			parts.arrived(led.indexes, errs)
		})
	}
}

// WithTimestamps asks for the ends of partitions, and asks other brokers for the timestamps at some offsets too. It sends one request to
// each leader. wait returns the ends that are known when all leaders have answered or its context ends; it is called once.
func (e *Ends) WithTimestamps(partitions []kafka.TopicPartition, at map[kafka.TopicPartition][]int64) (
	wait func(context.Context) map[kafka.TopicPartition]End) {
	type result struct {
		partitions []kafka.TopicPartition
		ends       []End
		errs       []error
	}
	byLeader := e.byLeader(partitions)
	results := make(chan result, len(byLeader))
	for leader, led := range byLeader {
		e.listOffsets(leader, timestampLane, led.partitions, at, func(ends []End, errs []error) { results <- result{led.partitions, ends, errs} })
	}
	return func(ctx context.Context) map[kafka.TopicPartition]End {
		known := make(map[kafka.TopicPartition]End, len(partitions))
		for range len(byLeader) {
			var a result
			select {
			case a = <-results:
			case <-ctx.Done():
				if len(results) == 0 {
					return known
				}
				a = <-results
			}
			for i, tp := range a.partitions {
				if a.errs[i] == nil {
					known[tp] = a.ends[i]
				}
			}
		}
		return known
	}
}

// ledPartitions are the partitions of one leader, and their indexes in the caller's list.
type ledPartitions struct {
	partitions []kafka.TopicPartition
	indexes    []int
}

// byLeader groups partitions by their leaders; kafka.NoNode has those without one.
func (e *Ends) byLeader(partitions []kafka.TopicPartition) map[int32]ledPartitions {
	image, byLeader := e.Image(), make(map[int32]ledPartitions)
	for i, tp := range partitions {
		leader := kafka.NoNode
		if p := image.Topic(tp.Topic).Partition(tp.Partition); p != nil {
			leader = p.Leader
		}
		led := byLeader[leader]
		byLeader[leader] = ledPartitions{append(led.partitions, tp), append(led.indexes, i)}
	}
	return byLeader
}

// listOffsets queries a leader, which may be this broker or none. done gets an end and an error for each partition.
func (e *Ends) listOffsets(leader int32, lane peer.Lane, partitions []kafka.TopicPartition, at map[kafka.TopicPartition][]int64, done func([]End, []error)) {
	ends := make([]End, len(partitions))
	switch leader {
	case kafka.NoNode:
		done(ends, repeated(len(partitions), kafka.LeaderNotAvailable))
	case e.NodeID:
		errs := make([]error, len(partitions))
		for i, tp := range partitions {
			found, err := e.Here(replica.OffsetQuery{Topic: tp.Topic, Partition: tp.Partition, CurrentLeaderEpoch: kafka.NoEpoch,
				Timestamp: e.timestamp(), ReplicaID: kafka.NoNode, Isolation: e.Isolation})
			ends[i].Offset, errs[i] = found.Offset, err
		}
		done(ends, errs)
	default:
		r := remote{e.Peers, leader}
		leads := func(image *metadata.Image) bool {
			return !slices.ContainsFunc(partitions, func(tp kafka.TopicPartition) bool { return !r.leads(image, tp.Topic, tp.Partition) })
		}
		take := func(response wire.Message, found map[kafka.TopicPartition]error) {
			listed := endsIn(response.(*wire.ListOffsetsResponse), at, found)
			for i, tp := range partitions {
				ends[i] = listed[tp]
			}
		}
		request := endsRequest(partitions, e.timestamp(), at)
		request.IsolationLevel = int8(e.Isolation)
		r.sendToLeader(lane, request, leads, partitions, func(errs []error) { done(ends, errs) }, take)
	}
}

// endsRequest asks for one offset of each partition, and for the timestamps at some offsets.
func endsRequest(partitions []kafka.TopicPartition, timestamp int64, at map[kafka.TopicPartition][]int64) *wire.ListOffsetsRequest {
	request := wire.NewListOffsetsRequest()
	request.ReplicaID, request.FromNode = kafka.NoNode, true
	byTopic(partitions, func(topic string, partitions []int32) {
		t := wire.ListOffsetsRequestTopics{Name: topic}
		for _, p := range partitions {
			t.Partitions = append(t.Partitions, wire.ListOffsetsRequestPartitions{PartitionIndex: p, CurrentLeaderEpoch: kafka.NoEpoch,
				Timestamp: timestamp, TimestampsAt: at[kafka.TopicPartition{Topic: topic, Partition: p}]})
		}
		request.Topics = append(request.Topics, t)
	})
	return request
}

// endsIn reads the response to an endsRequest, and puts the error of each partition into errs.
func endsIn(response *wire.ListOffsetsResponse, at map[kafka.TopicPartition][]int64, errs map[kafka.TopicPartition]error) map[kafka.TopicPartition]End {
	ends := make(map[kafka.TopicPartition]End)
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			tp, end := kafka.TopicPartition{Topic: t.Name, Partition: p.PartitionIndex}, End{Offset: p.Offset}
			for i, offset := range at[tp] {
				if i >= len(p.Timestamps) || p.Timestamps[i] < 0 {
					continue
				}
				if end.Timestamps == nil {
					end.Timestamps = make(map[int64]int64)
				}
				end.Timestamps[offset] = p.Timestamps[i]
			}
			errs[tp], ends[tp] = refusal(p.ErrorCode), end
		}
	}
	return ends
}
