package replication

// AwaitedFollowers returns the followers that hold the watermark back below an offset.
func (l *LeaderState) AwaitedFollowers(offset int64) (nodes []int32) {
	for i := range l.followers {
		if p := &l.followers[i]; l.awaits(p) && l.countedOffset(p) <= l.highWatermark && l.countedOffset(p) < offset {
			nodes = append(nodes, p.node)
		}
	}
	return nodes
}
