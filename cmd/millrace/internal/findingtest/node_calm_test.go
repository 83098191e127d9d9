package findingtest_test

import (
	"context"
	"crypto/rand"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

// TestWorkThatIsSlowOrNotDueIsNoFinding keeps each state for longer than the delay of the code that it must not raise.
func TestWorkThatIsSlowOrNotDueIsNoFinding(t *testing.T) {
	testrun.NeedsWhole(t)
	for _, r := range []scenario{{
		code: finding.ReplicaStalled, name: "a throttled follower", nodes: 2, controllers: 1, properties: settings{"min.insync.replicas": "1"},
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 3, "follower.replication.throttled.replicas", "*")
			s.millrace("config", "set", "broker", "2", "follower.replication.throttled.rate=1000")
			s.cluster.StopNode(2)
			s.writeLarge("orders", 36)
			s.cluster.StartNode(2)
			s.staysUnseen()
			if len(s.partition("orders", 0).ISR)+len(s.partition("orders", 1).ISR)+len(s.partition("orders", 2).ISR) == 6 {
				s.Error("the follower has caught up")
			}
		},
	}, {
		code: finding.TierUploadStalled, name: "a throttled copy", tiered: true,
		properties: settings{"remote.log.manager.copy.max.bytes.per.second": "20000", "remote.log.manager.copier.thread.pool.size": "1"},
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 2, "remote.storage.enable", "true", "segment.ms", "1000")
			s.writeLarge("orders", 24)
			time.Sleep(2 * time.Second)
			s.produce("orders", 2)
			s.staysUnseen()
			if slices.ContainsFunc(s.store.List(storeRoot), func(name string) bool { return strings.HasSuffix(name, ".log") }) {
				s.Error("a copy is complete")
			}
		},
	}, {
		code: finding.TierUploadStalled, name: "segments that are not to be copied yet", tiered: true,
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1, "remote.storage.enable", "true", "segment.ms", "1000", "remote.copy.lag.ms", "3600000")
			s.writeSegments("orders", 3, time.Time{})
			s.staysUnseen()
		},
	}, {
		code: finding.LinkStalled, name: "an idle link, and a paused one without its source",
		play: func(s *scene) {
			source := s.linkOrders()
			s.staysUnseen()
			s.millrace("link", "pause", "eu")
			source.KillNode(1)
			s.staysUnseen()
		},
	}, {
		code: finding.LinkStalled, name: "a throttled link",
		play: func(s *scene) {
			source := s.linkOrders("--rate", "1000")
			client := source.Client()
			for range 20 {
				s.must(client.ProduceSync(s.Context(), largeRecord("orders")).FirstErr())
			}
			s.staysUnseen()
			if s.endOf("orders") == 30 {
				s.Error("the copy is complete")
			}
		},
	}, {
		code: finding.PartitionCompactionStalled, name: "a throttled cleaner", properties: settings{"log.cleaner.io.max.bytes.per.second": "1"},
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 2, "cleanup.policy", "compact", "segment.ms", "1000")
			s.writeSegments("orders", 6, time.Time{})
			s.staysUnseen()
		},
	}, {
		code: finding.GroupLosingRecords, name: "only the marker of a transaction is deleted",
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			producer := s.cluster.Client(kgo.TransactionalID("writer"))
			s.must(producer.BeginTransaction())
			s.must(producer.ProduceSync(s.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
			s.must(producer.EndTransaction(s.Context(), kgo.TryCommit))
			s.await("the marker", func() bool { return s.endOf("orders") == 2 })
			s.commit("billing", "orders", 1)
			s.deleteRecords(s.admin, "orders", 2)
			s.background(s.idleConsumer)
			s.staysUnseen()
		},
	}, {
		code: finding.GroupStuck, name: "a member that has read all",
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 2)
			s.produce("orders", 10)
			ends, err := s.admin.ListEndOffsets(s.Context(), "orders")
			s.must(err)
			s.commit("billing", "orders", 0)
			s.must(s.admin.CommitAllOffsets(s.Context(), "billing", ends.Offsets()))
			s.background(s.idleConsumer)
			s.staysUnseen()
		},
	}, {
		code: finding.GroupStuck, name: "a member that began at the end, and has had nothing to commit",
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			s.produce("orders", 10)
			s.background(s.idleConsumer)
			s.staysUnseen()
		},
	}, {
		code: finding.GroupStuck, name: "only markers and aborted records follow the commit", nodes: 2, controllers: 1,
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 2) // one leader is the coordinator's node, and one is not
			producer := s.cluster.Client(kgo.TransactionalID("writer"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
			for _, outcome := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort, kgo.TryAbort} {
				s.must(producer.BeginTransaction())
				s.must(producer.ProduceSync(s.Context(), &kgo.Record{Topic: "orders"}, &kgo.Record{Topic: "orders", Partition: 1}).FirstErr())
				s.must(producer.EndTransaction(s.Context(), outcome))
			}
			s.commit("billing", "orders", 1)
			s.must(s.admin.CommitAllOffsets(s.Context(), "billing", kadm.Offsets{"orders": {1: {Topic: "orders", Partition: 1, At: 1, LeaderEpoch: -1}}}))
			s.background(s.idleConsumer)
			s.staysUnseen()
		},
	}, {
		code: finding.GroupStuck, name: "thousands of aborted batches follow the commit", nodes: 2, controllers: 1, properties: oneReplica,
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			s.produce("orders", 1)
			s.commit("billing", "orders", 1)
			producer := s.cluster.Client(kgo.TransactionalID("writer"), kgo.ProducerBatchMaxBytes(512))
			s.must(producer.BeginTransaction())
			var records []*kgo.Record
			for range 2100 { // more than a leader reads for one look
				records = append(records, &kgo.Record{Topic: "orders", Value: make([]byte, 300)})
			}
			s.must(producer.ProduceSync(s.Context(), records...).FirstErr())
			s.must(producer.EndTransaction(s.Context(), kgo.TryAbort))
			s.background(s.idleConsumer)
			s.staysUnseen()
		},
	}, {
		code: finding.GroupStuck, name: "a paused sink",
		play: func(s *scene) {
			s.cluster.CreateTopic("orders", 1)
			s.produce("orders", 10)
			s.commit("connect-files", "orders", 4)
			s.background(func(ctx context.Context) error { return s.idleMember(ctx, "connect-files") })
			time.Sleep(2 * time.Minute) // a sink commits seldom
			s.staysUnseen()
		},
	}} {
		t.Run(r.title(), func(t *testing.T) { r.run(t, r.play) })
	}
}

// staysUnseen fails if /metrics shows the row's code within 90 s, while its delay is 20 s.
func (s *scene) staysUnseen() {
	s.Helper()
	s.shortenDelay()
	for end := time.Now().Add(90 * time.Second); time.Now().Before(end); time.Sleep(finding.Interval) {
		list, err := s.askMetrics()
		s.must(err)
		if slices.ContainsFunc(list, func(f finding.Finding) bool { return f.Code == s.row.code }) {
			all, _ := s.askStatus()
			s.Fatalf("a false alarm:\n%s", lines(all))
		}
	}
}

// largeRecord has 200 kB that compress badly.
func largeRecord(topic string) *kgo.Record {
	value := make([]byte, 200_000)
	rand.Read(value)
	return &kgo.Record{Topic: topic, Value: value}
}

func (s *scene) writeLarge(topic string, n int) {
	for range n {
		s.must(s.writer.ProduceSync(s.Context(), largeRecord(topic)).FirstErr())
	}
}
