package task

import (
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/convert"
)

type schemaNeeder bool

func (n schemaNeeder) NeedsSchemas() bool { return bool(n) }

func TestCastsGivePlainJSONASchemaOnlyForADestinationThatNeedsOne(t *testing.T) {
	converter := func(class connect.ConverterClass) Named {
		config, err := class.Config.Parse(map[string]string{"schema.registry.url": "http://127.0.0.1:1"})
		if err != nil {
			t.Fatal(err)
		}
		c, err := class.New(config, connect.ForValue)
		if err != nil {
			t.Fatal(err)
		}
		return Named{c, class.Class}
	}
	for name, c := range map[string]struct {
		destination any
		typed       bool
	}{
		"any sink": {keepingTask{}, false}, "JSON files": {schemaNeeder(false), false}, "Parquet files": {schemaNeeder(true), true},
		"JSON": {converter(convert.JSON), false}, "text": {converter(convert.String), false},
		"Avro": {converter(convert.Avro), true}, "Protobuf": {converter(convert.Protobuf), true}, "JSON Schema": {converter(convert.JSONSchema), true},
	} {
		s := &Spec{Steps: chainOf(t, "Sql select=day::date,price::numeric(9,2) | ValueToKey fields=day"), Health: new(Health), Stats: new(Stats)}
		s.AskForSchemas(c.destination)
		var r connect.Record
		r.Value.Value, _ = connect.ParseJSON([]byte(`{"day":"2026-06-15","price":1.25}`))
		if _, err := s.transform(t.Context(), &r); err != nil {
			t.Fatal(err)
		}
		if key := string(r.Key.AppendJSON(nil)); (r.Value.Schema != nil) != c.typed || !c.typed && key != `{"day":"2026-06-15"}` {
			t.Errorf("for %s the key is %s, and the schema %v", name, key, r.Value.Schema)
		}
	}
}
