package nodetest_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/system/testhooks"
	"github.com/millrace-io/millrace/kafkatest"
)

// tierScene is a cluster in a bubble, with a store that a test can stall, and the topic t.
type tierScene struct {
	*testing.T
	*kafkatest.Cluster
	nodes testhooks.Cluster
	store testhooks.Disk
}

func withTierScene(t *testing.T, brokers int, play func(tierScene), more ...kafkatest.Option) {
	synctest.Test(t, func(t *testing.T) {
		rigs := testhooks.OfKafkatest.(testhooks.Kafkatest[kafkatest.Option, *kafkatest.Cluster])
		s := tierScene{T: t, store: rigs.NewDisk()}
		s.must(s.store.WriteFile("/store/file", nil))
		s.Cluster = kafkatest.Start(t, append(more, kafkatest.Brokers(brokers), kafkatest.Controllers(1), kafkatest.InMemory(),
			rigs.With(testhooks.Setup{Surroundings: testhooks.Surroundings{Store: s.store, Release: func() string { return "" }}}),
			kafkatest.Property("default.replication.factor", fmt.Sprint(brokers)), kafkatest.Property("min.insync.replicas", "1"),
			kafkatest.Property("remote.log.storage.system.enable", "true"), kafkatest.Property("rsm.config.storage.root", "/store"),
			kafkatest.Property("remote.log.manager.task.interval.ms", "500"), kafkatest.Property("log.retention.check.interval.ms", "500"),
			kafkatest.Property("log.initial.task.delay.ms", "0"))...)
		s.nodes = rigs.Control(s.Cluster)
		defer s.store.Repair()
		play(s)
	})
}

func (s tierScene) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s tierScene) admin() *kadm.Client { return kadm.NewClient(s.Client()) }

// write gives each partition so many records, and leaves time for copies and retention.
func (s tierScene) write(partitions int32, records int, at time.Time) {
	client := s.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for p := range partitions {
		for i := range records {
			r := &kgo.Record{Topic: "t", Partition: p, Value: fmt.Appendf(nil, "%0200d", i), Timestamp: at}
			s.must(client.ProduceSync(s.Context(), r).FirstErr())
		}
	}
	time.Sleep(5 * time.Second)
}

func TestABrokerOnANewDiskDoesNotStartWithAnotherPrefix(t *testing.T) {
	withTierScene(t, 2, func(s tierScene) {
		s.CreateTopic("t", 1, "remote.storage.enable", "true", "local.retention.ms", "1000")
		s.write(1, 5, time.Now())
		s.StopNode(2)
		s.nodes.ReplaceDisk(2)
		s.nodes.SetProperty(2, "rsm.config.key.prefix", "other")
		for range 2 { // a supervisor starts it again
			if err := s.nodes.LaunchNode(2)(s.Context()); err == nil || !strings.Contains(err.Error(), "has no object of this cluster") {
				s.Fatalf("the start with another prefix: %v", err)
			}
		}
		s.nodes.SetProperty(2, "rsm.config.key.prefix", "")
		s.StartNode(2)
		time.Sleep(10 * time.Second)
		s.StopNode(1)
		readWhole(s.T, s.Cluster, "t", 5)
	})
}

func TestALeaderWithAnotherPrefixHidesNoRecords(t *testing.T) {
	withTierScene(t, 2, func(s tierScene) {
		s.StopNode(2)
		s.nodes.SetProperty(2, "rsm.config.key.prefix", "other")
		s.StartNode(2)
		s.CreateTopic("t", 2, "remote.storage.enable", "true", "local.retention.ms", "1000") // each broker leads one partition
		s.write(2, 5, time.Now())
		s.StopNode(1)
		time.Sleep(10 * time.Second)
		local, err := s.admin().ListLocalLogStartOffsets(s.Context(), "t")
		s.must(err)
		starts, err := s.admin().ListStartOffsets(s.Context(), "t")
		s.must(err)
		for p := range int32(2) {
			if start := starts["t"][p]; start.Err != nil || start.Offset != 0 || local["t"][p].Offset != 5 {
				s.Errorf("partition %d begins at %d (%v), and its local log at %d; want 0 and 5", p, start.Offset, start.Err, local["t"][p].Offset)
			}
		}
	})
}

func TestAFutureTimestampKeepsNoTieredSegmentOnDisk(t *testing.T) {
	withTierScene(t, 1, func(s tierScene) {
		s.CreateTopic("t", 1, "remote.storage.enable", "true", "local.retention.ms", "1000", "internal.segment.bytes", "1000")
		s.write(1, 5, time.Now().Add(50*time.Minute))
		starts, err := s.admin().ListLocalLogStartOffsets(s.Context(), "t")
		if start := starts["t"][0].Offset; start != 5 {
			s.Errorf("the local log begins at %d, want 5: %v", start, err)
		}
		readWhole(s.T, s.Cluster, "t", 5)
	})
}

func TestTieredPartitionsAreSearchedByTimeInParallel(t *testing.T) {
	withTierScene(t, 1, func(s tierScene) {
		const partitions, readerThreads = 15, 10
		s.CreateTopic("t", partitions, "remote.storage.enable", "true", "local.retention.ms", "1000")
		begun := time.Now()
		s.write(partitions, 1, begun)
		s.store.Stall(testhooks.DiskReads, "*.log")
		time.AfterFunc(2*time.Second, func() {
			if got := s.store.Stalled(); got != readerThreads {
				s.Errorf("%d partitions are searched at once, want %d", got, readerThreads)
			}
			s.store.Repair()
		})
		found, err := s.admin().ListOffsetsAfterMilli(s.Context(), 1, "t")
		s.must(err)
		for p := range int32(partitions) {
			if got := found["t"][p]; got.Err != nil || got.Offset != 0 || got.Timestamp != begun.UnixMilli() {
				s.Errorf("partition %d: %+v", p, got)
			}
		}
	})
}

// Broker 2 has deleted more than the leader, and is down when the topic is tiered. It leads before the copy has reached its start.
func TestAnElectionDuringTheFirstCopyLeavesNoHole(t *testing.T) {
	withTierScene(t, 2, func(s tierScene) {
		s.StopNode(2)
		s.CreateTopic("t", 1, "internal.segment.bytes", "1000")
		s.StartNode(2)
		s.write(1, 20, time.Now())
		s.StopNode(2)
		s.store.Fail(testhooks.DiskWrites, "*00000000000000000006.*")
		_, err := s.admin().AlterTopicConfigs(s.Context(), []kadm.AlterConfig{
			{Name: "remote.storage.enable", Value: new("true")}, {Name: "retention.bytes", Value: new("-1")},
		}, "t")
		s.must(err)
		time.Sleep(2 * time.Second)
		s.StopNode(1) // only the first leader marks the starts of followers
		s.StartNode(1)
		s.StartNode(2)
		time.Sleep(10 * time.Second)
		s.StopNode(1)
		s.store.Repair()
		fetches := s.Client(kgo.ConsumeTopics("t")).PollFetches(s.Context())
		s.must(fetches.Err())
		if first := fetches.Records()[0].Offset; first != 15 {
			s.Errorf("a consumer begins at %d, and not at 15 with the leader's log", first)
		}
		if objects := strings.Join(s.store.List("/store"), " "); !strings.Contains(objects, "/00000000000000000000.00000000000000000003.") {
			s.Errorf("the store lacks the first leader's copy: %s", objects)
		}
	}, kafkatest.NodeProperty(2, "log.retention.bytes", "1000"))
}
