package decode

import (
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/samples"
	avroformat "github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/schema/protobuf"
)

// readers calls visit with each way to read a usual record.
func readers(t testing.TB, visit func(name string, read func() Opened)) {
	for _, order := range samples.Orders() {
		decoder := func() *Decoder {
			if order.Language == "AVRO" {
				schema, err := avroformat.Parse(order.Schema, nil, avroformat.Options{})
				return decoderOf(t, schema, err)
			}
			schema, err := protobuf.Parse(order.Schema, nil)
			return decoderOf(t, schema, err)
		}
		sql, consume := decoder(), decoder()
		consume.Style = ForPeople
		r := newRowReader(t, sql, "select country, amount, created_at from t", sql.Open(order.Record))
		visit(order.Language+"/filter", func() Opened { return *sql.ReadRow(order.Record, nil, r.row) })
		visit(order.Language+"/all", func() Opened { return sql.Read(ValuePart, order.Record, nil) })
		visit(order.Language+"/consume", func() Opened { return consume.Read(ValuePart, order.Record, nil) })
	}
}

func BenchmarkRead(b *testing.B) {
	readers(b, func(name string, read func() Opened) {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if got := read(); got.Language == "" {
					b.Fatal(got.Warning)
				}
			}
		})
	})
}

func TestAllocationsPerRecord(t *testing.T) {
	testrun.Needs(t, "a run without -race", !testrun.Race) // the detector changes what is allocated
	const limit = 3                                        // the JSON, the account of package serde, and Protobuf's index
	readers(t, func(name string, read func() Opened) {
		var got Opened
		if count := samples.Allocations(func() { got = read() }); count > limit || got.Language == "" {
			t.Errorf("%s: %v allocations, want at most %d; the error is %v", name, count, limit, got.Warning)
		}
	})
}

func TestTheCompiledSchemasAreBounded(t *testing.T) {
	schema, err := avroformat.Parse(`"int"`, nil, avroformat.Options{})
	d := decoderOf(t, schema, err)
	for id := 1; id <= 2*maxSchemas; id++ {
		if got := d.Open([]byte{0, 0, 0, byte(id >> 8), byte(id), 2}); string(got.Bytes) != "1" || len(d.schemas) > maxSchemas {
			t.Fatalf("schema %d gives %s, %v; %d schemas are kept", id, got.Bytes, got.Err, len(d.schemas))
		}
	}
}
