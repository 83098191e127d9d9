package cli_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// TestTopicCompact: what `topic compact` leaves are the last records of the keys, and what `topic describe` calls uncompacted
// is gone.
func TestTopicCompact(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newShell(t)
	s.run("", "topic", "create", "customers", "--partitions", "2", "--config", "cleanup.policy=compact")
	var records strings.Builder
	for i := range 100 {
		fmt.Fprintf(&records, "key %d:%d\n", i%5, i)
	}
	s.run(records.String(), "produce", "customers", "--key-separator", ":", "--quiet")
	type described struct {
		Configs    map[string]*string
		Partitions []struct{ Size, Uncompacted *int64 }
	}
	sizes := func() (size, uncompacted int64) {
		t.Helper()
		for _, p := range decode[described](t, s.run("", "topic", "describe", "customers", "-o", "json"))[0].Partitions {
			if p.Size == nil || p.Uncompacted == nil {
				t.Fatal("a size is missing")
			}
			size, uncompacted = size+*p.Size, uncompacted+*p.Uncompacted
		}
		return size, uncompacted
	}
	size, uncompacted := sizes()
	if size == 0 || uncompacted != size {
		t.Errorf("%d of %d bytes are uncompacted before anything was compacted", uncompacted, size)
	}
	if out := s.run("", "topic", "describe", "customers"); !strings.Contains(out, "UNCOMPACTED") {
		t.Errorf("it is not shown:\n%s", out)
	}
	s.says("^Would compact topic customers", "topic compact customers --dry-run")
	if out := s.run("", "topic", "describe", "customers"); strings.Contains(out, "compaction.requested") {
		t.Errorf("after a dry run: %s", out)
	}
	if out := s.run("", "topic", "compact", "customers"); !strings.HasPrefix(out, "Compacted topic customers: ") || strings.Contains(out, "not compacted") {
		t.Errorf("it said %q", out)
	}
	if after, uncompacted := sizes(); after >= size || uncompacted != 0 {
		t.Errorf("%d bytes are left of %d, %d uncompacted", after, size, uncompacted)
	}
	got := strings.Fields(s.run("", "consume", "customers", "--format", "%v "))
	if len(got) != 5 {
		t.Errorf("left are %v", got)
	}
	for _, value := range got {
		if !strings.Contains("95 96 97 98 99", value) {
			t.Errorf("%s is not the last value of a key", value)
		}
	}
	if d := decode[described](t, s.run("", "topic", "describe", "customers", "-o", "json")); len(d[0].Configs) != 1 {
		t.Errorf("configs are left: %v", d[0].Configs)
	}

	s.run("", "config", "set", "cluster", "log.cleaner.threads=0")
	s.fails(1, "partitions 0, 1 cannot be compacted", "", "topic", "compact", "customers")

	s.run("", "topic", "create", "orders")
	s.fails(1, "topic orders has cleanup.policy=delete", "", "topic", "compact", "orders")
	if out := s.run("", "topic", "describe", "orders"); strings.Contains(out, "UNCOMPACTED") {
		t.Errorf("a topic that is not compacted:\n%s", out)
	}
}

func TestTopicCompactStopsAtAFullDisk(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newRiggedShell(t, 1, kafkatest.Controllers(1))
	s.run("", "topic", "create", "t", "--partitions", "1", "--config", "cleanup.policy=compact")
	s.run("a:1\na:2\nb:3\n", "produce", "t", "--key-separator", ":", "--quiet")
	s.disk(1).LeaveFree(-1) // the disk stays full when the broker releases its reserve
	s.fails(1, "partitions 0 cannot be compacted: the disk of /data on broker 1 is full", "", "topic", "compact", "t")
	s.disk(1).Repair()
	s.says("^Compacted topic t", "topic compact t")
}

func TestPartitionsWithoutALeaderAreNotOverlooked(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newShell(t, kafkatest.Brokers(2), kafkatest.Controllers(1), kafkatest.Property("offsets.topic.replication.factor", "2"),
		kafkatest.Property("min.insync.replicas", "1"), kafkatest.Property("balance.mode", "off"))
	s.run("", "topic", "create", "t", "--assignment", "1,1,2", "--config", "cleanup.policy=compact")
	s.agree()
	s.run("", "group", "reset", "g", "t", "--to", "0", "--execute", "-o", "json")
	s.cluster.StopNode(2)
	code, _, stderr := s.try("", "topic", "compact", "t") // after 10 s it also prints its progress there
	if code != 1 || !strings.Contains(stderr, "the brokers report 2 of its 3 partitions") {
		t.Errorf("topic compact: code %d, said %s", code, stderr)
	}
	s.fails(1, "the offsets of partition 2 of t", "", "group", "describe", "g")
}
