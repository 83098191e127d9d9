package nodetest_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/kafkatest"
)

// TestElectLeadersLosesNothing: cluster roll and cluster balance --execute send this request. The followers fetch seldom, so a
// leader always has records that were acknowledged with acks=1 and that they lack.
func TestElectLeadersLosesNothing(t *testing.T) {
	for _, durability := range []string{"disk", "cache"} {
		t.Run(durability, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := kafkatest.Start(t, kafkatest.InMemory(), kafkatest.Brokers(3),
					kafkatest.Property("default.replication.factor", "2"), kafkatest.Property("log.durability", durability),
					kafkatest.Property("replica.fetch.min.bytes", "1000000"))
				b := &balanced{c, t, c.Client(kgo.MetadataMinAge(100 * time.Millisecond))}
				c.CreateTopic("t", 3)
				stop := writeWithAcksOne(t, c)
				time.Sleep(time.Second)
				c.StopNode(2)
				c.StartNode(2)
				time.Sleep(5*time.Second + 250*time.Millisecond) // broker 2 is in sync again
				results, err := kadm.NewClient(b.client).ElectLeaders(t.Context(), kadm.ElectPreferredReplica, nil)
				if err != nil || len(results["t"]) != 1 {
					t.Fatalf("the results are %+v, %v", results, err)
				}
				for _, r := range results["t"] {
					if r.Err != nil {
						t.Errorf("partition %d: %v: %s", r.Partition, r.Err, r.ErrMessage)
					}
				}
				if s := b.await("the status", func(*moves.Status) bool { return true }); brokerIn(s, 2).Leaders == 0 {
					t.Errorf("the response came before the election: %+v", s)
				}
				if err := c.Node(3).Drain(t.Context()); err != nil {
					t.Fatal(err)
				}
				wantValues(t, c, stop())
			})
		})
	}
}

// wantValues reads topic t until it has seen some values.
func wantValues(t *testing.T, c *kafkatest.Cluster, missing map[string]bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for consumer, all := c.Client(kgo.ConsumeTopics("t")), len(missing); len(missing) > 0; {
		if consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) { delete(missing, string(r.Value)) }); ctx.Err() != nil {
			t.Fatalf("%d of %d acknowledged records are lost", len(missing), all)
		}
	}
}

// TestAHeldBrokerTakesNewTopicsIfNoOtherCan: all brokers are being replaced by some with another file.
func TestAHeldBrokerTakesNewTopicsIfNoOtherCan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory(), kafkatest.Brokers(2), kafkatest.Property("default.replication.factor", "1"),
			kafkatest.NodeProperty(3, "log.retention.hours", "1"))
		b := &balanced{c, t, c.Client(kgo.MetadataMinAge(100 * time.Millisecond))}
		c.CreateTopic("t", 2)
		c.AddBroker()
		admin, drain := kadm.NewClient(b.client), "drain"
		for _, id := range []int32{1, 2} {
			set, err := admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "balance.broker", Value: &drain}}, id)
			if err != nil || set[0].Err != nil {
				t.Fatal(err, set)
			}
		}
		b.await("broker 3 is held", func(s *moves.Status) bool {
			return s.Blocked > 0 && strings.Contains(s.Waiting[0].Why, "held, because broker 3")
		})
		if r, err := admin.CreateTopic(t.Context(), 1, 1, nil, "later"); err != nil {
			t.Errorf("%v: %s", err, r.ErrMessage)
		}
	})
}
