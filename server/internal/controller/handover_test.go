package controller

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// movingAlone makes a cluster whose topic has its only replica on broker 1, which moves to broker 2.
func movingAlone(t *testing.T, configs string) *farm {
	f := &farm{cluster: newCluster(t, 1, nil)}
	f.join(1, 1, "")
	f.join(2, 1, "")
	f.run(`CreateTopics v7 {"Topics":[{"Name":"t","NumPartitions":-1,"ReplicationFactor":-1,"Configs":[` + configs +
		`],"Assignments":[{"PartitionIndex":0,"BrokerIDs":[1]}]}]}`)
	f.reassign(0, []int32{2})
	return f
}

func (k *cluster) first() *metadata.Partition { return k.log.committed.Topic("t").Partition(0) }

// propose sends the AlterPartition of a leader that hands over. asked lacks the epochs.
func (k *cluster) propose(asked wire.AlterPartitionRequestPartitions, isr ...int32) {
	k.t.Helper()
	p := k.first()
	asked.LeaderEpoch, asked.PartitionEpoch = p.LeaderEpoch, p.PartitionEpoch
	for _, id := range isr {
		asked.NewIsrWithEpochs = append(asked.NewIsrWithEpochs,
			wire.AlterPartitionRequestNewIsrWithEpochs{BrokerID: id, BrokerEpoch: -1})
	}
	topic := wire.AlterPartitionRequestTopics{TopicID: k.log.committed.Topic("t").ID,
		Partitions: []wire.AlterPartitionRequestPartitions{asked}}
	r := &wire.AlterPartitionRequest{BrokerID: p.Leader, BrokerEpoch: k.log.committed.Broker(p.Leader).Epoch, HandsOver: true}
	r.Topics = append(r.Topics, topic)
	if _, err := k.ask(r); err != nil {
		k.t.Fatal(err)
	}
}

func (k *cluster) wantFirst(when string, leader int32, replicas ...int32) {
	k.t.Helper()
	if p := k.first(); p.Leader != leader || !slices.Equal(p.Replicas, replicas) {
		k.t.Fatalf("%s: %d leads %v; want %d of %v", when, p.Leader, p.Replicas, leader, replicas)
	}
}

func TestAReassignmentWaitsForTheLeaderThatItRemoves(t *testing.T) {
	for name, end := range map[string]func(*farm){
		"the leader hands over": func(f *farm) {
			f.propose(wire.AlterPartitionRequestPartitions{HandedOver: true, Successor: kafka.NoNode}, 1, 2)
		},
		"the leader dies": func(f *farm) { f.run("kill 1") },
	} {
		f := movingAlone(t, "")
		f.propose(wire.AlterPartitionRequestPartitions{}, 1, 2)
		f.wantFirst("the new replica is in sync", 1, 2, 1)
		f.elect()
		f.deliver()
		f.run("place 2")
		f.wantFirst("another controller has changed something else", 1, 2, 1)
		end(f)
		f.wantFirst(name, 2, 2)
	}
}

func TestThePreferredElectionAsksTheLeader(t *testing.T) {
	k := restarted(t, map[string]string{"leader.imbalance.check.interval.seconds": "1"})
	asked := func() []wire.BrokerHeartbeatResponseHandOvers {
		k.now = k.now.Add(time.Second)
		k.beat(1, false, false)
		response, err := k.ask(&wire.BrokerHeartbeatRequest{
			BrokerID: 2, BrokerEpoch: k.log.committed.Broker(2).Epoch, CurrentMetadataOffset: k.log.committed.Offset(),
		})
		if err != nil {
			t.Fatal(err)
		}
		k.c.Tick(k.now)
		k.deliver()
		return response.(*wire.BrokerHeartbeatResponse).HandOvers
	}
	asked()
	asked()
	if got := asked(); len(got) != 1 || got[0].Successor != 1 || k.leaderOf() != 2 {
		t.Fatalf("%d leads, and is asked %+v", k.leaderOf(), got)
	}
	k.propose(wire.AlterPartitionRequestPartitions{HandedOver: true, Successor: 1}, 2, 1)
	if got := asked(); len(got) != 0 || k.leaderOf() != 1 {
		t.Errorf("%d leads, and 2 is asked %+v", k.leaderOf(), got)
	}
}

func TestTheBalancerReportsALeaderAsMovedOnlyAfterItsHandover(t *testing.T) {
	f := newFarm(t, 2, 1, 2)
	f.ignoresHandovers = true
	var logged bytes.Buffer
	f.c.log = slog.New(slog.NewTextHandler(&logged, nil))
	leader, successor := f.first().Replicas[0], f.first().Replicas[1]
	pass := func(seconds int) {
		for range seconds {
			f.now = f.now.Add(time.Second)
			f.beats()
			f.c.RunBalancer(f.now)
			f.deliver()
		}
	}
	wantMoved := func(when string, want int) {
		t.Helper()
		lines, counted := strings.Count(logged.String(), "has moved partition leaders"), f.c.BalanceStats().MovedLeaders
		if lines != want || counted != int64(want) {
			t.Errorf("%s: %d moves are logged and %d counted, want %d\n%s", when, lines, counted, want, &logged)
		}
	}
	f.foreign[directory(leader, 1)] = farmDisk * 92 / 100 // a full disk loses its leaders
	pass(40)
	f.wantFirst("the leader has not handed over", leader, successor, leader)
	wantMoved("before the handover", 0)

	f.propose(wire.AlterPartitionRequestPartitions{HandedOver: true, Successor: successor}, leader, successor)
	pass(40)
	f.wantFirst("the leader has handed over", successor, successor, leader)
	wantMoved("after the handover", 1)
}

func TestOnlyAnOperatorElectsAReplicaThatIsBeingCopied(t *testing.T) {
	const unclean = `{"Name":"unclean.leader.election.enable","Value":"true"}`
	f := movingAlone(t, unclean)
	f.run("kill 1")
	f.wantFirst("the only whole replica is down", kafka.NoNode, 2, 1)
	f.run("restart 1 clean")
	f.wantFirst("it is back", 1, 2, 1)
	f.run("kill 1")
	f.run(`ElectLeaders v2 {"ElectionType":1,"TopicPartitions":[{"Topic":"t","Partitions":[0]}]}`)
	f.wantFirst("an operator asks for an unclean election", 2, 2, 1)
}

func TestAPartitionWithoutALeaderKeepsItsEligibleReplicas(t *testing.T) {
	for _, resource := range []string{`"ResourceType":2,"ResourceName":"t"`, `"ResourceType":4,"ResourceName":""`} {
		f := movingAlone(t, "")
		f.run("kill 1")
		f.run(`IncrementalAlterConfigs v1 {"Resources":[{` + resource + `,"Configs":[{"Name":"min.insync.replicas","Value":"2"}]}]}`)
		if f.c.view(f.now).electionRules("t").minISR != 2 {
			t.Fatalf("%s: the setting has not changed", resource)
		}
		f.run("restart 1 clean")
		f.wantFirst("min.insync.replicas has changed while the replica was down", 1, 2, 1)
	}
}
