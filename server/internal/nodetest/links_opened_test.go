package nodetest_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/kafkatest"
)

// fetchOnce sends one Fetch for partition 0 to the first broker.
func (s *site) fetchOnce(client *kgo.Client, topic string, offset int64, wait time.Duration) kmsg.FetchResponseTopicPartition {
	s.t.Helper()
	return s.fetchFrom(client, 1, topic, offset, wait)
}

func (s *site) fetchFrom(client *kgo.Client, broker int, topic string, offset int64, wait time.Duration) kmsg.FetchResponseTopicPartition {
	s.t.Helper()
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.FetchOffset, partition.PartitionMaxBytes = offset, 1<<20
	request := kmsg.NewPtrFetchRequest()
	request.MaxWaitMillis, request.MinBytes, request.IsolationLevel = int32(wait.Milliseconds()), 1, 1
	request.Topics = []kmsg.FetchRequestTopic{{Topic: topic, TopicID: s.topic(topic).TopicID,
		Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	response, err := request.RequestWith(s.t.Context(), client.Broker(broker))
	if err != nil {
		s.t.Fatal(err)
	}
	return response.Topics[0].Partitions[0]
}

// batches reads partition 0 as a client does that knows no control batches. It lists them, and the end that ListOffsets reports.
func (s *site) batches(client *kgo.Client, topic string) string {
	s.t.Helper()
	ends, err := kadm.NewClient(client).ListEndOffsets(s.t.Context(), topic)
	if err != nil || ends.Error() != nil {
		return fmt.Sprint(err, ends.Error())
	}
	var all []string
	for offset, end := int64(0), ends[topic][0].Offset; offset < end; {
		p := s.fetchOnce(client, topic, offset, 5*time.Second)
		if len(p.RecordBatches) == 0 || p.HighWatermark != end || p.LastStableOffset != end {
			return fmt.Sprintf("%v, then %+v", all, p)
		}
		for b, rest, err := record.Next(p.RecordBatches); err == nil && b != nil; b, rest, err = record.Next(rest) {
			kind := "data"
			switch {
			case b.CheckCRC() != nil:
				kind = "damaged"
			case b.IsOpened():
				kind = "opened"
			case b.Control():
				kind = "marker"
			case b.Count() == 0:
				kind = "empty"
			}
			all, offset = append(all, fmt.Sprintf("%d=%s", b.BaseOffset(), kind)), b.NextOffset()
		}
	}
	return strings.Join(append(all, fmt.Sprint("end=", ends[topic][0].Offset)), " ")
}

func (s *site) hasBatches(client *kgo.Client, topic, want string) {
	s.t.Helper()
	s.until("the batches of "+topic, want, func() string { return s.batches(client, topic) })
}

// shared reads partition 0 up to an offset as the only member of a new share group, and lists the batches and acquired offsets.
func (s *site) shared(topic string, last int64) string {
	s.t.Helper()
	group := kafka.NewUUID().String()
	s.must(kafka.ResourceGroup, group, "share.auto.offset.reset=earliest")
	request := wire.NewShareFetchRequest()
	request.GroupID, request.MemberID, request.MaxWaitMs, request.MaxRecords, request.BatchSize = &group, &group, 100, 100, 100
	request.Topics = []wire.ShareFetchRequestTopics{{TopicID: s.topic(topic).TopicID, Partitions: []wire.ShareFetchRequestPartitions{{}}}}
	member := kmsg.NewPtrShareGroupHeartbeatRequest()
	member.GroupID, member.MemberID, member.SubscribedTopicNames = group, group, []string{topic}
	s.until("the assignment of "+topic, "true", func() string {
		beat, err := member.RequestWith(s.t.Context(), s.client)
		if err != nil || beat.ErrorCode != 0 {
			return fmt.Sprint(beat, err)
		}
		member.MemberEpoch = beat.MemberEpoch
		return fmt.Sprint(beat.Assignment != nil && len(beat.Assignment.TopicPartitions) > 0)
	})
	var all []string
	reached := int64(-1)
	s.until("the share fetch of "+topic, "true", func() string {
		m, err := s.send(1, request)
		if err != nil {
			return err.Error()
		}
		response := m.(*wire.ShareFetchResponse)
		if response.ErrorCode == kafka.None {
			request.ShareSessionEpoch++
		}
		for _, t := range response.Responses {
			for b, rest, _ := record.Next(t.Partitions[0].Records); b != nil; b, rest, _ = record.Next(rest) {
				all = append(all, fmt.Sprint("batch ", b.BaseOffset()))
			}
			for _, a := range t.Partitions[0].AcquiredRecords {
				all, reached = append(all, fmt.Sprint("acquired ", a.FirstOffset, "-", a.LastOffset)), a.LastOffset
			}
		}
		if reached < last {
			return fmt.Sprintf("%v, then %+v", all, response)
		}
		return "true"
	})
	return strings.Join(all, ", ")
}

func (s *site) sharesAroundTheOpenedRecord(topic string) {
	s.t.Helper()
	if got, want := s.shared(topic, 2), "batch 0, acquired 0-0, batch 2, acquired 2-2"; got != want {
		s.t.Errorf("a share group gets %q of %s, want %q", got, topic, want)
	}
}

func TestOnlyLinksGetTheOpenedRecord(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	source, here := newSite(t, 1), newSite(t, 1)
	cases := []struct{ topic, idle, written, stored string }{
		{"empty", "end=0", "1=data end=2", "0=opened 1=data end=2"},
		{"plain", "0=data end=1", "0=data 2=data end=3", "0=data 1=opened 2=data end=3"},
		{"open", "0=data 1=marker end=2", "0=data 1=marker 3=data end=4", "0=data 1=marker 2=opened 3=data end=4"},
	}
	for _, c := range cases {
		source.CreateTopic(c.topic, 1)
	}
	source.write("plain", 0, "a")
	source.begin("open", "open", "never")
	here.link(source, "link.topics=.*")
	for _, c := range cases {
		here.catchesUp(source, c.topic)
		here.promote(c.topic)
		here.hasBatches(here.client, c.topic, c.idle)
	}

	newest, err := here.admin.ListMaxTimestampOffsets(t.Context(), "empty", "plain")
	if err != nil || newest["empty"][0].Offset != -1 || newest["plain"][0].Offset != 0 {
		t.Errorf("the newest records are %+v, %v", newest, err)
	}

	// A consumer at the end waits. So does one that an earlier release has led past the record.
	for _, offset := range []int64{1, 2} {
		const wait = 50 * time.Millisecond
		began := time.Now()
		p := here.fetchOnce(here.client, "plain", offset, wait)
		if p.ErrorCode != 0 || len(p.RecordBatches) > 0 || p.HighWatermark != offset || time.Since(began) < wait {
			t.Errorf("at offset %d, after %v: %+v", offset, time.Since(began), p)
		}
	}
	for _, c := range cases {
		here.write(c.topic, 0, "b")
	}
	link := here.Client(append(impatient[:len(impatient):len(impatient)], kgo.ClientID(linkproto.ClientID("near")))...)
	for range 2 { // the second time nothing is known but what is stored
		for _, c := range cases {
			here.hasBatches(here.client, c.topic, c.written)
			here.hasBatches(link, c.topic, c.stored)
		}
		here.sharesAroundTheOpenedRecord("plain")
		here.Restart()
	}
}

func TestAConsumerAtADeletedOpenedRecordContinues(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	source, here := newSite(t, 1), newSite(t, 1)
	source.CreateTopic("t", 1)
	source.write("t", 0, "a")
	here.link(source, "link.topics=t")
	here.catchesUp(source, "t")
	here.promote("t")
	var all kadm.Offsets
	all.AddOffset("t", 0, -1, -1)
	if deleted, err := here.admin.DeleteRecords(t.Context(), all); err != nil || deleted["t"][0].LowWatermark != 2 {
		t.Fatal(deleted, err)
	}
	here.Restart()
	here.write("t", 0, "b")
	if p := here.fetchOnce(here.client, "t", 1, 5*time.Second); p.ErrorCode != 0 || len(p.RecordBatches) == 0 {
		t.Errorf("at the offset of the opened record: %+v", p)
	}
	if p := here.fetchOnce(here.client, "t", 0, 0); p.ErrorCode != kerr.OffsetOutOfRange.Code {
		t.Errorf("at the offset of a deleted record: %+v", p)
	}
}

func TestObjectStorageGivesNoOpenedRecord(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	source := newSite(t, 1)
	here := newSite(t, 1, kafkatest.Property("remote.log.storage.system.enable", "true"),
		kafkatest.Property("rsm.config.storage.backend.class", "io.aiven.kafka.tieredstorage.storage.filesystem.FileSystemStorage"),
		kafkatest.Property("rsm.config.storage.root", t.TempDir()), kafkatest.Property("remote.log.manager.task.interval.ms", "20"),
		kafkatest.Property("log.retention.check.interval.ms", "20"), kafkatest.Property("log.initial.task.delay.ms", "0"))
	for _, topic := range []string{"idle", "busy"} {
		source.CreateTopic(topic, 1)
		source.write(topic, 0, "a")
	}
	here.link(source, "link.topics=.*")
	for topic, end := range map[string]int{"idle": 2, "busy": 3} {
		here.catchesUp(source, topic)
		if here.promote(topic); topic == "busy" {
			here.write(topic, 0, "b")
		}
		here.must(ofTopic, topic, "remote.storage.enable=true", "local.retention.ms=1")
		here.until("the local start of "+topic, fmt.Sprint(end), func() string {
			starts, _ := here.admin.ListLocalLogStartOffsets(t.Context(), topic)
			return fmt.Sprint(starts[topic][0].Offset)
		})
	}
	here.Restart()
	here.hasBatches(here.client, "busy", "0=data 2=data end=3")
	here.hasBatches(here.client, "idle", "0=data 1=empty end=2")
	here.sharesAroundTheOpenedRecord("busy")
}

// Both clusters have given out ids from their first block before the link is made.
func TestProducerIDsOfLinkedClustersNeverMeet(t *testing.T) {
	t.Parallel()
	home, other := newSite(t, 1), newSite(t, 1)
	next := func(s *site) (id int64) {
		s.until("a producer id", "<nil>", func() string {
			var err error
			id, _, err = s.Client(impatient...).ProducerID(t.Context())
			return fmt.Sprint(err)
		})
		return id
	}
	if a, b := next(home), next(other); a != 0 || b != 0 {
		t.Fatalf("clusters without links begin with the ids %d and %d", a, b)
	}
	other.link(home)
	home.link(other)
	a, b := next(home), next(other)
	if a>>32 == b>>32 || min(a, b) < 1<<40 || max(a, b) >= 1<<53 {
		t.Errorf("linked clusters give out %d and %d", a, b)
	}
	other.must(ofLink, "far", "bootstrap.servers")
	other.Restart()
	if later := next(other); later <= b || later>>32 != b>>32 {
		t.Errorf("after its link was deleted, the cluster gives out %d after %d", later, b)
	}
}

// The coordinator stores the id of a transactional producer, so it would outlast a restart.
func TestARestartedTransactionalProducerSharesNoIDWithTheSource(t *testing.T) {
	t.Parallel()
	source, here := newSite(t, 1), newSite(t, 1)
	here.CreateTopic("t", 1)
	start := func() (id int64) {
		here.until("a producer id", "<nil>", func() string {
			var err error
			id, _, err = here.Client(append([]kgo.Opt{kgo.TransactionalID("app")}, impatient...)...).ProducerID(t.Context())
			return fmt.Sprint(err)
		})
		return id
	}
	old := here.begin("app", "t", "never")
	here.link(source)
	here.until("an id of the cluster's range", "true", func() string { return fmt.Sprint(start() >= 1<<40) })
	if a, b := start(), start(); a != b {
		t.Errorf("the id changes again, from %d to %d", a, b)
	}
	if err := old.EndTransaction(t.Context(), kgo.TryCommit); err == nil {
		t.Error("the earlier producer has committed")
	}
	if err := here.begin("app", "t", "a").EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	here.reads("t", 0, "2=a")
}
