package postgres

import (
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pglogrepl"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/values/completeness"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// output is the next batch for the worker.
type output struct {
	records []connect.SourceRecord
	at      position // after the records
}

// stream turns the messages of pgoutput into records, and advances the position.
type stream struct {
	*format
	*output
	signalTable string
	signalOID   uint32
	signals     []capture.Signal  // read, and not yet executed
	tables      map[uint32]*table // nil for a table that is not captured
	window      window
	shapes      shapeIndex
	// isHidden, if set, reports whether a table with a captured name was hidden, and no listing has captured it since: see hidden.go.
	isHidden func(*definition) (bool, error)
	// checkPartition, if set, applies the settings that name a partition, before its first change under the name of a partitioned table.
	checkPartition func(root uint32, partition relation) error
	// described is the last table that the server has described in a Relation message since the last change. The server describes a
	// partition after the table under whose name it then sends the change.
	described relation
	// reread, if set, fills in the TOAST values that an update did not change.
	reread func(*table, []envelope.Cell) error
	unfit  error // why the next logical message was not read whole, or nil

	inside bool // between BEGIN and COMMIT
	open   transactionID
	from   sourceInfo
	// repeating is true while the server sends the part of a transaction that the position covers. met counts its changes at at.last.
	repeating bool
	met       int64

	before, after []envelope.Cell // reused
}

func newStream(f *format, out *output, signalTable string) *stream {
	return &stream{format: f, output: out, signalTable: signalTable, tables: map[uint32]*table{}}
}

// step processes the log message at an LSN. If it returns a BadRow, the caller may continue with the next message.
func (s *stream) step(m pglogrepl.Message, at lsn, now time.Time) error {
	switch m := m.(type) {
	case *pglogrepl.RelationMessage:
		return s.describe(m)
	case *pglogrepl.BeginMessage:
		s.begin(m, at)
	case *pglogrepl.OriginMessage:
		s.from.origin, s.from.originAt = m.Name, m.CommitLSN
	case *pglogrepl.CommitMessage:
		s.commit(m.TransactionEndLSN)
	case *pglogrepl.InsertMessage:
		return s.change("INSERT", at, func() error { return s.row(m.RelationID, nil, m.Tuple, now) })
	case *pglogrepl.UpdateMessage:
		return s.change("UPDATE", at, func() error { return s.update(m, now) })
	case *pglogrepl.DeleteMessage:
		return s.change("DELETE", at, func() error { return s.row(m.RelationID, m.OldTuple, nil, now) })
	case *pglogrepl.TruncateMessage:
		s.described = relation{}
		for _, oid := range m.RelationIDs { // Debezium counts each table as a change
			_ = s.change("TRUNCATE", at, func() error { s.truncate(oid, now); return nil })
		}
	case *pglogrepl.LogicalDecodingMessage:
		if m.Transactional {
			return s.change("MESSAGE", at, func() error { return s.message(m, s.from, now) })
		}
		s.at.LastCommit = at // it counts as a transaction of its own
		err := s.message(m, sourceInfo{time: now, commit: at, at: at}, now)
		s.reached(m.LSN)
		return err
	}
	return nil
}

// reached notes that the server has sent all transactions that commit before an LSN.
func (s *stream) reached(at lsn) {
	if s.inside || at <= s.at.commit {
		return
	}
	s.at.commit = at
	if at >= s.at.Runs.End {
		s.at.Runs = runs{}
	}
}

func (s *stream) describe(m *pglogrepl.RelationMessage) error {
	if m.Namespace+"."+m.RelationName == s.signalTable {
		s.signalOID = m.RelationID
	}
	s.described = relation{m.RelationID, m.Namespace, m.RelationName}
	s.noteNames(m)
	s.tables[m.RelationID] = nil
	if !s.frame.Captures(m.Namespace, m.RelationName) {
		return nil
	}
	d, err := s.catalog.described(m, s.from.xid)
	if d.keyUnknown && d.full {
		s.at.recallKey(&d)
	}
	hidden := false
	if err == nil && s.isHidden != nil {
		hidden, err = s.isHidden(&d)
	}
	if err != nil {
		return err
	}
	s.protectNew(&d)
	s.noteSent(&d)
	t, err := s.table(d)
	t.hidden = hidden
	s.tables[m.RelationID] = t
	return err
}

// published returns the table of a change, or nil if the change gives no record.
func (s *stream) published(oid uint32) *table {
	t := s.tables[oid]
	if t == nil || t.hidden || s.at.DropsChange(oid) {
		return nil
	}
	return t
}

func (s *stream) label(at lsn) string { return fmt.Sprintf("%d:%d", s.from.xid, uint64(at)) }

func (s *stream) begin(m *pglogrepl.BeginMessage, at lsn) {
	s.inside, s.from = true, sourceInfo{time: m.CommitTime, xid: m.Xid, commit: s.at.LastCommit}
	s.open = transactionID{m.Xid, m.FinalLSN}
	// Transactions interleave in the log, so the LSN of the position says nothing about any other transaction.
	s.repeating, s.met = s.at.partial() && s.at.xid == m.Xid, 0
	records := s.records
	if s.frame.Transactions() {
		records = s.frame.Begin(records, s.label(at), m.CommitTime)
	}
	if !s.repeating {
		s.records = records
		s.at.xid, s.at.micros, s.at.kind, s.at.last, s.at.count = m.Xid, m.CommitTime.UnixMicro(), kindBegin, at, 0
	}
}

func (s *stream) commit(end lsn) {
	if s.frame.Transactions() {
		s.records = s.frame.End(s.records, s.label(end), s.from.time)
	}
	s.inside, s.repeating, s.at.kind, s.at.LastCommit = false, false, kindCommit, end
	s.at.Trail.End, s.at.Trail.Micros = end, s.from.time.UnixMicro()
	s.reached(end)
}

// change moves the position over a change, and calls write for its records. Those of a repeated change are made and discarded, so
// that the counts of the transaction's metadata are right.
func (s *stream) change(kind string, at lsn, write func() error) error {
	if s.repeating && at == s.at.last {
		s.met++
	}
	s.repeating = s.repeating && s.at.count > 0 && at <= s.at.last && s.met <= s.at.count
	s.from.at = at
	if s.frame.Transactions() {
		s.frame.Identify(s.label(at))
	}
	if s.repeating {
		records, signals := len(s.records), len(s.signals)
		err := write()
		s.records, s.signals = s.records[:records], s.signals[:signals]
		if _, skipped := errors.AsType[capture.BadRow](err); skipped {
			return nil
		}
		return err
	}
	if at != s.at.last {
		s.at.last, s.at.count = at, 0
	}
	s.at.kind = kind
	s.at.count++
	return write()
}

// load returns the table of a change and its rows, either of which may be nil. The table is nil if it is not captured.
func (s *stream) load(oid uint32, old, current *pglogrepl.TupleData) (t *table, before, after []envelope.Cell, err error) {
	partition := s.described
	s.described = relation{}
	if root := s.tables[oid]; root != nil && root.partitioned && partition.oid != 0 && partition.oid != oid && s.checkPartition != nil {
		if err := s.checkPartition(oid, partition); err != nil {
			return nil, nil, nil, err
		}
	}
	_, known := s.tables[oid]
	t = s.published(oid)
	switch {
	case !known:
		return nil, nil, nil, fmt.Errorf("the server sent a change of table %d without its description", oid)
	case t == nil:
		return nil, nil, nil, nil
	case old != nil && len(old.Columns) != len(t.columns), current != nil && len(current.Columns) != len(t.columns):
		return nil, nil, nil, fmt.Errorf("the server sent a row of %s that does not have its %d columns", t.relation, len(t.columns))
	}
	before, after = cellsOf(&s.before, old), cellsOf(&s.after, current)
	for i := range min(len(before), len(after)) {
		if after[i].Unchanged && before[i].Text != nil {
			after[i] = before[i]
		}
	}
	if t.full {
		err = t.allowNulls(before)
	}
	return t, before, after, errors.Join(err, t.allowNulls(after))
}

func cellsOf(buffer *[]envelope.Cell, tuple *pglogrepl.TupleData) []envelope.Cell {
	if tuple == nil {
		return nil
	}
	cells := (*buffer)[:0]
	if cells == nil {
		cells = []envelope.Cell{} // a table may have no columns
	}
	for _, c := range tuple.Columns {
		cells = append(cells, envelope.Cell{Text: c.Data, Unchanged: c.DataType == pglogrepl.TupleDataTypeToast})
	}
	*buffer = cells
	return cells
}

// row takes an insertion or a deletion.
func (s *stream) row(oid uint32, old, current *pglogrepl.TupleData, now time.Time) error {
	if oid == s.signalOID && current != nil {
		s.signals = append(s.signals, signalOf(current))
	}
	t, before, after, err := s.load(oid, old, current)
	if t == nil || err != nil {
		return err
	}
	if after == nil {
		s.window.changed(change{t, s.open, before, nil})
		return s.single(t, before, (*envelope.Writer).Delete, now)
	}
	s.window.changed(change{t, s.open, after, after})
	if err := s.complete(t, after); err != nil { // a row filter makes an insertion of an update
		return err
	}
	return s.single(t, after, (*envelope.Writer).Create, now)
}

// complete has the unchanged values of a row read again, if the row will give a record.
func (s *stream) complete(t *table, row []envelope.Cell) error {
	if s.reread == nil || s.repeating || s.at.Runs.has(t, row, s.open) {
		return nil
	}
	return s.reread(t, row)
}

// signalOf reads a new row of signal.data.collection: its first three columns.
func signalOf(row *pglogrepl.TupleData) capture.Signal {
	var texts [3]string
	for i := range min(len(texts), len(row.Columns)) {
		texts[i] = string(row.Columns[i].Data)
	}
	return capture.Signal{ID: texts[0], Kind: texts[1], Data: texts[2]}
}

// operation is a method of envelope.Writer for one row.
type operation func(*envelope.Writer, []connect.SourceRecord, envelope.Row, connect.Value, time.Time) []connect.SourceRecord

// single writes an insertion or a deletion, unless the snapshot has it.
func (s *stream) single(t *table, cells []envelope.Cell, write operation, now time.Time) error {
	if s.at.Runs.has(t, cells, s.open) {
		return nil
	}
	row, err := s.decodeRow(t, cells)
	if err == nil {
		s.records = write(t.writer, s.records, row, s.source(t.relation, "", s.from), now)
	}
	return err
}

func (s *stream) update(m *pglogrepl.UpdateMessage, now time.Time) error {
	t, before, after, err := s.load(m.RelationID, m.OldTuple, m.NewTuple)
	if t == nil || err != nil {
		return err
	}
	oldKey := before
	if before == nil {
		oldKey = after
	}
	s.window.changed(change{t, s.open, oldKey, after})
	if err := s.complete(t, after); err != nil {
		return err
	}
	switch { // a changed key may have moved the row to the range of another run
	case s.at.Runs.has(t, oldKey, s.open):
		return s.single(t, after, (*envelope.Writer).Create, now)
	case s.at.Runs.has(t, after, s.open):
		return s.single(t, before, (*envelope.Writer).Delete, now)
	}
	old, err := t.decode(before)
	if err != nil {
		return err
	}
	row, err := s.decodeRow(t, after)
	if err == nil {
		s.records = t.writer.Update(s.records, old, row, s.source(t.relation, "", s.from), now)
	}
	return err
}

func (s *stream) truncate(oid uint32, now time.Time) {
	t := s.published(oid)
	if t == nil || s.at.Runs.has(t, nil, s.open) {
		return
	}
	s.at.Runs.forget(oid) // a consumer also drops the rows of later runs, so it needs all later changes
	s.window.changed(change{table: t, by: s.open})
	if s.frame.SkipsTruncations() && !s.repeating {
		s.at.DivergedBy(s.config, oid, capture.RemovedRows, s.from.at, capture.Break{Kinds: completeness.Truncated})
	}
	s.records = t.writer.Truncate(s.records, s.source(t.relation, "", s.from), now)
}

func (s *stream) message(m *pglogrepl.LogicalDecodingMessage, from sourceInfo, now time.Time) error {
	if err := s.unfit; err != nil {
		s.unfit = nil
		return err
	}
	content := s.types.Binary(append([]byte{}, m.Content...)) // Content points into the connection's buffer
	s.records = s.frame.Message(s.records, m.Prefix, content, s.source(relation{}, "", from), now)
	return nil
}
