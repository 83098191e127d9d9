package jdbc

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
)

// target is a table or view that the sink writes to.
type target struct {
	name    string // quoted
	kind    string // as in table.types; "": it does not exist
	columns map[string]columnType
	fields  map[string]string // by column: the field that was last written to it, for names that PostgreSQL truncates
	round   int               // of the sink, when the columns were read
}

// column finds the column of a field.
func (t *target) column(name string, fold bool) (string, bool) {
	if _, ok := t.columns[name]; ok {
		return name, true
	}
	for _, spelling := range spellings(name, fold) {
		if _, ok := t.columns[spelling]; ok {
			return spelling, true
		}
	}
	return "", false
}

// prepare returns the table of a row. It creates the table or adds columns, if the settings allow it.
func (s *sink) prepare(ctx context.Context, r *row) (t *target, err error) {
	missing := func() (out []field) {
		for _, f := range r.fields {
			if _, ok := t.column(f.name, s.fold); !ok {
				out = append(out, f)
			}
		}
		return out
	}
	// Another task may have created the table or the column.
	if t = s.tables[r.table]; t == nil || t.round != s.round && missing() != nil {
		if t, err = s.load(ctx, r.table); err != nil {
			return nil, err
		}
	}
	// A null without a schema has no type: its column comes with the first value.
	added := slices.DeleteFunc(missing(), func(f field) bool { return sqlType(f) == "" })
	if len(added) == 0 {
		return t, nil
	}
	sql, err := s.definition(t, r.table, added)
	if err != nil {
		return nil, err
	}
	if _, err := s.conn.Exec(ctx, sql); slices.Contains([]string{"23505", "42P07", "42710"}, sqlState(err)) {
		// IF NOT EXISTS does not see a table that another task is creating. That is not the record's fault.
		if t, loadErr := s.load(ctx, r.table); loadErr == nil && t.kind != "" {
			return s.prepare(ctx, r)
		}
		return nil, errorf(fatal, "%s: %w", sql, err)
	} else if err != nil {
		return nil, fmt.Errorf("%s: %w", sql, err)
	}
	s.t.Event("changed a table", "sql", sql)
	return s.load(ctx, r.table)
}

// definition returns the statement that creates a table with these fields, or adds them.
func (s *sink) definition(t *target, name string, added []field) (string, error) {
	var changes, keys []string
	for _, f := range added {
		column := quoted(shortened(s.normal(f.name)))
		if slices.ContainsFunc(changes, func(change string) bool { return strings.HasPrefix(change, column+" ") }) {
			return "", errorf(badRecord, "two fields map to the column %s", column)
		}
		change := column + " " + sqlType(f)
		if f.schema != nil && t.kind == "" && (f.key || !f.schema.IsOptional()) {
			change += " NOT NULL"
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
		return "CREATE TABLE IF NOT EXISTS " + t.name + " (" + strings.Join(changes, ", ") + ")", nil
	case t.kind == "VIEW":
		return "", errorf(fatal, "the view %s lacks columns, and the sink does not change views: %s", name, strings.Join(changes, ", "))
	case !autoEvolve.Get(s.c):
		return "", errorf(fatal, "the table %s lacks columns, and auto.evolve is false: %s", name, strings.Join(changes, ", "))
	}
	return "ALTER TABLE " + t.name + " ADD COLUMN IF NOT EXISTS " + strings.Join(changes, ", ADD COLUMN IF NOT EXISTS "), nil
}

// normal applies quote.sql.identifiers to a name.
func (s *sink) normal(name string) string {
	if s.fold {
		return folded(name)
	}
	return name
}

// load reads a table from the catalog, and checks that the sink may write to it.
func (s *sink) load(ctx context.Context, name string) (*target, error) {
	t, err := s.lookUp(ctx, name)
	if err != nil {
		return nil, err
	}
	if types := sinkTypes.Get(s.c); t.kind != "" && len(types) > 0 && !hasType(types, t.kind) {
		return nil, errorf(fatal, "%s is a %s, which table.types does not allow", name, t.kind)
	}
	// Other tasks may have the topics whose names collide with this one.
	if transforms, _ := s.c.Lookup("transforms"); transforms == "" && len(name) >= maxName {
		topics, _ := s.c.Lookup("topics")
		for topic := range strings.SplitSeq(topics, ",") {
			other := strings.ReplaceAll(s.mapper.table, "${topic}", strings.TrimSpace(topic))
			if other != name && truncated(other, maxName) == truncated(name, maxName) {
				if _, err := s.lookUp(ctx, other); err != nil {
					return nil, err
				}
			}
		}
	}
	if known := s.tables[name]; known != nil {
		t.fields = known.fields
	}
	s.tables[name] = t
	return t, nil
}

const columnsQuery = `
SELECT c.oid, c.relkind::text, coalesce(a.attname::text, ''), coalesce(t.typoutput = 'array_out'::regproc, false),
	coalesce(coalesce(e.typoutput, t.typoutput) IN ('json_out'::regproc, 'jsonb_out'::regproc), false), coalesce(t.typcategory = 'D', false)
FROM pg_class c LEFT JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped
	LEFT JOIN pg_type t ON t.oid = a.atttypid LEFT JOIN pg_type e ON e.oid = t.typelem
WHERE c.oid = to_regclass($1) AND c.relkind IN ('r', 'p', 'v', 'm', 'f')`

// lookUp finds a table under the spellings of its name. If there is none, the result has the name to create.
func (s *sink) lookUp(ctx context.Context, name string) (*target, error) {
	t := &target{columns: map[string]columnType{}, fields: map[string]string{}, round: s.round}
	for _, written := range slices.Compact([]string{name, s.normal(name)}) {
		path := strings.Split(written, ".")
		schema, table := path[:len(path)-1:len(path)-1], path[len(path)-1]
		for _, spelling := range spellings(table, false) {
			t.name = quoted(append(schema, spelling)...)
			rows, err := s.conn.Query(ctx, columnsQuery, t.name)
			if err != nil {
				return nil, err
			}
			var oid uint32
			var kind, column string
			var c columnType
			if _, err := pgx.ForEachRow(rows, []any{&oid, &kind, &column, &c.array, &c.json, &c.time}, func() error { t.columns[column] = c; return nil }); err != nil {
				return nil, err
			}
			if t.kind = tableTypes[kind]; t.kind != "" {
				return t, s.claim(oid, t, table)
			}
		}
		t.name = quoted(append(schema, shortened(table))...)
	}
	return t, nil
}

// claim refuses a second name for a table. That happens when PostgreSQL has truncated the name of a table that exists.
func (s *sink) claim(oid uint32, t *target, name string) error {
	other, claimed := s.writers[oid]
	if claimed && s.normal(other) != s.normal(name) {
		longer := name
		if len(other) > len(name) {
			longer = other
		}
		return errorf(fatal, "%q and %q both map to the table %s, because PostgreSQL keeps %d bytes of a name; create the table %s for %q, or shorten the names with the RegexRouter transform",
			other, name, t.name, maxName, quoted(shortened(s.normal(longer))), longer)
	}
	s.writers[oid] = name
	return nil
}
