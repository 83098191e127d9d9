package controller

import (
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// newThreeReplicas returns a cluster whose brokers 1, 2 and 3 have the partition t-0, with 1 as its leader.
func newThreeReplicas(t *testing.T, minISR string, elr bool) restores {
	k := restores{newCluster(t, 1, map[string]string{"min.insync.replicas": minISR})}
	if !elr {
		k.commitDirectly(&wire.FeatureLevelRecord{Name: featureELR})
		k.elect()
	}
	for id := range int32(3) {
		k.join(id+1, 1, "")
	}
	request := createRequest("t", -1, -1)
	request.Topics[0].Assignments = []wire.CreateTopicsRequestAssignments{{BrokerIDs: []int32{1, 2, 3}}}
	k.must(request)
	return k
}

// restart registers a broker with a level of millrace.version, and sends its first heartbeat. Unless the stop was clean, the broker has
// unclean.shutdown.trust.enable=false.
func (k restores) restart(id int32, level int16, clean bool) {
	r := k.registration(id, 1, "")
	r.Features = append(r.Features, wire.BrokerRegistrationRequestFeatures{Name: metadata.MillraceFeature, MaxSupportedVersion: level})
	r.PreviousBrokerEpoch, r.Distrusted = -1, true
	if level < metadata.OwnLevel {
		r.PreviousBrokerEpoch = replication.UntrustedBrokerEpoch
	}
	if clean {
		r.PreviousBrokerEpoch, r.Distrusted = k.log.committed.Broker(id).Epoch, false
	}
	k.c.active.sessions.forget(id)
	k.must(r)
	k.beat(id, false, false)
}

func (k restores) restartAfterCrash(ids ...int32) {
	for _, id := range ids {
		k.restart(id, metadata.OwnLevel, false)
	}
}

func (k restores) stopAll(ids ...int32) {
	for _, id := range ids {
		k.stop(id)
	}
}

func (k restores) expectLeader(when string, want int32) {
	k.t.Helper()
	if p := k.log.committed.Topic("t").Partition(0); p.Leader != want {
		k.t.Errorf("%s: the partition is %s, want the leader %d", when, k.state(), want)
	}
}

func TestADistrustedReplicaWaitsForASecondEligibleOne(t *testing.T) {
	k := newThreeReplicas(t, "2", true)
	k.stopAll(1, 2, 3)
	k.restartAfterCrash(1, 2)
	k.reportEnd(1, 1, 20)
	k.reportEnd(2, 0, 10)
	k.expect("beside an ineligible replica", "leader=-1 isr=[] elr=[2 3] last=[3]")
	k.must(&wire.ElectLeadersRequest{})
	k.boot()
	k.elect()
	k.stop(2)
	k.restart(2, metadata.OwnLevel, true)
	k.reportEnd(1, 1, 20)
	k.reportEnd(2, 0, 10)
	k.expectLeader("after a preferred election, a new controller and a clean restart", kafka.NoNode)

	k.restartAfterCrash(3)
	k.reportEnd(3, 0, 11)
	k.expect("with both eligible replicas", "leader=3 isr=[3] elr=[2]")
	k.beat(2, false, false)
	k.beat(3, false, false)
	if image := k.log.committed; !image.Broker(2).Distrusted || image.Broker(3).Distrusted {
		t.Errorf("the follower is distrusted: %t; the leader: %t", image.Broker(2).Distrusted, image.Broker(3).Distrusted)
	}
	if n := k.c.UncleanElections(); n != 0 {
		t.Errorf("%d unclean elections are counted", n)
	}
}

// Only broker 3 is eligible, and its log ends at offset 10 in epoch 1. Broker 1 has nothing more.
func TestAnIneligibleLogWinsOnlyIfItContinuesTheEligibleOne(t *testing.T) {
	for name, c := range map[string]struct {
		lastEpoch        int32
		end              int64
		leader, operator int32
	}{
		"it is shorter":                     {1, 9, 3, 3},
		"it is equal":                       {1, 10, 3, 3},
		"it continues the epoch":            {1, 11, 2, 2},
		"it has a longer tail of an epoch":  {0, 11, 3, 3},
		"it has a later epoch":              {2, 10, 3, 3},
		"it has a later epoch, and is long": {2, 11, kafka.NoNode, 3},
	} {
		for _, elr := range []bool{true, false} {
			t.Run(name, func(t *testing.T) {
				k := newThreeReplicas(t, "1", elr)
				k.stopAll(1, 2, 3)
				k.restartAfterCrash(1, 2, 3)
				k.reportEnd(2, c.lastEpoch, c.end)
				k.reportEnd(3, 1, 10)
				k.expectLeader("before all have reported", kafka.NoNode)
				k.reportEnd(1, 0, 5)
				k.expectLeader("when all have reported", c.leader)
				k.must(&wire.ElectLeadersRequest{ElectionType: electionUnclean})
				k.expectLeader("after an unclean election", c.operator)
			})
		}
	}
}

func TestAnOperatorCanPreferTheIneligibleLog(t *testing.T) {
	k := newThreeReplicas(t, "1", true)
	k.stopAll(1, 2, 3)
	k.restartAfterCrash(1, 2, 3)
	k.reportEnd(1, 0, 5)
	k.reportEnd(2, 2, 11)
	k.reportEnd(3, 1, 10)
	k.stop(3)
	k.must(&wire.ElectLeadersRequest{ElectionType: electionUnclean})
	k.expect("without the eligible replica", "leader=2 isr=[2] recovering")
}

// The controller loses its power too, so the ISR still has all three. One broker never returns.
func TestAnyTwoReplicasSufficeAfterAPowerFailure(t *testing.T) {
	for _, minISR := range []string{"1", "2"} {
		for _, order := range [][2]int32{{1, 2}, {2, 1}, {1, 3}, {3, 1}, {2, 3}, {3, 2}} {
			for _, late := range []bool{false, true} {
				k := newThreeReplicas(t, minISR, true)
				k.boot()
				k.elect()
				k.restartAfterCrash(order[0])
				if !late {
					k.restartAfterCrash(order[1])
				}
				for end := k.now.Add(k.c.view(k.now).sessionTimeout); !k.now.After(end); {
					k.now = k.now.Add(50 * time.Millisecond)
					k.c.Tick(k.now)
					k.deliver()
				}
				k.beat(order[0], false, false)
				k.reportEnd(order[0], 0, 10)
				k.expectLeader("with one report", kafka.NoNode)
				if late {
					k.restartAfterCrash(order[1])
				}
				k.beat(order[1], false, false)
				k.reportEnd(order[1], 0, 20)
				k.expectLeader("with two reports", order[1])
			}
		}
	}
}

func TestADistrustedReplicaLeavesTheISROfARunningLeader(t *testing.T) {
	k := newThreeReplicas(t, "2", true)
	k.boot()
	k.elect()
	k.beat(1, false, false)
	k.beat(3, false, false)
	k.restartAfterCrash(2)
	k.expect("once it is unfenced", "leader=1 isr=[1 3]")
}

func TestADistrustedBrokerOfTheLastReleaseStaysEligible(t *testing.T) {
	k := newThreeReplicas(t, "2", true)
	k.stopAll(1, 2, 3)
	k.restart(3, metadata.MinPeerLevel, false)
	k.expect("after its registration", "leader=-1 isr=[] elr=[2 3] last=[3]")
	epoch := k.log.committed.Broker(3).Epoch
	response, err := k.ask(&wire.BrokerHeartbeatRequest{BrokerID: 3, BrokerEpoch: epoch, CurrentMetadataOffset: -1,
		Distrusted: true, DistrustedOffset: epoch})
	if r, ok := response.(*wire.BrokerHeartbeatResponse); !ok || !r.IsCaughtUp || !r.KnowsDistrust {
		t.Errorf("its heartbeat gets %+v, %v", response, err)
	}
}

func TestACrashedReplicaWithoutFsyncIsNotEligible(t *testing.T) {
	k := newThreeReplicas(t, "1", true)
	k.commitDirectly(&wire.ConfigRecord{ResourceType: int8(kafka.ResourceTopic), ResourceName: "t", Name: "durability", Value: new("cache")})
	k.elect()
	k.stopAll(1, 2, 3)
	k.restartAfterCrash(3)
	k.expect("alone", "leader=-1 isr=[] recovering")
}

func TestUnregisteringAnEligibleBrokerConfirmsNoLog(t *testing.T) {
	k := newThreeReplicas(t, "2", true)
	k.stopAll(1, 2, 3)
	k.restartAfterCrash(1, 2)
	k.must(&wire.UnregisterBrokerRequest{BrokerID: 3})
	k.reportEnd(1, 0, 5)
	k.reportEnd(2, 0, 10)
	k.expectLeader("without the second eligible replica", kafka.NoNode)
}
