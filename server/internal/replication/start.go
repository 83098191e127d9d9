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

// HighestStart returns the highest log start that a follower in the maximal ISR has reported.
func (l *Lead) HighestStart() (start int64) {
	for _, p := range l.others {
		if l.MayBeInSync(p.node) {
			start = max(start, p.position.Start)
		}
	}
	return start
}
