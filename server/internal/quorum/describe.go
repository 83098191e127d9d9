package quorum

import (
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
)

// Replica is a voter or observer as DescribeQuorum shows it.
type Replica struct {
	ID          int32
	DirectoryID kafka.DirectoryID
	EndOffset   int64
	// LastFetchMs and LastCaughtUpMs are Unix times in milliseconds, or -1 if unknown. A leader reports the current time for itself.
	LastFetchMs, LastCaughtUpMs int64
}

// Status is what DescribeQuorum shows.
type Status struct {
	Leader, Epoch     int32
	HighWatermark     int64
	KRaftVersion      int16
	Voters, Observers []Replica
}

// caughtUpMs returns when this node was last known to be up to date. That is now if it has a leader, the time at which it lost its
// leader otherwise, and -1 if it never had one. The caller holds n.mu.
func (n *Node) caughtUpMs(now time.Time) int64 {
	switch {
	case n.leader.Node != kafka.NoNode:
		return now.UnixMilli()
	case n.leaderLostAt.IsZero():
		return -1
	}
	return n.leaderLostAt.UnixMilli()
}

// Describe returns the state of the quorum. Only the leader knows the progress of the other nodes.
func (n *Node) Describe() Status {
	n.mu.Lock()
	defer n.mu.Unlock()
	now := time.Now()
	s := Status{Leader: n.leader.Node, Epoch: n.leader.Epoch, HighWatermark: n.highWatermark.Load(), KRaftVersion: n.KRaftVersion()}
	s.Voters = n.describeVoters(now)
	if n.accepting {
		s.Observers = n.describeObservers(now)
	}
	return s
}

// Following returns the leader that this voter follows, and whether that leader's Raft messages reach this node. If
// they do not, this node only fetches what the others have committed. leader is NoNode if there is none, or if this
// node is the leader or an observer.
func (n *Node) Following() (leader int32, reached bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.step.isVoter || n.leader.Node == n.o.NodeID || n.leader.Node == kafka.NoNode {
		return kafka.NoNode, false
	}
	return n.leader.Node, n.step.reachedBy == raftID(n.leader.Node)
}

// describeVoters returns what this node knows of the voters. The caller holds n.mu.
func (n *Node) describeVoters(now time.Time) (all []Replica) {
	stamp := func(at time.Duration) int64 {
		if at == 0 {
			return -1
		}
		return now.Add(at - n.now()).UnixMilli()
	}
	for _, v := range n.step.Voters() {
		r := Replica{ID: v.ID, DirectoryID: v.DirectoryID, EndOffset: v.End, LastFetchMs: stamp(v.Heard), LastCaughtUpMs: stamp(v.CaughtUp)}
		if v.ID == n.o.NodeID {
			r.LastFetchMs, r.LastCaughtUpMs = now.UnixMilli(), n.caughtUpMs(now)
		}
		all = append(all, r)
	}
	return all
}

// MajoritySilence returns how long ago a leader last heard from a majority of its voters. It returns 0 and false if it never has.
func MajoritySilence(voters []Replica, now time.Time) (time.Duration, bool) {
	if len(voters) <= 1 {
		return 0, true
	}
	var heard []int64
	for _, v := range voters {
		heard = append(heard, v.LastFetchMs)
	}
	slices.Sort(heard)
	last := heard[(len(heard)-1)/2] // a majority was heard then or later
	if last < 0 {
		return 0, false
	}
	return time.Duration(max(0, now.UnixMilli()-last)) * time.Millisecond, true
}
