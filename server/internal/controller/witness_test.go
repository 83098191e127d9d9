package controller

import (
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// register registers a broker with the default settings, and with a level of millrace.version.
func (k restores) register(id int32, level int16, previousEpoch int64) {
	r := k.registration(id, 1, "")
	r.Features = append(r.Features, wire.BrokerRegistrationRequestFeatures{Name: metadata.MillraceFeature, MaxSupportedVersion: level})
	r.PreviousBrokerEpoch = previousEpoch
	k.c.active.sessions.forget(id)
	k.must(r)
}

// returnAfterCrash registers brokers with the default settings, and then sends their first heartbeats.
func (k restores) returnAfterCrash(ids ...int32) {
	for _, id := range ids {
		k.register(id, metadata.OwnLevel, -1)
	}
	for _, id := range ids {
		k.beat(id, false, false)
	}
}

func (k restores) witness(id int32, l wire.BrokerHeartbeatRequestWitnessLogs) {
	t := k.log.committed.Topic("t")
	l.TopicID, l.LeaderEpoch = t.ID, t.Partitions[0].LeaderEpoch
	k.heartbeat(id, func(r *wire.BrokerHeartbeatRequest) { r.WitnessLogs = []wire.BrokerHeartbeatRequestWitnessLogs{l} })
}

type witnessLog = wire.BrokerHeartbeatRequestWitnessLogs

func (k restores) setTopicConfig(name, value string) {
	k.commitDirectly(&wire.ConfigRecord{ResourceType: int8(kafka.ResourceTopic), ResourceName: "t", Name: name, Value: &value})
	k.elect()
}

// Only broker 3 is eligible, and broker 1 never returns.
func TestAnySecondReplicaIsAWitnessByDefault(t *testing.T) {
	const stays, replaced = "leader=3 isr=[3]", "leader=2 isr=[3 2]"
	ten := witnessLog{LastEpoch: 1, EndOffset: 10}
	for name, c := range map[string]struct {
		own, other witnessLog
		want       string
	}{
		"it is shorter":               {ten, witnessLog{LastEpoch: 1, EndOffset: 9}, stays},
		"it continues the epoch":      {ten, witnessLog{LastEpoch: 1, EndOffset: 11}, replaced},
		"it does so, but is damaged":  {ten, witnessLog{LastEpoch: 1, EndOffset: 11, Damaged: true}, stays},
		"it is a deposed leader's":    {ten, witnessLog{LastEpoch: 2, EndOffset: 11}, stays},
		"the eligible log is empty":   {witnessLog{LastEpoch: kafka.NoEpoch}, ten, replaced},
		"the eligible log is damaged": {witnessLog{LastEpoch: 1, EndOffset: 10, Damaged: true}, ten, stays},
		"all records are deleted":     {witnessLog{LastEpoch: kafka.NoEpoch, StartOffset: 3, EndOffset: 3}, ten, stays},
		"it has a shorter retention": {witnessLog{LastEpoch: 1, EndOffset: 10, TakesStart: true},
			witnessLog{LastEpoch: 1, StartOffset: 8, EndOffset: 9}, stays},
	} {
		t.Run(name, func(t *testing.T) {
			k := newThreeReplicas(t, "1", true)
			k.stopAll(1, 2, 3)
			k.returnAfterCrash(3)
			k.witness(3, c.own)
			k.boot()
			k.elect()
			k.beat(3, false, false)
			k.witness(3, c.own)
			k.expectLeader("alone, under a new controller", kafka.NoNode)
			k.returnAfterCrash(2)
			k.witness(2, c.other)
			k.expect("with a witness", c.want)
			k.beat(3, false, false)
			if k.log.committed.Broker(3).Crashed || k.c.UncleanElections() != 0 {
				t.Errorf("the mark stays: %t; %d unclean elections", k.log.committed.Broker(3).Crashed, k.c.UncleanElections())
			}
		})
	}
}

func TestWhenACrashedReplicaNeedsNoWitness(t *testing.T) {
	for name, history := range map[string]func(k restores){
		"it has stopped cleanly": func(k restores) {
			k.register(3, metadata.OwnLevel, k.log.committed.Broker(3).Epoch)
			k.beat(3, false, false)
		},
		"it runs 0.10.0": func(k restores) {
			k.register(3, metadata.MinPeerLevel, -1)
			k.beat(3, false, false)
		},
		"an eligible broker of 0.10.0 returns": func(k restores) {
			k.returnAfterCrash(3)
			k.register(2, metadata.MinPeerLevel, -1)
			k.beat(2, false, false)
		},
		"a running peer has lost its log": func(k restores) {
			k.returnAfterCrash(1, 3)
			k.must(&wire.AssignReplicasToDirsRequest{BrokerID: 1, BrokerEpoch: k.log.committed.Broker(1).Epoch,
				Directories: []wire.AssignReplicasToDirsRequestDirectories{{ID: kafka.LostDirectory, Topics: []wire.AssignReplicasToDirsRequestTopics{{
					TopicID: k.log.committed.Topic("t").ID, Partitions: []wire.AssignReplicasToDirsRequestPartitions{{}}}}}}})
			k.witness(3, witnessLog{})
		},
		"no other broker is registered": func(k restores) {
			k.returnAfterCrash(3)
			k.must(&wire.UnregisterBrokerRequest{BrokerID: 1})
			k.must(&wire.UnregisterBrokerRequest{BrokerID: 2})
			k.witness(3, witnessLog{})
		},
		"the topic allows unclean elections": func(k restores) {
			k.setTopicConfig("unclean.leader.election.enable", "true")
			k.returnAfterCrash(3)
		},
		"an operator ends the wait": func(k restores) {
			k.returnAfterCrash(3)
			k.must(&wire.ElectLeadersRequest{})
			k.expectLeader("after a preferred election", kafka.NoNode)
			k.must(&wire.ElectLeadersRequest{ElectionType: electionUnclean})
		},
	} {
		t.Run(name, func(t *testing.T) {
			k := newThreeReplicas(t, "2", true)
			k.stopAll(1, 2, 3)
			history(k)
			k.expect("at the end", "leader=3 isr=[3] elr=[2]")
		})
	}
}

// Broker 3 has led alone, and acknowledged records with acks=1. Without the wait for a witness, it would lead when broker 2 returns.
func TestAReplicaThatHasNotCrashedIsNotElectedPastAWaitingOne(t *testing.T) {
	for _, dies := range []bool{false, true} {
		k := newThreeReplicas(t, "2", true)
		k.stopAll(1, 2, 3)
		k.returnAfterCrash(3)
		k.register(2, metadata.OwnLevel, k.log.committed.Broker(2).Epoch)
		k.beat(2, false, false)
		k.witness(2, witnessLog{EndOffset: 10})
		k.expectLeader("before the waiting replica has reported", kafka.NoNode)
		if dies {
			k.stop(3)
			k.witness(2, witnessLog{EndOffset: 10})
			k.expectLeader("without the waiting replica", 2)
		} else {
			k.witness(3, witnessLog{EndOffset: 20})
			k.expectLeader("with both reports", 3)
		}
	}
}

// The controller loses its power too, so the ISR still has all three.
func TestAComparisonByDefaultCostsNoReplicaItsPlaceInTheISR(t *testing.T) {
	for want, returning := range map[string][]int32{"leader=2 isr=[1 2 3]": {1, 2, 3}, "leader=2 isr=[1 2]": {1, 2}} {
		k := newThreeReplicas(t, "1", true)
		k.losePower()
		k.returnAfterCrash(returning...)
		k.outlastSessions(returning...)
		k.witness(1, witnessLog{EndOffset: 10})
		k.expectLeader("with one report", kafka.NoNode)
		k.witness(2, witnessLog{EndOffset: 11})
		k.expect("with two reports", want)
	}
}

func TestThePagesOfWitnessLogsAddUp(t *testing.T) {
	k := newThreeReplicas(t, "2", true)
	k.stopAll(1, 2, 3)
	k.returnAfterCrash(2, 3)
	k.witness(3, witnessLog{EndOffset: 11})
	k.witness(3, witnessLog{PartitionIndex: 1})
	k.beat(3, false, false)
	k.witness(2, witnessLog{EndOffset: 10})
	k.expectLeader("after another page", 3)
}

func TestAnEligibleWitnessThatHasJustStartedIsAwaitedForALimitedTime(t *testing.T) {
	k := newThreeReplicas(t, "2", true)
	k.stopAll(1, 2, 3)
	k.returnAfterCrash(1, 2, 3)
	k.witness(1, witnessLog{EndOffset: 5})
	k.witness(3, witnessLog{EndOffset: 10})
	k.expectLeader("at first", kafka.NoNode)
	k.now = k.now.Add(k.c.view(k.now).sessionTimeout)
	k.witness(3, witnessLog{EndOffset: 10})
	k.expectLeader("after a session timeout", 3)
}

// losePower has a new controller take over from brokers that no longer run, although the metadata says so.
func (k restores) losePower() {
	k.boot()
	k.elect()
}

// outlastSessions lets the sessions of all brokers expire, except those of the running ones.
func (k restores) outlastSessions(running ...int32) {
	for end := k.now.Add(k.c.view(k.now).sessionTimeout); !k.now.After(end); {
		k.now = k.now.Add(50 * time.Millisecond)
		k.c.Tick(k.now)
		k.deliver()
		for _, id := range running {
			k.beat(id, false, false)
		}
	}
}

// The power fails while brokers 1 and 2 are in sync. Broker 2 returns, then broker 3, and the leader 1 does not.
func TestTheMarkOfACrashCausesNoUncleanElectionInAnotherTopic(t *testing.T) {
	k := newThreeReplicas(t, "2", true)
	request := createRequest("u", -1, -1)
	request.Topics[0].Assignments = []wire.CreateTopicsRequestAssignments{{BrokerIDs: []int32{1, 2, 3}}}
	request.Topics[0].Configs = []wire.CreateTopicsRequestConfigs{{Name: "unclean.leader.election.enable", Value: new("true")}}
	k.must(request)
	k.stop(3)
	k.losePower()
	k.returnAfterCrash(2)
	if k.log.committed.Broker(2).Fenced {
		t.Error("broker 2 stays fenced, also for the partitions that need no witness")
	}
	k.returnAfterCrash(3)
	k.outlastSessions(2, 3)
	if p := k.log.committed.Topic("u").Partition(0); p.Leader != 2 || k.c.UncleanElections() != 0 {
		t.Errorf("broker %d leads, after %d unclean elections", p.Leader, k.c.UncleanElections())
	}
	k.expectLeader("in the topic that needs a witness", kafka.NoNode)
}

// The power fails while broker 1 leads, and broker 2 returns first. It has records with acks=1 that the eligible broker 3 lacks.
func TestACrashedReplicaNeitherSucceedsASilentLeaderNorIsPassed(t *testing.T) {
	for name, leaderEnds := range map[string]func(k restores){
		"the leader is fenced": func(k restores) { k.outlastSessions(2, 3) },
		"the leader registers": func(k restores) {
			k.now = k.now.Add(defaultDisconnectTimeout)
			k.returnAfterCrash(1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			k := newThreeReplicas(t, "3", true)
			k.stop(3)
			k.losePower()
			k.returnAfterCrash(2)
			k.beat(2, false, false)
			k.register(3, metadata.OwnLevel, k.log.committed.Broker(3).Epoch)
			k.beat(3, false, false)
			leaderEnds(k)
			k.beat(2, false, false)
			k.witness(3, witnessLog{EndOffset: 10})
			k.expectLeader("before broker 2 has reported", kafka.NoNode)
			k.witness(2, witnessLog{EndOffset: 20})
			k.expectLeader("with both reports", 2)
		})
	}
}
