package quorum

import (
	"math/rand/v2"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/millrace-io/millrace/internal/kafka/record"
)

func TestALeaderKnowsTheProgressOfEachVoter(t *testing.T) {
	r := leaderRig(t)
	r.peers = agreeing(2)
	check(t, errorOf(r.Propose(2, oneRecord)))
	cut := r.now
	r.pass(time.Second)
	v := r.Voters()
	if v[1].End != 3 || v[1].CaughtUp <= cut || v[2].End != 2 || v[2].CaughtUp > cut {
		t.Errorf("node 3 is silent since %v, and the voters are %+v", cut, v)
	}
	if v := followerRig(t).Voters(); v[0].End != 4 || v[1].End != -1 {
		t.Errorf("a follower reports %+v", v)
	}
}

func TestOnlyTheLeaderOfAnEpochAppendsToIt(t *testing.T) {
	r := leaderRig(t)
	expectError(t, "records of an old epoch", errorOf(r.Propose(1, oneRecord)), errNotLeader)
	expectError(t, "voters of an old epoch", errorOf(r.ChangeVoters(1, 0, voterSet(1, 2))), errNotLeader)
	expect(t, "a transfer begins", r.Transfer(), true)
	expectError(t, "records during a transfer", errorOf(r.Propose(2, oneRecord)), errNotLeader)
	expectError(t, "voters during a transfer", errorOf(r.ChangeVoters(2, 0, voterSet(1, 2))), errNotLeader)
	expect(t, "log end", r.End(), 2)
}

func TestAHeartbeatCommitsWithoutAWrite(t *testing.T) {
	r := followerRig(t)
	heartbeat := message(pb.MsgHeartbeat, 2, 2)
	heartbeat.Commit = ptr(indexAt(2))
	r.Receive(Sender{}, heartbeat)
	out := r.Output()
	expect(t, "commits", out.Commit, dataBetween(2, 3, 1))
	expect(t, "writes", out.Write, nil)
}

func TestPendingWritesHideWhatTheyReplace(t *testing.T) {
	r := followerRig(t)
	r.diskHangs = true
	r.receive(appendAfter(1, 2, dataAt(2, 2)))
	replacement, _ := r.markAt(indexAt(2))
	expect(t, "term of the replaced batch", replacement.term, 2)
	expect(t, "end of the truncated batch", r.offsetAfter(indexAt(3)), -1)
	expect(t, "end of a durable batch", r.offsetAfter(indexAt(1)), 2)
	r.FetchedSnapshot(r.leader, snapshotAt(9, 2), SnapshotHead{})
	expect(t, "end of a batch below the snapshot", r.offsetAfter(indexAt(1)), -1)
	expect(t, "end of the snapshot", r.offsetAfter(indexAt(8)), 9)
}

func TestASnapshotDropsAllButTheLastEntriesFromMemory(t *testing.T) {
	r := newRig(t, logOf(9, dataBetween(0, 9, 1)...))
	r.o.Kept = 2
	r.Snapshotted(snapshotAt(8, 1))
	expect(t, "end of the last dropped batch", r.offsetAfter(indexAt(5)), 6)
	expect(t, "end of the one before", r.offsetAfter(indexAt(4)), -1)
}

func TestAnInstalledSnapshotBringsItsVotersAndTheLogContinuesIt(t *testing.T) {
	found := logOf(0)
	found.Head.Electors = []int32{1, 2, 3}
	r, p := newRig(t, found), snapshotAt(9, 1)
	r.receive(offerOf(p))
	r.Installed(p.ID, SnapshotHead{Voters: voterSet(1, 2, 4)}, nil)
	r.receive(appendAfter(1, 2, dataAt(9, 2)))
	expect(t, "voters", r.voters, []int32{1, 2, 4})
	expect(t, "electors, which the snapshot lacks", r.electors[0].ids, found.Head.Electors)
	expect(t, "end of the next batch", r.offsetAfter(indexAt(9)), 10)
}

func TestASnapshotThatIsNotNeededIsAcknowledgedWithoutAFetch(t *testing.T) {
	r := followerRig(t)
	r.Receive(Sender{}, offerOf(snapshotAt(2, 1)))
	if out := r.Output(); out.Install != nil || len(out.Send) != 1 || out.Send[0].GetIndex() != indexAt(1) {
		t.Errorf("got %+v", out)
	}
}

func TestUnusableInputChangesNothing(t *testing.T) {
	malformed := offerOf(snapshotAt(9, 1))
	malformed.Snapshot.Data = []byte{1}
	for name, input := range map[string]func(*Step){
		"a malformed offer":       func(s *Step) { s.Receive(Sender{}, malformed) },
		"an unrequested snapshot": func(s *Step) { s.Installed(SnapshotID{}, SnapshotHead{}, nil) },
		"an old snapshot":         func(s *Step) { s.FetchedSnapshot(Leadership{3, 3}, snapshotAt(1, 1), SnapshotHead{}) },
		"batches after a gap":     func(s *Step) { s.Fetched(Leadership{2, 2}, []record.Batch{dataAt(7, 2).Batch}) },
	} {
		r := followerRig(t)
		input(r.Step)
		out := r.Output()
		expect(t, name, out, Output{Wake: out.Wake})
	}
}

func TestANodeWithoutVotersStoresFetchedBatchesAsCommitted(t *testing.T) {
	s, err := NewStep(StepOptions{NodeID: 9, Rand: rand.New(rand.NewPCG(1, 1))}, logOf(0))
	check(t, err)
	expect(t, "fetches", s.MustFetch(), true)
	s.Fetched(Leadership{2, 1}, []record.Batch{dataAt(0, 1).Batch})
	expect(t, "commit offset of the write", s.Output().Write[0].Committed, 1)
}

func TestAVoterThatOnlyFetchesAcknowledgesNothing(t *testing.T) {
	r := newRig(t, logOf(1, dataAt(0, 1)))
	r.Fetched(Leadership{2, 2}, []record.Batch{dataAt(1, 2).Batch})
	r.settle()
	expect(t, "committed", r.committed, 2)
	expect(t, "acknowledgements of a fetch", len(r.sent[pb.MsgAppResp]), 0)
	expect(t, "it fetches again", r.MustFetch(), true)

	r.receive(appendAfter(2, 2, dataAt(2, 2)))
	expect(t, "acknowledgements of an append", len(r.sent[pb.MsgAppResp]), 1)
	expect(t, "it fetches from a leader that reaches it", r.MustFetch(), false)
}
