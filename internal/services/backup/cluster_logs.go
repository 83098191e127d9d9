package backup

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/kafka"
)

const (
	brokerFetchBytes    = 8 << 20
	partitionFetchBytes = 4 << 20
	// fetchWaitMs gives a leader time to read from tiered storage.
	fetchWaitMs = 500
)

// routes groups the indexes of a list of partitions by leader and topic, in the order of their first appearance.
type routes struct {
	leaders []int32
	topics  map[int32][][]int
	index   map[kafka.TopicPartition]int
	names   map[kafka.TopicID]string
}

func route(of []*partition) routes {
	type key struct {
		node  int32
		topic *topic
	}
	r := routes{topics: map[int32][][]int{}, index: make(map[kafka.TopicPartition]int, len(of)), names: map[kafka.TopicID]string{}}
	indexes := map[key]int{}
	for i, p := range of {
		k := key{p.leader.node, p.topic}
		index, ok := indexes[k]
		if !ok {
			index = len(r.topics[k.node])
			indexes[k], r.topics[k.node], r.names[p.topic.id] = index, append(r.topics[k.node], nil), p.topic.name
		}
		r.topics[k.node][index], r.index[p.name()] = append(r.topics[k.node][index], i), i
	}
	r.leaders = slices.Sorted(maps.Keys(r.topics))
	return r
}

func (c *cluster) offsets(ctx context.Context, of []*partition, which offsetKind) (all []int64, failure error) {
	r, all := route(of), slices.Repeat([]int64{-1}, len(of))
	request := func(broker int32) kmsg.Request { return listOffsetsRequest(of, r.topics[broker], which) }
	requestEach(ctx, c, r.leaders, request, func(_ int32, response *kmsg.ListOffsetsResponse, err error) {
		failure = cmp.Or(failure, err)
		if err != nil {
			return
		}
		for _, t := range response.Topics {
			for _, p := range t.Partitions {
				if i, ok := r.index[kafka.TopicPartition{Topic: t.Topic, Partition: p.Partition}]; ok && p.ErrorCode == 0 {
					all[i] = max(p.Offset, -1)
				} else if ok && failure == nil {
					failure = of[i].failed(refusal(p.ErrorCode, "DESCRIBE on the topic", t.Topic))
				}
			}
		}
	})
	if i := slices.Index(all, -1); i >= 0 && failure == nil {
		failure = of[i].failed(errNoResponse)
	}
	return all, failure
}

func listOffsetsRequest(of []*partition, topics [][]int, which offsetKind) *kmsg.ListOffsetsRequest {
	const latest, earliest = -1, -2
	request, timestamp := kmsg.NewPtrListOffsetsRequest(), int64(latest)
	switch which {
	case logStart:
		timestamp = earliest
	case lastStable:
		request.IsolationLevel = 1
	}
	request.TimeoutMillis = 1000 // the client adds this to its own limit; these offsets need no tiered storage
	for _, indexes := range topics {
		t := kmsg.ListOffsetsRequestTopic{Topic: of[indexes[0]].topic.name}
		for _, i := range indexes {
			t.Partitions = append(t.Partitions,
				kmsg.ListOffsetsRequestTopicPartition{Partition: of[i].index, CurrentLeaderEpoch: of[i].leader.epoch, Timestamp: timestamp})
		}
		request.Topics = append(request.Topics, t)
	}
	return request
}

func (c *cluster) fetch(ctx context.Context, copies []*logCopy, bytes int) []fetched {
	of, all := make([]*partition, len(copies)), make([]fetched, len(copies))
	for i, held := range copies {
		of[i] = held.of
	}
	r := route(of)
	request := func(broker int32) kmsg.Request {
		return fetchRequest(copies, r.topics[broker], int32(min(bytes/len(r.leaders)+1, brokerFetchBytes)))
	}
	requestEach(ctx, c, r.leaders, request, func(broker int32, response *kmsg.FetchResponse, err error) {
		if err == nil && response.Version < 12 { // it would not report a truncation
			err = errOldSource
		} else if err == nil {
			err = kerr.ErrorForCode(response.ErrorCode)
		}
		var confirmed map[kafka.TopicID]bool
		if err == nil && response.Version == 12 {
			confirmed, err = c.idsAfter(ctx, broker, response)
		}
		if err != nil {
			for _, i := range slices.Concat(r.topics[broker]...) {
				all[i].err = err
			}
			return
		}
		for _, t := range response.Topics {
			name := cmp.Or(t.Topic, r.names[t.TopicID])
			for _, p := range t.Partitions {
				switch i, requested := r.index[kafka.TopicPartition{Topic: name, Partition: p.Partition}]; {
				case !requested:
				case confirmed != nil && !confirmed[of[i].topic.id]:
					all[i].err = errChanged
				default:
					all[i] = fetchedOf(&p, name)
				}
			}
		}
		all[r.topics[broker][0][0]].first = response.ThrottleMillis == 0
	})
	return all
}

// idsAfter returns the ids that the topics of a fetch have now. Before Kafka 3.1 a fetch goes by name, so a topic that was created
// again would continue or end the copy of the deleted one (rule 8a).
func (c *cluster) idsAfter(ctx context.Context, broker int32, fetchResponse *kmsg.FetchResponse) (map[kafka.TopicID]bool, error) {
	request := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}} // nil would mean all topics
	for _, t := range fetchResponse.Topics {
		request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &t.Topic})
	}
	response, err := request.RequestWith(ctx, c.client.Broker(int(broker)))
	if err != nil {
		return nil, err
	}
	ids := map[kafka.TopicID]bool{}
	for _, t := range response.Topics {
		ids[t.TopicID] = true
	}
	return ids, nil
}

func fetchedOf(p *kmsg.FetchResponseTopicPartition, topic string) fetched {
	if p.ErrorCode == kerr.OffsetOutOfRange.Code || p.ErrorCode == 0 && p.DivergingEpoch.EndOffset >= 0 { // rules 8b and 8c
		return fetched{err: errOutOfRange}
	}
	return fetched{responded: p.PreferredReadReplica < 0, batches: p.RecordBatches, start: p.LogStartOffset, high: p.HighWatermark,
		err: refusal(p.ErrorCode, "READ on the topic", topic)}
}

func fetchRequest(copies []*logCopy, topics [][]int, bytes int32) *kmsg.FetchRequest {
	request := kmsg.NewPtrFetchRequest()
	request.MaxBytes, request.SessionEpoch = bytes, -1
	for _, indexes := range topics {
		of := copies[indexes[0]].of.topic
		t := kmsg.FetchRequestTopic{Topic: of.name, TopicID: of.id, Partitions: make([]kmsg.FetchRequestTopicPartition, len(indexes))}
		for n, i := range indexes {
			c, p := copies[i], &t.Partitions[n]
			p.Default()
			p.Partition, p.CurrentLeaderEpoch, p.PartitionMaxBytes = c.of.index, c.of.leader.epoch, min(bytes, partitionFetchBytes)
			p.FetchOffset, p.LastFetchedEpoch = c.Next, c.Epoch
			if c.behind() {
				request.MinBytes, request.MaxWaitMillis = 1, fetchWaitMs
			}
		}
		request.Topics = append(request.Topics, t)
	}
	return request
}

func (c *cluster) oldestProducer(ctx context.Context, p *partition) int64 {
	request := kmsg.NewPtrDescribeProducersRequest()
	request.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: p.topic.name, Partitions: []int32{p.index}}}
	response, err := request.RequestWith(ctx, c.client)
	if err != nil || len(response.Topics) == 0 || len(response.Topics[0].Partitions) == 0 {
		return -1
	}
	id, first := int64(-1), p.high
	for _, producer := range response.Topics[0].Partitions[0].ActiveProducers {
		if at := producer.CurrentTxnStartOffset; 0 <= at && at < first {
			id, first = producer.ProducerID, at
		}
	}
	return id
}
