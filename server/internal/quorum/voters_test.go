package quorum

import (
	"math/rand/v2"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/millrace-io/millrace/internal/kafka"
)

func TestVotersChangeOneAtATime(t *testing.T) {
	r := leaderRig(t)
	change := func(nodes ...int32) error { return errorOf(r.ChangeVoters(2, 0, voterSet(nodes...))) }
	expectError(t, "a replacement", change(1, 2, 4), errManyVoters)
	r.peers = agreeing(2)
	check(t, change(1, 2, 3, 4))
	r.pass(heartbeatInterval)
	expectError(t, "a change while two of four have the last one", change(1, 2, 4), errVotersPending)
	r.peers = agreeing(2, 4)
	r.pass(heartbeatInterval)
	check(t, change(1, 2, 4))
}

func TestVotersCountFromTheirAppendUntilTheirTruncation(t *testing.T) {
	r := followerRig(t)
	r.Receive(Sender{}, appendAfter(1, 2, votersAt(4, 1, 2, 3, 4)))
	expect(t, "voters after the append", r.voters, []int32{1, 2, 3, 4})
	r.receive(appendAfter(1, 3, dataAt(4, 3)))
	expect(t, "voters after the truncation", r.voters, []int32{1, 2, 3})
	r.receive(appendAfter(1, 4, withBadRecord(votersAt(4, 1, 2))))
	expect(t, "voters after an undecodable record", r.voters, []int32{1, 2, 3})
	r.log.expect(t, "a control record cannot be read", 1)
}

func TestALeaderThatRemovesItselfLeadsUntilThatIsCommitted(t *testing.T) {
	r := leaderRig(t)
	r.peers = agreeing(2, 3).dropping(pb.MsgApp, 3)
	check(t, errorOf(r.ChangeVoters(2, 0, voterSet(2, 3))))
	r.pass(heartbeatInterval)
	expect(t, "leads before the commit", r.isLeader(), true)
	r.peers = agreeing(2, 3)
	r.pass(heartbeatInterval)
	expect(t, "fetches after it", r.MustFetch(), true)
	expect(t, "voters asked to lead", r.sent[pb.MsgTimeoutNow], []int32{2})
}

func TestARemovedVoterCampaignsAfterARestartUnlessTheRemovalIsCommitted(t *testing.T) {
	for committed, want := range []bool{true, false} {
		r := newRig(t, logOf(committed, votersAt(0, 2, 3)))
		r.pass(time.Second)
		expect(t, "campaigns", len(r.sent[pb.MsgPreVote]) > 0, want)
	}
}

func TestAVoterThatWasAloneCampaignsAgainWhenItLosesItsMajority(t *testing.T) {
	r := newRig(t, logOf(1, votersAt(0, 1)))
	r.pass(heartbeatInterval)
	check(t, errorOf(r.ChangeVoters(2, 0, voterSet(1, 2))))
	r.pass(4 * MinFetchTimeout)
	expect(t, "campaigns", len(r.sent[pb.MsgPreVote]) > 0, true)
}

func TestABrokerOrAReplacedDiskDoesNotUseTheVoteOfItsNodeID(t *testing.T) {
	for name, o := range map[string]StepOptions{"a broker": {Observer: true}, "a replaced disk": {DirectoryID: kafka.DirectoryID{9}}} {
		o.NodeID, o.Rand = 1, rand.New(rand.NewPCG(1, 1))
		s, err := NewStep(o, logOf(1, votersAt(0, 1, 2, 3)))
		check(t, err)
		expect(t, name+" fetches", s.MustFetch(), true)
	}
}
