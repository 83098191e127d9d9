package transform

import (
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/convert"
)

func TestSqlGivesPlainJSONASchemaIfEachColumnHasACast(t *testing.T) {
	const casts = "select=id::bigint, amount::numeric(30,2), at::timestamptz, at::timestamp as l, at::date as d, at::time as t, tags::json, note::text"
	settings, _ := convert.JSON.Config.Parse(map[string]string{"schemas.enable": "false"})
	converter, err := convert.JSON.New(settings, connect.ForValue)
	if err != nil {
		t.Fatal(err)
	}
	apply := func(settings string) (*connect.Schema, connect.Value) {
		f, err := open(t, sql.Class, settings)
		if err != nil {
			t.Fatal(err)
		}
		var r connect.Record
		r.Value.Value, _ = connect.ParseJSON([]byte(`{"id":7,"amount":12345678901234567890.25,"at":"2026-06-15T10:00:00.5Z","tags":["a"],"note":null}`))
		if _, err := f.Apply(&r); err != nil {
			t.Fatal(err)
		}
		text, err := converter.Encode(nil, "t", nil, r.Value)
		if err != nil {
			t.Fatal(err)
		}
		written, _ := connect.ParseJSON(text)
		return r.Value.Schema, written
	}
	schema, written := apply(casts)
	if schema == nil || len(schema.Fields()) != 8 || schema.Fields()[1].Schema.Scale() != 2 {
		t.Fatalf("the schema is %v", schema)
	}
	schema, want := apply(casts + ", id as uncast")
	if schema != nil {
		t.Errorf("a column without a cast has the schema %v", schema)
	}
	for _, e := range written.Entries() {
		if field, _ := want.Field(e.Key.Str()); e.Value.Text() != field.Text() {
			t.Errorf("%s is written as %s, and as %s in a value without a schema", e.Key, e.Value.Text(), field.Text())
		}
	}
}
