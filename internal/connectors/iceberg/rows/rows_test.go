package rows

import (
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

func plain(t testing.TB, text string) connect.Datum {
	t.Helper()
	v, err := connect.ParseJSONExact([]byte(text))
	if err != nil {
		t.Fatal(text, err)
	}
	return connect.Datum{Value: v}
}

func mapperOf(t testing.TB, fields []schema.Field, options Options) *Mapper {
	t.Helper()
	s, err := schema.New(fields)
	if err != nil {
		t.Fatal(err)
	}
	m, err := NewMapper(s, options)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func declared(t testing.TB, text string) []schema.Field {
	t.Helper()
	fields, err := ParseColumns(text)
	if err != nil {
		t.Fatal(text, err)
	}
	return fields
}

// rowOf returns the JSON of a row that its layout accepts, or the error.
func rowOf(m *Mapper, r connect.Record) string {
	row, err := m.Row(&connect.SinkRecord{Record: r})
	if err == nil {
		_, err = m.Layout.Append(nil, row)
	}
	if err != nil {
		return "error: " + err.Error()
	}
	return string(appendJSON(nil, connect.Datum{Schema: row.StructSchema(), Value: row}))
}

func TestTheColumnsOfPlainJSON(t *testing.T) {
	for values, want := range map[string]string{
		`1|null|-9223372036854775808`:           "long",
		`1|2.5`:                                 "decimal(38, 18)",
		`1e-25|3`:                               "decimal(38, 25)",
		`123456789012345678901234.5`:            "decimal(38, 14)",
		`0.30000000000000004|1`:                 "double",
		`1e300`:                                 "double",
		`0.30000000000000004|9007199254740993`:  "decimal(38, 18)",
		`1e300|0.1234567890123456789012`:        "json",
		`1|"1"`:                                 "json",
		`true`:                                  "boolean",
		`"2026-06-15T10:00:00Z"`:                "string",
		`[]|[null]`:                             "json",
		`[]|[1,null]`:                           "list<long>",
		`[1,"a"]`:                               "json",
		`{}`:                                    "json",
		`{"a":1,"A":2}`:                         "json",
		`{"a":1,"n":null}|{"b c":[{"d":true}]}`: `struct<a long, "b c" list<struct<d boolean>>>`,
		`{"a":1}|{"a":[1]}`:                     "struct<a json>",
	} {
		var s Sample
		for value := range strings.SplitSeq(values, "|") {
			s.Add(plain(t, `{"never":null,"v":`+value+`}`))
		}
		if got := FormatColumns(s.Fields()); got != "v "+want {
			t.Errorf("%s has the columns %s, want %s", values, got, want)
		}
	}
}

func TestAnObjectWhoseNamesAreDataIsOneColumn(t *testing.T) {
	var s Sample
	for i := range 200 {
		s.Add(plain(t, fmt.Sprintf(`{"byUser":{"u%d":1}}`, i)))
	}
	if got := FormatColumns(s.Fields()); got != "byUser json" {
		t.Errorf("%.100s", got)
	}
}

func TestTheColumnOfEachLogicalType(t *testing.T) {
	carriers := map[logical.Carrier]*connect.Schema{
		logical.Int32: connect.Int32Schema, logical.Int64: connect.Int64Schema, logical.String: connect.StringSchema,
		logical.Bytes: connect.BytesSchema, logical.Struct: connect.StructOf("", connect.Field{Name: "x", Schema: connect.Int32Schema}),
	}
	got := map[string][]string{}
	for row := range logical.All() {
		kind := FormatType(fieldOf("v", carriers[row.Carrier].WithLogicalType(row.Name), false))
		got[kind] = append(got[kind], row.Name[strings.LastIndexByte(row.Name, '.')+1:])
	}
	const want = "map[binary:[Bits] date:[Date Date IsoDate] decimal(38, 0):[Decimal] int:[Year] json:[Json] long:[MicroDuration] " +
		"string:[ZonedTime Interval VariableScaleDecimal Xml Enum BitString] struct<x int>:[Point Geometry Geography] " +
		"time:[Time Time MicroTime NanoTime IsoTime] timestamp:[Timestamp MicroTimestamp NanoTimestamp IsoTimestamp] " +
		"timestamptz:[Timestamp timestamp-micros timestamp-nanos ZonedTimestamp] uuid:[Uuid]]"
	if fmt.Sprint(got) != want {
		t.Error(got)
	}
}

func TestAValueIsExactOrRefused(t *testing.T) {
	typed := func(s *connect.Schema, v any) connect.Datum {
		return connect.Datum{Schema: s, Value: connect.ValueOf(v)}
	}
	as := func(t *logical.Type, n int64) connect.Datum {
		return typed(connect.Int64Schema.WithLogicalType(t.Name), n)
	}
	cents := typed(connect.Decimal(2), connect.DecimalValue(big.NewInt(-1050)))
	const digits, other, cut = "all digits", "this type", " (cut)"
	for _, c := range []struct {
		column string
		value  any // a Datum, or plain JSON
		want   string
	}{
		{"long", "1e3", "1000"}, {"long", "10.0", "10"}, {"long", `"12"`, "12"}, {"long", "10.5", digits}, {"long", "9223372036854775808", digits},
		{"long", `"012"`, other}, {"long", "true", other}, {"long", "1e999999999999", digits}, {"long", "0e999999999999", "0"},
		{"int", "2147483648", digits}, {"long", cents, digits},
		{"decimal(4,2)", "-99.990", "-99.99"}, {"decimal(4,2)", "100", digits}, {"decimal(4,2)", "0.001", digits},
		{"decimal(38,18)", "12345678901234567890.123456789012345678", "12345678901234567890.123456789012345678"},
		{"decimal(9,1)", cents, "-10.5"}, {"decimal(3,2)", cents, "more than 3 digits"}, {"decimal(9,2)", connect.Float64(math.NaN()), other},
		{"double", "0.1", "0.1"}, {"double", "9007199254740993", digits}, {"double", "0.1234567890123456789", digits}, {"double", "1e999", digits},
		{"double", "1e-999", digits}, {"double", cents, "-10.5"},
		{"float", "0.1", "0.1"}, {"float", "0.123456789", digits}, {"float", "16777217", digits}, {"float", "1e39", digits},
		{"string", "1.50", `"1.50"`}, {"string", `{"b":1,"a":[]}`, `"{\"b\":1,\"a\":[]}"`}, {"string", cents, `"-10.50"`},
		{"string", as(logical.MicroTime, 360e9), `"100:00:00"`}, {"string", connect.Bytes([]byte{1}), other},
		{"json", `"1"`, `"\"1\""`}, {"json", "1", `"1"`},
		{"timestamptz", `"2026-06-15T12:00:00.5+02:00"`, `"2026-06-15T10:00:00.5Z"`}, {"timestamp", `"2026-06-15 10:00:00"`, `"2026-06-15T10:00:00"`},
		{"timestamptz", "1781517600", "unit is unknown"}, {"timestamptz", `"15/06/2026"`, "ISO 8601"},
		{"timestamp", as(logical.NanoTimestamp, -1), `"1969-12-31T23:59:59.999999"` + cut},
		{"timestamp_ns", as(logical.NanoTimestamp, 1), `"1970-01-01T00:00:00.000000001"`},
		{"timestamp", as(logical.DebeziumTimestamp, 1e17), "that far"},
		{"timestamptz", typed(connect.TimestampSchema, connect.Int64Value(0).WithSubMillis(time.Microsecond)), `"1970-01-01T00:00:00.000001Z"`},
		{"date", `"2026-06-15"`, `"2026-06-15"`}, {"date", `"2026-06-15T10:00:00Z"`, `"2026-06-15"` + cut}, {"date", as(logical.MicroTime, 1), other},
		{"date", as(logical.MicroTimestamp, 1), "time of day"}, {"date", as(logical.MicroTimestamp, 0), `"1970-01-01"`},
		{"long", "3.5", "ReplaceField"},
		{"time", `"10:00:00.25"`, `"10:00:00.25"`}, {"time", as(logical.MicroTime, -1), "time of day"},
		{"uuid", `"00000000-0000-0000-0000-000000000001"`, `"AAAAAAAAAAAAAAAAAAAAAQ=="`}, {"uuid", `"x"`, other},
		{"binary", `"AQI="`, `"AQI="`}, {"binary", `"?"`, "base64"}, {"fixed[3]", `"AQI="`, "has 2 bytes"},
		{"list<long>", "[1,null]", "[1,null]"}, {"list<long>", "1", other},
		{"list<struct<a long>>", `[{"a":1},{"a":2},{}]`, `[{"a":1},{"a":2},{"a":null}]`},
		{"map<long,string>", `{"1":"a"}`, `{"1":"a"}`}, {"map<long,string>", `{"1":"a","1.0":"b"}`, "become equal"},
		{"struct<a long>", `{"b":null}`, `{"a":null}`}, {"struct<a long>", `{"b":1}`, "no column for the field v.b"},
	} {
		d, is := c.value.(connect.Datum)
		if is {
			d = connect.Struct(connect.StructOf("", connect.Field{Name: "v", Schema: d.Schema}), d.Value)
		} else {
			d = plain(t, fmt.Sprintf(`{"v":%s}`, c.value))
		}
		note := ""
		got := rowOf(mapperOf(t, declared(t, "v "+c.column), Options{Cut: func(string) { note = cut }}), connect.Record{Value: d})
		if refused := strings.HasPrefix(got, "error"); refused && !strings.Contains(got, c.want) ||
			!refused && strings.TrimSuffix(strings.TrimPrefix(got, `{"v":`), "}")+note != c.want {
			t.Errorf("%v in a column of %s is %s%s, want %s", c.value, c.column, got, note, c.want)
		}
	}
}

func TestARowKeepsNothingOfTheLastOne(t *testing.T) {
	m := mapperOf(t, WithKafka(declared(t, "a long, s struct<b long>")), Options{FoldCase: true})
	mark := connect.NewMark(&connect.TopicPartition{Topic: "t", Partition: 3}, 7)
	const from = `"_kafka_topic":"t","_kafka_partition":3,"_kafka_offset":7,"_kafka_timestamp":null,"_kafka_key":`
	for _, c := range []struct {
		key         connect.Datum
		value, want string
	}{
		{connect.Bytes([]byte("k")), `{"A":1,"s":{"b":2}}`, `{"a":1,"s":{"b":2},` + from + `"k","_kafka_tombstone":false}`},
		{connect.Bytes([]byte{0xff}), `{"s":{}}`, `{"a":null,"s":{"b":null},` + from + `"\\xff","_kafka_tombstone":false}`},
		{plain(t, `{"id":1}`), `null`, `{"a":null,"s":null,` + from + `"{\"id\":1}","_kafka_tombstone":true}`},
		{connect.Datum{}, `{"a":1,"A":2}`, "error: the record has two fields for the column a"},
	} {
		if got := rowOf(m, connect.Record{Key: c.key, Value: plain(t, c.value), Mark: mark}); got != c.want {
			t.Errorf("%s is %s", c.value, got)
		}
	}
}

func TestColumnsOfAnotherWriter(t *testing.T) {
	fields := append(declared(t, "id long, price decimal(4,2)"), schema.Field{Name: "shape", Type: schema.Type{Kind: "geometry"}})
	fields[0].Required, fields[1].WriteDefault = true, []byte(`"1.50"`)
	m, err := NewMapper(&schema.Schema{Fields: fields}, Options{})
	if err != nil {
		t.Fatal(err)
	}
	for value, want := range map[string]string{
		`{"id":1}`: `{"id":1,"price":1.50}`, `{"id":1,"price":null}`: `{"id":1,"price":null}`,
		`{}`:                 "error: the column id is required, and the record has no value for it",
		`{"id":1,"shape":1}`: "error: the table has no column for the field shape",
	} {
		if got := rowOf(m, connect.Record{Value: plain(t, value)}); got != want {
			t.Errorf("%s is %s", value, got)
		}
	}
}

func TestNumbersAgainstRationals(t *testing.T) {
	dice := rand.New(rand.NewPCG(testrun.Seed(t), 0))
	for range 5000 {
		text := fmt.Sprintf("%d.%0*de%d", dice.Int64N(2e6)-1e6, dice.IntN(24)+1, dice.Int64N(1<<dice.IntN(62)), dice.IntN(60)-30)
		precision := dice.IntN(38) + 1
		scale := dice.IntN(precision + 1)
		want, _ := new(big.Rat).SetString(text)
		want.Mul(want, new(big.Rat).SetInt(powersOfTen()[scale]))
		fits := want.IsInt() && want.Num().CmpAbs(powersOfTen()[precision]) < 0
		var got big.Int
		if n, _ := numberOf(plain(t, text), nil); n.unscaled(&got, precision, scale) != fits || fits && got.Cmp(want.Num()) != 0 {
			t.Fatalf("%s as decimal(%d, %d) is %v, want %v", text, precision, scale, &got, want)
		}
	}
}

// Whatever two records are, both fit the columns that their sample proposes, and those can be declared.
func FuzzASampleFitsItsColumns(f *testing.F) {
	f.Add(`{"a":1,"b":{"c":[1.5]},"":2}`, `{"a":"x","b":{"c":[1e-30],"d":{}}}`)
	f.Add(`{"a":1e300}`, `{"a":9007199254740993}`)
	f.Add(`{"a":[{"b":null}]}`, `7`)
	f.Fuzz(func(t *testing.T, first, second string) {
		var s Sample
		var records []connect.Record
		for _, text := range []string{first, second} {
			if v, err := connect.ParseJSON([]byte(text)); err == nil {
				s.Add(connect.Datum{Value: v})
				records = append(records, connect.Record{Value: connect.Datum{Value: v}})
			}
		}
		fields := declared(t, FormatColumns(s.Fields()))
		if _, err := schema.New(fields); err != nil || len(fields) == 0 {
			return
		}
		m := mapperOf(t, fields, Options{})
		for _, r := range records {
			if got := rowOf(m, r); strings.HasPrefix(got, "error") {
				t.Fatalf("%s: %s", FormatColumns(fields), got)
			}
		}
	})
}

func FuzzParseColumns(f *testing.F) {
	f.Add(`id long, price decimal(12, 2), "sent at" timestamptz, extra json, tags list<string>, to struct<town string>, counts map<string, long>`)
	f.Add("a list<list<")
	f.Fuzz(func(t *testing.T, text string) {
		if fields, err := ParseColumns(text); err == nil {
			if printed := FormatColumns(fields); FormatColumns(declared(t, printed)) != printed {
				t.Fatal(printed)
			}
		}
	})
}

func TestWrongDeclarations(t *testing.T) {
	for text, want := range map[string]string{
		"a": "a type", "a bigint": "the types are", "a decimal(39,0)": "the types are", "a long, a int": "twice", "a long b": "a comma",
		"a map<string>": "a comma", "a struct<b long": "> is expected", "a " + strings.Repeat("list<", 99): "too deeply",
	} {
		if _, err := ParseColumns(text); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%.20s: %v", text, err)
		}
	}
}
