package controller

import (
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/planted"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// A leader resigns when no follower can reach it or when its disk is full: it passes the leadership to another ISR member, and also
// leaves the ISR. The former leader is then in neither the ISR nor the ELR, so it cannot be elected again. If the other ISR members
// are in fact down, the only running replica is then useless, and would truncate committed records if one of them returned with an
// older disk.
//
// That a broker is unfenced does not show that it runs: a new controller gives every broker a fresh session, and a session may be longer
// than the leader assumes. So a resignation needs a recent heartbeat from each remaining member.
//
// A missing heartbeat does not show that a broker is down either: it may still be looking for this controller, or this controller may
// have been paused. That case gets the retriable error REPLICA_NOT_AVAILABLE. After INELIGIBLE_REPLICA, the leader would shrink the ISR
// to itself, and could never resign again.

// maxHeartbeatAge is how long a heartbeat counts as evidence that its broker is running. It covers the longest interval between two
// heartbeats plus a slow round trip, and is shorter than the silence of the followers after which a leader resigns.
const maxHeartbeatAge = metadata.MaxHeartbeatInterval + 2*time.Second

// resign handles the resignation of a partition's leader. As in a failover, the successor comes from the current ISR. On success it
// returns the record together with the error NEW_LEADER_ELECTED.
func (v *view) resign(at kafka.TopicIDPartition, p *metadata.Partition, successor int32) ([]record, error) {
	c := v.newPartitionChange(at, p)
	c.isr, c.election, c.successor = without(slices.Clone(p.ISR), p.Leader), electSuccessor, successor
	if len(c.isr) < c.minISR || !slices.Contains(c.isr, successor) || !c.mayLead(successor) {
		return nil, kafka.IneligibleReplica
	}
	if slices.ContainsFunc(c.isr, func(id int32) bool { return !v.isRunning(id) }) {
		return nil, kafka.ReplicaNotAvailable
	}
	changed, _ := c.record()
	return []record{changed}, kafka.NewLeaderElected
}

// isRunning reports whether this controller has positive and recent evidence that a broker runs.
func (v *view) isRunning(id int32) bool {
	// trustsUnfenced is a deliberate bug that only builds with the tag "planted" have, to test that the simulator finds it.
	if planted.Enabled && v.trustsUnfenced {
		return true
	}
	s := v.sessions[id]
	return s != nil && v.now.Sub(s.runningAt) < maxHeartbeatAge
}

// noteRunning takes a heartbeat as evidence that its broker runs, unless it may have waited in a socket while this process was paused.
func (l *activeState) noteRunning(id int32, now time.Time) {
	l.notePause(now)
	if s := l.sessions[id]; s != nil && now.After(l.resumedAt.Add(staleAfterPause)) {
		s.runningAt = now
	}
}
