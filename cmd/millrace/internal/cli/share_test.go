package cli_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// lines are the lines of a text in order.
func lines(text string) string {
	all := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	slices.Sort(all)
	return strings.Join(all, " ")
}

// In all these tests, a consumer that stops after one record may have acquired a second: kgo can begin a fetch while a poll returns.
// It releases that record, which then counts as delivered once.

func TestShareGroups(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newShell(t)
	s.cluster.CreateTopic("t", 2)
	s.run("a\nb\n", "produce", "t", "-p", "0")
	s.run("c\n", "produce", "t", "-p", "1")
	if code, out, stderr := s.try("", "group", "reset", "jobs", "t", "--to", "start", "--share", "--execute"); code != 0 || out != "TOPIC  PARTITION  COMMITTED  NEW  LAG\nt              0          -    0    2\nt              1          -    0    1\n" {
		t.Fatalf("code %d\n%s%s", code, out, stderr)
	}
	s.is(s.run("", "group", "list", "--lag=false"), "GROUP  TYPE   STATE  PROTOCOL  COORDINATOR\njobs   share  Empty  share               1\n")

	first := s.run("", "consume", "t", "--share", "jobs", "-n", "1", "-F", `%v%d\n`)
	rest := s.run("", "consume", "t", "--share", "jobs", "-F", `%v%d\n`)
	if got := lines(first + rest); strings.Replace(got, "2", "1", 1) != "a1 b1 c1" {
		t.Errorf("one: %q, all others: %q", first, rest)
	}
	s.is(s.run("", "consume", "t", "--share", "jobs"), "")

	d := decode[describedGroup](t, s.run("", "group", "describe", "jobs", "-o", "json"))[0]
	if d.Type != "share" || d.State != "Empty" || d.Assignor != "simple" || d.Lag != 0 || len(d.Partitions) != 2 || *d.Partitions[0].Offset != 2 || *d.Partitions[0].End != 2 || *d.Partitions[0].Lag != 0 {
		t.Errorf("%+v", d)
	}
	s.is(s.run("", "group", "delete", "jobs"), "Deleted group jobs.\n")
}

func TestShareGroupWithAWaitingRecord(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newShell(t)
	s.cluster.CreateTopic("t", 1)
	s.run("a\n", "produce", "t")
	s.run("", "config", "set", "group", "jobs", "share.retry.backoff.ms=3600000", "share.auto.offset.reset=earliest")
	s.agree()
	s.follow(transcript{{"kafka-console-share-consumer --bootstrap-server {b} --topic t --group jobs --max-messages 1 --release " +
		"--command-property share.acquire.mode=record_limit --command-property max.poll.records=1", "", "a\n", ""}})
	s.run("b\nc\n", "produce", "t")
	code, rest, stderr := s.try("", "consume", "t", "--share", "jobs")
	if code != 0 || rest != "b\nc\n" || !strings.Contains(stderr, "group jobs keeps 1 record for a retry") {
		t.Errorf("code %d\n%s%s", code, rest, stderr)
	}
	out := s.run("", "group", "describe", "jobs")
	if !strings.Contains(out, "Waiting     1 record, for a retry\n") || !regexp.MustCompile(`LAG +WAITING.*\nt +0 +0 +3 +1 +1 `).MatchString(out) {
		t.Error(out)
	}
}

func TestKafkaShareTools(t *testing.T) {
	s := newShell(t)
	s.cluster.CreateTopic("t", 1)
	s.run("a\nb\nc\n", "produce", "t")
	const tool, consume = "kafka-share-groups --bootstrap-server {b} ", "kafka-console-share-consumer --bootstrap-server {b} --topic t --group g --command-property share.acquire.mode=record_limit --command-property max.poll.records=1 "
	const counting = consume + "--formatter-property print.delivery=true "
	if code, out, stderr := s.try("", "group", "reset", "g", "t", "--to", "start", "--share", "--execute"); code != 0 {
		t.Fatalf("code %d\n%s%s", code, out, stderr)
	}
	s.follow(transcript{
		{counting + "--max-messages 1 --release", "", "Delivery:1\ta\n", ""},
		{counting + "--max-messages 1 --reject", "", "Delivery:2\ta\n", ""},
		{consume + "--max-messages 1", "", "b\n", ""},
	})
	testrun.Await(t, time.Minute, "the rejected record has its dead letter, and is archived", func() bool {
		return strings.Contains(s.run("", "group", "describe", "g", "-o", "json"), `"offset":2`)
	})
	s.tells(0, "group dead-letters g", "0/0", "dead   Offset rejected by client.")
	s.follow(transcript{
		{tool + "--list", "", "g\n", ""},
		{tool + "--list --state", "", "GROUP           STATE\ng               Empty\n", ""},
		{tool + "--describe --group g", "", "\nGROUP           TOPIC           PARTITION  START-OFFSET  LAG\ng               t               0          2             1\n", ""},
		{tool + "--reset-offsets --group g --topic t --to-earliest --execute", "", "\n" + groupResetHead + "\ng               t               0          0\n", ""},
		{tool + "--reset-offsets --group g --all-topics --to-latest --dry-run", "", "\n" + groupResetHead + "\ng               t               0          3\n", ""},
		{tool + "--delete-offsets --group g --topic t", "", "\nTOPIC           STATUS\nt               Successful\n", ""},
		{tool + "--delete --group g --group nothing", "", "\nError: Deletion of some share groups failed:\n* Group 'nothing' could not be deleted due to: java.lang.IllegalArgumentException: Group 'nothing' is not a share group.\n\nThese share groups were deleted successfully: 'g'\n", ""},
	})
}

func TestKafkaShareConsumerPerf(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newShell(t)
	s.cluster.CreateTopic("t", 1)
	s.run("a\nb\nc\n", "produce", "t")
	if code, out, stderr := s.try("", "group", "reset", "g", "t", "--to", "start", "--share", "--execute"); code != 0 {
		t.Fatalf("code %d\n%s%s", code, out, stderr)
	}
	code, out, stderr := s.tool("", "kafka-share-consumer-perf-test", "--bootstrap-server", s.cluster.Addrs()[0], "--topic", "t", "--group", "g", "--num-records", "3", "--date-format", "x", "--show-consumer-stats")
	want := regexp.MustCompile(`^start\.time, .*, fetch\.time\.ms\nShare consumer 1 having client id perf-share-consumer-client consumption metrics- (x, x, 0\.0000, \d+\.\d{4}, \d+\.\d{4}, 3, \d+\n)x, x, 0\.0000, \d+\.\d{4}, \d+\.\d{4}, 3, \d+\n$`)
	if code != 0 || stderr != "" || !want.MatchString(out) {
		t.Errorf("code %d\n%s%s", code, out, stderr)
	}
}
