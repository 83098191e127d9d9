package jdbc

import (
	"slices"
	"strconv"
	"strings"
)

// statement returns the SQL for a row and its arguments; "" for an update that has nothing to set.
func (s *sink) statement(t *target, r *row) (sql string, args []any, err error) {
	var names, places, keys, sets []string
	for _, f := range r.fields {
		column, ok := t.column(f.name, s.fold)
		if !ok && f.key {
			return "", nil, errorf(badRecord, "the field %q of the primary key is null", f.name)
		}
		if !ok { // a null without a schema
			continue
		}
		name, place := quoted(column), "$"+strconv.Itoa(len(args)+1)
		if slices.Contains(names, name) {
			return "", nil, errorf(badRecord, "two fields map to the column %s", name)
		}
		if len(f.name) >= maxName {
			if other := t.fields[column]; other != "" && other != s.normal(f.name) {
				return "", nil, errorf(badRecord, "the fields %q and %q both map to the column %s, because PostgreSQL keeps %d bytes of a name", other, f.name, name, maxName)
			}
			t.fields[column] = s.normal(f.name)
		}
		names, places, args = append(names, name), append(places, place), append(args, s.encoder.argument(f, t.columns[column]))
		switch {
		case f.key && (r.remove || s.mode == "update"):
			keys = append(keys, name+" = "+place)
		case f.key:
			keys = append(keys, name)
		case s.mode == "update":
			sets = append(sets, name+" = "+place)
		default:
			sets = append(sets, name+" = EXCLUDED."+name)
		}
	}
	switch {
	case len(names) == 0:
		return "", nil, errorf(badRecord, "all fields are null, and the table has no column for any of them")
	case r.remove:
		return "DELETE FROM " + t.name + " WHERE " + strings.Join(keys, " AND "), args, nil
	case s.mode == "update" && len(sets) == 0:
		return "", nil, nil
	case s.mode == "update":
		return "UPDATE " + t.name + " SET " + strings.Join(sets, ", ") + " WHERE " + strings.Join(keys, " AND "), args, nil
	}
	sql = "INSERT INTO " + t.name + " (" + strings.Join(names, ", ") + ") VALUES (" + strings.Join(places, ", ") + ")"
	switch {
	case s.mode != "upsert":
		return sql, args, nil
	case len(sets) == 0:
		return sql + " ON CONFLICT (" + strings.Join(keys, ", ") + ") DO NOTHING", args, nil
	}
	return sql + " ON CONFLICT (" + strings.Join(keys, ", ") + ") DO UPDATE SET " + strings.Join(sets, ", "), args, nil
}
