package replication

import "slices"

// A leader acknowledges DeleteRecords when no replica that could succeed it would serve the deleted records (KIP-107). Followers report
// the log start that they have saved, so a crash does not take it back.

// RequireStart says that the records before an offset are deleted. A replica joins the ISR only when it has saved that start.
func (l *Lead) RequireStart(offset int64) { l.minStart = max(l.minStart, offset) }

// StartReached reports whether every follower in the maximal ISR, and every eligible one, has saved a log start.
func (l *Lead) StartReached(offset int64, elr []int32) bool {
	return !slices.ContainsFunc(l.others, func(p followerState) bool {
		return (l.MayBeInSync(p.node) || slices.Contains(elr, p.node)) && p.position.Start < offset
	})
}

// Starts returns the log starts that the followers have reported.
func (l *Lead) Starts() (starts []int64) {
	for _, p := range l.others {
		if p.position.Start > 0 {
			starts = append(starts, p.position.Start)
		}
	}
	return starts
}
