package controller

import (
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
)

// TestAnUncleanElectionThatTheQuorumRefuses ends the leadership, and nothing else is decided in it.
func TestAnUncleanElectionThatTheQuorumRefuses(t *testing.T) {
	k := newCluster(t, 1, nil)
	for _, command := range []string{
		"broker 1", "broker 2",
		`CreateTopics v7 {"Topics":[{"Name":"t","NumPartitions":-1,"ReplicationFactor":-1,"Assignments":[{"PartitionIndex":0,"BrokerIDs":[1,2]}]}]}`,
		"kill 2", "restart 2", "kill 1",
		`IncrementalAlterConfigs v1 {"Resources":[{"ResourceType":2,"ResourceName":"t","Configs":[{"Name":"unclean.leader.election.enable","ConfigOperation":0,"Value":"true"}]}]}`,
	} {
		k.run(command)
	}
	k.log.refuse = kafka.NotController
	k.c.active.preferredElectionAt = k.now
	k.c.Tick(k.now)
	if k.c.active != nil {
		t.Error("it still leads")
	}
	k.log.refuse = nil
	k.elect()
	k.deliver()
	k.c.Tick(k.now)
	k.deliver()
	if leader := k.log.committed.Topic("t").Partition(0).Leader; leader != 2 {
		t.Errorf("the next controller has elected %d, not 2", leader)
	}
	if n := k.c.UncleanElections(); n != 1 {
		t.Errorf("%d unclean elections are counted; one was committed", n)
	}
}
