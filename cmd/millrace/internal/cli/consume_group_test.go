package cli_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func TestConsumeInAGroup(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newShell(t)
	s.cluster.CreateTopic("t", 2)
	s.run("a\nb\n", "produce", "t", "-p", "0")
	s.run("c\n", "produce", "t", "-p", "1")
	if got := s.run("", "consume", "t", "--group", "g"); len(got) != 6 || !strings.Contains(got, "a\nb\n") || !strings.Contains(got, "c\n") {
		t.Errorf("the first time: %q", got)
	}
	s.is(s.run("", "consume", "t", "--group", "g"), "") // all of it is committed
	s.run("d\ne\n", "produce", "t", "-p", "0")
	s.is(s.run("", "consume", "t", "--group", "g", "-n", "1"), "d\n")
	s.is(s.run("", "consume", "t", "--group", "g", "-X", "enable.auto.commit=false"), "e\n")
	s.is(s.run("", "consume", "t", "--group", "g"), "e\n")
	s.is(s.run("", "consume", "t", "--group", "late", "--from", "end"), "")

	out, stop := s.following("consume", "t", "--group", "g", "--follow")
	s.run("f\n", "produce", "t", "-p", "1")
	out.await(t, "f\n")
	stop()
	s.is(s.run("", "consume", "t", "--group", "g"), "")

	s.fails(2, "--group and --partition do not go together", "", "consume", "t", "--group", "g", "-p", "0")
	s.fails(2, "with --group, --from is start or end", "", "consume", "t", "--group", "g", "--from", "3")
	s.fails(1, `there is no topic "nothing"`, "", "consume", "nothing", "--group", "g")
}

func TestAGroupThatBeganAtTheEndContinuesThere(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newShell(t)
	s.cluster.CreateTopic("t", 1)
	s.run("old\n", "produce", "t")
	committed := func(group string) func() bool {
		return func() bool {
			offsets, _ := kadm.NewClient(s.cluster.Client()).FetchOffsets(t.Context(), group)
			return offsets["t"][0].At == 1
		}
	}
	ctx, interrupt := context.WithCancel(t.Context())
	_, ended := s.running(ctx, nil, "kafka-console-consumer --bootstrap-server {b} --topic t --group tool")
	_, stop := s.following("consume", "t", "--group", "own", "--from", "end", "--follow")
	testrun.Await(t, time.Minute, "the tool commits its start", committed("tool"))
	testrun.Await(t, time.Minute, "consume commits its start", committed("own"))
	stop()
	interrupt()
	awaitEnd(t, ended)
	s.run("new\n", "produce", "t")
	for _, group := range []string{"tool", "own"} {
		s.is(s.run("", "consume", "t", "--group", group, "--from", "end"), "new\n")
	}
}
