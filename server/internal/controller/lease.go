package controller

import (
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/quorum"
)

// A lease is the controller's promise, in a heartbeat response, that no controller will fence the broker for missing heartbeats
// during a given time (metadata.Lease). While it lasts, the broker can assume that it has not been replaced as a partition leader.

// quorumDescriber is implemented by a Proposer that can report when it last heard from the other voters.
type quorumDescriber interface{ Describe() quorum.Status }

var _ quorumDescriber = (*quorum.Node)(nil)

const (
	// longPause is how long this controller must be paused or disconnected before the voters may have elected another leader.
	longPause = minLeaderSilence / 2
	// staleAfterPause is how long after a pause incoming messages count as stale, because they may have waited in the sockets.
	staleAfterPause = 250 * time.Millisecond
)

// grantLease sets the duration of the lease in a heartbeat response. A controller that is disconnected from the quorum, or has just
// been paused, still responds to heartbeats while its successor is already counting down the broker's session. So the lease is
// counted from the last contact with a majority of the voters, and not from now. The caller holds c.mu.
func (c *Controller) grantLease(request *wire.BrokerHeartbeatRequest, response *wire.BrokerHeartbeatResponse, now time.Time) {
	if response.ErrorCode != kafka.None {
		return
	}
	response.Leases = true
	if majorityContact, ok := c.lastMajorityContact(now); ok && !response.IsFenced && !request.WantShutDown {
		response.LeaseMs = int32(max(0, c.sessionTimeout-now.Sub(majorityContact)).Milliseconds())
	}
}

// lastMajorityContact returns when a majority of the voters was last known to follow this controller as the quorum's leader. It
// returns false if that time is unknown, or is unreliable because the process has just been paused.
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

// extendSessionsWithoutQuorum keeps the brokers' sessions from expiring while this controller has no contact with a majority of the
// voters. The cause is then most likely this node's own network. No fencing could be committed during the outage, and afterwards
// every broker would be fenced at once. pauseExtension is the time that sessions.extendAfterPause has just added to the sessions for
// a pause of this process, which must not count twice. The caller holds c.mu.
func (c *Controller) extendSessionsWithoutQuorum(now time.Time, pauseExtension time.Duration) {
	l := c.active
	majorityContact, _ := c.lastMajorityContact(now)
	if now.Sub(majorityContact) < longPause {
		return
	}
	for _, s := range l.sessions {
		more := max(0, min(now.Sub(majorityContact)-pauseExtension, now.Sub(l.extendedUntil)-pauseExtension, now.Sub(s.lastContact)))
		s.extension += more
		if !s.earlyDeadline.IsZero() {
			s.earlyDeadline = s.earlyDeadline.Add(more)
		}
	}
	l.extendedUntil = now
}

// notePause records that the process has just resumed from a pause, if the controller's loop is overdue by at least longPause.
func (l *activeState) notePause(now time.Time) {
	if !l.wakeAt.IsZero() && now.Sub(l.wakeAt) >= longPause {
		l.resumedAt = now
	}
}
