package metadata

import (
	"slices"
	"time"
)

// Lease says until when a broker may assume that it still leads what its image says it leads.
//
// The controller moves the leaderships of a silent broker when its session ends. So the response to a heartbeat grants a lease for the
// rest of that session, counted from when the heartbeat was sent: a response that was delayed, or read after a pause, grants less. The grant
// takes effect when the broker has applied the metadata that the controller had at that time.
//
// A Lease reads no clock and is not safe for concurrent use. The zero value has expired.
type Lease struct {
	until       time.Time
	applied     int64        // offset of the newest image that the broker acts on
	pending     []leaseGrant // wait for metadata, oldest first
	longestTerm time.Duration
}

type leaseGrant struct {
	until  time.Time
	offset int64
}

// Grant takes the response to a heartbeat: the lease lasts for a term from sent on, once the image contains offset.
func (l *Lease) Grant(sent time.Time, term time.Duration, offset int64) {
	l.pending = slices.DeleteFunc(l.pending, func(g leaseGrant) bool { return !g.until.After(sent) })
	l.pending = append(l.pending, leaseGrant{sent.Add(term), offset})
	l.longestTerm = max(l.longestTerm, term)
	l.Applied(l.applied)
}

// Applied reports the offset of the image that the broker acts on from now on.
func (l *Lease) Applied(offset int64) {
	l.applied = offset
	l.pending = slices.DeleteFunc(l.pending, func(g leaseGrant) bool {
		if g.offset <= offset && g.until.After(l.until) {
			l.until = g.until
		}
		return g.offset <= offset
	})
}

// EndBy shortens the lease, and the grants that wait for metadata, to end at t or earlier.
func (l *Lease) EndBy(t time.Time) {
	if l.until.After(t) {
		l.until = t
	}
	for i := range l.pending {
		if g := &l.pending[i]; g.until.After(t) {
			g.until = t
		}
	}
}

// Until returns the end of the lease.
func (l *Lease) Until() time.Time { return l.until }

// LongestTerm returns the longest term of any grant so far.
func (l *Lease) LongestTerm() time.Duration { return l.longestTerm }

// Granted reports whether the controller has granted a lease for now, whether or not the metadata has arrived.
func (l *Lease) Granted(now time.Time) bool {
	return now.Before(l.until) || slices.ContainsFunc(l.pending, func(g leaseGrant) bool { return now.Before(g.until) })
}

// minRenewal bounds the rate of heartbeats to a controller that has lost its majority, and grants ever shorter terms.
const minRenewal = 100 * time.Millisecond

// MaxRenewal bounds the time between two heartbeats, whatever the settings are. A leader can resign only to brokers that the controller
// has just heard, so a longer pause would leave a partition with a leader that no follower reaches.
const MaxRenewal = 3 * time.Second

// RenewAfter returns the time until the next heartbeat: the configured interval, but at most MaxRenewal and half of the term that was
// just granted. The interval is the broker's setting and the session the controller's, so neither node can refuse a pair that would fence
// the broker between any two heartbeats.
func RenewAfter(interval, term time.Duration) time.Duration {
	interval = min(interval, MaxRenewal)
	if term <= 0 {
		return interval
	}
	return min(interval, max(term/2, minRenewal))
}
