package jdbc

import (
	"fmt"
	"io"
	"maps"
	"math"
	"math/big"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/connect/convert"
	"github.com/millrace-io/millrace/internal/connectors/elastic"
	"github.com/millrace-io/millrace/internal/dev/testrun/elasticmock"
)

// typeExamples has the examples of docs/reference/connect-types.md.
func typeExamples() map[string]connect.Datum {
	of := func(s *connect.Schema, v connect.Value) connect.Datum { return connect.Datum{Schema: s, Value: v} }
	named := func(name string, d connect.Datum) connect.Datum {
		return of(d.Schema.Named("io.debezium.time."+name), d.Value)
	}
	price := connect.DecimalValue(big.NewInt(1999))
	variable := connect.StructOf("io.debezium.data.VariableScaleDecimal",
		connect.Field{Name: "scale", Schema: connect.Int32Schema}, connect.Field{Name: "value", Schema: connect.BytesSchema})
	return map[string]connect.Datum{
		"boolean":   connect.Bool(true),
		"int8":      of(connect.Int8Schema, connect.Int8Value(math.MinInt8)),
		"int16":     of(connect.Int16Schema, connect.Int16Value(math.MaxInt16)),
		"int32":     connect.Int32(math.MaxInt32),
		"int64":     connect.Int64(math.MaxInt64),
		"float32":   of(connect.Float32Schema, connect.Float32Value(0.1)),
		"float64":   connect.Float64(0.1),
		"string":    connect.String("é"),
		"bytes":     connect.Bytes([]byte{0, 255}),
		"Decimal":   of(connect.Decimal(2), price),
		"Date":      of(connect.DateSchema, connect.Int32Value(20516)),
		"Time":      of(connect.TimeSchema, connect.Int32Value(1500)),
		"Timestamp": of(connect.TimestampSchema, connect.Int64Value(1500)),

		"Debezium's Date":                 named("Date", connect.Int32(20516)),
		"Debezium's MicroTimestamp":       named("MicroTimestamp", connect.Int64(1)),
		"Debezium's ZonedTimestamp":       named("ZonedTimestamp", connect.String("2026-03-04T01:02:03Z")),
		"Debezium's VariableScaleDecimal": connect.Struct(variable, connect.Int32Value(2), price),
	}
}

// everywhere returns a record that has a value at the top, in a struct in an array, and in a map. nestedJSON is its JSON.
func everywhere(d connect.Datum) connect.Datum {
	line := connect.StructOf("Line", connect.Field{Name: "v", Schema: d.Schema})
	s := connect.StructOf("Order", connect.Field{Name: "top", Schema: d.Schema}, connect.Field{Name: "lines", Schema: connect.ArrayOf(line)},
		connect.Field{Name: "tags", Schema: connect.MapOf(connect.StringSchema, d.Schema)})
	return connect.Struct(s, d.Value, connect.ArrayValue(connect.StructValue(line, d.Value)),
		connect.MapValue(connect.Entry{Key: connect.StringValue("k"), Value: d.Value}))
}

const nestedJSON = `{"top":%s,"lines":[{"v":%[1]s}],"tags":{"k":%[1]s}}`

// throughConverter writes and reads a value, with a registry that has room for its one schema.
func throughConverter(t *testing.T, class connect.ConverterClass, d connect.Datum) (connect.Datum, error) {
	var schema atomic.Value
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); len(body) > 0 {
			schema.Store(string(body))
			fmt.Fprint(w, `{"id":1}`)
			return
		}
		fmt.Fprint(w, schema.Load())
	}))
	t.Cleanup(registry.Close)
	converter, err := class.New(connect.Config{}.With("schema.registry.url", registry.URL), connect.ForValue)
	if err != nil {
		return d, err
	}
	headers := new([]connect.RawHeader)
	data, err := converter.Encode(nil, "t", headers, d)
	if err != nil {
		return d, err
	}
	return converter.Decode("t", headers, data)
}

// Each example goes through each converter into both sinks. conformance/files checks the column for Parquet.
func TestThePageOfTypes(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/connect-types.md")
	if err != nil {
		t.Fatal(err)
	}
	examples, search := typeExamples(), elasticmock.New(t, 1)
	index := connecttest.NewSink(t, elastic.Sink, map[string]string{"connection.url": search.URL})
	e := encoder{zone: time.UTC, dateZone: time.UTC, debezium: true}
	for line := range strings.Lines(strings.ReplaceAll(string(page), "`", "")) {
		cells := strings.Split(strings.TrimPrefix(line, "| "), " | ")
		if len(cells) != 9 || cells[0] == "type" {
			continue
		}
		sent := everywhere(examples[cells[0]])
		delete(examples, cells[0])
		for i, class := range []connect.ConverterClass{convert.JSON, convert.Avro, convert.JSONSchema, convert.Protobuf} {
			d, err := throughConverter(t, class, sent)
			if err != nil {
				t.Errorf("%s through %s: %v", cells[0], class.Class, err)
				continue
			}
			index.Put(connect.SinkRecord{Record: connect.Record{Topic: "t", Key: connect.String("id"), Value: d}})
			index.Flush()
			got := [2]string{e.text(d.Schema, d.Value), search.Texts("t")["id"]}
			want := [2]string{fmt.Sprintf(nestedJSON, cells[6]), fmt.Sprintf(nestedJSON, cells[7])}
			if got != want || cells[2+i] != "exact" {
				t.Errorf("%s through %s:\ngot  %s\nwant %s", cells[0], class.Class, got, want)
			}
		}
	}
	if len(examples) > 0 {
		t.Errorf("the page lacks %v", slices.Sorted(maps.Keys(examples)))
	}
}
