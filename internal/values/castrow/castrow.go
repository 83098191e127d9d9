// Package castrow has the rows that the transform Sql makes of plain JSON when each column has a cast.
//
// Such a row has a schema, which Parquet and Avro need. Where it is written without one, it becomes plain JSON again, because the bytes of
// a decimal and the count of a time would mean nothing there.
package castrow

import (
	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

// Name is the name of the schemas of these rows.
const Name = "io.millrace.sql.Row"

// Plain returns such a row as a value without a schema, and any other datum unchanged.
func Plain(d connect.Datum) connect.Datum {
	if d.Schema == nil || d.Schema.Name() != Name || d.Type() != connect.TypeStruct {
		return d
	}
	entries := make([]connect.Entry, len(d.StructFields()))
	for i, f := range d.StructSchema().Fields() {
		entries[i] = connect.Entry{Key: connect.StringValue(f.Name), Value: plain(connect.Datum{Schema: f.Schema, Value: d.StructFields()[i]})}
	}
	return connect.Datum{Value: connect.UniqueMapValue(entries...)}
}

func plain(d connect.Datum) connect.Value {
	t, text := logical.Of(d.Schema), ""
	if at, is := d.Time(); is && t.Carrier != logical.String {
		if t.Kind == logical.Timestamp { // SQL's timestamps are in UTC
			t = logical.ZonedTimestamp
		}
		return connect.StringValue(string(t.AppendISO(nil, at)))
	} else if unscaled, scale, is := d.Decimal(); is {
		text = connect.DecimalText(unscaled, scale)
	} else if t.Kind == logical.JSON {
		text = d.Str()
	}
	if v, err := connect.ParseJSONExact([]byte(text)); err == nil {
		return v
	}
	return d.Value
}
