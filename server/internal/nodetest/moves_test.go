package nodetest_test

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/kafkatest"
)

// TestANewBrokerWithOtherSettingsIsHeld: it gets nothing, not even leaders of new topics, until a setting of the cluster
// overrides its file.
func TestANewBrokerWithOtherSettingsIsHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBalanced(t, kafkatest.NodeProperty(4, "log.retention.hours", "1"))
		id := b.AddBroker()
		s := b.await("the status says why", func(s *moves.Status) bool { return s.Blocked > 0 })
		const why = "held, because broker 4 cannot serve topic t: " +
			`its settings give retention.ms "3600000", those of broker 1 give "604800000"`
		if brokerIn(s, id).Replicas > 0 || len(s.Moving) > 0 || s.Waiting[0].Why != why {
			t.Fatalf("the status is %+v", s)
		}
		b.CreateTopic("later", 8)
		if s = b.await("the status", func(*moves.Status) bool { return true }); brokerIn(s, id).Replicas > 0 {
			t.Errorf("a new topic is placed on the held broker: %+v", s)
		}
		week := "604800000"
		set, err := kadm.NewClient(b.client).AlterBrokerConfigs(t.Context(),
			[]kadm.AlterConfig{{Name: "log.retention.ms", Value: &week}})
		if err != nil || set[0].Err != nil {
			t.Fatal(err, set)
		}
		b.await("it is filled", func(s *moves.Status) bool { return brokerIn(s, id).Setting == "" && brokerIn(s, id).Replicas > 0 })
	})
}

// TestPlannedChangesOfLeadersLoseNothing: the followers fetch seldom, so a leader always has records that were acknowledged with
// acks=1 and that they lack.
func TestPlannedChangesOfLeadersLoseNothing(t *testing.T) {
	for _, factor := range []int{1, 2} {
		t.Run(fmt.Sprint(factor, " replicas"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := kafkatest.Start(t, kafkatest.InMemory(), kafkatest.Brokers(3),
					kafkatest.Property("default.replication.factor", strconv.Itoa(factor)),
					kafkatest.Property("replica.fetch.min.bytes", "1000000"), kafkatest.Property("leader.imbalance.check.interval.seconds", "1"))
				b := &balanced{c, t, c.Client(kgo.MetadataMinAge(100 * time.Millisecond))}
				c.CreateTopic("t", 3)
				stop := writeWithAcksOne(t, c)
				time.Sleep(time.Second)
				c.StopNode(2)
				c.StartNode(2)
				b.await("broker 2 leads again", func(s *moves.Status) bool { return brokerIn(s, 2).Leaders > 0 })
				if err := c.Node(3).Drain(t.Context()); err != nil {
					t.Fatal(err)
				}
				b.await("broker 3 is empty", func(s *moves.Status) bool { return brokerIn(s, 3).Replicas == 0 })
				wantValues(t, c, stop())
			})
		})
	}
}

// writeWithAcksOne writes to three partitions until stop is called, which returns the acknowledged values.
func writeWithAcksOne(t *testing.T, c *kafkatest.Cluster) (stop func() map[string]bool) {
	producer := c.Client(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0), kgo.MetadataMinAge(100*time.Millisecond))
	ctx, cancel := context.WithCancel(t.Context())
	var (
		writing sync.WaitGroup
		mu      sync.Mutex
	)
	acknowledged := map[string]bool{}
	writing.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			producer.Produce(t.Context(), &kgo.Record{Topic: "t", Partition: int32(i % 3), Value: fmt.Append(nil, i)},
				func(r *kgo.Record, err error) {
					mu.Lock()
					defer mu.Unlock()
					if err == nil {
						acknowledged[string(r.Value)] = true
					}
				})
			time.Sleep(10 * time.Millisecond)
		}
	})
	return func() map[string]bool {
		cancel()
		writing.Wait()
		if err := producer.Flush(t.Context()); err != nil || len(acknowledged) < 100 {
			t.Fatalf("%d records were acknowledged: %v", len(acknowledged), err)
		}
		return acknowledged
	}
}
