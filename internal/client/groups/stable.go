package groups

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// StableOffsets returns the offsets at which a consumer of a group begins in the topics with these ids, or -1 where there is none.
// It names the partitions: an answer about all of them leaves out, without an error, the topics that the coordinator denies.
func StableOffsets(ctx context.Context, cluster kmsg.Requestor, group string, partitions kadm.TopicsSet,
	ids map[string]kadm.TopicID) (kadm.OffsetResponses, error) {
	if len(partitions) == 0 {
		return nil, nil
	}
	asked := kmsg.NewOffsetFetchRequestGroup()
	asked.Group = group
	names := make(map[kadm.TopicID]string) // newer brokers answer with ids
	for _, t := range partitions.Sorted() {
		asked.Topics = append(asked.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: t.Topic, TopicID: ids[t.Topic], Partitions: t.Partitions})
		names[ids[t.Topic]] = t.Topic
	}
	request := kmsg.NewPtrOffsetFetchRequest()
	request.Groups, request.RequireStable = []kmsg.OffsetFetchRequestGroup{asked}, true
	response, err := request.RequestWith(ctx, cluster)
	if err != nil {
		return nil, err
	}
	var all kadm.OffsetResponses
	for _, g := range response.Groups {
		if g.ErrorCode != 0 && g.ErrorCode != kerr.GroupIDNotFound.Code {
			return nil, kerr.ErrorForCode(g.ErrorCode)
		}
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				at := kadm.Offset{Topic: cmp.Or(t.Topic, names[t.TopicID]), Partition: p.Partition, At: p.Offset, LeaderEpoch: p.LeaderEpoch}
				all.Add(kadm.OffsetResponse{Offset: at, Err: kerr.ErrorForCode(p.ErrorCode)})
			}
		}
	}
	return all, nil
}
