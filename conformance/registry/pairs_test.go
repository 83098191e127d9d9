package registry

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/twmb/avro"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/millrace-io/millrace/internal/schema/jsonschema"
	"github.com/millrace-io/millrace/internal/schema/protobuf"
)

func pick(r *rand.Rand, of ...string) string { return of[r.IntN(len(of))] }

// avroPair writes two records of a few fields, so that they often get along.
func avroPair(r *rand.Rand) (string, string) {
	one := func() string {
		var fields []string
		for _, name := range []string{"a", "b", "c", "d"} {
			if r.IntN(3) == 0 {
				continue
			}
			kind := pick(r, `"int"`, `"int"`, `"long"`, `"double"`, `"string"`, `"bytes"`, `{"type":"array","items":"int"}`, `{"type":"array","items":"long"}`, `{"type":"map","values":"string"}`,
				`{"type":"enum","name":"E`+name+`","symbols":["A","B"]}`, `{"type":"enum","name":"E`+name+`","symbols":["A"]}`, `{"type":"fixed","name":"F`+name+`","size":2}`, `{"type":"record","name":"N`+name+`","fields":[{"name":"x","type":"int"}]}`)
			if r.IntN(3) == 0 {
				fields = append(fields, `{"name":"`+name+`","type":["null",`+kind+`],"default":null}`)
			} else {
				fields = append(fields, `{"name":"`+name+`","type":`+kind+`}`)
			}
		}
		return `{"type":"record","name":"R","fields":[` + strings.Join(fields, ",") + `]}`
	}
	old, new := one(), one()
	if r.IntN(2) == 0 { // a small change
		new = strings.Replace(old, pick(r, `"int"`, `"string"`, `["A"]`, `"size":2`), pick(r, `"long"`, `"bytes"`, `["A","B"]`), 1)
		if !json.Valid([]byte(new)) {
			new = old
		}
		if _, err := avro.Parse(new); err != nil {
			new = old
		}
	}
	return old, new
}

// explainAvro has a third implementation of Avro's resolution judge.
func explainAvro(t *testing.T, old, new string, ours bool) string {
	writer, reader := avro.MustParse(old), avro.MustParse(new)
	if (avro.CheckCompatibility(writer, reader) == nil) == ours {
		return "the schema resolution of Avro's specification, as twmb/avro has it, decides as ours"
	}
	return ""
}

func jsonPair(r *rand.Rand) (string, string) {
	leaf := func() string {
		return pick(r, `{"type":"string"}`, `{"type":"string"}`, `{"type":"string","maxLength":2}`, `{"type":"integer"}`, `{"type":"number"}`, `{"type":"integer","minimum":1}`, `{"type":["string","null"]}`, `{"type":"boolean"}`, `{"enum":["x","y"]}`, `{"type":"array","items":{"type":"string"}}`)
	}
	one := func() string {
		var properties, required []string
		for _, name := range []string{"a", "b", "c"} {
			if r.IntN(3) > 0 {
				properties = append(properties, `"`+name+`":`+leaf())
				if r.IntN(5) == 0 {
					required = append(required, `"`+name+`"`)
				}
			}
		}
		text := `{"type":"object","properties":{` + strings.Join(properties, ",") + `}` + pick(r, "", `,"additionalProperties":false`, `,"additionalProperties":false`)
		if len(required) > 0 {
			text += `,"required":[` + strings.Join(required, ",") + `]`
		}
		return text + `}`
	}
	old, new := one(), one()
	if r.IntN(2) == 0 {
		new = strings.Replace(old, `:{"type":"string"}`, ":"+leaf(), 1)
	}
	return old, new
}

// explainJSON looks for an instance of the old schema that is none of the new one: with one the schemas do not get
// along, and without one among many they do.
func explainJSON(t *testing.T, old, new string, ours bool) string {
	writer, err := jsonschema.Parse(old, nil)
	if err != nil {
		t.Fatal(err)
	}
	reader, err := jsonschema.Parse(new, nil)
	if err != nil {
		t.Fatal(err)
	}
	values := []any{nil, "x", "y", "long", "", json.Number("0"), json.Number("1"), json.Number("1.5"), true, []any{}, []any{"x"}, []any{true}, "absent"}
	lost := false
	for _, a := range values {
		for _, b := range values {
			for _, c := range values {
				v := map[string]any{"d": true}
				for name, value := range map[string]any{"a": a, "b": b, "c": c} {
					if value != "absent" {
						v[name] = value
					}
				}
				for _, extra := range []bool{true, false} {
					if !extra {
						delete(v, "d")
					}
					lost = lost || writer.Validate(v) == nil && reader.Validate(v) != nil
				}
			}
		}
	}
	if lost != ours {
		return map[bool]string{true: "no instance of the old schema is refused by the new one", false: "an instance of the old schema is none of the new one"}[ours]
	}
	return ""
}

func protoPair(r *rand.Rand) (string, string) {
	one := func() string {
		var b strings.Builder
		for i := 1; i <= 4; i++ {
			if r.IntN(3) > 0 {
				fmt.Fprintf(&b, " %s f%d = %d;", pick(r, "int32", "int32", "int64", "sint32", "string", "bytes", "bool", "double", "repeated string", "N", "map<string, int32>"), i, i)
			}
		}
		if r.IntN(4) == 0 {
			b.WriteString(" oneof o { int32 g = 8; string h = 9; }")
		}
		return `syntax = "proto3"; package p; message M {` + b.String() + ` } message N { string x = 1; }`
	}
	old, new := one(), one()
	if r.IntN(2) == 0 {
		new = strings.Replace(old, pick(r, " int32", " string", " f1"), pick(r, " int64", " bytes", " sint32"), 1)
		if strings.Contains(new, "sint32 =") || strings.Contains(new, "bytes =") || strings.Contains(new, "int64 =") {
			new = old
		}
	}
	return old, new
}

// explainProto writes messages of the old schema and reads them with the new one. Where a field that both have comes out as
// an unknown one, its bytes mean something else now. (Protobuf's guide: "Updating A Message Type".)
func explainProto(t *testing.T, old, new string, ours bool) string {
	writer, err := protobuf.Parse(old, nil)
	if err != nil {
		t.Fatal(err)
	}
	reader, err := protobuf.Parse(new, nil)
	if err != nil {
		t.Fatal(err)
	}
	lost := false
	from, to := writer.File().Messages().ByName("M"), reader.File().Messages().ByName("M")
	for i := range from.Fields().Len() {
		f := from.Fields().Get(i)
		m := dynamicpb.NewMessage(from)
		fill(m, f)
		b, err := proto.Marshal(m)
		if err != nil {
			t.Fatal(err)
		}
		read := dynamicpb.NewMessage(to)
		lost = lost || proto.Unmarshal(b, read) != nil || to.Fields().ByNumber(f.Number()) != nil && len(read.GetUnknown()) > 0
	}
	if lost != ours {
		return map[bool]string{true: "what the old schema writes the new one reads", false: "the new schema cannot read what the old one writes"}[ours]
	}
	return ""
}

// fill gives a field a value.
func fill(m *dynamicpb.Message, f protoreflect.FieldDescriptor) {
	one := func(f protoreflect.FieldDescriptor) protoreflect.Value {
		switch f.Kind() {
		case protoreflect.StringKind:
			return protoreflect.ValueOfString("x")
		case protoreflect.BytesKind:
			return protoreflect.ValueOfBytes([]byte("x"))
		case protoreflect.BoolKind:
			return protoreflect.ValueOfBool(true)
		case protoreflect.DoubleKind:
			return protoreflect.ValueOfFloat64(1)
		case protoreflect.Int64Kind:
			return protoreflect.ValueOfInt64(1)
		case protoreflect.MessageKind:
			inner := dynamicpb.NewMessage(f.Message())
			inner.Set(f.Message().Fields().Get(0), protoreflect.ValueOfString("x"))
			return protoreflect.ValueOfMessage(inner)
		}
		return protoreflect.ValueOfInt32(1)
	}
	switch {
	case f.IsMap():
		m.Mutable(f).Map().Set(protoreflect.ValueOfString("k").MapKey(), one(f.MapValue()))
	case f.IsList():
		m.Mutable(f).List().Append(one(f))
	default:
		m.Set(f, one(f))
	}
}
