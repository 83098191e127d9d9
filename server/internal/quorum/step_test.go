package quorum

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
)

// voting is a voter of three with a log of so many batches after its snapshot. None of them is committed.
func voting(t *testing.T, batches int) *Step {
	t.Helper()
	return votingWith(t, batches, StepOptions{})
}

func votingWith(t *testing.T, batches int, o StepOptions) *Step {
	t.Helper()
	found := RecoveredState{Vote: Vote{Epoch: 1, For: kafka.NoNode}, Snapshot: SnapshotPosition{SnapshotID{end: 1, epoch: 0}, 1}, End: 1}
	for i := range batches {
		o := record.NewBuilderOptions()
		o.BaseOffset, o.LeaderEpoch = found.End, 1
		b := record.NewBuilder(o)
		b.Append(record.Record{Value: []byte("x")})
		found.Entries = append(found.Entries, Entry{uint64(i + 2), b.Build(nil)})
		found.End++
	}
	o.NodeID, o.Static, o.Rand = 1, VotersOf(Voter{ID: 1}, Voter{ID: 2}, Voter{ID: 3}), rand.New(rand.NewPCG(1, 1))
	s, err := NewStep(o, found)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// asked counts the requests for votes among messages.
func asked(messages []Message) (n int) {
	for _, m := range messages {
		if m.GetType() == pb.MsgVote {
			n++
		}
	}
	return n
}

// A candidate that ended before its vote was durable could be elected in the same term once more, with another log.
func TestACandidateAsksForVotesWhenItsOwnIsDurable(t *testing.T) {
	s := voting(t, 0)
	s.hadLeader = true
	s.Tick(time.Second, 0)
	var before Output
	for _, m := range s.Output().Send {
		if m.GetType() == pb.MsgPreVote && m.GetTo() == raftID(2) {
			s.Receive(Sender{}, &pb.Message{Type: pb.MsgPreVoteResp.Enum(), From: m.To, To: m.From, Term: m.Term})
			before = s.Output()
		}
	}
	if len(before.Write) != 1 || before.Write[0].Vote == nil || before.Write[0].Vote.For != 1 || asked(before.Send) > 0 {
		t.Fatalf("before the vote is durable: %+v", before)
	}
	s.Persisted(before.Write[0].Number)
	if after := s.Output(); asked(after.Send) != 2 {
		t.Errorf("after it: %+v", after)
	}
}

// A leader that knows more of this log than there is knows another one: its heartbeat commits nothing of this one.
func TestAHeartbeatForALostLogCommitsNothing(t *testing.T) {
	s := voting(t, 3)
	s.Tick(time.Millisecond, 0)
	s.Receive(Sender{}, &pb.Message{Type: pb.MsgHeartbeat.Enum(), From: ptr(raftID(2)), To: ptr(raftID(1)), Term: ptr(uint64(2)), Commit: ptr(uint64(9))})
	if out := s.Output(); len(out.Commit) > 0 {
		t.Errorf("%d batches were committed", len(out.Commit))
	}
	if _, leader, _ := s.state(); leader != raftID(2) {
		t.Errorf("the leader is %d", leader)
	}
}

// The leader hangs while a snapshot is fetched from it, and the next one offers its own. That is fetched as soon as the first is given up, and
// one that cannot be fetched is not asked for again until it is offered again.
func TestTheSnapshotOfTheNextLeaderIsFetched(t *testing.T) {
	s := voting(t, 0)
	s.Tick(time.Millisecond, 0)
	offer := func(from int32, id SnapshotID) *SnapshotInstall {
		s.Receive(Sender{}, &pb.Message{Type: pb.MsgSnap.Enum(), From: ptr(raftID(from)), To: ptr(raftID(1)), Term: ptr(uint64(from)),
			Snapshot: &pb.Snapshot{Data: id.data(), Metadata: &pb.SnapshotMetadata{Index: ptr(uint64(id.end)), Term: ptr(uint64(id.epoch))}}})
		return s.Output().Install
	}
	first, second := SnapshotInstall{2, SnapshotID{end: 50, epoch: 1}}, SnapshotInstall{3, SnapshotID{end: 60, epoch: 1}}
	if got := offer(2, first.ID); got == nil || *got != first {
		t.Fatalf("%v is fetched, want %v", got, first)
	}
	if got := offer(3, second.ID); got != nil {
		t.Fatalf("%v is fetched beside the first", got)
	}
	s.Installed(first.ID, SnapshotHead{}, context.DeadlineExceeded)
	if got := s.Output().Install; got == nil || *got != second {
		t.Fatalf("%v is fetched, want %v", got, second)
	}
	s.Installed(second.ID, SnapshotHead{}, context.DeadlineExceeded)
	if got := s.Output().Install; got != nil {
		t.Errorf("%v is fetched, and it was not offered again", got)
	}
	if got := offer(3, second.ID); got == nil || *got != second {
		t.Errorf("%v is fetched, want %v", got, second)
	}
	s.Installed(second.ID, SnapshotHead{}, nil)
	if out := s.Output(); out.Install != nil || len(out.Write) != 1 || out.Write[0].Snapshot == nil || out.Write[0].Snapshot.ID != second.ID {
		t.Errorf("%+v; want the log to begin behind the snapshot", out)
	}
}

// A voter takes a snapshot, and meanwhile the leader has written a newer one and forgotten what lies between. It offers that one at once.
func TestANewerSnapshotIsOfferedAtOnce(t *testing.T) {
	s := voting(t, 20)
	s.o.Kept = 1
	now, offered := time.Second, uint64(0)
	answer := func(m Message, kind pb.MessageType, set func(*pb.Message)) {
		r := &pb.Message{Type: kind.Enum(), From: m.To, To: m.From, Term: m.Term}
		set(r)
		s.Receive(Sender{}, r)
	}
	// turn lets a beat pass. Node 2 answers, but for snapshots.
	turn := func() {
		now += heartbeatInterval
		s.Tick(now, 0)
		for out := s.Output(); len(out.Send)+len(out.Write) > 0; out = s.Output() {
			for _, w := range out.Write {
				s.Persisted(w.Number)
			}
			for _, m := range out.Send {
				switch m.GetType() {
				case pb.MsgPreVote:
					answer(m, pb.MsgPreVoteResp, func(*pb.Message) {})
				case pb.MsgVote:
					answer(m, pb.MsgVoteResp, func(*pb.Message) {})
				case pb.MsgHeartbeat:
					answer(m, pb.MsgHeartbeatResp, func(*pb.Message) {})
				case pb.MsgApp:
					if m.GetTo() == raftID(2) { // it has nothing
						answer(m, pb.MsgAppResp, func(r *pb.Message) { r.Index, r.Reject, r.RejectHint = m.Index, ptr(true), ptr(uint64(0)) })
					}
				case pb.MsgSnap:
					offered = m.GetSnapshot().GetMetadata().GetIndex()
				}
			}
		}
	}
	s.Snapshotted(SnapshotPosition{SnapshotID{end: 11, epoch: 1}, 11})
	for range 5 {
		turn()
	}
	if offered != 11 {
		t.Fatalf("a snapshot of index %d was offered, want 11", offered)
	}
	s.Snapshotted(SnapshotPosition{SnapshotID{end: 21, epoch: 1}, 21})
	_, _, term := s.state()
	s.Receive(Sender{}, &pb.Message{Type: pb.MsgAppResp.Enum(), From: ptr(raftID(2)), To: ptr(raftID(1)), Term: ptr(term), Index: ptr(uint64(11))})
	for range 3 {
		turn()
	}
	if offered != 21 {
		t.Errorf("the newest snapshot that was offered is that of index %d, want 21", offered)
	}
}

// The disk that has replaced a voter's fetches the log and acknowledges it. It is no copy that the quorum can count on.
func TestOnlyTheDiskOfAVoterAnswersForIt(t *testing.T) {
	voters := VotersOf(Voter{ID: 1}, Voter{ID: 2, DirectoryID: kafka.DirectoryID{2}}, Voter{ID: 3})
	for disk, want := range map[kafka.DirectoryID]int{{2}: 2, {9}: 0} {
		s := voting(t, 1)
		s.voterSets[0].voters, s.hadLeader = voters, true
		s.Tick(time.Second, 0)
		s.Output()
		s.Receive(Sender{Node: 2, Directory: disk},
			&pb.Message{Type: pb.MsgPreVoteResp.Enum(), From: ptr(raftID(2)), To: ptr(raftID(1)), Term: ptr(uint64(2))})
		for _, w := range s.Output().Write {
			s.Persisted(w.Number)
		}
		if got := asked(s.Output().Send); got != want {
			t.Errorf("after an answer of the directory %s, %d voters are asked; want %d", disk, got, want)
		}
	}
}

// Two voters start on earlier copies of their disks. The third has more, and would refuse them as another history.
func TestACandidateThatHasJustStartedWaitsForTheOtherVoters(t *testing.T) {
	for name, c := range map[string]struct {
		grant        []int32
		from, before time.Duration
	}{
		"all agree":   {[]int32{2, 3}, 0, startWait},
		"one is away": {[]int32{2}, startWait, startWait + 3*time.Second},
	} {
		s, now := voting(t, 1), time.Duration(0)
		for voted := false; !voted && now < time.Minute; {
			now += 50 * time.Millisecond
			s.Tick(now, 0)
			for _, m := range s.Output().Send {
				if m.GetType() == pb.MsgPreVote && slices.Contains(c.grant, nodeOf(m.GetTo())) {
					s.Receive(Sender{}, &pb.Message{Type: pb.MsgPreVoteResp.Enum(), From: m.To, To: m.From, Term: m.Term})
				}
			}
			state, _, _ := s.state()
			voted = state == raft.StateCandidate
		}
		if now < c.from || now >= c.before {
			t.Errorf("%s: it asks for votes after %v", name, now)
		}
	}
}

// A voter campaigns because it does not hear this node. No lease may count from that.
func TestAVoterThatCampaignsDoesNotCountAsHeard(t *testing.T) {
	for kind, want := range map[pb.MessageType]time.Duration{
		pb.MsgPreVote: 0, pb.MsgVote: 0,
		pb.MsgVoteResp: time.Millisecond, pb.MsgHeartbeatResp: time.Millisecond, pb.MsgAppResp: time.Millisecond,
	} {
		s := voting(t, 0)
		s.Tick(time.Millisecond, 0)
		s.Receive(Sender{}, &pb.Message{Type: kind.Enum(), From: ptr(raftID(2)), To: ptr(raftID(1)), Term: ptr(uint64(1))})
		if got := s.peers[raftID(2)].heard; got != want {
			t.Errorf("%v: heard at %v, want %v", kind, got, want)
		}
	}
}
