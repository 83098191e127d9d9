package replication

import (
	"slices"
	"time"
)

// HasFollowerCatchingUp reports whether a follower is still replicating the records below belowOffset, and its log has grown within
// progressTimeout. Such a follower would have to start over if compaction removed tombstones or transaction markers there (see
// CompactionBasis). A follower that fetches but cannot append, as on a full disk, does not count.
func (l *LeaderState) HasFollowerCatchingUp(belowOffset int64, progressTimeout, now time.Duration) bool {
	return slices.ContainsFunc(l.followers, func(p followerState) bool {
		return p.reportedEnd >= 0 && p.reportedEnd < belowOffset && now-p.lastAdvancedAt < progressTimeout
	})
}
