package envelope

import (
	"slices"

	"github.com/millrace-io/millrace/connect"
)

// missing reports whether an old row may lack the field's value.
func (f field) missing(before Row) bool { return f.Omitted && before[f.at].IsNull() }

// keyChanges reports whether an update is known to change the key.
func (w *Writer) keyChanges(before, after Row) bool {
	return slices.ContainsFunc(w.key.fields, func(f field) bool { return !f.missing(before) && !before[f.at].Equal(after[f.at]) })
}

// oldKey returns the key of a deleted row. A field that the row lacks is null and has no default, since zero or the default may be
// the key of another row. The key itself is not null, because a compacted topic would refuse it.
func (w *Writer) oldKey(before Row) connect.Datum {
	key := w.key.of(before)
	if !slices.ContainsFunc(w.key.fields, func(f field) bool { return f.missing(before) }) {
		return key
	}
	if !w.warnedOfKey && !slices.Contains(w.frame.skipped, opDelete) {
		w.warnedOfKey = true // an outbox deletes each of its rows
		// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
		w.frame.log.Warn("deletions have null in their key, because the database does not log all key columns of a deleted row; "+
			"sinks cannot find the rows to delete, and keep them; "+w.wholeRows, "table", w.id)
	}
	fields, values, lacking := slices.Clone(w.key.schema.Fields()), make([]connect.Value, len(w.key.fields)), ""
	for i, f := range w.key.fields {
		if f.missing(before) {
			fields[i].Schema, lacking = f.Bare.Optional(), lacking+f.Name+"\x00"
		} else {
			values[i], _ = key.Field(fields[i].Name)
		}
	}
	if w.partialKeys[lacking] == nil {
		w.partialKeys[lacking] = connect.StructOf(w.key.schema.Name(), fields...)
	}
	return connect.Struct(w.partialKeys[lacking], values...)
}

// HasKey reports whether the key of the records has just the columns at these indexes, in this order.
func (w *Writer) HasKey(columns []int) bool {
	return len(columns) > 0 && slices.EqualFunc(w.key.fields, columns, func(f field, at int) bool { return f.at == at })
}
