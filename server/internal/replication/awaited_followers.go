package replication

// AwaitedFollowers returns the followers that keep the high watermark from reaching offset. Of the followers that the high watermark
// waits for, these are the slowest: their position is at or below the high watermark, and below offset.
func (l *LeaderState) AwaitedFollowers(offset int64) (nodes []int32) {
	for i := range l.followers {
		if p := &l.followers[i]; l.highWatermarkWaitsFor(p) && l.countedOffset(p) <= l.highWatermark && l.countedOffset(p) < offset {
			nodes = append(nodes, p.node)
		}
	}
	return nodes
}
