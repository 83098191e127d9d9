package jdbc

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// target is a table or view that the sink writes to.
type target struct {
	name    string // quoted
	id      string // equal for all names that reach it
	exact   bool   // it has, or will get, the very name by which it was looked up
	kind    string // as in table.types; "": it does not exist
	columns map[string]columnType
	fields  map[string]string // by column: the field that was last written to it, for names that PostgreSQL truncates
	round   int               // of the sink, when the columns were read
	unique  [][]string        // in MySQL: the quoted columns of each unique index
	plans   []*rowPlan        // the latest last
	fitting []fittingField    // the fields of the last row that needed no alteration

	noRollback bool // its engine has no transactions, like MyISAM
	secondKey  bool // it has more than one unique index or exclusion constraint: see progress.go
	cascades   cascades
	joining    joining
}

// prepare returns the table of a row. It creates the table or adds columns, if the settings allow it.
func (s *sink) prepare(ctx context.Context, r *row) (t *target, err error) {
	if t = s.tables[r.table]; t != nil {
		if p := t.knownPlan(r); p != nil && p.complete {
			return t, nil
		}
	}
	missing := func() (out []field) {
		for _, f := range r.fields {
			if _, ok := s.db.column(t, f.name); !ok {
				out = append(out, f)
			}
		}
		return out
	}
	// Another task may have created the table or the column.
	if t == nil || t.round != s.round && (t.kind == "" || missing() != nil) {
		if t, err = s.load(ctx, r.table); err != nil {
			return nil, err
		}
	}
	// A null without a schema has no type: its column comes with the first value.
	needed := func() []field { return slices.DeleteFunc(missing(), func(f field) bool { return sqlType(f) == "" }) }
	added := needed()
	if len(added) == 0 {
		return t, nil
	}
	sql, err := s.definition(t, r, added)
	if err != nil {
		return nil, err
	}
	if r.action == remove && t.kind == "" { // a deletion lacks the other columns of a new table
		return t, nil
	}
	for _, f := range missing() {
		if f.key && sqlType(f) == "" { // it would be left out of the primary key
			return nil, nullKey(f)
		}
	}
	raced, failure := s.db.define(ctx, sql)
	if failure == nil {
		s.logChange(t, sql)
	} else if !raced {
		return nil, fmt.Errorf("%s: %w", sql, failure)
	}
	// IF NOT EXISTS also succeeds if another task has just created the table with other columns.
	kind := t.kind
	switch t, err = s.load(ctx, r.table); {
	case err != nil:
		return nil, err
	case t.kind != kind || len(needed()) < len(added):
		return s.prepare(ctx, r)
	case failure == nil:
		return nil, errorf(badRecord, "the database has not created a column with the name %q", added[0].name)
	case mysqlCode(failure) != 0:
		return nil, errorf(badRecord, "two fields map to one column: %w", failure)
	}
	return nil, errorf(fatal, "%s: %w", sql, failure)
}

// definition returns the statement that creates a table with these fields, or adds them.
func (s *sink) definition(t *target, r *row, added []field) (string, error) {
	name := r.table
	var changes, keys []string
	var comments string
	keyCount := len(slices.DeleteFunc(slices.Clone(added), func(f field) bool { return !f.key }))
	for _, f := range added {
		s.encoder.typeNewColumn(&f)
		column, kind := s.db.newColumn(f, keyCount)
		if byDefault, has, err := s.defaultOf(f); has && err == nil && beyondDay(byDefault) { // the type must hold the default too
			_, kind = s.db.newColumn(byDefault, keyCount)
		}
		column = s.db.quote(column)
		if slices.ContainsFunc(changes, func(change string) bool { return strings.HasPrefix(change, column+" ") }) {
			return "", errorf(badRecord, "two fields map to the column %s", column)
		}
		change := column + " " + kind
		if f.schema != nil && t.kind == "" && (f.key || !f.schema.IsOptional() && !s.manages()) {
			change += " NOT NULL"
		}
		change += s.defaultClause(t, r, f, kind)
		if s.manages() {
			clause, statement := s.db.marking(t, column)
			change, comments = change+clause, comments+statement
		}
		if f.key {
			keys = append(keys, column)
		}
		changes = append(changes, change)
	}
	switch {
	case t.kind == "" && !autoCreate.Get(s.c):
		return "", errorf(fatal, "there is no table %s, and auto.create is false", name)
	case t.kind == "":
		if len(keys) > 0 {
			changes = append(changes, "PRIMARY KEY("+strings.Join(keys, ",")+")")
		}
	case t.kind == "VIEW":
		return "", errorf(fatal, "the view %s lacks columns, and the sink does not change views: %s", name, strings.Join(changes, ", "))
	case !autoEvolve.Get(s.c):
		return "", errorf(fatal, "the table %s lacks columns, and auto.evolve is false: %s", name, strings.Join(changes, ", "))
	}
	return s.db.definition(t, changes) + comments, nil
}

// load reads a table from the catalog, and checks that the sink may write to it.
func (s *sink) load(ctx context.Context, name string) (*target, error) {
	t, err := s.db.lookUp(ctx, name)
	if err != nil {
		return nil, err
	}
	if types := sinkTypes.Get(s.c); t.kind != "" && len(types) > 0 && !hasType(types, t.kind) {
		return nil, errorf(fatal, "%s is a %s, which table.types does not allow", name, t.kind)
	}
	if err := s.checkCollisions(ctx, name, t); err != nil {
		return nil, err
	}
	if known := s.tables[name]; known != nil {
		t.fields = known.fields
	}
	s.tables[name], t.round = t, s.round
	return t, nil
}
