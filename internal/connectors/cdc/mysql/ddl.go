package mysql

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/cdc/mytypes"
	"github.com/millrace-io/millrace/internal/connectors/cdc/statement"
	"github.com/millrace-io/millrace/internal/values/completeness"
)

func relationOf(n statement.Name) relation { return relation{n.Database, n.Table} }

// statement handles a change that the binlog has as an SQL statement, such as DDL.
func (s *stream) statement(e *binlog.Event) (err error) {
	st := s.parse(e)
	held, silenced, heldNames := s.Held, s.Silenced, s.HeldNames
	defer func() {
		if err != nil { // the next session reads the statement again, and must not move the holds twice
			s.Held, s.Silenced, s.HeldNames = held, silenced, heldNames
		}
	}()
	var tables []relation // that are captured
	for _, name := range st.Tables {
		if r := relationOf(name); s.captures(r) && !slices.Contains(tables, r) {
			tables = append(tables, r)
		}
	}
	// Some applications repeat CREATE TABLE IF NOT EXISTS all the time. A table that is really new has all its rows in the log.
	if st.Kind != statement.CreateTable || st.Unlogged || st.Replaces {
		for _, r := range tables {
			s.invalidateChunk(r)
		}
	}
	if len(tables) > 0 && st.Kind != statement.Write {
		if err := s.endCorrected(tables); err != nil {
			return err
		}
	}
	s.shadows.note(e, st)
	s.noteRenames(st)
	if err := s.noteHolds(st); err != nil {
		return err
	}
	s.noteExposures(st)
	s.publish(e, st, tables)
	if st.Kind == statement.AlterTable && len(tables) > 0 {
		if err := s.checkKeyTypes(st, tables[0]); err != nil {
			return err
		}
		s.checkRenumbering(st, tables[0])
		s.altered(e, st, tables[0])
	}
	if st.Replaces {
		s.retire(tables...)
	}
	switch {
	case st.Kind == statement.Write:
		return s.writeWithoutRows(e, st, tables)
	case st.Kind == statement.Truncate && len(tables) > 0:
		return s.truncate(tables[0], s.provenanceOf(e))
	case st.Kind == statement.DropTable:
		s.abandon(e, tables...)
		for _, r := range tables {
			s.forget(r.hash().is)
		}
		s.dropped(func(r relation) bool { return slices.Contains(tables, r) })
	case st.Kind == statement.DropDatabase && s.capturesDatabase(st.Database):
		// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
		s.outside.Warn("a captured database was dropped at this binlog position (at). The connector sends no delete events for its "+
			"rows, so they stay in their topics", "database", st.Database, "at", e.At.String())
		s.retireDatabase(st.Database)
		s.dropped(func(r relation) bool { return r.Database == st.Database })
		s.forget(relation{Database: st.Database}.hash().sharesDatabase)
	case st.Kind == statement.Unknown, st.Unlogged, e.Truncated && st.Kind == statement.AlterTable:
		if err := s.markUnlogged(e.At, tables, unloggedKinds(st)); err != nil {
			return err
		}
	}
	switch {
	case len(tables) == 0:
	case st.Kind == statement.CreateTable:
		err = s.created(e, tables[0], st.Unlogged)
	case len(st.Renames) > 0:
		err = s.ifItFits(func() error { return s.renamed(e, st.Renames) })
	}
	if err != nil {
		return err
	}
	return s.noteOutlines(st)
}

// writeWithoutRows takes DML. It does not show what its views, triggers and functions have changed, and the catalog shows triggers only
// with a further right. pt-heartbeat and pt-table-checksum write their own tables this way, so a write to other tables is no gap.
func (s *stream) writeWithoutRows(e *binlog.Event, st statement.Statement, captured []relation) error {
	const cause = "a session has logged a statement in place of its rows, so its binlog_format was not ROW"
	ofUser := slices.ContainsFunc(st.Tables, func(n statement.Name) bool { return !slices.Contains(systemDatabases, n.Database) })
	if ofUser && !s.now.Before(s.nextWarning) {
		s.nextWarning = s.now.Add(time.Minute)
		// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
		s.log.Warn("the binlog has an SQL statement instead of row events at this position (at), because a session's binlog_format was "+
			"not ROW. The connector cannot tell whether the statement changed other tables through a view, a trigger or a function. If "+
			"it changed captured tables that way, snapshot them with `millrace capture copy`",
			"tables", capture.Names(st.Tables), "at", e.At.String())
	}
	if len(captured) == 0 && len(st.Tables) > 0 {
		return nil
	}
	existing, err := s.outside.captured()
	if err != nil {
		return err
	}
	if slices.ContainsFunc(captured, func(r relation) bool { return !slices.Contains(existing, r) }) {
		captured = nil // it may be a view, and of any table
	}
	return s.gap(e.At, cause, captured...)
}

// shadow matches the tables that the tools for migrations make and drop.
var shadow = regexp.MustCompile(`^_.+_(gho|ghc|ghk|del|new|old)$`)

// abandon tells the user of tables that have lost their rows without a record.
func (s *stream) abandon(e *binlog.Event, tables ...relation) {
	tables = slices.DeleteFunc(slices.Clone(tables), func(r relation) bool { return !s.captures(r) || shadow.MatchString(r.Name) })
	s.retire(tables...)
	if len(tables) > 0 {
		// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
		s.outside.Warn("a table was dropped or renamed; its former rows stay in its topic",
			"tables", capture.Names(tables), "at", e.At.String())
	}
}

// publish writes DDL to the topic of schema changes. Like Debezium, it leaves out TRUNCATE and gives each dropped table its own record.
func (s *stream) publish(e *binlog.Event, st statement.Statement, captured []relation) {
	if !st.Kind.Defines() || st.Kind == statement.Truncate {
		return
	}
	write := func(about relation, ddl string) {
		if s.capturesDatabase(about.Database) && (about.Name == "" || s.captures(about) || !onlyCapturedDDL.Get(s.config)) {
			s.records = s.schemaChange(s.records, about, ddl, s.provenanceOf(e), s.now)
		}
	}
	ddl := mytypes.UTF8(e.Collation, e.SQL)
	switch {
	case st.Kind == statement.DropTable:
		verb := "DROP TABLE "
		if strings.HasPrefix(ddl, verb+"IF EXISTS ") { // the server logs its own spelling
			verb += "IF EXISTS "
		}
		for _, name := range st.Tables {
			write(relationOf(name), verb+relationOf(name).quoted())
		}
	case len(captured) > 0:
		write(captured[0], ddl)
	case len(st.Tables) > 0:
		write(relationOf(st.Tables[0]), ddl)
	default:
		write(relation{Database: st.Database}, ddl)
	}
}

// invalidateChunk records that a captured table has changed without row events. A chunk that is being read may be older than that change.
func (s *stream) invalidateChunk(r relation) {
	f := s.feedOf(r)
	f.logged, f.changed = nil, s.open.start
	if s.window != nil && s.window.job.Table == r {
		s.interrupt()
	}
}

func (s *stream) dropped(is func(relation) bool) {
	s.Divergences = slices.DeleteFunc(s.Divergences, func(d divergence) bool { return is(d.Table) })
	for r, f := range s.feeds {
		if f.captured && is(r) {
			s.invalidateChunk(r)
			f.table, f.known = nil, nil
		}
	}
}

// truncate writes a record with the schema of the table's last row, or else with that of the catalog.
func (s *stream) truncate(r relation, from sourceInfo) error {
	if s.DropsChange(r) {
		return nil
	}
	if s.frame.SkipsTruncations() {
		s.divergedBy(r, capture.RemovedRows, capture.Break{Kinds: completeness.Truncated})
		return nil
	}
	t := s.feedOf(r).table
	if t == nil {
		d, err := s.outside.definition(r, nil)
		if err != nil {
			return err
		}
		if t, err = s.table(cmp.Or(d, &definition{relation: r})); err != nil {
			return err
		}
	}
	s.records = t.writer.Truncate(s.records, s.source(r, "", from), s.now)
	s.Emptied(r)
	return nil
}

// moves returns the names that lose rows, and those that get rows. gh-ost and pt-online-schema-change swap a table with a copy that
// has the same rows, so neither name of such a swap counts.
func moves(renames []statement.Rename) (left, arrived []relation) {
	for _, r := range renames {
		if r.From != r.To && !swapped(renames, r.From) && !swapped(renames, r.To) {
			left, arrived = append(left, relationOf(r.From)), append(arrived, relationOf(r.To))
		}
	}
	return left, arrived
}

func swapped(renames []statement.Rename, table statement.Name) bool {
	return slices.ContainsFunc(renames, func(r statement.Rename) bool { return r.From == table }) &&
		slices.ContainsFunc(renames, func(r statement.Rename) bool { return r.To == table && r.Migrates() })
}
