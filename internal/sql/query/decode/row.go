package decode

import (
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/sql/plan"
)

// Avro and Protobuf are decoded straight into the row of a statement, and the fields that it does not read are skipped. The JSON of a
// field defines its value. It is written only where a row has JSON, as of an array, a map or a whole record, and for the rarer scalars.

// rowCodec writes the fields of a record without its prefix into Decoder.row, and says so in value. The index leads to a message of
// Protobuf. It does nothing and returns false if the schema has no fields of which a row could be made.
type rowCodec func(value *plan.Datum, index []int, payload []byte) (hasFields bool, _ error)

// ReadRow is Read for the value of a record of Decoder.Source. The result has the form plan.Filled if its fields are in the row. Both are
// valid until the next call. For captured(), such a result is that of plan.Datum.After.
func (d *Decoder) ReadRow(b []byte, headers []record.RecordHeader, row []plan.Value) *Opened {
	d.row, d.isForRow, d.texts, d.opened = row, true, d.texts[:0], Opened{}
	d.read(&d.opened, ValuePart, b, headers)
	d.isForRow = false
	return &d.opened
}

// setCount writes an integer of a type, as appendCount does.
func (d *Decoder) setCount(target plan.Target, t *logical.Type, n int64) bool {
	if !t.IsTemporal() || t.Unit == 0 {
		return target.SetExact(n, 0)
	}
	switch at := t.Time(n); {
	case !inCalendar(at) || t.Carrier == logical.Int32 && n != int64(int32(n)):
	case t.Kind == logical.Date:
		return target.SetDate(at)
	case t.Kind == logical.Timestamp:
		start := len(d.texts)
		d.texts = appendTime(d.texts, t.Kind, at)
		return target.SetTimestamp(at, d.texts[start+len(`"`):len(d.texts)-len(`"`)])
	}
	return false
}

// smallUnscaled returns an integer in two's complement, if it has at most 8 bytes.
func smallUnscaled(b []byte) (n int64, fits bool) {
	if len(b) == 0 || len(b) > 8 {
		return 0, len(b) == 0
	}
	n = int64(int8(b[0]))
	for _, c := range b[1:] {
		n = n<<8 | int64(c)
	}
	return n, true
}
