package group

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/coordinator/stage"
)

// TestANewTopicHasNoOldOffsets: offsets of a topic that is gone are deleted a moment after there is another of its name. Who asks
// in that moment is not told of them either.
func TestANewTopicHasNoOldOffsets(t *testing.T) {
	w := newWorld(t, map[string]string{})
	w.run("topic t")
	old := w.image.Topic("t").ID
	w.c.OffsetCommit(&wire.OffsetCommitRequest{GroupID: "g", GenerationIDOrMemberEpoch: -1, RetentionTimeMs: -1, Topics: []wire.OffsetCommitRequestTopics{
		{Name: "t", TopicID: old, Partitions: []wire.OffsetCommitRequestPartitions{{CommittedOffset: 5}}}}}, 9, func(_ *wire.OffsetCommitResponse, err error) {
		if err != nil {
			t.Fatal(err)
		}
	})
	fetched := func(topics []wire.OffsetFetchRequestGroupsTopics) (offset int64) {
		w.c.OffsetFetch(&wire.OffsetFetchRequestGroups{GroupID: "g", MemberEpoch: -1, Topics: topics}, false, func(r *wire.OffsetFetchResponseGroups, err error) {
			if err != nil {
				t.Fatal(err)
			}
			offset = r.Topics[0].Partitions[0].CommittedOffset
		})
		return offset
	}
	byName := []wire.OffsetFetchRequestGroupsTopics{{Name: "t", PartitionIndexes: []int32{0}}}
	if one, all := fetched(byName), fetched(nil); one != 5 || all != 5 {
		t.Fatalf("at %d, and of all at %d", one, all)
	}
	again := kafka.TopicID{15: 77}
	w.c.Publish(stage.Change(t, w.image, &wire.RemoveTopicRecord{TopicID: old}, &wire.TopicRecord{Name: "t", TopicID: again}, w.partition(again, 0))) // and no timer has come yet
	if one, all := fetched(byName), fetched(nil); one != -1 || all != -1 {
		t.Errorf("the new topic is at %d, and of all at %d", one, all)
	}
}

// A link copies a deleted topic back with its id. The share coordinator deletes the states when it sees the deletion alone.
func TestAShareGroupInitializesACopyWithTheIDOfADeletedTopic(t *testing.T) {
	for name, elected := range map[string]bool{"the coordinator stays": false, "the former coordinator has done that": true} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, map[string]string{})
			w.run("topic t")
			w.run("sharebeat a g")
			w.run("sharebeat a g")
			id := w.image.Topic("t").ID
			records := []wire.Message{&wire.RemoveTopicRecord{TopicID: id}, &wire.TopicRecord{Name: "t", TopicID: id}, w.partition(id, 0)}
			if elected {
				w.log, w.epoch = w.log.Next(), w.epoch+1
				records = append(records, w.partition(w.image.Topic(Topic).ID, 0))
			}
			w.apply(records...)
			if got := w.run("sharebeat a g"); strings.Contains(got, "share coordinator: initialize t[0]") == elected {
				t.Errorf("want an initialization: %t, got:\n%s", !elected, got)
			}
		})
	}
}
