package replication

import (
	"slices"
	"time"
)

// A leader does not read an idle partition for each fetch. Every request of the follower's session still repeats its position, so the
// follower inherits the time of that request.

// Session is a follower's fetch session, during one period in which a partition is idle in it.
type Session interface {
	// LastFetch returns the time of the last request within the period, and whether the period lasts. An append ends it.
	LastFetch() (at time.Duration, idle bool)
}

// Repeats reports whether Fetched would change only the times: a member of the ISR reports again that it has the whole log.
func (l *Lead) Repeats(f Position, end int64) bool {
	p := l.of(f.Node)
	return p != nil && p.position == f && p.end == end && f.Appended == end && slices.Contains(l.isr, f.Node)
}

// Idle lets a follower inherit the times of a session, until the next Fetched. It returns false unless the position Repeats.
func (l *Lead) Idle(f Position, end int64, s Session) bool {
	if !l.Repeats(f, end) || l.IsIdle(f.Node) {
		return false
	}
	l.of(f.Node).session = s
	return true
}

// IsIdle reports whether a follower still inherits the times of a session.
func (l *Lead) IsIdle(node int32) bool {
	p := l.of(node)
	return p != nil && p.inherit()
}

// inherit updates the follower's times from its session, and reports whether it is still idle.
func (p *followerState) inherit() bool {
	if p.session == nil {
		return false
	}
	at, idle := p.session.LastFetch()
	p.fetched, p.caughtUp = max(p.fetched, at), max(p.caughtUp, at)
	if !idle {
		p.session = nil
	}
	return idle
}

// Settled reports whether time alone gives Propose and AwaitJoins nothing to do, as long as the sessions keep fetching. That is so when
// the members of the ISR are idle, the other replicas are silent, and no proposal is open.
func (l *Lead) Settled(now time.Duration, lags Lags) bool {
	for i := range l.others {
		p := &l.others[i]
		idle := p.inherit()
		in, heard := slices.Contains(l.isr, p.node), now-p.fetched <= lags.Silent
		if in != heard || in && !idle || p.chase.awaited {
			return false
		}
	}
	return l.asked == nil && len(l.doubted) == 0 && !l.recovering
}
