package replication

import (
	"slices"
	"time"
)

// A leader does not read an idle partition for each fetch. Every request of the follower's session still repeats its position, so the
// follower inherits the time of that request.

// IdleSession is a follower's fetch session, during one period in which a partition is idle in it.
type IdleSession interface {
	// LastFetch returns the time of the last request within the period, and whether the period lasts. An append ends it.
	LastFetch() (at time.Duration, idle bool)
}

// RepeatsPosition reports whether Fetched would change only the times: a member of the ISR reports again that it has the whole log.
func (l *LeaderState) RepeatsPosition(f FollowerPosition, end int64) bool {
	p := l.follower(f.Node)
	return p != nil && p.position == f && p.leaderEndAtFetch == end && f.Appended == end && slices.Contains(l.isr, f.Node)
}

// MarkIdle lets a follower inherit the times of a session, until the next Fetched. It returns false unless the position RepeatsPosition.
func (l *LeaderState) MarkIdle(f FollowerPosition, end int64, s IdleSession) bool {
	if !l.RepeatsPosition(f, end) || l.IsIdle(f.Node) {
		return false
	}
	l.follower(f.Node).session = s
	return true
}

// IsIdle reports whether a follower still inherits the times of a session.
func (l *LeaderState) IsIdle(node int32) bool {
	p := l.follower(node)
	return p != nil && p.refreshFromSession()
}

// refreshFromSession updates the follower's times from its session, and reports whether it is still idle.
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

// Quiescent reports whether time alone gives ProposeISR and AwaitJoins nothing to do, as long as the sessions keep fetching. That is so when
// the members of the ISR are idle, the other replicas are silent, and no proposal is open.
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
