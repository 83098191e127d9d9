package convert

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
)

func newJSONSchema(t testing.TB, url string) connect.Converter {
	t.Helper()
	c, err := JSONSchema.Config.Parse(map[string]string{"schema.registry.url": url})
	if err != nil {
		t.Fatal(err)
	}
	converter, err := JSONSchema.New(c, connect.ForValue)
	if err != nil {
		t.Fatal(err)
	}
	return converter
}

func TestJSONSchemaThereAndBack(t *testing.T) {
	url, texts := fakeRegistry(t)
	c := newJSONSchema(t, url)
	inner := connect.StructOf("Item", connect.Field{Name: "n", Schema: connect.Int8Schema})
	s := connect.StructOf("Order",
		connect.Field{Name: "z", Schema: connect.Int64Schema.WithDoc("last letter")},
		connect.Field{Name: "name", Schema: connect.StringSchema.Optional().WithDefault(connect.StringValue("x"))},
		connect.Field{Name: "price", Schema: connect.Decimal(2)},
		connect.Field{Name: "at", Schema: connect.TimestampSchema.Optional()},
		connect.Field{Name: "items", Schema: connect.ArrayOf(inner)},
		connect.Field{Name: "tags", Schema: connect.MapOf(connect.StringSchema, connect.Float32Schema)},
		connect.Field{Name: "codes", Schema: connect.MapOf(connect.Int32Schema, connect.BoolSchema)})
	d := connect.Struct(s, connect.Int64Value(7), connect.StringValue("n"), connect.BytesValue([]byte{4, 210}), connect.Value{}, connect.ArrayValue(connect.StructValue(inner, connect.Int8Value(3))),
		connect.MapValue(connect.Entry{Key: connect.StringValue("a"), Value: connect.Float32Value(1.5)}), connect.MapValue(connect.Entry{Key: connect.Int32Value(5), Value: connect.BoolValue(true)}))
	data, err := c.Encode(nil, "orders", nil, d)
	if err != nil {
		t.Fatal(err)
	}
	const want = "\x00\x00\x00\x00\x01" + `{"z":7,"name":"n","price":"BNI=","at":null,"items":[{"n":3}],"tags":{"a":1.5},"codes":[{"key":5,"value":true}]}`
	if string(data) != want {
		t.Errorf("written: %s\nwant %s", data, want)
	}
	const schema = `{"type":"object","properties":{"z":{"type":"integer","description":"last letter","connect.type":"int64","connect.index":0},` +
		`"name":{"oneOf":[{"type":"null"},{"type":"string","default":"x"}],"connect.index":1},`
	if !strings.HasPrefix((*texts)[0], schema) {
		t.Errorf("the registry has %s\nwant %s", (*texts)[0], schema)
	}
	back, err := newJSONSchema(t, url).Decode("orders", nil, data)
	if err != nil || back.Schema != s || !back.Value.Equal(d.Value) {
		t.Errorf("read\n%s %s %v\nwant\n%s %s", back.Schema, back.Value, err, s, d.Value)
	}
}

func TestJSONSchemaOfOthers(t *testing.T) {
	for _, test := range []struct{ schema, data, want string }{
		{`{"type":"object","properties":{"b":{"type":["null","integer"]},"a":{"$ref":"#/$defs/a"}},"$defs":{"a":{"enum":["x","y"]}}}`, `{"a":"x","more":null}`, "Struct{a=x}"},
		{`{"oneOf":[{"type":"integer"},{"type":"string"}]}`, `"s"`, "Struct{io.confluent.connect.json.OneOf.field.1=s}"},
		{`{"type":"object","properties":{"next":{"$ref":"#"}}}`, `{}`, "error: schema 1: next: line 1: # contains itself"},
		{`{"type":"number"}`, `"s"`, "error: the value is"},
	} {
		url, texts := fakeRegistry(t)
		*texts = []string{"JSON" + test.schema}
		c := newJSONSchema(t, url)
		d, err := c.Decode("", nil, []byte("\x00\x00\x00\x00\x01"+test.data))
		got := d.Value.String()
		if err != nil {
			got = "error: " + err.Error()
		} else if _, err := c.Encode(nil, "t", nil, d); err != nil {
			t.Error(err)
		}
		if !strings.HasPrefix(got, test.want) {
			t.Errorf("%s: %s, want %s", test.schema, got, test.want)
		}
	}
}

func TestJSONSchemaKeepsTheMembersThatItsPartsName(t *testing.T) {
	const (
		a, b = `{"properties":{"a":{"type":"integer"}}}`, `{"properties":{"b":{"type":"integer"}}}`
		ab   = `{"properties":{"a":{"type":"integer"},"b":{"type":"integer"}}}`
		both = `{"a":1,"b":2}`
		loop = `{"type":"object","allOf":[{"$ref":"#/$defs/d"}]}`
	)
	in := func(text string) string { return `{"properties":{"in":` + text + `}}` }
	second := func(value string) string { return "Struct{" + oneOf + ".field.1=" + value + "}" }
	for _, test := range []struct{ schema, data, want string }{
		{`{"oneOf":[` + a + `,` + ab + `]}`, both, second("Struct{a=1,b=2}")},
		{`{"anyOf":[` + a + `,` + ab + `]}`, `{"a":1,"b":2,"c":null}`, second("Struct{a=1,b=2}")},
		{`{"oneOf":[` + in(a) + `,` + in(ab) + `]}`, `{"in":` + both + `}`, second("Struct{in=Struct{a=1,b=2}}")},
		{`{"type":"object","allOf":[{"$ref":"#/$defs/d"},` + b + `,{"required":["a"]}],"$defs":{"d":` + a + `}}`,
			both, "Struct{a=1,b=2}"},
		{`{"type":"object","allOf":[` + in(a) + `,` + in(b) + `]}`, `{"in":` + both + `}`, "Struct{in=Struct{a=1,b=2}}"},
		{`{"$ref":"#/$defs/d","properties":{"a":{"type":"integer"}},"$defs":{"d":` + b + `}}`, both, "Struct{a=1,b=2}"},
		{`{"properties":{"a":{"type":"integer"}},"oneOf":[{"type":"string"},` + b + `]}`, both, second("Struct{b=2,a=1}")},
		{`{"properties":{"a":{"type":"integer"}},"allOf":[{"oneOf":[{"required":["a"]},{"required":["b"]}]}]}`, `{"a":1}`, "Struct{a=1}"},
		{`{"type":"object","allOf":[` + loop + `],"$defs":{"d":` + in(loop) + `}}`, `{}`, "contains itself"},
	} {
		url, texts := fakeRegistry(t)
		*texts = []string{"JSON" + test.schema}
		d, err := newJSONSchema(t, url).Decode("", nil, []byte("\x00\x00\x00\x00\x01"+test.data))
		if got := d.Value.String(); err == nil && got != test.want || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %s, %v; want %s", test.schema, got, err, test.want)
		}
	}
}

func FuzzJSONSchema(f *testing.F) {
	url, texts := fakeRegistry(f)
	*texts = []string{`JSON{"type":"object","properties":{"u":{"oneOf":[{"type":"integer"},{"type":"array","items":{"type":"string"}}]},"m":{"type":"array","connect.type":"map","items":{"properties":{"key":{"type":"integer"},"value":{"type":"number"}}}}}}`}
	c := newJSONSchema(f, url)
	f.Add([]byte(`{"u":["a"],"m":[{"key":1,"value":2.5}]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		d, err := c.Decode("", nil, append([]byte{0, 0, 0, 0, 1}, data...))
		if err != nil {
			return
		}
		if _, err := c.Encode(nil, "t", nil, d); err != nil {
			t.Fatal(err)
		}
	})
}
