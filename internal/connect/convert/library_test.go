package convert

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/avro"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/samples"
	avroformat "github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/schema/protobuf"
	"github.com/millrace-io/millrace/internal/schema/protoread"
)

// These tests print the converter's values and the libraries' with package fmt, which sorts maps.

// goValue returns a value as package avro has it.
func goValue(v connect.Value) any {
	if v.IsNull() {
		return nil
	}
	members := map[string]any{}
	switch v.Type() {
	case connect.TypeStruct:
		for i, f := range v.StructSchema().Fields() {
			members[f.Name] = goValue(v.StructFields()[i])
		}
	case connect.TypeMap:
		for _, e := range v.Entries() {
			members[fmt.Sprint(goValue(e.Key))] = goValue(e.Value)
		}
	case connect.TypeArray:
		var items []any
		for _, item := range v.Items() {
			items = append(items, goValue(item))
		}
		return items
	case connect.TypeString:
		return v.Str()
	case connect.TypeBytes:
		return v.Bytes()
	case connect.TypeBoolean:
		return v.Bool()
	case connect.TypeFloat32:
		return float32(v.Float())
	case connect.TypeFloat64:
		return v.Float()
	default:
		return v.Int()
	}
	return members
}

func TestAvroIsReadAsTheLibraryReadsIt(t *testing.T) {
	dice := rand.New(rand.NewPCG(testrun.Seed(t), 0))
	for range testrun.Size(200, 1000) {
		sample := samples.Avro(dice, false)
		parsed, err := avroformat.Parse(sample.Text, nil, avroformat.Options{})
		if err != nil {
			t.Fatal(err)
		}
		root, err := parseAvro(parsed, false)
		if err != nil {
			t.Fatal(err)
		}
		library := avro.MustParse(strings.ReplaceAll(sample.Text, "logicalType", "ignored")) // the converter keeps the plain values
		for range 8 {
			record, r := samples.Damage(dice, sample.Append(nil)), avroReader{}
			r.Reset(record)
			got := goValue(r.value(root))
			var want any
			rest, refusal := library.Decode(record, &want)
			if refusal != nil && (strings.Contains(refusal.Error(), "zero-byte") || strings.Contains(refusal.Error(), "overflows 32 bits")) {
				continue // the library has lower limits for empty items and for the padding of an int
			}
			if err := r.Finish(); (err == nil) != (refusal == nil && len(rest) == 0) || err == nil && fmt.Sprint(got) != fmt.Sprint(want) {
				t.Fatalf("%q of %s is\n%v, %v; the library has\n%v, %v", record, sample.Text, got, err, want, refusal)
			}
		}
	}
}

// goFields returns a message as the converter has it with flatten.unions and int.for.enums.
func goFields(m protoreflect.Message) map[string]any {
	item := func(v protoreflect.Value) any {
		switch v := v.Interface().(type) {
		case protoreflect.Message:
			return goFields(v)
		case uint64:
			return int64(v)
		default:
			return v
		}
	}
	all := map[string]any{}
	for i := range m.Descriptor().Fields().Len() {
		var value any
		switch f := m.Descriptor().Fields().Get(i); {
		case f.IsMap():
			members := map[string]any{}
			for k, v := range m.Get(f).Map().Range {
				members[fmt.Sprint(item(k.Value()))] = item(v)
			}
			value = members
		case f.IsList():
			var items []any
			for k := range m.Get(f).List().Len() {
				items = append(items, item(m.Get(f).List().Get(k)))
			}
			value = items
		case m.Has(f), !f.HasPresence(), f.HasDefault() && !f.HasOptionalKeyword():
			value = item(m.Get(f))
		}
		all[string(m.Descriptor().Fields().Get(i).Name())] = value
	}
	return all
}

func parseDynamic(d protoreflect.MessageDescriptor, record []byte) (m *dynamicpb.Message, err error) {
	defer protobuf.FailOnPanic(&err)
	m = dynamicpb.NewMessage(d)
	return m, proto.Unmarshal(record, m)
}

func TestProtobufIsReadAsTheLibraryReadsIt(t *testing.T) {
	dice := rand.New(rand.NewPCG(testrun.Seed(t), 0))
	hasNoPlainSchema := func(text string) bool { return strings.Contains(text, "import") || strings.Contains(text, "group") }
	for _, text := range slices.DeleteFunc(slices.Clone(samples.Protobuf), hasNoPlainSchema) {
		parsed, err := protobuf.Parse(text, nil)
		if err != nil {
			t.Fatal(err)
		}
		file := &protoFile{schema: protoread.Compile(parsed), weigh: func(*connect.Schema) {}}
		root, err := file.message(nil, protoOptions{flat: true, intEnums: true})
		if err != nil {
			t.Fatal(err)
		}
		for range testrun.Size(1000, 5000) {
			descriptor := parsed.File().Messages().Get(0)
			record := samples.Damage(dice, samples.ProtobufRecord(dice, descriptor))
			got, _, err := root.value.convert(len(record), record)
			want, refusal := parseDynamic(descriptor, record)
			if (err == nil) != (refusal == nil) || err == nil && fmt.Sprint(goValue(got)) != fmt.Sprint(goFields(want)) {
				t.Fatalf("%q is\n%v, %v; the library has\n%v, %v", record, goValue(got), err, want, refusal)
			}
		}
	}
}

func TestAnAvroIntOfMoreThan32BitsIsRefused(t *testing.T) {
	d, err := withSchema(t, Avro, `"int"`, nil).Decode("t", nil, []byte(firstID+"\x82\x80\x80\x80\x20"))
	if err == nil || !strings.Contains(err.Error(), "4294967297 is too large for an int") {
		t.Errorf("it is %v, %v", d.Value, err)
	}
}
