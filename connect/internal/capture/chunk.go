package capture

import (
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect/internal/envelope"
)

// window merges an incremental snapshot with the log, so that no row is written after a newer state of itself.
//
//	the log ──────┬────────────────────────────────────┬─────────────▸
//	              a chunk is read, and waits           chunk.mark: its rows are written
//	              └─ changes that its view does not see are applied to its rows ─┘
type window struct {
	table uint32 // 0: no table is being copied
	// sent are the transactions that have changed the table since the last chunk was read. The server sends a transaction before
	// queries see it, and a chunk that misses one of them would be older than the log.
	sent  []uint32
	chunk *chunk // nil: none waits
	limit int    // of the rows of the next chunk, which is lower after large rows; 0: as configured
}

// chunk is a range of a table's rows.
type chunk struct {
	table *table
	view  view
	mark  lsn               // the end of the log when the view was taken
	rows  [][]envelope.Cell // nil for a row that was deleted since
	byKey map[string]int
	last  []string // the key of the last row, as it was read
	final bool     // the table has no further rows
}

func (c *chunk) identify(row []envelope.Cell) string { return strings.Join(c.table.keyOf(row), "\x00") }

func (c *chunk) add(row []envelope.Cell) {
	c.byKey[c.identify(row)] = len(c.rows)
	c.rows, c.last = append(c.rows, row), c.table.keyOf(row)
}

// admits reports whether a chunk may be read with a view.
func (w *window) admits(v view) bool {
	w.sent = slices.DeleteFunc(w.sent, v.sees)
	return len(w.sent) == 0
}

// changed takes a change of the log. old has the key of the row, and is nil for TRUNCATE. current is nil for a deletion.
//
// An updated row stays in the chunk: the record of the update lacks large values that did not change, or may be filtered out.
func (w *window) changed(t *table, xid uint32, old, current []envelope.Cell) {
	if t.oid != w.table {
		return
	}
	if len(w.sent) == 0 || w.sent[len(w.sent)-1] != xid {
		w.sent = append(w.sent, xid)
	}
	c := w.chunk
	if c == nil || c.view.sees(xid) {
		return
	}
	same := func(a, b column) bool {
		return a.Name == b.Name && a.Type.OID == b.Type.OID && a.Modifier == b.Modifier
	}
	if old == nil || t.order != c.table.order || !slices.EqualFunc(t.columns, c.table.columns, same) {
		w.chunk = nil // it is read again
		return
	}
	key := c.identify(old)
	at, held := c.byKey[key]
	if !held {
		return
	}
	delete(c.byKey, key)
	if current == nil {
		c.rows[at] = nil
		return
	}
	for i, cell := range current {
		if !cell.Unchanged {
			c.rows[at][i] = cell
		}
	}
	c.byKey[c.identify(c.rows[at])] = at
}
