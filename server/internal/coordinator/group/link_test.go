package group

import (
	"fmt"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// A client has committed the offset before the topic was linked back. The group rests at the source, and is then reset there.
func TestARenewedOffsetStillFollowsTheSource(t *testing.T) {
	w := newWorld(t, map[string]string{})
	w.run("topic t")
	at := func(offset int64) *wire.OffsetCommitRequest {
		partitions := []wire.OffsetCommitRequestPartitions{{CommittedOffset: offset}}
		return &wire.OffsetCommitRequest{GroupID: "g", GenerationIDOrMemberEpoch: -1, RetentionTimeMs: -1,
			Topics: []wire.OffsetCommitRequestTopics{{Name: "t", TopicID: w.image.Topic("t").ID, Partitions: partitions}}}
	}
	taken := 0
	count := func(r *wire.OffsetCommitResponse, err error) {
		if err == nil && r.Topics[0].Partitions[0].ErrorCode == kafka.None {
			taken++
		}
	}
	w.c.OffsetCommit(at(5), 9, count)
	set := func(key, value string) wire.Message {
		return &wire.ConfigRecord{ResourceType: int8(kafka.ResourceTopic), ResourceName: "t", Name: key, Value: &value}
	}
	w.apply(set(kafka.TopicLink, "far"), set(kafka.TopicLinkSince, fmt.Sprint(w.now.UnixMilli())))
	w.advance(w.c.o.Config.OffsetsRetention/2 + time.Hour)
	for _, offset := range []int64{5, 2} {
		request := at(offset)
		request.Link = "far"
		w.c.LinkCommit(request, count)
	}
	if taken != 3 {
		t.Errorf("the coordinator took %d of 3 commits", taken)
	}
}
