package replication

import (
	"slices"
	"time"
)

// If all followers stop fetching while the controller still receives their heartbeats, the failure is most likely on the leader's
// side. Shrinking the ISR would block writes for as long as the failure lasts. So the leader resigns instead: it asks the controller
// to elect one of the followers. A leader resigns only if min.insync.replicas is at least 2, and the ISR has at least that many
// members besides the leader.

// Resignation says whether a leader should resign, that is, ask the controller to elect a follower because no follower fetches from
// this leader any more.
type Resignation uint8

const (
	// NoResignation lets the ISR change as usual.
	NoResignation Resignation = iota
	// ResignationPending keeps the ISR from shrinking. The followers stop fetching at different moments. If the leader removed the
	// first of them from the ISR, too few would remain to take over.
	ResignationPending
	// ResignNow says that the followers have not fetched for so long that the leader should resign now.
	ResignNow
)

// fencingMargin is the time for a broker to notice that a timeout has passed, and for the controller to fence it.
const fencingMargin = time.Second

// Resignation decides whether the leader resigns because no follower in the ISR fetches, and returns the successor.
//
// diskStallTimeout is how long a disk may hang before its broker requests to be fenced. The leader also waits for that timeout,
// because otherwise it could hand the partition to a follower whose disk hangs. isSilentSince reports whether a broker is unfenced
// and has not fetched any partition since the given time.
func (l *LeaderState) Resignation(now time.Duration, lags LagLimits, diskStallTimeout time.Duration,
	isSilentSince func(node int32, since time.Duration) bool) (_ Resignation, successor int32) {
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
		if p.lastFetchAt >= since || p.position.DiskFull || !isSilentSince(p.node, since) {
			l.silenceNoticedAt = 0
			return NoResignation, 0
		}
		lastFetch = max(lastFetch, p.lastFetchAt)
		successor = p.node
	}
	if l.silenceNoticedAt <= lastFetch {
		l.silenceNoticedAt = now
	}
	// If the leader's own process was paused, the leader has only just noticed that no fetches arrive. The second condition makes the
	// leader wait in that case.
	if now-lastFetch < lags.MaxSilence+diskStallTimeout+fencingMargin || now-l.silenceNoticedAt < diskStallTimeout {
		return ResignationPending, successor
	}
	return ResignNow, successor
}
