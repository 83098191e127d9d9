package quorum

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/millrace-io/millrace/internal/kafka"
)

// message returns a Raft message to node 1.
func message(kind pb.MessageType, from int32, term uint64) Message {
	return &pb.Message{Type: &kind, From: ptr(raftID(from)), To: ptr(raftID(1)), Term: &term}
}

// appendAfter returns node 2's message with entries that follow one of lastEpoch. It commits nothing.
func appendAfter(lastEpoch, term uint64, entries ...Entry) Message {
	m := message(pb.MsgApp, 2, term)
	m.Index, m.LogTerm = ptr(entries[0].Index-1), &lastEpoch
	for _, e := range entries {
		m.Entries = append(m.Entries, &pb.Entry{Index: &e.Index, Term: ptr(uint64(e.Batch.LeaderEpoch())), Data: e.Batch})
	}
	return m
}

// offerOf returns node 2's offer of a snapshot in term 2.
func offerOf(p SnapshotPosition) Message {
	m := message(pb.MsgSnap, 2, 2)
	m.Snapshot = &pb.Snapshot{Data: p.ID.data(), Metadata: &pb.SnapshotMetadata{Index: &p.Index, Term: ptr(uint64(p.ID.epoch))}}
	return m
}

// A peerScript plays the other voters: it returns the response to a message of node 1, or nil.
type peerScript func(Message) Message

// agreeing makes some nodes grant each vote and acknowledge each entry.
func agreeing(nodes ...int32) peerScript {
	responses := map[pb.MessageType]pb.MessageType{
		pb.MsgPreVote: pb.MsgPreVoteResp, pb.MsgVote: pb.MsgVoteResp, pb.MsgApp: pb.MsgAppResp, pb.MsgHeartbeat: pb.MsgHeartbeatResp,
	}
	return func(m Message) Message {
		kind, isRequest := responses[m.GetType()]
		if !isRequest || !slices.Contains(nodes, nodeOf(m.GetTo())) {
			return nil
		}
		response := message(kind, nodeOf(m.GetTo()), m.GetTerm())
		response.Index = ptr(m.GetIndex() + uint64(len(m.GetEntries())))
		return response
	}
}

// dropping loses the messages of one kind to some nodes.
func (script peerScript) dropping(kind pb.MessageType, nodes ...int32) peerScript {
	return func(m Message) Message {
		if m.GetType() == kind && slices.Contains(nodes, nodeOf(m.GetTo())) {
			return nil
		}
		return script(m)
	}
}

// editing changes the responses of one kind.
func (script peerScript) editing(kind pb.MessageType, edit func(response Message)) peerScript {
	return func(m Message) Message {
		response := script(m)
		if response.GetType() == kind {
			edit(response)
		}
		return response
	}
}

// logOf returns a log in epoch 1, of which so many entries are committed.
func logOf(committed int, entries ...Entry) RecoveredState {
	found := RecoveredState{Vote: Vote{1, kafka.NoNode}, Snapshot: snapshotAt(0, 0), Entries: entries, End: int64(len(entries))}
	if committed > 0 {
		found.Applied = entries[committed-1]
	}
	return found
}

// rig drives the Step of node 1, whose configuration names the voters 1, 2 and 3.
type rig struct {
	*Step
	t   *testing.T
	log *logbook

	peers     peerScript
	sender    Sender
	diskHangs bool

	sent    map[pb.MessageType][]int32 // the receivers
	written []Write
}

func newRig(t *testing.T, found RecoveredState) *rig {
	t.Helper()
	log := &logbook{}
	s, err := NewStep(StepOptions{NodeID: 1, Static: voterSet(1, 2, 3), Rand: rand.New(rand.NewPCG(1, 1)), Log: log.logger()}, found)
	check(t, err)
	return &rig{Step: s, t: t, log: log, peers: agreeing(), sent: map[pb.MessageType][]int32{}}
}

// leaderRig leads epoch 2, and has committed the offsets 0 and 1.
func leaderRig(t *testing.T) *rig {
	t.Helper()
	r := newRig(t, logOf(1, dataAt(0, 1)))
	r.peers = agreeing(2, 3)
	r.pass(time.Second)
	expect(t, "leader", r.leader, Leadership{1, 2})
	expect(t, "committed", r.committed, 2)
	return r
}

// followerRig follows node 2 in epoch 2. It has the offsets 0 to 3 of epoch 1, and has committed the first two.
func followerRig(t *testing.T) *rig {
	t.Helper()
	r := newRig(t, logOf(2, dataBetween(0, 4, 1)...))
	r.receive(message(pb.MsgHeartbeat, 2, 2))
	expect(t, "leader", r.leader, Leadership{2, 2})
	return r
}

// settle acts on the step's output until there is none.
func (r *rig) settle() {
	for range 100 {
		if !r.diskHangs && len(r.writes) > 0 {
			r.Persisted(r.writeNumber)
		}
		out := r.Output()
		if len(out.Write)+len(out.Send)+len(out.Commit) == 0 {
			return
		}
		r.written = append(r.written, out.Write...)
		r.Applied(r.committed)
		for _, m := range out.Send {
			r.sent[m.GetType()] = append(r.sent[m.GetType()], nodeOf(m.GetTo()))
			if response := r.peers(m); response != nil {
				r.Receive(r.sender, response)
			}
		}
	}
	r.t.Fatal("the step does not come to rest")
}

func (r *rig) receive(m Message) {
	r.Receive(r.sender, m)
	r.settle()
}

func (r *rig) pass(d time.Duration) { r.until(d, func() bool { return false }) }

// until lets time pass until a condition holds, at most the limit, and returns how long that took.
func (r *rig) until(limit time.Duration, done func() bool) time.Duration {
	began := r.now
	for r.settle(); r.now-began < limit && !done(); r.settle() {
		r.Tick(r.now+heartbeatInterval/2, 5000)
	}
	return r.now - began
}

func (r *rig) isLeader() bool { return r.leader.Node == 1 }
