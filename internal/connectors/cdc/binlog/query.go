package binlog

// statementSizeMax bounds what is kept of a statement. Its verb and its tables come first, and its values can be of any size.
const statementSizeMax = 1 << 20

// readQuery reads a statement.
//
//	thread (4) │ duration (4) │ length of the database (1) │ error (2) │ length of the variables (2) │ for LOAD DATA: 13 bytes │
//	variables │ database │ 0 │ statement
func (r *Reader) readQuery(f *frame) error {
	const kept = statementSizeMax + smallSize // with room for the other fields, and for text that compression has made longer
	e := &r.event
	e.Kind, e.Truncated = Query, f.left > kept
	c, err := r.load(f, min(f.left, kept))
	if err != nil {
		return err
	}
	e.Thread = uint32(c.uint(4))
	c.take(4)
	databaseSize := c.int(1)
	e.ErrorCode = uint16(c.uint(2))
	variablesSize := c.int(2)
	if f.eventType == executeLoadEvent {
		c.take(13)
	}
	e.readVariables(cursor{rest: c.take(variablesSize)})
	e.Database = intern(&r.database, c.take(databaseSize))
	c.take(1)
	if f.eventType != zlibQueryEvent {
		e.SQL = c.rest
		return c.err()
	}
	packed := c.deflated()
	e.Truncated = packed.size > statementSizeMax
	if e.SQL, err = r.memory.buffer(forEvent, min(packed.size, statementSizeMax), r.inflated[:]); err != nil {
		return err
	}
	return r.zlib.inflate(e.SQL, packed)
}

// readVariables reads the session's settings up to the character set. They have no lengths, but both servers write these first.
func (e *Event) readVariables(c cursor) {
	const flags, sqlMode, autoIncrement, characterSets, catalog = 0, 1, 3, 4, 6
	for c.more() {
		switch c.uint(1) {
		case flags, autoIncrement:
			c.take(4)
		case sqlMode:
			e.SQLMode = c.uint(8)
		case catalog:
			c.take(c.int(1))
		case characterSets:
			e.Collation = uint16(c.uint(2))
			return
		default:
			return
		}
	}
}

func (r *Reader) readRowsQuery(f *frame) error {
	if !r.options.Queries {
		if f.eventType == annotateEvent { // Debezium would not have asked for it, and its offsets count events
			r.index--
		}
		return nil
	}
	r.event.Kind, r.event.Truncated = RowsQuery, f.left > statementSizeMax
	c, err := r.load(f, min(f.left, statementSizeMax))
	if f.eventType == rowsQueryEvent {
		c.take(1) // the lowest byte of the length
	}
	r.event.SQL = c.rest
	return err
}
