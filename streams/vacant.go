package streams

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/kafka"
)

// quiet is how long a reader waits for a record below an end before it asks whether there is one.
const quiet = 300 * time.Millisecond

// vacant reports whether a partition has nothing to read from one offset up to another. Compaction may take the last records of a log,
// and leave batches without records: the client passes over them and returns nothing. What can't be known now counts as something to read.
func (i *instance) vacant(ctx context.Context, topic string, partition int32, from, to int64) bool {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	tp := kafka.TopicPartition{Topic: topic, Partition: partition}
	starts, err := i.offsetsAt(ctx, []kafka.TopicPartition{tp}, kafka.TimestampEarliest)
	if err != nil {
		return false
	}
	topics, err := i.admin.ListTopics(ctx, topic)
	if err != nil {
		return false
	}
	leader := topics[topic].Partitions[partition].Leader
	for from = max(from, starts[tp]); from < to; {
		request := kmsg.NewPtrFetchRequest()
		request.MinBytes, request.MaxBytes, request.IsolationLevel = 0, 1<<20, 1
		asked, part := kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestTopicPartition()
		asked.Topic, asked.TopicID = topic, topics[topic].ID
		part.Partition, part.FetchOffset, part.PartitionMaxBytes = partition, from, 1<<16
		asked.Partitions = append(asked.Partitions, part)
		request.Topics = append(request.Topics, asked)
		answer, err := i.client.Broker(int(leader)).RetriableRequest(ctx, request)
		if err != nil {
			return false
		}
		response := answer.(*kmsg.FetchResponse)
		if response.ErrorCode != 0 || len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
			return false
		}
		// Below the last stable offset, no answer is empty but that at the end of the log.
		found := &response.Topics[0].Partitions[0]
		if found.ErrorCode != 0 || found.LastStableOffset < to {
			return false
		}
		if len(found.RecordBatches) == 0 {
			return response.ThrottleMillis == 0
		}
		read, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{KeepControlRecords: true, Offset: from, IsolationLevel: kgo.ReadCommitted(), Topic: topic, Partition: partition},
			found, kgo.DefaultDecompressor(), nil)
		if len(read.Records) > 0 {
			return read.Records[0].Offset >= to
		}
		if read.Err != nil || next <= from {
			return false
		}
		from = next
	}
	return true
}
