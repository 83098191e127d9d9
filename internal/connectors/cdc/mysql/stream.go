package mysql

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/cdc/mytypes"
	"github.com/millrace-io/millrace/internal/connectors/cdc/statement"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// streamEnv is what the stream needs in addition to the events. The session implements it, and tests have their own implementation.
type streamEnv interface {
	// definition asks the catalog. It returns nil if there is no such table, and known if the catalog does not answer in time.
	definition(r relation, known *definition) (*definition, error)
	// captured returns the captured tables that the catalog has now.
	captured() ([]relation, error)
	// reread returns the events from a position to the end of the log. Its error is errPurged if the server lacks that file.
	reread(from binlog.Position, withRows bool) iter.Seq2[*binlog.Event, error]
	// files returns the files of the log, the oldest first.
	files() ([]binlog.Position, error)
	// sinks returns the sinks that may consume a table.
	sinks(relation) []capture.Sink
	// executeSignal carries out a signal.
	executeSignal(capture.Signal) error
	// flush may pass the pending records to the worker. The stream calls it whenever the position fits the records.
	flush() error
	Tolerate(error) error
	Warn(what string, args ...any)
}

var errPurged = errors.New("the file is purged")

// stream turns binlog events into records, and advances the position. This file finds the boundaries and the outcome of each transaction.
type stream struct {
	*format
	outside streamEnv
	config  connect.Config
	mode    capture.Mode
	server  server
	limit   int // heldBytes

	position                        // after the records, but for the open transaction; see offset
	records  []connect.SourceRecord // the next batch
	bytes    int                    // that they came from
	now      time.Time

	// read is the position before which all transactions are read. It may lie inside one that the server skips, so it is never stored.
	read binlog.Position
	// horizon is the end of the log when the session began. All that earlier sessions have written lies before it.
	horizon binlog.Position
	// lastCommit is the time of the last new transaction of this session, in seconds, or 0.
	lastCommit int64
	// previous has the GTIDs before a file, until its first transaction shows whether gtid_mode was turned on during the session.
	previous *binlog.GTIDSet
	// unchecked is the state of replication that the position takes at the horizon, or nil; see noteReplication.
	unchecked *replication

	open      transaction
	body      transactionBuffer
	waiting   map[string]*transactionBuffer // of prepared XA transactions, by their XID
	committed []string                      // the XIDs of the last commits
	feeds     map[relation]*tableState
	pending   pendingTables
	shadows   shadowChanges
	window    *window // nil: no table is being copied

	recentlyDefined capture.NameSet // the tables with DDL since the last listing began; see creations

	before, after []envelope.Cell // reused
	nextWarning   time.Time       // of writeWithoutRows
}

// phase says what the stream expects.
type phase int

const (
	between   phase = iota // a transaction
	single                 // one statement, which is the whole transaction, or BEGIN
	compound               // changes, and then a commit or a rollback
	preparing              // changes, and then XA PREPARE
)

// transaction is the transaction that the stream is reading.
type transaction struct {
	phase phase
	gtid  binlog.GTID
	start binlog.Position
	from  sourceInfo
	known bool // the position has its GTID, so it is passed over

	rows, written int64            // that have been met, and that earlier sessions have written
	inherited     debeziumProgress // Events is the index of an event here
	announced     bool             // the frame has begun it
}

func (t *transaction) id() string {
	if t.gtid.IsZero() {
		return fmt.Sprintf("file=%s,pos=%d", t.start.File, t.start.Offset)
	}
	return t.gtid.String()
}

func newStream(c connect.Config, f *format, outside streamEnv, at position) *stream {
	s := &stream{format: f, outside: outside, config: c, mode: modeOf(c), limit: heldBytes, position: at,
		waiting: map[string]*transactionBuffer{}, feeds: map[relation]*tableState{}, shadows: shadowChanges{}}
	f.protected = &s.protections
	return s
}

// resumeAfter returns the GTIDs after which the dump must begin, or nil if it must begin at the file position.
//
// By file position, MySQL needs no search, and skips nothing that it has logged while gtid_mode was off. The stream then passes over the
// transactions that it has. MariaDB's GTIDs cannot tell those, because their numbers need not rise.
func (s *stream) resumeAfter() *binlog.GTIDSet {
	if s.gtids == nil || !s.server.mariaDB && s.Log != (fileID{}) {
		return nil
	}
	return new(s.gtids.Clone())
}

// offset returns the position after the records.
func (s *stream) offset() connect.Fields {
	p := s.position
	p.Joining = s.mode.Copies && len(s.pending.tables) > 0
	if rows := max(s.open.rows, s.open.written); rows > 0 {
		p.Partial = append(slices.Clip(p.Partial), partialTransaction{s.open.id(), rows})
	}
	return p.fields()
}

// step takes the next event. After an error the offset still fits the records, but the stream takes no further event.
func (s *stream) step(e *binlog.Event) error {
	st := s.parse(e)
	if e.Kind == binlog.Query {
		s.noteDefinitions(&st)
	}
	if s.open.phase == between && (e.Kind == binlog.Query || e.Kind == binlog.Incident) {
		s.begin(e) // Debezium's offsets lie after the GTID
	}
	switch {
	case e.Kind == binlog.Begin, e.Kind == binlog.FileStart:
		return s.start(e)
	case s.open.phase == between:
		return s.pass(e)
	case s.open.known:
		s.enter(e, st)
	default:
		if err := s.take(e, st); err != nil {
			return err
		}
	}
	if ends(e, st) || s.open.phase == single && (e.Kind == binlog.Query || e.Kind == binlog.Incident) {
		return s.end(e)
	}
	return nil
}

// parse returns the statement of an event. It is inert unless the event is a query.
func (s *stream) parse(e *binlog.Event) statement.Statement {
	switch {
	case e.Kind != binlog.Query:
		return statement.Statement{Kind: statement.Inert}
	case string(e.SQL) == "BEGIN":
		return statement.Statement{Kind: statement.Begin}
	}
	session := statement.Session{Database: e.Database, SQLMode: e.SQLMode, MariaDB: s.server.mariaDB, LowerCase: s.server.lowerCase}
	return statement.Parse(mytypes.UTF8(e.Collation, e.SQL), session)
}

// ends reports whether an event is the last of a transaction that has several.
func ends(e *binlog.Event, st statement.Statement) bool {
	switch st.Kind {
	case statement.Commit, statement.Rollback, statement.XACommit, statement.XACommitOnePhase, statement.XARollback:
		return true
	}
	return e.Kind == binlog.Commit || e.Kind == binlog.Prepare
}

// isChange reports whether an event belongs to the body of its transaction.
func isChange(e *binlog.Event, st statement.Statement) bool {
	switch e.Kind {
	case binlog.Insert, binlog.Update, binlog.Delete, binlog.Unreadable, binlog.Incident, binlog.RowsQuery:
		return true
	}
	return st.Kind.Defines() || st.Kind == statement.Write || st.Kind == statement.Unknown
}

// start takes the first event of a transaction or of a file.
func (s *stream) start(e *binlog.Event) error {
	if s.open.phase != between { // the server crashed while it logged the transaction, and has rolled it back
		if err := s.checkUnwritten(); err != nil {
			return err
		}
		s.open = transaction{}
	}
	if e.Kind == binlog.Begin {
		if err := s.checkNumber(e); err != nil {
			return err
		}
		s.begin(e)
		return nil
	}
	if s.Log == (fileID{}) || e.At.Compare(s.at) > 0 {
		s.at, s.Log = e.At, fileID{Name: e.At.File, Created: e.Time, Server: e.ServerID, UUID: s.server.uuid}
	}
	return s.pass(e)
}

// checkUnwritten is for a transaction that turns out to be rolled back.
func (s *stream) checkUnwritten() error {
	if max(s.open.rows, s.open.written) == 0 {
		return nil
	}
	return s.gap(s.open.start, "a large transaction was rolled back after its first rows had been written")
}

func endOf(e *binlog.Event) binlog.Position { return binlog.Position{File: e.At.File, Offset: e.End} }

// pass takes an event between two transactions.
func (s *stream) pass(e *binlog.Event) error {
	switch e.Kind {
	case binlog.Insert, binlog.Update, binlog.Delete, binlog.Unreadable:
		return errors.New("the offset lies inside a transaction; set pos to the start of one")
	case binlog.Heartbeat:
		return s.reach(e.At)
	case binlog.PreviousGTIDs: // a change of gtid_mode begins a new file, so older files may have transactions without a GTID
		if s.gtids == nil && e.At.Compare(startOf(s.horizon)) >= 0 {
			s.previous = new(e.Previous.Clone())
		}
		if s.gtids == nil && s.server.gtids {
			s.gtids = s.previous
		}
	}
	s.advance(endOf(e))
	return s.reach(endOf(e))
}

// advance moves the position to a position between two transactions. A dump by GTID may begin before the position.
func (s *stream) advance(to binlog.Position) {
	if to.File == s.at.File {
		s.at.Offset = max(s.at.Offset, to.Offset)
	}
}

func (s *stream) reach(to binlog.Position) error {
	if to.Compare(s.read) > 0 {
		s.read = to
	}
	if s.read.Compare(s.horizon) >= 0 {
		s.advance(s.horizon)
		s.Partial, s.Inherited = nil, debeziumProgress{}
		if s.unchecked != nil {
			s.replication, s.unchecked = *s.unchecked, nil
		}
	}
	return s.joinPending()
}

func (s *stream) begin(e *binlog.Event) {
	t := &s.open
	*t = transaction{phase: single, gtid: e.GTID, start: e.At}
	s.body.reset(e.At)
	if e.Committed != 0 {
		t.from.time = time.UnixMicro(e.Committed)
	}
	switch {
	case !s.server.mariaDB:
		s.gtids = cmp.Or(s.gtids, s.previous)
		s.previous = nil
		t.known = s.gtids != nil && !e.GTID.IsZero() && s.gtids.Has(e.GTID)
		if e.Kind == binlog.Begin && e.GTID.IsZero() {
			s.gtids = nil
		}
	case e.Kind != binlog.Begin, e.Standalone:
	case e.XID != "":
		t.phase = preparing
	default:
		t.phase = compound
		s.inherit(e)
	}
	if i := slices.IndexFunc(s.Partial, func(p partialTransaction) bool { return p.ID == t.id() }); i >= 0 {
		t.written = s.Partial[i].Rows
		s.Partial = slices.Delete(s.Partial, i, i+1)
	}
}

// enter takes the statement with which MySQL begins a transaction of several events.
func (s *stream) enter(e *binlog.Event, st statement.Statement) {
	switch st.Kind {
	case statement.Begin:
		s.open.phase, s.open.from.thread = compound, e.Thread
		s.inherit(e)
	case statement.XAStart:
		s.open.phase, s.open.from.thread = preparing, e.Thread
	}
}

// inherit takes the event from which Debezium counts. In the log of another server no transaction begins at its position.
func (s *stream) inherit(e *binlog.Event) {
	if s.Inherited.At == e.At {
		s.open.inherited = debeziumProgress{Events: e.Index + s.Inherited.Events, Rows: s.Inherited.Rows}
	}
}

// take takes an event inside a transaction.
func (s *stream) take(e *binlog.Event, st statement.Statement) error {
	switch {
	case isChange(e, st):
		return s.hold(e)
	case e.Kind == binlog.Prepare && !e.OnePhase:
		s.prepare(e.XID)
	case st.Kind == statement.XACommit:
		return s.commitPrepared(st.Label)
	case st.Kind == statement.XARollback:
		s.forgetPrepared(st.Label)
	case st.Kind == statement.Rollback:
		s.body.undo(0)
		return s.checkUnwritten()
	default:
		s.enter(e, st)
		return s.applySavepoint(&s.body, e, st)
	}
	return nil
}

func (s *stream) applySavepoint(b *transactionBuffer, e *binlog.Event, st statement.Statement) error {
	if !b.applySavepoint(st) {
		return s.gap(e.At, fmt.Sprintf("a transaction rolls back to the savepoint %q, which the log does not have", st.Label))
	}
	return nil
}

// hold adds a change to the body. A large transaction without savepoints is written as it comes, since it is hardly ever undone.
func (s *stream) hold(e *binlog.Event) error {
	b := &s.body
	if s.open.phase == preparing || b.savepoints != nil || b.released == 0 && b.bytes+sizeOf(e) <= s.limit {
		b.add(e, s.limit)
		return nil
	}
	if err := s.release(b); err != nil {
		return err
	}
	b.count++
	b.released++
	return s.change(e)
}

// release writes the changes of a body that are neither written nor undone.
func (s *stream) release(b *transactionBuffer) error {
	if b.spilled {
		return s.releaseFromLog(b)
	}
	for i := range b.held {
		if e := &b.held[i]; b.survives(b.released+int64(i), e) {
			if err := s.change(e); err != nil {
				return err
			}
		}
	}
	b.released = b.count
	b.drop()
	return nil
}

func (s *stream) releaseFromLog(b *transactionBuffer) error {
	number := int64(-1)
	return s.revisit(b.start, func(e *binlog.Event, st statement.Statement) error {
		if !isChange(e, st) {
			return nil
		}
		number++
		if number < b.released || !b.survives(number, e) {
			return nil
		}
		return s.change(e)
	})
}

// revisit reads the transaction at a position again.
func (s *stream) revisit(start binlog.Position, visit func(*binlog.Event, statement.Statement) error) error {
	for e, err := range s.outside.reread(start, true) {
		if err != nil {
			return err
		}
		st := s.parse(e)
		if err := visit(e, st); err != nil || ends(e, st) {
			return err
		}
	}
	return connect.Retry(fmt.Errorf("the server has not sent the whole transaction at %s", start))
}

// end writes the rest of the open transaction, and moves the position over it.
func (s *stream) end(e *binlog.Event) error {
	if err := s.release(&s.body); err != nil {
		return err
	}
	t := &s.open
	if t.announced {
		s.records = s.frame.End(s.records, t.id(), s.provenanceOf(e).time)
	}
	if s.gtids != nil && !t.gtid.IsZero() {
		s.gtids.Add(t.gtid)
	}
	if !t.known {
		s.seconds, s.lastCommit, s.serverID = int64(e.Time), int64(e.Time), e.ServerID
	}
	s.open = transaction{}
	s.advance(endOf(e))
	return s.reach(endOf(e))
}
