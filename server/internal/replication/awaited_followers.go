package replication

// AwaitedFollowers returns the followers that keep the high watermark from reaching offset. The high watermark waits for each of
// them, and each is neither beyond the high watermark nor at offset yet.
func (l *LeaderState) AwaitedFollowers(offset int64) (nodes []int32) {
	for i := range l.followers {
		if p := &l.followers[i]; l.awaits(p) && l.countedOffset(p) <= l.highWatermark && l.countedOffset(p) < offset {
			nodes = append(nodes, p.node)
		}
	}
	return nodes
}
