package quorum

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

func startStatic(t *testing.T, disk vfs.FS) *Node {
	if err := Format(disk, "/meta", []wire.Message{&wire.FeatureLevelRecord{Name: "metadata.version", FeatureLevel: 33}}, nil); err != nil {
		t.Fatal(err)
	}
	n, _ := start(t, disk, nil)
	return n
}

func TestTheOnlyVoterIgnoresTheLeaderOfAnotherQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startStatic(t, vfs.NewMem())
		defer n.Close()
		n.Receive(Sender{Node: 2}, []Message{{Type: pb.MsgHeartbeat.Enum(), From: ptr(raftID(2)), To: ptr(raftID(1)), Term: ptr(uint64(9))}})
		synctest.Wait()
		if leader, epoch := n.Leader(); leader != 1 || epoch != 1 {
			t.Errorf("node %d leads epoch %d", leader, epoch)
		}
	})
}

func TestTheLogsElectionCountsBeforeTheFile(t *testing.T) {
	disk := vfs.NewMem()
	startStatic(t, disk).Close()
	if err := writeElectors(disk, Dir("/meta"), []int32{7}); err != nil {
		t.Fatal(err)
	}
	n, err := Open(Options{FS: disk, Dir: "/meta", NodeID: 1, StateMachine: &machine{}})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	if m := n.Membership(); m.Dynamic || !slices.Equal(m.IDs, []int32{1}) {
		t.Errorf("the membership is %+v", m)
	}
}

func TestANodeThatMayNotDescribeTheClusterJoins(t *testing.T) {
	refuse := func(context.Context, int32, wire.Message) (wire.Message, error) {
		return &wire.DescribeQuorumResponse{ErrorCode: kafka.ClusterAuthorizationFailed}, nil
	}
	if err := fetchElectors(t.Context(), Options{Call: refuse}, 1); err != nil {
		t.Error(err)
	}
}
