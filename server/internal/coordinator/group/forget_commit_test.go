package group

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// The confirmation of a transaction is a request to another node, during which the topic may be deleted.
func TestACommitIsConfirmedAfterItsTopicIsDeleted(t *testing.T) {
	for name, steps := range map[string][]string{
		"created again later":     {"droptopic t", "advance 1s", "confirm", "end 7 commit", "advance 1h", "topic t life=1"},
		"created again meanwhile": {"droptopic t", "topic t life=1", "advance 1s", "confirm", "end 7 commit"},
	} {
		t.Run(name, func(t *testing.T) {
			w, confirm := verified(t)
			w.run("commit - g t/0=50 producer=7 v=5")
			for _, step := range steps {
				if step == "confirm" {
					(*confirm)[0](nil)
				} else {
					w.run(step)
				}
			}
			for range 2 {
				w.run("advance 10s")
				if got := w.run("fetch g t/0"); !strings.Contains(got, "is at -1 ") {
					t.Error(got)
				}
				w.run("reload")
			}
		})
	}
}

// An old offset that was spared for a pending one is hidden only while another topic has its name.
func TestASparedOffsetGoesWithTheNewTopic(t *testing.T) {
	w := newWorld(t, nil)
	for _, command := range []string{
		"topic t", "commit - g t/0=50", "log refuse", "droptopic t", "topic t life=1", "log accept",
		"commit - g t/0=2 producer=7", "advance 10s", "end 7 abort", "advance 10s",
	} {
		w.run(command)
	}
	for _, command := range []string{"droptopic t", "reload", "topic t"} { // the last is a link's copy with the first id
		w.run(command)
		w.run("advance 10s")
		if got := w.run("fetch g t/0"); !strings.Contains(got, "is at -1 ") {
			t.Errorf("after %s: %s", command, got)
		}
	}
}

// commitWithID commits offset 50 of t/0 as one of the topic with that id.
func (w *world) commitWithID(id kafka.TopicID) (code kafka.ErrorCode) {
	topic := wire.OffsetCommitRequestTopics{Name: "t", TopicID: id, Partitions: []wire.OffsetCommitRequestPartitions{{CommittedOffset: 50}}}
	request := wire.NewOffsetCommitRequest()
	request.GroupID, request.Topics = "g", []wire.OffsetCommitRequestTopics{topic}
	w.c.OffsetCommit(request, 9, func(r *wire.OffsetCommitResponse, err error) {
		if err != nil {
			w.t.Fatal(err)
		}
		code = r.Topics[0].Partitions[0].ErrorCode
	})
	return code
}

func TestALateCommitLeavesTheNewTopicAlone(t *testing.T) {
	w := newWorld(t, nil)
	w.run("topic t")
	old := w.image.Topic("t").ID
	for _, command := range []string{"droptopic t", "topic t life=1", "commit - g t/0=2"} {
		w.run(command)
	}
	if code, got := w.commitWithID(old), w.run("fetch g t/0"); code != kafka.UnknownTopicOrPartition || !strings.Contains(got, "is at 2 ") {
		t.Errorf("the commit got %v, and then: %s", code, got)
	}
}
