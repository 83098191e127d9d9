package mysql

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// tableState is the stream's state for a table whose name has occurred in the binlog.
type tableState struct {
	captured bool
	signals  bool // it is signal.data.collection

	logged *binlog.Table // nil before its first row, and after DDL
	table  *table        // of logged
	known  *definition   // the catalog's last answer
	// unnumbered has the integer columns of the key that were last seen without AUTO_INCREMENT, in lower case.
	unnumbered []string
	// sequence is the last table map that has turned out to be that of a sequence.
	sequence *binlog.Table
	// nextColumnQuery is when the catalog is queried again for the table's columns. It is zero if the last query was answered.
	nextColumnQuery time.Time
	// changed is the start of the last transaction of this session that has changed the table.
	changed binlog.Position
}

// uncaptured is the shared state of all tables whose rows are not read.
var uncaptured = &tableState{}

func (s *stream) feedOf(r relation) *tableState {
	const maxNames = 100_000 // some applications make tables with ever new names
	f := s.feeds[r]
	if f != nil {
		return f
	}
	f = &tableState{captured: s.captures(r), signals: r.String() == capture.SignalTable.Get(s.config)}
	if !f.captured && !f.signals {
		f = uncaptured
	}
	if f != uncaptured || len(s.feeds) < maxNames {
		s.feeds[r] = f
	}
	return f
}

// wants reports whether the stream needs the rows of a table.
func (s *stream) wants(database, name string) bool {
	return s.feedOf(relation{database, name}) != uncaptured
}

// change turns a committed binlog event into records. After an error it has added no record.
func (s *stream) change(e *binlog.Event) (err error) {
	t := &s.open
	switch e.Kind {
	case binlog.RowsQuery:
		t.from.query = strings.ToValidUTF8(string(e.SQL), "\uFFFD")
		return nil
	case binlog.Incident:
		return s.gap(e.At, e.Reason)
	case binlog.Unreadable:
		return s.unreadable(e)
	}
	repeated := t.rows < t.written || cmp.Or(cmp.Compare(e.Index, t.inherited.Events), cmp.Compare(e.Row, t.inherited.Rows)) < 0
	records := len(s.records)
	switch {
	case e.Kind == binlog.Query && !repeated:
		err = s.statement(e)
	case !repeated:
		err = s.row(e)
	case e.Kind != binlog.Query && s.frame.Transactions():
		err = s.recount(e)
	}
	if err != nil || repeated {
		s.records = s.records[:records]
	}
	if err != nil {
		return err
	}
	t.rows++
	s.bytes += sizeOf(e)
	return s.outside.flush()
}

func (s *stream) unreadable(e *binlog.Event) error {
	r := relation{e.Table.Database, e.Table.Name}
	if s.feedOf(r).captured {
		return s.gap(e.At, e.Reason, r)
	}
	// Verdict: harmless.
	s.outside.Warn("cannot read a row of the signal table; send the signal again", "at", e.At.String(), "reason", e.Reason)
	return nil
}

// load returns the feed of a row, and its cells, which are valid until the next call.
func (s *stream) load(e *binlog.Event) (f *tableState, before, after []envelope.Cell, err error) {
	r := relation{e.Table.Database, e.Table.Name}
	f = s.feedOf(r)
	other := f.logged != e.Table && !reflect.DeepEqual(f.logged, e.Table) // a second reading has table maps of its own
	if other {
		if is, err := s.isSequence(f, r, e.Table); is || err != nil {
			return uncaptured, nil, nil, err
		}
	}
	if other && f.logged != nil {
		s.invalidateChunk(r) // the DDL was not in the log
	}
	if other || !f.nextColumnQuery.IsZero() && s.now.After(f.nextColumnQuery) {
		if err := s.learn(f, r, e.Table); err != nil {
			return nil, nil, nil, err
		}
	}
	f.logged, f.changed = e.Table, s.open.start
	before = cellsOf(s.before, e.Before)
	if before != nil {
		s.before = before
	}
	after = cellsOf(s.after, e.After)
	if after != nil {
		s.after = after
	}
	return f, before, after, nil
}

// isSequence reports whether a table map is that of a sequence, whose state MariaDB logs as a row. A table may have the same columns,
// so the catalog decides. The user needs no right to a sequence.
func (s *stream) isSequence(f *tableState, r relation, m *binlog.Table) (bool, error) {
	if m == f.sequence || !s.server.mariaDB || m.Columns[0].Name != "next_not_cached_value" {
		return m == f.sequence, nil
	}
	d, err := s.outside.definition(r, &definition{}) // without an answer it counts as a table
	if d != nil || err != nil && errorNumber(err) != tableDenied {
		return false, err
	}
	f.sequence = m
	return true, nil
}

// learn makes the table of a table map.
func (s *stream) learn(f *tableState, r relation, m *binlog.Table) error {
	d, err := s.outside.definition(r, f.known)
	if err != nil {
		return err
	}
	f.nextColumnQuery = time.Time{}
	if d == f.known {
		f.nextColumnQuery = s.now.Add(time.Minute)
	}
	f.known = cmp.Or(d, f.known)
	former := f.table
	f.table, err = s.logged(m, f.known)
	if err == nil {
		s.noteSent(f.table)
	}
	if err == nil && f.captured {
		s.withholdCopy(&f.table.definition)
		s.Breaks.Track(slices.Values([]relation{r}))
	}
	if err == nil && f.captured && former != nil && former.key != nil && !former.sameKey(f.table) {
		s.diverged(r, capture.AlteredKey) // as after a migration, whose ALTER names another table
	}
	return err
}

func (s *stream) row(e *binlog.Event) error {
	f, before, after, err := s.load(e)
	if err == nil && f.captured {
		err = s.write(e, f.table, before, after)
	}
	if err != nil {
		return s.outside.Tolerate(err)
	}
	if !f.signals || e.Kind != binlog.Insert {
		return nil
	}
	var texts [3]string
	for i := range min(len(texts), len(after)) {
		texts[i] = f.table.text(after, i)
	}
	return s.outside.executeSignal(capture.Signal{ID: texts[0], Kind: texts[1], Data: texts[2]})
}

// recount makes the records of a row that is written already, so that the counts of the transaction's metadata are right.
func (s *stream) recount(e *binlog.Event) error {
	f, before, after, err := s.load(e)
	if err == nil && f.captured {
		_ = s.write(e, f.table, before, after) // a bad row was skipped the first time too
	}
	return err
}

// write appends the records of a row. Its error is a capture.BadRow.
func (s *stream) write(e *binlog.Event, t *table, before, after []envelope.Cell) error {
	if s.DropsChange(t.relation) {
		return nil
	}
	old, errOld := t.decode(before)
	row, errRow := t.decode(after)
	if err := cmp.Or(errOld, errRow); err != nil {
		return err
	}
	if after != nil || t.writer.KeyError() != nil {
		s.NoteLoss(s.config, t.relation, t.writer)
	}
	from := s.provenanceOf(e)
	if s.frame.Transactions() && !s.open.announced {
		s.records, s.open.announced = s.frame.Begin(s.records, s.open.id(), from.time), true
	}
	source, records := s.source(t.relation, "", from), len(s.records)
	switch e.Kind {
	case binlog.Insert:
		s.records = t.writer.Create(s.records, row, source, s.now)
	case binlog.Update:
		s.records = t.writer.Update(s.records, old, row, source, s.now)
	default:
		s.records = t.writer.Delete(s.records, old, source, s.now)
	}
	if len(s.records) > records { // without a record, as under skipped.operations, the copy must write the row
		s.remember(t, before, after)
	}
	return nil
}

func (s *stream) provenanceOf(e *binlog.Event) sourceInfo {
	t := &s.open
	if t.from.gtid == "" && !t.gtid.IsZero() {
		t.from.gtid = t.gtid.String()
	}
	p := t.from
	p.serverID, p.file, p.pos, p.row = e.ServerID, e.At.File, uint64(e.At.Offset), e.Row
	if p.time.IsZero() {
		p.time = time.Unix(int64(e.Time), 0)
	}
	return p
}
