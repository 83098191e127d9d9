package cli_test

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestTrimKeepsWhatItsPositionNames(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newShell(t)
	s.cluster.CreateTopic("t", 1)
	s.run("a\nb\nc\nd\n", "produce", "t")
	for _, future := range []string{"@24h", "@2999-01-01", "@1798716550000000"} {
		s.refuses(2, "in the future", "topic trim t --before "+future)
	}
	keeps := func(position, want string) {
		t.Helper()
		s.run("", "topic", "trim", "t", "--before", position)
		s.is(s.run("", "consume", "t", "-X", "isolation.level=read_committed"), want)
	}
	for _, position := range []string{"start", "0", "@-24h", "-9", "-9223372036854775808"} {
		keeps(position, "a\nb\nc\nd\n")
	}
	keeps("1", "b\nc\nd\n")

	producer := s.cluster.Client(kgo.TransactionalID("x"))
	if err := cmp.Or(producer.BeginTransaction(), producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr()); err != nil {
		t.Fatal(err)
	}
	s.says("up to 1 record ", "topic trim t --before -2")
	if err := producer.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
		t.Fatal(err)
	}
	s.says("up to 1 record ", "topic trim t --before -1")
	s.comesToSay("^d\n$", "consume t -X isolation.level=read_committed")
}

func TestTrimDoesNotAdviseRetentionForACompactedTopic(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	s.run("", "topic", "create", "t", "--config", "cleanup.policy=compact")
	if code, _, said := s.try("", "topic", "trim", "t", "--before", "end"); code != 1 || strings.Contains(said, "compact,delete") {
		t.Errorf("exit code %d: %s", code, said)
	}
}

func TestTrimSaysWhenTheFilesLoseTheRecords(t *testing.T) {
	t.Parallel()
	s := newRiggedShell(t, 1, kafkatest.Property("log.retention.check.interval.ms", "100"))
	s.cluster.CreateTopic("t", 1, "retention.ms", "-1", "file.delete.delay.ms", "0")
	s.run("secret\nb\nc\nd\n", "produce", "t")
	inSegment := func() bool { return strings.Contains(s.filesWith("secret", 1), "t-0/") }
	s.tells(0, "topic trim t --before 1", "stay in its file", "no retention time limits", "`millrace resend t NEW --keep-time`")
	s.tells(0, "config set topic t retention.ms=2d segment.ms=1d", "Altered")
	s.tells(0, "topic trim t --before 2", "within about 3 days")
	if !inSegment() {
		t.Error("no segment has the record")
	}
	s.tells(0, "topic trim t --before end", "The first record after segment.ms closes it")
	s.tells(0, "config set topic t segment.ms=1", "Altered")
	s.run("e\n", "produce", "t")
	testrun.Await(t, time.Minute, "the deletion of the segment", func() bool { return !inSegment() })
}
