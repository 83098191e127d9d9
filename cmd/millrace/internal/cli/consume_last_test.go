package cli_test

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cli"
	"github.com/millrace-io/millrace/internal/client/scan/scantest"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func TestAPositionBeforeTheEndCountsRecords(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newShell(t)
	s.cluster.CreateTopic("t", 1)
	producer := s.cluster.Client(kgo.TransactionalID("x"))
	for word := range strings.FieldsSeq("a b c") {
		record := &kgo.Record{Topic: "t", Key: []byte(word), Value: []byte(word)}
		err := cmp.Or(producer.BeginTransaction(), producer.ProduceSync(t.Context(), record).FirstErr(),
			producer.EndTransaction(t.Context(), kgo.TryCommit))
		if err != nil {
			t.Fatal(err)
		}
	}
	scantest.CompactEndAway(t, s.cluster.Client, "t")
	s.is(s.run("", "consume", "t", "--from", "-1"), "c\n")
	s.is(s.run("", "consume", "t", "--from", "-3", "--to", "-1"), "a\nb\n")
	s.is(s.run("", "consume", "t", "--group", "g"), "a\nb\nc\n")
	_, plan, _ := s.try("", "group", "reset", "g", "t", "--to", "-2", "--execute")
	s.matches(plan, `t +0 +\d +2 `)
	s.is(s.run("", "consume", "t", "--group", "g"), "b\nc\n")
}

func TestFollowingWaitsForAnOffsetBeyondTheEnd(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	s.cluster.CreateTopic("t", 1)
	s.run("a\n", "produce", "t", "--quiet")
	out, ended := &lockedBuffer{wrote: make(chan struct{}, 1)}, make(chan int, 1)
	args := strings.Fields("millrace consume t --follow --to 2 --bootstrap-server " + s.cluster.Addrs()[0])
	go func() { ended <- cli.Main(args, strings.NewReader(""), out, out) }()
	testrun.Await(t, time.Minute, "the first record", func() bool { return out.String() == "a\n" })
	select {
	case code := <-ended:
		t.Fatalf("it has ended with %d: %s", code, out)
	case <-time.After(2 * time.Second): // it looks for a gap after one
	}
	s.run("b\nc\n", "produce", "t", "--quiet")
	if code := awaitEnd(t, ended); code != 0 || out.String() != "a\nb\n" {
		t.Errorf("it has ended with %d: %s", code, out)
	}
}
