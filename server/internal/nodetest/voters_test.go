package nodetest_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/health"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/server"
)

// voterChange asks for a change of the voters until it is done: the one before may still be on its way.
func voterChange(t *testing.T, client *kgo.Client, request kmsg.Request) {
	t.Helper()
	var code error
	for begun := time.Now(); time.Since(begun) < time.Minute; time.Sleep(20 * time.Millisecond) {
		response, err := client.Request(t.Context(), request)
		if err != nil {
			code = err
			continue
		}
		message := (*string)(nil)
		switch r := response.(type) {
		case *kmsg.AddRaftVoterResponse:
			code, message = kerr.ErrorForCode(r.ErrorCode), r.ErrorMessage
		case *kmsg.RemoveRaftVoterResponse:
			code, message = kerr.ErrorForCode(r.ErrorCode), r.ErrorMessage
		}
		if code == nil {
			return
		}
		if message != nil {
			code = fmt.Errorf("%w: %s", code, *message)
		}
	}
	testrun.TimedOut(t, "%T: %v", request, code)
}

// raiseKRaftVersion moves the voters of the configuration into the log.
func raiseKRaftVersion(t *testing.T, client *kgo.Client) {
	t.Helper()
	features := kmsg.NewPtrUpdateFeaturesRequest()
	update := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
	update.Feature, update.MaxVersionLevel, update.UpgradeType = "kraft.version", 1, 1
	features.FeatureUpdates = append(features.FeatureUpdates, update)
	if r, err := features.RequestWith(t.Context(), client); err != nil || r.ErrorCode != 0 {
		t.Fatalf("kraft.version is raised: %+v, %v", r, err)
	}
}

// TestVotersChange: the voters of the configuration move into the log, and then come and go while the cluster serves, the leader
// among them.
func TestVotersChange(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t, kafkatest.Brokers(3))
	client := c.Client(kgo.RetryTimeout(10 * time.Second))
	remove := kmsg.NewPtrRemoveRaftVoterRequest()
	remove.VoterID = 1
	if r, err := remove.RequestWith(t.Context(), client); err != nil || kerr.ErrorForCode(r.ErrorCode) != kerr.UnsupportedVersion {
		t.Fatalf("a voter of the configuration is removed: %+v, %v", r, err)
	}
	raiseKRaftVersion(t, client)
	directories := make(map[int32][16]byte)
	listeners := make(map[int32][]kmsg.DescribeQuorumResponseNodeListener)
	request := kmsg.NewPtrDescribeQuorumRequest()
	request.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	response, err := request.RequestWith(t.Context(), client)
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range response.Topics[0].Partitions[0].CurrentVoters {
		directories[v.ReplicaID] = v.ReplicaDirectoryID
	}
	for _, n := range response.Nodes {
		listeners[n.NodeID] = n.Listeners
	}
	if len(directories) != 3 || directories[1] == [16]byte{} || len(listeners[3]) == 0 {
		t.Fatalf("voters with the directories %v and the listeners %v", directories, listeners)
	}

	leader := int32(controllerOf(t, client))
	var others []int32
	for id := int32(1); id <= 3; id++ {
		if id != leader {
			others = append(others, id)
		}
	}
	// The leader goes last, when it has taken its own vote away.
	for i, id := range []int32{others[0], leader} {
		remove.VoterID, remove.VoterDirectoryID = id, directories[id]
		voterChange(t, client, remove)
		create(t, client, fmt.Sprintf("without-%d", id))
		voters, _ := quorumOf(t, client)
		if len(voters) != 2-i || slices.Contains(voters, id) {
			t.Errorf("without the vote of node %d the voters are %v", id, voters)
		}
	}
	for _, id := range []int32{leader, others[0]} {
		add := kmsg.NewPtrAddRaftVoterRequest()
		add.TimeoutMillis, add.VoterID, add.VoterDirectoryID = 10_000, id, directories[id]
		for _, l := range listeners[id] {
			add.Listeners = append(add.Listeners, kmsg.AddRaftVoterRequestListener{Name: l.Name, Host: l.Host, Port: l.Port})
		}
		voterChange(t, client, add)
	}
	// Each has a vote that counts: any of them may go now.
	c.KillNode(controllerOf(t, client))
	create(t, client, "afterwards")
}

// voterDirectory returns the metadata directory with which a node votes, zero when it has no vote.
func voterDirectory(t *testing.T, client *kgo.Client, node int32) (directory [16]byte) {
	t.Helper()
	request := kmsg.NewPtrDescribeQuorumRequest()
	request.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	if response, err := request.RequestWith(t.Context(), client); err == nil && len(response.Topics) == 1 && len(response.Topics[0].Partitions) == 1 {
		for _, v := range response.Topics[0].Partitions[0].CurrentVoters {
			if v.ReplicaID == node {
				directory = v.ReplicaDirectoryID
			}
		}
	}
	return directory
}

// TestAControllerGivesItselfAVote: the disk of a controller is replaced, and with controller.quorum.auto.join.enable the new one votes in the
// place of the old.
func TestAControllerGivesItselfAVote(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t, kafkatest.Brokers(3), kafkatest.InMemory(), kafkatest.NodeProperty(3, "controller.quorum.auto.join.enable", "true"))
	client := c.Client(kgo.SeedBrokers(c.Addrs()[:2]...), kgo.RetryTimeout(10*time.Second))
	raiseKRaftVersion(t, client)
	disk, old := filesOf(c.Node(3)), voterDirectory(t, client, 3)
	if old == [16]byte{} {
		t.Fatal("node 3 has no vote to begin with")
	}
	c.StopNode(3)
	if err := disk.RemoveAll("/data"); err != nil {
		t.Fatal(err)
	}
	c.StartNode(3)
	await(t, "a vote of the new disk", func() bool {
		now := voterDirectory(t, client, 3)
		return now != old && now != [16]byte{}
	})
	create(t, client, "before") // then the vote is known to be committed beyond the leader, which may be the one that goes
	c.KillNode(1)               // the two that are left are a majority only when both vote
	create(t, c.Client(kgo.SeedBrokers(c.Addrs()[1:]...)), "afterwards")
}

func TestANewDiskDoesNotPassForTheVoterThatItReplaces(t *testing.T) {
	t.Parallel()
	f := newFounders(t, "controlled.shutdown.enable", "false")
	f.wait(f.start(0), f.start(1), f.start(2))
	old := kafka.UUID(metadataDirectoryOf(f.servers[0])).String()
	f.stop(0)
	f.disks[0] = server.NewMemoryDisk()
	f.wait(f.start(0))
	client := f.client()
	await(t, "a status that names the lost vote", func() bool {
		s, err := health.Read(t.Context(), client, kadm.Metadata{}, time.Second)
		return err == nil && s.Nodes[0].LostVote == old && !s.Nodes[0].Voter && s.Nodes[0].State == health.Up && s.Nodes[1].Voter
	})
}
