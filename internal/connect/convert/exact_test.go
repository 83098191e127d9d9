package convert

import (
	"encoding/binary"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

// fieldAfter decodes a record, and returns its first field.
func fieldAfter(t *testing.T, c connect.Converter, record string) connect.Datum {
	t.Helper()
	d, err := c.Decode("t", nil, []byte(record))
	if err != nil {
		t.Fatal(err)
	}
	return connect.Datum{Schema: d.Schema.Fields()[0].Schema, Value: d.StructFields()[0]}
}

func TestEachLogicalTypeOfAvroIsKeptAndNoSchemaChanges(t *testing.T) {
	avroTypes := map[logical.Carrier]string{logical.Int32: "int", logical.Int64: "long", logical.String: "string", logical.Bytes: "bytes"}
	for row := range logical.All() {
		if row.Avro == "" {
			continue
		}
		read := func(properties string) connect.Datum {
			field := `{"name":"v","type":["null",{"type":"` + avroTypes[row.Carrier] + `"` + properties + `}]}`
			return fieldAfter(t, withSchema(t, Avro, avroRecord("R", field), nil), firstID+"\x02\x00")
		}
		d, plain := read(`,"logicalType":"`+row.Avro+`","precision":9`), read("")
		got := logical.Of(d.Schema)
		if got.Kind != row.Kind || got.Unit != row.Unit || got.Zoned != row.Zoned {
			t.Errorf("%s is read as %+v", row.Avro, got)
		}
		for _, style := range []avroStyle{{metaData: true}, {file: true}} {
			if !got.IsKafka() && (d.Schema.JSON() != plain.Schema.JSON() || avroText(d.Schema, style) != avroText(plain.Schema, style)) {
				t.Errorf("%s has changed a schema: %s", row.Avro, avroText(d.Schema, style))
			}
		}
	}
}

func TestProtobufKeepsTheNanosecondsOfItsTimes(t *testing.T) {
	nanos := string(binary.AppendUvarint(nil, 123456789))
	for _, c := range []struct{ file, message, fields, want string }{
		{"google/protobuf/timestamp.proto", "google.protobuf.Timestamp", "\x08\x01\x10" + nanos, "1970-01-01T00:00:01.123456789Z"},
		{"google/type/timeofday.proto", "google.type.TimeOfDay", "\x18\x01\x20" + nanos, "1970-01-01T00:00:01.123456789Z"},
	} {
		record := firstID + "\x00\x0a\x07" + c.fields
		converter := withSchema(t, Protobuf, `syntax = "proto3"; import "`+c.file+`"; message M { `+c.message+` v = 1; }`, nil)
		d := fieldAfter(t, converter, record)
		if at, _ := d.Time(); at.Format(time.RFC3339Nano) != c.want || d.Int() != 1123 || !logical.Of(d.Schema).IsKafka() {
			t.Errorf("%s is %v, or %d of %s", c.message, at, d.Int(), d.Schema)
		}
		whole, _ := converter.Decode("t", nil, []byte(record))
		if back, err := converter.Encode(nil, "t", nil, whole); string(back) != record {
			t.Errorf("%s is written back as %q: %v", c.message, back, err)
		}
	}
}

func TestAnUnsetFieldOfAnEditionIsNull(t *testing.T) {
	const schema = `edition = "2023"; message M { double celsius = 1; bool passed = 2; string note = 3;
		int32 implicit = 4 [features.field_presence = IMPLICIT]; int32 preset = 5 [default = 7]; map<string, int32> counts = 6; }`
	for _, setting := range []string{"scrub.invalid.names", "optional.for.nullables", "wrapper.for.nullables"} {
		c := withSchema(t, Protobuf, schema, nil).(*protoConverter)
		c.options.optional, c.options.wrap = setting == "optional.for.nullables", setting == "wrapper.for.nullables"
		for record, want := range map[string]string{
			"":                 `{"celsius":null,"passed":null,"note":null,"implicit":0,"preset":7,"counts":{}}`,
			"\x10\x00\x1a\x00": `{"celsius":null,"passed":false,"note":"","implicit":0,"preset":7,"counts":{}}`,
		} {
			d, err := c.Decode("t", nil, []byte(firstID+"\x00"+record))
			if err != nil || d.Text() != want || d.Schema.Check(d.Value) != nil {
				t.Errorf("with %s, %q is %s: %v", setting, record, d.Text(), err)
			}
		}
	}
}

func TestJSONNumbersKeepTheirDigits(t *testing.T) {
	const branch = `{"io.confluent.connect.json.OneOf.field.0":`
	const second = `"io.confluent.connect.json.OneOf.field.1":`
	for _, c := range []struct{ schema, value, want string }{
		{`{"type":"number"}`, "1234567890123456.78", "1234567890123456.78"},
		{`{"type":"number"}`, "9007199254740993", "9007199254740993"},
		{`{"type":"number"}`, "1.50", "1.5"},
		{`{"type":"integer"}`, "9007199254740993.0", "9007199254740993"},
		{`{"type":"integer"}`, "1.2345678901234567e18", "1234567890123456700"},
		{`{"type":"integer"}`, "1.00000000000000000001", "refused"},
		{`{"type":"integer"}`, "-9223372036854775809", "refused"},
		{`{"anyOf":[{"type":"number"},{"type":"integer"}]}`, "9007199254740993", branch + "null," + second + "9007199254740993}"},
		{`{"anyOf":[{"type":"number"},{"type":"integer"}]}`, "5", branch + "5.0," + second + "null}"},
		{`{"anyOf":[{"type":"number","connect.type":"float32"},{"type":"number"}]}`, "0.123456789", branch + "null," + second + "0.123456789}"},

		// The registry accepts all these schemas.
		{`{"type":["integer","string"],"default":"auto"}`, "5", branch + "5," + second + "null}"},
		{`{"anyOf":[{"type":"integer"},{"type":"string","default":"auto"}]}`, "5", branch + "5," + second + "null}"},
		{`{"type":"integer","default":""}`, "2", "2"},
		{`{"type":"string","anyOf":[{"format":"date"},{"format":"date-time"}]}`, `"2026-01-01"`, `"2026-01-01"`},
		{`{"type":["string","null"],"oneOf":[{"maxLength":1},{"$ref":"#/definitions/long"}]}`, `"abc"`, `"abc"`},
		{`{"type":"integer","anyOf":[{"const":0},{"minimum":5}]}`, "7", branch + "null," + second + "7}"},
		{`{"type":"array","items":{"type":"integer"},"anyOf":[{"maxItems":1},{"minItems":3}]}`, "[1]", "[1]"},
	} {
		schema := `{"type":"object","properties":{"v":` + c.schema + `},"definitions":{"long":{"minLength":3}}}`
		d, err := withSchema(t, JSONSchema, schema, nil).Decode("t", nil, []byte(firstID+`{"v":`+c.value+`}`))
		got := "refused"
		if err == nil {
			got = string(d.StructFields()[0].AppendJSON(nil))
		}
		if got != c.want {
			t.Errorf("%s as %s is %s, %v; want %s", c.value, c.schema, got, err, c.want)
		}
	}
}

func TestAConverterThatWritesADoubleReportsTheRounding(t *testing.T) {
	s := connect.StructOf("R", connect.Field{Name: "v", Schema: connect.ArrayOf(connect.Float64Schema)})
	for _, class := range []connect.ConverterClass{Avro, Protobuf} {
		c, causes := withSchema(t, class, "", nil), ""
		c.(connect.Lossy).OnLoss(func(l connect.Loss) { causes += l.Subject + " " + l.Cause })
		for _, number := range []string{"0.1", "1234567890123456.78"} {
			if _, err := c.Encode(nil, number, nil, connect.Struct(s, connect.ArrayValue(connect.NumberValue([]byte(number))))); err != nil {
				t.Fatal(err)
			}
		}
		if causes != "1234567890123456.78 double" {
			t.Errorf("%s reports %q", class.Class, causes)
		}
	}
}

func TestAvroDefinesEachNameOnce(t *testing.T) {
	numeric := connect.StructOf(logical.VariableScaleDecimal.Name,
		connect.Field{Name: "scale", Schema: connect.Int32Schema}, connect.Field{Name: "value", Schema: connect.BytesSchema})
	zero := connect.StructValue(numeric, connect.Int32Value(0), connect.DecimalValue(new(big.Int)))
	entry := connect.MapValue(connect.Entry{Key: connect.Int32Value(1), Value: connect.Int32Value(2)})
	pairs := connect.MapOf(connect.Int32Schema, connect.Int32Schema)
	other := connect.StructOf(numeric.Name(), connect.Field{Name: "a", Schema: connect.BoolSchema})
	for name, c := range map[string]struct {
		a, b    connect.Datum
		records int
	}{
		"parameters": {connect.Datum{Schema: numeric.WithParam("column", "a"), Value: zero},
			connect.Datum{Schema: numeric.WithParam("column", "b").Optional()}, 2},
		"defaults": {connect.Datum{Schema: numeric.WithDefault(zero), Value: zero}, connect.Datum{Schema: numeric.Optional()}, 2},
		"fields":   {connect.Datum{Schema: numeric, Value: zero}, connect.Struct(other, connect.BoolValue(true)), 3},
		"maps":     {connect.Datum{Schema: pairs, Value: entry}, connect.Datum{Schema: pairs, Value: entry}, 3},
	} {
		url, texts := fakeRegistry(t)
		converter := newAvro(t, url)
		row := connect.Struct(connect.StructOf("Row", connect.Field{Name: "a", Schema: c.a.Schema}, connect.Field{Name: "b", Schema: c.b.Schema}),
			c.a.Value, c.b.Value)
		data, err := converter.Encode(nil, "t", nil, row)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := avro.Parse((*texts)[0], nil, avro.Options{}); err != nil || strings.Count((*texts)[0], `"record"`) != c.records {
			t.Errorf("%s: %v in %s", name, err, (*texts)[0])
			continue
		}
		back, err := converter.Decode("t", nil, data)
		if err != nil || back.Text() != row.Text() {
			t.Errorf("%s: %s is read as %s: %v", name, row.Text(), back.Text(), err)
			continue
		}
		_, hasDefault := back.Schema.Fields()[1].Schema.Default()
		if b := back.Schema.Fields()[1].Schema; hasDefault || b.Name() != c.b.Schema.Name() {
			t.Errorf("%s: the second field is read as %s", name, b)
		}
	}
}

func TestAHeaderIsWrittenBackUnchanged(t *testing.T) {
	c := converter(t, Simple)
	for text, want := range map[string]connect.Type{
		"00123": connect.TypeString, "4e10": connect.TypeString, "+1": connect.TypeString, " 7 ": connect.TypeString, "null": connect.TypeString,
		"12.50": connect.TypeString, "1.123456789012345678": connect.TypeString, "2026-06-15T00:00:00.000Z": connect.TypeString,
		"[1.50]": connect.TypeString, "[1, 2]": connect.TypeString, `{"b":1,"a":2}`: connect.TypeString, `{"a":1,"a":2}`: connect.TypeString,
		`{"on":"2026-06-15","x":1}`: connect.TypeString, `["a\nb"]`: connect.TypeString, "[1,2]": connect.TypeArray, `{"a":1}`: connect.TypeMap,
		"123": connect.TypeInt8, "1965-03-04": connect.TypeInt32, "1970-01-01": connect.TypeInt32, "1969-12-31T23:59:59.999Z": connect.TypeInt64,
	} {
		d, err := c.Decode("t", nil, []byte(text))
		if back, _ := c.Encode(nil, "t", nil, d); err != nil || string(back) != text || d.Type() != want {
			t.Errorf("%q is of type %s, and is written as %q: %v", text, d.Type(), back, err)
		}
	}
}

func TestStringConverterKeepsTheDigitsOfValuesAndTheBytesOfKeys(t *testing.T) {
	long := connect.NumberValue([]byte("1234567890123456.78"))
	row := connect.StructOf("", connect.Field{Name: "n", Schema: connect.ArrayOf(connect.Float64Schema)},
		connect.Field{Name: "at", Schema: connect.TimestampSchema})
	const at = ",at=Thu Jan 01 00:00:00 UTC 1970}"
	for _, c := range []struct {
		in         connect.Value
		value, key string
	}{
		{long, "1234567890123456.78", "1.2345678901234568E15"},
		{connect.NumberValue([]byte("0.10000000000000001")), "0.1", "0.1"},
		{connect.MapValue(connect.Entry{Key: connect.StringValue("n"), Value: long}), "{n=1234567890123456.78}", "{n=1.2345678901234568E15}"},
		{connect.StructValue(row, connect.ArrayValue(long), connect.Int64Value(1)),
			"Struct{n=[1234567890123456.78]" + at, "Struct{n=[1.2345678901234568E15]" + at},
	} {
		for use, want := range map[connect.Use]string{connect.ForValue: c.value, connect.ForKey: c.key} {
			settings, _ := String.Config.Parse(nil)
			writer, _ := String.New(settings, use)
			reported := false
			writer.(connect.Lossy).OnLoss(func(connect.Loss) { reported = true })
			got, err := writer.Encode(nil, "t", nil, connect.Datum{Value: c.in})
			if err != nil || string(got) != want || reported != (want != c.value) {
				t.Errorf("got %s, want %s; reported: %t, %v", got, want, reported, err)
			}
		}
	}
}

func TestAConverterThatWritesJSONReportsInvalidUTF8(t *testing.T) {
	s := connect.StructOf("R", connect.Field{Name: "v", Schema: connect.StringSchema})
	for _, c := range []connect.Converter{converter(t, JSON), withSchema(t, JSONSchema, "", nil)} {
		var losses []connect.Loss
		c.(connect.Lossy).OnLoss(func(l connect.Loss) { losses = append(losses, l) })
		for topic, text := range map[string]string{"valid": "a\uFFFD", "invalid": "a\xff"} {
			if _, err := c.Encode(nil, topic, nil, connect.Struct(s, connect.StringValue(text))); err != nil {
				t.Fatal(err)
			}
		}
		if len(losses) != 1 || losses[0].Subject != "invalid" || losses[0].Expected {
			t.Errorf("%T reports %v", c, losses)
		}
	}
}
