package groups

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/kafka"
)

// Committer is a consumer that commits for a group. One that is no member has no id, and the generation -1.
type Committer struct {
	Group, MemberID string
	Generation      int32
}

// CommitObserver gets a commit with its response, or with the reason why there is none.
type CommitObserver func(*kmsg.OffsetCommitRequest, *kmsg.OffsetCommitResponse, error)

// Commit commits offsets in the topics with these ids. It returns the partitions that the coordinator took, and the first error.
// observe gets the exchange, with the names of the topics; it may be nil.
func (c Committer) Commit(ctx context.Context, cluster kmsg.Requestor, all kadm.Offsets, ids map[string]kadm.TopicID,
	observe CommitObserver) (stored []kafka.TopicPartition, err error) {
	request := kmsg.NewPtrOffsetCommitRequest()
	request.Group, request.MemberID, request.Generation = c.Group, c.MemberID, c.Generation
	names := make(map[kadm.TopicID]string) // newer brokers answer with ids
	for _, o := range all.Sorted() {
		if n := len(request.Topics); n == 0 || request.Topics[n-1].Topic != o.Topic {
			request.Topics = append(request.Topics, kmsg.OffsetCommitRequestTopic{Topic: o.Topic, TopicID: ids[o.Topic]})
			names[ids[o.Topic]] = o.Topic
		}
		t, p := &request.Topics[len(request.Topics)-1], kmsg.NewOffsetCommitRequestTopicPartition()
		p.Partition, p.Offset, p.LeaderEpoch, p.Metadata = o.Partition, o.At, o.LeaderEpoch, &o.Metadata
		t.Partitions = append(t.Partitions, p)
	}
	response, err := request.RequestWith(ctx, cluster)
	if observe != nil {
		defer observe(request, response, err)
	}
	if err != nil {
		return nil, err
	}
	for n := range response.Topics {
		t := &response.Topics[n]
		t.Topic = cmp.Or(t.Topic, names[t.TopicID])
		for _, p := range t.Partitions {
			if err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode)); p.ErrorCode == 0 {
				stored = append(stored, kafka.TopicPartition{Topic: t.Topic, Partition: p.Partition})
			}
		}
	}
	return stored, err
}
