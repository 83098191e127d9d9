package quorum

import (
	"fmt"
	"math"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/kafka"
)

// Raft takes two logs for equal when they have the same term at an index. That holds within one history, where no voter forgets. But
// two clusters can have one cluster id, and voters that start on copies of their disks use terms a second time. Three checks keep such
// histories apart:
//
//   - The id of the history, which the state machine holds. Nodes with different ids ignore each other. A node that has none is new, or
//     of an earlier release.
//   - The timestamp of the batch that a message refers to. It shows where two logs with one id have forked, as long as the sender
//     still has that batch. It travels in the field Vote, which Raft leaves unused between nodes.
//   - The first batches of the epochs, which a snapshot lists in place of the batches that are gone (epoch_starts.go).
//
// None says which history is the right one. So each node keeps what it has, and says why it does not follow.

// batchMark identifies a batch.
type batchMark struct {
	index, term uint64
	end         int64 // the offset after it; 0 if unknown
	timestamp   int64 // 0 if unknown
}

func markOf(index uint64, b record.Batch) batchMark {
	return batchMark{index, uint64(b.LeaderEpoch()), b.NextOffset(), b.MaxTimestamp()}
}

func snapshotMark(p SnapshotPosition, head SnapshotHead) batchMark {
	return batchMark{p.Index, uint64(max(p.ID.epoch, 0)), p.ID.end, head.Timestamp}
}

// differ reports whether two values are both known, and not the same.
func differ[T comparable](a, b T) bool {
	var unknown T
	return a != unknown && b != unknown && a != b
}

// SetHistory gives the id of the history that the state machine has; zero for none.
func (s *Step) SetHistory(id kafka.UUID) { s.history = id }

// markAt returns the batch of an index, durable or not; false if the log ends before it or has forgotten it.
func (s *Step) markAt(index uint64) (batchMark, bool) {
	if index == s.base.index {
		return s.base, true
	}
	for i := len(s.writes) - 1; i >= 0; i-- {
		m := s.writes[i].m
		entries := m.GetEntries()
		if len(entries) > 0 && index >= entries[0].GetIndex() {
			if at := index - entries[0].GetIndex(); at < uint64(len(entries)) {
				return markOf(index, entries[at].GetData()), true
			}
			return batchMark{}, false
		}
		if !raft.IsEmptySnap(m.GetSnapshot()) {
			return batchMark{}, false
		}
	}
	if last, _ := s.memory.LastIndex(); index > last {
		return batchMark{}, false
	}
	entries, err := s.memory.Entries(index, index+1, math.MaxUint64)
	if err != nil || len(entries) != 1 {
		return batchMark{}, false
	}
	return markOf(index, entries[0].GetData()), true
}

// attachTimestamp gives a message the timestamp of the batch that it refers to.
func (s *Step) attachTimestamp(m Message) {
	index := m.GetIndex()
	switch m.GetType() {
	case pb.MsgApp, pb.MsgAppResp:
	case pb.MsgHeartbeat:
		index = m.GetCommit()
	case pb.MsgSnap:
		index = m.GetSnapshot().GetMetadata().GetIndex()
	default:
		return
	}
	mine, known := s.markAt(index)
	switch {
	case !known && m.GetType() == pb.MsgHeartbeat:
		m.Commit = ptr(uint64(0)) // the voter could not check it, and needs a snapshot anyway
	case known && (m.GetType() != pb.MsgApp || mine.term == m.GetLogTerm()): // else the next leader has replaced the batch
		m.Vote = ptr(uint64(mine.timestamp))
	}
}

func attachedTimestamp(m Message) int64 { return int64(m.GetVote()) }

// contradicts reports whether a batch in the log of a current leader shows that its history is not this node's.
func (s *Step) contradicts(theirs batchMark, commit uint64) bool {
	mine, known := s.markAt(theirs.index)
	switch {
	case known && mine.term == theirs.term:
		return differ(mine.timestamp, theirs.timestamp) || differ(mine.end, theirs.end)
	case known && theirs.index <= commit:
		return true
	case theirs.index < s.lastCommitted.index: // terms never fall along a log
		return theirs.term > s.lastCommitted.term
	}
	return theirs.term < s.lastCommitted.term
}

// divergesFrom reports whether a leader's message contradicts this log.
func (s *Step) divergesFrom(m Message) bool {
	commit := s.raw.BasicStatus().HardState.GetCommit()
	switch m.GetType() {
	case pb.MsgHeartbeat:
		return m.GetCommit() <= commit && s.hasOtherBatch(m.GetCommit(), m)
	case pb.MsgSnap:
		id, _ := parseSnapshotData(m.GetSnapshot().GetData())
		at := m.GetSnapshot().GetMetadata()
		return s.contradicts(batchMark{at.GetIndex(), at.GetTerm(), id.end, attachedTimestamp(m)}, commit)
	case pb.MsgApp:
		before := batchMark{index: m.GetIndex(), term: m.GetLogTerm(), timestamp: attachedTimestamp(m)}
		for i, e := range m.GetEntries() {
			if i == 0 {
				before.end = record.Batch(e.GetData()).BaseOffset()
			}
			if s.contradicts(markOf(e.GetIndex(), e.GetData()), commit) {
				return true
			}
		}
		return s.contradicts(before, commit)
	}
	return false
}

// hasOtherBatch reports whether this log has another batch at an index than the sender of a message has.
func (s *Step) hasOtherBatch(index uint64, m Message) bool {
	mine, known := s.markAt(index)
	return known && differ(mine.timestamp, attachedTimestamp(m))
}

// fromLeader reports whether only a leader sends such a message.
func fromLeader(m Message) bool {
	t := m.GetType()
	return t == pb.MsgApp || t == pb.MsgHeartbeat || t == pb.MsgSnap || t == pb.MsgTimeoutNow
}

// fromOtherHistory reports whether a message comes from another history.
func (s *Step) fromOtherHistory(sender Sender, m Message) bool {
	from := Leadership{nodeOf(m.GetFrom()), int32(m.GetTerm())}
	switch {
	case differ(s.history, sender.History) && !s.o.PlantedBugs.has(IgnoresHistories):
		s.noteObstacle(otherHistoryError(from.Node, sender.History, s.history).Error())
		return true
	case s.o.PlantedBugs.has(IgnoresForks):
		return false
	}
	state, _, term := s.state()
	if m.GetType() == pb.MsgAppResp && !m.GetReject() && state == raft.StateLeader && m.GetTerm() == term {
		// Raft acknowledges all that is committed here when a leader sends less, and compares nothing.
		_, known := s.markAt(m.GetIndex())
		return !known && m.GetIndex() > s.base.index || s.hasOtherBatch(m.GetIndex(), m)
	}
	if !fromLeader(m) {
		return false
	}
	if from != s.refused && (m.GetTerm() < term || !s.divergesFrom(m)) {
		return false
	}
	s.refuseLeader(m)
	return true
}

// refuseLeader stops following the leader that has sent a message.
func (s *Step) refuseLeader(m Message) {
	s.refused = Leadership{nodeOf(m.GetFrom()), int32(m.GetTerm())}
	if _, leader, _ := s.state(); leader == m.GetFrom() {
		s.forgetLeader()
	}
	s.noteObstacle(forkError(s.refused.Node).Error())
}

// historyError says that another node's metadata is not a later state of this node's.
type historyError struct{ error }

func otherHistoryError(node int32, theirs, mine kafka.UUID) error {
	return historyError{fmt.Errorf("%s belongs to another cluster with the same cluster id: its metadata has the history %s, and this "+
		"node's has %s. This node keeps its data, and does not join that cluster. Check the addresses of the controllers, and which "+
		"disks the nodes have", nameOf(node), theirs, mine)}
}

func forkError(node int32) error {
	return historyError{fmt.Errorf("%s leads with metadata that does not continue this node's: controllers have started on empty disks "+
		"or earlier copies, or it is another cluster. This node keeps its data, and does not follow. Stop the nodes, and choose one "+
		"history: see \"Two histories\" in docs/operate/cluster.md", nameOf(node))}
}

func nameOf(node int32) string {
	if node < 0 {
		return "a node of controller.quorum.bootstrap.servers"
	}
	return fmt.Sprintf("node %d", node)
}

// maxObstacles bounds the obstacles that a node remembers having logged.
const maxObstacles = 64

// noteObstacle notes a reason why this node may stay without a leader, and logs it once.
func (s *Step) noteObstacle(why string) {
	s.obstacle = why
	if s.logged[why] {
		return
	}
	if s.logged == nil || len(s.logged) >= maxObstacles {
		s.logged = make(map[string]bool)
	}
	s.logged[why] = true
	s.o.Log.Warn(why)
}

// Obstacle says why this node has no leader, or returns "" if it has one or only waits for a majority.
func (s *Step) Obstacle() string {
	if _, leader, _ := s.state(); leader != raft.None {
		return ""
	}
	return s.obstacle
}
