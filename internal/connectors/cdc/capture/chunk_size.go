package capture

import "time"

// ChunkTimeout is how long the query of a chunk may take at first. It holds a lock that DDL waits for, and writers queue behind that DDL.
const ChunkTimeout = 2 * time.Second

// maxChunkKeys stops the growth of a range.
const maxChunkKeys = 1 << 24

// ChunkSizer chooses the size of the chunks of one table.
//
// At first a chunk is the next rows that match the filter, which is fast if an index serves it. Once that takes too long, a chunk is
// a range of keys, however few of them match. The range halves after each timeout, and doubles while it is fast.
type ChunkSizer struct {
	Rows    int // the maximum number of rows
	Keys    int // the maximum number of keys to scan; 0: no limit
	Timeout time.Duration
	maxRows int
}

// NewChunkSizer returns the ChunkSizer for the first chunk of a table.
func NewChunkSizer(maxRows int) ChunkSizer {
	return ChunkSizer{Rows: maxRows, Timeout: ChunkTimeout, maxRows: maxRows}
}

// TimedOut records a chunk that was cancelled because it took too long.
func (p *ChunkSizer) TimedOut() {
	switch p.Keys {
	case 0:
		p.Keys = p.Rows
	case 1:
		p.Timeout *= 2
	default:
		p.Keys /= 2
	}
}

// Completed records a chunk that was read. heavy means that its rows were so large that it ended early.
func (p *ChunkSizer) Completed(d time.Duration, rows int, heavy bool) {
	if !heavy {
		rows = p.Rows
	}
	p.Rows, p.Timeout = min(2*rows, p.maxRows), max(ChunkTimeout, min(p.Timeout, 4*d))
	if d < ChunkTimeout/4 {
		p.Keys = min(2*p.Keys, maxChunkKeys)
	}
}
