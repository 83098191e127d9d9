package convert

import (
	"encoding/hex"
	"math/big"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

func newProtobuf(t testing.TB, url string, more ...string) connect.Converter {
	t.Helper()
	props := map[string]string{"schema.registry.url": url}
	for i := 0; i < len(more); i += 2 {
		props[more[i]] = more[i+1]
	}
	c, err := Protobuf.Config.Parse(props)
	if err != nil {
		t.Fatal(err)
	}
	converter, err := Protobuf.New(c, connect.ForValue)
	if err != nil {
		t.Fatal(err)
	}
	return converter
}

func protoOrder() connect.Datum {
	item := connect.StructOf("shop.Item", connect.Field{Name: "n", Schema: connect.Int8Schema})
	s := connect.StructOf("shop.Order",
		connect.Field{Name: "id", Schema: connect.Int64Schema},
		connect.Field{Name: "name", Schema: connect.StringSchema.Optional()},
		connect.Field{Name: "price", Schema: connect.Decimal(2)},
		connect.Field{Name: "day", Schema: connect.DateSchema},
		connect.Field{Name: "clock", Schema: connect.TimeSchema},
		connect.Field{Name: "at", Schema: connect.TimestampSchema.Optional()},
		connect.Field{Name: "Item", Schema: item.Optional()},
		connect.Field{Name: "items", Schema: connect.ArrayOf(item)},
		connect.Field{Name: "numbers", Schema: connect.ArrayOf(connect.Int32Schema)},
		connect.Field{Name: "tags", Schema: connect.MapOf(connect.StringSchema, connect.Float64Schema)})
	one := connect.StructValue(item, connect.Int8Value(-3))
	return connect.Struct(s, connect.Int64Value(7), connect.Value{}, connect.DecimalValue(big.NewInt(-1299)), connect.Int32Value(-1), connect.Int32Value(3_723_004), connect.Int64Value(-1),
		one, connect.ArrayValue(one, connect.StructValue(item, connect.Int8Value(0))), connect.ArrayValue(connect.Int32Value(0), connect.Int32Value(300)),
		connect.MapValue(connect.Entry{Key: connect.StringValue("a"), Value: connect.Float64Value(1.5)}))
}

func TestProtobufThereAndBack(t *testing.T) {
	for _, more := range [][]string{nil, {"optional.for.nullables", "true"}, {"wrapper.for.nullables", "true"}} {
		url, texts := fakeRegistry(t)
		c := newProtobuf(t, url, more...)
		data, err := c.Encode(nil, "orders", nil, protoOrder())
		if err != nil {
			t.Fatal(err)
		}
		back, err := newProtobuf(t, url, more...).Decode("orders", nil, data)
		if err != nil {
			t.Fatal(err)
		}
		name := "null"
		if more == nil { // which plain Protobuf does not have
			name = ""
		}
		want := "Struct{id=7,name=" + name + ",price="
		if got := back.Value.String(); !strings.HasPrefix(strings.Replace(got, "Struct{id=7,price", "Struct{id=7,name=null,price", 1), want) {
			t.Errorf("%v: read %s, want %s", more, got, want)
		}
		for field, want := range map[string]connect.Value{"price": connect.DecimalValue(big.NewInt(-1299)), "day": connect.Int32Value(-1), "clock": connect.Int32Value(3_723_004),
			"at": connect.Int64Value(-1), "numbers": connect.ArrayValue(connect.Int32Value(0), connect.Int32Value(300))} {
			if got, _ := back.Value.Field(field); !got.Equal(want) {
				t.Errorf("%v: %s is %s, want %s", more, field, got, want)
			}
		}
		again, err := c.Encode(nil, "orders", nil, back) // with the schema as it was read, which keeps numbers and types
		if err != nil || hex.EncodeToString(again[5:]) != hex.EncodeToString(data[5:]) {
			t.Errorf("%v: written again: %x, %v\nwant %x\n%s", more, again, err, data, strings.Join(*texts, "\n"))
		}
		for cut := 6; cut < len(data); cut++ {
			_, _ = c.Decode("orders", nil, data[:cut])
		}
	}
}

func TestProtobufOfOthers(t *testing.T) {
	const schema = `syntax = "proto3"; package a; message First { string s = 1; }
		message Second { oneof what { int32 n = 1; First f = 2; } enum Color { RED = 0; BLUE = 5; } Color color = 3; repeated fixed32 u = 4; optional string o = 5;
		map<int32, First> by_id = 6; sint64 z = 7; message Inner { bool b = 1; } }`
	for _, test := range []struct{ data, want string }{
		{"00" + "0a0178", "Struct{s=x}"},
		{"0202" + "12030a0179" + "1805" + "2204ffffffff" + "2a0178" + "3801", "Struct{what_0=Struct{f=Struct{s=y}},color=BLUE,u=[4294967295],o=x,by_id={},z=-1}"},
		{"040202" + "0801", "Struct{b=true}"},
		{"0212", "error: the schema has no message at [9]"},
		{"00" + "0a05", "error: "},
	} {
		url, texts := fakeRegistry(t)
		c := newProtobuf(t, url)
		if _, err := c.Encode(nil, "t", nil, protoOrder()); err != nil { // so that the registry knows the language of schema 1
			t.Fatal(err)
		}
		(*texts)[0] = schema
		data, _ := hex.DecodeString("0000000001" + test.data)
		d, err := c.Decode("", nil, data)
		got := d.Value.String()
		if err != nil {
			got = "error: " + err.Error()
		}
		if !strings.HasPrefix(got, test.want) {
			t.Errorf("%s: %s, want %s", test.data, got, test.want)
			continue
		}
		if err != nil {
			continue
		}
		again, err := c.Encode(nil, "t", nil, d)
		if err != nil {
			t.Errorf("%s: written again: %v", test.data, err)
			continue
		}
		if back, err := c.Decode("t", nil, again); err != nil || back.Value.String() != got {
			t.Errorf("%s: read again: %s %v, want %s\n%s", test.data, back.Value, err, got, (*texts)[len(*texts)-1])
		}
	}
}

func TestProtobufPlainValues(t *testing.T) {
	url, texts := fakeRegistry(t)
	c := newProtobuf(t, url)
	for _, d := range []connect.Datum{connect.String("key"), connect.String(""), {Schema: connect.Int64Schema, Value: connect.Int64Value(-5)}, {Schema: connect.BoolSchema, Value: connect.BoolValue(true)}} {
		data, err := c.Encode(nil, "t", nil, d)
		if err != nil {
			t.Fatal(err)
		}
		if back, err := c.Decode("t", nil, data); err != nil || !back.Value.Equal(d.Value) || back.Schema != d.Schema {
			t.Errorf("%x: %s %v, want %s", data, back.Value, err, d.Value)
		}
	}
	if data, _ := c.Encode(nil, "t", nil, connect.String("key")); hex.EncodeToString(data[5:]) != "020e0a036b6579" {
		t.Errorf("%x", data)
	}
	if !strings.Contains((*texts)[0], "package google.protobuf;") {
		t.Error((*texts)[0])
	}
}

// Names come from data, such as columns of a table: none may end up as source of a schema.
func TestProtobufNames(t *testing.T) {
	url, texts := fakeRegistry(t)
	bad := connect.StructOf("Row", connect.Field{Name: "a = 1; } message Evil { int32 b", Schema: connect.Int32Schema}, connect.Field{Name: "ü-1", Schema: connect.StringSchema})
	d := connect.Struct(bad, connect.Int32Value(1), connect.StringValue("x"))
	if _, err := newProtobuf(t, url).Encode(nil, "t", nil, d); err == nil || !strings.Contains(err.Error(), "scrub.invalid.names") {
		t.Errorf("a name with source in it: %v", err)
	}
	if _, err := newProtobuf(t, url, "scrub.invalid.names", "true").Encode(nil, "t", nil, d); err != nil || strings.Contains((*texts)[0], "Evil {") || !strings.Contains((*texts)[0], "string _C3_BC_1 = 2") {
		t.Errorf("%v\n%s", err, *texts)
	}
	two := connect.StructOf("Row", connect.Field{Name: "a", Schema: connect.ArrayOf(connect.ArrayOf(connect.Int32Schema))})
	if _, err := newProtobuf(t, url).Encode(nil, "t", nil, connect.Struct(two, connect.ArrayValue())); err == nil || !strings.Contains(err.Error(), "a: there are no arrays and maps in Protobuf") {
		t.Errorf("arrays of arrays: %v", err)
	}
}

func FuzzProtobuf(f *testing.F) {
	url, _ := fakeRegistry(f)
	c := newProtobuf(f, url)
	data, err := c.Encode(nil, "orders", nil, protoOrder())
	if err != nil {
		f.Fatal(err)
	}
	f.Add(data[5:])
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

// The settings with which Confluent's converter reads enumerations and unions in other ways; what is read can be written again.
func TestProtobufUnionsAndEnumerations(t *testing.T) {
	const schema = `syntax = "proto3"; package a; import "google/protobuf/wrappers.proto"; message First { string s = 1; }
		message All { enum Color { RED = 0; BLUE = 5; } oneof what { int32 n = 1; google.protobuf.Int32Value w = 2; } Color color = 3; First f = 4; }`
	for _, test := range []struct {
		settings string
		data     string
		want     string
	}{
		{"", "0801" + "1805", "Struct{what_0=Struct{n=1},color=BLUE}"},
		{"int.for.enums=true", "0801" + "1805", "Struct{what_0=Struct{n=1},color=5}"},
		{"generate.index.for.unions=false", "0801" + "1805", "Struct{what=Struct{n=1},color=BLUE}"},
		{"flatten.unions=true", "0801" + "1805", "Struct{n=1,color=BLUE}"},
		{"generate.struct.for.nulls=true", "0801" + "1805", "Struct{what_0=Struct{n=1},color=BLUE,f=Struct{s=}}"},
		{"generalized.sum.type.support=true", "0801" + "1805", "Struct{what_0=Struct{n=1},color=BLUE}"},
		{"generalized.sum.type.support=true int.for.enums=true", "0801" + "1805", "Struct{what_0=Struct{n=1},color=5}"},
		{"wrapper.for.nullables=true", "0801" + "1805", "Struct{what_0=Struct{n=1},color=BLUE}"},
		{"wrapper.for.nullables=true", "12020807" + "1805", "Struct{what_0=Struct{w=7},color=BLUE}"},
	} {
		url, texts := fakeRegistry(t)
		var more []string
		for setting := range strings.FieldsSeq(test.settings) {
			key, value, _ := strings.Cut(setting, "=")
			more = append(more, key, value)
		}
		c := newProtobuf(t, url, more...)
		if _, err := c.Encode(nil, "t", nil, protoOrder()); err != nil { // so that the registry knows the language of schema 1
			t.Fatal(err)
		}
		(*texts)[0] = schema
		data, _ := hex.DecodeString("0000000001" + "0202" + test.data)
		d, err := c.Decode("", nil, data)
		if got := d.Value.String(); err != nil || got != test.want {
			t.Errorf("%s: %s, %v, want %s", test.settings, got, err, test.want)
			continue
		}
		again, err := c.Encode(nil, "t", nil, d)
		if want := test.data; err != nil || test.settings != "generate.struct.for.nulls=true" && hex.EncodeToString(again[6:]) != want {
			t.Errorf("%s: written again: %x, %v, want %s\n%s", test.settings, again, err, want, (*texts)[len(*texts)-1])
		}
		if generalized := strings.Contains(test.settings, "sum"); strings.Contains(d.Schema.JSON(), sumEnum) != generalized || strings.Contains(d.Schema.JSON(), sumUnion) != generalized {
			t.Errorf("%s: the schema %s", test.settings, d.Schema.JSON())
		}
	}
}

func TestAProtobufMapAlwaysHasTheSameOrder(t *testing.T) {
	url, _ := fakeRegistry(t)
	c := newProtobuf(t, url)
	colliding := func(a, b connect.Value) connect.Value { // in one bucket of Java's HashMap
		return connect.MapValue(connect.Entry{Key: a, Value: a}, connect.Entry{Key: b, Value: b})
	}
	s := connect.StructOf("Maps", connect.Field{Name: "texts", Schema: connect.MapOf(connect.StringSchema, connect.StringSchema)},
		connect.Field{Name: "numbers", Schema: connect.MapOf(connect.Int32Schema, connect.Int32Schema)})
	want := connect.Struct(s, colliding(connect.StringValue("a"), connect.StringValue("q")), colliding(connect.Int32Value(1), connect.Int32Value(17)))
	data, err := c.Encode(nil, "maps", nil, want)
	if err != nil {
		t.Fatal(err)
	}
	for range 100 {
		if got, err := c.Decode("maps", nil, data); err != nil || got.Value.String() != want.Value.String() {
			t.Fatalf("read %s, want %s: %v", got.Value, want.Value, err)
		}
	}
}

func TestProtobufRefusesAMalformedMapEntry(t *testing.T) {
	c := withSchema(t, Protobuf, `syntax = "proto3"; message M { map<string, string> tags = 1; }`, nil)
	if _, err := c.Decode("t", nil, []byte(firstID+"\x00\x0a\x03\x0a\x01a")); err != nil {
		t.Fatal(err)
	}
	_, err := c.Decode("t", nil, []byte(firstID+"\x00\x0a\x05\x0a\x01a\x08\x01")) // the second key is a number
	if err == nil || !strings.Contains(err.Error(), "the record is invalid") {
		t.Errorf("the error is %v", err)
	}
}

func TestProtobufReportsEachTimeThatLosesItsType(t *testing.T) {
	carriers := map[logical.Carrier]*connect.Schema{logical.Int32: connect.Int32Schema, logical.Int64: connect.Int64Schema}
	for kind := range logical.All() {
		if kind.Unit == 0 {
			continue
		}
		row := connect.StructOf("Row", connect.Field{Name: "due", Schema: connect.ArrayOf(carriers[kind.Carrier].Named(kind.Name))})
		event := connect.StructOf("Event", connect.Field{Name: "after", Schema: row.Optional()})
		c, said := withSchema(t, Protobuf, "", nil), ""
		c.(connect.Lossy).OnLoss(func(l connect.Loss) { said += l.Text })
		if _, err := c.Encode(nil, "t", nil, connect.Struct(event, connect.Value{})); err != nil {
			t.Fatal(err)
		}
		if reported := strings.Contains(said, "the field due of the type "+kind.Name); reported == kind.IsKafka() {
			t.Errorf("%s has the finding %q", kind.Name, said)
		}
	}
}
