package replication

import "slices"

// Reached reports whether every follower in the maximal ISR has the records before an offset.
func (l *Lead) Reached(offset int64) bool {
	return !slices.ContainsFunc(l.others, func(p followerState) bool { return l.MayBeInSync(p.node) && l.position(&p) < offset })
}

// FlushedBy reports whether those of some followers that are in the ISR have the records before an offset on their disks.
func (l *Lead) FlushedBy(nodes []int32, offset int64) bool {
	return !slices.ContainsFunc(l.others, func(p followerState) bool {
		return slices.Contains(nodes, p.node) && slices.Contains(l.isr, p.node) && p.position.Flushed < offset
	})
}
