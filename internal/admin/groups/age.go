package groups

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/kafka"
)

// TimestampReader returns the options of a client for TimestampsAt. Only the first partition of a response gets a batch that exceeds
// the limit, so the limit admits the 16 KiB of a default batch.size.
func TimestampReader() []kgo.Opt {
	return []kgo.Opt{
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.KeepControlRecords(),
		kgo.FetchMaxPartitionBytes(17 << 10), kgo.FetchMaxBytes(512 << 10),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
	}
}

// Stamp is the timestamp of a record.
type Stamp struct {
	time.Time
	// None says that only transaction markers, aborted records or an open transaction follow. Time is that of the last marker, or zero.
	None bool
}

// TimestampsAt reads the timestamp of the first record from an offset on, in each partition. It reads as a consumer with read_committed
// does, unless the offset is above the last stable offset. It leaves out partitions that do not answer before ctx ends. The client is
// of no use afterwards.
func TimestampsAt(ctx context.Context, client *kgo.Client, from map[kafka.TopicPartition]int64) map[kafka.TopicPartition]Stamp {
	found := make(map[kafka.TopicPartition]Stamp, len(from))
	stable, _ := offsets.Leaders{Client: client, Committed: true}.List(ctx, slices.Collect(maps.Keys(from)), kafka.TimestampLatest)
	below, above := offsets.Map{}, offsets.Map{}
	for tp, offset := range from {
		switch end, known := stable[tp]; {
		case !known || offset < end:
			below[tp] = offset
		case offset == end:
			found[tp] = Stamp{None: true}
		default:
			above[tp] = offset
		}
	}
	readStamps(ctx, client, below, found)
	if len(above) == 0 {
		return found
	}
	if uncommitted, err := transport.NewClient(append(slices.Clone(client.Opts()), kgo.FetchIsolationLevel(kgo.ReadUncommitted()))...); err == nil {
		defer uncommitted.Close()
		readStamps(ctx, uncommitted, above, found)
	}
	return found
}

// readStamps reads the timestamps at the offsets in left. It moves each partition whose timestamp it has read from left to found.
func readStamps(ctx context.Context, client *kgo.Client, left offsets.Map, found map[kafka.TopicPartition]Stamp) {
	from := map[string]map[int32]kgo.Offset{}
	for at, offset := range left {
		if from[at.Topic] == nil {
			from[at.Topic] = map[int32]kgo.Offset{}
		}
		from[at.Topic][at.Partition] = kgo.NewOffset().At(offset)
	}
	client.AddConsumePartitions(from)
	for len(left) > 0 && ctx.Err() == nil {
		read := map[string][]int32{}
		client.PollFetches(ctx).EachPartition(func(p kgo.FetchTopicPartition) {
			tp := kafka.TopicPartition{Topic: p.Topic, Partition: p.Partition}
			if _, wanted := left[tp]; !wanted {
				return
			}
			if stamp, known := firstStamp(&p.FetchPartition); known {
				found[tp] = stamp
			} else if !errors.Is(p.Err, kerr.TopicAuthorizationFailed) {
				return
			}
			delete(left, tp)
			read[p.Topic] = append(read[p.Topic], p.Partition)
		})
		client.PauseFetchPartitions(read)
	}
}

// firstStamp returns false if a later fetch may have the first record.
func firstStamp(p *kgo.FetchPartition) (stamp Stamp, known bool) {
	for _, r := range p.Records {
		if !r.Attrs.IsControl() {
			return Stamp{Time: r.Timestamp}, true
		}
		stamp = Stamp{Time: r.Timestamp, None: true}
		known = r.Offset+1 == p.LastStableOffset || r.Offset+1 >= p.HighWatermark
	}
	return stamp, known
}
