package link

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// readBytes is how much one read returns, unless the first batch is larger.
const readBytes = 1 << 20

// Read fetches batches of the source, and asks where its leader epochs end, for a client that compares a copy with it.
func (m *Manager) Read(ctx context.Context, link string,
	reads []wire.DescribeConfigsRequestReads) ([]wire.DescribeConfigsResponseReadResults, error) {
	s, err := m.source(link)
	if err != nil {
		return nil, err
	}
	if len(reads) == 1 && reads[0].Epoch < 0 { // the next piece of a log needs no round trip for metadata
		result := emptyReadResult()
		if s.read(ctx, s.recent.get(reads[0].Topic), reads[0], &result) == nil {
			return []wire.DescribeConfigsResponseReadResults{result}, nil
		}
	}
	var names []string
	for _, r := range reads {
		names = append(names, r.Topic)
	}
	slices.Sort(names)
	v, err := s.listTopics(ctx, viewLane, slices.Compact(names), nil)
	if err != nil {
		return nil, err
	}
	s.recent.add(v)
	results := make([]wire.DescribeConfigsResponseReadResults, len(reads))
	each(len(reads), func(i int) {
		results[i] = emptyReadResult()
		results[i].ErrorCode = kafka.CodeOf(s.read(ctx, v.topics[reads[i].Topic], reads[i], &results[i]))
	})
	return results, nil
}

func emptyReadResult() wire.DescribeConfigsResponseReadResults {
	return wire.DescribeConfigsResponseReadResults{EndOffset: kafka.NoOffset, Epoch: kafka.NoEpoch, EpochEnd: kafka.NoOffset}
}

// recentTopics caches, for some seconds, the partition leaders of the source topics that a client reads.
type recentTopics struct {
	mu      sync.Mutex
	topics  map[string]*sourceTopic
	expires time.Time
}

func (r *recentTopics) add(v *survey) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now := time.Now(); now.After(r.expires) {
		r.topics, r.expires = map[string]*sourceTopic{}, now.Add(10*time.Second)
	}
	maps.Copy(r.topics, v.topics)
}

// get returns nil for a topic that is not remembered.
func (r *recentTopics) get(name string) *sourceTopic {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Now().After(r.expires) {
		return nil
	}
	return r.topics[name]
}

func (s *source) read(ctx context.Context, t *sourceTopic, r wire.DescribeConfigsRequestReads,
	result *wire.DescribeConfigsResponseReadResults) error {
	switch {
	case t != nil && t.code != kafka.None:
		return t.code
	case t == nil || r.PartitionIndex < 0 || int(r.PartitionIndex) >= len(t.partitions):
		return kafka.UnknownTopicOrPartition
	case t.leader(r.PartitionIndex) < 0:
		return kafka.LeaderNotAvailable
	}
	if r.Epoch >= 0 {
		if err := s.readEpoch(ctx, t, r, result); err != nil {
			return err
		}
	}
	if r.Offset < 0 {
		return nil
	}
	p := wire.NewFetchRequestPartitions()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = r.PartitionIndex, r.Offset, readBytes
	request := wire.NewFetchRequest()
	request.MaxBytes = readBytes
	request.Topics = []wire.FetchRequestTopics{{TopicID: t.id, Topic: t.name, Partitions: []wire.FetchRequestPartitions{p}}}
	response, err := call[*wire.FetchResponse](ctx, s, t.leader(r.PartitionIndex), viewLane, request)
	if err != nil {
		return err
	}
	if len(response.Responses) != 1 || len(response.Responses[0].Partitions) != 1 {
		return kafka.ThrottlingQuotaExceeded // a source that throttles answers without partitions
	}
	partitionResponse := &response.Responses[0].Partitions[0]
	result.Records, result.EndOffset = partitionResponse.Records, partitionResponse.HighWatermark
	if partitionResponse.ErrorCode != kafka.None {
		return partitionResponse.ErrorCode
	}
	return nil
}

func (s *source) readEpoch(ctx context.Context, t *sourceTopic, r wire.DescribeConfigsRequestReads,
	result *wire.DescribeConfigsResponseReadResults) error {
	request := &wire.OffsetForLeaderEpochRequest{ReplicaID: kafka.NoNode, Topics: []wire.OffsetForLeaderEpochRequestTopics{{Topic: t.name,
		Partitions: []wire.OffsetForLeaderEpochRequestPartitions{
			{Partition: r.PartitionIndex, CurrentLeaderEpoch: kafka.NoEpoch, LeaderEpoch: r.Epoch}}}}}
	response, err := call[*wire.OffsetForLeaderEpochResponse](ctx, s, t.leader(r.PartitionIndex), viewLane, request)
	if err != nil {
		return err
	}
	if len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
		return kafka.UnknownServerError
	}
	partitionResponse := response.Topics[0].Partitions[0]
	if partitionResponse.ErrorCode != kafka.None {
		return partitionResponse.ErrorCode
	}
	result.Epoch, result.EpochEnd = partitionResponse.LeaderEpoch, partitionResponse.EndOffset
	return nil
}
