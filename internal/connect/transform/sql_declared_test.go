package transform

import (
	"math"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/sql/plan"
)

func TestSqlAgreesWithPostgreSQLOrStops(t *testing.T) {
	count := func(t *logical.Type, n int64) connect.Datum {
		return connect.Datum{Schema: connect.Int64Schema.Named(t.Name), Value: connect.Int64Value(n)}
	}
	tags := connect.Datum{Schema: connect.ArrayOf(connect.StringSchema), Value: connect.ArrayValue(connect.StringValue("a"))}
	document := connect.Datum{Schema: connect.StringSchema.Named(logical.DebeziumJSON.Name), Value: connect.StringValue(`{"a":[1]}`)}
	raw := connect.Datum{Schema: connect.BytesSchema, Value: connect.BytesValue([]byte("ab"))}
	label := connect.Datum{Schema: connect.StringSchema.WithParam("io.confluent.connect.avro.Enum", "P"), Value: connect.StringValue("high")}
	nested := rowOf(decimalOf("7", 0)).Value
	for _, c := range []struct {
		in          connect.Datum
		where, want string
	}{
		{connect.Int64(7), "v / 2 = 3", "{…"},
		{connect.Int64(6), "v / 2 = 3", "{…"},
		{connect.Int64(7), "v::bigint / 2 = 3 and v::numeric / 2 = 3.5 and v / 2.0 = 3.5", "{…"},
		{decimalOf("7", 0), "v / 2 = 3.5", "{…"},
		{connect.Float64(7), "v / 2 = 3.5", "{…"},
		{nested, "v.v / 2 = 3.5", "{…"},
		{tags, "v[1] = 'a'", "{…"},
		{tags, "v[0] = 'a'", "fatal…COLUMN->0"},
		{connect.Float64(2.5), "round(v) = 2", "{…"},
		{connect.Int64(7), "v = 7 or v", "fatal…column 10: v is bigint"},
		{tags, "v->0 = 'a'", "{…"},
		{document, "v.a[0] = 1", "{…"},
		{connect.Datum{Schema: tags.Schema, Value: connect.ArrayValue()}, "v = '{}'", "{…"},
		{tags, "v = '{a}'", "{…"},
		{tags, "v::text = '{a}'", "{…"},
		{tags, `v::string = '["a"]'`, "{…"},
		{count(logical.MicroTimestamp, 1), "v::text like '1970-01-01 %'", "{…"},
		{count(logical.MicroTimestamp, 1), "extract(hour from v at time zone 'Asia/Tokyo') = 15", "{…"},
		{connect.Datum{Schema: connect.ArrayOf(raw.Schema), Value: connect.ArrayValue(raw.Value)}, "length(v->0) = 2", "{…"},
		{label, "v > 'low'", "fatal…cannot be ordered"},
		{raw, "length(v) = 2", "{…"},
		{raw, "v || v = 'abab'", "{…"},
		{count(logical.MicroDuration, 3600e6), "v = '1 hour'", "{…"},
		{count(logical.MicroTimestamp, 1), "v < 'infinity'", "{…"},
		{count(logical.MicroTimestamp, math.MaxInt64), "v > date '2026-01-01'", "{…"},
	} {
		if got := sqlOutcome(t, "unmatched=drop; where="+c.where, rowOf(c.in)); !fits(got, c.want) {
			t.Errorf("%s for %s: %s, want %s", c.where, c.in.Text(), got, c.want)
		}
	}
}

// A replay may begin at any record, and must give the same results.
func TestSqlForgetsTheTypesOfEarlierRecords(t *testing.T) {
	f, err := open(t, sql.Class, "select=(v / 2)::float as half")
	if err != nil {
		t.Fatal(err)
	}
	for i, in := range []connect.Datum{decimalOf("7", 0), connect.Int64(7), decimalOf("7", 0)} {
		r := rowOf(in)
		if _, err := f.Apply(&r); err != nil || r.Value.StructFields()[0].Float() != []float64{3.5, 3, 3.5}[i] {
			t.Errorf("record %d: %s, %v", i, r.Value.Text(), err)
		}
	}
}

func TestSqlDoesNotReadARowOfCDCAsPlainJSON(t *testing.T) {
	f, err := open(t, sql.Class, "where=v / 2 = 3.5; unmatched=drop")
	if err != nil {
		t.Fatal(err)
	}
	for _, isCDC := range []bool{false, true, false} {
		var r connect.Record
		if r.Value.Value, err = connect.ParseJSON([]byte(`{"v":7}`)); err != nil {
			t.Fatal(err)
		}
		if isCDC {
			r.Headers = []connect.Header{{Key: plan.CDCHeader, Value: connect.String("postgresql")}}
		}
		if keep, _ := f.Apply(&r); keep == isCDC {
			t.Errorf("from CDC %t: kept %t", isCDC, keep)
		}
	}
}
