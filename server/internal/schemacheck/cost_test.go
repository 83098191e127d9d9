package schemacheck

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/rules/contract"
	"github.com/millrace-io/millrace/registry/format"
)

// An order has ten fields and two items with two fields each. Its note is filled up so that the value has valueBytes.
const (
	valueBytes = 200

	avroOrder = `{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},{"name":"user","type":"string"},
		{"name":"email","type":["null","string"]},{"name":"cents","type":"long"},{"name":"currency","type":"string"},{"name":"paid","type":"boolean"},
		{"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}},{"name":"city","type":"string"},
		{"name":"items","type":{"type":"array","items":{"type":"record","name":"Item","fields":[{"name":"sku","type":"string"},{"name":"n","type":"int"}]}}},
		{"name":"note","type":"string"}]}`
	protobufOrder = `syntax = "proto3"; message Order { int64 id = 1; string user = 2; optional string email = 3; int64 cents = 4; string currency = 5;
		bool paid = 6; int64 at = 7; string city = 8; repeated Item items = 9; string note = 10; } message Item { string sku = 1; int32 n = 2; }`
	jsonOrder = `{"type":"object","required":["id","user","cents","currency"],"additionalProperties":false,"properties":{"id":{"type":"integer"},
		"user":{"type":"string","minLength":1},"email":{"oneOf":[{"type":"null"},{"type":"string"}]},"cents":{"type":"integer","minimum":1},
		"currency":{"enum":["EUR","USD"]},"paid":{"type":"boolean"},"at":{"type":"integer"},"city":{"type":"string"},
		"items":{"type":"array","items":{"type":"object","properties":{"sku":{"type":"string","pattern":"^[A-Z][0-9]+$"},"n":{"type":"integer"}}}},
		"note":{"type":"string"}}}`
)

var orders = []struct {
	language format.Type
	schema   string
	encode   func(note string) string
}{
	{format.Avro, avroOrder, func(note string) string {
		long := func(n int64) string { return string(binary.AppendVarint(nil, n)) }
		text := func(s string) string { return long(int64(len(s))) + s }
		return long(48213) + text("u-1042") + long(1) + text("a@example.com") + long(2599) + text("EUR") + "\x01" + long(1767225600000) + text("Köln") +
			long(2) + text("A17") + long(1) + text("B204") + long(3) + long(0) + text(note)
	}},
	{format.Protobuf, protobufOrder, func(note string) string {
		long := func(field protowire.Number, n uint64) string {
			return string(protowire.AppendVarint(protowire.AppendTag(nil, field, protowire.VarintType), n))
		}
		text := func(field protowire.Number, s string) string {
			return string(protowire.AppendString(protowire.AppendTag(nil, field, protowire.BytesType), s))
		}
		return "\x00" + long(1, 48213) + text(2, "u-1042") + text(3, "a@example.com") + long(4, 2599) + text(5, "EUR") + long(6, 1) + long(7, 1767225600000) +
			text(8, "Köln") + text(9, text(1, "A17")+long(2, 1)) + text(9, text(1, "B204")+long(2, 3)) + text(10, note)
	}},
	{format.JSON, jsonOrder, func(note string) string {
		return `{"id":48213,"user":"u-1042","email":"a@example.com","cents":2599,"currency":"EUR","paid":true,"at":1767225600000,"city":"Köln",` +
			`"items":[{"sku":"A17","n":1},{"sku":"B204","n":3}],"note":"` + note + `"}`
	}},
}

// BenchmarkContract measures what a contract adds to the broker's work for each record, in CPU time.
func BenchmarkContract(b *testing.B) {
	for _, order := range orders {
		r := newRig(b)
		id := r.fake.register("t-value", order.language, order.schema).ID
		r.set("t", contract.ModeKey, string(contract.Reject))
		var one record.Record
		for size := 0; len(one.Value) < valueBytes; size++ {
			one = prefixed(id, order.encode(strings.Repeat("x", size)))
		}
		for _, shape := range []struct {
			codec   record.Codec
			records int
		}{{record.CodecNone, 1}, {record.CodecNone, 75}, {record.CodecLz4, 75}} {
			b.Run(fmt.Sprintf("%s/%v/records=%d", order.language, shape.codec, shape.records), func(b *testing.B) {
				batch := batchOf(shape.codec, slices.Repeat([]record.Record{one}, shape.records)...)
				b.ReportAllocs()
				r.Of("t").Check(batch, time.Now()) // loads the schema
				start := testrun.CPU()
				for b.Loop() {
					if verdict := r.Of("t").Check(batch, time.Now()); verdict.Err != nil {
						b.Fatal(verdict.Err)
					}
				}
				b.ReportMetric(float64(testrun.CPU()-start)/float64(b.N*shape.records), "cpu-ns/record")
			})
		}
	}
}

// BenchmarkNoContract measures what a topic without validation pays in each request, while another topic has a contract.
func BenchmarkNoContract(b *testing.B) {
	r := newRig(b)
	r.set("t", contract.ModeKey, string(contract.Report))
	start := testrun.CPU()
	for b.Loop() {
		r.Of("clicks")
	}
	b.ReportMetric(float64(testrun.CPU()-start)/float64(b.N), "cpu-ns/request")
}
