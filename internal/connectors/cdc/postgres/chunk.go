package postgres

import (
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// missedBytes bounds the changes that are kept for a chunk that is being read.
const missedBytes = 16 << 20

// window merges an incremental snapshot with the log, so that no row is written after a newer state of itself.
//
//	background     ├── reads a chunk ──┤
//	the log ───────┬───────────────────┬──────────────────┬─────────────▸
//	               changes are kept    the chunk waits    chunk.mark: its rows are written
//	               └─ changes that its view does not see are applied to its rows ─┘
type window struct {
	table uint32 // 0: no table is being copied
	// sent are the transactions that have changed the table, and that the last chunk did not see. The server sends a transaction
	// before queries see it, and a chunk that misses one of them would be older than the log.
	sent     []transactionID
	pace     capture.ChunkSizer
	waitsFor []string // see chunkRead.waitsFor
	// surveyed says that waitsFor has been read.
	surveyed bool

	reading bool     // a chunk is being read in the background
	missed  []change // since it began
	bytes   int      // of those changes; beyond missedBytes they are not kept
	chunk   *chunk   // nil: none waits
}

// change is a row change from the WAL. old has the key of the row, and is nil for TRUNCATE. current is nil for a deletion.
type change struct {
	table        *table
	by           transactionID
	old, current []envelope.Cell
}

// chunk is a range of a table's rows.
type chunk struct {
	table  *table
	view   pgSnapshot
	mark   lsn               // the end of the WAL when view, the MVCC snapshot of the query, was taken
	rows   [][]envelope.Cell // nil for a row that was deleted since
	byKey  map[string]int
	last   []string             // the last key of the range, as it was read
	final  bool                 // the table has no further rows
	memory *connect.Reservation // of a large row
}

func (c *chunk) identify(row []envelope.Cell) string { return strings.Join(c.table.keyOf(row), "\x00") }

func (c *chunk) add(row []envelope.Cell) {
	c.byKey[c.identify(row)] = len(c.rows)
	c.rows, c.last = append(c.rows, row), c.table.keyOf(row)
}

// drop gives up the chunk, which is then read again.
func (w *window) drop() {
	if w.chunk != nil {
		w.chunk.memory.Release()
	}
	w.chunk, w.reading, w.missed, w.bytes = nil, false, nil, 0
}

// hold takes the chunk that was read in the background, and applies the changes that have come meanwhile.
func (w *window) hold(c *chunk) {
	missed, complete := w.missed, w.bytes <= missedBytes
	w.drop()
	w.chunk, w.sent = c, slices.DeleteFunc(w.sent, c.view.sees)
	if !complete {
		w.drop()
		w.pace.TimedOut()
	}
	for _, m := range missed {
		w.apply(m)
	}
}

// changed takes a change of the log.
func (w *window) changed(m change) {
	if m.table.oid != w.table {
		return
	}
	if len(w.sent) == 0 || w.sent[len(w.sent)-1] != m.by {
		w.sent = append(w.sent, m.by)
	}
	if !w.reading {
		w.apply(m)
		return
	}
	const cellSize = 32
	for _, row := range [][]envelope.Cell{m.old, m.current} {
		for _, cell := range row {
			w.bytes += cellSize + len(cell.Text)
		}
	}
	if w.bytes > missedBytes {
		w.missed = nil
		return
	}
	m.old, m.current = slices.Clone(m.old), slices.Clone(m.current) // the stream uses them again
	w.missed = append(w.missed, m)
}

// apply changes the rows of the chunk that waits.
//
// An updated row stays in the chunk: the record of the update lacks large values that did not change, or may be filtered out.
func (w *window) apply(m change) {
	c, t, old, current := w.chunk, m.table, m.old, m.current
	if c == nil || c.view.sees(m.by) {
		return
	}
	same := func(a, b column) bool {
		return a.Name == b.Name && a.Type.OID == b.Type.OID && a.Modifier == b.Modifier
	}
	if old == nil || t.order != c.table.order || !slices.EqualFunc(t.columns, c.table.columns, same) {
		w.drop()
		return
	}
	key := c.identify(old)
	at, held := c.byKey[key]
	if !held {
		return
	}
	if c.view.Replayed != 0 && current != nil && c.identify(current) != key { // the view may see it, and a move cannot be repeated
		w.drop()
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
