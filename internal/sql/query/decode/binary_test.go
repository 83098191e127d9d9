package decode

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	avroformat "github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/schema/protobuf"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/registry/format"
)

const avroPrefix, protobufPrefix = "\x00\x00\x00\x00\x01", "\x00\x00\x00\x00\x01\x00"

func decoderOf(t testing.TB, schema format.Parsed, err error) *Decoder {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	return New(t.Context(), func(context.Context, int) (format.Parsed, error) { return schema, nil })
}

func TestAvroValues(t *testing.T) {
	const decimal = `{"type":"bytes","logicalType":"decimal",`
	for _, c := range []struct{ schema, record, want string }{
		{decimal + `"precision":3,"scale":5}`, "\x02\x7b", "0.00123"},
		{decimal + `"scale":1}`, "\x02\x7b", "12.3"},
		{decimal + `"precision":3,"scale":"1"}`, "\x02\x7b", `"\\x7b"`},
		{`{"type":"bytes","logicalType":"big-decimal"}`, "\x06\x02\x7b\x02", "12.3"},
		{`{"type":"fixed","name":"U","size":16,"logicalType":"uuid"}`, "0123456789abcdef", `"30313233-3435-3637-3839-616263646566"`},
		{`{"type":"fixed","name":"D","size":12,"logicalType":"duration"}`, "\x01\x00\x00\x00\x02\x00\x00\x00\x00\x00\x00\x00", `"P1M2D"`},
		{`{"type":"long","logicalType":"timestamp-nanos"}`, "\x02", `"1970-01-01T00:00:00.000000001Z"`},
		{`{"type":"string","logicalType":"date"}`, "\x025", `"5"`},
		{`[{"type":"int","logicalType":"date"},{"type":"long","logicalType":"timestamp-millis"}]`, "\x02\x00", `"1970-01-01T00:00:00.000000Z"`},
		{`{"type":"map","values":"int"}`, "\x01\x06\x02b\x02\x04\x02a\x04\x02b\x06\x00", `{"a":2,"b":3}`},
		{`{"type":"enum","name":"E","symbols":["A"]}`, "\x02", "the index 1 is beyond"},
		{`"int"`, "\x02\x02", "1 bytes follow"},
		{`{"type":"array","items":"null"}`, "\xfe\xff\xff\xff\xff\xff\x01\x00", "too many values"},
		{`{"type":"record","name":"R","fields":[{"name":"r","type":"R"}]}`, "", "nested more than"},
	} {
		schema, err := avroformat.Parse(c.schema, nil, avroformat.Options{})
		got := decoderOf(t, schema, err).Read(ValuePart, []byte(avroPrefix+c.record), nil)
		if got.Warning == nil && string(got.Bytes) != c.want || got.Warning != nil && !strings.Contains(got.Warning.Error(), c.want) {
			t.Errorf("%q of %s is %s, %v; want %s", c.record, c.schema, got.Bytes, got.Warning, c.want)
		}
	}
}

func TestProtobufValues(t *testing.T) {
	schema, err := protobuf.Parse(`syntax = "proto3"; import "google/type/date.proto"; import "google/protobuf/timestamp.proto";
		import "google/protobuf/wrappers.proto"; import "google/protobuf/duration.proto";
		message M { google.type.Date a = 1; google.protobuf.Timestamp b = 2; google.protobuf.UInt64Value c = 3;
			google.protobuf.Duration d = 4; sint32 e = 5; map<int32, M> f = 6; }`, nil)
	for _, c := range []struct{ field, record, want string }{
		{"a", "\x0a\x06\x08\x01\x10\x02\x18\x03", `"0001-02-03"`},
		{"a", "\x0a\x04\x10\x02\x18\x03", `{"year":0,"month":2,"day":3}`},
		{"b", "\x12\x02\x10\x01", `"1970-01-01T00:00:00.000000001Z"`},
		{"c", "\x1a\x0b\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01", "18446744073709551615"},
		{"c", "\x1a\x00", "0"},
		{"c", "", "null"},
		{"d", "\x22\x02\x08\x03", `"3s"`},
		{"e", "\x28\x01\x28\x03", "-2"},
		{"f", "\x32\x02\x08\x07", `{"7":{"a":null,"b":null,"c":null,"d":null,"e":0,"f":{}}}`},
	} {
		d := decoderOf(t, schema, err)
		var fields map[string]json.RawMessage
		got := d.Open([]byte(protobufPrefix + c.record))
		if json.Unmarshal(got.Bytes, &fields) != nil || string(fields[c.field]) != c.want {
			t.Errorf("%q is %s, %v; want %s", c.record, got.Bytes, got.Err, c.want)
		}
	}
}

// randomFields returns fields in any order, with repetitions and wrong wire types.
func randomFields(dice *rand.Rand, depth int) (b []byte) {
	for range dice.IntN(8) {
		number := protowire.Number(1 + dice.IntN(14))
		switch kind := dice.IntN(6); {
		case kind < 2:
			b = protowire.AppendVarint(protowire.AppendTag(b, number, protowire.VarintType), dice.Uint64()>>dice.IntN(64))
		case kind == 2:
			b = protowire.AppendFixed32(protowire.AppendTag(b, number, protowire.Fixed32Type), dice.Uint32())
		case depth == 0:
		case number == 13:
			b = append(protowire.AppendTag(b, number, protowire.StartGroupType), randomFields(dice, depth-1)...)
			b = protowire.AppendTag(b, number, protowire.EndGroupType)
		default:
			b = protowire.AppendBytes(protowire.AppendTag(b, number, protowire.BytesType), randomFields(dice, depth-1))
		}
	}
	return b
}

func parses(record []byte, m proto.Message) bool {
	defer func() { _ = recover() }() // see appendWellKnown
	return proto.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(record, m) == nil
}

func TestAMapKeyOfAnotherWireTypeIsAnError(t *testing.T) {
	schema, err := protobuf.Parse(`syntax = "proto3"; import "google/protobuf/struct.proto"; message M { google.protobuf.Struct a = 1; }`, nil)
	if got := decoderOf(t, schema, err).Open([]byte(protobufPrefix + "\x0a\x07\x0a\x05\x0a\x01k\x08\x01")); got.Err == nil {
		t.Errorf("it is %s", got.Bytes)
	}
}

// The library parses each message and writes it again, in order and without repetitions. Both must have the same JSON.
func TestProtobufIsReadAsTheLibraryReadsIt(t *testing.T) {
	schema, err := protobuf.Parse(`syntax = "proto2"; message M { optional int32 a = 1 [default = 7]; optional M b = 2;
		repeated sint32 c = 3; oneof o { uint32 d = 4; M e = 5; bytes f = 6; } map<uint32, M> g = 7; repeated M h = 8;
		optional sfixed32 i = 9; optional uint64 j = 11; optional bool k = 10; optional sint64 l = 12;
		optional group N = 13 { repeated int64 m = 1; } }`, nil)
	d, dice := decoderOf(t, schema, err), rand.New(rand.NewPCG(testrun.Seed(t), 0))
	for range testrun.Size(3000, 30_000) {
		record, m := randomFields(dice, 3), dynamicpb.NewMessage(schema.File().Messages().Get(0))
		got := d.Open(append([]byte(protobufPrefix), record...))
		if !parses(record, m) {
			continue
		}
		normal, _ := proto.Marshal(m)
		want := d.Open(append([]byte(protobufPrefix), normal...))
		if got.Form != plan.Schema || !json.Valid(got.Bytes) || string(got.Bytes) != string(want.Bytes) {
			t.Fatalf("%q is %s, %v; want %s", record, got.Bytes, got.Err, want.Bytes)
		}
		var ours, theirs map[string]json.RawMessage
		text, _ := protojson.Marshal(m)
		if json.Unmarshal(got.Bytes, &ours) != nil || json.Unmarshal(text, &theirs) != nil {
			t.Fatalf("%s or %s is no object", got.Bytes, text)
		}
		for _, name := range strings.Fields("a c d i j k l") {
			bare := strings.NewReplacer(`"`, "", " ", "").Replace(string(theirs[name]))
			if bare != "" && bare != string(ours[name]) {
				t.Fatalf("%q has %s = %s; want %s", record, name, ours[name], bare)
			}
		}
	}
}

func TestADeclaredValueThatAStatementNeedsIsNotDropped(t *testing.T) {
	schema, err := protobuf.Parse(`syntax = "proto2"; message Parcel { optional int32 id = 1; optional int32 weight = 2;
		optional Parcel inner = 3; extensions 100 to 199; } extend Parcel { optional string note = 100; optional string tag = 101; }`, nil)
	const note, tag, undeclared, textAsWeight = "\xa2\x06\x01a", "\xaa\x06\x01b", "\xb2\x06\x01c", "\x12\x01a"
	for _, c := range []struct{ field, record, fails string }{
		{"id", note + textAsWeight, ""},
		{"note", note, "the extension note"},
		{"tag", note + tag, "the extension tag"},
		{"inner", "\x1a\x04" + note, "the extension note"},
		{"inner", "\x1a\x04" + undeclared, ""},
		{"weight", textAsWeight, "another wire type"},
	} {
		d := decoderOf(t, schema, err)
		r := newRowReader(t, d, "select "+strconv.Quote(c.field)+" from t", plan.Datum{})
		got := d.ReadRow([]byte(protobufPrefix+"\x08\x01"+c.record), nil, r.row)
		if (got.Err == nil) != (c.fails == "") || got.Err != nil && !strings.Contains(got.Err.Error(), c.fails) {
			t.Errorf("%s of %q is %s, %v", c.field, c.record, got.Bytes, got.Err)
		}
	}
}
