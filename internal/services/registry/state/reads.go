package state

import "slices"

// Reads is what a decision has read of a snapshot: versions, configurations and modes.
type Reads struct {
	same []func(*Snapshot) bool
}

// Watched returns the snapshot for one decision, and what the decision reads of it.
func (s *Snapshot) Watched() (*Snapshot, *Reads) {
	watched := *s
	watched.reads = new(Reads)
	return &watched, watched.reads
}

// Same reports whether another snapshot has the same where the decision has read.
func (r *Reads) Same(s *Snapshot) bool {
	return !slices.ContainsFunc(r.same, func(same func(*Snapshot) bool) bool { return !same(s) })
}

func (r *Reads) add(same func(*Snapshot) bool) {
	if r != nil {
		r.same = append(r.same, same)
	}
}
