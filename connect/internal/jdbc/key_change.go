package jdbc

import (
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
)

// Change capture sends a change of a row's key as three records. Each has the other key in a header:
//
//	key 1: deletion   newkey=2
//	key 1: tombstone  newkey=2
//	key 2: new row    oldkey=1
//
// If the new row lacks a large value, only the old row has it, so the sink refuses to delete that. It does not move the row: after a
// crash the records come again, and the old key may belong to another row by then.
const newKeyHeader, oldKeyHeader = "__debezium.newkey", "__debezium.oldkey"

// keyChange identifies such a change.
type keyChange struct{ table, from, to string }

// header returns the value of a record's header, or null.
func header(r *connect.SinkRecord, name string) connect.Datum {
	if at := slices.IndexFunc(r.Headers, func(h connect.Header) bool { return h.Key == name }); at >= 0 {
		return r.Headers[at].Value
	}
	return connect.Datum{}
}

// keyText returns the values of a key. It leaves out types, names and order, which converters of headers and transforms change.
func (w *rowMapper) keyText(key connect.Datum) string {
	fields, err := w.fieldsOf(key)
	if err != nil { // a plain value
		return key.Value.String()
	}
	values := make([]string, len(fields))
	for i, f := range fields {
		values[i] = f.value.String()
	}
	slices.Sort(values)
	return strings.Join(values, "\x00")
}

// incompleteChanges finds the changes of keys whose new rows lack a value, and returns the errors for deleting their old rows.
func (s *sink) incompleteChanges(records []connect.SinkRecord) map[keyChange]error {
	refusals := map[keyChange]error{}
	for i := range records {
		old := header(&records[i], oldKeyHeader)
		if old.IsNull() || s.mode != "upsert" {
			continue
		}
		r, err := s.mapper.row(&records[i])
		if at := slices.IndexFunc(r.fields, func(f field) bool { return f.unavailable }); err == nil && at >= 0 {
			refusals[keyChange{r.table, s.mapper.keyText(old), s.mapper.keyText(records[i].Key)}] = errorf(badRecord,
				"the row is not deleted: its key has changed to %s, and the new row's record lacks the value of the column %q; "+
					"change the key in this table too, and give the source's table REPLICA IDENTITY FULL", s.keyOf(&r), r.fields[at].name)
		}
	}
	return refusals
}
