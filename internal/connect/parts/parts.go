// Package parts tells a sink when it has finished all parts of a record that a transform has split.
package parts

import "sync"

// Tally counts the unfinished parts of one record. The sink reports the record once, after the last of them: a report after the first
// would let the worker commit the offset, and a crash would then lose the other parts. A nil Tally is that of a record with one write.
type Tally struct {
	mu      sync.Mutex
	open    int
	refusal error // the first
}

// NewTally returns the tally of a record that takes so many writes.
func NewTally(writes int) *Tally {
	if writes <= 1 {
		return nil
	}
	return &Tally{open: writes}
}

// Finish notes that a part was written, or why it was refused. It reports whether that completes the record, and why the record is
// refused. It may be called from any goroutine.
func (t *Tally) Finish(refusal error) (complete bool, _ error) {
	if t == nil {
		return true, refusal
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.open--
	if t.refusal == nil {
		t.refusal = refusal
	}
	return t.open == 0, t.refusal
}
