package server

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// keyed writes a record of each pair, in a batch of its own, so that there is a segment for every few of them.
func (b *bench) keyed(topic string, pairs ...string) {
	b.Helper()
	for i := 0; i < len(pairs); i += 2 {
		r := &kgo.Record{Key: []byte(pairs[i]), Value: []byte(pairs[i+1])}
		if pairs[i+1] == "" {
			r.Value = nil
		}
		b.produce(topic, r)
	}
}

// left returns the records that a topic of one partition still has, as key=value.
func (b *bench) left(topic string) (left []string) {
	b.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(b.node.Addr("PLAINTEXT").String()), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}),
		kgo.KeepControlRecords()) // the end of a transaction may come behind a record that was produced after it
	if err != nil {
		b.Fatal(err)
	}
	defer client.Close()
	for last, end := int64(-1), b.offset(topic, -1); last < end-1; { // the last record is the last of its key
		fetches := client.PollFetches(b.Context())
		if err := fetches.Err(); err != nil {
			b.Fatal(err)
		}
		for _, r := range fetches.Records() {
			if last = r.Offset; !r.Attrs.IsControl() {
				left = append(left, fmt.Sprintf("%s=%s", r.Key, r.Value))
			}
		}
	}
	return left
}

// untilLeft waits until these are the records of a topic.
func (b *bench) untilLeft(topic string, want ...string) {
	b.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(5 * time.Millisecond) {
		left := b.left(topic)
		if slices.Equal(left, want) {
			return
		}
		if time.Now().After(deadline) {
			testrun.TimedOut(b, "%s has %v, want %v", topic, left, want)
		}
	}
}

// compacted makes a topic with a segment for each record.
func (b *bench) compacted(name string, settings ...string) string {
	return b.topic(name, append([]string{"cleanup.policy", "compact", "internal.segment.bytes", "80"}, settings...)...)
}

var someRecords = []string{"a", "1", "b", "1", "a", "2", "a", "3", "c", "1"}

func minCleanableRatio(t *testing.T, b *bench) {
	never, other := b.compacted("ratio", "min.cleanable.dirty.ratio", "1"), b.topic("ratio-by-default", "internal.segment.bytes", "80")
	b.keyed(never, someRecords...)
	b.keyed(other, someRecords...)
	b.alter(other, "cleanup.policy", "compact") // only now: a pass between the writes would leave too little that is dirty
	b.untilLeft(other, "b=1", "a=3", "c=1")
	if left := b.left(never); len(left) != 5 {
		t.Errorf("at a ratio that is never reached, %v are left", left)
	}
	b.alter(never, "min.cleanable.dirty.ratio", "0.1")
	b.untilLeft(never, "b=1", "a=3", "c=1")
}

func minCompactionLag(t *testing.T, b *bench) {
	late := b.compacted("lag", "min.compaction.lag.ms", "3600000")
	other := b.compacted("lag-by-default", "min.cleanable.dirty.ratio", "0.1") // a pass between the writes leaves little that is dirty
	b.keyed(late, someRecords...)
	b.keyed(other, someRecords...)
	b.untilLeft(other, "b=1", "a=3", "c=1")
	if left := b.left(late); len(left) != 5 {
		t.Errorf("of records that are too young, %v are left", left)
	}
	b.alter(late, "min.compaction.lag.ms", "0")
	b.untilLeft(late, "b=1", "a=3", "c=1")
}

func tombstoneRetention(t *testing.T, b *bench) {
	records := []string{"a", "1", "a", "", "b", "1", "b", "2", "c", "1"}
	// A pass between the writes leaves little that is dirty.
	short := b.compacted("tombstones", "delete.retention.ms", "0", "min.cleanable.dirty.ratio", "0.01")
	long := b.compacted("tombstones-by-default", "min.cleanable.dirty.ratio", "0.01")
	b.keyed(short, records...)
	b.keyed(long, records...)
	b.untilLeft(long, "a=", "b=2", "c=1")
	// The first pass writes down until when a tombstone stays, and a later one takes it, which may have come as well.
	for deadline := time.Now().Add(time.Minute); len(b.left(short)) > 3; time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			testrun.TimedOut(t, "it is never compacted")
		}
	}
	b.keyed(short, "b", "3", "b", "4", "b", "5", "d", "1")
	b.untilLeft(short, "c=1", "b=5", "d=1")
	b.keyed(long, "b", "3", "b", "4", "b", "5", "d", "1")
	b.untilLeft(long, "a=", "c=1", "b=5", "d=1")
}

// compactionRequested: all is compacted at once, whatever the ratio is, and with what is in the active segment.
func compactionRequested(t *testing.T, b *bench) {
	topic := b.topic("requested", "cleanup.policy", "compact", "min.cleanable.dirty.ratio", "1")
	b.keyed(topic, someRecords...)
	if n := b.segments(topic); n != 1 {
		t.Fatalf("%d segments", n)
	}
	b.alter(topic, "compaction.requested.ms", "1")
	b.untilLeft(topic, "b=1", "a=3", "c=1")
	b.keyed(topic, "b", "2")
	b.alter(topic, "compaction.requested.ms", "2")
	b.untilLeft(topic, "a=3", "c=1", "b=2")
}

// TestAnUncleanableLogIsNamed: a log that cannot be compacted is named in the figures, and the others are compacted.
func TestAnUncleanableLogIsNamed(t *testing.T) {
	disk := vfs.NewMem()
	s := started(t, on(t, disk, "log.dirs", "/a", "log.cleaner.backoff.ms", "20", "metrics.partitions", "true"))
	b := (&bench{node: s, disk: disk, client: clientOf(t, s)}).on(t)
	bad, good := b.compacted("bad", "min.cleanable.dirty.ratio", "1"), b.compacted("good")
	b.keyed(bad, someRecords...)
	name := "/a/bad-0/00000000000000000000.log"
	data, err := vfs.ReadFile(disk, name)
	if err != nil || len(data) == 0 {
		t.Fatal(len(data), err)
	}
	data[len(data)-1] ^= 1
	if err := vfs.WriteFile(disk, name, data); err != nil {
		t.Fatal(err)
	}
	b.alter(bad, "min.cleanable.dirty.ratio", "0")
	b.keyed(good, someRecords...)
	b.untilLeft(good, "b=1", "a=3", "c=1")
	const named = `millrace_log_uncleanable{partition="0",topic="bad"} 1`
	testrun.Await(t, time.Minute, named, func() bool { _, body := ask(t, s, "/metrics"); return strings.Contains(body, named) })
	wants(t, s, "/metrics", 200, `kafka_log_logcleanermanager_uncleanable_partitions_count{log_directory="/a"} 1`,
		`millrace_log_uncompacted_bytes{partition="0",topic="good"}`, "kafka_log_logcleaner_max_buffer_utilization_percent", "millrace_log_cleaner_written_bytes_total")
}

// TestOffsetsTopicShrinksAfterAnUpgrade: a node that has never compacted leaves a topic of offsets that only grew. The next
// start compacts it by itself, and the group's offset is what it was, also for a coordinator that reads what is left.
func TestOffsetsTopicShrinksAfterAnUpgrade(t *testing.T) {
	disk := vfs.NewMem()
	settings := []string{"log.dirs", "/a", "offsets.topic.num.partitions", "1", "offsets.topic.replication.factor", "1", "offsets.topic.segment.bytes", "1048576", "log.cleaner.backoff.ms", "20"}
	size := func() (bytes int64) {
		t.Helper()
		entries, err := disk.ReadDir("/a/__consumer_offsets-0")
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range entries {
			if info, err := e.Info(); err == nil && strings.HasSuffix(e.Name(), ".log") {
				bytes += info.Size()
			}
		}
		return bytes
	}
	old := started(t, on(t, disk, append(settings, "log.cleaner.enable", "false")...))
	c := newCrashClient(t, old)
	b := (&bench{node: old, disk: disk, client: clientOf(t, old)}).on(t)
	b.topic("t")
	id := func(c crashClient) [16]byte {
		t.Helper()
		all, err := asked(c, kmsg.NewPtrMetadataRequest(), func(*kmsg.MetadataResponse) int16 { return 0 })
		if err != nil {
			t.Fatal(err)
		}
		for _, topic := range all.Topics {
			if *topic.Topic == "t" {
				return topic.TopicID
			}
		}
		t.Fatal("the topic is gone")
		return [16]byte{}
	}
	if err := c.coordinator(); err != nil {
		t.Fatal(err)
	}
	metadata := strings.Repeat("m", 4000)
	const commits = 1500
	topicID := id(c)
	for i := range commits {
		request, of, to := kmsg.NewPtrOffsetCommitRequest(), kmsg.NewOffsetCommitRequestTopic(), kmsg.NewOffsetCommitRequestTopicPartition()
		request.Group, request.Generation = crashGroup, -1
		to.Offset, to.Metadata = int64(i), &metadata
		of.Topic, of.TopicID, of.Partitions = "t", topicID, append(of.Partitions, to)
		request.Topics = append(request.Topics, of)
		if _, err := asked(c, request, func(r *kmsg.OffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode }); err != nil {
			t.Fatal(err)
		}
	}
	before := size()
	if before < 5<<20 {
		t.Fatalf("only %d bytes of offsets", before)
	}
	if err := old.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	for restart := range 2 {
		s := started(t, on(t, disk, settings...))
		c := newCrashClient(t, s)
		for deadline := time.Now().Add(time.Minute); size() > 2<<20; time.Sleep(5 * time.Millisecond) {
			if time.Now().After(deadline) {
				testrun.TimedOut(t, "the offsets still take %d bytes of %d", size(), before)
			}
		}
		if at, err := c.committed(id(c), "t"); err != nil || at != commits-1 {
			t.Errorf("start %d: the group is at %d, %v", restart, at, err)
		}
		if err := s.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

// TestCompactedTransactions: of aborted transactions nothing is left, the last committed values are, and a producer goes on in a
// topic that was compacted under it, also after a restart.
func TestCompactedTransactions(t *testing.T) {
	disk := vfs.NewMem()
	settings := []string{"log.dirs", "/a", "log.cleaner.backoff.ms", "20", "transaction.state.log.replication.factor", "1", "transaction.state.log.min.isr", "1", "transaction.state.log.num.partitions", "1"}
	topic := ""
	for start := range 2 {
		s := started(t, on(t, disk, settings...))
		b := (&bench{node: s, disk: disk, client: clientOf(t, s)}).on(t)
		if start == 0 {
			topic = b.compacted("txns")
		}
		producer, err := kgo.NewClient(kgo.SeedBrokers(s.Addr("PLAINTEXT").String()), kgo.TransactionalID("p"), kgo.DefaultProduceTopic(topic))
		if err != nil {
			t.Fatal(err)
		}
		for i := range 12 {
			if err := producer.BeginTransaction(); err != nil {
				t.Fatal(err)
			}
			for _, key := range []string{"a", "b"} {
				if err := producer.ProduceSync(t.Context(), &kgo.Record{Key: []byte(key), Value: fmt.Append(nil, start, ".", i)}).FirstErr(); err != nil {
					t.Fatalf("transaction %d of start %d: %v", i, start, err)
				}
			}
			if err := producer.EndTransaction(t.Context(), kgo.TransactionEndTry(i%3 == 0)); err != nil {
				t.Fatal(err)
			}
			if i == 6 {
				b.alter(topic, "compaction.requested.ms", fmt.Sprint(start+1))
			}
		}
		b.keyed(topic, "c", "1")
		b.alter(topic, "compaction.requested.ms", fmt.Sprint(start+10))
		b.untilLeft(topic, fmt.Sprintf("a=%d.9", start), fmt.Sprintf("b=%d.9", start), "c=1")
		producer.Close()
		if err := s.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}
