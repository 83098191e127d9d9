package validate

import (
	"encoding/binary"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/registry/format"
)

var ample = Limits{Bytes: 16 << 20, Steps: 1 << 24}

func compiled(t testing.TB, language format.Type, text string, references ...format.Source) *Schema {
	t.Helper()
	s, err := Compile(language, text, references)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return s
}

// verdict returns what the producer is told, or "" for a valid record.
func verdict(s *Schema, payload string) string {
	found, err := new(Validator).Validate(s, Value{Payload: []byte(payload)}, ample)
	switch {
	case err != nil:
		return err.Error()
	case found != nil:
		return found.ForProducer()
	}
	return ""
}

func expect(t *testing.T, s *Schema, cases [][2]string) {
	t.Helper()
	for _, c := range cases {
		if got := verdict(s, c[0]); got != c[1] {
			t.Errorf("%q: got %q, want %q", c[0], got, c[1])
		}
	}
}

const avroOrder = `{"type":"record","name":"Order","fields":[
	{"name":"count","type":"int"},
	{"name":"paid","type":"boolean"},
	{"name":"state","type":{"type":"enum","name":"State","symbols":["A","B"]}},
	{"name":"items","type":{"type":"array","items":{"type":"record","name":"Item","fields":[{"name":"sku","type":"string"}]}}},
	{"name":"notes","type":{"type":"map","values":{"type":"int","logicalType":"time-millis"}}},
	{"name":"next","type":["null","Order",{"type":"string","logicalType":"uuid"},"double"]}]}`

var avroCases = [][2]string{
	{"\x02\x01\x02\x04\x02a\x02b\x00\x02\x02k\x02\x00\x00", ""},
	{"\x02\x01\x02\x03\x08\x02a\x02b\x00\x00\x00", ""}, // a block with its size
	{"\x02\x01\x02\x00\x00\x04\x48123e4567-e89b-12d3-a456-426614174000", ""},
	{"", "field count: the record ends too early"},
	{"\x80\x80\x80\x80\x10\x01\x02\x00\x00\x00", "field count: the number is too large for an int"},
	{"\x02\x07\x02\x00\x00\x00", "field paid: a boolean is neither 0 nor 1"},
	{"\x02\x01\x04\x00\x00\x00", "field state: the enum has no such symbol"},
	{"\x02\x01\x02\x04\x02a\x02\xff\x00\x00\x00", "field items[1].sku: the string is not valid UTF-8"},
	{"\x02\x01\x02\x00\x02\x0csecret\x01\x00\x00", "field notes.*: the time is not within a day"},
	{"\x02\x01\x02\x00\x00\x08", "field next: the union has no such branch"},
	{"\x02\x01\x02\x00\x00\x04\x02x", "field next: the string is not a UUID"},
	{"\x02\x01\x02\x00\x00\x06\x00\x00", "field next: the record ends too early"},
	{"\x02\x01\x02\x00\x00\x02\x02\x01", "field next.state: the record ends too early"},
	{"\x02\x01\x02\x00\x00\x00ab", "2 bytes follow the record"},
}

func TestAvro(t *testing.T) {
	expect(t, compiled(t, format.Avro, avroOrder), avroCases)
	for _, bytes := range []string{`"bytes"`, `{"type":"bytes","logicalType":"decimal","precision":9}`} {
		expect(t, compiled(t, format.Avro, bytes), [][2]string{{"without a length", ""}, {"", ""}})
	}
	ofDatabase := `{"type":"int","logicalType":"time-millis","connect.name":"org.apache.kafka.connect.data.Time"}`
	expect(t, compiled(t, format.Avro, ofDatabase), [][2]string{{string(binary.AppendVarint(nil, 86_400_000)), ""}})
}

const protobufOrder = `syntax = "proto3";
	import "legacy.proto";
	message Order {
		int64 id = 1; string name = 2; repeated fixed32 codes = 3; repeated Item items = 4; map<string, Item> extras = 5; Legacy legacy = 6;
		oneof kind { string label = 7; Order next = 8; }
		message Item { string sku = 1; }
		message Note { repeated double values = 1; }
	}`

var protobufLegacy = format.Source{Name: "legacy.proto", Text: `syntax = "proto2";
	message Legacy { required int32 a = 1; required int32 b = 2; optional string text = 3; }`}

var protobufCases = [][2]string{
	{"\x00", ""},
	{"\x00\x08\x01\x12\x01a\x1a\x04abcd\x22\x03\x0a\x01a\x2a\x08\x0a\x01k\x12\x03\x0a\x01a", ""},
	{"\x00\x78\x01\x10\x01", ""},                     // an unknown field, and one of another wire type
	{"\x00\x32\x02\x08\x01\x32\x02\x10\x01", ""},     // the required fields are in two occurrences
	{"\x00\x32\x07\x08\x01\x10\x01\x1a\x01\xff", ""}, // proto2 has no rule for strings
	{"", "no message index follows the schema id"},
	{"\x02\x02", "the schema has no message at the record's message index"},
	{"\x00\x12\x05a", "it is not in Protobuf's wire format"},
	{"\x00\x12\x01\xff", "field name: the field Order.name contains invalid UTF-8"},
	{"\x00\x1a\x05abcde", "field codes[1]: the packed field Order.codes is cut short"},
	{"\x00\x22\x00\x22\x01\x0a", "field items[1]: it is not in Protobuf's wire format"},
	{"\x00\x2a\x0b\x0a\x06secret\x12\x01\x0a", "field extras.*: it is not in Protobuf's wire format"},
	{"\x00\x42\x04\x32\x02\x08\x01", "field next.legacy.b: it is required, but missing"},
	// The index [0 1] is Item if the map's entry is counted, and otherwise Note.
	{"\x04\x00\x02\x0a\x01a", ""},
	{"\x04\x00\x02\x0a\x08\xff\xff\xff\xff\xff\xff\xff\xff", ""},
	{"\x04\x00\x02\x0a\x01\xff", "field values[0]: the packed field Order.Note.values is cut short"},
}

func TestProtobuf(t *testing.T) {
	s := compiled(t, format.Protobuf, protobufOrder, protobufLegacy)
	expect(t, s, protobufCases)
	for index, valid := range map[string]bool{"": true, "\x00": true, "\x04\x00\x04": false} {
		found, _ := new(Validator).Validate(s, Value{Payload: []byte("\x0a\x01a"), InHeader: true, Index: []byte(index)}, ample)
		if (found == nil) != valid {
			t.Errorf("with the index %q in a header, the violation is %v", index, found)
		}
	}
	edition := `edition = "2023"; message M { string checked = 1; string free = 2 [features.utf8_validation = NONE]; }`
	expect(t, compiled(t, format.Protobuf, edition), [][2]string{
		{"\x00\x12\x01\xff", ""}, {"\x00\x0a\x01\xff", "field checked: the string is not valid UTF-8"},
	})
	closed := `syntax = "proto2"; message M { required E e = 1; enum E { A = 1; } }`
	expect(t, compiled(t, format.Protobuf, closed), [][2]string{{"\x00\x08\x01", ""}, {"\x00\x08\x02", "field e: it is required, but missing"}})
}

const jsonOrder = `{"type":"object","required":["cents"],"additionalProperties":false,"properties":{
	"cents":{"type":"integer","minimum":1,"maximum":9007199254740992},
	"rate":{"multipleOf":0.01},
	"code":{"pattern":"^[A-Z]+$","maxLength":3},
	"day":{"format":"date"},
	"items":{"items":{"$ref":"item.json"},"uniqueItems":true},
	"notes":{"additionalProperties":{"enum":["a",1,{"b":[2]}]}},
	"payer":{"oneOf":[{"type":"null"},
		{"type":"object","properties":{"kind":{"const":"card"}},"required":["last4"]},
		{"type":"object","properties":{"kind":{"const":"bank"}},"required":["iban"]}]}}}`

var jsonItem = format.Source{Name: "item.json", Text: `{"properties":{"sku":{"type":"string"}}}`}

var jsonCases = [][2]string{
	{` {"cents":1.0e2, "rate":0.07, "code":"\u0041B", "day":"2024-02-29", "notes":{"x":{"b":[2.0]},"y":"\u0061"}} `, ""},
	{`{"cents":0,"cents":1,"items":[{"sku":"\ud83d"},1,"1",[1]]}`, ""},
	{`{"cents":1`, "the JSON ends before it is complete"},
	{``, "the JSON ends before it is complete"},
	{`{"cents":NaN}`, "it is not valid JSON at byte 9"},
	{`{"cents":1}{}`, "it is not valid JSON at byte 11"},
	{"{\"code\":\"\xff\"}", "it is not JSON, because it is not valid UTF-8"},
	{`[]`, "it is not of the type object"},
	{`{}`, "field cents: it is required, but missing"},
	{`{"cents":1,"cents":0}`, "field cents: it is below the minimum of 1"},
	{`{"cents":1.5}`, "field cents: it is not of the type integer"},
	{`{"cents":9007199254740993}`, "field cents: it is above the maximum of 9007199254740992"},
	{`{"cents":1,"rate":0.075}`, "field rate: it is not a multiple of 0.01"},
	{`{"cents":1,"code":"ABCD"}`, "field code: it has more characters than the maximum of 3"},
	{`{"cents":1,"code":"ab"}`, "field code: it does not match the pattern ^[A-Z]+$"},
	{`{"cents":1,"day":"2023-02-29"}`, "field day: it is not in the format date"},
	{`{"cents":1,"items":[{},{"sku":1}]}`, "field items[1].sku: it is not of the type string"},
	{`{"cents":1,"items":[{"a":1,"b":2},0,{"b":2.0,"a":10e-1}]}`, "field items: its items are not unique"},
	{`{"cents":1,"notes":{"secret":"b"}}`, "field notes.*: it is none of the values of the enum"},
	{`{"cents":1,"payer":{"kind":"bank"}}`, "field payer.iban: it is required, but missing"},
	{`{"cents":1,"payer":7}`, "field payer: it has the type of no branch of an anyOf or oneOf"},
	{`{"cents":1,"cnets":1}`, `field "cnets": the schema does not allow it`},
}

func TestJSON(t *testing.T) {
	s := compiled(t, format.JSON, jsonOrder, jsonItem)
	expect(t, s, jsonCases)
	found, _ := new(Validator).Validate(s, Value{Payload: []byte(`{"secret":1}`)}, ample)
	if want := "field *: the schema does not allow it"; found.String() != want {
		t.Errorf("others than the producer are told %q, want %q", found, want)
	}
}

func TestARepeatedNameOfALargeObjectReplacesTheEarlierOne(t *testing.T) {
	var members strings.Builder
	for i := range 2 * fewMembers {
		fmt.Fprintf(&members, `"m%d":1,`, i)
	}
	s := compiled(t, format.JSON, fmt.Sprintf(`{"additionalProperties":{"type":"integer"},"maxProperties":%d}`, 2*fewMembers+1))
	expect(t, s, [][2]string{
		{`{"a":"",` + members.String() + `"a":1}`, ""}, {`{"a":1,` + members.String() + `"a":""}`, "field *: it is not of the type integer"},
	})
}

func TestPlainJSONPassesIfAnyVersionAcceptsIt(t *testing.T) {
	versions := []*Schema{compiled(t, format.JSON, `{"required":["new"]}`), compiled(t, format.JSON, `{"required":["old"]}`)}
	for text, want := range map[string]string{`{"new":1}`: "<nil>", `{"old":1}`: "<nil>", `{}`: "field new: it is required, but missing"} {
		if found, err := new(Validator).ValidateAny(versions, []byte(text), ample); fmt.Sprint(found) != want || err != nil {
			t.Errorf("%s: got %v, %v; want %s", text, found, err, want)
		}
	}
}

func TestDynamicReferencesNeedOneTarget(t *testing.T) {
	const draft = `"$schema":"https://json-schema.org/draft/2020-12/schema",`
	tree := `"$dynamicAnchor":"node","type":"array","items":{"$dynamicRef":"#node"}`
	expect(t, compiled(t, format.JSON, "{"+draft+tree+"}"), [][2]string{{`[[[]]]`, ""}, {`[[1]]`, "field [0][0]: it is not of the type array"}})
	extended := "{" + draft + `"$dynamicAnchor":"node","maxItems":1,"$ref":"tree.json"}`
	if _, err := Compile(format.JSON, extended, []format.Source{{Name: "tree.json", Text: "{" + draft + tree + "}"}}); !errors.Is(err, errDynamic) {
		t.Errorf("a schema that extends a tree gives %v", err)
	}
}

func TestNoReferenceLeadsOutside(t *testing.T) {
	for language, text := range map[format.Type]string{
		format.JSON:     `{"$ref":"testdata/other.json"}`,
		format.Protobuf: `syntax = "proto3"; import "testdata/other.proto"; message M {}`,
	} {
		if _, err := Compile(language, text, nil); err == nil || !strings.Contains(err.Error(), "testdata/other") {
			t.Errorf("%s: the error is %v", text, err)
		}
	}
}

func TestCostlyRecordsEndAtTheLimits(t *testing.T) {
	nested := func(depth int) string { return strings.Repeat("[", depth) + strings.Repeat("]", depth) }
	steps, memory := ErrSteps.Error(), ErrMemory.Error()
	var ids strings.Builder
	for i := range 2000 {
		fmt.Fprintf(&ids, "100000000000000000000%04d,", i)
	}
	for _, c := range []struct {
		language            format.Type
		schema, value, want string
	}{
		{format.Avro, `{"type":"array","items":"null"}`, string(binary.AppendVarint(nil, 4_000_000)) + "\x00", steps},
		{format.Avro, `{"type":"record","name":"R","fields":[{"name":"r","type":"R"}]}`, "", "nested more than 1000 deep"},
		{format.Protobuf, `syntax = "proto3"; message M { repeated int32 n = 1; }`, "\x00" + strings.Repeat("\x08\x01", 100_000), memory},
		{format.JSON, `{"oneOf":[{"items":{"$ref":"#"}},{"items":{"$ref":"#"},"minItems":1},{"items":{"$ref":"#"}}],"allOf":[{"not":{"not":` +
			`{"anyOf":[{"items":{"$ref":"#"}},true]}}}]}`, nested(60), steps},
		{format.JSON, `{"allOf":[{"$ref":"#"}]}`, "1", memory},
		{format.JSON, `true`, nested(1001), "nested more than 1000 levels"},
		{format.JSON, `true`, "[" + strings.Repeat("0,", 100_000) + "0]", memory},
		{format.JSON, `{"multipleOf":3}`, "1e999999999", steps},
		{format.JSON, `{"pattern":"(a?){500}b"}`, `"` + strings.Repeat("a", 5000) + `"`, steps},
		{format.JSON, `{"format":"regex"}`, `"` + strings.Repeat("a{1000}", 100) + `"`, steps},
		// These only look costly.
		{format.JSON, `{"format":"regex"}`, `"(?i:[a-z])"`, ""},
		{format.JSON, `{"pattern":"^.{1,1000}$"}`, `"` + strings.Repeat("a", 1000) + `"`, ""},
		{format.JSON, `{"uniqueItems":true}`, "[" + ids.String() + "0]", ""},
		{format.JSON, `{"minimum":0}`, "1e999999999", ""},
	} {
		v, got := new(Validator), ""
		found, err := v.Validate(compiled(t, c.language, c.schema), Value{Payload: []byte(c.value)}, Limits{Bytes: 1 << 20, Steps: 1 << 20})
		if err != nil {
			got = err.Error()
		} else if found != nil {
			got = found.String()
		}
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") || len(got) > 3*maxText {
			t.Errorf("%s: got %q, want %q", c.schema, got, c.want)
		}
	}
	expect(t, compiled(t, format.JSON, `{"not":{"$ref":"#"}}`), [][2]string{{"1", reasonTooDeep}})
}

func TestValidRecordsAllocateNothing(t *testing.T) {
	for _, c := range []struct {
		schema  *Schema
		payload string
	}{
		{compiled(t, format.Avro, avroOrder), avroCases[0][0]},
		{compiled(t, format.Protobuf, protobufOrder, protobufLegacy), protobufCases[1][0]},
		{compiled(t, format.JSON, `{"required":["a"],"properties":{"a":{"oneOf":[{"type":"null"},{"minimum":1.5}]}}}`), `{"a":2,"b":["\n"]}`},
	} {
		v, value := new(Validator), Value{Payload: []byte(c.payload)}
		if n := testing.AllocsPerRun(100, func() { v.Validate(c.schema, value, ample) }); n >= 1 {
			t.Errorf("%q takes %v allocations", c.payload, n)
		}
	}
}

func TestTheWeightCoversTheMemoryOfASchema(t *testing.T) {
	fields := func(count int, pattern, separator string) string {
		all := make([]string, count)
		for i := range all {
			all[i] = fmt.Sprintf(pattern, i+1)
		}
		return strings.Join(all, separator)
	}
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // also frees what pools hold
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	for _, count := range []int{1, 100} {
		for language, text := range map[format.Type]string{
			format.Avro:     `{"type":"record","name":"R","fields":[` + fields(count, `{"name":"f%d","type":["null","int"]}`, ",") + `]}`,
			format.Protobuf: `syntax = "proto3"; message M {` + fields(count, `int32 f%d = %[1]d;`, " ") + `}`,
			format.JSON:     `{"properties":{` + fields(count, `"f%d":{"type":"object","required":["a"]}`, ",") + `}}`,
		} {
			compiled(t, language, text) // the first use of a parser fills its tables
			var all [20]*Schema
			before := heap()
			for i := range all {
				all[i] = compiled(t, language, text)
			}
			if kept := (heap() - before) / int64(len(all)); kept > all[0].Weight() {
				t.Errorf("%s with %d fields keeps %d bytes, and weighs %d", language, count, kept, all[0].Weight())
			}
		}
	}
}
