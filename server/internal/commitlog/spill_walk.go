package commitlog

import (
	"math"
	"slices"
)

// producerWalk iterates over the producers of a log as they were when it began. It works in steps, between which the table may
// change. The producers in memory are visited at once, and those in the spill file (spill.go) in the order of their pages. To keep
// the view consistent, a producer that is removed from the file before the walk has reached it is visited at that moment, and one
// that is inserted ahead of the walk is skipped.
type producerWalk struct {
	spill   *spillTable    // nil once the walk has ended
	next    int64          // the walk has passed all lower producer ids
	skipped map[int64]bool // the producers that were inserted ahead of the walk
	visit   func(SnapshotEntry)
}

// walk visits the producers in memory, sorted by id, and returns the producerWalk that visits the spilled ones.
func (ps *producerTable) walk(visit func(SnapshotEntry)) *producerWalk {
	ids := make([]int64, 0, len(ps.resident))
	for id := range ps.resident {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	for _, id := range ids {
		visit(ps.resident[id].entry())
	}
	if !ps.spilled() {
		return &producerWalk{}
	}
	w := &producerWalk{spill: ps.spill, next: math.MinInt64, skipped: map[int64]bool{}, visit: visit}
	ps.spill.walks = append(ps.spill.walks, w)
	return w
}

func (w *producerWalk) done() bool { return w.spill == nil }

// ahead reports whether the walk has yet to visit a producer that is in the spill file.
func (w *producerWalk) ahead(id int64) bool { return id >= w.next && !w.skipped[id] }

// onRemove is called before a producer is removed from the spill file. It visits the producer if the walk has not done so yet.
func (w *producerWalk) onRemove(p *producer) {
	if w.ahead(p.id) {
		w.visit(p.entry())
	}
}

// onInsert is called after a producer was inserted into the spill file. That producer is not part of the walk.
func (w *producerWalk) onInsert(id int64) {
	if id >= w.next {
		w.skipped[id] = true
	}
}

// step visits the producers of the next pages. After an error it may be called again.
func (w *producerWalk) step() error {
	s := w.spill
	if w.done() || s.numProducers == 0 {
		w.end()
		return nil
	}
	f, err := s.h.Acquire()
	if err != nil {
		return err
	}
	defer s.h.Release()
	first := s.rank(w.next)
	for rank := first; rank < first+spillStepPages; rank++ {
		at := s.order[rank]
		page, err := s.read(f, at, &s.buf[0])
		if err != nil {
			return err
		}
		for _, slot := range s.pages[at].slots(page) {
			if w.ahead(slotID(slot)) {
				p := getSlot(slot)
				w.visit(p.entry())
			}
		}
		if rank+1 == len(s.order) {
			w.end()
			break
		}
		w.next = s.pages[s.order[rank+1]].lowestID
	}
	return nil
}

// end stops the walk, whether it is complete or not.
func (w *producerWalk) end() {
	if s := w.spill; s != nil {
		s.walks = slices.DeleteFunc(s.walks, func(other *producerWalk) bool { return other == w })
	}
	w.spill = nil
}
