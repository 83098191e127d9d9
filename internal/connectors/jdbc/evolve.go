package jdbc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace-io/millrace/connect"
)

// managedComment is the comment of the columns that Debezium's sink has created. The sink alters no other column. Users' tables have this
// text, so the text must never change.
const managedComment = "managed by the Millrace JDBC sink"

// errNotFirst makes write split a batch until a row begins its transaction. The statements before it are for the table's former shape.
var errNotFirst = errorf(badRecord, "the table must be altered before this record")

// manages reports whether the sink marks the columns that it creates, and adapts those to later schemas.
func (s *sink) manages() bool { return s.mapper.events != nil && s.evolves }

// evolve adapts the managed columns of a table to a row. first says that no statement precedes the row in its transaction.
func (s *sink) evolve(ctx context.Context, r *row, first bool) (err error) {
	if !s.manages() || r.action == removeAll {
		return nil
	}
	for last := ""; ; {
		t := s.tables[r.table]
		if t == nil {
			if t, err = s.load(ctx, r.table); err != nil {
				return err
			}
		}
		if t.kind == "" && t.round == s.round || t.fits(r) {
			return nil
		}
		sql, err := s.alteration(t, r)
		switch {
		case sql == "" && err == nil && t.kind != "":
			s.noteFit(t, r)
			return nil
		case t.round != s.round: // another task may have changed the table
		case !first:
			return errNotFirst
		case err != nil:
			return err
		case sql == last:
			return errorf(fatal, "%s has not changed the table", sql)
		default:
			if err := s.alter(ctx, t, r, sql); err != nil {
				return err
			}
			last = sql
		}
		if _, err := s.load(ctx, r.table); err != nil {
			return err
		}
	}
}

// alter runs the result of alteration. If the database refuses to widen a column, as it does below a view, the sink continues with the
// values that fit.
func (s *sink) alter(ctx context.Context, t *target, r *row, sql string) error {
	if err := s.t.Confirm(ctx); err != nil {
		return err
	}
	_, err := s.db.define(ctx, sql)
	if err == nil {
		s.logChange(t, sql)
		return nil
	}
	if classify(err) == transient {
		return fmt.Errorf("%s: %w", sql, err)
	}
	if sql != s.nextWidening(t, r) {
		return errorf(fatal, "%s: %w", sql, err) // errors.tolerance must not skip all records with the new key
	}
	s.refused[sql] = withoutValues(err)
	if serverErr, is := errors.AsType[*pgconn.PgError](err); is && serverErr.Code == featureNotSupported {
		s.refused[sql] = fmt.Errorf("%s: %s", serverErr.Message, serverErr.Detail) // the detail names the view
	}
	// Verdict: exception: A value that is finer than the column, the type or the unit which the user has chosen is cut, with a finding.
	s.t.ReportLoss(tableLoss(r, "narrow", "could not be widened (%v), so values that do not fit are refused or rounded. "+
		"Remove the obstacle, and run: %s;", s.refused[sql], sql))
	return nil
}

// logChange takes a table as it was before a statement.
func (s *sink) logChange(t *target, sql string) {
	var before []string
	for _, name := range slices.Sorted(maps.Keys(t.columns)) {
		if strings.Contains(sql, s.db.quote(cmp.Or(t.columns[name].spelling, name))) {
			before = append(before, name+" "+cmp.Or(t.columns[name].declaration, t.columns[name].declared))
		}
	}
	s.t.Log.Info("the JDBC sink changed a table in the target database to fit the schema of the records (before lists the previous "+
		"types of the affected columns)", "sql", sql, "before", strings.Join(before, ", "))
	s.t.Event("changed a table", "sql", sql)
}

// nextWidening widens all columns in one statement, or one at a time if the database has refused that. It is "" if none is left.
func (s *sink) nextWidening(t *target, r *row) string {
	clauses := slices.DeleteFunc(s.widenings(t, r, true), func(c string) bool { return s.refused[alterTable(t, []string{c})] != nil })
	if s.refused[alterTable(t, clauses)] != nil {
		clauses = clauses[:1]
	}
	return alterTable(t, clauses)
}

type fittingField struct {
	name   string
	schema *connect.Schema
	key    bool
	column *columnType // nil unless the column takes only some values of the schema
}

// fits reports whether each field of a row has a schema that is known to need no alteration.
func (t *target) fits(r *row) bool {
	if len(r.fields) > len(t.fitting) || len(r.fields) < len(t.fitting) && t.fitting[len(r.fields)].key {
		return false
	}
	for i, f := range r.fields {
		known := &t.fitting[i]
		if f.schema != known.schema || f.name != known.name || f.key != known.key || beyondDay(f) || known.column != nil && !f.isReadableBy(known.column) {
			return false
		}
	}
	return true
}

func (s *sink) noteFit(t *target, r *row) {
	t.fitting = t.fitting[:0]
	for _, f := range r.fields {
		known := fittingField{name: f.name, schema: f.schema, key: f.key}
		column, _ := s.db.column(t, f.name)
		if c := t.columns[column]; c.managed && f.schema != nil && f.isPlainStringFor(&c) {
			known.column = &c
		}
		t.fitting = append(t.fitting, known)
	}
}

// alteration returns the next statement that a table needs for a row, or "".
func (s *sink) alteration(t *target, r *row) (string, error) {
	if t.kind == "" || t.kind == "VIEW" {
		return "", nil
	}
	if sql, err := s.keyAlteration(t, r); sql != "" || err != nil {
		return sql, err
	}
	return s.nextWidening(t, r), nil
}

func alterTable(t *target, clauses []string) string {
	if len(clauses) == 0 {
		return ""
	}
	return "ALTER TABLE " + t.name + " " + strings.Join(clauses, ", ")
}

// widenings returns the clauses that widen the managed columns for a row, or else the other columns.
func (s *sink) widenings(t *target, r *row, managed bool) (clauses []string) {
	for _, f := range r.fields {
		column, exists := s.db.column(t, f.name)
		c := t.columns[column]
		if !exists || f.schema == nil || c.managed != managed || f.hasUnnamedTime() && c.holdsTimes() {
			continue
		}
		f.fitPlainColumn(&c)
		if f.lacksHeaderFor(&c) || f.isPlainStringFor(&c) && f.isReadableBy(&c) {
			continue
		}
		if clause := s.db.widening(t, column, f); clause != "" {
			clauses = append(clauses, clause)
		}
	}
	return clauses
}

// keyAlteration follows the rename of a key column. The existing rows cannot follow any other change of the key.
func (s *sink) keyAlteration(t *target, r *row) (string, error) {
	former := t.primaryKey()
	if s.mode == "insert" || !t.managesKey() {
		return "", nil
	}
	var added []field
	inRow := map[string]bool{}
	for _, f := range r.fields {
		column, exists := s.db.column(t, f.name)
		inRow[column] = exists
		if at := slices.Index(former, column); f.key && at >= 0 {
			former = slices.Delete(former, at, at+1)
		} else if f.key {
			added = append(added, f)
		}
	}
	if len(former) == 0 && len(added) == 0 {
		return "", nil
	}
	if len(former) == 1 && len(added) == 1 && !inRow[former[0]] {
		if _, exists := s.db.column(t, added[0].name); !exists {
			name, _ := s.db.newColumn(added[0], 1)
			return alterTable(t, []string{"RENAME COLUMN " + s.db.quote(former[0]) + " TO " + s.db.quote(name)}), nil
		}
	}
	return "", errorf(fatal, "the key of the records is no longer the primary key (%s) of the table %s. Drop or rename that table, "+
		"restart the task, and run `millrace capture copy` for the source table", strings.Join(t.primaryKey(), ", "), t.name)
}

func (t *target) primaryKey() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(t.columns)), func(name string) bool { return !t.columns[name].primary })
}

func (t *target) managesKey() bool {
	key := t.primaryKey()
	return len(key) > 0 && !slices.ContainsFunc(key, func(name string) bool { return !t.columns[name].managed })
}

// remedy returns the advice for a row that columns which the sink does not manage may have refused, or "".
func (s *sink) remedy(r *row) string {
	t := s.tables[r.table]
	if t == nil || t.kind == "VIEW" || r.action != store {
		return ""
	}
	for _, clause := range s.widenings(t, r, true) {
		if sql := alterTable(t, []string{clause}); s.refused[sql] != nil {
			return fmt.Sprintf(". The table could not be widened (%v). Remove the obstacle, and run: %s;", s.refused[sql], sql)
		}
	}
	values := map[string]connect.Value{}
	for _, f := range r.fields {
		column, _ := s.db.column(t, f.name)
		values[column] = f.value
	}
	var clauses []string
	for _, name := range slices.Sorted(maps.Keys(t.columns)) {
		value, written := values[name]
		if c := t.columns[name]; c.notNull && !c.primary && value.IsNull() && (written || !c.hasDefault) {
			clauses = append(clauses, s.db.relaxation(name, c))
		}
	}
	if clauses == nil {
		clauses = s.widenings(t, r, false)
	}
	if clauses == nil {
		return ""
	}
	return ". If the source's schema has changed, run this and restart the task: " + alterTable(t, clauses) + ";"
}
