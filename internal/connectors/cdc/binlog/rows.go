package binlog

import "slices"

// rows has the rows of an event that were not returned yet.
//
//	event   table id (6) │ flags (2) │ MySQL: length (2), which counts itself, and extra data │ columns │
//	        bitmap: logged columns, twice for an update │ images, two for each row of an update
//	image   bitmap: NULL │ the other values
type rows struct {
	cursor
	values values
	cells  [][]byte // of the current row
}

// readRows reads an event with rows, and returns the first of them.
func (r *Reader) readRows(f *frame, kind Kind) error {
	e := &r.event
	head := cursor{rest: r.body[:tableIDSize+2]}
	if err := f.fill(head.rest); err != nil {
		return err
	}
	var known bool
	e.Table, known = r.tables.byID[head.uint(tableIDSize)]
	switch {
	case !known:
		e.Kind, e.Reason = Incident, "rows have no table map, so the position is inside a transaction"
	case e.Table == nil:
	case e.Table.Unreadable != "":
		e.Kind, e.Reason = Unreadable, e.Table.Unreadable
	case f.eventType == partialUpdateEvent:
		e.Kind, e.Reason = Unreadable, "an update was logged with binlog_row_value_options=PARTIAL_JSON; set that variable to ''"
	default:
		return r.loadRows(f, kind)
	}
	return nil
}

func (r *Reader) loadRows(f *frame, kind Kind) error {
	e := &r.event
	c, err := r.load(f, f.left)
	if err != nil {
		return err
	}
	if f.eventType >= writeEvent && f.eventType <= deleteEvent {
		c.take(c.int(2) - 2)
	}
	columns := len(e.Table.Columns)
	if c.packed() != uint64(columns) {
		return errMalformed
	}
	if !c.allSet(columns) || kind == Update && !c.allSet(columns) {
		e.Kind, e.Reason = Unreadable, "a row was logged without some of its columns; set binlog_row_image=FULL"
		return c.err()
	}
	if f.eventType >= zlibWriteEvent {
		packed := c.deflated()
		if c.rest, err = r.memory.buffer(forEvent, packed.size, r.inflated[:]); err != nil {
			return err
		}
		if err := r.zlib.inflate(c.rest, packed); err != nil {
			return err
		}
	}
	if !c.more() {
		return nil
	}
	e.Kind = kind
	r.rows.cursor = c
	r.rows.cells = slices.Grow(r.rows.cells, 2*columns)[:2*columns]
	return r.rows.next(e)
}

// allSet reads a bitmap.
func (c *cursor) allSet(bits int) bool {
	for ; bits > 0; bits -= 8 {
		if want := 1<<min(bits, 8) - 1; c.int(1)&want != want {
			return false
		}
	}
	return true
}

// next puts the next row into e.
func (r *rows) next(e *Event) error {
	r.values.reset()
	columns := e.Table.Columns
	n := len(columns)
	if e.Kind != Insert {
		e.Before = r.cells[:n:n]
		if err := r.image(e.Before, columns); err != nil || e.Kind == Delete {
			return err
		}
	}
	e.After = r.cells[n:]
	return r.image(e.After, columns)
}

func (r *rows) image(cells [][]byte, columns []Column) (err error) {
	nulls := r.take(bitmapSize(len(columns)))
	for i := 0; i < len(columns) && !r.bad; i++ {
		if isSet(nulls, i) {
			cells[i] = nil
		} else if cells[i], err = r.values.read(&r.cursor, &columns[i]); err != nil {
			return err
		}
	}
	return r.err()
}

// forget drops all references to the last event.
func (r *rows) forget() {
	clear(r.cells)
	r.cursor, r.cells = cursor{}, r.cells[:0]
	r.values.reset()
}
