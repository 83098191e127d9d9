package serve

import (
	"cmp"
	"container/heap"

	"github.com/millrace-io/millrace/internal/services/backup/format"
)

const (
	// One read of the store covers pieces that are at most gapBytes apart, up to runBytes.
	gapBytes, runBytes = 1 << 20, 4 << 20
	// A window, the set of reads that one call of Server.window starts, ends after windowBytes or windowRuns. The part that the response does
	// not use serves as read-ahead.
	windowBytes, windowRuns = 24 << 20, 512
)

// step is a piece that a cursor needs.
type step struct {
	format.Located
	cursor *cursor
}

// run is a sequence of steps that one extent contains.
type run struct {
	span
	extent *extent
	steps  []step
}

// queue is a heap of each cursor's next step, in the order in which the backup wrote them.
type queue []step

func (q queue) Len() int      { return len(q) }
func (q queue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q queue) Less(i, j int) bool {
	return cmp.Or(cmp.Compare(q[i].Pack, q[j].Pack), cmp.Compare(q[i].Position, q[j].Position)) < 0
}
func (q *queue) Push(x any) { *q = append(*q, x.(step)) }
func (q *queue) Pop() any {
	*q = (*q)[:len(*q)-1]
	return nil
}

// window begins to read the oldest pieces that the cursors need. All partitions thus move through the packs together, and a
// restore reads each pack about once. A cursor that needs no piece moves to its end.
func (s *Server) window(cursors []*cursor) (runs []*run) {
	q := make(queue, 0, len(cursors))
	for _, c := range cursors {
		if c.full {
			continue
		}
		if l, found := s.view.Index.Find(c.log.Copy, c.offset); found && c.offset < c.log.End {
			q = append(q, step{l, c})
		} else {
			c.offset = c.log.End
		}
	}
	heap.Init(&q)
	for last, size := (&run{}), int64(0); len(q) > 0; {
		next := spanOf(q[0].Located)
		if cached := s.packs.find(next); !last.takes(next, cached) {
			if size += last.to - last.from; size >= windowBytes || len(runs) == windowRuns {
				break
			}
			last = &run{span: next, extent: cached}
			runs = append(runs, last)
		}
		last.to, last.steps = next.to, append(last.steps, q[0])
		if l, found := s.view.Index.Find(q[0].Copy, q[0].Next); found {
			q[0].Located = l
			heap.Fix(&q, 0)
		} else {
			heap.Pop(&q)
		}
	}
	for _, r := range runs {
		if r.extent == nil {
			r.extent = s.packs.load(r.span)
		}
	}
	return runs
}

// takes reports whether a piece continues the run. cached is the extent that has the piece, or nil.
func (r *run) takes(next span, cached *extent) bool {
	if len(r.steps) == 0 || cached != r.extent || next.pack != r.pack {
		return false
	}
	return cached != nil || next.from >= r.to && next.from-r.to <= gapBytes && next.to-r.from <= runBytes
}
