package incremental

import (
	"fmt"

	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/system/ordered"
)

// clockBound applies a condition on now(). It keeps the rows that the rising limit has yet to reach, and then retracts or inserts them.
type clockBound struct {
	*core
	bound   *plan.ClockBound
	next    *sink
	limit   plan.Moment
	waiting ordered.Tree[*waitingRow]

	probe  waitingRow // reused
	packed []byte     // reused
}

type waitingRow struct {
	at     plan.Moment
	packed string
	count  int
}

const waitingRowSize = 64

func (g *graph) clockBounds(bounds []*plan.ClockBound, f flow) flow {
	for _, bound := range bounds {
		b := &clockBound{core: g.core, bound: bound, next: new(sink), limit: plan.Moment{Micros: never}}
		b.waiting = ordered.New(func(a, b *waitingRow) bool { return a.at.Before(b.at) || a.at == b.at && a.packed < b.packed })
		b.flush()
		g.operators, g.class.Compares = append(g.operators, b), true
		g.grows("the rows within the bound on now()")
		if g.followWindow(f.windows, nil, "the bound on now()"); f.isStream {
			g.notStored("a bound on now() keeps the rows of a stream; bound the windows of a group in an outer select instead")
		}
		g.into(f, b.take)
		above := changesOf(f, withoutTimes(f.columns), nil)
		above.next, above.unique, above.isUnique = b.next, f.unique, f.isUnique
		f = above
	}
	return f
}

// withoutTimes returns the columns of rows that an operator has kept.
func withoutTimes(columns []column) []column {
	kept := make([]column, len(columns))
	for i, c := range columns {
		kept[i] = column{window: c.window, isRecordKey: c.isRecordKey}
	}
	return kept
}

func (b *clockBound) take(row Row, weight int) error {
	at, has, err := b.bound.Of(row)
	if !has || b.isTrial {
		return err
	}
	isReached := at.Before(b.limit)
	if !isReached {
		b.wait(at, row, weight)
	}
	if isReached != b.bound.Expires {
		b.emit(*b.next, row, weight)
	}
	return nil
}

func (b *clockBound) wait(at plan.Moment, row Row, weight int) {
	b.packed = plan.AppendValues(b.packed[:0], row...)
	b.probe = waitingRow{at: at, packed: string(b.packed)}
	w, known := b.waiting.Get(&b.probe)
	if !known {
		w = new(b.probe)
		b.waiting.ReplaceOrInsert(w)
		b.keep(waitingRowSize + plan.Allocated(len(w.packed)))
	}
	if w.count += weight; w.count == 0 {
		b.remove(w)
	}
}

func (b *clockBound) remove(w *waitingRow) {
	b.waiting.Delete(w)
	b.keep(-waitingRowSize - plan.Allocated(len(w.packed)))
}

func (b *clockBound) flush() {
	limit, err := b.bound.Limit(b.nowMs)
	if err == nil && limit.Before(b.limit) { // as that of a local time does when summer time ends
		err = fmt.Errorf("%w, because a bound on now() has moved back", ErrRestart)
	}
	if err != nil {
		b.end(err)
		return
	}
	b.limit = limit
	var reached []*waitingRow
	b.waiting.Ascend(func(w *waitingRow) bool {
		if w.at.Before(limit) {
			reached = append(reached, w)
		}
		return w.at.Before(limit)
	})
	var row Row
	for _, w := range reached {
		weight := w.count
		if b.remove(w); b.bound.Expires {
			weight = -weight
		}
		row = plan.UnpackString(row[:0], w.packed)
		b.emit(*b.next, row, weight)
	}
}

func (b *clockBound) closeWindows() {}
