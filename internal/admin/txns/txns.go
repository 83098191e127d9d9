// Package txns asks a cluster about its transactions, and finds and ends those that hang (KIP-664).
package txns

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

// Listing is a transactional id.
type Listing struct {
	ID          string `json:"transactionalId"`
	Coordinator int32  `json:"coordinator"`
	ProducerID  int64  `json:"producerId"`
	State       string `json:"state"`
}

// Filter selects the transactional ids to list. To list all, set Longer to -1 and leave the other fields zero.
type Filter struct {
	States    []string
	Producers []int64
	// Longer selects the ids whose transactions began more than this many milliseconds ago.
	Longer  int64
	Pattern string
}

// List lists transactional ids by name.
func List(ctx context.Context, client *kgo.Client, f Filter) (list []Listing, err error) {
	request := kmsg.NewPtrListTransactionsRequest()
	request.StateFilters, request.ProducerIDFilters, request.DurationFilterMillis = f.States, f.Producers, f.Longer
	if f.Pattern != "" {
		request.TransactionalIDPattern = &f.Pattern
	}
	err = kafkaerr.Settled(ctx, func() error {
		list = nil
		for _, shard := range client.RequestSharded(ctx, request) {
			if shard.Err != nil {
				return kafkaerr.Explain(shard.Err)
			}
			response := shard.Resp.(*kmsg.ListTransactionsResponse)
			if err := kafkaerr.Code(response.ErrorCode, nil); err != nil {
				return fmt.Errorf("the transactions of broker %d: %w", shard.Meta.NodeID, err)
			}
			if len(response.UnknownStateFilters) > 0 {
				return fmt.Errorf("there is no transaction state %s", response.UnknownStateFilters[0])
			}
			for _, t := range response.TransactionStates {
				list = append(list, Listing{t.TransactionalID, shard.Meta.NodeID, t.ProducerID, t.TransactionState})
			}
		}
		return nil
	})
	slices.SortFunc(list, func(a, b Listing) int { return cmp.Compare(a.ID, b.ID) })
	return list, err
}

// Description is what the coordinator of a transactional id knows of it.
type Description struct {
	Coordinator int32
	kmsg.DescribeTransactionsResponseTransactionState
}

// Partitions lists the partitions of the transaction, by topic and number.
func (d *Description) Partitions() (list []Partition) {
	for _, t := range d.Topics {
		list = append(list, offsets.Partitions(t.Topic, t.Partitions...)...)
	}
	slices.SortFunc(list, offsets.Compare)
	return list
}

// Partition names a partition.
type Partition = kafka.TopicPartition

// Describe describes one transactional id.
func Describe(ctx context.Context, client *kgo.Client, id string) (d Description, err error) {
	request := kmsg.NewPtrDescribeTransactionsRequest()
	request.TransactionalIDs = []string{id}
	err = kafkaerr.Settled(ctx, func() error {
		for _, shard := range client.RequestSharded(ctx, request) {
			if shard.Err != nil {
				return kafkaerr.Explain(shard.Err)
			}
			for _, one := range shard.Resp.(*kmsg.DescribeTransactionsResponse).TransactionStates {
				d = Description{shard.Meta.NodeID, one}
			}
		}
		return kafkaerr.Code(d.ErrorCode, nil)
	})
	return d, err
}

// Producer is a producer that a partition remembers.
type Producer struct {
	Partition
	kmsg.DescribeProducersResponseTopicPartitionActiveProducer
}

// Producers lists the producers of partitions, by partition and id. broker asks one replica instead of the leaders; -1 asks them.
func Producers(ctx context.Context, client *kgo.Client, partitions []Partition, broker int32) (list []Producer, err error) {
	for batch := range slices.Chunk(partitions, 500) {
		request := kmsg.NewPtrDescribeProducersRequest()
		for _, p := range batch {
			if n := len(request.Topics); n == 0 || request.Topics[n-1].Topic != p.Topic {
				request.Topics = append(request.Topics, kmsg.DescribeProducersRequestTopic{Topic: p.Topic})
			}
			t := &request.Topics[len(request.Topics)-1]
			t.Partitions = append(t.Partitions, p.Partition)
		}
		var responses []kmsg.Response
		if broker >= 0 {
			response, err := client.Broker(int(broker)).RetriableRequest(ctx, request)
			if err != nil {
				return nil, kafkaerr.Explain(err)
			}
			responses = append(responses, response)
		} else {
			for _, shard := range client.RequestSharded(ctx, request) {
				if shard.Err != nil {
					return nil, kafkaerr.Explain(shard.Err)
				}
				responses = append(responses, shard.Resp)
			}
		}
		for _, response := range responses {
			for _, t := range response.(*kmsg.DescribeProducersResponse).Topics {
				for _, p := range t.Partitions {
					if err := kafkaerr.Code(p.ErrorCode, p.ErrorMessage); err != nil {
						return nil, fmt.Errorf("the producers of %s-%d: %w", t.Topic, p.Partition, err)
					}
					for _, one := range p.ActiveProducers {
						list = append(list, Producer{Partition{Topic: t.Topic, Partition: p.Partition}, one})
					}
				}
			}
		}
	}
	slices.SortFunc(list, func(a, b Producer) int {
		return cmp.Or(offsets.Compare(a.Partition, b.Partition), cmp.Compare(a.ProducerID, b.ProducerID))
	})
	return list, nil
}

// All lists the partitions of a topic, or of every topic when that is ""; those with a replica on a broker unless it is -1.
func All(ctx context.Context, client *kgo.Client, topic string, broker int32) (list []Partition, err error) {
	var names []string
	if topic != "" {
		names = []string{topic}
	}
	topics, err := kadm.NewClient(client).ListTopicsWithInternal(ctx, names...)
	if err != nil {
		return nil, kafkaerr.Explain(err)
	}
	for _, t := range topics.Sorted() {
		if t.Err != nil {
			return nil, fmt.Errorf("the topic %s: %w", t.Topic, kafkaerr.Explain(t.Err))
		}
		for _, p := range t.Partitions.Sorted() {
			if broker < 0 || slices.Contains(p.Replicas, broker) {
				list = append(list, Partition{Topic: t.Topic, Partition: p.Partition})
			}
		}
	}
	return list, nil
}

// Hanging finds the transactions that have been open in partitions for longer than a time and that no coordinator will end: it
// does not know the producer, or not that its transaction has written there.
func Hanging(ctx context.Context, client *kgo.Client, partitions []Partition, broker int32, longer time.Duration) (hanging []Producer, err error) {
	producers, err := Producers(ctx, client, partitions, broker)
	if err != nil {
		return nil, err
	}
	limit := time.Now().Add(-longer).UnixMilli()
	open := slices.DeleteFunc(producers, func(p Producer) bool { return p.CurrentTxnStartOffset < 0 || p.LastTimestamp >= limit })
	if len(open) == 0 {
		return nil, nil
	}
	var ids []int64
	for _, p := range open {
		if !slices.Contains(ids, p.ProducerID) {
			ids = append(ids, p.ProducerID)
		}
	}
	listed, err := List(ctx, client, Filter{Producers: ids, Longer: -1})
	if err != nil {
		return nil, err
	}
	if err := coordinated(ctx, client); err != nil {
		return nil, err
	}
	expected := make(map[int64][]Partition)
	describe := func(ctx context.Context, l Listing) (Description, error) { return Describe(ctx, client, l.ID) }
	err = parallel.Ahead(ctx, listed, parallel.Requests, describe, func(l Listing, d Description, err error) error {
		if err != nil && !errors.Is(err, kerr.TransactionalIDNotFound) {
			return err
		}
		expected[l.ProducerID] = d.Partitions()
		return nil
	})
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(open, func(p Producer) bool { return slices.Contains(expected[p.ProducerID], p.Partition) }), nil
}

// coordinated returns an error if some transactions have no coordinator. No broker lists them, so they would seem to hang.
func coordinated(ctx context.Context, client *kgo.Client) error {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: new(kafka.TransactionStateTopic)}}
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return kafkaerr.Explain(err)
	}
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			if p.Leader < 0 {
				return fmt.Errorf("partition %d of %s has no leader, so it is unknown which transactions hang",
					p.Partition, kafka.TransactionStateTopic)
			}
		}
	}
	return nil
}

// Abort ends a transaction in one partition, whatever its coordinator says.
func Abort(ctx context.Context, client *kgo.Client, p Producer) error {
	request, marker, topic := kmsg.NewPtrWriteTxnMarkersRequest(), kmsg.NewWriteTxnMarkersRequestMarker(), kmsg.NewWriteTxnMarkersRequestMarkerTopic()
	topic.Topic, topic.Partitions = p.Topic, []int32{p.Partition.Partition}
	marker.ProducerID, marker.ProducerEpoch, marker.CoordinatorEpoch = p.ProducerID, int16(p.ProducerEpoch), max(p.CoordinatorEpoch, 0)
	marker.Topics = append(marker.Topics, topic)
	request.Markers = append(request.Markers, marker)
	for _, shard := range client.RequestSharded(ctx, request) {
		if shard.Err != nil {
			return kafkaerr.Explain(shard.Err)
		}
		for _, m := range shard.Resp.(*kmsg.WriteTxnMarkersResponse).Markers {
			for _, t := range m.Topics {
				for _, one := range t.Partitions {
					if err := kafkaerr.Code(one.ErrorCode, nil); err != nil {
						return err
					}
				}
			}
		}
	}
	return nil
}
