package replication

import "slices"

// ISRReached reports whether every follower in the maximal ISR has the records before an offset. The maximal ISR is the committed ISR
// together with the replicas that the leader has proposed to add (KIP-497).
func (l *LeaderState) ISRReached(offset int64) bool {
	return !slices.ContainsFunc(l.followers, func(p followerState) bool { return l.InMaximalISR(p.node) && l.countedOffset(&p) < offset })
}

// FlushedBy reports whether the given followers have fsynced the records before an offset. It ignores followers outside the ISR.
func (l *LeaderState) FlushedBy(nodes []int32, offset int64) bool {
	return !slices.ContainsFunc(l.followers, func(p followerState) bool {
		return slices.Contains(nodes, p.node) && slices.Contains(l.isr, p.node) && p.position.Flushed < offset
	})
}
