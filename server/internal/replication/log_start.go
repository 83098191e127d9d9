package replication

import "slices"

// A leader acknowledges DeleteRecords when no replica that could succeed it would serve the deleted records (KIP-107). Followers report
// the log start that they have saved, so a crash does not take it back.

// RequireLogStart says that the records before an offset are deleted. A replica joins the ISR only when it has saved that start.
func (l *LeaderState) RequireLogStart(offset int64) { l.minLogStart = max(l.minLogStart, offset) }

// LogStartReached reports whether every follower in the maximal ISR, and every eligible one, has saved a log start.
func (l *LeaderState) LogStartReached(offset int64, elr []int32) bool {
	return !slices.ContainsFunc(l.followers, func(p followerState) bool {
		return (l.InMaximalISR(p.node) || slices.Contains(elr, p.node)) && p.position.LogStart < offset
	})
}

// LogStarts returns the log starts that the followers have reported.
func (l *LeaderState) LogStarts() (starts []int64) {
	for _, p := range l.followers {
		if p.position.LogStart > 0 {
			starts = append(starts, p.position.LogStart)
		}
	}
	return starts
}
