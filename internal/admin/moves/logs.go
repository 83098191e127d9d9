package moves

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Dir is one log directory of a broker.
type Dir struct {
	Broker int32
	Path   string
	// Total and Free are -1 where the broker does not tell them.
	Total, Free int64
	Cordoned    bool
	// Err is set if the directory is offline.
	Err      error
	Replicas []Replica
}

// Replica is one log in a directory. The Written of a partition is the largest of its replicas', and its Read is their sum.
type Replica struct {
	Topic     string
	Partition int32
	Size      int64
	// Future says that this is the copy of a log that moves between two directories of the broker.
	Future bool
	// Written is bytes a second over a day, Read over ten minutes. Both are 0 where the broker does not tell them.
	Written, Read float64
	// Tiered is the bytes in object storage. Only the leader reports them, and only with the rates.
	Tiered    int64
	OffsetLag int64
	// Uncompacted is -1 if the topic is not compacted, or the broker does not tell.
	Uncompacted   int64
	CompactedFor  int64 // the value of compaction.requested.ms for which all was compacted
	Compacting    int8  // percent; -1 while it is not being compacted
	Uncompactable bool
}

// Size returns the bytes of the directory's replicas.
func (d *Dir) Size() (bytes int64) {
	for _, r := range d.Replicas {
		bytes += r.Size
	}
	return bytes
}

// Largest returns the largest replica of each partition.
func Largest(dirs []Dir) map[kafka.TopicPartition]Replica {
	largest := make(map[kafka.TopicPartition]Replica)
	for _, d := range dirs {
		for _, r := range d.Replicas {
			if tp := (kafka.TopicPartition{Topic: r.Topic, Partition: r.Partition}); r.Size >= largest[tp].Size {
				largest[tp] = r
			}
		}
	}
	return largest
}

// Logs returns the log directories of all brokers that are up, by broker, with the replicas of some partitions, or of all for nil. If
// some brokers do not answer, it returns the directories of the others and an error.
func Logs(ctx context.Context, client *kgo.Client, of []kafka.TopicPartition) ([]Dir, error) {
	return logs(ctx, client, of, false)
}

// Loads is Logs for all partitions, with the rates at which they are written and read.
func Loads(ctx context.Context, client *kgo.Client) ([]Dir, error) {
	return logs(ctx, client, nil, true)
}

// Sizes returns the largest replica of some partitions, or of all for nil, with the Tiered of its leader. Its error is that of Logs.
func Sizes(ctx context.Context, client *kgo.Client, of []kafka.TopicPartition) (map[kafka.TopicPartition]Replica, error) {
	dirs, err := logs(ctx, client, of, true)
	sizes := Largest(dirs)
	for _, d := range dirs {
		for _, r := range d.Replicas {
			tp := kafka.TopicPartition{Topic: r.Topic, Partition: r.Partition}
			if largest := sizes[tp]; r.Tiered > largest.Tiered {
				largest.Tiered = r.Tiered
				sizes[tp] = largest
			}
		}
	}
	return sizes, err
}

func logs(ctx context.Context, client *kgo.Client, of []kafka.TopicPartition, rates bool) ([]Dir, error) {
	brokers, err := listBrokers(ctx, client)
	if err != nil {
		return nil, err
	}
	dirs, errs := make([][]Dir, len(brokers)), make([]error, len(brokers))
	var wg sync.WaitGroup
	for i, id := range brokers {
		wg.Go(func() {
			if dirs[i], errs[i] = logsOf(ctx, client, id, of, rates); errs[i] != nil {
				errs[i] = fmt.Errorf("the log directories of broker %d: %w", id, errs[i])
			}
		})
	}
	wg.Wait()
	return slices.Concat(dirs...), cmp.Or(errs...)
}

// LogsOf is Logs for one broker. The directories are sorted by path.
func LogsOf(ctx context.Context, client *kgo.Client, broker int32, of []kafka.TopicPartition) ([]Dir, error) {
	return logsOf(ctx, client, broker, of, false)
}

func logsOf(ctx context.Context, client *kgo.Client, broker int32, of []kafka.TopicPartition, rates bool) (dirs []Dir, err error) {
	request := kmsg.NewPtrDescribeLogDirsRequest()
	if rates {
		requestPrivateFields(&request.UnknownTags)
	}
	if of != nil {
		request.Topics = []kmsg.DescribeLogDirsRequestTopic{}
	}
	for topic, numbers := range offsets.ByTopic(of) {
		request.Topics = append(request.Topics, kmsg.DescribeLogDirsRequestTopic{Topic: topic, Partitions: numbers})
	}
	reply, err := client.Broker(int(broker)).RetriableRequest(ctx, request)
	if err != nil {
		return nil, kafkaerr.Explain(err)
	}
	reply.SetVersion(max(reply.GetVersion(), 1)) // wire lacks version 0, which has the same fields
	var response wire.DescribeLogDirsResponse
	if err := withTags(&response, reply); err != nil {
		return nil, err
	}
	for _, r := range response.Results {
		dirs = append(dirs, dirOf(broker, &r))
	}
	slices.SortFunc(dirs, func(a, b Dir) int { return cmp.Compare(a.Path, b.Path) })
	return dirs, kafkaerr.Code(int16(response.ErrorCode), nil)
}

func dirOf(broker int32, r *wire.DescribeLogDirsResponseResults) Dir {
	d := Dir{Broker: broker, Path: r.LogDir, Total: r.TotalBytes, Free: r.UsableBytes, Cordoned: r.IsCordoned}
	d.Err = kafkaerr.Code(int16(r.ErrorCode), nil)
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			d.Replicas = append(d.Replicas, Replica{
				Topic: t.Name, Partition: p.PartitionIndex, Size: p.PartitionSize, Future: p.IsFutureKey, OffsetLag: p.OffsetLag,
				Written: float64(p.Written), Read: float64(p.Read), Tiered: p.Tiered,
				Uncompacted: p.Uncompacted, CompactedFor: p.CompactedFor, Compacting: p.Compacting, Uncompactable: p.Uncompactable,
			})
		}
	}
	return d
}

// listBrokers returns the ids of the brokers that are up, in order.
func listBrokers(ctx context.Context, client *kgo.Client) ([]int32, error) {
	racks, _, err := Current(ctx, client)
	return slices.Sorted(maps.Keys(racks)), err
}

// brokerResult is the outcome of a request to one broker.
type brokerResult struct {
	response kmsg.Response
	err      error
}

// sendToEach sends a request to several brokers at once.
func sendToEach(ctx context.Context, client *kgo.Client, brokers []int32, request func() kmsg.Request) []brokerResult {
	results := make([]brokerResult, len(brokers))
	var wg sync.WaitGroup
	for i, id := range brokers {
		wg.Go(func() { results[i].response, results[i].err = client.Broker(int(id)).Request(ctx, request()) })
	}
	wg.Wait()
	return results
}
