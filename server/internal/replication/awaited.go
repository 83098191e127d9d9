package replication

// Awaited returns the followers that hold the watermark back below an offset.
func (l *Lead) Awaited(offset int64) (nodes []int32) {
	for i := range l.others {
		if p := &l.others[i]; l.awaits(p) && l.position(p) <= l.high && l.position(p) < offset {
			nodes = append(nodes, p.node)
		}
	}
	return nodes
}
