package jdbc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/internal/values/completeness"
	"github.com/millrace-io/millrace/internal/values/digits"
	"github.com/millrace-io/millrace/internal/values/envelope"
	"github.com/millrace-io/millrace/internal/values/unavailable"
)

const sinkApplication = "millrace-jdbc-sink"

// sink is the task of both JDBC sink classes. It writes records to tables.
type sink struct {
	t       *connect.SinkContext
	c       connect.Config
	mapper  rowMapper
	encoder encoder
	mode    string // insert.mode
	fold    bool   // quote.sql.identifiers=never
	evolves bool   // auto.evolve

	strict bool              // a number that its column would round is refused
	terms  *strings.Replacer // puts the keys of the class into errors; nil: those of Confluent

	db     writer
	tables map[string]*target // by the result of table.name.format
	warned map[[3]string]bool // see warnOnce
	round  int                // counts transactions

	rowTerms []string // the result of bind, whose memory the next row uses

	keys       keyRecords
	collisions collisions
	progress   progress
	deferrals  deferrals

	worker  Worker             // zero except in a worker's task
	rounded map[[2]string]bool // the tables and columns that reportLoss has reported in this call of Put
	// refused has the widenings that the database has refused on this connection. Without it, each transaction would try them again.
	refused map[string]error
	// origins has up to two source tables of the rows that the task has written to each table. Without it: 1. a source that sets no
	// envelope.SharedHeader routes two tables to one topic, 2. one is truncated, 3. the sink deletes the rows of both.
	origins map[string][]envelope.Origin
	writers map[string]map[completeness.Writer]bool // by table: see followBaseline

	skipsUnwritable bool // unwritable.record.handling.mode=skip
	exclusive       bool // tables.exclusive

	failures int                            // transient ones, since a record was last written or refused
	changes  map[recordID]*incompleteChange // of a poll; they last through its retries, which lack the records that are done
}

func openSink(ctx context.Context, c connect.Config, t *connect.SinkContext) (connect.SinkTask, error) {
	s, err := newSink(c, t)
	if err != nil {
		return nil, err
	}
	s.worker, _ = ctx.Value(workerKey{}).(Worker)
	return s, nil
}

func newSink(c connect.Config, t *connect.SinkContext) (*sink, error) {
	d, err := parseAddress(address.Get(c))
	if err != nil {
		return nil, err
	}
	if d.isReadOnly() {
		return nil, errors.New("connection.url has readOnly=true, so the sink cannot write; remove the parameter")
	}
	z, err := loadZone(timezone.Get(c))
	if err != nil {
		return nil, err
	}
	s := &sink{t: t, c: c, mode: insertMode.Get(c), fold: quoting.Get(c) == "never", tables: map[string]*target{}}
	s.db, s.strict, s.warned = d.writer(s), isMySQL(c), map[[3]string]bool{}
	s.changes = map[recordID]*incompleteChange{}
	s.rounded, s.refused = map[[2]string]bool{}, map[string]error{}
	s.collisions.claims = map[string]string{}
	s.progress.partitions = map[connect.TopicPartition]*partitionProgress{}
	s.origins, s.writers = map[string][]envelope.Origin{}, map[string]map[completeness.Writer]bool{}
	s.evolves = autoEvolve.Get(c)
	s.mapper = rowMapper{table: tableName.Get(c), mode: keyMode.Get(c), stringColumn: stringColumn.Get(c), keys: keyFields.Get(c), fields: valueFields.Get(c),
		epochs: epochFields.Get(c), remove: deleteEnabled.Get(c), defaults: nullDefaults.Get(c)}
	s.mapper.precision, s.keys = keyPrecision.Get(c), newKeyRecords(d.database())
	s.mapper.keyDefaults = !nullDefaults.IsSet(c)
	s.mapper.unavailable = unavailable.New(placeholderKey.Get(c))
	s.encoder = encoder{zone: z.Location, dateZone: time.UTC, julian: calendar.Get(c) == "LEGACY", epochUnits: 1e6}
	s.encoder.binaryStrings = binaryStrings.Get(c)
	s.encoder.plain = logicalMode.Get(c) == "plain"
	s.mapper.plain = s.encoder.plain
	if dateZone.Get(c) == "DB_TIMEZONE" {
		s.encoder.dateZone = z.Location
	}
	if epochUnit.Get(c) == "nanoseconds" {
		s.encoder.epochUnits = 1e9
	}
	return s, nil
}

func (s *sink) Close() error { return s.db.disconnect() }

// Put writes records in their order, batch.size in a transaction, and reports each transaction.
func (s *sink) Put(ctx context.Context, records []connect.SinkRecord) error {
	clear(s.rounded)
	defer s.t.Retrying(nil)
	records, err := s.withoutWritten(ctx, records)
	if err != nil {
		return err
	}
	s.findIncompleteChanges(records)
	defer s.pauseWaiting()
	if err := s.putUnlessStalled(ctx, records); err != nil {
		return err
	}
	if err := s.retryWaiting(ctx); err != nil {
		return err
	}
	if len(s.deferrals.stalls) == 0 {
		clear(s.changes)
	}
	return nil
}

func (s *sink) put(ctx context.Context, records []connect.SinkRecord) error {
	rows, marks := make([]row, 0, len(records)), make([]connect.Mark, 0, len(records))
	for i := range records {
		r, err := s.mapper.row(&records[i])
		if r.action == removeAll {
			if err := s.write(ctx, rows, marks); err != nil { // they may create the table
				return err
			}
			rows, marks = rows[:0], marks[:0]
			err = s.checkTruncation(ctx, &r, &records[i])
		}
		if s.mode == "insert" || s.mapper.mode == "kafka" {
			envelope.CheckAppended(s.t, &records[i])
		}
		if err != nil {
			if s.skipUnwritable(&r, records[i].Mark, err) {
				continue
			}
			if err := s.write(ctx, rows, marks); err != nil { // the earlier records first
				return err
			}
			rows, marks = rows[:0], marks[:0]
			if errors.Is(err, connect.ErrRetriable) {
				return err
			}
			if err := s.reject(&r, records[i].Mark, s.explained(&r, err)); err != nil {
				return err
			}
			continue
		}
		if r.action == ignore {
			if r.skipped != "" {
				// Verdict: setting delete.enabled truncate.enabled: The JDBC sink deletes nothing unless the user asks for it, and keeps rows
				// that may be another's.
				s.t.Ignored(1, r.skipped)
			}
			if r.skipped == skippedTruncation {
				if err := s.endBaseline(ctx, r.table); err != nil {
					return err
				}
			}
			if r.skipped == skippedTruncation && !s.mapper.events.truncateChosen {
				// Verdict: setting delete.enabled truncate.enabled: The JDBC sink deletes nothing unless the user asks for it, and keeps rows
				// that may be another's.
				s.t.ReportLoss(tableLoss(&r, "truncated", "keeps rows that the source has truncated (record %s). "+
					"Set truncate.enabled to true or false, and %s.", records[i].Mark, repairAdvice))
			}
			s.t.Done(records[i].Mark)
			continue
		}
		s.noteOrigin(&r, records[i].Value.Value)
		r.change = s.changes[recordIDOf(records[i].Mark)]
		r.mark, r.record = records[i].Mark, &records[i]
		r.changedKey = header(&records[i], digits.ChangedKeyHeader).Str()
		r.checkCascade = r.action != store && !allowCascades.Get(s.c) && !envelope.LacksCascades(&records[i].Record)
		rows, marks = append(rows, r), append(marks, records[i].Mark)
	}
	return s.write(ctx, rows, marks)
}

// write commits a transaction, or splits it to find the records that the database refuses.
func (s *sink) write(ctx context.Context, rows []row, marks []connect.Mark) error {
	if len(rows) == 0 {
		return nil
	}
	defer s.t.Retrying(nil)
	count, err := len(rows), s.transaction(ctx, rows)
	if first, ok := errors.AsType[firstRecordsError](err); ok {
		count = first.split(marks)
		if err = s.transaction(ctx, rows[:count]); s.isRefusal(err) { // a deferred constraint may need the later records
			s.progress.together = true
			defer func() { s.progress.together = false }()
			return s.write(ctx, rows, marks)
		}
	}
	if err == nil {
		for i := range count {
			s.finish(&rows[i])
		}
		s.failures = 0
		return s.write(ctx, rows[count:], marks[count:])
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if errors.Is(err, connect.ErrRetriable) { // of the group, which max.retries does not limit
		return err
	}
	if trimErrors.Get(s.c) {
		err = withoutValues(err)
	}
	switch kind := classify(err); {
	case kind == fatal:
		return s.reworded(err)
	case kind == transient:
		return s.retryLater(ctx, err)
	case len(rows) == 1:
		s.failures = 0
		if s.skipUnwritable(&rows[0], marks[0], err) {
			return nil
		}
		if err := s.refusalWhileWaiting(&rows[0], err); err != nil {
			return err
		}
		return s.reject(&rows[0], marks[0], fmt.Errorf("%w%s", s.explained(&rows[0], err), s.remedy(&rows[0])))
	}
	half := len(rows) / 2
	if err := s.write(ctx, rows[:half], marks[:half]); err != nil {
		return err
	}
	return s.write(ctx, rows[half:], marks[half:])
}

// isRefusal reports whether the sink or the database has refused a transaction. A trigger may raise any SQLSTATE.
func (s *sink) isRefusal(err error) bool {
	return classify(err) == badRecord || (sqlState(err) != "" || mysqlCode(err) != 0) && s.db.connected()
}

// retryLater pauses, and leaves the retry to the worker, which follows rebalances between two calls of Put. A task that retried by
// itself could lose its partitions unnoticed, and write its old records over the newer ones of their next owner.
func (s *sink) retryLater(ctx context.Context, cause error) error {
	s.failures++
	if s.failures > retries.Get(s.c) {
		return fmt.Errorf("tried %d times: %w", s.failures, cause)
	}
	if s.failures == 1 { // in later pauses the worker reports the error
		s.t.Retrying(cause)
	}
	s.progress.reread()
	_ = s.db.disconnect() // tables may have changed, or another host may be the primary
	return cmp.Or(retry.Sleep(ctx, backoff.Get(s.c)), connect.Retry(cause))
}

const oneByOne = "the table's engine has no transactions, so the sink writes records one by one; use InnoDB"

// ensureConnected forgets the tables if it has to connect.
func (s *sink) ensureConnected(ctx context.Context) error {
	if s.db.connected() {
		return nil
	}
	clear(s.tables)
	clear(s.refused)
	clear(s.collisions.claims)
	s.progress.table, s.progress.refused = nil, false
	err := redial(ctx, &s.t.TaskContext, s.c, s.db)
	if classify(err) == badRecord { // a wrong setting of the session has the class of wrong data, and so has a login trigger
		return errorf(fatal, "%w", err)
	}
	return err
}

func (s *sink) transaction(ctx context.Context, rows []row) error {
	if err := s.commitFirstOffset(ctx); err != nil {
		return err
	}
	if err := s.ensureConnected(ctx); err != nil {
		return err
	}
	s.round++
	all := make([]*statement, 0, len(rows))
	for i := range rows {
		rows[i].blockedBy = nil
		if err := s.evolve(ctx, &rows[i], i == 0); err != nil {
			return err
		}
		st, err := s.statementOf(ctx, &rows[i])
		if err != nil {
			return err
		}
		if st == nil {
			continue
		}
		if err := s.checkKeyPrecision(ctx, st); err != nil {
			return err
		}
		if err := s.followBaseline(ctx, st); err != nil {
			return err
		}
		if st.table.noRollback && len(rows) > 1 { // write splits the batch before a part of it is stored
			// Verdict: harmless.
			s.warnOnce(st.row, "", oneByOne)
			return errorf(badRecord, oneByOne)
		}
		if st.row.checkCascade && st.row.change == nil { // the deletion of an incomplete change deletes nothing
			if st.cascades, err = s.cascadesOf(ctx, st.table); err != nil {
				return err
			}
		}
		all = append(all, st)
	}
	notes, err := s.progressOf(ctx, all)
	if err != nil {
		return err
	}
	if err = s.commit(ctx, all, notes...); err == nil && notes != nil && !s.progress.frozen {
		s.noteWritten(all)
	}
	return err
}

// commit runs statements in a transaction, if the task still has its partitions. notes are the result of progressOf.
func (s *sink) commit(ctx context.Context, all []*statement, notes ...*statement) error {
	if err := s.t.Confirm(ctx); err != nil { // a table may have no rollback
		return err
	}
	send := func() error {
		if err := s.sendAll(ctx, all); err != nil || len(all) == 1 && all[0].table.noRollback { // a retry would double that row
			return err
		}
		if len(notes) > 0 && !s.progress.frozen { // sendAll may have deferred a deletion
			if err := s.db.send(ctx, notes); err != nil {
				return err
			}
		}
		return s.t.Confirm(ctx) // the rows are locked now, so a later owner of their partition writes after this commit
	}
	for {
		if err := s.db.transact(ctx, send); !errors.Is(err, errRowsMissing) {
			return err
		}
	}
}

// statementOf returns the statement of a row. It reads the table again before it refuses a row, since a column may have been widened.
func (s *sink) statementOf(ctx context.Context, r *row) (*statement, error) {
	t, err := s.prepare(ctx, r)
	if err != nil {
		return nil, err
	}
	st, err := s.statement(t, r, s.modeOf(r))
	if err == nil || t.round == s.round {
		return st, err
	}
	if _, err := s.load(ctx, r.table); err != nil {
		return nil, err
	}
	return s.statementOf(ctx, r)
}

// errRowsMissing rolls a transaction back, so that it is repeated with more statements that are awaited.
var errRowsMissing = errors.New("an update has found no row")

// sendAll sends the statements together, but waits for the result of a change of a key, and before it checks cascades.
// An upsert that is sent as an update almost always finds its row, so it is awaited only after an attempt in which it has not.
func (s *sink) sendAll(ctx context.Context, all []*statement) error {
	lacksRow := func(i int) bool {
		return all[i].matched == 0 && s.modeOf(all[i].row) != s.mode && !removedBy(all[i+1:], all[i].row)
	}
	first := 0
	for i, st := range all {
		r := st.row
		if r.change != nil && r.change.oldExists {
			return r.change.refusal
		}
		if st.cascades != nil {
			var err error
			switch r.blockedBy, err = s.blockingKey(ctx, st); {
			case err != nil:
				return err
			case r.blockedBy != nil && r.action == removeAll:
				return errBlockedTruncation
			case r.blockedBy != nil:
				s.progress.frozen = true
				first = i + 1
				continue
			}
		}
		inherits := r.rekeyed && s.modeOf(r) != s.mode
		if !st.awaited && !inherits && r.change == nil && i < len(all)-1 && all[i+1].cascades == nil {
			continue
		}
		err := s.db.send(ctx, all[first:i+1])
		if err != nil {
			return err
		}
		for earlier := first; earlier < i; earlier++ {
			if lacksRow(earlier) {
				all[earlier].awaited = true
				err = errRowsMissing
			}
		}
		switch {
		case err != nil:
		case r.action == remove && r.change != nil && st.matched > 0:
			r.change.oldExists = true
			err = r.change.refusal
		case inherits && st.matched > 0:
			// Verdict: harmless.
			s.warnUnavailable(r, inherited)
		case lacksRow(i):
			err = s.insertIncomplete(ctx, st.table, r)
		}
		if err != nil {
			return err
		}
		first = i + 1
	}
	return nil
}

// keyOf names a row for errors and warnings.
func (s *sink) keyOf(r *row) string {
	if trimErrors.Get(s.c) {
		return "[hidden]"
	}
	var parts []string
	for _, f := range r.fields {
		if f.key && !f.value.IsNull() {
			parts = append(parts, fmt.Sprintf("%s=%.100q", f.name, s.encoder.text(f.schema, f.value)))
		}
	}
	return cmp.Or(strings.Join(parts, ", "), "none")
}

// explained adds the table and the key to the error of a record.
func (s *sink) explained(r *row, err error) error {
	return fmt.Errorf("%w (table: %s, key: %s)", s.reworded(err), r.table, s.keyOf(r))
}

func (s *sink) reworded(err error) error {
	if s.terms == nil {
		return err
	}
	return errors.New(s.terms.Replace(err.Error()))
}

// warn writes to the log, and to the events of `millrace connect explain`.
func (s *sink) warn(r *row, column, text string) {
	args := []any{"table", r.table, "column", column, "key", s.keyOf(r)}
	s.t.Log.Warn(text, args...)
	s.t.Event(text, args...)
}

// warnOnce is warn for the first row that a condition of a column affects.
func (s *sink) warnOnce(r *row, column, text string) {
	if key := [3]string{r.table, column, text}; !s.warned[key] {
		s.warned[key] = true
		s.warn(r, column, text)
	}
}
