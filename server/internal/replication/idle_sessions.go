package replication

import (
	"slices"
	"time"
)

// A leader does not read an idle partition for each request of an incremental fetch session (KIP-227), so it does not call Fetched
// for that partition either. But each request of the session implicitly repeats the follower's position. So the time of the session's
// last request counts as the time at which the follower last fetched and was caught up, which keeps the follower in the ISR.

// IdleSession represents a follower's fetch session during one period in which a partition is idle: the partition has nothing new for
// the follower, so the leader skips it when it handles the session's requests.
type IdleSession interface {
	// LastFetch returns the time of the session's last request within the period, and whether the partition is still idle. An append
	// ends the period.
	LastFetch() (at time.Duration, idle bool)
}

// RepeatsPosition reports whether a member of the ISR reports once more that it has the whole log, up to leaderEnd.
// LeaderState.Fetched would then update only the follower's timestamps.
func (l *LeaderState) RepeatsPosition(f FollowerPosition, leaderEnd int64) bool {
	p := l.follower(f.Node)
	return p != nil && p.position == f && p.leaderEndAtFetch == leaderEnd && f.Appended == leaderEnd && slices.Contains(l.isr, f.Node)
}

// MarkIdle makes the requests of a session count as fetches of the follower, until the next call of Fetched. It returns false, and
// marks nothing, if RepeatsPosition is false or the follower is idle already.
func (l *LeaderState) MarkIdle(f FollowerPosition, leaderEnd int64, s IdleSession) bool {
	if !l.RepeatsPosition(f, leaderEnd) || l.IsIdle(f.Node) {
		return false
	}
	l.follower(f.Node).session = s
	return true
}

// IsIdle reports whether the requests of a session still count as fetches of the follower (see MarkIdle).
func (l *LeaderState) IsIdle(node int32) bool {
	p := l.follower(node)
	return p != nil && p.refreshFromSession()
}

// refreshFromSession updates the follower's timestamps from its fetch session, and reports whether the follower is still idle.
func (p *followerState) refreshFromSession() bool {
	if p.session == nil {
		return false
	}
	at, idle := p.session.LastFetch()
	p.lastFetchAt, p.lastCaughtUpAt = max(p.lastFetchAt, at), max(p.lastCaughtUpAt, at)
	if !idle {
		p.session = nil
	}
	return idle
}

// Quiescent reports whether the periodic calls of ProposeISR and UpdateJoiningFollowers have nothing to do, as long as the sessions keep
// fetching. That is so when all followers in the ISR are idle, the other replicas have stopped fetching, and no proposal is pending.
func (l *LeaderState) Quiescent(now time.Duration, lags LagLimits) bool {
	for i := range l.followers {
		p := &l.followers[i]
		idle := p.refreshFromSession()
		in, heard := slices.Contains(l.isr, p.node), now-p.lastFetchAt <= lags.MaxSilence
		if in != heard || in && !idle || p.join.awaited {
			return false
		}
	}
	return l.pendingISR == nil && len(l.unconfirmedISR) == 0 && !l.recovering
}
