package controller

import (
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// A replica whose log is damaged, which its broker tells by the directory LOST, leads no more and has no seat, also where the ISR falls
// below the minimum; the last seat stays, without a leader, and has it back with the files.
func TestALostReplicaHasNoSeat(t *testing.T) {
	k := newCluster(t, 1, map[string]string{"min.insync.replicas": "2"})
	for id := int32(1); id <= 3; id++ {
		k.join(id, 1, "")
	}
	request := createRequest("t", 1, 1)
	request.Topics[0].NumPartitions, request.Topics[0].ReplicationFactor = -1, -1
	request.Topics[0].Assignments = []wire.CreateTopicsRequestAssignments{{BrokerIDs: []int32{1, 2, 3}}}
	if _, err := k.ask(request); err != nil {
		t.Fatal(err)
	}
	say := func(id int32, dir kafka.DirectoryID, want string) {
		t.Helper()
		b := k.log.committed.Broker(id)
		if dir.IsZero() {
			dir = b.LogDirs[0]
		}
		if _, err := k.ask(&wire.AssignReplicasToDirsRequest{BrokerID: b.ID, BrokerEpoch: b.Epoch, Directories: []wire.AssignReplicasToDirsRequestDirectories{
			{ID: dir, Topics: []wire.AssignReplicasToDirsRequestTopics{{TopicID: k.log.committed.Topic("t").ID, Partitions: []wire.AssignReplicasToDirsRequestPartitions{{}}}}}}}); err != nil {
			t.Fatal(err)
		}
		if got := k.state(); got != want+"\n" {
			t.Errorf("broker %d in %v: got %swant %s", id, dir, got, want)
		}
	}
	say(1, kafka.LostDirectory, "t-0 leader=2 epoch=1 replicas=[1 2 3] isr=[2 3]")
	say(2, kafka.LostDirectory, "t-0 leader=3 epoch=2 replicas=[1 2 3] isr=[3]")
	say(3, kafka.LostDirectory, "t-0 leader=-1 epoch=3 replicas=[1 2 3] isr=[] elr=[3] last=[3]")
	say(1, kafka.DirectoryID{}, "t-0 leader=-1 epoch=3 replicas=[1 2 3] isr=[] elr=[3] last=[3]")
	say(3, kafka.DirectoryID{}, "t-0 leader=3 epoch=4 replicas=[1 2 3] isr=[3]")
}

// A broker that crashed and names a replica that may lack its tail has no seat there any more, though the topic is of class disk by now.
func TestAReplicaWithoutItsTailHasNoSeat(t *testing.T) {
	k := newCluster(t, 1, map[string]string{"min.insync.replicas": "1"})
	k.join(1, 1, "")
	k.join(2, 1, "")
	request := createRequest("t", -1, -1)
	request.Topics[0].Assignments = []wire.CreateTopicsRequestAssignments{{PartitionIndex: 0, BrokerIDs: []int32{1, 2}}, {PartitionIndex: 1, BrokerIDs: []int32{1, 2}}}
	if _, err := k.ask(request); err != nil {
		t.Fatal(err)
	}
	r := k.registration(2, 1, "")
	r.Tailless = []wire.BrokerRegistrationRequestTailless{{TopicID: k.log.committed.Topic("t").ID, Partitions: []int32{1}}}
	k.c.active.sessions.forget(2)
	if _, err := k.ask(r); err != nil {
		t.Fatal(err)
	}
	if got, want := k.state(), "t-0 leader=1 epoch=0 replicas=[1 2] isr=[1 2]\nt-1 leader=1 epoch=0 replicas=[1 2] isr=[1]\n"; got != want {
		t.Errorf("got %swant %s", got, want)
	}
}
