package cli_test

import (
	"cmp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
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
