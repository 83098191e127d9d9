package group

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/wire"
)

// A node learns in one delta that a topic was deleted, and that a link copied it back with its id. If that delta also makes it the
// coordinator, the former one has deleted the old offsets, and the stored one is of the copy.
func TestOffsetsOfATopicThatIsCopiedBackInOneDelta(t *testing.T) {
	for elected, want := range map[bool]string{false: "is at -1 ", true: "is at 2 "} {
		w := newWorld(t, nil)
		w.run("topic t")
		w.run("commit - g t/0=2")
		id := w.image.Topic("t").ID
		records := []wire.Message{&wire.RemoveTopicRecord{TopicID: id}, &wire.TopicRecord{Name: "t", TopicID: id}, w.partition(id, 0)}
		if elected {
			w.log, w.epoch = w.log.Next(), w.epoch+1
			records = append(records, w.partition(w.image.Topic(Topic).ID, 0))
		}
		w.apply(records...)
		w.run("advance 10s")
		if got := w.run("fetch g t/0"); !strings.Contains(got, want) {
			t.Errorf("elected %t: %s", elected, got)
		}
	}
}

// A coordinator ends before it can store the tombstone. Later a link copies the topic back with its id.
func TestACopyHasNoOffsetsOfAMissedDeletion(t *testing.T) {
	for _, commit := range []string{"commit - g t/0=50", "commit - g t/0=50 producer=7"} {
		w := newWorld(t, nil)
		for _, command := range []string{
			"topic t", commit, "log refuse", "droptopic t", "reload", "log accept", "advance 1m", "end 7 commit", "topic t", "advance 10s",
		} {
			w.run(command)
		}
		if got := w.run("fetch g t/0"); !strings.Contains(got, "is at -1 ") {
			t.Errorf("%s: %s", commit, got)
		}
	}
}
