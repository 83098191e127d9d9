package replication

import "slices"

// ISRReached reports whether every follower in the maximal ISR has the records before an offset.
func (l *LeaderState) ISRReached(offset int64) bool {
	return !slices.ContainsFunc(l.followers, func(p followerState) bool { return l.InMaximalISR(p.node) && l.countedOffset(&p) < offset })
}

// FlushedBy reports whether those of some followers that are in the ISR have the records before an offset on their disks.
func (l *LeaderState) FlushedBy(nodes []int32, offset int64) bool {
	return !slices.ContainsFunc(l.followers, func(p followerState) bool {
		return slices.Contains(nodes, p.node) && slices.Contains(l.isr, p.node) && p.position.Flushed < offset
	})
}
