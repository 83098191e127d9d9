package controller

import (
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// The last member of the ISR is down when an eligible replica is elected. It has all that is committed, and stays eligible: the new leader
// may turn out to be damaged.
func TestAnElectionOfAnEligibleReplicaKeepsTheISREligible(t *testing.T) {
	p := &metadata.Partition{Replicas: []int32{1, 2, 3}, ISR: []int32{2}, Leader: kafka.NoNode, LeaderEpoch: 4, ReassignmentAndELR: &metadata.ReassignmentAndELR{ELR: []int32{3}}}
	c := partitionChange{Partition: p, witness: needsNoWitness, minISR: 2, elrEnabled: true, version: 1, recovery: -1, mayLead: func(id int32) bool { return id == 3 }}
	r, _ := c.record()
	change := r.message.(*wire.PartitionChangeRecord)
	if change.Leader != 3 || !slices.Equal(change.Isr, []int32{3}) || !slices.Equal(change.EligibleLeaderReplicas, []int32{2}) {
		t.Errorf("leader %d, ISR %v, ELR %v", change.Leader, change.Isr, change.EligibleLeaderReplicas)
	}
}

// The log of an unclean leader is the partition's from then on. A replica that was eligible before may lack its records.
func TestAnUncleanElectionLeavesNoReplicaEligible(t *testing.T) {
	p := &metadata.Partition{Replicas: []int32{1, 2, 3}, Leader: kafka.NoNode, ReassignmentAndELR: &metadata.ReassignmentAndELR{ELR: []int32{2}}}
	c := partitionChange{Partition: p, witness: needsNoWitness, minISR: 2, elrEnabled: true, version: 1, recovery: -1, election: electUnclean,
		mayLead: func(id int32) bool { return id == 3 }}
	r, _ := c.record()
	change := r.message.(*wire.PartitionChangeRecord)
	if elr := change.EligibleLeaderReplicas; change.Leader != 3 || elr == nil || len(elr) > 0 { // nil means no change
		t.Errorf("leader %d, ELR %#v", change.Leader, elr)
	}
}

// A partition with one replica moves from broker 1, and gets another target while broker 3 leads it. Then only broker 1 is alive.
func TestAMoveOfOneReplicaLeavesNoStaleCopyToElect(t *testing.T) {
	for name, c := range map[string]struct {
		state      metadata.ReassignmentAndELR
		byOperator bool
		leader     int32
	}{
		"broker 3 is down":             {state: metadata.ReassignmentAndELR{ELR: []int32{3}}, leader: kafka.NoNode},
		"broker 3 starts after a kill": {state: metadata.ReassignmentAndELR{LastKnownELR: []int32{3}}, leader: kafka.NoNode},
		"broker 3 has lost its disk":   {leader: 1},
		"the operator gives it up":     {state: metadata.ReassignmentAndELR{ELR: []int32{3}}, byOperator: true, leader: 1},
	} {
		c.state.Adding, c.state.Removing = []int32{2, 3}, []int32{1, 3}
		p := &metadata.Partition{Replicas: []int32{2, 1, 3}, Leader: kafka.NoNode, ReassignmentAndELR: &c.state}
		change := partitionChange{Partition: p, witness: needsNoWitness, minISR: 1, elrEnabled: true, election: electUnclean, mayElectAdding: c.byOperator,
			mayLead: func(id int32) bool { return id == 1 }}
		if leader, _, _ := change.elect(assignmentOf(p), nil, p.ELR); leader != c.leader {
			t.Errorf("%s: the leader is %d, want %d", name, leader, c.leader)
		}
	}
}

func TestELRCannotBeDisabledWhileAPartitionWaitsForAnEligibleReplica(t *testing.T) {
	k := newThreeReplicas(t, "2", true)
	disable := func() *wire.UpdateFeaturesResponse {
		update := wire.UpdateFeaturesRequestFeatureUpdates{Feature: featureELR, UpgradeType: safeDowngrade}
		response, err := k.ask(&wire.UpdateFeaturesRequest{FeatureUpdates: []wire.UpdateFeaturesRequestFeatureUpdates{update}})
		if err != nil {
			t.Fatal(err)
		}
		return response.(*wire.UpdateFeaturesResponse)
	}
	k.stopAll(1, 2, 3)
	if r := disable(); r.ErrorCode != kafka.InvalidUpdateVersion || !strings.Contains(*r.ErrorMessage, "t-0 has no leader") {
		t.Errorf("without a leader: %s", show(r))
	}
	k.restart(2, metadata.OwnLevel, true)
	k.expectLeader("after the return of an eligible replica", 2)
	if r := disable(); r.ErrorCode != kafka.None || k.log.committed.Feature(featureELR) != 0 {
		t.Errorf("with a leader: %s", show(r))
	}
}

func needsNoWitness(*partitionChange, int32) witnessRule { return noWitness }
