package cli_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/system/testhooks"
	"github.com/millrace-io/millrace/kafkatest"
)

func (s *shell) disk(node int) testhooks.Disk {
	return testhooks.OfKafkatest.(testhooks.Kafkatest[kafkatest.Option, *kafkatest.Cluster]).Control(s.cluster).Disk(node)
}

// newRiggedShell starts a cluster whose disks a test can read.
func newRiggedShell(t *testing.T, brokers int, more ...kafkatest.Option) *shell {
	rigs := testhooks.OfKafkatest.(testhooks.Kafkatest[kafkatest.Option, *kafkatest.Cluster])
	around := testhooks.Surroundings{Store: rigs.NewDisk(), Release: func() string { return "" }}
	return newShell(t, append(more, kafkatest.Brokers(brokers), kafkatest.Property("log.cleaner.backoff.ms", "200"),
		kafkatest.Property("broker.session.timeout.ms", "10000"), rigs.With(testhooks.Setup{Surroundings: around}))...)
}

// filesWith lists the files of some nodes that contain a text.
func (s *shell) filesWith(text string, nodes ...int) string {
	var found []string
	for _, node := range nodes {
		for _, name := range s.disk(node).List("/data") {
			if data, _ := s.disk(node).ReadFile(name); bytes.Contains(data, []byte(text)) {
				found = append(found, fmt.Sprint(node, ":", name))
			}
		}
	}
	return strings.Join(found, " ")
}

// inTransaction writes records to the partitions that they name, and returns the function that ends their transaction.
func (s *shell) inTransaction(records ...*kgo.Record) func(kgo.TransactionEndTry) {
	s.t.Helper()
	client := s.cluster.Client(kgo.TransactionalID("x"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err := client.BeginTransaction(); err != nil {
		s.t.Fatal(err)
	}
	if err := client.ProduceSync(s.t.Context(), records...).FirstErr(); err != nil {
		s.t.Fatal(err)
	}
	return func(how kgo.TransactionEndTry) {
		if err := client.EndTransaction(s.t.Context(), how); err != nil {
			s.t.Error(err)
		}
	}
}

func TestEraseLeavesTheValuesInNoFile(t *testing.T) {
	t.Parallel()
	s := newRiggedShell(t, 3)
	s.tells(0, "topic create t --assignment 1:2:3,2:3:1,3:1:2 -c cleanup.policy=compact -c min.insync.replicas=2", "3 replicas")
	s.agree()
	var keys, records strings.Builder
	for i := range 30 {
		fmt.Fprintf(&keys, "user-%d\r\n", i)
		fmt.Fprintf(&records, "user-%d:secret\nother-%d:kept\n", i, i)
	}
	for round := range 4 {
		if round == 2 {
			s.tells(0, "topic alter t --partitions 5", "5 partitions")
			s.agree()
		}
		s.run(records.String(), "produce", "t", "-K", ":", "--partitioner", "consistent_random")
	}
	if files := s.filesWith("secret", 1, 2, 3); !strings.Contains(files, "journal") {
		t.Fatalf("no journal has the values: %s", files)
	}
	s.reports(0, "Found 120 values of 30 keys in 5 partitions", keys.String(), "topic", "erase", "t", "--keys-file", "-", "--dry-run")
	s.is(fmt.Sprint(strings.Count(s.run("", "consume", "t"), "\n")), "240")
	s.reports(0, "journals of 3 brokers", keys.String(), "topic", "erase", "t", "--keys-file", "-")
	s.is(s.filesWith("secret", 1, 2, 3), "")
	s.reports(0, `{"n":30}`, "", "sql", "select count(*) as n from table(t)", "-o", "json")

	s.run("late:secret\n", "produce", "t", "-K", ":")
	s.cluster.StopNode(3)
	s.tells(3, "topic erase t late", "broker 3 may keep the values")
	s.is(s.filesWith("secret", 1, 2), "")
	s.cluster.StartNode(3)
	s.comesToSay(`(?s)Wrote 0 tombstones.*Erased`, "topic erase t late")
	s.is(s.filesWith("secret", 3), "")
}

func TestEraseReportsWhatHoldsItBack(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newRiggedShell(t, 1)
	s.cluster.CreateTopic("t", 1, "cleanup.policy", "compact", "durability", "cache", "min.compaction.lag.ms", "3600000")
	s.run("ada:secret\nbob:private\n", "produce", "t", "-K", ":")
	s.tells(3, "topic erase t ada --dry-run", "min.compaction.lag.ms=3600000")
	s.tells(3, "topic erase t ada", "min.compaction.lag.ms=3600000", "1 value can still be read")
	s.tells(0, "config delete topic t min.compaction.lag.ms", "Altered")
	s.run("ada:\n", "produce", "t", "-K", ":", "--null", "", "-H", "was=secret")
	s.tells(0, "topic erase t ada adda", "Wrote 1 tombstone", `no record with the key "adda"`)
	s.is(s.filesWith("secret", 1), "")

	end := s.inTransaction(&kgo.Record{Topic: "t", Key: []byte("bob")})
	s.tells(3, "topic erase t bob --timeout 1s", "Wrote 1 tombstone", "has not finished within 1s")
	end(kgo.TryAbort)
	s.tells(0, "topic erase t 626f62 --key-format hex", "Erased")
	s.is(s.filesWith("private", 1), "")

	stray := "/data/t-0." + strings.Repeat("a", 32) + "-stray"
	if err := s.disk(1).WriteFile(stray, nil); err != nil {
		t.Fatal(err)
	}
	s.tells(3, "topic erase t bob", stray)
	s.tells(1, "topic erase t eve", "nothing was erased", stray)
	s.tells(1, "topic erase tt ada", "there is no topic")
	s.tells(1, "topic erase __transaction_state x", "only the brokers write")
	s.tells(2, "topic erase t --keys-file -", "no key to erase")
	s.tells(2, "topic erase t ada --key-format int64", "not in the format int64")
	s.fails(2, "a key is empty", "", "topic", "erase", "t", "")
}

func TestEraseFindsAKeyUnderEachVersionOfItsSchema(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	s.cluster.CreateTopic("t", 1, "cleanup.policy", "compact")
	row := func(name, kind string, id int) string {
		const key = `{"schema":{"type":"struct","name":%q,"fields":[{"field":"id","type":%q}]},"payload":{"id":%d}}`
		return fmt.Sprintf(key+"|%[3]d\n", name, kind, id)
	}
	s.run(row("a", "int32", 1)+row("a", "int64", 1)+row("a", "int32", 2)+row("b", "int32", 2), "produce", "t", "-K", "|")
	s.reports(0, "Wrote 2 tombstones", "", "topic", "erase", "t", `{"id": 1}`, "--registry", "off")
	s.tells(1, `topic erase t {"id":2} --registry off`, `the schemas "a" and "b"`)
	s.is(s.run("", "consume", "t", "-F", "%v"), "22")
}

func TestEraseIsIncompleteForAKeyThatWasTrimmed(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newShell(t)
	s.tells(0, "topic create t -c cleanup.policy=compact,delete", "Created")
	s.run("a:1\nb:2\n", "produce", "t", "-K", ":")
	s.tells(0, "topic trim t --before 1", "Deleted")
	s.tells(3, "topic erase t a b --dry-run", "below the log start offset")
	s.tells(3, "topic erase t a b", "below the log start offset")
	s.tells(0, "topic erase t b", "Erased")
}

func TestEraseRemovesValuesBelowTheLogStartOffset(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newRiggedShell(t, 1)
	s.cluster.CreateTopic("t", 2, "cleanup.policy", "compact,delete")
	s.run("a|secret\nb|kept\n", "produce", "t", "-K", "|", "-p", "0")
	s.run("c|old\na|secret\n"+`{"schema":{"type":"int32"},"payload":7}|v`+"\n", "produce", "t", "-K", "|", "-p", "1")
	s.tells(0, "topic trim t --before 1", "Deleted")
	s.tells(0, "topic erase t a", "Wrote 2 tombstones")
	s.is(s.filesWith("secret", 1), "")
	s.tells(0, "topic erase t a", "Wrote 0 tombstones")
	s.tells(3, "topic erase t 7 --registry off", "an older schema")
	s.is(s.run("", "consume", "t", "-F", "%v"), "kept")

	s.cluster.CreateTopic("u", 1, "cleanup.policy", "compact,delete")
	s.run("a:secret\n", "produce", "u", "-K", ":")
	s.tells(0, "topic trim u --before 1", "Deleted")
	s.tells(0, "topic compact u", "Compacted") // it rolls the segment, which is then wholly below the start
	s.run("a:secret\nb:kept\n", "produce", "u", "-K", ":")
	s.tells(0, "topic erase u a", "Erased")
	s.is(s.filesWith("secret", 1), "")
	s.is(s.run("", "consume", "u", "-F", "%v"), "kept")
}

func TestEraseNamesNearMatchesAndKeepsThem(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	s.cluster.CreateTopic("t", 1, "cleanup.policy", "compact")
	s.run("{\"id\":42}|1\n{\"id\": 42}|2\neve|3\n", "produce", "t", "-K", "|")
	s.tells(3, `topic erase t "eve" --registry off`, "nothing was erased", "the key `eve` resembles", "if both identify the same entity")
	s.tells(3, `topic erase t {"id":42} --registry off --dry-run`, `{"id": 42}`)
	s.tells(3, `topic erase t {"id":42} --registry off`, "Wrote 1 tombstone", "The keys that match exactly are erased", `{"id": 42}`)
	s.is(s.run("", "consume", "t", "-F", "%v"), "23")
}

func TestEraseWithoutAMatchPurgesTheJournalAndCompactsNothing(t *testing.T) {
	t.Parallel()
	s := newRiggedShell(t, 1)
	s.cluster.CreateTopic("t", 8, "cleanup.policy", "compact")
	written := 0
	testrun.Await(t, time.Minute, "a write through the journal, which takes several partitions in one fsync", func() bool {
		s.run(strings.Repeat("a:old-value\nb:old-value\nc:old-value\nd:old-value\ne:old-value\n", 2), "produce", "t", "-K", ":")
		written += 10
		return strings.Contains(s.filesWith("old-value", 1), "journal")
	})
	for _, flags := range []string{" --dry-run", ""} {
		s.tells(1, "topic erase t eve"+flags, "nothing was erased")
		if files := s.filesWith("old-value", 1); strings.Contains(files, "journal") != (flags != "") {
			t.Errorf("after erase%s, the value is in %s", flags, files)
		}
	}
	s.is(s.run("", "consume", "t", "-F", "%v"), strings.Repeat("old-value", written))
}

func TestEraseMarksADeletedKeyForTheBackupWithoutWaitingForCompaction(t *testing.T) {
	t.Parallel()
	s, dir := newShell(t), t.TempDir()
	s.cluster.CreateTopic("t", 1, "cleanup.policy", "compact")
	s.run("ada:secret\nbob:kept\n", "produce", "t", "-K", ":")
	s.run("", "backup", "run", dir, "--once")
	s.run("ada:\n", "produce", "t", "-K", ":", "--null", "")
	s.tells(0, "topic compact t", "Compacted")
	s.tells(0, "config set topic t min.compaction.lag.ms=3600000", "Altered")
	s.tells(0, "topic erase t ada", "Wrote 1 tombstone", "Erased", "Its restores leave them out")
	s.tells(0, "topic erase t ada", "Wrote 0 tombstones")
	s.run("", "backup", "run", dir, "--once")
	s.tells(0, "backup restore t --as u --from "+dir, "the values of 1 erased key of t are left out")
	s.is(s.run("", "consume", "u", "-F", "%v"), "kept")
	s.tells(0, "backup restore t --as v --with-erased --from "+dir, "--with-erased returns")
	s.is(s.run("", "consume", "v", "-F", "%v"), "secretkept")
}
