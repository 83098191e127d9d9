package mysql

import (
	"crypto/sha256"
	"encoding/binary"
	"hash"
	"reflect"
	"slices"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// windowBytes bounds the keys of a window.
const windowBytes = 16 << 20

// window merges the snapshot chunks of one table with the changes from the binlog.
//
//	log   ───────┬───────────────────────────────┬─────►
//	           fence     a chunk is read        mark: the chunk is written
//
// The window opens at the stream's position, and chunks are read only once that place is a fence. So a chunk has all changes from before
// the window, and none from after its mark. A row that has not changed in between is therefore current at the mark. For any other row the
// binlog has already produced a complete record, and the window has its key, so the chunk's version is left out. Keys are never ordered
// here.
//
// Without a key, each row that the log has removed cancels one equal row of the copy, and one that it has added may come twice.
// The cancelled row may be another that is only equal. So a second pass over the table writes the cancelled rows that it still finds.
//
// Closing a window is always safe: the next one has a new fence, and goes on from the last chunk that was written.
type window struct {
	queue *[]job
	job   job // the first of that queue
	fence fence

	keys     map[string]int
	keyNames string // of the rows that they came from
	bytes    int
	key      []byte // reused
	hash     hash.Hash

	table       *table // of the last chunk
	interrupted bool   // the log has closed it

	// These are for a table without a key.
	inexact   bool           // a copied row may differ from all that the log has given, so message.key.columns identify it, if set
	cancelled map[string]int // the rows that were left out
	sought    map[string]int // those of the first pass; nil during it
}

// chunk has the next rows of a snapshot.
type chunk struct {
	rowBatch
	definition *definition // nil: the table is gone
	order      string      // see capture.Job
	passed     int64       // rows of the table before these
	mark       binlog.Position
	memory     *connect.Reservation
}

// currentWindow returns the window of the job that is due, and opens it if the stream is between transactions. It may return nil.
// All transactions that earlier sessions have processed lie before floor.
func (s *stream) currentWindow(floor binlog.Position) *window {
	queue := s.queue()
	if w := s.window; w != nil && (w.queue != queue || !reflect.DeepEqual(w.job, (*queue)[0])) {
		s.window = nil
	}
	if s.window != nil || queue == nil || s.open.phase != between || len(s.Partial) > 0 {
		return s.window
	}
	w := &window{queue: queue, job: (*queue)[0], fence: fence{at: floor}, keys: map[string]int{}, hash: sha256.New()}
	w.cancelled = map[string]int{}
	w.inexact = s.queryOf(w) != "" || s.frame.SkipsUpdates()
	if changed := s.feedOf(w.job.Table).changed; changed.File != "" && changed.Compare(floor) >= 0 {
		w.fence.at = binlog.Position{File: changed.File, Offset: changed.Offset + 1}
	}
	w.fence.prepared, w.fence.committed = slices.Clone(s.Prepared), slices.Clone(s.committed)
	if s.gtids != nil {
		w.fence.gtids = new(s.gtids.Clone())
	}
	s.window = w
	return w
}

// interrupt closes the window because of what the log has brought.
func (s *stream) interrupt() {
	s.window.interrupted = true
	s.window = nil
}

// queryOf returns the user's query for the job of a window, or "".
func (s *stream) queryOf(w *window) string {
	if w.job.Query == "" && w.queue == &s.Snapshot {
		return capture.OverrideOf(s.config, w.job.Table.String())
	}
	return w.job.Query
}

// remember notes the rows, either of which may be nil, of a record from the log.
func (s *stream) remember(t *table, before, after []envelope.Cell) {
	w := s.window
	if w == nil || w.job.Table != t.relation {
		return
	}
	if w.bytes == 0 {
		w.keyNames = t.keyNames()
	}
	if before != nil {
		w.identify(t, before)
		w.count(1)
	}
	if after != nil && w.identify(t, after) {
		w.count(1)
	} else if after != nil && w.keys[string(w.key)] > 0 {
		w.count(-1)
	}
	if w.bytes > windowBytes {
		s.interrupt()
		if w.table != nil && w.job.After == nil {
			// Verdict: harmless.
			s.log.Warn("restarting the snapshot of a table from its first row, because too many rows changed while it was read", "table", t.String())
		}
	}
}

// identify sets w.key to the key of a row. If the table has none, it takes a hash of the row, and returns false.
func (w *window) identify(t *table, row []envelope.Cell) (keyed bool) {
	w.key = t.appendKey(w.key[:0], row)
	if len(w.key) > 0 && (t.key != nil || w.inexact) {
		return true
	}
	w.hash.Reset()
	for i, cell := range row {
		if string(cell.Text) == "-0" { // MariaDB has that sign only in its log
			cell.Text = cell.Text[1:]
		}
		if i < len(t.columns) && t.needs(i) && cell.Text != nil {
			w.key = binary.AppendUvarint(append(w.key[:0], t.columns[i].Name...), uint64(len(cell.Text)))
			w.hash.Write(w.key)
			w.hash.Write(cell.Text)
		}
	}
	w.key = w.hash.Sum(w.key[:0])
	return false
}

func (w *window) count(n int) {
	const perKey = 48
	if w.settled() {
		return
	}
	known := len(w.keys)
	w.keys[string(w.key)] += n
	w.bytes += (len(w.keys) - known) * (perKey + len(w.key))
}

// settled reports whether this is a second pass that does not seek the row of w.key.
func (w *window) settled() bool { return w.sought != nil && w.sought[string(w.key)] == 0 }

// leavesOut reports whether the log has overtaken a row of a chunk, or the first pass has written it.
func (w *window) leavesOut(row []envelope.Cell) bool {
	if len(w.keys) == 0 && w.sought == nil {
		return false
	}
	keyed := w.identify(w.table, row)
	switch {
	case w.settled():
	case w.keys[string(w.key)] == 0:
		if w.sought != nil && !keyed {
			w.sought[string(w.key)]--
		}
		return false
	case w.table.key == nil:
		w.cancelled[string(w.key)]++
		if !keyed {
			w.count(-1)
		}
	}
	return true
}

// due reports whether the stream has reached the mark of a chunk.
func (s *stream) due(c *chunk) bool { return s.open.phase == between && s.read.Compare(c.mark) >= 0 }

// merge writes a chunk of the current window that is due. It reports whether that completes the job.
func (s *stream) merge(c *chunk) (complete bool, err error) {
	w := s.window
	if w.table == nil && c.definition != nil {
		s.noteLayout(c.definition)
		s.lineage.Defined(c.definition.outline(capture.AgeUnknown), s.Renames.namesByColumn) // only the user can have asked for a withheld table
		s.noteUnnumbered(c.definition)
		if w.table, err = s.table(c.definition); err != nil {
			return false, err
		}
	}
	if w.table != nil && w.bytes > 0 && w.keyNames != w.table.keyNames() { // the stream has an outdated answer of the catalog
		s.feedOf(w.job.Table).logged = nil
		s.interrupt()
		return false, nil
	}
	if !w.job.Narrowed() && (c.passed == 0 || c.definition == nil) {
		if s.queryOf(w) == "" && w.sought == nil && s.BeginEpoch(&w.job) {
			s.window = nil
			return false, nil
		}
		s.CopyBegun(w.job.Table, w.job.Table.hash().short()) // first, so that a divergence about this chunk outlasts the snapshot
		s.lineage.Release(w.job.Table.String())
	}
	if err := s.writeChunk(c); err != nil {
		return false, err
	}
	w.job.Order, w.job.After, w.job.Rows = c.order, c.after, c.passed+int64(len(c.rows))
	(*w.queue)[0] = w.job
	switch {
	case !c.last:
		return false, nil
	case len(w.cancelled) > 0 && w.sought == nil:
		s.window = nil
		s.currentWindow(w.fence.at).sought = w.cancelled
		return false, nil
	case len(w.cancelled) > 0:
		s.AddDivergence(divergence{Table: w.job.Table, Cause: capture.EqualRows})
	case !w.job.Narrowed():
		s.CopyEnded(w.job)
	}
	s.endJob()
	return true, nil
}

// endJob drops the job of the window.
func (s *stream) endJob() {
	*s.window.queue = (*s.window.queue)[1:]
	s.window, s.Initial = nil, s.Initial && len(s.Snapshot) > 0
}

func (s *stream) writeChunk(c *chunk) error {
	w, records := s.window, s.records
	from := sourceInfo{time: s.now, file: s.at.File, pos: uint64(s.at.Offset)}
	rows := slices.DeleteFunc(slices.Clone(c.rows), w.leavesOut)
	var source connect.Value
	for i, cells := range rows {
		if last := i == len(rows)-1; i < 2 || last { // the rows in between share it
			source = s.source(w.job.Table, s.marker(i == 0 && c.passed == 0, last && c.last), from)
		}
		if row, err := w.table.decode(cells); err == nil {
			s.NoteLoss(s.config, w.job.Table, w.table.writer)
			records = w.table.writer.Read(records, row, source, s.now)
		} else if err := s.outside.Tolerate(err); err != nil {
			return err
		}
	}
	if w.job.Automatic {
		envelope.MarkResent(records[len(s.records):])
	}
	if !w.job.Narrowed() && s.queryOf(w) == "" {
		envelope.MarkSnapshot(records[len(s.records):], w.job.Table.String(), c.passed == 0, c.last)
	}
	s.records = records
	return nil
}

// marker returns the field source.snapshot of a row, which may be the first or the last of its table.
func (s *stream) marker(first, last bool) string {
	switch {
	case s.window.queue == &s.Incremental:
		return "incremental"
	case last && len(s.Snapshot) == 1:
		return "last"
	case last:
		return "last_in_data_collection"
	case first:
		return "first_in_data_collection"
	}
	return "true"
}
