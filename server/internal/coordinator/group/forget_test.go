package group

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator/coordinatortest"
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
	// fetched lists the offsets in a response.
	fetched := func(topics ...wire.OffsetFetchRequestGroupsTopics) (offsets []int64) {
		request := &wire.OffsetFetchRequestGroups{GroupID: "g", MemberEpoch: -1, Topics: topics}
		w.c.OffsetFetch(request, false, func(r *wire.OffsetFetchResponseGroups, err error) {
			if err != nil {
				t.Fatal(err)
			}
			for _, topic := range r.Topics {
				if len(topic.Partitions) != 1 {
					t.Fatalf("%s has the partitions %v", topic.Name, topic.Partitions)
				}
				offsets = append(offsets, topic.Partitions[0].CommittedOffset)
			}
		})
		return offsets
	}
	expect := func(want string) {
		t.Helper()
		byName := fetched(wire.OffsetFetchRequestGroupsTopics{Name: "t", PartitionIndexes: []int32{0}})
		var metrics []int64
		w.c.EachCommitted(func(c Committed) { metrics = append(metrics, c.Offset) })
		if got := fmt.Sprintf("by name %v, all %v, metrics %v", byName, fetched(), metrics); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	expect("by name [5], all [5], metrics [5]")
	again := kafka.TopicID{15: 77}
	w.c.Publish(coordinatortest.Change(t, w.image, &wire.RemoveTopicRecord{TopicID: old}, &wire.TopicRecord{Name: "t", TopicID: again}, w.partition(again, 0))) // and no timer has come yet
	expect("by name [-1], all [], metrics []")
}

// A coordinator that missed the deletion of a topic has only the stored id to tell the old offsets from those of the new topic.
func TestAStoredOffsetKeepsItsTopicID(t *testing.T) {
	for _, commit := range []string{"commit - g t/0=5", "commit - g v=4 t/0=5 retention=24h"} {
		t.Run(commit, func(t *testing.T) {
			w := newWorld(t, map[string]string{})
			w.run("topic t")
			w.run(commit)
			stored := func() (offsets []int64) {
				w.c.EachCommitted(func(c Committed) { offsets = append(offsets, c.Offset) })
				return offsets
			}
			w.reload()
			if got := stored(); !slices.Equal(got, []int64{5}) {
				t.Fatalf("after a reload the group is at %v", got)
			}
			old, again := w.image.Topic("t").ID, kafka.TopicID{15: 77}
			w.image, _ = coordinatortest.Change(t, w.image,
				&wire.RemoveTopicRecord{TopicID: old}, &wire.TopicRecord{Name: "t", TopicID: again}, w.partition(again, 0))
			w.reload()
			if got := stored(); got != nil {
				t.Errorf("in the new topic the group is at %v", got)
			}
		})
	}
}

// A tombstone deletes both the committed and the pending offsets of a partition, and only one of them may be of the deleted topic.
func TestALateDeletionSparesTheNewTopic(t *testing.T) {
	for name, c := range map[string]struct{ old, new, end, want string }{
		"the new offset is pending": {"", "producer=7", "commit", "is at 2 "},
		"the new offset is aborted": {"", "producer=7", "abort", "is at -1 "},
		"the old offset is pending": {"producer=7", "", "commit", "is at 2 "},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, map[string]string{})
			for _, command := range []string{
				"topic t", "commit - g t/0=50 " + c.old, "log refuse", "droptopic t", "topic t life=1", "log accept",
				"commit - g t/0=2 " + c.new, "advance 10s", "end 7 " + c.end,
			} {
				t.Logf("%s\n%s", command, w.run(command))
			}
			for range 2 {
				if got := w.run("fetch g t/0"); !strings.Contains(got, c.want) {
					t.Error(got)
				}
				w.run("reload")
			}
		})
	}
}
