package controller

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// threeReplicas makes a cluster whose t-0 is on the brokers 1, 2 and 3.
func threeReplicas(t *testing.T) *farm {
	f := &farm{cluster: newCluster(t, 1, map[string]string{"leader.imbalance.check.interval.seconds": "5"})}
	for id := range int32(3) {
		f.join(id+1, 1, "")
	}
	f.createOnAll("t")
	return f
}

func (k *cluster) createOnAll(name string) {
	k.run(`CreateTopics v7 {"Topics":[{"Name":"` + name +
		`","NumPartitions":-1,"ReplicationFactor":-1,"Assignments":[{"PartitionIndex":0,"BrokerIDs":[1,2,3]}]}]}`)
}

// heartbeats lets ten seconds pass, in which some brokers report that they are unreachable. It returns those that are to be probed.
func (k *cluster) heartbeats(unreachable ...int32) (probe []int32) {
	for range 10 {
		k.now = k.now.Add(time.Second)
		for b := range k.log.committed.Brokers() {
			response, err := k.ask(&wire.BrokerHeartbeatRequest{BrokerID: b.ID, BrokerEpoch: b.Epoch,
				CurrentMetadataOffset: k.log.committed.Offset(), Unreachable: slices.Contains(unreachable, b.ID)})
			if err != nil {
				k.t.Fatal(err)
			}
			k.handOver(b.ID, response.(*wire.BrokerHeartbeatResponse))
			probe = response.(*wire.BrokerHeartbeatResponse).Probe
		}
		k.c.Tick(k.now)
		k.deliver()
	}
	return probe
}

func TestABrokerThatLeadsOnlyAsALastResort(t *testing.T) {
	for _, why := range []string{"demoted", "unreachable"} {
		t.Run(why, func(t *testing.T) {
			f := threeReplicas(t)
			var unreachable []int32
			if why == "demoted" {
				f.set("1", BalanceBrokerKey, "demote")
			} else {
				unreachable = []int32{1}
				f.propose(wire.AlterPartitionRequestPartitions{Unreachable: true, Successor: 2}, 2, 3)
				f.propose(wire.AlterPartitionRequestPartitions{}, 2, 3, 1)
			}
			f.elect()
			if probe := f.heartbeats(unreachable...); !slices.Equal(probe, unreachable) {
				t.Errorf("the brokers are to probe %v", probe)
			}
			f.wantFirst("after automatic elections of a new controller", 2, 1, 2, 3)
			f.run(`ElectLeaders v2 {"TopicPartitions":[{"Topic":"t","Partitions":[0]}]}`)
			f.wantFirst("after a preferred election", 2, 1, 2, 3)
			f.createOnAll("u")
			if leader := f.log.committed.Topic("u").Partition(0).Leader; leader != 2 {
				t.Errorf("%d leads a new topic", leader)
			}
			f.beat(2, true, false)
			f.wantFirst("after a failover", 3, 1, 2, 3)
			f.beat(3, true, false)
			f.wantFirst("no other replica is left", 1, 1, 2, 3)
		})
	}
}

func TestADelayedResignationIsRefused(t *testing.T) {
	f := threeReplicas(t)
	late := wire.AlterPartitionRequestPartitions{HandedOver: true, Unreachable: true, Successor: 2, NewIsr: []int32{2, 3}}
	f.propose(wire.AlterPartitionRequestPartitions{}, 1, 2)
	v := f.c.view(f.now)
	_, err := v.alterISR(&wire.AlterPartitionRequest{BrokerID: 1}, v.image.Topic("t"), v.electionRules("t"), &late, 2, nil)
	if kafka.CodeOf(err) != kafka.InvalidUpdateVersion {
		t.Errorf("got %v", err)
	}
}

func TestARefusalEndsWhenTheBrokerReturns(t *testing.T) {
	for name, returns := range map[string]func(*farm){
		"it restarts":    func(f *farm) { f.run("restart 2 clean") },
		"it is unfenced": func(f *farm) { f.beat(2, false, false) },
	} {
		f := threeReplicas(t)
		f.c.Refused(2)
		f.c.Tick(f.now)
		f.deliver()
		returns(f)
		f.elect()
		f.c.Tick(f.now)
		f.deliver()
		if f.log.committed.Broker(2).Fenced {
			t.Errorf("%s: a new controller has fenced the running broker", name)
		}
	}
}

func TestTheLogSummarizesAFailover(t *testing.T) {
	f := threeReplicas(t)
	for _, name := range "abcdefg" {
		f.createOnAll(string(name))
	}
	var log strings.Builder
	f.c.log = slog.New(slog.NewTextHandler(&log, nil))
	f.beat(1, true, false)
	const reason = ` reason="broker 1 reports a hung disk"`
	for _, want := range []string{
		`"fenced a broker" broker=1` + reason,
		`"changed the leader of partitions" from=1 to=2` + reason + " partitions=8",
		`"removed a broker from the ISR" broker=1` + reason + " partitions=8",
	} {
		if strings.Count(log.String(), want) != 1 {
			t.Errorf("want %s once in:\n%s", want, &log)
		}
	}
}

func TestADrainDoesNotReturnLeaderships(t *testing.T) {
	f := threeReplicas(t)
	f.set("1", BalanceBrokerKey, "demote")
	f.elect()
	f.heartbeats()
	f.wantFirst("after the demotion", 2, 1, 2, 3)
	f.join(4, 1, "")
	f.set("1", BalanceBrokerKey, "drain")
	f.heartbeats()
	leader := func() int32 { return f.log.committed.Topic("t").Partition(0).Leader }
	v := f.c.view(f.now)
	if leader() == 1 || v.lastResortRank(1) != drainingResort {
		t.Errorf("broker %d leads, and the draining broker has the rank %d", leader(), v.lastResortRank(1))
	}
	f.beat(2, true, false)
	if leader() != 3 {
		t.Errorf("broker %d leads after a failover", leader())
	}
}

func TestADrainingBrokerIsPreferredToAnImpairedOne(t *testing.T) {
	ranks := map[int32]resortRank{1: impairedResort, 2: drainingResort, 3: drainingResort, 4: notLastResort}
	for want, replicas := range map[int32][]int32{1: {1}, 2: {1, 2, 3}, 3: {3, 1, 2}, 4: {1, 2, 4}} {
		if got := firstChoice(replicas, func(int32) bool { return true }, func(id int32) resortRank { return ranks[id] }); got != want {
			t.Errorf("of %v, %d is chosen instead of %d", replicas, got, want)
		}
	}
}
