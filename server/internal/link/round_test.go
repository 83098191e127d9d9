package link

import (
	"context"
	"fmt"
	"log/slog"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// refusing answers a commit with one partition that has an error code.
type refusing struct {
	Cluster
	code kafka.ErrorCode
}

func (r refusing) Commit(context.Context, *wire.OffsetCommitRequest) (*wire.OffsetCommitResponse, error) {
	partitions := []wire.OffsetCommitResponsePartitions{{ErrorCode: r.code}}
	return &wire.OffsetCommitResponse{Topics: []wire.OffsetCommitResponseTopics{{Partitions: partitions}}}, nil
}

func TestWhatIsPendingForAGroupWithMembersHere(t *testing.T) {
	const unstable = "a transaction at the source is changing its offsets"
	for name, c := range map[string]struct {
		code kafka.ErrorCode
		sent commit
		want string
	}{
		"it has all offsets":        {kafka.NonEmptyGroup, commit{}, "0, left alone: it has members here"},
		"it lacks one":              {kafka.UnknownMemberID, commit{}, "1, left alone: it has members here"},
		"another one is not stable": {kafka.NonEmptyGroup, commit{pending: 1, note: unstable}, "1, " + unstable},
	} {
		r := runner{m: New(Options{Cluster: refusing{code: c.code}})}
		c.sent.request = &wire.OffsetCommitRequest{Topics: make([]wire.OffsetCommitRequestTopics, 1)}
		var result wire.DescribeConfigsResponseCopiedGroups
		r.send(t.Context(), &step{image: metadata.Empty()}, c.sent, &result)
		if got := fmt.Sprintf("%d, %s", result.Pending, result.Note); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestASourceThatIsLostDuringARoundLeavesItsGroupsInTheReport(t *testing.T) {
	type groups = []wire.DescribeConfigsResponseCopiedGroups
	topics := []wire.DescribeConfigsResponseLinkedTopics{{Name: "orders"}}
	copied := groups{{GroupID: "a", Topics: []string{"orders"}}, {GroupID: "b", Topics: []string{"orders"}}}
	for name, c := range map[string]struct {
		round         Report
		want          groups
		troubleBefore string
	}{
		"before its topics":     {Report{}, copied, ""},
		"before its groups":     {Report{Topics: topics, groupsUnlisted: true}, copied, ""},
		"before their offsets":  {Report{Topics: topics, groupsUnlisted: true, Groups: groups{{GroupID: "b", Pending: 1}}}, copied, ""},
		"before the commit":     {Report{Topics: topics, Groups: groups{{GroupID: "a", Topics: []string{"orders"}, Pending: 1}}}, copied, ""},
		"after one was deleted": {Report{Topics: topics, Groups: copied[1:]}, copied[1:], "an ACL is refused"},
	} {
		r := &runner{log: slog.New(slog.DiscardHandler)}
		r.report.Store(&Report{Topics: topics, Groups: copied, Problem: c.troubleBefore})
		c.round.Problem = "lost"
		r.publish(&c.round)
		r.publish(&Report{Problem: "still lost"})
		if got := r.report.Load().Groups; fmt.Sprint(got) != fmt.Sprint(c.want) {
			t.Errorf("lost %s: got %v, want %v", name, got, c.want)
		}
	}
}
