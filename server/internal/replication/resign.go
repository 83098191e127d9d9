package replication

import (
	"slices"
	"time"
)

// If all followers fall silent while the controller still hears them, the fault is most likely the leader's. Shrinking the ISR would stop
// writes for as long as it lasts, so the leader resigns instead, provided that the followers reach min.insync.replicas without it.

// Resignation says how close a leader is to resigning.
type Resignation uint8

const (
	// NoResignation lets the ISR change as usual.
	NoResignation Resignation = iota
	// ResignationPending keeps the ISR from shrinking. Followers lose a leader at different moments, and after the first has left, too
	// few would remain to take over.
	ResignationPending
	// ResignationDue says that the followers have been silent for long enough.
	ResignationDue
)

// fencingMargin is the time for a broker to notice that a timeout has passed, and for the controller to fence it.
const fencingMargin = time.Second

// Resignation judges the silence of the followers in the ISR, and returns the successor. stall is how long a disk may hang before its
// broker asks to be fenced: the leader waits for that too, or it would hand the partition to a hung follower. unreachable reports whether a
// broker is unfenced and has not fetched any partition since a time.
func (l *LeaderState) Resignation(now time.Duration, lags LagLimits, stall time.Duration,
	unreachable func(node int32, since time.Duration) bool) (_ Resignation, successor int32) {
	if l.minISR < 2 || len(l.isr)-1 < l.minISR {
		return NoResignation, 0
	}
	since := now - lags.MaxSilence/2
	var lastFetch time.Duration
	for i := len(l.followers) - 1; i >= 0; i-- { // the first in the assignment succeeds
		p := &l.followers[i]
		if !slices.Contains(l.isr, p.node) {
			continue
		}
		p.refreshFromSession()
		if p.lastFetchAt >= since || p.position.DiskFull || !unreachable(p.node, since) {
			l.silenceNoticedAt = 0
			return NoResignation, 0
		}
		lastFetch = max(lastFetch, p.lastFetchAt)
		successor = p.node
	}
	if l.silenceNoticedAt <= lastFetch {
		l.silenceNoticedAt = now
	}
	// The second condition is for a leader whose own process was paused.
	if now-lastFetch < lags.MaxSilence+stall+fencingMargin || now-l.silenceNoticedAt < stall {
		return ResignationPending, successor
	}
	return ResignationDue, successor
}
