package controller

import (
	"time"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/quorum"
)

// quorumDescriber is a Proposer that has other voters, and reports when it heard from them.
type quorumDescriber interface{ Describe() quorum.Status }

var _ quorumDescriber = (*quorum.Node)(nil)

const (
	// longPause is how late the controller's loop must be before the voters may have elected another leader meanwhile.
	longPause = minLeaderSilence / 2
	// staleAfterPause is for how long after a pause the messages of other voters count as old: they waited in the sockets.
	staleAfterPause = 250 * time.Millisecond
)

// grantLease says in the response to a heartbeat for how long no controller will fence the broker for its silence (metadata.Lease). A
// controller that is cut off, or has just been paused, still answers heartbeats while its successor counts down the session. So the
// session counts from when a majority of the voters last followed this controller. The lock is held.
func (c *Controller) grantLease(request *wire.BrokerHeartbeatRequest, response *wire.BrokerHeartbeatResponse, now time.Time) {
	if response.ErrorCode != kafka.None {
		return
	}
	response.Leases = true
	if followed, ok := c.lastMajorityContact(now); ok && !response.IsFenced && !request.WantShutDown {
		response.LeaseMs = int32(max(0, c.sessionTimeout-now.Sub(followed)).Milliseconds())
	}
}

// lastMajorityContact returns when a majority of the voters last followed this controller; false when that is not known.
func (c *Controller) lastMajorityContact(now time.Time) (time.Time, bool) {
	q, ok := c.quorum.(quorumDescriber)
	if !ok {
		return now, true
	}
	status := q.Describe()
	if status.Leader != c.nodeID || status.Epoch != c.active.epoch {
		return now, false
	}
	if len(status.Voters) <= 1 {
		return now, true
	}
	silence, heard := quorum.MajoritySilence(status.Voters, now)
	if !heard {
		return now, false
	}
	followed := now.Add(-silence) // keeps the monotonic clock of now
	c.active.notePause(now)
	return followed, followed.After(c.active.resumedAt.Add(staleAfterPause))
}

// extendSessionsWithoutQuorum stops the sessions while no majority of the voters is heard. The fault is then most likely in this node's network. No
// fencing could be committed now, and afterwards it would hit every broker. late is what sessions.extendAfterPause has just added.
// The lock is held.
func (c *Controller) extendSessionsWithoutQuorum(now time.Time, late time.Duration) {
	l := c.active
	followed, _ := c.lastMajorityContact(now)
	if now.Sub(followed) < longPause {
		return
	}
	for _, s := range l.sessions {
		more := max(0, min(now.Sub(followed)-late, now.Sub(l.extendedUntil)-late, now.Sub(s.lastContact)))
		s.extension += more
		if !s.earlyDeadline.IsZero() {
			s.earlyDeadline = s.earlyDeadline.Add(more)
		}
	}
	l.extendedUntil = now
}

// notePause records that the process has just resumed, if the loop is overdue.
func (l *activeState) notePause(now time.Time) {
	if !l.wakeAt.IsZero() && now.Sub(l.wakeAt) >= longPause {
		l.resumedAt = now
	}
}
