package jdbc

import (
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/convert"
)

// Change capture sends a change of a row's key as three records. Each has the other key in a header:
//
//	key 1: deletion   newkey=2
//	key 1: tombstone  newkey=2
//	key 2: new row    oldkey=1
//
// If the new row lacks an unchanged TOAST value, only the old row has that value, so the sink refuses to delete the old row. The sink does
// not update the old row's key instead: after a crash the records are delivered again, and the old key may belong to another row by then.
const newKeyHeader, oldKeyHeader = "__debezium.newkey", "__debezium.oldkey"

// keyChange identifies an update that changes a row's primary key.
type keyChange struct{ table, from, to string }

// header returns the value of a record's header, or null.
func header(r *connect.SinkRecord, name string) connect.Datum {
	if at := slices.IndexFunc(r.Headers, func(h connect.Header) bool { return h.Key == name }); at >= 0 {
		return r.Headers[at].Value
	}
	return connect.Datum{}
}

var headerConverter, _ = convert.Simple.New(connect.Config{}, connect.ForHeader) // it has no settings to refuse

// keyText returns the same text for a key and for its copy in a header. The default converter of headers changes decimals, bytes and
// times, so both go through it. The text leaves out names and order, which transforms change.
func keyText(key connect.Datum) string {
	if key.Type() == connect.TypeMap {
		key.Schema = nil // the converter has guessed it
	}
	text, _ := headerConverter.Encode(nil, "", nil, key) // it writes any value
	key, err := convert.GuessType(text)
	if err != nil {
		return string(text)
	}
	if key.Type() != connect.TypeMap {
		return key.Value.String()
	}
	var values []string
	for _, e := range key.Entries() {
		values = append(values, keyText(connect.Datum{Value: e.Value}))
	}
	slices.Sort(values)
	return strings.Join(values, "\x00")
}

// keyChangeOf returns the change that a record is a part of; the zero value if there is none.
func keyChangeOf(record *connect.SinkRecord, table string) keyChange {
	if to := header(record, newKeyHeader); !to.IsNull() {
		return keyChange{table, keyText(record.Key), keyText(to)}
	}
	if from := header(record, oldKeyHeader); !from.IsNull() {
		return keyChange{table, keyText(from), keyText(record.Key)}
	}
	return keyChange{}
}

// incompleteChange is a change of a key whose new row lacks a value. The rows of its records share it.
type incompleteChange struct {
	refusal   error
	oldExists bool // the old row exists, so the new row is refused too: any row that has the new key is a different row
}

// recordID identifies a record.
type recordID struct {
	connect.TopicPartition
	offset int64
}

func recordIDOf(m connect.Mark) recordID { return recordID{m.TopicPartition(), m.Offset()} }

// findIncompleteChanges adds the records of such changes in a poll to s.changes.
func (s *sink) findIncompleteChanges(records []connect.SinkRecord) {
	found := map[keyChange]*incompleteChange{}
	for i := range records {
		if s.mode != "upsert" || header(&records[i], oldKeyHeader).IsNull() || s.changes[recordIDOf(records[i].Mark)] != nil {
			continue
		}
		r, err := s.mapper.row(&records[i])
		at := slices.IndexFunc(r.fields, func(f field) bool { return f.unavailable })
		change := keyChangeOf(&records[i], r.table)
		if err != nil || at < 0 || found[change] != nil {
			continue
		}
		found[change] = &incompleteChange{refusal: errorf(badRecord,
			"the old row stays: its key has changed to %s, and the new row's record lacks the value of the column %q; "+
				"change the key in this table too, or delete the old row if you have copied the new one; "+
				"and give the source's table REPLICA IDENTITY FULL", s.keyOf(&r), r.fields[at].name)}
	}
	for i := 0; i < len(records) && len(found) > 0; i++ {
		r, _ := s.mapper.row(&records[i]) // put reports the error
		if change := found[keyChangeOf(&records[i], r.table)]; change != nil {
			s.changes[recordIDOf(records[i].Mark)] = change
		}
	}
}

// forgetChanges takes revoked partitions. The table may be different when their records come again.
func (s *sink) forgetChanges(partitions []connect.TopicPartition) {
	maps.DeleteFunc(s.changes, func(p recordID, _ *incompleteChange) bool { return slices.Contains(partitions, p.TopicPartition) })
}
