package quorum

import (
	"fmt"
	"math"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
)

// Raft assumes that two logs are equal if they have the same term at an index. That holds within one history, which means the
// metadata log of one cluster as long as no voter loses what it has stored. But two clusters can have the same cluster id, and
// voters that start on older copies of their disks reuse terms. Three checks keep such histories apart:
//
//   - The history id, a UUID that the state machine holds. Nodes with different ids ignore each other. A node without an id is new,
//     or runs an earlier release.
//   - The timestamp of the batch that a message refers to. It shows where two logs with the same history id have diverged, as long
//     as the sender still has that batch. It is sent in the message field Vote, which Raft does not use between nodes.
//   - The first batches of the recent epochs, which a snapshot lists in place of the batches that were deleted (epoch_starts.go).
//
// No check can tell which history is the right one. So each node keeps its data, and logs why it does not follow the leader.

// batchMark identifies a batch more strictly than Raft does, by its end offset and timestamp in addition to its index and term.
type batchMark struct {
	index, term uint64
	end         int64 // the offset after the batch; 0 if unknown
	timestamp   int64 // 0 if unknown
}

func markOf(index uint64, b record.Batch) batchMark {
	return batchMark{index, uint64(b.LeaderEpoch()), b.NextOffset(), b.MaxTimestamp()}
}

func snapshotMark(p SnapshotPosition, head SnapshotHead) batchMark {
	return batchMark{p.Index, uint64(max(p.ID.epoch, 0)), p.ID.end, head.Timestamp}
}

// differ reports whether two values are both known (not zero) and are different.
func differ[T comparable](a, b T) bool {
	var unknown T
	return a != unknown && b != unknown && a != b
}

// SetHistory tells the Step the history id in the state machine, or zero if it has none. The id distinguishes clusters that have the
// same cluster id.
func (s *Step) SetHistory(id kafka.UUID) { s.history = id }

// markAt returns the batchMark of the batch at a Raft index, whether that batch is durable or not. It returns false if the log ends
// before the index, or if the batch is no longer in memory.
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

// attachTimestamp adds to an outgoing message the timestamp of the batch that it refers to, so that the receiver can
// detect a divergence.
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
		m.Commit = ptr(uint64(0)) // the voter could not verify this commit index, and needs a snapshot anyway
	case known && (m.GetType() != pb.MsgApp || mine.term == m.GetLogTerm()): // otherwise a later leader has replaced the batch
		m.Vote = ptr(uint64(mine.timestamp))
	}
}

func attachedTimestamp(m Message) int64 { return int64(m.GetVote()) }

// contradicts reports whether a batch in the log of a current leader proves that the leader has a different history than this node.
// commit is this node's commit index.
func (s *Step) contradicts(theirs batchMark, commit uint64) bool {
	mine, known := s.markAt(theirs.index)
	switch {
	case known && mine.term == theirs.term:
		return differ(mine.timestamp, theirs.timestamp) || differ(mine.end, theirs.end)
	case known && theirs.index <= commit:
		return true
	case theirs.index < s.lastCommitted.index: // terms never decrease along a log
		return theirs.term > s.lastCommitted.term
	}
	return theirs.term < s.lastCommitted.term
}

// divergesFrom reports whether a leader's message refers to a batch that contradicts this node's log.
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

// hasOtherBatch reports whether this log's batch at an index has a different timestamp than the sender attached to the message.
func (s *Step) hasOtherBatch(index uint64, m Message) bool {
	mine, known := s.markAt(index)
	return known && differ(mine.timestamp, attachedTimestamp(m))
}

// fromLeader reports whether a message has a type that only a leader sends.
func fromLeader(m Message) bool {
	t := m.GetType()
	return t == pb.MsgApp || t == pb.MsgHeartbeat || t == pb.MsgSnap || t == pb.MsgTimeoutNow
}

// fromOtherHistory reports whether a message must be ignored because its sender has a different history: it belongs to another
// cluster, or its log diverges from this node's. If the sender is a leader whose log diverges, this node also stops following it.
func (s *Step) fromOtherHistory(sender Sender, m Message) bool {
	from := Leadership{nodeOf(m.GetFrom()), int32(m.GetTerm())}
	switch {
	case differ(s.history, sender.History) && !s.o.PlantedBugs.has(IgnoresHistories):
		// Verdict: harmless.
		s.noteObstacle(otherHistoryError(from.Node, sender.History, s.history).Error())
		return true
	case s.o.PlantedBugs.has(IgnoresForks):
		return false
	}
	state, _, term := s.state()
	if m.GetType() == pb.MsgAppResp && !m.GetReject() && state == raft.StateLeader && m.GetTerm() == term {
		// If a leader sends entries below a follower's commit index, Raft acknowledges that commit index without comparing
		// anything. So the leader has to verify the acknowledged batch itself.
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

// refuseLeader stops following the leader that sent m, and remembers it, so that its further messages in this term are ignored.
func (s *Step) refuseLeader(m Message) {
	s.refused = Leadership{nodeOf(m.GetFrom()), int32(m.GetTerm())}
	if _, leader, _ := s.state(); leader == m.GetFrom() {
		s.forgetLeader()
	}
	// Verdict: harmless.
	s.noteObstacle(forkError(s.refused.Node).Error())
}

// historyError reports that another node's metadata is not a continuation of this node's.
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

// maxObstacles limits the set of already logged reasons that noteObstacle keeps.
const maxObstacles = 64

// noteObstacle records a reason why this node may remain without a leader, for Obstacle. It logs each distinct reason once.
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
