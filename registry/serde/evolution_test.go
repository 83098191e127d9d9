package serde

import (
	"encoding/json"
	"fmt"
	"math/big"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/schema/jsonschema"
	"github.com/millrace-io/millrace/internal/schema/protobuf"
	"github.com/millrace-io/millrace/internal/system/work"
)

// protobufRanges has the least and the greatest value of each type.
var protobufRanges = map[string][2]string{
	"bool": {"0", "1"}, "E": {"-2147483648", "2147483647"},
	"int32": {"-2147483648", "2147483647"}, "sint32": {"-2147483648", "2147483647"}, "sfixed32": {"-2147483648", "2147483647"},
	"int64": {"-9223372036854775808", "9223372036854775807"}, "sint64": {"-9223372036854775808", "9223372036854775807"},
	"sfixed64": {"-9223372036854775808", "9223372036854775807"}, "uint32": {"0", "4294967295"}, "fixed32": {"0", "4294967295"},
	"uint64": {"0", "18446744073709551615"}, "fixed64": {"0", "18446744073709551615"},
}

func inRange(kind, number string) bool {
	parse := func(text string) *big.Int {
		n, _ := new(big.Int).SetString(text, 10)
		return n
	}
	bounds, isInteger := protobufRanges[kind]
	return !isInteger || parse(bounds[0]).Cmp(parse(number)) <= 0 && parse(number).Cmp(parse(bounds[1])) <= 0
}

// valuesOf returns the values of the field v of the field inner.
func valuesOf(m protoreflect.Message) (all []string) {
	inner := m.Get(m.Descriptor().Fields().ByName("inner")).Message()
	field := inner.Descriptor().Fields().ByName("v")
	text := strings.NewReplacer("true", "1", "false", "0").Replace
	if !field.IsList() {
		return []string{text(inner.Get(field).String())}
	}
	for i := range inner.Get(field).List().Len() {
		all = append(all, text(inner.Get(field).List().Get(i).String()))
	}
	return all
}

func TestWhatTheRegistryAcceptsOfProtobufIsReadExactlyOrRefusedByValue(t *testing.T) {
	dice := rand.New(rand.NewPCG(testrun.Seed(t), 0))
	families := [][]string{{"bool", "E", "int32", "int64", "uint32", "uint64"}, {"sint32", "sint64"}, {"fixed32", "sfixed32"},
		{"fixed64", "sfixed64"}, {"string"}}
	numbers := strings.Fields("1 2 -1 2147483647 2147483648 -2147483648 -2147483649 4294967296 9223372036854775807 9223372036854775808")
	version := func(family []string) (kind, label string, c *protobufCodec) {
		kind, label = family[dice.IntN(len(family))], []string{"", "optional", "repeated"}[dice.IntN(3)]
		parsed, err := protobuf.Parse(fmt.Sprintf(`syntax = "proto3"; message M { string name = 1; I inner = 2; }
			message I { %s %s v = 1; } enum E { ZERO = 0; }`, label, kind), nil)
		if err != nil {
			t.Fatal(err)
		}
		made, _ := newProtobuf(parsed)
		return kind, label, made.(*protobufCodec)
	}
	outcomes := make(map[bool]int)
	for range testrun.Size(400, 5000) {
		family := families[dice.IntN(2)*dice.IntN(len(families))]
		from, fromLabel, writer := version(family)
		to, toLabel, reader := version(family)
		if len(reader.schema.Differences(writer.schema, false)) > 0 {
			continue
		}
		var values, texts []string
		fits, count := true, 1
		if fromLabel == "repeated" {
			count += dice.IntN(2)
		}
		for len(values) < count {
			if n := numbers[dice.IntN(len(numbers))]; inRange(from, n) {
				values, fits = append(values, n), fits && inRange(to, n) && (count == 1 || toLabel == "repeated")
				texts = append(texts, map[bool]string{false: n, true: `"` + n + `"`}[from == "string"])
			}
		}
		text := strings.Join(texts, ",")
		if from == "bool" {
			text = strings.ReplaceAll(text, "1", "true")
		}
		if fromLabel == "repeated" {
			text = "[" + text + "]"
		}
		record, _, err := writer.fromJSON(new(work.Account), nil, []byte(`{"name":"x","inner":{"v":`+text+`}}`))
		if err != nil {
			t.Fatal(err)
		}
		got := dynamicpb.NewMessage(reader.written)
		if err := reader.decode(writer, nil, record, got); (err == nil) != fits || fits && !reflect.DeepEqual(valuesOf(got), values) {
			t.Fatalf("%s of %s %s is read by %s %s as %v, %v", text, fromLabel, from, toLabel, to, valuesOf(got), err)
		}
		outcomes[fits]++
	}
	if outcomes[true] < 50 || outcomes[false] < 20 {
		t.Errorf("the values that fit, and that do not: %v", outcomes)
	}
}

// JSON is not converted, so a value that the writer's schema allows must pass the reader's check, and stay as it is.
func TestWhatTheRegistryAcceptsOfJSONSchemaIsReadExactly(t *testing.T) {
	dice := rand.New(rand.NewPCG(testrun.Seed(t), 0))
	pick := func(all ...string) string { return all[dice.IntN(len(all))] }
	property := func() string {
		return pick(`{"type":"integer"}`, `{"type":"number"}`, `{"type":"integer","maximum":5}`, `{"type":"number","minimum":0}`,
			`{"type":"string"}`, `{"type":"string","maxLength":1}`, `{"type":["null","number"]}`, `{"enum":["a",1]}`, `{}`,
			`{"type":"array","items":{"type":"integer"}}`, `{"type":"array","items":{"type":"number"}}`,
			`{"anyOf":[{"type":"string"},{"type":"integer"}]}`)
	}
	version := func(a, b string) *jsonCodec {
		parsed, err := jsonschema.Parse(fmt.Sprintf(`{"type":"object","properties":{"a":%s%s},"required":[%s],"additionalProperties":%s}`,
			a, pick("", `,"b":`+b), pick("", `"a"`), pick("true", "false")), nil)
		if err != nil {
			t.Fatal(err)
		}
		return &jsonCodec{schema: parsed}
	}
	value := func() string { return pick("1", "9007199254740993", "-0.5", `"a"`, `"ab"`, "null", "[1]", "[1.5]") }
	read := 0
	for range testrun.Size(500, 5000) {
		a, b := property(), property()
		writer, reader := version(a, b), version(pick(a, property()), pick(b, property()))
		if len(reader.schema.Differences(writer.schema, false)) > 0 {
			continue
		}
		for range 20 {
			record := pick(`{"a":`+value()+pick("", `,"b":`+value())+`}`, "{}")
			if writer.check([]byte(record)) != nil {
				continue
			}
			var got map[string]json.RawMessage
			err := reader.decode(writer, nil, []byte(record), &got)
			if again, _ := json.Marshal(got); err != nil || string(again) != record {
				t.Fatalf("%s of %s is read by %s as %s, %v", record, writer.schema.Canonical(), reader.schema.Canonical(), again, err)
			}
			read++
		}
	}
	if read < 300 {
		t.Errorf("only %d records were read", read)
	}
}

func TestDecodeRefusesAMalformedMapEntryOfADynamicMessage(t *testing.T) {
	parsed, err := protobuf.Parse(`syntax = "proto3"; message M { map<string, int32> a = 1; }`, nil)
	if err != nil {
		t.Fatal(err)
	}
	made, _ := newProtobuf(parsed)
	c := made.(*protobufCodec)
	if err := c.decode(c, nil, []byte("\x0a\x05\x0a\x01k\x08\x01"), dynamicpb.NewMessage(c.written)); err == nil {
		t.Error("the entry with a second key of another wire type was accepted")
	}
}
