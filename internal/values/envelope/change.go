package envelope

import (
	"slices"
	"time"

	"github.com/millrace-io/millrace/connect"
)

// The methods that take a new row need it to be the last result of Row, because they write headers that name the fields for which Row has
// substituted a value (see lost.go).

// change is the content of one record of a table.
type change struct {
	op                 string
	key, before, after connect.Datum
	header             connect.Header // the other key of an update that changes the key, or SharedHeader
}

// Read appends the record of a row of a snapshot.
func (w *Writer) Read(dst []connect.SourceRecord, row Row, source connect.Value, now time.Time) []connect.SourceRecord {
	return w.append(dst, change{op: opRead, key: w.key.of(row), after: w.value.of(row)}, source, now)
}

// Create appends the record of an insertion.
func (w *Writer) Create(dst []connect.SourceRecord, after Row, source connect.Value, now time.Time) []connect.SourceRecord {
	return w.append(dst, change{op: opCreate, key: w.key.of(after), after: w.value.of(after)}, source, now)
}

// Update appends the record of an update; before is nil if the database did not send it.
// An update of the key becomes a deletion and an insertion, so that compaction removes the old key.
func (w *Writer) Update(dst []connect.SourceRecord, before, after Row, source connect.Value, now time.Time) []connect.SourceRecord {
	if slices.Contains(w.frame.skipped, opUpdate) || w.maskedKey != "" {
		return dst
	}
	c := change{op: opUpdate, key: w.key.of(after), before: w.value.of(before), after: w.value.of(after)}
	if before != nil && w.keyChanges(before, after) {
		old := w.oldKey(before)
		deletion := change{op: opDelete, key: old, before: c.before, header: connect.Header{Key: "__debezium.newkey", Value: c.key}}
		dst = w.append(dst, deletion, source, now)
		c = change{op: opCreate, key: c.key, after: c.after, header: connect.Header{Key: "__debezium.oldkey", Value: old}}
	} else if w.frame.skipUnchanged && c.before.Equal(c.after.Value) {
		return dst
	}
	return w.append(dst, c, source, now)
}

// SkipsUpdates reports whether an update may give no record.
func (f *Frame) SkipsUpdates() bool { return f.skipUnchanged || slices.Contains(f.skipped, opUpdate) }

// Delete appends the record of a deletion, and its tombstone.
func (w *Writer) Delete(dst []connect.SourceRecord, before Row, source connect.Value, now time.Time) []connect.SourceRecord {
	return w.append(dst, change{op: opDelete, key: w.oldKey(before), before: w.value.of(before)}, source, now)
}

// Truncate appends the record of a truncation, which has no key.
func (w *Writer) Truncate(dst []connect.SourceRecord, source connect.Value, now time.Time) []connect.SourceRecord {
	c := change{op: opTruncate}
	if f := w.frame; !f.SkipsTruncations() && f.SharesTopic != nil && f.SharesTopic(w.schema, w.name) {
		c.header = connect.Header{Key: SharedHeader, Value: connect.String("true")}
	}
	return w.append(dst, c, source, now)
}

func (w *Writer) append(dst []connect.SourceRecord, c change, source connect.Value, now time.Time) []connect.SourceRecord {
	f := w.frame
	if slices.Contains(f.skipped, c.op) || w.maskedKey != "" {
		return dst
	}
	if w.copies.shown != nil {
		w.notePublished()
	}
	headers := f.headers
	if c.header.Key != "" {
		headers = slices.Clip(append([]connect.Header{c.header}, headers...))
	}
	if len(w.substituted)+len(w.unchanged) > 0 && !c.after.IsNull() {
		headers = slices.Concat(headers, w.substitutes())
	}
	if c.op == opDelete && f.LogsCascades {
		headers = append(slices.Clip(headers), connect.Header{Key: cascadesHeader, Value: connect.String("logged")})
	}
	var transaction connect.Value
	if c.op != opRead {
		transaction = f.open.count(w.id)
	}
	value := connect.Struct(w.envelope, c.before.Value, c.after.Value, source, transaction, connect.StringValue(c.op),
		connect.Int64Value(now.UnixMilli()), connect.Int64Value(now.UnixMicro()), connect.Int64Value(now.UnixNano()))
	dst = append(dst, record(w.topic, c.key, value, headers))
	if c.op == opDelete && f.tombstones {
		dst = append(dst, record(w.topic, c.key, connect.Datum{}, headers))
	}
	return dst
}

// SkipsTruncations reports whether a truncation gives no record.
func (f *Frame) SkipsTruncations() bool { return slices.Contains(f.skipped, opTruncate) }

// EmptiesReplaced reports whether a table that replaces another may begin with a truncate event. A user who skips deletions wants to
// keep the rows that the source no longer has.
func (f *Frame) EmptiesReplaced() bool {
	return !f.SkipsTruncations() && !slices.Contains(f.skipped, opDelete)
}

// SkipsDeletions reports whether a deletion gives no record.
func SkipsDeletions(c connect.Config) bool { return slices.Contains(skippedOps.Get(c), opDelete) }

// SkipsInsertions reports whether an insertion gives no record.
func (f *Frame) SkipsInsertions() bool { return slices.Contains(f.skipped, opCreate) }

// DeletionOf returns the records that a connector writes when the row of a snapshot's record is deleted.
func DeletionOf(c connect.Config, read connect.Record) []connect.Record {
	if SkipsDeletions(c) {
		return nil
	}
	schema, values := read.Value.Schema, slices.Clone(read.Value.StructFields())
	values[schema.FieldIndex("before")] = values[schema.FieldIndex("after")]
	values[schema.FieldIndex("after")] = connect.Value{}
	values[schema.FieldIndex("op")] = connect.StringValue(opDelete)
	event, tombstone := read, read
	event.Value = connect.Struct(schema, values...)
	tombstone.Value = connect.Datum{}
	if !tombstones.Get(c) {
		return []connect.Record{event}
	}
	return []connect.Record{event, tombstone}
}
