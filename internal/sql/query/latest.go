package query

import (
	"context"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/values/completeness"
)

// latest keeps the last record of each key, for table() and captured(). Where a key is in several partitions, the time decides.
type latest struct {
	*Query
	in     *input
	row    Row
	slots  []int
	packed []byte // reused

	all       []*kept
	index     map[string]*kept
	indexSize int
	keyless   int64

	changes  tableChanges
	history  *history
	absences absences
	// hasVersions is set for the table of an as-of join, which needs the row of each record, also of one that is not the newest of its key.
	hasVersions bool

	removing func(*kept) // unless nil, it is called before a row is removed
}

// kept is the last record of a key.
type kept struct {
	values    []byte // its packed columns; nil if the key is deleted
	mark      *completeness.Mark
	offset    int64
	timestamp int64
	partition int32
	layout    uint16 // in a strict query: see layouts.last
	tombstone bool   // the record has no value
}

func (q *Query) newLatest(in *input, row Row) *latest {
	return &latest{Query: q, in: in, row: row, slots: in.Slots(), index: make(map[string]*kept), history: newHistory(in)}
}

// readLatest hands out the last record of each key, unless that removes the key.
func (q *Query) readLatest(ctx context.Context, in *input, row Row, next func(Row) error) error {
	l := q.newLatest(in, row)
	err := q.scanTable(ctx, in, l.add)
	l.report(l.dropGone())
	if err := q.stopped(ctx, err); err != nil {
		return err
	}
	l.index = nil
	q.release(l.indexSize)
	for i, k := range l.all {
		if l.all[i] = nil; k.values == nil {
			continue
		}
		plan.Unpack(k.values, row, l.slots)
		l.remove(k)
		q.at = recordPosition{in, k.partition, k.offset}
		if err := next(row); err != nil {
			return err
		}
		if err := q.tick(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (l *latest) add(r *scan.Record) error {
	mark := l.markOf(r)
	if l.history.add(r); r.Key == nil {
		l.addKeyless(r, mark.Writer)
		return nil
	}
	key := l.changes.identity(l.in, r)
	k := l.index[string(key)]
	if k != nil && k.partition != r.Partition && (r.Value != nil || !k.tombstone) && l.changes.spread[0].in == nil {
		l.changes.spread = [2]recordPosition{{l.in, k.partition, k.offset}, {l.in, r.Partition, r.Offset}}
	}
	switch {
	case k == nil:
		size := entrySize + plan.Allocated(len(key))
		if err := l.meter.Keep(size + keptSize); err != nil {
			return err
		}
		k = new(kept)
		l.index[string(key)], l.all, l.indexSize = k, append(l.all, k), l.indexSize+size
	case k.partition != r.Partition && k.timestamp > r.Timestamp && !l.hasVersions:
		return nil
	}
	k.partition, k.offset, k.timestamp, k.mark = r.Partition, r.Offset, r.Timestamp, mark
	k.tombstone = r.Value == nil
	if r.Value == nil || !l.fill(l.in, r, l.row) {
		l.remove(k)
		return nil
	}
	if l.in.layouts != nil {
		k.layout = l.in.layouts.last
	}
	if err := l.absences.complete(l.Query, l.in, r, k, l.row, l.slots); err != nil {
		return err
	}
	l.packed = plan.AppendPacked(l.packed[:0], l.row, l.slots)
	if err := l.meter.Keep(plan.Allocated(len(l.packed)) - plan.Allocated(len(k.values))); err != nil {
		return err
	}
	k.values = append([]byte{}, l.packed...)
	return nil
}

func (l *latest) addKeyless(r *scan.Record, by completeness.Writer) {
	switch {
	case !l.changes.isTruncation(l.in, r):
		l.keyless++
	case l.changes.obstacle == "":
		l.truncate(by)
	}
}

func (l *latest) remove(k *kept) {
	if l.removing != nil && k.values != nil {
		l.removing(k)
	}
	l.release(plan.Allocated(len(k.values)))
	l.absences.forget(l.Query, k)
	k.values = nil
}

// report says what the table lacks. captured() stands for a table of a database, so it is incomplete where table() only has a note.
func (l *latest) report(unknownRows bool) {
	in, caveats := l.in, slices.Concat(l.changes.caveats(l.in), l.breakProblems(unknownRows))
	if l.keyless > 0 {
		caveats = append(caveats, fmt.Sprintf("%s leaves out the records without a key (%s).", in.tableName(), amount.Grouped(l.keyless)))
	}
	in.notes = append(in.notes, l.changes.notes(in)...)
	if in.layouts != nil {
		in.layouts.keep(l.all)
	}
	if in.captured || l.cfg.Strict {
		in.lost = append(in.lost, caveats...)
	} else {
		in.notes = append(in.notes, caveats...)
	}
	owns := func(table string) bool { return l.changes.owns(in, table) }
	in.lost = slices.Concat(in.lost, l.history.problems(in, owns), l.absences.problems(in, l.all))
}
