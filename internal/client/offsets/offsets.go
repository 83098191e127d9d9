// Package offsets finds positions in the logs of partitions: their starts, their ends, and the offsets of times.
package offsets

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// Map has an offset for each of some partitions.
type Map map[kafka.TopicPartition]int64

// Sorted returns the partitions by topic, then by number.
func (m Map) Sorted() []kafka.TopicPartition { return slices.SortedFunc(maps.Keys(m), Compare) }

// Of returns the offset of a partition, or nil.
func (m Map) Of(tp kafka.TopicPartition) *int64 {
	if offset, ok := m[tp]; ok {
		return &offset
	}
	return nil
}

// Compare orders partitions by topic, then by number.
func Compare(a, b kafka.TopicPartition) int {
	return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// Partitions joins the name of a topic with numbers of its partitions.
func Partitions(topic string, numbers ...int32) []kafka.TopicPartition {
	all := make([]kafka.TopicPartition, len(numbers))
	for i, n := range numbers {
		all[i] = kafka.TopicPartition{Topic: topic, Partition: n}
	}
	return all
}

// ByTopic returns the numbers of the partitions of each topic, sorted and each once.
func ByTopic(partitions []kafka.TopicPartition) map[string][]int32 {
	numbers := make(map[string][]int32)
	for _, tp := range slices.Compact(slices.SortedFunc(slices.Values(partitions), Compare)) {
		numbers[tp.Topic] = append(numbers[tp.Topic], tp.Partition)
	}
	return numbers
}

// Error says why a partition has no response.
type Error struct {
	kafka.TopicPartition
	Err error
}

func (e *Error) Error() string {
	return fmt.Sprintf("the offsets of partition %d of %s: %v", e.Partition, e.Topic, e.Err)
}

func (e *Error) Unwrap() error { return e.Err }

// Leaders sends ListOffsets requests to the leaders of partitions.
type Leaders struct {
	Client    *kgo.Client
	Committed bool          // a log ends at its last stable offset
	Timeout   time.Duration // how long a leader that cannot answer yet is asked again, as after an election
}

// List returns for each partition either the offset of a timestamp or an error. The timestamp may be one of kafka's special ones. The
// offset is -1 if the partition has no record from that time on.
func (l Leaders) List(ctx context.Context, partitions []kafka.TopicPartition, timestamp int64) (Map, map[kafka.TopicPartition]error) {
	found, failed := make(Map), make(map[kafka.TopicPartition]error)
	for deadline := time.Now().Add(l.Timeout); len(partitions) > 0; l.Client.ForceMetadataRefresh() {
		for _, shard := range l.Client.RequestSharded(ctx, l.request(partitions, timestamp)) {
			found.add(shard, failed)
		}
		partitions = slices.DeleteFunc(slices.Clone(partitions), func(tp kafka.TopicPartition) bool { return !kerr.IsRetriable(failed[tp]) })
		if len(partitions) == 0 || !time.Now().Before(deadline) || retry.Sleep(ctx, 100*time.Millisecond) != nil {
			break
		}
	}
	return found, failed
}

// At is List for a caller that needs every partition. Its error is an [Error], or that of ctx.
func (l Leaders) At(ctx context.Context, partitions []kafka.TopicPartition, timestamp int64) (Map, error) {
	found, failed := l.List(ctx, partitions, timestamp)
	for _, tp := range partitions {
		if found.Of(tp) == nil {
			return nil, cmp.Or[error](ctx.Err(), &Error{tp, cmp.Or(failed[tp], errMissingFromResponse)})
		}
	}
	return found, nil
}

var errMissingFromResponse = errors.New("the leader's response leaves the partition out")

// Known is List for a caller that has fresh metadata and little time. It asks each leader once, so a leader that is down costs no
// retries. The error is that of one of the partitions that the map lacks.
func (l Leaders) Known(ctx context.Context, topics kadm.TopicDetails, timestamp int64) (Map, error) {
	led := make(map[int32][]kafka.TopicPartition)
	for _, t := range topics {
		for _, p := range t.Partitions {
			if p.Leader >= 0 {
				led[p.Leader] = append(led[p.Leader], kafka.TopicPartition{Topic: t.Topic, Partition: p.Partition})
			}
		}
	}
	shards := make(chan kgo.ResponseShard)
	for leader, partitions := range led {
		go func() {
			request := l.request(partitions, timestamp)
			request.TimeoutMillis = 10_000 // for a search in object storage
			response, err := l.Client.Broker(int(leader)).Request(ctx, request)
			shards <- kgo.ResponseShard{Req: request, Resp: response, Err: err}
		}()
	}
	found, failed := make(Map), make(map[kafka.TopicPartition]error)
	for range led {
		found.add(<-shards, failed)
	}
	for _, err := range failed {
		return found, err
	}
	return found, nil
}

func (l Leaders) request(partitions []kafka.TopicPartition, timestamp int64) *kmsg.ListOffsetsRequest {
	request := kmsg.NewPtrListOffsetsRequest()
	if l.Committed {
		request.IsolationLevel = 1
	}
	for _, tp := range slices.Compact(slices.SortedFunc(slices.Values(partitions), Compare)) {
		if n := len(request.Topics); n == 0 || request.Topics[n-1].Topic != tp.Topic {
			request.Topics = append(request.Topics, kmsg.ListOffsetsRequestTopic{Topic: tp.Topic})
		}
		topic, p := &request.Topics[len(request.Topics)-1], kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = tp.Partition, timestamp
		topic.Partitions = append(topic.Partitions, p)
	}
	return request
}

// add files each partition of one leader's response in m or in failed.
func (m Map) add(shard kgo.ResponseShard, failed map[kafka.TopicPartition]error) {
	if shard.Err != nil {
		for _, t := range shard.Req.(*kmsg.ListOffsetsRequest).Topics {
			for _, p := range t.Partitions {
				failed[kafka.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = kafkaerr.Explain(shard.Err)
			}
		}
		return
	}
	for _, t := range shard.Resp.(*kmsg.ListOffsetsResponse).Topics {
		for _, p := range t.Partitions {
			tp := kafka.TopicPartition{Topic: t.Topic, Partition: p.Partition}
			if p.ErrorCode != 0 {
				failed[tp] = kafkaerr.Code(p.ErrorCode, nil)
				continue
			}
			m[tp] = p.Offset
			delete(failed, tp)
		}
	}
}
