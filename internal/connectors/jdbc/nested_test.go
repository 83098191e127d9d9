package jdbc

import (
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

func TestANestedPointStaysAnObject(t *testing.T) {
	point := connect.StructOf("io.debezium.data.geometry.Point",
		envelope.Field("x", connect.Float64Schema), envelope.Field("y", connect.Float64Schema))
	schema := connect.StructOf("", envelope.Field("center", point))
	circle := connect.StructValue(schema, connect.StructValue(point, connect.Float64Value(1.5), connect.Float64Value(-2.5)))
	const want = `{"center":{"x":1.5,"y":-2.5}}`
	if got := (&encoder{debezium: true}).appendJSON(nil, schema, circle); string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestPlainLogicalTypes(t *testing.T) {
	c := connect.Config{}.With("connection.url", "jdbc:postgresql://127.0.0.1/d", "logical.type.handling.mode", "plain")
	for _, open := range []func(connect.Config, *connect.SinkContext) (*sink, error){newSink, newDebeziumSink} {
		s, err := open(c, detachedContext())
		if err != nil {
			t.Fatal(err)
		}
		for name, example := range typeExamples() {
			d := everywhere(example)
			if got, want := s.encoder.text(d.Schema, d.Value), string(d.Value.AppendJSON(nil)); got != want {
				t.Errorf("%s: got %s, want %s", name, got, want)
			}
		}
	}
}
