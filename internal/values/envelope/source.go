package envelope

import (
	"github.com/millrace-io/millrace/connect"
)

// Source returns the schema of the "source" field: the fields that all connectors have, and then this connector's own.
func (d *Dialect) Source(own ...connect.Field) *connect.Schema {
	text := connect.StringSchema
	marker := optionalString.Named("io.debezium.data.Enum").WithVersion(1).WithDefault(Snapshot("")).
		WithParam("allowed", "true,first,first_in_data_collection,last_in_data_collection,last,false,incremental")
	return Struct("io.debezium.connector."+d.Name+".Source", append([]connect.Field{
		Field("version", text), Field("connector", text), Field("name", text), Field("ts_ms", connect.Int64Schema), Field("snapshot", marker),
		Field("db", text), Field("sequence", optionalString), Field("ts_us", optionalInt64), Field("ts_ns", optionalInt64),
	}, own...)...)
}

// NonZero returns a number, or null for 0.
func NonZero(n int64) connect.Value {
	if n == 0 {
		return connect.Value{}
	}
	return connect.Int64Value(n)
}

// Snapshot returns the field source.snapshot for a marker, which is "" for a change. Debezium leaves that field to its default, but a
// converter writes a null as null.
func Snapshot(marker string) connect.Value {
	if marker == "" {
		marker = "false"
	}
	return connect.StringValue(marker)
}

// NonEmpty returns a text, or null for "".
func NonEmpty(text string) connect.Value {
	if text == "" {
		return connect.Value{}
	}
	return connect.StringValue(text)
}
