package controller

import (
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// leaderOf is who leads t-0.
func (k *cluster) leaderOf() int32 { return k.log.committed.Topic("t").Partition(0).Leader }

// restarted makes a cluster where broker 1, the preferred leader of t-0, is back in the ISR and 2 leads.
func restarted(t *testing.T, static map[string]string) *cluster {
	k := newCluster(t, 1, static)
	k.join(1, 1, "")
	k.join(2, 1, "")
	k.run(`CreateTopics v7 {"Topics":[{"Name":"t","NumPartitions":-1,"ReplicationFactor":-1,"Assignments":[{"PartitionIndex":0,"BrokerIDs":[1,2]}]}]}`)
	k.run("kill 1")
	k.run("restart 1 clean")
	k.run("sync 2 1")
	if k.leaderOf() != 2 {
		t.Fatalf("%d leads", k.leaderOf())
	}
	return k
}

// alive lets time pass, with brokers that are heard.
func (k *cluster) alive(d time.Duration) {
	for end := k.now.Add(d); k.now.Before(end); {
		k.now = k.now.Add(time.Second)
		k.beat(1, false, false)
		k.beat(2, false, false)
		k.c.Tick(k.now)
		k.deliver()
	}
}

func TestTheFirstReplicaLeadsAgain(t *testing.T) {
	k := restarted(t, map[string]string{"leader.imbalance.check.interval.seconds": "60"})
	k.alive(30 * time.Second)
	if k.leaderOf() != 2 {
		t.Error("the leader moved before the interval was over")
	}
	k.alive(40 * time.Second)
	if k.leaderOf() != 1 {
		t.Error("the first replica does not lead")
	}
	k.log.last = nil
	k.alive(130 * time.Second)
	for _, r := range k.log.last {
		if _, is := r.message.(*wire.PartitionChangeRecord); is {
			t.Errorf("a balanced cluster is changed: %s", show(r.message))
		}
	}
}

func TestLeadersStayWithoutRebalance(t *testing.T) {
	k := restarted(t, map[string]string{"leader.imbalance.check.interval.seconds": "1", "auto.leader.rebalance.enable": "false"})
	k.alive(10 * time.Second)
	if k.leaderOf() != 2 {
		t.Error("the leader moved")
	}
}
