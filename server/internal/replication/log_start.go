package replication

import "slices"

// A leader acknowledges DeleteRecords only when no replica that could succeed it would serve the deleted records (KIP-107). Followers
// report the log start offset that they have saved to their disks, so that a crash cannot undo the deletion.

// RequireLogStart records that the records before an offset are deleted. From now on a replica joins the ISR only when it has saved
// that log start offset.
func (l *LeaderState) RequireLogStart(offset int64) { l.minLogStart = max(l.minLogStart, offset) }

// LogStartReached reports whether every follower in the maximal ISR, and every eligible leader replica in elr, has saved a log start
// offset of at least offset.
func (l *LeaderState) LogStartReached(offset int64, elr []int32) bool {
	return !slices.ContainsFunc(l.followers, func(p followerState) bool {
		return (l.InMaximalISR(p.node) || slices.Contains(elr, p.node)) && p.position.LogStart < offset
	})
}

// LogStarts returns the log start offsets above 0 that the followers have reported.
func (l *LeaderState) LogStarts() (starts []int64) {
	for _, p := range l.followers {
		if p.position.LogStart > 0 {
			starts = append(starts, p.position.LogStart)
		}
	}
	return starts
}
