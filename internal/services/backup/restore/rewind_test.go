package restore_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/restore"
)

// afterABadRelease returns a cluster in which app has read "in" and written "out", and a backup from before its last two records.
func afterABadRelease(t *testing.T) (*site, *format.Backup) {
	s := start(t)
	for _, topic := range []string{"in", "out", "side"} {
		s.CreateTopic(topic, 1)
	}
	s.write(s.client, "in", "a b c d")
	s.write(s.client, "out", "A B")
	s.commit("app", "in", 2)
	s.commit("audit", "in", 1)
	s.commit("idle", "in", 1)
	s.commit("mail", "out", 1)
	b := s.backUp(t.TempDir())
	s.write(s.client, "out", "bad bad")
	s.commit("app", "in", 4)
	s.commit("app", "side", 0)
	s.commit("audit", "in", 4)
	s.commit("mail", "out", 4)
	return s, b
}

func TestAGroupGoesBackWithTheTopicThatItWrote(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s, b := afterABadRelease(t)
	must(s.admin.DeleteTopic(s.ctx, "out"))
	plan := s.restore(b, restore.Request{Topics: []string{"out"}, Groups: []string{"app"}})
	same(t, plan.Moved, []string{"audit"})
	same(t, plan.Rewinds, []restore.Rewind{{Group: "app", Topic: "in", From: 4, To: 2}, {Group: "app", Topic: "side", To: -1}})
	says(t, plan.Notes, "keep their present offsets: audit;", "had no offset in side-0")
	same(t, []int64{s.committed("app", "in"), s.committed("app", "side"), s.committed("audit", "in"), s.committed("mail", "out")},
		[]int64{2, -1, 4, 1})
	s.has("out", "0:A 1:B")
	s.has("in", "0:a 1:b 2:c 3:d")
}

func TestOffsetsReturnAloneAlsoToADeletedGroupAndARestoredTopic(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s, b := afterABadRelease(t)
	must(s.admin.DeleteGroup(s.ctx, "app"))
	must(s.admin.DeleteTopic(s.ctx, "out"))
	same(t, s.restore(b, restore.Request{Topics: []string{"out"}, Without: []restore.Part{restore.Groups}}).Moved, []string{"app", "audit"})
	same(t, s.committed("mail", "out"), -1)
	says(t, s.restore(b, restore.Request{Groups: []string{"a.*", "mail"}}).Notes, "out came from a restore")
	same(t, []int64{s.committed("app", "in"), s.committed("audit", "in"), s.committed("mail", "out")}, []int64{2, 1, 1})
}

func TestAShareGroupGoesBack(t *testing.T) {
	t.Parallel()
	s := furnished(t)
	b, jobs := s.backUp(t.TempDir()), &groups.Group{Name: "jobs", Type: groups.Share}
	must(groups.Commit(s.ctx, s.admin, jobs, offsets.Map{{Topic: "orders"}: 3}))
	same(t, s.restore(b, restore.Request{Groups: []string{"jobs"}}).Rewinds,
		[]restore.Rewind{{Group: "jobs", Topic: "orders", From: 3, To: 1}})
	same(t, s.restore(b, restore.Request{Groups: []string{"jobs"}}).Rewinds, []restore.Rewind{})
}

func TestOffsetsThatHaveLostTheirMeaningAreRefused(t *testing.T) {
	t.Parallel()
	s, b := afterABadRelease(t)
	only := func(group string) restore.Request { return restore.Request{Groups: []string{group}} }
	s.refuses(b, only("ap"), "no offsets of a group ap")
	s.refuses(b, restore.Request{Groups: []string{"app"}, Prefix: "old."}, "cannot go with new names")
	must(s.admin.DeleteRecords(s.ctx, kadm.Offsets{"in": {0: {At: 3}}}))
	s.refuses(b, only("app"), "in-0 no longer have the records")
	must(s.admin.DeleteTopic(s.ctx, "out"))
	s.CreateTopic("out", 1)
	s.refuses(b, only("mail"), "out, which were deleted or created again")
	s.Client(kgo.ConsumerGroup("idle"), kgo.ConsumeTopics("in")).PollFetches(s.ctx)
	s.refuses(b, only("idle"), "have members: idle")
	same(t, s.committed("app", "in"), 4)
}

func TestKafkaStreamsDoesNotGoBackWithoutItsState(t *testing.T) {
	t.Parallel()
	s := start(t)
	for _, topic := range []string{"in", "count-words-changelog", "count-more-words-changelog"} {
		s.CreateTopic(topic, 1)
	}
	s.commit("count", "in", 0)
	s.commit("count-more", "in", 0)
	b, q := s.backUp(t.TempDir()), restore.Request{Groups: []string{"count"}, At: time.Now()}
	s.refuses(b, q, "whose state in count-words-changelog would stay")
	must(s.admin.DeleteTopic(s.ctx, "count-words-changelog"))
	q.Topics = []string{"count-words-.*"}
	s.CreateTopic("count-later-changelog", 1)
	s.refuses(b, q, "the point lacks its state in count-later-changelog")
	q.Exclude = []string{"count-later-.*"}
	says(t, s.restore(b, q).Notes, "delete the state directories of all instances of count")
}
