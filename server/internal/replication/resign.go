package replication

import (
	"slices"
	"time"
)

// If all followers stop fetching while the controller still receives their heartbeats, the failure is most likely on the leader's
// side. Shrinking the ISR would block writes for as long as the failure lasts. So the leader resigns instead, provided that
// min.insync.replicas is at least 2, and that the followers in the ISR reach it without the leader.

// Resignation says how close a leader is to resigning.
type Resignation uint8

const (
	// NoResignation lets the ISR change as usual.
	NoResignation Resignation = iota
	// ResignationPending keeps the ISR from shrinking. The followers stop fetching at different moments. If the leader removed the
	// first of them from the ISR, too few would remain to take over.
	ResignationPending
	// ResignationDue says that the followers have not fetched for so long that the leader should resign now.
	ResignationDue
)

// fencingMargin is the time for a broker to notice that a timeout has passed, and for the controller to fence it.
const fencingMargin = time.Second

// Resignation decides whether the leader resigns because no follower in the ISR fetches, and returns the successor.
//
// stall is how long a disk may hang before its broker requests to be fenced. The leader waits for that time too, or it
// could hand the partition to a follower that hangs. unreachable reports whether a broker is unfenced and has not fetched
// any partition since a time.
func (l *LeaderState) Resignation(now time.Duration, lags LagLimits, stall time.Duration,
	unreachable func(node int32, since time.Duration) bool) (_ Resignation, successor int32) {
	if l.minISR < 2 || len(l.isr)-1 < l.minISR {
		return NoResignation, 0
	}
	since := now - lags.MaxSilence/2
	var lastFetch time.Duration
	for i := len(l.followers) - 1; i >= 0; i-- { // backwards, so that the first in the assignment becomes the successor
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
	// The second condition makes a leader wait whose own process was paused, and which has only just noticed that no fetches arrive.
	if now-lastFetch < lags.MaxSilence+stall+fencingMargin || now-l.silenceNoticedAt < stall {
		return ResignationPending, successor
	}
	return ResignationDue, successor
}
