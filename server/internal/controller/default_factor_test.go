package controller

import (
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/balance"
)

func TestTheDefaultFactorCountsTheBrokersThatTakeReplicas(t *testing.T) {
	for name, c := range map[string]struct {
		setting        string
		change         func(*cluster)
		want, wantCopy int16 // of a new topic, and of a link's copy of a topic with one replica
	}{
		"three brokers":   {"", func(*cluster) {}, 3, 3},
		"four brokers":    {"", func(k *cluster) { k.join(4, 1, "") }, 3, 3},
		"one is fenced":   {"", func(k *cluster) { k.beat(3, true, false) }, 3, 3},
		"one is draining": {"", func(k *cluster) { k.commitDirectly(balanceStateRecord(3, balance.Drain).message); k.lose(); k.elect() }, 2, 2},
		"a lower setting": {"1", func(*cluster) {}, 1, 1},
		"a higher one":    {"4", func(*cluster) {}, -1, 4},
	} {
		static := map[string]string{}
		if c.setting != "" {
			static[DefaultFactorKey] = c.setting
		}
		k := newCluster(t, 1, static)
		for id := int32(1); id <= 3; id++ {
			k.join(id, 1, "")
		}
		c.change(k)
		topic := wire.CreateTopicsRequestTopics{Name: "t", NumPartitions: -1, ReplicationFactor: -1}
		response, err := k.ask(&wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopics{topic}})
		if err != nil {
			t.Fatal(err)
		}
		if got := response.(*wire.CreateTopicsResponse).Topics[0]; got.ReplicationFactor != c.want {
			t.Errorf("%s: %d replicas and %s, want %d", name, got.ReplicationFactor, got.ErrorCode, c.want)
		}
		topic.ReplicationFactor, topic.Link = 1, &wire.CreateTopicsRequestLink{Name: "site"}
		if got := k.c.view(k.now).copyReplicationFactor(&topic); got != c.wantCopy {
			t.Errorf("%s: a copy gets %d replicas, want %d", name, got, c.wantCopy)
		}
	}
}
