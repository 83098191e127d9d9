package decode

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/registry/format"
)

func enveloped(schema, payload string) string {
	return `{"schema":{"type":"struct","fields":[{"field":"a",` + schema + `}]},"payload":{"a":` + payload + `}}`
}

func decimalOf(scale int) string {
	return fmt.Sprintf(`"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"%d"}`, scale)
}

func debezium(name string) string { return `"type":"int64","name":"io.debezium.` + name + `"` }

var logicalValues = []struct{ schema, stored, want string }{
	{decimalOf(2), `"fQ=="`, "1.25"},
	{decimalOf(2), `"APQk"`, "625.00"},
	{decimalOf(4), `"gw=="`, "-0.0125"},
	{decimalOf(0), `"/wA="`, "-256"},
	{decimalOf(-3), `"fQ=="`, "125000"},
	{decimalOf(2000000000), `"fQ=="`, `"125e-2000000000"`},
	{decimalOf(400), `"fQ=="`, `"0.` + strings.Repeat("0", 397) + `125"`},
	{decimalOf(60), `"fQ=="`, "0." + strings.Repeat("0", 57) + "125"},
	{decimalOf(-3), `1.25E+5`, "125000"},
	{`"type":"double"`, `1.0E7`, "10000000"},
	{`"type":"double"`, `9007199254740993`, "9007199254740993"},
	{`"type":"map","keys":{"type":"string"},"values":{"type":"int32"}`, `{"b":1, "a":2, "b":3}`, `{"a":2,"b":3}`},
	{debezium("time.MicroTime"), "-3020399500000", `"-838:59:59.500000"`},
	{debezium("time.Date"), "2932897", `"10000-01-01"`},
	{debezium("time.IsoDate"), `"2026-12-01Z"`, `"2026-12-01"`},
	{debezium("time.ZonedTimestamp"), `"infinity"`, `"infinity"`},
	{decimalOf(2), `1.25`, "1.25"},
	{decimalOf(2), `null`, "null"},
	{decimalOf(2), `"[hidden]"`, `"[hidden]"`},
	{`"type":"struct","name":"io.debezium.data.VariableScaleDecimal"`, `{"scale":1,"value":"fQ=="}`, "12.5"},
	{`"type":"int32","name":"org.apache.kafka.connect.data.Date"`, "20788", `"2026-12-01"`},
	{`"type":"int32","name":"org.apache.kafka.connect.data.Time"`, "3723004", `"01:02:03.004000"`},
	{`"type":"int64","name":"org.apache.kafka.connect.data.Timestamp"`, "-1", `"1969-12-31T23:59:59.999000Z"`},
	{debezium("time.Date"), "-1", `"1969-12-31"`},
	{debezium("time.MicroTime"), "86400000000", `"24:00:00.000000"`},
	{debezium("time.MicroTimestamp"), "1796083200000001", `"2026-12-01T00:00:00.000001Z"`},
	{debezium("time.MicroTimestamp"), "9223372036825200000", "9223372036825200000"},
	{debezium("time.NanoTimestamp"), "1500", `"1970-01-01T00:00:00.000001500Z"`},
	{debezium("time.ZonedTimestamp"), `"2026-12-01T01:00:00+01:00"`, `"2026-12-01T00:00:00.000000Z"`},
	{debezium("time.MicroDuration"), "5", "5"},
	{debezium("data.Json"), `"{\"b\": [1]}"`, `{"b":[1]}`},
	{`"type":"bytes"`, `"/w=="`, `"\\xff"`},
	{`"type":"array","items":{` + decimalOf(1) + `}`, `[ "fQ==" , null ]`, "[12.5,null]"},
	{`"type":"map","keys":{"type":"string"},"values":{` + decimalOf(1) + `}`, `{"k\"":"fQ=="}`, `{"k\"":12.5}`},
	{`"type":"map","keys":{` + debezium("time.Date") + `},"values":{` + decimalOf(1) + `}`, `[[0,"fQ=="]]`, `[["1970-01-01",12.5]]`},
}

func TestLogicalTypesOfConnect(t *testing.T) {
	d := New(t.Context(), nil)
	for _, c := range logicalValues {
		got := d.Read(ValuePart, []byte(enveloped(c.schema, c.stored)), nil)
		if want := `{"a":` + c.want + `}`; string(got.Bytes) != want || got.Language != Connect {
			t.Errorf("%s as %s is %s, %v; want %s", c.stored, c.schema, got.Bytes, got.Err, want)
		}
	}
}

func TestOnlyEnvelopesOfConnectAreUnwrapped(t *testing.T) {
	for text, want := range map[string]string{
		` { "payload" : 5, "schema" : {"type": "int32"} } `: "5",
		`{"schema":null,"payload":{"a":1}}`:                 `{"a":1}`,
		`{"schema":{"type":"object"},"payload":1}`:          "",
		`{"schema":"v1","payload":1}`:                       "",
		`{"schema":{"type":"int32"},"payload":1,"more":2}`:  "",
		`{"schema":{"type":"int32"},"payload":{1}}`:         "",
		`{"payload":1,"payload":1}`:                         "",
	} {
		got := New(t.Context(), nil).Open([]byte(text))
		if want == "" && (got.Form != plan.Plain || string(got.Bytes) != text) || want != "" && string(got.Bytes) != want {
			t.Errorf("%s is %s; want %q", text, got.Bytes, want)
		}
	}
}

func FuzzConnect(f *testing.F) {
	for _, c := range logicalValues {
		f.Add([]byte(enveloped(c.schema, c.stored)))
	}
	f.Add([]byte(`{"schema":{"type":"struct","fields":[null]},"payload":{}}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		d := New(t.Context(), nil)
		if got := d.Read(ValuePart, text, nil); got.Language == Connect && !(json.Valid(text) && json.Valid(got.Bytes)) {
			t.Errorf("%q is %q", text, got.Bytes)
		}
	})
}

func TestSchemasOfHeadersAndNames(t *testing.T) {
	const order, guid = "\x08\x07", "\x01\x00\x11\x22\x33\x44\x55\x66\x77\x88\x99\xaa\xbb\xcc\xdd\xee\xff"
	lookup := registry(new(int))
	orders := func(ctx context.Context, name string) (format.Parsed, error) {
		if name != "orders" && name != "00112233-4455-6677-8899-aabbccddeeff" {
			return lookup(ctx, 5)
		}
		return lookup(ctx, 2)
	}
	for _, c := range []struct{ header, name, bytes, want, err string }{
		{header: guid + "\x02\x02", bytes: order, want: `{"id":"7"}`},
		{header: "\x00\x00\x00\x00\x02\x02\x02", bytes: order, want: `{"id":"7"}`},
		{header: guid + "\x02\x02", bytes: "", want: "{}"},
		{header: "\x00\x00\x00\x00\x09", bytes: "\x01\x02\x03\x04", want: "\x01\x02\x03\x04", err: "the registry has no schema 9"},
		{header: "\x00\x00\x00\x00\x04", bytes: `{"a":1}`, want: `{"a":1}`},
		{header: "[hidden]", bytes: "tea", want: "tea"},
		{name: "orders#Order", bytes: order, want: `{"id":"7"}`},
		{name: "orders#Order", bytes: "\x00\x00\x00\x00\x02\x02\x02" + order, want: `{"id":"7"}`},
		{name: "orders#Order", bytes: "\x08", want: "\x08", err: "does not fit its schema orders#Order"},
	} {
		d := New(t.Context(), lookup)
		d.Style, d.ByGUID = ForPeople, orders
		if c.name != "" {
			if err := d.Use(ValuePart, c.name, orders); err != nil {
				t.Fatal(err)
			}
		}
		headers := []record.RecordHeader{{Key: []byte("__value_schema_id"), Value: []byte(c.header)}}
		got := d.Read(ValuePart, []byte(c.bytes), headers)
		if string(got.Bytes) != c.want || (got.Err == nil) != (c.err == "") || !strings.Contains(fmt.Sprint(got.Err), c.err) {
			t.Errorf("%+q is %q, %v", c, got.Bytes, got.Err)
		}
		if key := d.Read(KeyPart, []byte("k"), headers); string(key.Bytes) != "k" || key.Err != nil {
			t.Errorf("%+q: the key is %q, %v", c, key.Bytes, key.Err)
		}
	}
	if err := New(t.Context(), nil).Use(ValuePart, "orders#Ordre", orders); !strings.Contains(fmt.Sprint(err), "it has Other, Order") {
		t.Errorf("an unknown message: %v", err)
	}
}
