package convert

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"math/big"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/avro"
)

// fakeRegistry keeps schemas as a registry does, without a look into them. The real one is tested in conformance.
func fakeRegistry(t testing.TB) (url string, texts *[]string) {
	var mu sync.Mutex
	texts = new([]string)
	kinds := map[int]string{} // of those that were registered; others begin with JSON, or are Avro
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		w.Header().Set("Content-Type", "application/vnd.schemaregistry.v1+json")
		var id int
		if r.Method == http.MethodPost {
			var body struct{ Schema, SchemaType string }
			text, _ := io.ReadAll(r.Body)
			_ = json.Unmarshal(text, &body)
			*texts = append(*texts, body.Schema)
			kinds[len(*texts)] = body.SchemaType
			fmt.Fprintf(w, `{"id":%d}`, len(*texts))
			return
		}
		if _, err := fmt.Sscanf(r.URL.Path, "/schemas/ids/%d", &id); err != nil || id < 1 || id > len(*texts) {
			w.WriteHeader(404)
			fmt.Fprint(w, `{"error_code":40403,"message":"Schema not found"}`)
			return
		}
		text, isJSON := strings.CutPrefix((*texts)[id-1], "JSON")
		if isJSON {
			kinds[id] = "JSON"
		}
		_ = json.NewEncoder(w).Encode(map[string]string{"schema": text, "schemaType": kinds[id]})
	}))
	t.Cleanup(server.Close)
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	return server.URL, texts
}

func newAvro(t testing.TB, url string) connect.Converter {
	t.Helper()
	c, err := Avro.Config.Parse(map[string]string{"schema.registry.url": url})
	if err != nil {
		t.Fatal(err)
	}
	converter, err := Avro.New(c, connect.ForValue)
	if err != nil {
		t.Fatal(err)
	}
	return converter
}

func TestAvroThereAndBack(t *testing.T) {
	url, texts := fakeRegistry(t)
	c := newAvro(t, url)
	inner := connect.StructOf("shop.Item", connect.Field{Name: "n", Schema: connect.Int8Schema})
	s := connect.StructOf("shop.Order",
		connect.Field{Name: "id", Schema: connect.Int64Schema},
		connect.Field{Name: "name", Schema: connect.StringSchema.Optional()},
		connect.Field{Name: "state", Schema: connect.StringSchema.Optional().WithDefault(connect.StringValue("new"))},
		connect.Field{Name: "price", Schema: connect.Decimal(2)},
		connect.Field{Name: "at", Schema: connect.TimestampSchema.Optional()},
		connect.Field{Name: "first", Schema: inner.Optional()},
		connect.Field{Name: "items", Schema: connect.ArrayOf(inner)},
		connect.Field{Name: "tags", Schema: connect.MapOf(connect.StringSchema, connect.Float64Schema)},
		connect.Field{Name: "codes", Schema: connect.MapOf(connect.Int32Schema, connect.BoolSchema)},
	)
	item := connect.StructValue(inner, connect.Int8Value(-3))
	d := connect.Struct(s, connect.Int64Value(7), connect.Value{}, connect.StringValue("paid"), connect.DecimalValue(big.NewInt(-1299)), connect.Int64Value(1_700_000_000_000), item,
		connect.ArrayValue(item, item), connect.MapValue(connect.Entry{Key: connect.StringValue("a"), Value: connect.Float64Value(1.5)}),
		connect.MapValue(connect.Entry{Key: connect.Int32Value(5), Value: connect.BoolValue(true)}))
	data, err := c.Encode(nil, "orders", nil, d)
	if err != nil {
		t.Fatal(err)
	}
	const want = `{"type":"record","name":"Order","namespace":"shop","fields":[{"name":"id","type":"long"},{"name":"name","type":["null","string"],"default":null},` +
		`{"name":"state","type":[{"type":"string","connect.default":"new"},"null"],"default":"new"},` +
		`{"name":"price","type":{"type":"bytes","scale":2,"precision":64,"connect.version":1,"connect.parameters":{"scale":"2"},"connect.name":"org.apache.kafka.connect.data.Decimal","logicalType":"decimal"}},`
	if len(*texts) != 1 || !strings.HasPrefix((*texts)[0], want) {
		t.Errorf("the registry has %s\nwant %s", *texts, want)
	}
	if string(data[:8]) != "\x00\x00\x00\x00\x01\x0e\x00\x00" {
		t.Errorf("the record begins with %x", data[:8])
	}
	back, err := newAvro(t, url).Decode("orders", nil, data)
	if err != nil {
		t.Fatal(err)
	}
	if back.Schema != s || !back.Value.Equal(d.Value) {
		t.Errorf("read\n%s %s\nwant\n%s %s", back.Schema, back.Value, s, d.Value)
	}
	if again, err := c.Encode(nil, "orders", nil, back); err != nil || string(again) != string(data) || len(*texts) != 1 {
		t.Errorf("written again: %x, %v, %d schemas; want %x", again, err, len(*texts), data)
	}
	for cut := range data {
		if _, err := c.Decode("orders", nil, data[:cut]); err == nil {
			t.Errorf("%d of %d bytes were read as a record", cut, len(data))
		}
	}
}

func TestAvroOfOthers(t *testing.T) {
	for _, test := range []struct{ schema, data, want, of string }{
		{`{"type":"enum","name":"E","symbols":["A","B"]}`, "\x02", "B", `"io.confluent.connect.avro.Enum":"E"`},
		{`["null","string",{"type":"record","name":"a.R","fields":[{"name":"x","type":"int","default":4}]}]`, "\x04\x06", "Struct{R=Struct{x=3}}", `"name":"io.confluent.connect.avro.Union"`},
		{`{"type":"record","name":"R","fields":[{"name":"a","type":{"type":"fixed","name":"F","size":2}},{"name":"b","type":["null","F"]}]}`, "xy\x02zz", "Struct{a=xy,b=zz}", `"optional":true,"name":"F"`},
		{`{"type":"array","items":"null"}`, "\x02", "error", ""},
		{`{"type":"record","name":"R","fields":[{"name":"next","type":["null","R"]}]}`, "\x00", "error: schema 1: line 1: the type R has a field of its own type", ""},
	} {
		url, texts := fakeRegistry(t)
		*texts = []string{test.schema}
		d, err := newAvro(t, url).Decode("", nil, []byte("\x00\x00\x00\x00\x01"+test.data))
		got := d.Value.String()
		if err != nil {
			got = "error: " + err.Error()
		}
		if !strings.HasPrefix(got, test.want) || err == nil && !strings.Contains(d.Schema.JSON(), test.of) {
			t.Errorf("%s: %s %s, want %s", test.schema, got, d.Schema, test.want)
		}
	}
	url, _ := fakeRegistry(t)
	c := newAvro(t, url)
	if data, err := c.Encode(nil, "t", nil, connect.Datum{}); data != nil || err != nil {
		t.Errorf("a tombstone became %q, %v", data, err)
	}
	if _, err := c.Encode(nil, "t", nil, connect.Free("x")); err == nil {
		t.Error("a value without a schema was written")
	}
}

func FuzzAvro(f *testing.F) {
	url, texts := fakeRegistry(f)
	*texts = []string{`{"type":"record","name":"R","fields":[{"name":"a","type":{"type":"array","items":{"type":"map","values":["null","long","string"]}}},{"name":"e","type":{"type":"array","items":{"type":"record","name":"E","fields":[]}}},{"name":"d","type":"double"}]}`}
	c := newAvro(f, url)
	f.Add([]byte("\x02\x02\x02k\x04\x02x\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00"))
	f.Fuzz(func(t *testing.T, data []byte) {
		d, err := c.Decode("", nil, append([]byte{0, 0, 0, 0, 1}, data...))
		if err != nil {
			return
		}
		if _, err := (avroConverter{}).append(nil, d.Schema, d.Value); err != nil {
			t.Fatal(err)
		}
	})
}

// JSON has no such numbers, so the registry would refuse the schema, and with it each record of the table.
func TestAvroLeavesOutADefaultThatIsNotFinite(t *testing.T) {
	for _, def := range []float64{math.NaN(), math.Inf(-1)} {
		url, texts := fakeRegistry(t)
		number := connect.Float64Schema.WithDefault(connect.Float64Value(def))
		schema := connect.StructOf("Row", connect.Field{Name: "a", Schema: number}, connect.Field{Name: "b", Schema: number.Optional()})
		for _, b := range []connect.Value{connect.Float64Value(2), {}} {
			c := newAvro(t, url)
			data, err := c.Encode(nil, "t", nil, connect.Struct(schema, connect.Float64Value(1), b))
			if err != nil {
				t.Fatal(err)
			}
			d, err := c.Decode("t", nil, data)
			if got, _ := d.Field("b"); err != nil || got.String() != b.String() {
				t.Errorf("with the default %v, the value %v is read as %v: %v", def, b, got, err)
			}
		}
		if _, err := avro.Parse((*texts)[0], nil, avro.Options{}); err != nil {
			t.Errorf("%v in %s", err, (*texts)[0])
		}
	}
}
