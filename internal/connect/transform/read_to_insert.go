package transform

import (
	"slices"

	"github.com/millrace-io/millrace/connect"
)

var readToInsertEvent = connect.TransformClass{
	Class: "io.debezium.connector.mysql.transforms.ReadToInsertEvent", Version: debeziumVersion,
	Doc: "The change events of a snapshot get the operation c in place of r.",
	New: func(connect.Config) (connect.Transform, error) { return &readToInsert{}, nil },
}

type readToInsert struct{ schemas tally }

func (t *readToInsert) Apply(r *connect.Record) (bool, error) {
	if r.Value.IsNull() || !t.schemas.count(r.Value.Schema != nil) || !isChangeEvent(r.Value) || member(r.Value, "op").Str() != "r" {
		return true, nil
	}
	values := slices.Clone(r.Value.StructFields())
	values[r.Value.Schema.FieldIndex("op")] = connect.StringValue("c")
	r.Value = connect.Struct(r.Value.Schema, values...)
	return true, nil
}

// Counts implements connect.Counter.
func (t *readToInsert) Counts() map[string]int64 {
	return countsOf(map[string]*tally{schemaStep: &t.schemas})
}
