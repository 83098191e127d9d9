package incremental

import (
	"errors"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query"
)

// tableSource is a source that the engine's own goroutine reads.
type tableSource struct {
	input int
	// open makes the reader, which only the graph of the first lane gets.
	open func(*query.Feed)
	add  func(*scan.Record) error
	asOf *asOfJoin // nil for a plain table
}

// table returns the flow of the changes of table() or captured().
func (g *graph) table(p *plan.Plan, s *plan.Source) flow {
	f := flow{next: new(sink), columns: make([]column, p.Width)}
	t, row, slots := &tableSource{input: g.input(s, Table)}, make(Row, p.Width), s.Slots()
	emit := func(packed []byte, weight int) {
		if packed != nil {
			plan.Unpack(packed, row, slots)
			g.emit(*f.next, row, weight)
		}
	}
	t.open = func(feed *query.Feed) {
		t.add = feed.Table(s, p.Width, func(c query.TableChange) {
			g.at = position{isKnown: true, input: t.input, partition: c.Partition, offset: c.Offset}
			emit(c.New, 1) // first, so that a group or a match does not disappear in between
			emit(c.Old, -1)
		}).Add
	}
	g.tables, g.class.Compares = append(g.tables, t), true
	g.grows("the rows of the table " + s.Topic)
	return f
}

func (e *Engine) pushTable(input int, records []scan.Record) (int, error) {
	for i := range records {
		r, isTaken := &records[i], false
		for _, t := range e.tables {
			if t.input != input {
				continue
			}
			err := t.add(r)
			if _, isBad := errors.AsType[query.Unreadable](err); isBad {
				if isTaken { // the sources of one topic can need different parts of a record
					e.end(ErrRestart)
				}
				return i, e.badRecord(positionOf(input, r), err)
			} else if err != nil {
				return i, err
			}
			isTaken = true
		}
		if e.countTables(); e.ended() != nil {
			return i, e.err
		}
	}
	return len(records), nil
}

func (e *Engine) countTables() {
	bytes := e.feed.Memory()
	e.keep(int(bytes - e.tableBytes))
	e.tableBytes = bytes
}
