package groups

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/kafka"
)

// TimestampReader returns the options of a client for TimestampsAt. The broker sends one batch, however few bytes are asked for.
func TimestampReader() []kgo.Opt {
	return []kgo.Opt{kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.KeepControlRecords(), kgo.FetchMaxPartitionBytes(1)}
}

// Stamp is the timestamp of a record.
type Stamp struct {
	time.Time
	Marker bool // the record ends a transaction
}

// TimestampsAt reads one record of each partition, the first one from an offset on, for its timestamp. It leaves out partitions that
// do not answer before ctx ends. The client is of no use afterwards.
func TimestampsAt(ctx context.Context, client *kgo.Client, offsets map[kafka.TopicPartition]int64) map[kafka.TopicPartition]Stamp {
	from := map[string]map[int32]kgo.Offset{}
	for at, offset := range offsets {
		if from[at.Topic] == nil {
			from[at.Topic] = map[int32]kgo.Offset{}
		}
		from[at.Topic][at.Partition] = kgo.NewOffset().At(offset)
	}
	client.AddConsumePartitions(from)
	found := make(map[kafka.TopicPartition]Stamp, len(offsets))
	for left := maps.Clone(offsets); len(left) > 0 && ctx.Err() == nil; {
		read := map[string][]int32{}
		client.PollFetches(ctx).EachPartition(func(p kgo.FetchTopicPartition) {
			if errors.Is(p.Err, kerr.TopicAuthorizationFailed) || len(p.Records) > 0 {
				delete(left, kafka.TopicPartition{Topic: p.Topic, Partition: p.Partition})
			}
			if len(p.Records) > 0 {
				first := p.Records[0]
				found[kafka.TopicPartition{Topic: p.Topic, Partition: p.Partition}] = Stamp{first.Timestamp, first.Attrs.IsControl()}
				read[p.Topic] = append(read[p.Topic], p.Partition)
			}
		})
		client.PauseFetchPartitions(read)
	}
	return found
}
