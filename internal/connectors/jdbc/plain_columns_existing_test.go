package jdbc

import (
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/convert"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/values/supplement"
)

func TestAHeaderChangesNoValueInAColumnOfTheUser(t *testing.T) {
	const instant, local = "2026-06-15T23:30:00Z", "2026-06-16 01:30:00+02:00:00"
	zone := time.FixedZone("", 2*60*60)
	e := encoder{zone: zone, dateZone: zone, debezium: true}
	point := connect.Struct(connect.StructOf("", connect.Field{Name: "x", Schema: connect.Int32Schema},
		connect.Field{Name: "y", Schema: connect.Int32Schema}), connect.Int32Value(1), connect.Int32Value(2))
	for _, c := range []struct {
		t      *logical.Type
		d      connect.Datum
		column columnType
		want   string
	}{
		{logical.ZonedTimestamp, connect.String(instant), columnType{declared: "timestamp without time zone"}, instant},
		{logical.ZonedTimestamp, connect.String(instant), columnType{declared: "timestamp(3) without time zone"}, instant},
		{logical.ZonedTimestamp, connect.String(instant), columnType{declared: "date"}, instant},
		{logical.ZonedTimestamp, connect.String(instant), columnType{declared: "timestamp(3) with time zone"}, local},
		{logical.ZonedTimestamp, connect.String(instant), columnType{declared: "timestamp without time zone", managed: true}, local},
		{logical.IsoTimestamp, connect.String(instant), columnType{declared: "timestamp with time zone"}, instant},
		{logical.IsoTimestamp, connect.String(instant), columnType{declared: "timestamp without time zone"}, "2026-06-15 23:30:00"},
		{logical.IsoTime, connect.String("10:00:00Z"), columnType{declared: "time with time zone"}, "10:00:00Z"},
		{logical.DebeziumPoint, point, columnType{declared: "text"}, `{"x":1,"y":2}`},
		{logical.DebeziumPoint, point, columnType{declared: "longtext", declaration: "json", managed: true}, `{"x":1,"y":2}`},
		{logical.DebeziumPoint, point, columnType{declared: "varchar", managed: true}, "(1,2)"},
		{logical.DebeziumPoint, point, columnType{declared: "point"}, "(1,2)"},
		{logical.MicroDuration, connect.Int64(1e6), columnType{declared: "text"}, "1000000"},
		{logical.MicroDuration, connect.Int64(1e6), columnType{declared: "varchar", managed: true}, "00:00:01"},
		{logical.DebeziumBits, connect.Bytes([]byte{5}), columnType{declared: "text"}, `\x05`},
		{logical.DebeziumDate, connect.Int32(20619), columnType{declared: "jsonb"}, "20619"},
		{logical.DebeziumDate, connect.Int32(20619), columnType{declared: "timestamp without time zone"}, "2026-06-15"},
	} {
		schema := c.d.Schema.WithParam(convert.ProtobufTag, "1").WithLogicalType(c.t.Name).WithParam(supplement.TypeParam, c.t.Name)
		f := field{schema: schema, value: c.d.Value}
		c.column.family = postgresFamily(c.column.declared)
		if err := f.convertLogical(zone); err != nil {
			t.Fatal(err)
		}
		if err := e.admit(&f, &c.column); err != nil || e.argument(&f, &c.column) != c.want {
			t.Errorf("%s in a column of the type %s (managed: %t) is %s, %v; want %s", c.t.Name, c.column.declared, c.column.managed,
				e.argument(&f, &c.column), err, c.want)
		}
	}
}

func TestAHeaderChangesNoArrayInAJSONColumnOfTheUser(t *testing.T) {
	name := logical.DebeziumDate.Name
	item := connect.Int32Schema.WithParam(convert.ProtobufTag, "1").WithLogicalType(name).WithParam(supplement.TypeParam, name)
	f := field{schema: connect.ArrayOf(item), value: connect.ArrayValue(connect.Int32Value(20619))}
	column := columnType{declared: "jsonb", json: true, family: postgresFamily("jsonb")}
	e := encoder{zone: time.UTC, dateZone: time.UTC, debezium: true}
	if err := f.convertLogical(time.UTC); err != nil {
		t.Fatal(err)
	}
	if err := e.admit(&f, &column); err != nil || e.argument(&f, &column) != "[20619]" {
		t.Errorf("got %s, %v", e.argument(&f, &column), err)
	}
}
