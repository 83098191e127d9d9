package cli_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestRecordCommandsReportNoFalseSuccess(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	s.cluster.CreateTopic("orders", 2, "retention.ms", "-1")
	s.cluster.CreateTopic("copy", 2)
	s.cluster.CreateTopic("_schemas", 1)
	s.cluster.CreateTopic("vault", 1, "deletion.protection.enable", "true")
	const old = `{"key":"k","value":"v","timestamp":1700000000000}`
	s.run(old, "produce", "orders", "-i", "json", "-p", "0")
	s.inTransaction(&kgo.Record{Topic: "orders", Value: []byte("open")})
	for _, c := range []struct {
		line, stdin string
		code        int
		want        string
	}{
		{"produce copy", "", 0, "the input has no records"},
		{"produce copy --dry-run", "{\n  \"a\": 1\n}\n", 0, "looks like pretty-printed JSON"},
		{"produce copy --dry-run -i json", old, 0, "Retention may delete 1 record"},
		{"produce copy --dry-run -K : --null=", "k:", 0, "millrace topic erase"},
		{"produce copy -X partitioner=crc32", "", 2, "consistent_random"},
		{"produce copy --partitioner fnv1a -p 1", "", 2, "cannot be combined"},
		{"consume orders -o json", "", 0, "an open transaction holds back up to 1 record"},
		{"consume orders --group readers", "", 0, "an open transaction holds back up to 1 record"},
		{"consume orders --from @1798800000", "", 0, "for seconds, write @1798800000000"},
		{"consume orders --to 1798800000000", "", 0, "is an offset"},
		{"consume orders -p 0 --from 1 --to 0", "", 0, "no records between"},
		{"consume orders --group=", "", 0, "--group is empty"},
		{"consume copy ordres", "", 1, "did you mean orders?"},
		{"consume copy vault -p 1", "", 1, "topic vault: there is no partition 1"},
		{"export orders", "", 0, "holds back up to 1 record"},
		{"export orders --from 1798800000000", "", 0, "is an offset"},
		{"export orders --where key='x'", "", 0, "No record of orders was selected (1 read)"},
		{"resend orders copy --keep-time --dry-run", "", 0, "Retention may delete 1 record"},
		{"topic delete copy vault", "", 1, "no topic was deleted"},
		{"topic delete orders copy --dry-run", "", 0, "orders has up to 2 records"},
		{"topic delete ordres --if-exists --dry-run", "", 0, "did you mean orders?"},
		{"topic delete __transaction_state --dry-run", "", 0, "the state of all transactions is lost"},
		{"topic delete _schemas", "", 0, "loses all schemas"},
	} {
		s.reports(c.code, c.want, c.stdin, strings.Fields(c.line)...)
	}
	s.is(s.run("", "consume", "orders", "-p", "0", "--isolation", "read_committed"), "v\n")
	if all := s.run("", "consume", "orders", "--isolation", "read_uncommitted"); !strings.Contains(all, "open\n") {
		t.Errorf("with read_uncommitted it prints %q", all)
	}
}

func TestProduceAndResendTakeAPartitioner(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	s.cluster.CreateTopic("t", 13)
	s.cluster.CreateTopic("u", 13)
	s.run("v\n", "produce", "t", "-k", "user-22", "-X", "partitioner=consistent_random")
	s.is(s.run("", "consume", "t", "-F", "%p"), "11")
	s.run("", "resend", "t", "u", "--partitioner", "fnv1a")
	s.is(s.run("", "consume", "u", "-F", "%p"), "9")
}

func TestConsumeReadsSeveralTopics(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newShell(t, kafkatest.Property("group.initial.rebalance.delay.ms", "0"))
	s.cluster.CreateTopic("a", 1)
	s.cluster.CreateTopic("b", 2)
	s.run("1\n2\n3\n", "produce", "a")
	s.run("4\n", "produce", "b", "-p", "0")
	s.tells(0, "config set group queue share.auto.offset.reset=earliest", "Altered")
	for _, c := range [][2]string{
		{"", "a1 a2 a3 b4"}, {"--from -1", "a3 b4"}, {"--to 2 -p 0", "a1 a2 b4"}, {"--follow -n 4", "a1 a2 a3 b4"},
		{"--group billing", "a1 a2 a3 b4"}, {"--group billing", ""}, {"--share queue", "a1 a2 a3 b4"},
	} {
		printed := strings.Fields(s.run("", strings.Fields(`consume b a b -F %t%v\n `+c[0])...))
		slices.Sort(printed)
		s.is(c[0]+": "+strings.Join(printed, " "), c[0]+": "+c[1])
	}
}

func TestKeepGoingPassesWhatCannotBecomeARecord(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	for topic, c := range map[string]struct{ flags, stdin string }{
		"keys":  {"-K :", "k:a\nno key\nk:b\n"},
		"long":  {"-X max.request.size=600", "a\n" + strings.Repeat("x", 200_000) + "\nb\n"},
		"lines": {"-i json", `{"value":"a"}` + "\n" + `{"valeu":"x"}` + "\n" + `{"value":"b"}` + "\n"},
	} {
		s.cluster.CreateTopic(topic, 1)
		s.fails(1, "line 2 of stdin was not written to "+topic, c.stdin, strings.Fields("produce --keep-going "+topic+" "+c.flags)...)
		s.is(s.run("", "consume", topic), "a\nb\n")
	}
}
