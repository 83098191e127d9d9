package apply

import (
	"fmt"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/balance"
)

func TestAssignments(t *testing.T) {
	for _, c := range []struct {
		name     string
		replicas []balance.Replica // the first leads
		draining int32
		factor   int
		want     string
	}{
		{"a new replica goes to another rack", []balance.Replica{{Broker: 1}, {Broker: 3}}, 0, 3, "map[t-0:[1 3 4]] <nil>"},
		{"a broker that drains takes none", []balance.Replica{{Broker: 1}, {Broker: 3}}, 4, 3, "map[t-0:[1 3 2]] <nil>"},
		{"too few brokers", []balance.Replica{{Broker: 1}}, 0, 5, "map[] the replication factor is 5, but the cluster has too few brokers that can take a replica"},
		{"a replica in a shared rack goes", []balance.Replica{{Broker: 1}, {Broker: 3}, {Broker: 2}}, 0, 2, "map[t-0:[1 3]] <nil>"},
		{"one that is behind goes first", []balance.Replica{{Broker: 1}, {Broker: 2}, {Broker: 3, Behind: true}}, 0, 2, "map[t-0:[1 2]] <nil>"},
		{"a partition that moves stays", []balance.Replica{{Broker: 1, Removing: true}, {Broker: 2, Adding: true}}, 0, 1, "map[] <nil>"},
	} {
		cluster := balance.Cluster{
			Brokers:    []balance.Broker{{ID: 1, Rack: "a"}, {ID: 2, Rack: "a"}, {ID: 3, Rack: "b"}, {ID: 4, Rack: "c"}},
			Partitions: []balance.Partition{{Replicas: c.replicas, Leader: 1}},
		}
		for i := range c.replicas {
			c.replicas[i].Dir = balance.NoDir
		}
		if c.draining > 0 {
			cluster.Brokers[c.draining-1].State = balance.Drain
		}
		if got := fmt.Sprint(assignments(cluster, []kafka.TopicPartition{{Topic: "t"}}, "t", c.factor)); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

func TestAHigherMinInSyncWaitsForTheReplicas(t *testing.T) {
	for inSync, waits := range map[int]bool{1: true, 2: false} {
		edits, _ := editsOf(map[string]*string{minInSync: new("2")}, map[string]setting{minInSync: {value: "1"}})
		now, later := holdBack(edits, partitions{{ISR: make([]int32, inSync)}}, 3)
		if len(now)+len(later) != 1 || (len(later) == 1) != waits || waits && !outdated(later[0].do(t.Context())) {
			t.Errorf("with %d in sync: %d edits now, %d later", inSync, len(now), len(later))
		}
	}
}
