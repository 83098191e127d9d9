package quorum

import (
	"time"

	"go.etcd.io/raft/v3"
)

// Stats is the state of this node's member of the quorum, for metrics.
type Stats struct {
	// State is Kafka's name for the node's role: leader, follower, candidate, prospective, unattached or observer.
	State string
	// Leader and Vote are node ids, -1 for none.
	Leader, Epoch, Vote      int32
	HighWatermark, EndOffset int64
	Totals
}

// Totals are counters that cover the time since the node started.
type Totals struct {
	// Appended are the records that the node appended as the leader, Fetched those that it got from a leader.
	Appended, Fetched int64
	// Commits counts this node's proposals that were committed. CommitTime is the total time from their proposal
	// until they were applied.
	Commits    int64
	CommitTime time.Duration
}

// Stats returns the current metrics of the node.
func (n *Node) Stats() Stats {
	n.mu.Lock()
	defer n.mu.Unlock()
	status := n.step.raw.BasicStatus()
	s := Stats{
		Leader: nodeOf(status.Lead), Epoch: int32(status.HardState.GetTerm()), Vote: nodeOf(status.HardState.GetVote()),
		HighWatermark: n.highWatermark.Load(), EndOffset: n.step.End(), Totals: n.totals,
	}
	switch {
	case status.RaftState == raft.StateLeader:
		s.State = "leader"
	case !n.step.isVoter:
		s.State = "observer"
	case status.RaftState == raft.StateCandidate:
		s.State = "candidate"
	case status.RaftState == raft.StatePreCandidate:
		s.State = "prospective"
	case status.Lead == raft.None:
		s.State = "unattached"
	default:
		s.State = "follower"
	}
	return s
}

// countWrites adds the records in writes to Totals.Appended or Totals.Fetched. The caller holds n.mu.
func (n *Node) countWrites(writes []Write) {
	for _, w := range writes {
		for _, e := range w.Entries {
			if n.step.leads(e.Batch.LeaderEpoch()) {
				n.totals.Appended += int64(e.Batch.Count())
			} else {
				n.totals.Fetched += int64(e.Batch.Count())
			}
		}
	}
}
