package convert

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/system/work"
)

func numbered(n int, format string) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format, i+1)
	}
	return b.String()
}

// withSchema returns a converter of a class. If that uses a registry, every id has this schema there.
func withSchema(t testing.TB, class connect.ConverterClass, schema string, props map[string]string) connect.Converter {
	t.Helper()
	if kind := map[string]string{Avro.Class: "AVRO", Protobuf.Class: "PROTOBUF", JSONSchema.Class: "JSON"}[class.Class]; kind != "" {
		registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			json.NewEncoder(w).Encode(map[string]any{"id": 1, "subject": "s", "version": 1, "schemaType": kind, "schema": schema})
		}))
		t.Cleanup(registry.Close)
		props = map[string]string{"schema.registry.url": registry.URL}
	}
	config, err := class.Config.Parse(props)
	if err != nil {
		t.Fatal(err)
	}
	c, err := class.New(config, connect.ForValue)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

const firstID = "\x00\x00\x00\x00\x01"

func list(item string, n int) string { return "[" + strings.Repeat(item+",", n) + item + "]" }

func avroList(item string, n int) string {
	return firstID + string(binary.AppendVarint(nil, int64(n))) + strings.Repeat(item, n) + "\x00"
}

func enveloped(items, payload string) string {
	return `{"schema":{"type":"array","items":` + items + `},"payload":` + payload + `}`
}

// Each converter has its costliest ordinary record here.
func TestConvertersGrowLinearly(t *testing.T) {
	type input struct {
		schema string
		record func(n int) string
	}
	text := input{record: func(n int) string { return strings.Repeat("ä\u20ac", n) }}
	number := func(size int) input { return input{record: func(int) string { return strings.Repeat("\x01", size) }} }
	inputs := map[string]input{
		JSON.Class: {"", func(n int) string {
			return enveloped(`{"type":"map","keys":{"type":"string"},"values":{"type":"double"}}`, "[{"+numbered(n, `"k%d":1.5,`)+`"k":1}]`)
		}},
		String.Class: text, ByteArray.Class: text,
		Simple.Class:  {"", func(n int) string { return list(`{"a":[1,2.5]}`, n) }},
		Boolean.Class: number(1), Short.Class: number(2), Integer.Class: number(4), Long.Class: number(8),
		Float.Class: number(4), Double.Class: number(8),
		Avro.Class: {`{"type":"array","items":{"type":"map","values":["null","int","string"]}}`,
			func(n int) string { return avroList("\x02\x02k\x02\x02\x00", n) }},
		Protobuf.Class: {`syntax = "proto3"; message O { repeated I a = 1; } message I { string b = 1; map<int32, int32> c = 2; }`,
			func(n int) string { return firstID + "\x00" + strings.Repeat("\x0a\x02\x12\x00", n) }},
		JSONSchema.Class: {`{"type":"array","items":{"oneOf":[{"type":"string"},{"properties":{"a":{"type":"number"}}}]}}`,
			func(n int) string { return firstID + list(`{"a":1.5}`, n) }},
	}
	writer := withSchema(t, JSON, "", nil)
	for _, class := range All {
		in, has := inputs[class.Class]
		if !has {
			t.Errorf("the table lacks the converter %s", class.Class)
			continue
		}
		c := withSchema(t, class, in.schema, nil)
		if _, err := c.Decode("t", nil, []byte(in.record(1))); err != nil { // asks the registry
			t.Fatal(class.Class, err)
		}
		testrun.Linear(t, class.Class, 100, func(n int) func() {
			record := []byte(in.record(n))
			return func() {
				d, err := c.Decode("t", nil, record)
				if _, writing := writer.Encode(nil, "t", nil, d); err != nil || writing != nil {
					t.Error(class.Class, err, writing)
				}
			}
		})
	}
}

func TestARecordThatGrowsIsAnErrorAndTheNextOneIsNot(t *testing.T) {
	pools := work.Process()
	pools.Records = work.NewPool(1<<20, nil)
	defer work.SetProcess(pools)()
	long := strings.Repeat("a", 100_000)
	envelopes := func(items, item string) func(int) string {
		return func(n int) string { return enveloped(items, list(item, n)) }
	}
	emptyMessages := func(n int) string { return firstID + "\x00" + strings.Repeat("\x0a\x00", n) }
	for name, c := range map[string]struct {
		class  connect.ConverterClass
		schema string
		record func(n int) string
		many   int
	}{
		"a long name": {JSON, "", envelopes(`{"type":"struct","fields":[{"field":"`+long+`","type":"int8","optional":true}]}`, "{}"), 1000},
		"a default":   {JSON, "", envelopes(`{"type":"string","default":"`+long+`"}`, "null"), 1000},
		"many values": {JSON, "", envelopes(`{"type":"double"}`, "0.5"), 600_000},
		"no schema":   {JSON, "", func(n int) string { return `{"schema":null,"payload":` + list("0.5", n) + "}" }, 600_000},
		"a header":    {Simple, "", func(n int) string { return list("0.5", n) }, 300_000},
		"Avro's symbols": {Avro, `{"type":"array","items":{"type":"enum","name":"E","symbols":["` + long + `"]}}`,
			func(n int) string { return avroList("\x00", n) }, 1000},
		"Avro's names": {Avro, `{"type":"array","items":{"type":"record","name":"R","fields":[{"name":"` + long + `","type":"int"}]}}`,
			func(n int) string { return avroList("\x00", n) }, 1000},
		"Protobuf's messages": {Protobuf, `syntax = "proto3"; message O { repeated I a = 1; } message I {}`, emptyMessages, 1_000_000},
		"Protobuf's names": {Protobuf, `syntax = "proto3"; message O { repeated I a = 1; } message I { int32 ` + long + ` = 1; }`,
			emptyMessages, 1000},
		"a default of JSON Schema": {JSONSchema, `{"type":"array","items":{"properties":{"a":{"type":"string","default":"` + long + `"}}}}`,
			func(n int) string { return firstID + list("{}", n) }, 1000},
	} {
		converter := withSchema(t, c.class, c.schema, nil)
		_, err := converter.Decode("t", nil, []byte(c.record(c.many)))
		if _, exhausted := errors.AsType[*work.Exhausted](err); !exhausted {
			t.Errorf("%s: %.200v", name, err)
		}
		if _, err := converter.Decode("t", nil, []byte(c.record(2))); err != nil || pools.Records.Used() != 0 {
			t.Errorf("%s, the next record: %.200v; %d bytes are not returned", name, err, pools.Records.Used())
		}
	}
}

func TestASchemaThatDoublesAtEachLevelIsRefused(t *testing.T) {
	testrun.NeedsWhole(t)
	testrun.Sequential(t)
	pools := work.Process()
	pools.Records = work.NewPool(1<<20, nil)
	defer work.SetProcess(pools)()
	name := strings.Repeat("a", 20_000)
	avro, proto, definitions := `{"type":"record","name":"L0","fields":[{"name":"`+name+`","type":"int"}]}`, "", ""
	for i := range 30 {
		avro = fmt.Sprintf(`{"type":"record","name":"L%d","fields":[{"name":"a","type":%s},{"name":"b","type":"L%d"}]}`, i+1, avro, i)
		proto += fmt.Sprintf("message L%d { L%d a = 1; L%[2]d b = 2; }", i, i+1)
		definitions += fmt.Sprintf(`"L%d":{"properties":{"a":{"$ref":"#/definitions/L%d"},"b":{"$ref":"#/definitions/L%[2]d"}}},`, i, i+1)
	}
	for schema, class := range map[string]connect.ConverterClass{
		avro: Avro,
		`syntax = "proto3";` + proto + "message L30 { int32 " + name + " = 1; }":                                        Protobuf,
		`{"$ref":"#/definitions/L0","definitions":{` + definitions + `"L30":{"type":"string","title":"` + name + `"}}}`: JSONSchema,
	} {
		_, err := withSchema(t, class, schema, nil).Decode("t", nil, []byte(firstID+"\x00"))
		if _, exhausted := errors.AsType[*work.Exhausted](err); !exhausted {
			t.Errorf("%s: %.200v", class.Class, err)
		}
	}
}

func TestTheCachedSchemasOfAllConvertersAreBoundedInBytes(t *testing.T) {
	largeSchemas = schemaCache{}
	const each = 1 << 20
	for i := range cacheBytes / each / 2 {
		record := fmt.Sprintf(`{"schema":{"type":"int8","doc":"%s","version":%d},"payload":1}`, strings.Repeat("a", each), i)
		if _, err := withSchema(t, JSON, "", nil).Decode("t", nil, []byte(record)); err != nil {
			t.Fatal(err)
		}
	}
	if len(largeSchemas.known) != 1 {
		t.Errorf("%d schemas are cached", len(largeSchemas.known))
	}
}

func TestTheSchemasOfARegistryAreBoundedInBytes(t *testing.T) {
	testrun.NeedsWhole(t)
	testrun.Sequential(t)
	const levels, each = 25, 300_000 // each level has its own text
	name := strings.Repeat("a", each)
	proto := `syntax = "proto3";`
	for i := range levels {
		proto += fmt.Sprintf("message L%d { L%d a = 1; }", i, i+1)
	}
	nested := func(s string) string {
		return strings.Repeat(`{"type":"array","items":`, levels) + s + strings.Repeat("}", levels)
	}
	a := withSchema(t, Avro, nested(`{"type":"int","connect.doc":"`+name+`"}`), nil)
	j := withSchema(t, JSONSchema, nested(`{"type":"string","title":"`+name+`"}`), nil)
	p := withSchema(t, Protobuf, proto+fmt.Sprintf("message L%d { int32 %s = 1; }", levels, name), nil)
	for c, body := range map[connect.Converter]string{a: "\x00", j: "[]", p: "\x00"} {
		for id := range byte(cacheBytes/levels/each + 1) {
			if _, err := c.Decode("t", nil, append([]byte{0, 0, 0, 0, id + 1}, body...)); err != nil {
				t.Fatalf("%.200v", err)
			}
		}
	}
	if keepsFirst(a.(avroConverter).schemas) || keepsFirst(j.(*schemaConverter).schemas) || keepsFirst(p.(*protoConverter).schemas) {
		t.Error("all schemas are kept")
	}
}

func keepsFirst[T any](r *registered[T]) bool {
	_, err := r.known.Get(schemaID{number: 1, topic: "t"}, func() (none T, _ error) { return none, errors.New("forgotten") })
	return err == nil
}
