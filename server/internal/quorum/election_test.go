package quorum

import (
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

func TestAVoterVotesOnceInATermAcrossARestart(t *testing.T) {
	found := logOf(0)
	found.Vote.For = 2
	r := newRig(t, found)
	request := message(pb.MsgVote, 3, 1)
	request.LogTerm = ptr(uint64(1))
	r.Receive(Sender{}, request)
	if responses := flush(r.Step); len(responses) != 1 || !responses[0].GetReject() {
		t.Errorf("the second candidate gets %v", responses)
	}
}

func TestAFollowerGivesUpItsLeaderOnlyAfterSilence(t *testing.T) {
	r := followerRig(t)
	for range 10 {
		r.pass(MinFetchTimeout / 2)
		expect(t, "leader between heartbeats", r.leader.Node, 2)
		r.receive(message(pb.MsgHeartbeat, 2, 2))
		expect(t, "next wake-up", r.Output().Wake, r.now+MinFetchTimeout)
	}
	r.pass(MinFetchTimeout + heartbeatInterval)
	expect(t, "leader after silence", r.leader.Node, kafka.NoNode)
	expect(t, "fetches during the election", r.MustFetch(), false)
	r.pass(leaderlessFetchDelay)
	expect(t, "fetches after a long time without a leader", r.MustFetch(), true)
}

func TestAPausedLeaderDoesNotBlameItsDisk(t *testing.T) {
	r := leaderRig(t)
	r.diskHangs = true
	check(t, errorOf(r.Propose(2, oneRecord)))
	r.pass(heartbeatInterval)
	r.Tick(r.now+time.Minute, 0)
	r.settle()
	expect(t, "voters asked to lead", r.sent[pb.MsgTimeoutNow], nil)
}

func TestOnlyASuspectedLeaderIsForgotten(t *testing.T) {
	for suspect, want := range map[int32]int32{2: kafka.NoNode, 3: 2} {
		r := followerRig(t)
		r.Suspect(suspect)
		r.settle()
		expect(t, "leader", r.leader.Node, want)
	}
}

func TestTheOnlyVoterCampaignsAtOnceAndWaitsForItsDisk(t *testing.T) {
	found := logOf(0)
	found.Head.Voters = voterSet(1)
	r := newRig(t, found)
	expect(t, "first wake-up", r.Output().Wake, 0)
	r.diskHangs = true
	r.pass(time.Second)
	r.diskHangs = false
	r.settle()
	expect(t, "leader", r.leader, Leadership{1, 2})
}

func TestRepeatedCampaignsLeaveTimeForResponses(t *testing.T) {
	s := voting(t, 1)
	untilCampaign(s)
	for range 50 {
		if pause := untilCampaign(s); pause < firstCampaignBackoff {
			t.Fatalf("two campaigns are %v apart", pause)
		}
	}
}

func TestTheFirstBatchOfAnEpochNamesTheGrantingVoters(t *testing.T) {
	r := newRig(t, logOf(0))
	r.peers = agreeing(2, 3).dropping(pb.MsgVote, 2)
	r.pass(time.Second)
	expect(t, "leader", r.leader, Leadership{1, 2})
	var stored StoredState
	check(t, stored.applyControl(r.written[1].Entries[0].Batch, nil))
	expect(t, "granting voters", stored.Leader.GrantingVoters, []wire.LeaderChangeMessageGrantingVoters{{VoterID: 1}, {VoterID: 3}})
}

func TestACandidateWaitsForAVoterThatMayHaveMoreMetadata(t *testing.T) {
	for name, c := range map[string]struct {
		log    RecoveredState
		peer   Sender
		wait   time.Duration
		logged string
	}{
		"after a start":            {logOf(1, dataAt(0, 1)), Sender{}, startWait, ""},
		"the other voter is empty": {logOf(1, dataAt(0, 1)), Sender{Empty: true}, recoveryWait, "a controller with an empty disk"},
		"both are empty":           {logOf(0), Sender{Empty: true}, bootstrapWait, "a new cluster"},
	} {
		r := newRig(t, c.log)
		r.pass(5 * time.Second) // the wait counts from the first response
		r.peers, r.sender = agreeing(2), c.peer
		limit := c.wait + startWait + 4*time.Second
		if took := r.until(limit, r.isLeader); took < c.wait || took == limit {
			t.Errorf("%s: the election took %v, want a little over %v", name, took, c.wait)
		}
		if c.logged != "" {
			r.log.expect(t, c.logged, 1)
		}
	}
}

func TestAnEmptyVoterNeverOutvotesOneWithMoreMetadata(t *testing.T) {
	r := newRig(t, logOf(1, dataAt(0, 1)))
	r.sender.Empty = true
	r.peers = agreeing(2, 3).editing(pb.MsgPreVoteResp, func(m Message) {
		if m.GetFrom() == raftID(3) {
			m.Reject, m.Term = ptr(true), ptr(uint64(1))
		}
	})
	r.pass(3 * recoveryWait)
	expect(t, "voters asked for their votes", r.sent[pb.MsgVote], nil)
}

func TestAConfigurationThatAbandonsTheFormerVotersNeverCampaigns(t *testing.T) {
	found := logOf(1, dataAt(0, 1))
	found.Head.Electors = []int32{1, 8, 9}
	r := newRig(t, found)
	r.pass(time.Second)
	r.receive(message(pb.MsgTimeoutNow, 2, 2))
	expect(t, "requests for votes", len(r.sent[pb.MsgPreVote])+len(r.sent[pb.MsgVote]), 0)
	r.log.expect(t, "could elect a second leader", 1)

	found.Head.Voters = voterSet(1, 2, 3) // the log has made the change, one voter at a time
	r = newRig(t, found)
	r.peers = agreeing(2, 3)
	r.pass(time.Second)
	expect(t, "leads with the voters of the log", r.isLeader(), true)
}

func TestALeadersOwnFsyncCompletesTheMajorityOfTheFormerVoters(t *testing.T) {
	found := logOf(1, dataAt(0, 1))
	found.Head.Electors = []int32{1, 2, 9}
	r := newRig(t, found)
	r.peers = agreeing(2, 3).editing(pb.MsgVoteResp, func(Message) { r.diskHangs = true })
	r.until(time.Second, r.isLeader)
	expect(t, "commit index before the fsync", r.raw.BasicStatus().HardState.GetCommit(), indexAt(0))
	r.diskHangs = false
	r.settle()
	expect(t, "committed after it", r.committed, 2)

	r.peers = agreeing(3)
	check(t, errorOf(r.Propose(2, oneRecord)))
	r.settle()
	expect(t, "committed with the new voter alone", r.committed, 3)
}

func TestMessagesOfStrangersAndForOtherNodesAreIgnored(t *testing.T) {
	r := followerRig(t)
	misdirected := message(pb.MsgHeartbeat, 3, 5)
	misdirected.To = ptr(raftID(2))
	r.receive(misdirected)
	expect(t, "leader", r.leader, Leadership{2, 2})

	r.pass(2 * time.Second)
	r.receive(message(pb.MsgHeartbeatResp, 9, 2))
	r.receive(message(pb.MsgPreVoteResp, 9, 3))
	expect(t, "voters asked for their votes", r.sent[pb.MsgVote], nil)
	r.log.expect(t, "is passed over", 2)
}

func TestALeaderWhoseDiskHangsHandsOver(t *testing.T) {
	r := leaderRig(t)
	r.pass(2 * hungDiskTimeout) // an idle disk does not hang
	r.diskHangs = true
	check(t, errorOf(r.Propose(2, oneRecord)))
	took := r.until(2*hungDiskTimeout, func() bool { return len(r.sent[pb.MsgTimeoutNow]) > 0 })
	if took < hungDiskTimeout || took > hungDiskTimeout+heartbeatInterval {
		t.Fatalf("it hands over after %v, want %v", took, hungDiskTimeout)
	}
	r.pass(time.Second)
	r.log.expect(t, "the disk of the metadata log hangs", 1)
}

func TestAVoterThatLostAcknowledgedEntriesCausesANewElection(t *testing.T) {
	r := leaderRig(t)
	wipe := func(node int32) {
		m := message(pb.MsgAppResp, node, 2)
		m.Index, m.Reject, m.RejectHint = ptr(indexAt(1)), ptr(true), ptr(uint64(1))
		r.receive(m)
	}
	wipe(2)
	expect(t, "voters asked to lead", r.sent[pb.MsgTimeoutNow], []int32{3})
	wipe(3)
	expect(t, "leader when no voter can take over", r.leader, Leadership{kafka.NoNode, 3})
}

func TestOnlyALeaderInOfficeKeepsItsFollowers(t *testing.T) {
	staleOffer := offerOf(snapshotAt(1, 1))
	staleOffer.Term = ptr(uint64(1))
	for name, c := range map[string]struct {
		repeated Message
		leader   int32
	}{
		"a heartbeat":                     {message(pb.MsgHeartbeat, 2, 2), 2},
		"a heartbeat of an earlier epoch": {message(pb.MsgHeartbeat, 2, 1), kafka.NoNode},
		"a snapshot of an earlier epoch":  {staleOffer, kafka.NoNode},
		"a pre-vote":                      {message(pb.MsgPreVote, 2, 3), kafka.NoNode},
		"a request for a vote":            {message(pb.MsgVote, 2, 3), kafka.NoNode},
		"a response to a pre-vote":        {message(pb.MsgPreVoteResp, 2, 2), kafka.NoNode},
	} {
		r := followerRig(t)
		for range 4 {
			r.receive(c.repeated)
			r.pass(MinFetchTimeout / 2)
		}
		expect(t, "the leader after "+name, r.leader.Node, c.leader)
	}
}

func TestALeaderThatIsDeposedAtOnceSendsWholeEntries(t *testing.T) {
	r := newRig(t, logOf(1, dataAt(0, 1)))
	r.peers = agreeing(2, 3).dropping(pb.MsgVote, 2, 3)
	r.until(time.Second, func() bool { return len(r.sent[pb.MsgVote]) > 0 })
	r.Receive(r.sender, message(pb.MsgVoteResp, 3, 2))
	r.Receive(r.sender, appendAfter(1, 3, dataAt(1, 3)))
	entries := 0
	for _, m := range r.Output().Send {
		for _, e := range m.GetEntries() {
			check(t, checkEntry(e))
			entries++
		}
	}
	expect(t, "entries sent", entries, 2)
}

func TestALeaderCanHandOverWhileAnyHeartbeatIsUnanswered(t *testing.T) {
	for phase := time.Duration(0); phase < MinFetchTimeout; phase += heartbeatInterval {
		r := leaderRig(t)
		r.pass(phase)
		r.Tick(r.now+heartbeatInterval, 5000)
		expect(t, "a handover after "+phase.String(), r.Transfer(), true)
	}
}

func TestASuccessorWaitsForItsVotes(t *testing.T) {
	r := followerRig(t)
	for range time.Minute / heartbeatInterval {
		r.receive(message(pb.MsgHeartbeat, 2, 2))
		r.pass(heartbeatInterval)
	}
	preVotes := len(r.sent[pb.MsgPreVote])
	r.receive(message(pb.MsgTimeoutNow, 2, 2))
	r.pass(heartbeatInterval)
	expect(t, "requests for votes", len(r.sent[pb.MsgVote]), 2)
	expect(t, "requests of a new campaign", len(r.sent[pb.MsgPreVote]), preVotes)
}

// A leader that was paused may hand over to a voter whose disk has been replaced since.
func TestAnEmptyVoterAcceptsNoHandover(t *testing.T) {
	r := newRig(t, logOf(0))
	r.receive(message(pb.MsgHeartbeat, 2, 2))
	r.receive(message(pb.MsgTimeoutNow, 2, 2))
	r.pass(heartbeatInterval)
	expect(t, "requests for votes", len(r.sent[pb.MsgVote]), 0)
}

func TestTheOnlyVoterIsElectedWhenItsDiskResumes(t *testing.T) {
	for name, hangsBefore := range map[string]time.Duration{"during its campaign": 0, "before its campaign": 2 * hungDiskTimeout} {
		t.Run(name, func(t *testing.T) {
			r := followerRig(t)
			r.diskHangs = true
			r.receive(appendAfter(1, 2, votersAt(4, 1)))
			for range hangsBefore / heartbeatInterval {
				r.receive(message(pb.MsgHeartbeat, 2, 2))
				r.pass(heartbeatInterval)
			}
			r.pass(time.Minute)
			r.diskHangs = false
			r.pass(time.Second)
			expect(t, "leader", r.leader, Leadership{1, 3})
		})
	}
}

func TestTheOnlyVoterIsElectedAgainAfterItHasSeenALaterEpoch(t *testing.T) {
	r := followerRig(t)
	r.receive(appendAfter(1, 2, votersAt(4, 1)))
	r.Suspect(2)
	r.diskHangs = true
	r.pass(heartbeatInterval)
	r.receive(message(pb.MsgVote, 2, 7)) // from a removed voter with a shorter log
	r.diskHangs = false
	r.pass(time.Second)
	expect(t, "leader", r.leader, Leadership{1, 8})
}
