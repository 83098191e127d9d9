package cli_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// expel has the coordinator forget the members of a group, as it does of those that were silent for too long.
func (s *shell) expel(group string) {
	s.t.Helper()
	admin := kadm.NewClient(s.cluster.Client())
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		described, err := admin.DescribeGroups(s.t.Context(), group)
		if g := described[group]; err == nil && g.State == "Stable" {
			request := kmsg.NewPtrLeaveGroupRequest()
			request.Group = group
			for _, m := range g.Members {
				one := kmsg.NewLeaveGroupRequestMember()
				one.MemberID = m.MemberID
				request.Members = append(request.Members, one)
			}
			response, err := request.RequestWith(s.t.Context(), s.cluster.Client())
			if err == nil {
				err = kerr.ErrorForCode(response.ErrorCode)
			}
			if err != nil {
				s.t.Fatal(err)
			}
			return
		}
		if time.Now().After(deadline) {
			testrun.TimedOut(s.t, "the group is %+v, %v", described, err)
		}
	}
}

// Who was forgotten by its group, after a pause of the process for one, joins it again and reads on.
func TestConsumersComeBackToTheirGroup(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newShell(t)
	s.cluster.CreateTopic("t", 1)
	s.run("one\n", "produce", "t")
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	tool, ended := s.running(ctx, strings.NewReader(""), "kafka-console-consumer --bootstrap-server {b} --topic t --group tool --from-beginning --command-property heartbeat.interval.ms=50")
	people, stop := s.following("consume", "t", "--group", "people", "--follow", "-X", "heartbeat.interval.ms=50")
	for group, out := range map[string]*lockedBuffer{"tool": tool, "people": people} {
		out.await(t, "one\n")
		s.expel(group)
		out.await(t, "this member has lost its place in the group, and joins again")
	}
	s.run("two\n", "produce", "t")
	tool.await(t, "two\n")
	people.await(t, "two\n")
	interrupt()
	if code := awaitEnd(t, ended); code != 130 {
		t.Errorf("it ended with %d", code)
	}
	if err := stop(); err != context.Canceled {
		t.Errorf("interrupted, it ended with %v", err)
	}
}
