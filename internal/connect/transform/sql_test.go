package transform

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/sql/query/decode"
	"github.com/millrace-io/millrace/internal/values/envelope"
	"github.com/millrace-io/millrace/internal/values/unavailable"
)

const paidOrders = "where=status = 'paid'; unmatched=tombstone; select=id, amount, (amount * 0.19)::numeric(12,2) as tax"

func decimalOf(unscaled string, scale int) connect.Datum {
	n, _ := new(big.Int).SetString(unscaled, 10)
	return connect.Datum{Schema: connect.Decimal(scale), Value: connect.DecimalValue(n)}
}

// orderRecord returns a record as a sink has it. Each header is NAME=VALUE.
func orderRecord(status, note string, headers ...string) connect.Record {
	schema := connect.StructOf("shop.orders.Value", named("id", connect.Int64Schema), named("status", connect.StringSchema),
		named("amount", connect.Decimal(2)), named("Note", connect.StringSchema.Optional()), named("value", connect.Int32Schema))
	r := connect.Record{Topic: "t", Key: connect.Int64(7), Mark: connect.NewMark(&connect.TopicPartition{Topic: "t"}, 0),
		Value: connect.Struct(schema, connect.Int64Value(7), connect.StringValue(status), decimalOf("1050", 2).Value,
			connect.StringValue(note), connect.Int32Value(0))}
	for _, h := range headers {
		key, value, _ := strings.Cut(h, "=")
		r.Headers = append(r.Headers, connect.Header{Key: key, Value: connect.String(value)})
	}
	return r
}

// sqlOutcome describes what Sql makes of a record: its value and headers, or its error, and then the causes of losses.
func sqlOutcome(t *testing.T, settings string, r connect.Record) (text string) {
	t.Helper()
	f, err := open(t, sql.Class, settings)
	if err != nil {
		t.Fatal(settings, err)
	}
	var losses string
	f.(connect.Lossy).OnLoss(func(l connect.Loss) { losses += " (" + l.Cause + ")" })
	switch keep, err := f.Apply(&r); {
	case errors.Is(err, connect.ErrFatal):
		return "fatal: " + err.Error()
	case err != nil:
		return "error: " + err.Error()
	case !keep:
		return "dropped" + losses
	}
	if s := r.Value.Schema; s != nil {
		if err := s.Check(r.Value.Value); err != nil {
			t.Error(settings, err)
		}
	}
	text = string(decode.AppendDatum(nil, r.Value))
	for _, h := range r.Headers {
		text += " " + h.Key + "=" + h.Value.Str()
	}
	return text + losses
}

// fits compares an outcome with the whole text that is wanted, or with its beginning and a part, as in "fatal…no column".
func fits(got, want string) bool {
	start, part, cut := strings.Cut(want, "…")
	return got == want || cut && strings.HasPrefix(got, start) && strings.Contains(got, part)
}

func TestSqlFiltersAndSelects(t *testing.T) {
	const lost, unchanged, drop = envelope.LostHeader + "=", envelope.UnchangedHeader + "=", "; unmatched=drop"
	paid := orderRecord("paid", "n")
	with := func(r connect.Record, key, value connect.Datum) connect.Record {
		r.Key, r.Value = key, value
		return r
	}
	free := with(paid, paid.Key, connect.Free(map[string]any{"id": 7, "status": "paid", "amount": 10.5}))
	event := func(op string) connect.Record {
		row := paid.Value.Schema.Optional()
		s := connect.StructOf("Envelope", named("op", connect.StringSchema), named("after", row), named("source", row))
		return with(paid, connect.Datum{}, connect.Struct(s, connect.StringValue(op)))
	}
	address := connect.StructOf("Address", named("town", connect.StringSchema))
	nested := with(paid, paid.Key, connect.Struct(connect.StructOf("Customer", named("address", address)),
		connect.Struct(address, connect.StringValue("Bern")).Value))
	heartbeat := with(paid, paid.Key, connect.Struct(connect.StructOf("io.debezium.connector.common.Heartbeat")))
	for _, c := range []struct {
		settings     string
		in           connect.Record
		sink, source string // "" for a source: as in a sink
	}{
		{paidOrders, paid, `{"id":7,"amount":10.50,"tax":2.00}`, ""},
		{paidOrders, orderRecord("refunded", "n"), "null", ""},
		{paidOrders, with(paid, paid.Key, connect.Datum{}), "null", ""},
		{paidOrders, free, `{"id":7,"amount":10.5,"tax":2}`, ""},
		{paidOrders, event("t"), `{"op":"t","after":null,"source":null}`, ""},
		{paidOrders, heartbeat, "{}", ""},
		{"where=status <> 'paid'" + drop, paid, "dropped", ""},
		{"where=nullif(id, 7) = 7" + drop, paid, "dropped", ""},
		{"where=value = 0" + drop + "; select=value", paid, `{"value":0}`, ""},
		{"select=NOTE, ID::text, status as s", paid, `{"Note":"n","id":"7","s":"paid"}`, ""},
		{"select=*, (id / 2.0)::float as h", paid, `{"id":7,"status":"paid","amount":10.50,"Note":"n","value":0,"h":3.5}`, ""},

		{paidOrders, event("c"), "fatal…ExtractNewRecordState", ""},
		{"where=state = 'paid'; unmatched=tombstone", paid, "fatal…no column state", "dropped (withheld by Sql)"},
		{"where=state = 'paid'; unmatched=tombstone", free, "fatal…no column state", "dropped (withheld by Sql)"},
		{"where=address.TOWN = 'Bern'" + drop, nested, `{"address":{"town":"Bern"}}`, ""},
		{"where=address.city = 'Bern'; unmatched=tombstone", nested, "fatal…no field address.city", "dropped (withheld by Sql)"},
		{"select=address.city::text as city", nested, "fatal…no field address.city", "dropped (withheld by Sql)"},
		{"where=address->>'city' = 'Bern'" + drop, nested, "dropped", ""},
		{`select="note"`, paid, "fatal…no column note", "dropped (withheld by Sql)"},
		{"select=key", paid, "fatal…no column key", "dropped (withheld by Sql)"},
		{"select=*, status as id", paid, "fatal…two columns called id", "dropped (withheld by Sql)"},
		{paidOrders, with(paid, paid.Key, connect.String("text")), "fatal…has no columns", "dropped (withheld by Sql)"},
		{paidOrders, with(paid, connect.Datum{}, orderRecord("new", "").Value), "fatal…no key", "dropped (withheld by Sql)"},
		{"where=id / value > 1" + drop, paid, "error…division by zero", "dropped (withheld by Sql)"},
		{"select=(id / value)::int as q", paid, "error…division by zero", `{"q":null} ` + lost + "q (null by Sql)"},
		{"select=(id * 10000)::smallint as q", paid, "error…out of range", `{"q":null} ` + lost + "q (null by Sql)"},
		{"select=amount::numeric(3,2)", paid, "error…more than 3 digits", `{"amount":null} ` + lost + "amount (null by Sql)"},
		{"select='NaN'::numeric(3,2) as q", paid, "error…NaN", `{"q":null} ` + lost + "q (null by Sql)"},

		{"where=note = 'a'" + drop, orderRecord("paid", unavailable.Default), "fatal…REPLICA IDENTITY FULL", "dropped (withheld by Sql)"},
		{"where=note = 'a'" + drop, orderRecord("paid", "?", unchanged+"old", envelope.PlaceholderHeader+"=hex:3f"),
			"fatal…REPLICA IDENTITY FULL", "dropped (withheld by Sql)"},
		{"select=upper(note)::text as u", orderRecord("paid", "", unchanged+"Note"), "fatal…REPLICA IDENTITY FULL",
			`{"u":null} ` + lost + "u (null by Sql)"},
		{"where=amount > 20" + drop, orderRecord("paid", "", lost+"amount"), "fatal…could not convert", "dropped (withheld by Sql)"},
		{"where=amount > 20" + drop, orderRecord("paid", "", lost+"price"), "fatal…another name", "dropped (withheld by Sql)"},
		{"where=id > 20" + drop, orderRecord("paid", "", lost+"amount"), "dropped", ""},
		{"where=id = 7" + drop, orderRecord("paid", "?", unchanged+"Note"), "{…" + envelope.FilteredHeader, ""},
		{"where=id = 7" + drop, orderRecord("paid", unavailable.Default), "{…" + envelope.FilteredHeader, ""},
		{"select=amount as a, id as amount", orderRecord("paid", "", lost+"amount,shape"), `{"a":10.50,"amount":7} ` + lost + "a,shape", ""},
		{"select=note as n", orderRecord("paid", "?", unchanged+"Note"), `{"n":"?"} ` + unchanged + "n", ""},
		{"select=id", orderRecord("paid", "?", "a=b", lost+"Note", unchanged+"Note"), `{"id":7} a=b`, ""},
	} {
		if got := sqlOutcome(t, c.settings, c.in); !fits(got, c.sink) {
			t.Errorf("%s in a sink:\n got %s\nwant %s", c.settings, got, c.sink)
		}
		if c.in.Mark = (connect.Mark{}); c.source == "" {
			c.source = c.sink
		}
		if got := sqlOutcome(t, c.settings, c.in); !fits(got, c.source) {
			t.Errorf("%s in a source:\n got %s\nwant %s", c.settings, got, c.source)
		}
	}
}

func TestSqlRefusesSettings(t *testing.T) {
	for settings, want := range map[string]string{
		"":                           "where, select or both",
		"where=a":                    "needs the setting unmatched",
		"where=a; unmatched=keep":    "drop",
		"select=a; unmatched=drop":   "no effect",
		"where=a =; unmatched=drop":  "where: line 1, column 4",
		"select=a from t":            "a comma or the end",
		"select=a, b as a":           "a is selected twice",
		"select=t.*":                 "* stands only",
		"select=a + 1 as b":          "needs a cast",
		"select=(a + 1)::int":        "needs a name",
		"select=a::numeric":          "needs a precision",
		"select=a::numeric(5,-1)":    "needs a precision",
		"select=a::interval":         "cannot have the type interval",
		"select=a::money":            "no type money",
		"select=sum(a)::int as s":    "an expression of one record",
		"select=now()::date as d":    "reads the clock",
		"select=current_date as d":   "reads the clock",
		"select=age(a)::text as d":   "reads the clock",
		"select=(select 1)::int one": "subquery",

		"select=(rank() over (order by a))::int as r":  "window function is not allowed",
		"where=a in (select b from t); unmatched=drop": "subquery",
	} {
		if _, err := open(t, sql.Class, settings); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v; want %s", settings, err, want)
		}
	}
}

// sampleOf returns a value of a logical type, a condition on v that holds for it, and one that only just fails.
func sampleOf(row *logical.Type) (d connect.Datum, holds, fails string) {
	text := func(s string) connect.Datum {
		return connect.Datum{Schema: connect.StringSchema.Named(row.Name), Value: connect.StringValue(s)}
	}
	at := time.Date(2026, 6, 15, 10, 0, 1, 123456789, time.UTC)
	if row.Unit != 0 {
		at = at.Truncate(row.Unit)
	}
	switch {
	case row == logical.ZonedTime:
		return text("10:00:01Z"), "v::time = '10:00:01'", "v::time > '10:00:01'"
	case row.Kind == logical.Date:
		return datumOf(row, at), "v = '2026-06-15' and v + 1 = date '2026-06-16'", "v < '2026-06-15'"
	case row.Kind == logical.Time:
		return datumOf(row, time.Unix(36001, 5e8).UTC()), "v = '10:00:01.5' and v > time '9:00'", "v > '10:00:01.5'"
	case row.Kind == logical.Timestamp:
		same := at.Format(time.RFC3339Nano)
		if row.Zoned { // a timestamp without a zone ignores the offset of a constant
			same = at.In(time.FixedZone("", 7200)).Format(time.RFC3339Nano)
		}
		return datumOf(row, at), "v = '" + same + "' and v::date = '2026-06-15'", "v >= '" + at.Add(1).Format(time.RFC3339Nano) + "'"
	case row == logical.Interval:
		return text("P1Y2M-3DT4H5M6.5S"), "v = interval '14 months -3 days 04:05:06.5'", "v > '14 months'"
	case row == logical.MicroDuration:
		return connect.Datum{Schema: connect.Int64Schema.Named(row.Name), Value: connect.Int64Value(1<<53 + 1)},
			"v = 9007199254740993", "v = 9007199254740992"
	case row.Kind == logical.Year:
		return connect.Datum{Schema: connect.Int32Schema.Named(row.Name), Value: connect.Int32Value(2026)}, "v = 2026", "v < 2026"
	case row.Kind == logical.Decimal:
		d = decimalOf("-12345678901234567890123", 3)
		if row.Carrier == logical.Struct {
			s := connect.StructOf(row.Name, named("scale", connect.Int32Schema), named("value", connect.BytesSchema))
			d = connect.Struct(s, connect.Int32Value(3), d.Value)
		}
		return d, "v = -12345678901234567890.123", "v = -12345678901234567890.124"
	case row.Kind == logical.JSON:
		return text(`{"a": 0.10000000000000000001}`), "v.a = 0.10000000000000000001", "v.a = 0.1"
	case row.Carrier == logical.String:
		return text("0101"), "v = '0101'", "v = '101'"
	case row.Carrier == logical.Bytes:
		return connect.Datum{Schema: connect.BytesSchema.Named(row.Name), Value: connect.BytesValue([]byte{0xff, 1})}, `v = '\xff01'`, `v = '\xff'`
	}
	return connect.Struct(connect.StructOf(row.Name, named("srid", connect.Int32Schema)), connect.Int32Value(4326)), "v.srid = 4326", "v.srid = 0"
}

func rowOf(v connect.Datum) connect.Record {
	r := orderRecord("", "")
	r.Value = connect.Struct(connect.StructOf("", named("v", v.Schema)), v.Value)
	return r
}

func TestSqlComparesAndCopiesEachLogicalTypeExactly(t *testing.T) {
	for row := range logical.All() {
		in, holds, fails := sampleOf(row)
		if logical.Of(in.Schema) != row {
			t.Errorf("%s has no sample", row.Name)
		}
		out, problems := through(t, sql.Class, "select=v, true::bool as w; unmatched=drop; where="+holds, in, true)
		if out.Schema != in.Schema || !out.Equal(in.Value) || problems != "" {
			t.Errorf("%s where %s: %s, %s", row.Name, holds, out.Text(), problems)
		}
		if got := sqlOutcome(t, "unmatched=drop; where="+fails, rowOf(in)); got != "dropped" {
			t.Errorf("%s where %s: %s", row.Name, fails, got)
		}
	}
}

func TestSqlComputesExactlyOrFails(t *testing.T) {
	micros := func(n int64) connect.Datum {
		return connect.Datum{Schema: connect.Int64Schema.Named(logical.MicroTimestamp.Name), Value: connect.Int64Value(n)}
	}
	at := micros(1781517600123456)
	fine := connect.Datum{Schema: connect.TimestampSchema, Value: connect.Int64Value(1781517600123).WithSubMillis(456000)}
	dates := connect.Datum{Schema: connect.ArrayOf(connect.DateSchema), Value: connect.ArrayValue(connect.Int32Value(20619))}
	prices := connect.Datum{Schema: connect.MapOf(connect.StringSchema, connect.Decimal(2)), Value: connect.MapValue(
		connect.Entry{Key: connect.StringValue("b"), Value: decimalOf("150", 2).Value},
		connect.Entry{Key: connect.StringValue("a"), Value: decimalOf("1", 2).Value})}
	for _, c := range []struct {
		in         connect.Datum
		expr, want string
	}{
		{decimalOf("-1005", 3), "v::numeric(5,2)", "-1.01"},
		{decimalOf("-128", 0), "v::numeric(5)", "-128"},
		{decimalOf("128", 0), "v::numeric(5)", "128"},
		{decimalOf("0", 2), "v::numeric(5,1)", "0.0"},
		{decimalOf("12", -2), "v::numeric(5)", "1200"},
		{decimalOf("-9223372036854775808", 0), "v::numeric(30)", "-9223372036854775808"},
		{decimalOf("9223372036854775807", 2), "(v * 10)::numeric(30,2)", "922337203685477580.70"},
		{connect.Int64(math.MaxInt64), "(v - 1)::bigint", "9223372036854775806"},
		{connect.Int64(math.MaxInt64), "(v + 1)::bigint", "error…out of range"},
		{connect.Int64(1 << 31), "v::int", "error…out of range"},
		{connect.Datum{Schema: connect.Float32Schema, Value: connect.Float32Value(0.1)}, "(v > 0.1 and v = 0.1::real)::boolean", "true"},
		{connect.Float64(math.Inf(1)), "(v > 1e308)::boolean", "true"},
		{connect.Bool(true), "(not v)::boolean", "false"},
		{at, "(v + interval '1 day')::timestamp", `"2026-06-16T10:00:00.123456Z"`},
		{at, "(v::timestamptz at time zone 'Europe/Berlin')::timestamp", `"2026-06-15T12:00:00.123456Z"`},
		{at, "v::time", `"10:00:00.123456"`},
		{fine, "v::timestamptz", `"2026-06-15T10:00:00.123456Z"`},
		{micros(-1), "v::date", `"1969-12-31"`},
		{micros(math.MaxInt64), "(v > '9999-12-31')::boolean", "true"},
		{micros(math.MinInt64), "(v < '0001-01-01')::boolean", "true"},
		{micros(math.MaxInt64), "v::date", "error…infinite time"},
		{connect.Datum{Schema: connect.DateSchema, Value: connect.Int32Value(3e6)}, "(v > '2026-01-01')::boolean", "true"},
		{dates, "('2026-06-15' = any(v))::boolean", "true"},
		{prices, "v::json", `{"a":0.01,"b":1.50}`},
		{connect.Datum{Schema: connect.StringSchema.Optional()}, "upper(v)::text", "null"},
	} {
		got := sqlOutcome(t, "select="+c.expr+" as r", rowOf(c.in))
		if got != `{"r":`+c.want+"}" && !fits(got, c.want) {
			t.Errorf("%s of %s: %s; want %s", c.expr, c.in.Text(), got, c.want)
		}
	}
}

func TestSqlBoundsWhatItMakesOfARecord(t *testing.T) {
	var items []string
	for i := range 100 {
		items = append(items, fmt.Sprintf("(v || 'a')::text as c%d", i))
	}
	f, err := open(t, sql.Class, "select="+strings.Join(items, ","))
	if err != nil {
		t.Fatal(err)
	}
	for _, size := range []int{900 << 10, 1000} {
		r := rowOf(connect.String(strings.Repeat("a", size)))
		if _, err := f.Apply(&r); strings.Contains(fmt.Sprint(err), "budget") != (size > 1000) {
			t.Errorf("%d bytes: %v", size, err)
		}
	}
}

// sqlCosts has typical settings, and the allocations that each may make for a record.
var sqlCosts = []struct {
	name, settings string
	allocations    float64
}{
	{"where", "where=status = 'paid' and amount >= 10 and id > 0; unmatched=tombstone", 0},
	{"select", "where=status = 'paid'; unmatched=tombstone; select=id, amount as total", 2},
	{"computed", paidOrders, 3},
}

func applyingSQL(t testing.TB, settings string) func() {
	f, err := open(t, sql.Class, settings)
	if err != nil {
		t.Fatal(err)
	}
	in, r := orderRecord("paid", "n"), new(connect.Record)
	return func() {
		*r = in
		if keep, err := f.Apply(r); err != nil || !keep || r.Value.IsNull() {
			t.Fatal(keep, err)
		}
	}
}

func TestSqlAllocatesOnlyItsResult(t *testing.T) {
	for _, c := range sqlCosts {
		if n := testing.AllocsPerRun(20, applyingSQL(t, c.settings)); n > c.allocations {
			t.Errorf("%s: %v allocations for a record", c.name, n)
		}
	}
}

func BenchmarkSql(b *testing.B) {
	for _, c := range sqlCosts {
		b.Run(c.name, func(b *testing.B) {
			apply := applyingSQL(b, c.settings)
			b.ReportAllocs()
			for b.Loop() {
				apply()
			}
		})
	}
}

func TestSqlComparesStringsByTheirTypes(t *testing.T) {
	const id, upper = "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", "'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11'"
	text := connect.StringSchema
	char := text.WithParam("__debezium.source.column.type", "BPCHAR")
	declared, varchar := text.WithParam("__debezium.source.column.type", "TEXT"), text.WithParam("__debezium.source.column.type", "VARCHAR")
	uuid, enum := text.Named(logical.DebeziumUUID.Name), text.Named(logical.DebeziumEnum.Name)
	for _, c := range []struct {
		schema             *connect.Schema
		value, where, want string
	}{
		{text, "paid  ", "c = 'paid'", "fatal…rtrim"},
		{text, "paid  ", "'paid' < c", "fatal…rtrim"},
		{text, "paid  ", "c in ('a', 'paid')", "fatal…rtrim"},
		{text, "paid  ", "c in ('a', 'b', 'c', 'paid')", "fatal…rtrim"},
		{text, "paid  ", "case c when 'paid' then true end", "fatal…rtrim"},
		{text, "paid  ", "c = any(array['paid'])", "fatal…rtrim"},
		{text, "paid  ", "c <> all(array['a', 'paid'])", "fatal…rtrim"},
		{uuid, id, "c = any(array[" + upper + "])", "{…"},
		{text, "paid  ", "rtrim(c) = 'paid'", "{…"},
		{text, "paid  ", "c::text = 'paid'", "dropped"},
		{text, "open  ", "c = 'paid'", "dropped"},
		{char, "paid  ", "c = 'paid'", "{…"},
		{text, "Ann ", "lower(c) = 'ann'", "fatal…::text"},
		{text, "Ann ", "lower(c::text) = 'ann'", "dropped"},
		{text, "Ann ", "c <> trim(c::text)", "{…"},
		{text, "2026-01-05T12:00:00+02:00", "c > '2026-01-05T11:00:00Z'", "fatal…COLUMN::timestamptz"},
		{text, "2026-01-05T12:00:00Z", "c >= '2026-01-05T12:00:00' and c < '2026-01-06 00:00'", "{…"},
		{text, "2026-01-05T12:00:00+02:00", "c::text > '2026-01-05T11:00:00Z' and c::timestamptz = '2026-01-05T10:00:00Z'", "{…"},
		{declared, " ", "c <> '' and nullif(c, '') is not null", "{…"},
		{declared, "Ann ", "c >= 'Ann' and c <> trim(c)", "{…"},
		{varchar, "Ann ", "lower(c) = 'ann'", "dropped"},
		{declared, id, "c = " + upper, "dropped"},
		{text, id, "c = " + upper, "fatal…lower case"},
		{uuid, id, "c = " + upper, "{…"},
		{uuid, id, "c in ('a', 'b', 'c', " + upper + ")", "{…"},
		{enum, "paid", "c > 'open'", "fatal…cannot be ordered"},
		{enum, "paid", "c in ('open', 'paid')", "{…"},
	} {
		r := orderRecord("", "")
		r.Value = connect.Struct(connect.StructOf("", named("c", c.schema)), connect.StringValue(c.value))
		if got := sqlOutcome(t, "unmatched=drop; where="+c.where, r); !fits(got, c.want) {
			t.Errorf("%s for %q: %s, want %s", c.where, c.value, got, c.want)
		}
	}
}
