package replication

import (
	"slices"
	"time"
)

// Copying reports whether a replica is on its way through the records below an offset, and has advanced within a time. It would have to
// begin again if tombstones or markers went from there (Basis). One that fetches and cannot append, as on a full disk, does not count.
func (l *Lead) Copying(below int64, within, now time.Duration) bool {
	return slices.ContainsFunc(l.others, func(p followerState) bool {
		return p.reached >= 0 && p.reached < below && now-p.advanced < within
	})
}
