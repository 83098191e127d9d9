package serde_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/samples"
	"github.com/millrace-io/millrace/registry/serde"
)

// row returns the schemas of a record with this many fields, and such a record as JSON.
func row(fields int) (avro, protobuf string, text []byte) {
	kinds := []struct{ avro, protobuf, value string }{{"string", "string", `"Zürich"`}, {"long", "int64", "1234567"}, {"double", "double", "812.35"},
		{"boolean", "bool", "true"}, {"long", "int64", "77"}, {"string", "string", `"the crate is delayed at the north harbour."`}}
	var inAvro, inProtobuf, members []string
	for i := range fields {
		kind := kinds[i%len(kinds)]
		inAvro = append(inAvro, fmt.Sprintf(`{"name":"column_%d","type":%q}`, i, kind.avro))
		inProtobuf = append(inProtobuf, fmt.Sprintf("%s column_%d = %d;", kind.protobuf, i, i+1))
		members = append(members, fmt.Sprintf(`"column_%d":%s`, i, kind.value))
	}
	return `{"type":"record","name":"Row","fields":[` + strings.Join(inAvro, ",") + `]}`,
		`syntax = "proto3"; message Row {` + strings.Join(inProtobuf, " ") + `}`, []byte("{" + strings.Join(members, ",") + "}")
}

// encoding writes one record that is given as JSON.
type encoding struct {
	name        string
	allocations float64 // at most
	run         func() error
}

func encodings(t testing.TB) (all []encoding) {
	add := func(name string, schema serde.Schema, text []byte, allocations float64) {
		ctx := t.Context()
		s, err := registryWith(t, string(schema.Type), schema.Text).Serde(ctx, schema, serde.Registered(1))
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, encoding{string(schema.Type) + "/" + name, allocations, func() error { _, err := s.EncodePlain(ctx, "t", text); return err }})
	}
	for _, c := range []struct {
		name           string
		fields         int
		avro, protobuf float64
	}{{"flat", 12, 10, 52}, {"wide", 200, 85, 520}} {
		avro, protobuf, text := row(c.fields)
		add(c.name, serde.Schema{Type: serde.Avro, Text: avro}, text, c.avro)
		add(c.name, serde.Schema{Type: serde.Protobuf, Text: protobuf}, text, c.protobuf)
	}
	const optional = `{"type":"record","name":"R","fields":[{"name":"a","type":"double"},{"name":"b","type":["null","string"]}]}`
	add("null", serde.Schema{Type: serde.Avro, Text: optional}, []byte(`{"a":1.5,"b":null}`), 6)
	return all
}

func BenchmarkEncode(b *testing.B) {
	for _, e := range encodings(b) {
		b.Run(e.name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if err := e.run(); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func TestAllocationsPerEncodedRecord(t *testing.T) {
	testrun.Needs(t, "a run without -race", !testrun.Race) // the detector empties the pools
	for _, e := range encodings(t) {
		var err error
		if got := samples.Allocations(func() { err = e.run() }); got > e.allocations || err != nil {
			t.Errorf("%s: %v allocations, want at most %v; the error is %v", e.name, got, e.allocations, err)
		}
	}
}
