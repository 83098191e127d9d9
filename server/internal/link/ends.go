package link

import (
	"context"
	"maps"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/peer"
)

// ends returns the high watermarks of some partitions of a survey. It leaves out those whose leader does not answer.
func (s *source) ends(ctx context.Context, lane peer.Lane, v *survey, wanted map[kafka.TopicPartition]bool) map[kafka.TopicPartition]int64 {
	if len(wanted) == 0 {
		return nil
	}
	byLeader := layOut(v, new(wire.DescribeConfigsResponseSource))
	leaders := slices.Collect(maps.Keys(byLeader))
	responses := make([]*wire.ListOffsetsResponse, len(leaders))
	each(len(leaders), func(i int) {
		parts := byLeader[leaders[i]]
		for tp := range parts {
			if !wanted[tp] {
				delete(parts, tp)
			}
		}
		if len(parts) > 0 {
			request := listOffsets(parts, kafka.TimestampLatest, kafka.ReadUncommitted)
			responses[i], _ = call[*wire.ListOffsetsResponse](ctx, s, leaders[i], lane, request)
		}
	})
	ends := make(map[kafka.TopicPartition]int64)
	for _, response := range responses {
		if response == nil {
			continue
		}
		for _, t := range response.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode == kafka.None && p.Offset >= 0 {
					ends[kafka.TopicPartition{Topic: t.Name, Partition: p.PartitionIndex}] = p.Offset
				}
			}
		}
	}
	return ends
}
