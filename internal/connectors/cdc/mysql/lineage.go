package mysql

import (
	"context"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/cdc/statement"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
)

// This file tells capture.Lineage about the tables of the catalog and of the binlog.

// outline describes a table. The copy that a tool for migrations makes is left to holdCopies and renames.former.
func (d *definition) outline(age capture.Age) capture.Outline {
	t := capture.Outline{Schema: d.Database, Name: d.Name, Age: age}
	if shadow.MatchString(d.Name) {
		t.Age = capture.AgeOld
	}
	for _, a := range d.columns {
		if a.Name != "" {
			t.Columns = append(t.Columns, a.Name)
		}
	}
	return t
}

// namesByColumn is a capture.FormerNames.
func (all renames) namesByColumn(table, column string) []string {
	database, name, _ := strings.Cut(table, ".")
	return all.former(relation{database, name}, column)
}

// mayHaveCopies reports whether a setting captures a table or hides something of it.
func (f *format) mayHaveCopies(r relation) bool {
	return f.captures(r) || f.frame.ExcludesTable(r.Database, r.Name) && !slices.Contains(systemDatabases, r.Database)
}

// surveyTables reads the columns of the captured and the excluded tables when a session begins.
func (s *session) surveyTables(captured []relation) error {
	const maxExcluded = 5000 // MariaDB opens each table
	p := s.stream
	if p.lineage == nil {
		return nil
	}
	all, err := runQuery(s.ctx, s.link, queryTimeout.Get(s.Config), func(ctx context.Context, k *mywire.Conn) (map[relation]*definition, error) {
		count := 0
		excluded, err := selection(func(r relation) bool {
			if p.captures(r) || !p.mayHaveCopies(r) {
				return false
			}
			count++
			return count <= maxExcluded
		}).names(ctx, k)
		if err != nil {
			return nil, err
		}
		tables := slices.Clone(captured)
		for _, t := range excluded {
			tables = append(tables, t.relation)
		}
		return outlines(ctx, k, tables)
	})
	if err != nil {
		return err
	}
	var tables []capture.Outline
	for r, d := range all {
		age := capture.AgeUnknown
		if p.accounted.has(r) {
			age = capture.AgeOld
		}
		if d.columns != nil {
			tables = append(tables, d.outline(age))
		}
	}
	slices.SortFunc(tables, func(a, b capture.Outline) int { return strings.Compare(a.String(), b.String()) })
	for _, t := range p.lineage.Survey(tables, p.Renames.namesByColumn) {
		p.withhold(relation{t.Schema, t.Name})
	}
	return nil
}

// noteOutlines reads the columns of the tables that DDL has created or changed. It must follow the statement's effect on the holds.
func (s *stream) noteOutlines(st statement.Statement) error {
	if s.lineage == nil {
		return nil
	}
	for _, c := range st.Columns {
		if c.From != "" && c.To != "" && c.From != c.To && len(st.Tables) > 0 {
			s.lineage.ColumnRenamed(st.Tables[0].String(), c.From, c.To)
		}
	}
	switch {
	case st.Kind == statement.DropTable:
		for _, name := range st.Tables {
			s.lineage.Dropped(name.String())
		}
	case len(st.Renames) > 0:
		for _, r := range st.Renames {
			s.lineage.Dropped(r.From.String())
		}
		for _, r := range st.Renames { // noteHolds has decided about them
			s.lineage.Release(r.To.String())
			if err := s.noteOutline(relationOf(r.To), capture.AgeOld); err != nil {
				return err
			}
		}
	case len(st.Tables) == 0:
	case st.Replaces:
		return s.noteOutline(relationOf(st.Tables[0]), capture.AgeNew)
	case st.Kind == statement.CreateTable && !s.lineage.Knows(st.Tables[0].String()), // some applications repeat IF NOT EXISTS all the time
		st.Kind == statement.AlterTable && len(st.Columns) > 0:
		return s.noteOutline(relationOf(st.Tables[0]), capture.AgeUnknown)
	}
	return nil
}

func (s *stream) noteOutline(r relation, age capture.Age) error {
	if !s.mayHaveCopies(r) {
		return nil
	}
	d, err := s.outside.definition(r, nil)
	if errorNumber(err) == tableDenied || d == nil && err == nil { // the table map of a row has the columns too
		return nil
	}
	if err == nil && s.lineage.Defined(d.outline(age), s.Renames.namesByColumn) {
		s.withhold(r)
	}
	return err
}

// withholdCopy takes a captured table as a table map describes it.
func (s *stream) withholdCopy(d *definition) {
	if s.lineage.Logged(d.outline(capture.AgeUnknown), s.Renames.namesByColumn) {
		s.withhold(d.relation)
	}
}

func (s *stream) withhold(r relation) {
	if !s.IsHeld(r) { // otherwise the user may have asked for its snapshot already
		s.holdTable(r)
	}
	s.Silence(r)
}

// hiddenState is the part of a position that capture.Backup keeps. Its JSON is a stored format.
type hiddenState struct {
	protections
	capture.Holds[relation]
}

func (s *state) hiddenState() hiddenState {
	return hiddenState{protections{capture.OrNil(s.Renames), s.Layouts.Sorted()}, s.Holds()}
}

// restore gives a position that lacks the connector's own state what an earlier position has hidden.
func (s *state) restore(h hiddenState) {
	s.protections = h.protections
	s.RestoreHolds(h.Holds)
}

// catchUp adds the renames that only the backup has, because it is stored before the offset. Without it: 1. a masked column is renamed,
// 2. the worker crashes before it commits an offset, 3. the server purges the binlog that has the statement.
func (s *state) catchUp(h hiddenState) {
	for _, r := range h.Renames {
		s.Renames = s.Renames.with(r)
	}
}
