package replication

import (
	"slices"
	"time"
)

// HasFollowerCatchingUp reports whether a replica is on its way through the records below an offset, and has advanced within a time. It would have to
// begin again if tombstones or markers went from there (Basis). One that fetches and cannot append, as on a full disk, does not count.
func (l *LeaderState) HasFollowerCatchingUp(below int64, within, now time.Duration) bool {
	return slices.ContainsFunc(l.followers, func(p followerState) bool {
		return p.reportedEnd >= 0 && p.reportedEnd < below && now-p.lastAdvancedAt < within
	})
}
