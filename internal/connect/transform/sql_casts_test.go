package transform

import (
	"testing"

	"github.com/millrace-io/millrace/connect"
)

func TestSqlGivesPlainJSONASchemaIfEachColumnHasACast(t *testing.T) {
	const casts = "id::bigint, amount::numeric(30,2), at::timestamptz, at::timestamp as l, at::date as d, at::time as t, tags::json, note::text"
	schemaOf := func(columns string) *connect.Schema {
		f, err := newSQL(connect.Config{}.With("select", columns))
		if err != nil {
			t.Fatal(err)
		}
		f.(*sqlTransform).GiveSchemas()
		var r connect.Record
		r.Value.Value, _ = connect.ParseJSON([]byte(`{"id":7,"amount":12345678901234567890.25,"at":"2026-06-15T10:00:00.5Z","tags":["a"],"note":null}`))
		if _, err := f.Apply(&r); err != nil {
			t.Fatal(err)
		}
		return r.Value.Schema
	}
	if schema := schemaOf(casts); schema == nil || len(schema.Fields()) != 8 || schema.Fields()[1].Schema.Scale() != 2 {
		t.Errorf("the schema is %v", schema)
	}
	if schema := schemaOf(casts + ", id as uncast"); schema != nil {
		t.Errorf("a column without a cast has the schema %v", schema)
	}
}
