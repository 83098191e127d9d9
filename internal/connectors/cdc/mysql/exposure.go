package mysql

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/cdc/mytypes"
	"github.com/millrace-io/millrace/internal/connectors/cdc/statement"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
)

// This file finds the schema changes after which a sink's masks or exclusions no longer match a column: see capture.Exposure.

// noteExposures reports the renamed columns that sinks expose. Such a divergence follows its table to another name.
func (s *stream) noteExposures(st statement.Statement) {
	if len(st.Tables) > 0 {
		s.FollowRenames(relationOf(st.Tables[0]).original(), func(former string) string {
			if at := slices.IndexFunc(st.Columns, func(c statement.Column) bool { return strings.EqualFold(c.From, former) }); at >= 0 {
				return st.Columns[at].To
			}
			return ""
		})
	}
	for _, c := range st.Columns {
		if c.From == c.To || len(st.Tables) == 0 {
			continue
		}
		r := relationOf(st.Tables[0]).original()
		if !s.captures(r) {
			continue
		}
		sinks, sent := s.outside.sinks(r), c.To != "" && s.capturesColumn(r, c.To)
		wasNamed := func(name string) bool { return strings.EqualFold(name, c.From) }
		isNamed := func(name string) bool { return sent && strings.EqualFold(name, c.To) }
		if c.From != "" && sent {
			s.NoteRename(s.config, r, sinks, wasNamed, c.To)
		}
		if r != relationOf(st.Tables[0]) {
			continue // the table keeps its columns until the copy replaces it
		}
		altered := slices.DeleteFunc(capture.HiddenNames(sinks...), func(name string) bool { return !wasNamed(name) })
		if sent {
			altered = append(altered, c.To)
		}
		s.NoteHidden(r, capture.Columns{Schema: r.Database, Table: r.Name, Has: isNamed}, altered)
	}
	for _, r := range st.Renames {
		if to := relationOf(r.To).original(); s.captures(to) {
			for _, e := range s.Exposures(relationOf(r.From)) {
				s.AddDivergence(divergence{Table: to, Cause: capture.ExposedColumn, Exposure: e})
			}
		}
	}
}

// endCorrected ends the exposures of some tables whose sinks were corrected.
func (s *stream) endCorrected(tables []relation) error {
	for _, r := range tables {
		exposures := s.Exposures(r)
		if exposures == nil {
			continue
		}
		sinks, now := s.outside.sinks(r), s.columnsOf(r, func(string) bool { return false })
		if slices.ContainsFunc(exposures, func(e capture.Exposure) bool { return e.Needed > 0 }) {
			found, err := s.queryColumns(r, sinks)
			if err != nil {
				return err
			}
			now = *cmp.Or(found, &now)
		}
		s.EndCorrected(r, now, sinks)
	}
	return nil
}

// noteSuccessor takes a captured table that has just taken the name of another.
func (s *stream) noteSuccessor(r relation) error {
	sinks := s.outside.sinks(r)
	now, err := s.queryColumns(r, sinks)
	if now != nil {
		s.NoteReplacement(s.config, r, *now, sinks)
	}
	return err
}

// noteRenamedTable takes a captured table that has just been renamed.
func (s *stream) noteRenamedTable(r, former relation) error {
	if s.Retired.Has(r.hash().short()) {
		if err := s.noteSuccessor(r); err != nil {
			return err
		}
	}
	if !s.captures(former) {
		return nil
	}
	formerSinks := s.outside.sinks(former)
	now, err := s.queryColumns(r, formerSinks)
	if now != nil {
		s.NoteTableRename(s.config, r, *now, formerSinks, s.outside.sinks(r))
	}
	return err
}

// queryColumns returns nil if the sinks hide nothing, or if the table no longer exists.
func (s *stream) queryColumns(r relation, sinks []capture.Sink) (*capture.Columns, error) {
	if capture.HiddenNames(sinks...) == nil {
		return nil, nil
	}
	d, err := s.outside.definition(r, &definition{}) // without an answer, all hidden columns count as missing
	if errorNumber(err) == tableDenied {             // as for the name of no table
		return nil, nil
	}
	if d == nil || err != nil {
		return nil, err
	}
	return new(s.columnsOf(r, func(name string) bool {
		return slices.ContainsFunc(d.columns, func(a mytypes.Attribute) bool { return strings.EqualFold(a.Name, name) })
	})), nil
}

// columnsOf describes the columns that the records of a table have.
func (s *stream) columnsOf(r relation, exists func(string) bool) capture.Columns {
	has := func(name string) bool { return exists(name) && s.capturesColumn(r, name) }
	return capture.Columns{Schema: r.Database, Table: r.Name, Has: has}
}

// hiddenColumns is the part of a listing that says which tables have the columns that sinks hide.
type hiddenColumns struct {
	names   []string
	byTable map[relation][]string
}

func listHidden(ctx context.Context, k *mywire.Conn, tables []listedTable, names []string) (hiddenColumns, error) {
	var relations []relation
	for _, t := range tables {
		relations = append(relations, t.relation)
	}
	var literals []string
	for _, name := range names {
		literals = append(literals, mywire.String(name))
	}
	rows, err := queryAbout(ctx, k, relations, "SELECT table_schema, table_name, column_name FROM information_schema.columns "+
		"WHERE column_name IN ("+strings.Join(literals, ", ")+")")
	found := hiddenColumns{names, map[relation][]string{}}
	for _, row := range rows {
		r := relation{row[0], row[1]}
		found.byTable[r] = append(found.byTable[r], row[2])
	}
	return found, err
}

// noteHiddenColumns takes a listing whose mark the stream has reached. An earlier position may belong to a table's predecessor.
func (s *stream) noteHiddenColumns(l listing) {
	for _, t := range l.tables {
		exists := func(name string) bool {
			return slices.ContainsFunc(l.hidden.byTable[t.relation], func(column string) bool { return strings.EqualFold(column, name) })
		}
		s.NoteHidden(t.relation, s.columnsOf(t.relation, exists), l.hidden.names)
	}
}
