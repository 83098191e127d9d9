package jdbc

import (
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/convert"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/values/supplement"
)

func TestATypeFromAHeaderLeavesPlainColumnsAsTheyAre(t *testing.T) {
	const instant = "2026-06-15T10:00:00Z"
	e := encoder{zone: time.UTC, dateZone: time.UTC, debezium: true}
	for _, c := range []struct {
		t              *logical.Type
		d              connect.Datum
		declared, want string
	}{
		{logical.DebeziumDate, connect.Int32(20619), "integer", "20619"},
		{logical.DebeziumDate, connect.Int32(20619), "int", "20619"},
		{logical.DebeziumDate, connect.Int32(20619), "numeric(10,0)", "20619"},
		{logical.DebeziumDate, connect.Int32(20619), "text", "20619"},
		{logical.DebeziumDate, connect.Int32(20619), "date", "2026-06-15"},
		{logical.MicroDuration, connect.Int64(1e6), "bigint", "1000000"},
		{logical.MicroDuration, connect.Int64(1e6), "interval", "00:00:01"},
		{logical.ZonedTimestamp, connect.String(instant), "character varying(40)", instant},
		{logical.ZonedTimestamp, connect.String(instant), "timestamp with time zone", "2026-06-15 10:00:00Z"},
		{logical.ZonedTimestamp, connect.String(""), "text", ""},
		{logical.ZonedTimestamp, connect.String("XXX-1"), "text", "XXX-1"},
		{logical.DebeziumBits, connect.Bytes([]byte{5}), "bytea", `\x05`},
		{logical.DebeziumBits, connect.Bytes([]byte{5}), "bit varying", "101"},
	} {
		f := field{schema: c.d.Schema.WithLogicalType(c.t.Name).WithParam(supplement.TypeParam, c.t.Name), value: c.d.Value}
		column := columnType{declared: c.declared, family: postgresFamily(c.declared)}
		if err := f.convertLogical(time.UTC); err != nil {
			t.Fatal(err)
		}
		if err := e.admit(&f, &column); err != nil || e.argument(&f, &column) != c.want {
			t.Errorf("%s in a column of the type %s is %s, %v; want %s", c.t.Name, c.declared, e.argument(&f, &column), err, c.want)
		}
	}
}

func TestAMaskedStringGetsATextColumn(t *testing.T) {
	for typ := range logical.All() {
		if typ.Carrier != logical.String || typ.Kind == logical.XML { // any text is XML content
			continue
		}
		for _, mask := range []string{"", "XXX"} {
			if mask == "" && typ.Kind == logical.Bits { // a bit string may be empty
				continue
			}
			schema := connect.StringSchema.WithLogicalType(typ.Name).WithParam(supplement.TypeParam, typ.Name)
			f := field{schema: schema, value: connect.StringValue(mask)}
			if err := f.convertLogical(time.UTC); err != nil || sqlType(f) != "TEXT" || f.value.Str() != mask {
				t.Errorf("%q as a %s is the %s %s: %v", mask, typ.Name, sqlType(f), f.value, err)
			}
		}
	}
}

func TestAPlainValueForAColumnFromAHeaderFailsTheTask(t *testing.T) {
	e := encoder{zone: time.UTC, dateZone: time.UTC, debezium: true}
	name := logical.ZonedTimestamp.Name
	masked := connect.Datum{Schema: connect.StringSchema.WithLogicalType(name).WithParam(supplement.TypeParam, name), Value: connect.StringValue("")}
	for _, c := range []struct {
		d        connect.Datum
		declared string
		fails    bool
	}{
		{connect.Int32(20619), "date", true},
		{connect.Int64(20260615), "timestamp without time zone", true},
		{connect.Int64(1e6), "time without time zone", true},
		{connect.Int64(1e6), "interval", true},
		{connect.Bytes([]byte{5}), "bit varying", true},
		{connect.Struct(connect.StructOf("", connect.Field{Name: "scale", Schema: connect.Int32Schema}), connect.Int32Value(1)), "numeric", true},
		{masked, "timestamp with time zone", true},
		{connect.String("2026-06-15T10:00:00Z"), "timestamp with time zone", false},
		{connect.Int32(20619), "integer", false},
		{connect.String(""), "timestamp with time zone", true},
		{connect.String("XXX-1"), "timestamp with time zone", true},
		{connect.String("2026-06-15T10:00:00.000001+02:00"), "timestamp with time zone", false},
		{connect.String("-infinity"), "timestamp with time zone", false},
		{connect.String("0000-01-01"), "date", true},
		{connect.String("2026-06-15Z"), "date", false},
		{connect.Bool(true), "date", true},
		{connect.String(""), "time with time zone", true},
		{connect.String("10:00:00.5Z"), "time with time zone", false},
		{connect.String(""), "interval", true},
		{connect.String("P1Y-2M3DT4H5M6.78S"), "interval", false},
		{connect.String("XXX"), "bit varying", true},
		{connect.String("101"), "bit varying", false},
		{connect.String(""), "uuid", true},
		{connect.String("00000000-0000-0000-0000-00000000000a"), "uuid", false},
		{connect.String(""), "jsonb", true},
		{connect.String("{}"), "jsonb", false},
	} {
		f := field{schema: c.d.Schema.WithParam(convert.ProtobufTag, "1"), value: c.d.Value}
		if err := f.convertLogical(time.UTC); err != nil {
			t.Fatal(err)
		}
		err := e.admit(&f, &columnType{declared: c.declared, family: postgresFamily(c.declared), managed: true})
		if (err != nil) != c.fails || c.fails && (classify(err) != fatal || !strings.Contains(err.Error(), "field.headers.enable=false")) {
			t.Errorf("%s in a column of the type %s: %v", c.d.Value, c.declared, err)
		}
	}
}

func TestTheErrorsOfMaskedAndPlainValuesNameTheirRemedies(t *testing.T) {
	f := field{schema: connect.StringSchema.Named(logical.ZonedTimestamp.Name), value: connect.StringValue("")}
	if err := f.convertLogical(time.UTC); err == nil || !strings.Contains(err.Error(), "replacement") {
		t.Errorf("a masked time: %v", err)
	}
	for _, want := range []string{"replacement", "capture verify --repair", "each null becomes 0"} {
		if !strings.Contains(errPlainValue.Error(), want) {
			t.Errorf("%q lacks %q", errPlainValue, want)
		}
	}
}

func TestInvalidUTF8InAKeyOrInJSONFailsTheTask(t *testing.T) {
	s, st := &sink{}, &statement{row: &row{table: "t"}}
	for _, f := range []field{{key: true, value: connect.StringValue("a\xff")}, {value: connect.ArrayValue(connect.StringValue("a\xff"))}} {
		_, err := s.checkRounding(st, &f, "v", &columnType{}, s.encoder.text(nil, f.value))
		if err == nil || classify(err) != fatal || !strings.Contains(err.Error(), "not valid UTF-8") {
			t.Errorf("%q: %v", f.value, err)
		}
	}
}
