package metadata

import (
	"slices"
	"time"
)

// Lease says until when a broker may assume that it is still the leader of the partitions that its metadata image assigns to it.
//
// The controller moves the leaderships of a broker that sends no heartbeats when the broker's session expires. So the response to a
// heartbeat grants a lease for the rest of that session. The lease counts from when the heartbeat was sent, so a response that was
// delayed, or read after a pause, grants less time. A grant takes effect once the broker has applied the metadata that the
// controller had when it responded. The controller may act before the session expires, for example when the connection closes, so
// the broker shortens the lease in those cases (EndBy).
//
// A Lease reads no clock and is not safe for concurrent use. The zero value has expired.
type Lease struct {
	until       time.Time
	applied     int64        // offset of the newest image that the broker acts on
	pending     []leaseGrant // the grants that wait for metadata, oldest first
	longestTerm time.Duration
}

// leaseGrant is a lease that takes effect once the broker has applied the metadata up to offset.
type leaseGrant struct {
	until  time.Time
	offset int64
}

// Grant records the response to a heartbeat that was sent at sentAt. The lease lasts for the given duration from then, and takes
// effect once the broker's metadata image contains offset.
func (l *Lease) Grant(sentAt time.Time, duration time.Duration, offset int64) {
	l.pending = slices.DeleteFunc(l.pending, func(g leaseGrant) bool { return !g.until.After(sentAt) })
	l.pending = append(l.pending, leaseGrant{sentAt.Add(duration), offset})
	l.longestTerm = max(l.longestTerm, duration)
	l.Applied(l.applied)
}

// Applied records the offset of the image that the broker acts on from now on, and activates the grants that were waiting for it.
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

// Until returns the end of the lease, without the grants that still wait for metadata.
func (l *Lease) Until() time.Time { return l.until }

// LongestTerm returns the longest duration of any lease that was granted so far.
func (l *Lease) LongestTerm() time.Duration { return l.longestTerm }

// Granted reports whether the controller has granted a lease that covers now, even if the grant still waits for metadata.
func (l *Lease) Granted(now time.Time) bool {
	return now.Before(l.until) || slices.ContainsFunc(l.pending, func(g leaseGrant) bool { return now.Before(g.until) })
}

// minHeartbeatInterval is the shortest interval between heartbeats that a short lease can cause. A controller that has lost its
// majority grants ever shorter leases, and would otherwise receive heartbeats at an ever higher rate.
const minHeartbeatInterval = 100 * time.Millisecond

// MaxHeartbeatInterval bounds the time between two heartbeats, whatever the settings are. A partition leader that no follower can
// reach gives up its leadership, but only to brokers from which the controller has just received a heartbeat. With a longer
// interval, the partition would keep its unreachable leader.
const MaxHeartbeatInterval = 3 * time.Second

// RenewAfter returns the time until the next heartbeat: the configured interval, but at most MaxHeartbeatInterval and half of the lease
// that was just granted. The interval is a setting of the broker, and the session timeout is a setting of the controller. So neither
// node can reject a combination with which the session would expire between any two heartbeats, and the broker adapts its interval
// instead.
func RenewAfter(interval, leaseDuration time.Duration) time.Duration {
	interval = min(interval, MaxHeartbeatInterval)
	if leaseDuration <= 0 {
		return interval
	}
	return min(interval, max(leaseDuration/2, minHeartbeatInterval))
}
