package cli_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestGroupReset(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	s.cluster.CreateTopic("t", 2)
	s.run("1\n2\n3\n", "produce", "t", "-p", "0")
	const head = "TOPIC  PARTITION  COMMITTED  NEW  LAG\n"
	file := filepath.Join(t.TempDir(), "plan.csv")
	os.WriteFile(file, []byte("g,t,0,2\nother,t,1,7\n"), 0o644)
	// try runs a reset of group g, which says on stderr that nothing was changed, and returns its table.
	dry := func(args ...string) string {
		t.Helper()
		code, out, stderr := s.try("", append([]string{"group", "reset", "g"}, args...)...)
		if code != 0 || !strings.HasSuffix(stderr, "Nothing was changed; --execute does it.\n") {
			t.Errorf("%v: code %d, %q", args, code, stderr)
		}
		return out
	}
	s.fails(1, "to create the group, name the topics that it is to read", "", "group", "reset", "g", "--to", "earliest")
	s.is(dry("t", "--to", "latest"), head+"t              0          -    3    0\nt              1          -    0    0\n")
	s.fails(1, `lists no group "g"`, "", "group", "reset", "g", "--shift", "1") // which shows that it was dry
	code, out, stderr := s.try("", "group", "reset", "g", "t:0", "--to", "1", "--execute")
	if code != 0 || !strings.HasSuffix(stderr, "Reset group g in 1 partition: it continues at the offsets under NEW.\n") {
		t.Errorf("code %d, %q", code, stderr)
	}
	s.is(out, head+"t              0          -    1    2\n")
	for _, c := range []struct {
		args []string
		row  string
	}{
		{[]string{"--to", "earliest"}, "t              0          1    0    3\n"},
		{[]string{"--to", "-1"}, "t              0          1    2    1\n"},
		{[]string{"--to", "3"}, "t              0          1    3    0\n"},
		{[]string{"--to", "2001-01-01T00:00:00Z"}, "t              0          1    0    3\n"},
		{[]string{"--to", "2999-01-01"}, "t              0          1    3    0\n"},
		{[]string{"--by", "-1h"}, "t              0          1    0    3\n"},
		{[]string{"--by", "-1d"}, "t              0          1    0    3\n"},
		{[]string{"--by", "0"}, "t              0          1    3    0\n"},
		{[]string{"--shift", "1"}, "t              0          1    2    1\n"},
		{[]string{"--shift", "-5"}, "t              0          1    0    3\n"},
		{[]string{"--shift", "9223372036854775807"}, "t              0          1    3    0\n"},
		{[]string{"--from", file}, "t              0          1    2    1\n"},
	} {
		s.is(dry(c.args...), head+c.row)
	}
	s.is(s.run("", "group", "reset", "g", "--from", file, "--execute", "-o", "json"), `{"group":"g","topic":"t","partition":0,"committed":1,"offset":2,"lag":1,"executed":true,"skipped":1}`+"\n")
	s.is(dry("--shift", "0"), head+"t              0          2    2    1\n")

	s.fails(1, "offset 99 is beyond the end of partition 0 of t, which is 3", "", "group", "reset", "g", "--to", "99")
	s.fails(2, "takes exactly one of --to, --by, --shift, --from and --from-group", "", "group", "reset", "g")
	s.fails(2, "takes exactly one of --to, --by, --shift, --from and --from-group", "", "group", "reset", "g", "--to", "1", "--shift", "1")
	s.fails(2, `--to is "soon"; it is earliest, latest`, "", "group", "reset", "g", "--to", "soon")
	s.fails(2, `--by is "1h"; it counts back from now`, "", "group", "reset", "g", "--by", "1h")
	s.fails(2, "--from names the topics itself", "", "group", "reset", "g", "t", "--from", file)
	s.fails(1, "has no line for group h", "", "group", "reset", "h", "--from", file)
	s.fails(1, "topic t has no partition 7", "", "group", "reset", "other", "--from", write(t, "t,7,1\n"))
	s.fails(1, "the offset in line 1 is \"x\", which is not a number", "", "group", "reset", "g", "--from", write(t, "t,0,x\n"))
	s.fails(1, "there is no partition 9", "", "group", "reset", "g", "t:9", "--to", "1")
	s.fails(2, `what is after the topic is "x"; it is a list such as 0,2-4`, "", "group", "reset", "g", "t:x", "--to", "1")
	s.fails(1, "could be shifted; --to sets one", "", "group", "reset", "g", "t:1", "--shift", "1")

	s.join("busy", "t")
	s.fails(1, "group busy has members (it is Stable), which would overwrite the new offsets; stop them, then reset it", "", "group", "reset", "busy", "t", "--to", "1", "--execute")
	if code, _, stderr := s.try("", "group", "reset", "busy", "t", "--to", "0"); code != 0 || stderr != "Group busy has members (it is Stable); it can be reset when they have stopped.\nNothing was changed; --execute does it.\n" {
		t.Errorf("a plan for a busy group: code %d, %q", code, stderr)
	}

	s.fails(1, "group busy has members; stop them, then delete it", "", "group", "delete", "busy")
	s.fails(1, "there is no group x; --if-exists ignores that", "", "group", "delete", "x")
	s.is(s.run("", "group", "delete", "x", "--if-exists"), "")
	s.tells(0, "group delete g", "Deleted group g.", "up to 1 unread record")
	s.fails(1, `lists no group "g"`, "", "group", "reset", "g", "--to", "earliest")
}

// write makes a file with a text.
func write(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestPartitionsWithoutACommitAreNamedAndCounted(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	s.cluster.CreateTopic("t", 5)
	for _, partition := range []string{"0", "1", "4"} {
		s.run("1\n2\n3\n", "produce", "t", "-p", partition)
	}
	const leftOut = "this reset leaves out t:0,2-4, where the group has no committed offset; --all-partitions includes those"
	for _, c := range []struct {
		line, stdout, stderr string
		leavesOut            bool
	}{
		{line: "reset g t:1 --to 2 --execute"},
		{line: "list --lag", stdout: "  1               6\n"},
		{line: "delete g --dry-run", stderr: "up to 7 unread records"},
		{line: "reset g --to earliest", leavesOut: true},
		{line: "reset g --shift 1 -o json", leavesOut: true},
		{line: "reset g --shift 1 --all-partitions -o json", stdout: `"partition":4,"committed":null,"offset":1,`},
		{line: "reset g --to earliest --all-partitions --execute", stderr: "in 5 partitions"},
		{line: "describe g", stdout: "Lag         9 records"},
		{line: "reset g --to earliest"},
	} {
		code, stdout, stderr := s.try("", strings.Fields("group "+c.line)...)
		if code != 0 || !strings.Contains(stdout, c.stdout) || !strings.Contains(stderr, c.stderr) || strings.Contains(stderr, leftOut) != c.leavesOut {
			t.Errorf("%s: code %d\n%s%s", c.line, code, stdout, stderr)
		}
	}
	s.fails(2, "it goes with neither topics nor --from", "", "group", "reset", "g", "t:1", "--to", "0", "--all-partitions")
}

func TestPartitionsWithoutALeaderAreNotCountedAsEmpty(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newShell(t, kafkatest.Brokers(2), kafkatest.Controllers(1), kafkatest.Property("offsets.topic.replication.factor", "2"),
		kafkatest.Property("min.insync.replicas", "1"), kafkatest.Property("balance.mode", "off"))
	s.run("", "topic", "create", "t", "--assignment", "1,2")
	s.agree()
	s.run("1\n2\n3\n", "produce", "t", "-p", "1")
	s.run("", "group", "reset", "some", "t:0", "--to", "0", "--execute", "-o", "json")
	s.run("", "group", "reset", "all", "t", "--to", "0", "--execute", "-o", "json")
	s.cluster.StopNode(2)
	s.agree()
	for _, line := range []string{"describe some", "describe some -o json", "list some --lag", "delete some --dry-run", "delete all --dry-run"} {
		s.tells(0, "group "+line, "may have more unread records in 1 partition whose offsets are unavailable")
	}
}

func TestGroupResetCopiesTheOffsetsOfAnotherGroup(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	for _, topic := range []string{"t", "u", "unread"} {
		s.cluster.CreateTopic(topic, 2)
		s.run("1\n2\n3\n", "produce", topic, "-p", "0")
		s.run("1\n2\n3\n", "produce", topic, "-p", "1")
	}
	s.tells(0, "group reset old t:0 u --to 2 --execute", "Reset group old in 3 partitions")
	s.tells(0, "group reset all --from-group old --execute", "Reset group all in 3 partitions")
	s.tells(0, "group reset new t --from-group old --execute", "leaves out t:1, where there is no offset to copy", "in 1 partition")
	s.tells(0, "group reset new --shift 0 -o json", `"topic":"t","partition":0,"committed":2,`)
	s.tells(1, "group reset new unread --from-group old", "no offsets to copy in unread")
	s.tells(1, "group reset new t --from-group missing", "there is no group missing")
	s.tells(2, "group reset new --from-group old --all-partitions", "does not go with --all-partitions")
	s.join("busy", "t")
	s.tells(1, "group reset new t --from-group busy --execute", "its offsets still move")
}
