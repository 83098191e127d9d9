package cli_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func TestConsumeWaitsForItsOnlyBroker(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newShell(t)
	s.cluster.CreateTopic("t", 1)
	s.run("before\n", "produce", "t")
	quick := []string{"-X", "default.api.timeout.ms=500", "-X", "request.timeout.ms=500", "-X", "metadata.max.age.ms=100"}
	alone, stopAlone := s.following(append([]string{"consume", "t", "-f"}, quick...)...)
	member, stopMember := s.following(append([]string{"consume", "t", "-f", "-g", "g", "-X", "heartbeat.interval.ms=50"}, quick...)...)
	both := func(text string) {
		alone.await(t, text)
		member.await(t, text)
	}
	both("before\n")
	s.cluster.StopNode(1)
	both("trying again until it does")
	time.Sleep(3 * time.Second) // no event tells that nothing happens: an idle reader checks the topic every second
	s.cluster.StartNode(1)
	s.run("after\n", "produce", "t")
	both("after\n")
	if n := strings.Count(member.String(), "lost its place"); n > 1 {
		t.Errorf("the member repeats itself:\n%s", member)
	}
	for _, stop := range []func() error{stopAlone, stopMember} {
		if err := stop(); err != context.Canceled {
			t.Errorf("interrupted, it ended with %v", err)
		}
	}
}
