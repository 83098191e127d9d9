package quorum

import (
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// Abandons is compared with a search for two majorities without a node in common.
func TestAbandons(t *testing.T) {
	const nodes = 5
	members := func(set int) (ids []int32) {
		for id := range int32(nodes) {
			if set&(1<<id) != 0 {
				ids = append(ids, id)
			}
		}
		return ids
	}
	majorityIn := func(set, part int) bool { return len(members(set&part)) > len(members(set))/2 }
	for voters := 1; voters < 1<<nodes; voters++ {
		for former := 1; former < 1<<nodes; former++ {
			split := false
			for side := range 1 << nodes {
				split = split || majorityIn(voters, side) && majorityIn(former, ^side)
			}
			if want := split && !majorityIn(former, voters); RisksSplitBrain(members(voters), members(former)) != want {
				t.Fatalf("%v after %v: want %v", members(voters), members(former), want)
			}
		}
	}
}

// Node 3 has taken the place of node 9. Nodes 2 and 9 could still elect a leader, unless node 2 has the first batch of the new voters.
func TestNewVotersNeedAMajorityOfTheFormerOnes(t *testing.T) {
	s := voting(t, 1)
	s.electors = []electorsAt{{1, []int32{1, 2, 9}}}
	s.Tick(time.Second, 0)
	answer := func(from int32, kind pb.MessageType) (out Output) {
		s.Receive(Sender{Node: from},
			&pb.Message{Type: &kind, From: ptr(raftID(from)), To: ptr(raftID(1)), Term: ptr(uint64(2)), Index: ptr(uint64(3))})
		out = s.Output()
		for _, w := range out.Write {
			s.Persisted(w.Number)
		}
		s.Output()
		return out
	}
	s.Output()
	for _, kind := range []pb.MessageType{pb.MsgPreVoteResp, pb.MsgVoteResp, pb.MsgAppResp} {
		if out := answer(3, kind); len(out.Write)+len(out.Commit) > 0 {
			t.Fatalf("%s of the new voter is enough: %+v", kind, out)
		}
		if out := answer(2, kind); len(out.Write)+len(out.Commit) == 0 {
			t.Fatalf("%s of both is not enough", kind)
		}
	}
}
