package mysql

import (
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/cdc/statement"
	"github.com/millrace-io/millrace/internal/values/completeness"
)

// This file handles DDL that changes existing rows, for which the binlog has no row events.

// diverged adds a divergence at the stream's position.
func (s *stream) diverged(r relation, cause capture.Cause) {
	if !shadow.MatchString(r.Name) {
		s.Diverged(s.config, r, cause, s.at)
	}
}

// divergedBy is diverged with a break that is known more exactly.
func (s *stream) divergedBy(r relation, cause capture.Cause, b capture.Break) {
	if !shadow.MatchString(r.Name) {
		s.DivergedBy(s.config, r, cause, s.at, b)
	}
}

// resnapshot plans a snapshot if the settings and the space in the offset allow it.
func (s *stream) resnapshot(r relation) {
	if !shadow.MatchString(r.Name) && capture.Resnapshots(s.config, s.mode, r.String()) && !s.mayBeRenamed(r) && s.fits() {
		s.Resnapshot(r)
	}
}

func (r relation) columnHash(column string) uint32 {
	return capture.HashName(r.Database, r.Name, strings.ToLower(column))
}

// noteSent removes the columns that have no default from Unsent, because the next records of the table have them. Sinks create a column
// that has no default with NULL in the old rows.
func (s *stream) noteSent(t *table) {
	s.noteUnnumbered(&t.definition)
	for i, c := range t.columns {
		if !t.writer.HasDefault(i) {
			s.Unsent = s.Unsent.Without(t.columnHash(c.Name))
		}
	}
}

// altered adds a divergence, and may plan a snapshot, if an ALTER TABLE may have changed existing rows. The former type of a column is
// unknown, so each MODIFY counts as a change of its values.
func (s *stream) altered(e *binlog.Event, st statement.Statement, r relation) {
	hash := r.columnHash
	s.retireColumns(r, st.Columns)
	rewritten := st.Converts || e.Truncated
	for _, c := range st.Columns {
		if c.To != "" && s.capturesColumn(r, c.To) {
			rewritten = rewritten || !c.Null || s.Retired.Has(hash(c.To)) // a sink still has the values of the former column
			if !rewritten {
				s.Unsent = s.Unsent.With(hash(c.To))
			}
		}
	}
	for _, column := range st.Defaulted {
		rewritten = rewritten || s.Unsent.Has(hash(column))
		s.Unsent = s.Unsent.Without(hash(column))
	}
	if st.ChangesKey {
		s.diverged(r, capture.AlteredKey)
		return
	}
	if rewritten {
		s.divergedBy(r, capture.AlteredRows, s.alteration(e, st, r))
		s.resnapshot(r)
	}
}

// retireColumns remembers the names of the columns that are dropped or renamed.
func (s *stream) retireColumns(r relation, columns []statement.Column) {
	for _, c := range columns {
		if c.From != "" && c.From != c.To {
			s.Retired = s.Retired.With(r.columnHash(c.From))
		}
	}
}

// checkKeyTypes adds a divergence if ALTER TABLE may have changed the values of the primary key, as from CHAR(32) to UUID. A snapshot then
// leaves the rows with the former keys in a sink. The former type is known only if the session has read a change of the table.
func (s *stream) checkKeyTypes(st statement.Statement, r relation) error {
	last := s.feedOf(r).table
	var suspects []string
	for _, c := range st.Columns {
		if former, same := formerType(last, c); c.Type != "" && !same && !keepsKeys(former, c.Type) {
			suspects = append(suspects, strings.ToLower(c.To))
		}
	}
	if suspects == nil || st.ChangesKey {
		return nil
	}
	d, err := s.outside.definition(r, &definition{})
	if d == nil || err != nil {
		return err
	}
	columnsUnknown := d.columns == nil
	if columnsUnknown || slices.ContainsFunc(d.key, func(at int) bool { return slices.Contains(suspects, strings.ToLower(d.columns[at].Name)) }) {
		s.diverged(r, capture.RemovedRows)
	}
	return nil
}

// noteUnnumbered remembers the integer columns of a key that lack AUTO_INCREMENT.
func (s *stream) noteUnnumbered(t *definition) {
	f := s.feedOf(t.relation)
	if !f.captured {
		return
	}
	f.unnumbered = nil
	for _, at := range t.key {
		if c := t.columns[at]; c.Unnumbered && isInteger(c.Type) {
			f.unnumbered = append(f.unnumbered, strings.ToLower(c.Name))
		}
	}
}

// checkRenumbering adds a divergence if a column of the key gets AUTO_INCREMENT, which gives the rows with 0 a new number. Each MODIFY of
// such a column repeats the attribute, so it counts only if the session has seen the column without it.
func (s *stream) checkRenumbering(st statement.Statement, r relation) {
	f := s.feedOf(r)
	if slices.ContainsFunc(st.Columns, func(c statement.Column) bool {
		return c.Serial && slices.Contains(f.unnumbered, strings.ToLower(c.From))
	}) {
		f.unnumbered = nil
		s.divergedBy(r, capture.RemovedRows, capture.Break{Kinds: completeness.Removed | completeness.Missing})
	}
}

func isInteger(name string) bool {
	return strings.HasSuffix(name, "int") || name == "integer" || name == "serial"
}

// keepsKeys reports whether each value has the same text in both types.
func keepsKeys(from, to string) bool {
	text := func(name string) bool {
		return strings.HasSuffix(name, "char") || strings.HasSuffix(name, "text") || name == "enum"
	}
	return isInteger(from) && (isInteger(to) || text(to)) || text(from) && text(to)
}

// retire remembers the names of tables that are gone, and whose topics may have rows.
func (s *stream) retire(tables ...relation) {
	for _, r := range tables {
		if s.accounted.has(r) || s.feedOf(r).table != nil {
			s.Retired = s.Retired.With(r.hash().short())
		}
		s.Divergences = slices.DeleteFunc(s.Divergences, func(d divergence) bool { // a held table may have taken the name in the same statement
			return d.Table == r && (d.Cause != capture.HeldTable || !s.IsHeld(r))
		})
	}
}

func (s *stream) retireDatabase(name string) {
	database := relation{Database: name}.hash()
	for _, h := range s.accounted.hashes {
		if h.sharesDatabase(database) {
			s.Retired = s.Retired.With(h.short())
		}
	}
}

// succeed takes a table that may have the name of a retired one. complete says that the binlog or a snapshot will deliver all its rows,
// so a truncate event can remove those of its predecessor.
func (s *stream) succeed(r relation, complete bool) error {
	if !s.Retired.Has(r.hash().short()) {
		return nil
	}
	s.Retired = s.Retired.Without(r.hash().short())
	if !complete || !s.frame.EmptiesReplaced() || capture.MigrationMode.Get(s.config) != "snapshot" {
		s.divergedBy(r, capture.RemovedRows, capture.Break{Kinds: completeness.Removed | completeness.Missing})
		return nil
	}
	if s.window != nil && s.window.job.Table == r {
		s.interrupt()
	}
	return s.truncate(r, sourceInfo{time: s.now, file: s.at.File, pos: uint64(s.at.Offset)})
}
