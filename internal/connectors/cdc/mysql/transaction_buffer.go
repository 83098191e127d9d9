package mysql

import (
	"slices"

	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
	"github.com/millrace-io/millrace/internal/connectors/cdc/statement"
)

// heldBytes bounds the changes of a transaction that wait for its end, and also the sum of those of prepared XA transactions.
const heldBytes = 8 << 20

// transactionBuffer holds back the changes of a transaction, because the binlog may undo them later: by XA ROLLBACK, and after the use of a
// temporary or MyISAM table also by ROLLBACK and ROLLBACK TO. Changes are numbered from 0, in binlog order.
type transactionBuffer struct {
	start binlog.Position
	// Invariant: released <= count. Unless spilled is true, held has the changes from released to count.
	count, released int64
	spilled         bool // the changes did not fit, and must be read again

	savepoints map[string]int64 // the count at each
	undone     []span           // disjoint, and in order

	held  []binlog.Event
	cells [][]byte // held points into cells and text
	text  []byte
	bytes int
}

// span is a half-open range of change numbers.
type span struct{ from, to int64 }

// reset empties the buffer for another transaction, and keeps its memory.
func (b *transactionBuffer) reset(start binlog.Position) {
	b.drop()
	*b = transactionBuffer{start: start, held: b.held, cells: b.cells, text: b.text}
}

func (b *transactionBuffer) drop() {
	b.held, b.cells, b.text, b.bytes = b.held[:0], b.cells[:0], b.text[:0], 0
}

// sizeOf returns about what a copy of an event takes.
func sizeOf(e *binlog.Event) int {
	const perEvent, perCell = 400, 24
	size := perEvent + len(e.SQL)
	for _, row := range [...][][]byte{e.Before, e.After} {
		for _, cell := range row {
			size += perCell + len(cell)
		}
	}
	return size
}

// add appends the next change. The buffer spills (see spilled) if it would exceed limit bytes.
func (b *transactionBuffer) add(e *binlog.Event, limit int) {
	b.count++
	b.bytes += sizeOf(e)
	b.spilled = b.spilled || b.bytes > limit
	if b.spilled {
		b.drop()
		return
	}
	b.held = append(b.held, *e)
	kept := &b.held[len(b.held)-1]
	kept.SQL, kept.Before, kept.After = b.keep(e.SQL), b.keepRow(e.Before), b.keepRow(e.After)
}

func (b *transactionBuffer) keep(text []byte) []byte {
	if len(text) == 0 {
		return text[:0:0] // NULL stays nil
	}
	b.text = append(b.text, text...)
	return slices.Clip(b.text[len(b.text)-len(text):])
}

func (b *transactionBuffer) keepRow(row [][]byte) [][]byte {
	if row == nil {
		return nil
	}
	for _, cell := range row {
		b.cells = append(b.cells, b.keep(cell))
	}
	return b.cells[len(b.cells)-len(row):]
}

// applySavepoint takes SAVEPOINT and ROLLBACK TO. It returns false for the name of no savepoint.
func (b *transactionBuffer) applySavepoint(st statement.Statement) (known bool) {
	switch st.Kind {
	case statement.Savepoint:
		if b.savepoints == nil {
			b.savepoints = map[string]int64{}
		}
		b.savepoints[st.Label] = b.count
	case statement.RollbackTo:
		from, known := b.savepoints[st.Label]
		if known {
			b.undo(from)
		}
		return known
	}
	return true
}

// undo takes back the changes from a number on.
func (b *transactionBuffer) undo(from int64) {
	for len(b.undone) > 0 && b.undone[len(b.undone)-1].from >= from {
		b.undone = b.undone[:len(b.undone)-1]
	}
	b.undone = append(b.undone, span{from, b.count})
}

// survives reports whether the change with a number has taken effect. The numbers of its calls must rise.
// A statement always has: the server logs one that was rolled back because it could not undo it.
func (b *transactionBuffer) survives(number int64, e *binlog.Event) bool {
	for len(b.undone) > 0 && b.undone[0].to <= number {
		b.undone = b.undone[1:]
	}
	return len(b.undone) == 0 || number < b.undone[0].from || e.Table == nil
}
