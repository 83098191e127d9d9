package convert

import (
	"math/big"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
)

func converter(t testing.TB, class connect.ConverterClass, props ...string) connect.Converter {
	t.Helper()
	m := map[string]string{}
	for i := 0; i < len(props); i += 2 {
		m[props[i]] = props[i+1]
	}
	c, err := class.Config.Parse(m)
	if err != nil {
		t.Fatal(err)
	}
	made, err := class.New(c, connect.ForValue)
	if err != nil {
		t.Fatal(err)
	}
	return made
}

var order = connect.StructOf("Order", connect.Field{Name: "id", Schema: connect.Int64Schema},
	connect.Field{Name: "price", Schema: connect.Decimal(2).Optional()},
	connect.Field{Name: "state", Schema: connect.StringSchema.WithDefault(connect.StringValue("new"))},
	connect.Field{Name: "tags", Schema: connect.MapOf(connect.StringSchema, connect.Int32Schema).Optional()},
	connect.Field{Name: "data", Schema: connect.BytesSchema.Optional()},
	connect.Field{Name: "ratio", Schema: connect.Float32Schema.Optional()})

func TestJSONWithSchemasIsJavas(t *testing.T) {
	j := converter(t, JSON)
	for _, c := range []struct {
		d    connect.Datum
		want string
	}{
		{connect.String("hello"), `{"schema":{"type":"string","optional":false},"payload":"hello"}`},
		{connect.Free(int64(5)), `{"schema":null,"payload":5}`},
		{connect.Datum{Schema: connect.Int8Schema.Optional()}, `{"schema":{"type":"int8","optional":true},"payload":null}`},
		{connect.Struct(order, connect.Int64Value(7), connect.DecimalValue(big.NewInt(1999)), connect.Value{}, connect.MapValue(
			connect.Entry{Key: connect.StringValue("b"), Value: connect.Int32Value(2)}, connect.Entry{Key: connect.StringValue("a"), Value: connect.Int32Value(1)}), connect.BytesValue([]byte{0xff})),
			`{"schema":` + order.JSON() + `,"payload":{"id":7,"price":"B88=","state":"new","tags":{"a":1,"b":2},"data":"/w==","ratio":null}}`},
	} {
		got, err := j.Encode([]byte{}, "t", nil, c.d)
		if err != nil || string(got) != c.want {
			t.Errorf("%v\n got %s\nwant %s", err, got, c.want)
			continue
		}
		back, err := j.Decode("t", nil, got)
		if err != nil || back.Schema != c.d.Schema {
			t.Errorf("back: %v, %s", err, back.Schema)
		}
		again, err := j.Encode([]byte{}, "t", nil, back)
		if err != nil || string(again) != c.want {
			t.Errorf("again: %v %s", err, again)
		}
	}
	if got, err := j.Encode([]byte{}, "t", nil, connect.Datum{}); got != nil || err != nil {
		t.Errorf("nothing is a tombstone, not %s, %v", got, err)
	}
	for bad, want := range map[string]string{
		`{"a":1}`:                   "value.converter.schemas.enable=false",
		`[1]`:                       `an object with "schema" and "payload"`,
		`{"schema":{},"payload":1}`: `unknown type ""`,
		`{"schema":{"type":"int8"},"payload":300}`:                                                                             "the payload is 300, and its schema is int8",
		`{"schema":{"type":"int8"},"payload":null}`:                                                                            "the payload is null",
		`{"schema":{"type":"struct","fields":[{"type":"string"}]},"payload":{}}`:                                               "field 0 has no name",
		`{"schema":{"type":"struct","fields":[{"type":"string","field":"a"}]},"payload":{"a":1}}`:                              "the payload.a is 1, and its schema is string",
		`{"schema":{"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"1"}},"payload":1.25}`: "1 digits after the point",
	} {
		if _, err := j.Decode("t", nil, []byte(bad)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", bad, err, want)
		}
	}
}

func TestJSONDecimalsAndNulls(t *testing.T) {
	j := converter(t, JSON, "decimal.format", "numeric", "replace.null.with.default", "false")
	s := connect.StructOf("", connect.Field{Name: "d", Schema: connect.Decimal(2).WithDefault(connect.DecimalValue(big.NewInt(150)))})
	got, err := j.Encode([]byte{}, "t", nil, connect.Struct(s, connect.DecimalValue(big.NewInt(-12345678901234567))))
	want := `{"schema":{"type":"struct","fields":[{"type":"bytes","optional":false,"name":"org.apache.kafka.connect.data.Decimal","version":1,` +
		`"parameters":{"scale":"2"},"default":1.50,"field":"d"}],"optional":false},"payload":{"d":-123456789012345.67}}`
	if err != nil || string(got) != want {
		t.Errorf("%v\n got %s\nwant %s", err, got, want)
	}
	back, err := j.Decode("t", nil, got)
	if err != nil || back.StructFields()[0].Unscaled().String() != "-12345678901234567" || back.Schema != s {
		t.Errorf("%v %s", err, back)
	}
	if got, err = j.Encode([]byte{}, "t", nil, connect.Struct(s)); err != nil || !strings.HasSuffix(string(got), `"payload":{"d":1.50}}`) {
		t.Errorf("%v %s", err, got)
	}
}

func TestJSONWithoutSchemas(t *testing.T) {
	j := converter(t, JSON, "schemas.enable", "false")
	d, err := j.Decode("t", nil, []byte(`{"topic":"t","partition":1,"cluster":[1.0,1e7]}`))
	if err != nil || d.Schema != nil {
		t.Fatal(err)
	}
	if got, _ := j.Encode([]byte("x"), "t", nil, d); string(got) != `x{"cluster":[1.0,1.0E7],"partition":1,"topic":"t"}` {
		t.Errorf("%s", got)
	}
	if d, err := j.Decode("t", nil, nil); err != nil || !d.IsNull() {
		t.Error(d, err)
	}
	fixed := converter(t, JSON, "schema.content", `{"type":"struct","fields":[{"type":"int32","field":"n"}]}`)
	if d, err := fixed.Decode("t", nil, []byte(`{"n":3,"more":1}`)); err != nil || d.Value.String() != "Struct{n=3}" {
		t.Error(d, err)
	}
}

func TestPlainConverters(t *testing.T) {
	for _, c := range []struct {
		class connect.ConverterClass
		d     connect.Datum
		want  string
	}{
		{String, connect.String("é"), "é"}, {String, connect.String(""), ""}, {String, connect.Float64(1e7), "1.0E7"},
		{String, connect.Free(map[string]any{"a": 1}), "{a=1}"}, {String, connect.Datum{Schema: connect.Decimal(1), Value: connect.DecimalValue(big.NewInt(15))}, "1.5"},
		{ByteArray, connect.Bytes([]byte{0, 1}), "\x00\x01"}, {Boolean, connect.Bool(true), "\x01"}, {Integer, connect.Int32(-2), "\xff\xff\xff\xfe"},
		{Long, connect.Int64(258), "\x00\x00\x00\x00\x00\x00\x01\x02"}, {Double, connect.Float64(1), "\x3f\xf0\x00\x00\x00\x00\x00\x00"},
		{Short, connect.Datum{Value: connect.Int16Value(1)}, "\x00\x01"}, {Float, connect.Datum{Value: connect.Float32Value(1)}, "\x3f\x80\x00\x00"},
	} {
		v := converter(t, c.class)
		got, err := v.Encode([]byte{}, "t", nil, c.d)
		if err != nil || string(got) != c.want || got == nil {
			t.Errorf("%s: %q %v, want %q", c.class.Class, got, err, c.want)
		}
		back, err := v.Decode("t", nil, got)
		if err != nil || c.d.Schema == nil && c.class.Class != String.Class && !back.Equal(c.d.Value) || !back.Schema.IsOptional() {
			t.Errorf("%s: back %s %v", c.class.Class, back, err)
		}
		if null, err := v.Encode([]byte{}, "t", nil, connect.Datum{}); null != nil || err != nil {
			t.Errorf("%s: null is %q", c.class.Class, null)
		}
		if d, err := v.Decode("t", nil, nil); !d.IsNull() || err != nil {
			t.Errorf("%s: no bytes are %s", c.class.Class, d)
		}
		if c.class.Class != String.Class {
			if _, err := v.Encode([]byte{}, "t", nil, connect.String("x")); err == nil {
				t.Errorf("%s takes a string", c.class.Class)
			}
		}
	}
	if _, err := converter(t, Integer).Decode("t", nil, []byte("abc")); err == nil || err.Error() != "IntegerConverter reads 4 bytes, and was given 3" {
		t.Error(err)
	}
}

func TestByteArrayWritesTextOnlyInHeaders(t *testing.T) {
	for use, want := range map[connect.Use]string{connect.ForHeader: "writer", connect.ForValue: ""} {
		c, err := ByteArray.New(connect.Config{}, use)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := c.Encode(nil, "t", nil, connect.String("writer")); string(got) != want || (err == nil) != (want != "") {
			t.Errorf("the use %v gives %q, %v", use, got, err)
		}
	}
}

func TestSimpleHeaders(t *testing.T) {
	c := converter(t, Simple)
	for _, h := range []struct{ text, schema, value string }{
		{"hello", "string", "hello"}, {"1", "int8", "1"}, {"300", "int16", "300"}, {"-70000", "int32", "-70000"}, {"5000000000", "int64", "5000000000"},
		{"1.5", "float", "1.5"}, {"3.14159265358979", "double", "3.14159265358979"}, {"true", "boolean", "true"}, {"null", "string", "null"}, {"", "string", ""},
		{"[1,2,300]", "array", "[1, 2, 300]"}, {`["a","b"]`, "array", "[a, b]"}, {`{"a":1,"b":2}`, "map", "{a=1, b=2}"}, {"[1,]", "string", "[1,]"},
		{"1,2", "string", "1,2"}, {"2020-02-01", "int32", "18293"}, {"2020-02-01T10:00:00.000Z", "int64", "1580551200000"}, {"00:00:01.000Z", "int32", "1000"},
		{"true story", "string", "true story"}, {"NaN", "string", "NaN"}, {"0x10", "string", "0x10"},
	} {
		d, err := c.Decode("t", nil, []byte(h.text))
		schema := ""
		if d.Schema != nil {
			schema = d.Schema.Type().String()
		}
		if err != nil || schema != h.schema || d.Value.String() != h.value {
			t.Errorf("%q is %s %s, want %s %s", h.text, schema, d.Value, h.schema, h.value)
		}
		if back, _ := c.Encode([]byte{}, "t", nil, d); string(back) != h.text {
			t.Errorf("%q was written as %q", h.text, back)
		}
	}
	if d, _ := c.Decode("t", nil, []byte{0xff}); d.Type() != connect.TypeBytes {
		t.Errorf("not UTF-8: %s", d.Type())
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(`{"schema":{"type":"struct","fields":[{"type":"map","keys":{"type":"int32"},"values":{"type":"float"},"field":"m","default":[[1,2.5]]}]},"payload":{"m":[[1,1.5]]}}`))
	f.Add([]byte(`{"schema":{"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}},"payload":1e2}`))
	f.Add([]byte(`{a:[1,"b\"",null],2020-01-01:{}}`))
	all := []connect.Converter{}
	for _, class := range All {
		if class.Class != Avro.Class && class.Class != JSONSchema.Class && class.Class != Protobuf.Class { // which have a registry, and targets of their own
			all = append(all, converter(f, class))
		}
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for i, c := range all {
			d, err := c.Decode("t", nil, data)
			if err != nil {
				continue
			}
			out, err := c.Encode([]byte{}, "t", nil, d)
			if err != nil {
				t.Fatalf("%s: %q was read as %s, which cannot be written: %v", All[i].Class, data, d, err)
			}
			if _, err = c.Decode("t", nil, out); err != nil {
				t.Fatalf("%s: %q was written as %q, which cannot be read: %v", All[i].Class, data, out, err)
			}
		}
	})
}
