package cluster

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestARestartedBrokerGetsItsLeadersBack(t *testing.T) {
	for rebalances, want := range map[string]int{"true": 2, "false": 0} {
		synctest.Test(t, func(t *testing.T) {
			c := kafkatest.Start(t, kafkatest.InMemory(), kafkatest.Brokers(3), kafkatest.Property("default.replication.factor", "3"),
				kafkatest.Property("auto.leader.rebalance.enable", rebalances), kafkatest.Property("balance.mode", "off"))
			c.CreateTopic("t", 6)
			c.StopNode(3)
			c.StartNode(3)
			time.Sleep(3 * time.Second)
			r := roller{rollView: rollView{Cluster: &command.Cluster{Client: c.Client()}}}
			if err := r.returnLeaders(t.Context(), 3); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
			topics, err := kadm.NewClient(c.Client()).ListTopics(t.Context(), "t")
			led := slices.DeleteFunc(topics["t"].Partitions.Sorted(), func(p kadm.PartitionDetail) bool { return p.Leader != 3 })
			if err != nil || len(led) != want {
				t.Errorf("with auto.leader.rebalance.enable=%s the broker leads %d partitions, %v", rebalances, len(led), err)
			}
		})
	}
}

func TestAPlanSkipsATopicThatWasDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory(), kafkatest.Brokers(2))
		plan := moves.Plan{{TopicPartition: kafka.TopicPartition{Topic: "gone"}, From: []int32{1}, To: []int32{2}}}
		if skipped, err := plan.Run(t.Context(), c.Client(), 1<<20, func(int) {}); skipped != 1 || err != nil {
			t.Errorf("%d partitions were skipped, %v", skipped, err)
		}
	})
}
