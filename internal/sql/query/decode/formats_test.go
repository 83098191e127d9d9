package decode

import (
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/convert"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/registry/serde"
)

// through writes a column with a converter, and returns a decoder, the record and its headers.
func through(t *testing.T, class connect.ConverterClass, column connect.Datum) (*Decoder, []byte, []record.RecordHeader) {
	t.Helper()
	var registered sr.Schema
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			json.NewDecoder(r.Body).Decode(&registered)
			fmt.Fprint(w, `{"id":1}`)
		} else {
			json.NewEncoder(w).Encode(registered)
		}
	}))
	t.Cleanup(server.Close)
	config, err := class.Config.Parse(map[string]string{"schema.registry.url": server.URL})
	if err != nil {
		t.Fatal(err)
	}
	converter, err := class.New(config, connect.ForValue)
	if err != nil {
		t.Fatal(err)
	}
	row := connect.StructOf("Row", connect.Field{Name: "v", Schema: column.Schema.Optional()})
	var raw []connect.RawHeader
	data, err := converter.Encode(nil, "t", &raw, connect.Datum{Schema: row, Value: connect.StructValue(row, column.Value)})
	if err != nil {
		t.Fatal(err)
	}
	registry, err := serde.Open(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	var headers []record.RecordHeader
	for _, h := range raw {
		headers = append(headers, record.RecordHeader{Key: []byte(h.Key), Value: h.Value})
	}
	return New(t.Context(), registry.ParseID), data, headers
}

type column struct {
	connect.Datum
	want string
}

func variableDecimal(unscaled int64, scale int32) connect.Datum {
	s := connect.StructOf(logical.VariableScaleDecimal.Name,
		connect.Field{Name: "scale", Schema: connect.Int32Schema}, connect.Field{Name: "value", Schema: connect.BytesSchema})
	return connect.Datum{Schema: s, Value: connect.StructValue(s, connect.Int32Value(scale), connect.DecimalValue(big.NewInt(unscaled)))}
}

// columnOf returns a value of a logical type, and its JSON. A new type of time or number fails the test until it has a case.
func columnOf(t *logical.Type) column {
	text := func(stored, want string) column {
		return column{connect.Datum{Schema: connect.StringSchema.Named(t.Name), Value: connect.StringValue(stored)}, want}
	}
	switch t {
	case logical.KafkaDecimal:
		return column{connect.Datum{Schema: connect.Decimal(2), Value: connect.DecimalValue(big.NewInt(-1250))}, "-12.50"}
	case logical.VariableScaleDecimal:
		return column{variableDecimal(10025, 2), "100.25"}
	case logical.IsoDate:
		return text("1970-01-02Z", `"1970-01-02"`)
	case logical.IsoTime:
		return text("00:00:01.5Z", `"00:00:01.500000"`)
	case logical.IsoTimestamp, logical.ZonedTimestamp:
		return text("1970-01-01T00:00:00.000000001Z", `"1970-01-01T00:00:00.000000001Z"`)
	case logical.ZonedTime:
		return text("23:00:00-02:00", `"23:00:00-02:00"`)
	case logical.DebeziumJSON:
		return text(`{"a": [1]}`, `{"a":[1]}`)
	}
	fraction := map[int64]string{1e6: "001000", 1e3: "000001", 1: "000000001"}[int64(t.Unit)]
	one := map[logical.Kind]string{logical.Date: `"1970-01-02"`, logical.Time: `"00:00:00.` + fraction + `"`,
		logical.Timestamp: `"1970-01-01T00:00:00.` + fraction + `Z"`, logical.Duration: "1", logical.Year: "1"}[t.Kind]
	switch t.Carrier {
	case logical.Int32:
		return column{connect.Datum{Schema: connect.Int32Schema.Named(t.Name), Value: connect.Int32Value(1)}, one}
	case logical.Int64:
		return column{connect.Datum{Schema: connect.Int64Schema.Named(t.Name), Value: connect.Int64Value(1)}, one}
	case logical.Bytes:
		return column{connect.Datum{Schema: connect.BytesSchema.Named(t.Name), Value: connect.BytesValue([]byte{5})}, `"\\x05"`}
	case logical.Struct:
		s := connect.StructOf(t.Name, connect.Field{Name: "wkb", Schema: connect.BytesSchema})
		return column{connect.Datum{Schema: s, Value: connect.StructValue(s, connect.BytesValue([]byte{5}))}, `{"wkb":"\\x05"}`}
	}
	return text("x", `"x"`)
}

func TestOneTableHasOneJSONInEveryFormat(t *testing.T) {
	double := func(f float64, want string) column {
		return column{connect.Datum{Schema: connect.Float64Schema, Value: connect.Float64Value(f)}, want}
	}
	decimal := func(scale int, precision, want string) column {
		s := connect.Decimal(scale).WithParam("connect.decimal.precision", precision)
		return column{connect.Datum{Schema: s, Value: connect.DecimalValue(big.NewInt(123))}, want}
	}
	entry := func(key string) connect.Entry {
		return connect.Entry{Key: connect.StringValue(key), Value: connect.Int32Value(1)}
	}
	columns := []column{
		double(1e7, "10000000"), double(math.Copysign(0, -1), "-0"), decimal(5, "3", "0.00123"), decimal(-3, "22", "123000"),
		{connect.Datum{Schema: connect.Float32Schema, Value: connect.Float32Value(0.1)}, "0.1"},
		{connect.Datum{Schema: connect.ArrayOf(connect.DateSchema), Value: connect.ArrayValue(connect.Int32Value(-1))}, `["1969-12-31"]`},
		{connect.Datum{Schema: connect.MapOf(connect.StringSchema, connect.Int32Schema), Value: connect.MapValue(entry("p"), entry("a"))},
			`{"a":1,"p":1}`},
	}
	for _, f := range []float64{math.NaN(), math.Inf(1), math.Inf(-1)} {
		columns = append(columns, double(f, string(plan.AppendFloat(nil, f, 64))))
	}
	for meaning := range logical.All() {
		columns = append(columns, columnOf(meaning), column{connect.Datum{Schema: columnOf(meaning).Schema}, "null"})
	}
	day, zero := connect.Int32Schema.Named(logical.DebeziumDate.Name), connect.Int32Value(0)
	columns = append(columns,
		column{connect.Datum{Schema: day, Value: zero}, `"1970-01-01"`}, column{connect.Datum{Schema: connect.ArrayOf(day)}, "null"},
		column{connect.Datum{Schema: connect.ArrayOf(day.Optional()), Value: connect.ArrayValue(zero, connect.Value{})}, `["1970-01-01",null]`},
		column{connect.Datum{Schema: connect.MapOf(connect.StringSchema, day), Value: connect.MapValue(entry("a"))}, `{"a":"1970-01-02"}`})
	for _, class := range []connect.ConverterClass{convert.JSON, convert.Avro, convert.JSONSchema, convert.Protobuf} {
		for _, c := range columns {
			d, data, headers := through(t, class, c.Datum)
			if got := d.Read(ValuePart, data, headers); string(got.Bytes) != `{"v":`+c.want+`}` {
				t.Errorf("%s: %s %v is %q, %v; want %s", class.Class, c.Schema.Name(), c.Value, got.Bytes, got.Err, c.want)
			}
			r := newRowReader(t, d, "select v from t", d.Read(ValuePart, data, headers).Datum)
			if direct := r.compare(t, data, headers); direct != (class.Class == convert.Avro.Class || class.Class == convert.Protobuf.Class) {
				t.Errorf("%s: %s %v: decoded into the row: %t", class.Class, c.Schema.Name(), c.Value, direct)
			}
		}
	}
}

func TestADecoderForMasksKeepsTheFieldsOfADecimal(t *testing.T) {
	for _, class := range []connect.ConverterClass{convert.Avro, convert.JSONSchema, convert.Protobuf} {
		d, data, headers := through(t, class, variableDecimal(5, 1))
		d.KeepParts = true
		if got := d.Read(ValuePart, data, headers); string(got.Bytes) != `{"v":{"scale":1,"value":"\\x05"}}` {
			t.Errorf("%s: %s, %v", class.Class, got.Bytes, got.Err)
		}
	}
}

// table() takes keys with equal stored texts for one row.
func TestTheStoredTextDoesNotDependOnTheHeaderOfProtobufConverter(t *testing.T) {
	d, data, headers := through(t, convert.Protobuf, columnOf(logical.DebeziumDate).Datum)
	d.Read(ValuePart, data, headers)
	if with, without := d.ReadStored(ValuePart, data, headers), d.Open(data); string(with.Bytes) != string(without.Bytes) {
		t.Errorf("%s and %s", with.Bytes, without.Bytes)
	}
}
