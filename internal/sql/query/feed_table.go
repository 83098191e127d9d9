package query

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/sql/plan"
)

// TableReader turns the records of a table into the changes of its rows.
type TableReader struct {
	lane    *Lane
	rows    *latest
	changed func(TableChange)

	removed   int // rows since the last sweep
	isSettled bool
	// lacksOrigins is set once the table has been read without a need to know the writers of its rows.
	lacksOrigins bool
}

// TableChange replaces a row. Both rows are packed with the Slots of the source, never change, and are nil for none.
type TableChange struct {
	Old, New  []byte
	Partition int32
	Offset    int64
}

// minSweep is the number of deleted keys that a table may remember, however few rows it has.
const minSweep = 1024

// Table returns the reader of a source of the first lane's plan. It calls changed in Add and in Feed.Settle.
func (f *Feed) Table(s *plan.Source, width int, changed func(TableChange)) *TableReader {
	l := f.Lanes[0]
	t := &TableReader{lane: l, rows: l.query.newLatest(l.inputOf(s), make(Row, width)), changed: changed}
	t.rows.removing = func(k *kept) {
		if t.rows.in.skipped.count == 0 { // or Add puts the row back
			t.removed++
			changed(TableChange{Old: k.values, Partition: k.partition, Offset: k.offset})
		}
	}
	f.tables = append(f.tables, t)
	return t
}

// Add takes the next record. After an Unreadable, the rows are as before.
func (t *TableReader) Add(r *scan.Record) error {
	l, in := t.rows, t.rows.in
	t.isSettled = false
	if r.Key == nil {
		if err := l.add(r); err != nil {
			return err
		}
		return t.lane.decodingError(in)
	}
	key := l.changes.identity(in, r)
	if err := t.lane.decodingError(in); err != nil {
		return err
	}
	k, before := l.index[string(key)], kept{timestamp: -1, tombstone: true}
	if k != nil {
		before = *k
	}
	lacked := l.absences.rows[k]
	if err := l.add(r); err != nil {
		return err
	}
	if k == nil {
		if k = l.all[len(l.all)-1]; k.values == nil {
			t.removed++
		}
	}
	if err := t.lane.decodingError(in); err != nil {
		t.restore(k, before, lacked)
		return err
	}
	if k.values != nil && (before.values == nil || !bytes.Equal(before.values, k.values)) {
		t.changed(TableChange{before.values, k.values, r.Partition, r.Offset})
	}
	return nil
}

// restore undoes the removal of a row by a record that could not be decoded.
func (t *TableReader) restore(k *kept, before kept, lacked []string) {
	size := plan.Allocated(len(before.values))
	if *k = before; lacked != nil {
		t.rows.absences.rows[k], size = lacked, size+lackingSize(lacked)
	}
	t.rows.release(-size)
}

// settle returns what the table lacks.
func (t *TableReader) settle() ([]string, error) {
	l := t.rows
	if !t.isSettled {
		l.in.lost, l.in.notes, t.isSettled = nil, nil, true
		unknown := l.dropGone()
		if unknown && t.lacksOrigins {
			return nil, fmt.Errorf("%w: a snapshot of %s has ended, and the writers of its rows decide which are gone", ErrReread, l.in.name)
		}
		t.lacksOrigins = t.lacksOrigins || !l.in.breaks.NeedsOrigins()
		l.report(unknown)
		t.sweep()
	}
	return l.in.lost, nil
}

// sweep forgets the deleted keys once they may be half of all. They were only needed against older records in other partitions.
func (t *TableReader) sweep() {
	l := t.rows
	if t.removed < max(minSweep, len(l.all)/2) {
		return
	}
	maps.DeleteFunc(l.index, func(key string, k *kept) bool {
		if k.values == nil {
			size := entrySize + plan.Allocated(len(key))
			l.indexSize -= size
			l.release(size + keptSize)
		}
		return k.values == nil
	})
	l.all, t.removed = slices.DeleteFunc(l.all, func(k *kept) bool { return k.values == nil }), 0
}
