package groups

import (
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Offset is the position of a group in a partition: its committed offset, or the start offset of a share group.
type Offset struct {
	At          *int64 // nil if the group has none yet, or with Err
	LeaderEpoch int32  // -1 if unknown
	Metadata    string
	Unfinished  *int64 // in a share group: the records from At on that are neither acknowledged nor archived; nil if unknown
	Waiting     int64  // in a share group with a retry delay: the unfinished records that have failed before
	Err         error
}

// FetchOffsets reads the offsets of groups. A group whose offsets cannot be read gets OffsetsErr. It may run at the same time as Describe.
func FetchOffsets(ctx context.Context, client *kgo.Client, groups ...*Group) {
	run(ctx, client, groups, map[string]request{Classic: fetchCommitted, Consumer: fetchCommitted, Streams: fetchCommitted, Share: fetchShareOffsets},
		func(g *Group) *error { return &g.OffsetsErr })
}

func fetchCommitted(ctx context.Context, client *kgo.Client, names []string, b batch) error {
	for name, r := range kadm.NewClient(client).FetchManyOffsets(ctx, names...) {
		g := b.take(name)
		g.OffsetsErr, g.Offsets = r.Err, make(map[kafka.TopicPartition]Offset)
		r.Fetched.Each(func(o kadm.OffsetResponse) {
			g.Offsets[kafka.TopicPartition{Topic: o.Topic, Partition: o.Partition}] = Offset{
				At: known(o.At, o.Err), LeaderEpoch: o.LeaderEpoch, Metadata: o.Metadata, Err: o.Err}
		})
	}
	return nil
}

func fetchShareOffsets(ctx context.Context, client *kgo.Client, names []string, b batch) error {
	request := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	for _, name := range names {
		request.Groups = append(request.Groups, kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: name})
	}
	return eachShard(ctx, client, request, func(r *kmsg.DescribeShareGroupOffsetsResponse, _ kgo.BrokerMetadata) {
		for _, d := range r.Groups {
			g := b.take(d.GroupID)
			g.OffsetsErr, g.Offsets = kafkaerr.Code(d.ErrorCode, d.ErrorMessage), make(map[kafka.TopicPartition]Offset)
			for _, t := range d.Topics {
				for _, p := range t.Partitions {
					o := Offset{LeaderEpoch: p.LeaderEpoch, Err: kafkaerr.Code(p.ErrorCode, p.ErrorMessage)}
					if o.At = known(p.StartOffset, o.Err); o.At != nil {
						o.Unfinished, o.Waiting = known(p.Lag, nil), waiting(&p.UnknownTags)
					}
					g.Offsets[kafka.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = o
				}
			}
		}
	})
}

// waiting reads the private tag of a partition in DescribeShareGroupOffsets.
func waiting(tags *kmsg.Tags) (n int64) {
	tags.Each(func(tag uint32, value []byte) {
		if tag == uint32(wire.FirstPrivate) && len(value) == 4 {
			n = int64(binary.BigEndian.Uint32(value))
		}
	})
	return n
}

// known returns nil for the protocol's -1, and with an error.
func known(n int64, err error) *int64 {
	if n < 0 || err != nil {
		return nil
	}
	return &n
}

// Committed returns the partitions in which the group has an offset, sorted.
func (g *Group) Committed() []kafka.TopicPartition {
	return slices.DeleteFunc(slices.SortedFunc(maps.Keys(g.Offsets), Compare), func(tp kafka.TopicPartition) bool { return g.Offsets[tp].At == nil })
}

// Topics returns the topics that are assigned to members or appear in the offsets, sorted.
func (g *Group) Topics() []string {
	topics := []string{}
	for _, p := range g.Lags(nil, nil) {
		topics = append(topics, p.Topic)
	}
	return slices.Compact(topics)
}

// Lag is how far a group is behind in one partition. Unknown values are nil.
type Lag struct {
	kafka.TopicPartition
	Offset
	Members    []*Member // several only in a share group
	Start, End *int64    // of the log
	Behind     *int64    // offsets between the group and the end; in a share group, the unfinished records
	Retained   *int64    // the part of Behind that retention has not deleted
	Open       *int64    // see FindOpenTransactions
	Exact      bool      // the caller has read a record within the lag, so a single offset is no marker
	Drained    bool      // the caller has read the lag up to Open or End, and found only markers and aborted records
	OutOfRange bool      // see FindOutOfRange
}

// Lags compares a group with the start and end offsets of the logs; either map may lack partitions. It returns the partitions that are
// assigned to members or appear in the offsets, sorted.
func (g *Group) Lags(starts, ends map[kafka.TopicPartition]int64) []Lag {
	owners := make(map[kafka.TopicPartition][]*Member, len(g.Offsets))
	for tp := range g.Offsets {
		owners[tp] = nil
	}
	for i := range g.Members {
		for _, tp := range g.Members[i].Assigned {
			owners[tp] = append(owners[tp], &g.Members[i])
		}
	}
	lags := make([]Lag, 0, len(owners))
	for _, tp := range slices.SortedFunc(maps.Keys(owners), Compare) {
		l := Lag{TopicPartition: tp, Offset: g.Offsets[tp], Members: owners[tp]}
		if start, ok := starts[tp]; ok {
			l.Start = &start
		}
		if end, ok := ends[tp]; ok {
			l.End = &end
		}
		measured := l.paced()
		measured.Measure(g.Type == Share)
		l.Behind, l.Retained = measured.Behind, measured.Retained
		lags = append(lags, l)
	}
	return lags
}

// LogOffsets returns the starts or the ends of the group's logs, for Lags. It leaves out the partitions that are gone, and fails if another
// one has no response: a sum without it would be too small.
func (g *Group) LogOffsets(ctx context.Context, leaders offsets.Leaders, timestamp int64) (offsets.Map, error) {
	var partitions []kafka.TopicPartition
	for _, l := range g.Lags(nil, nil) {
		partitions = append(partitions, l.TopicPartition)
	}
	leaders.Timeout = 2 * time.Second // for an election
	found, failed := leaders.List(ctx, partitions, timestamp)
	for _, tp := range partitions {
		if err := failed[tp]; err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
			return found, &offsets.Error{TopicPartition: tp, Err: err}
		}
	}
	return found, nil
}

// FindOutOfRange sets OutOfRange where a committed offset is beyond the end of the log. It asks for those ends again, because the
// caller may have read them before the offsets.
func FindOutOfRange(ctx context.Context, client *kgo.Client, lagsOfGroups ...[]Lag) {
	ahead := make(map[kafka.TopicPartition][]*Lag)
	for _, lags := range lagsOfGroups {
		for i, l := range lags {
			if l.At != nil && l.End != nil && *l.At > *l.End {
				ahead[l.TopicPartition] = append(ahead[l.TopicPartition], &lags[i])
			}
		}
	}
	// Where a leader does not answer, nothing is reported.
	ends, _ := offsets.Leaders{Client: client}.List(ctx, slices.Collect(maps.Keys(ahead)), kafka.TimestampLatest)
	for tp, end := range ends {
		for _, l := range ahead[tp] {
			l.OutOfRange = *l.At > end
		}
	}
}
