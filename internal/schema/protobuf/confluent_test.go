package protobuf

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/millrace-io/millrace/registry/format"
)

const smallint = `[(confluent.field_meta) = { params: [ { key: "connect.type", value: "int16" } ] }]`

// javaSchemas are schemas that protoc refuses and Confluent's Java library accepts, each with a part of its canonical text.
var javaSchemas = []struct{ name, text, want string }{
	{"an option without its import", `package shop; message V { int32 n = 1 ` + smallint + `; }`,
		`int32 n = 1 [(.confluent.field_meta) = { params: { key: "connect.type" value: "int16" } }];`},
	{"each kind of option without its import", `option (confluent.file_meta).doc = "f"; message V { option (confluent.message_meta).doc = "m"; }
		enum E { option (confluent.enum_meta).doc = "e"; A = 0 [(confluent.enum_value_meta).doc = "v"]; }`,
		`option (.confluent.file_meta) = { doc: "f" };`},
	{"a decimal", `import "confluent/type/decimal.proto"; message V { confluent.type.Decimal d = 1 ` + smallint + `; }`,
		`.confluent.type.Decimal d = 1 [(.confluent.field_meta)`},
	{"types without their imports", `message V { google.protobuf.Timestamp t = 1; .google.type.Date d = 2; }`,
		`.google.protobuf.Timestamp t = 1;`},
	{"an option beside a map entry", `message V { repeated MEntry m = 1; int32 n = 2 ` + smallint + `;
		message MEntry { option map_entry = true; string key = 1; string value = 2; } }`, `value: "int16"`},
	{"a package that hides confluent", `package io.confluent.demo; import "confluent/meta.proto";
		message V { confluent.type.Decimal d = 1 ` + smallint + `; }`, `.confluent.type.Decimal d = 1 [(.confluent.field_meta)`},
	{"a package that hides its own option", `package a.a; import "google/protobuf/descriptor.proto";
		extend google.protobuf.FieldOptions { string unit = 5000; } message V { int32 n = 1 [(a.a.unit) = "kg"]; }`, `[(.a.a.unit) = "kg"]`},
	{"unknown options", `message V { int32 n = 1 [(check.rules).int32.gt = -1, deprecated = true, (x) = { a: [1, 2.5e-3] b: "s" }, (y) = Z]; }`,
		`[deprecated = true, (check.rules).int32.gt = -1, (x) = { a : [ 1 , 2.5e-3 ] b : "s" }, (y) = Z];`},
	{"equal JSON names", `message V { string address_1 = 1; string address1 = 2; bool Deleted = 3; string __deleted = 4; }`,
		"  string address_1 = 1;\n  string address1 = 2;\n"},
	{"equal JSON names of values", `enum E { E_A = 0; A = 1; }`, "E_A = 0;\n  A = 1;"},
	{"enums with the same value", `message V { A a = 1; B b = 2; enum A { NONE = 0; } enum B { NONE = 0; a = 1; } }`,
		"enum B {\n    NONE = 0;\n    a = 1;"},
	{"an enum without zero, and with an alias", `message V { E e = 1; enum E { A = 1; B = 1; } }`, "A = 1;\n    B = 1;"},
	{"a hyphen in the package", `package shop-db.public.orders; // it's a-b
		message V { K k = 1; shop-db.public.orders.K l = 2 [json_name = "a-b"]; map<string, K> m = 3; } message K {}`,
		`.shop-db.public.orders.K l = 2 [json_name = "a-b"];`},
	{"digits in the package", `package 1st.public.2024_orders; message V { V v = 1 [(x) = 1e-5, (y) = 1e+30]; }`,
		`.1st.public.2024_orders.V v = 1 [(x) = 1e-05, (y) = 1e+30];`},
}

func TestSchemasOfConfluentsJavaLibrary(t *testing.T) {
	for _, c := range javaSchemas {
		t.Run(c.name, func(t *testing.T) {
			text := `syntax = "proto3"; ` + c.text
			s := parse(t, text)
			canonical := s.Canonical()
			if !strings.Contains(canonical, c.want) || strings.Count(canonical, "import ") != strings.Count(text, "import ") {
				t.Errorf("the canonical text lacks %s, or has other imports:\n%s", c.want, canonical)
			}
			if again := parse(t, canonical).Canonical(); again != canonical {
				t.Errorf("the canonical text\n%s\nbecomes\n%s", canonical, again)
			}
			if found := parse(t, s.Serialized()).Differences(s, false); len(found) > 0 {
				t.Errorf("the serialized form differs: %v", found)
			}
			parse(t, `syntax = "proto3"; package other; import "java.proto"; message M {}`, format.Source{Name: "java.proto", Text: text})
		})
	}
}

func TestSchemasThatJavaRefusesToo(t *testing.T) {
	for text, want := range map[string]string{
		`message a-b {}`:                                               "line 1: syntax error",
		`message V { int32 1st = 1; }`:                                 "line 1: ",
		"package a-b;\nmessage V { x }":                                "line 2: ",
		`enum E { A = 0; A = 1; }`:                                     "already defined",
		`message V { int32 n = 1 [(confluent.field_meta).size = 1]; }`: "size",
		`message V { int32 n = 1 [unknown = 1]; }`:                     "unknown",
		`message V { google.protobuf.Nothing n = 1; }`:                 "unknown type",
		`import "schema.proto";`:                                       "cycle",
	} {
		if _, err := Parse(`syntax = "proto3"; `+text, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want %s", text, err, want)
		}
	}
}

func TestAFileKeepsItsOwnMeaningOfABuiltinName(t *testing.T) {
	s := parse(t, `syntax = "proto3"; package p; message V { google.type.Date d = 1; } message google { message type { message Date {} } }`)
	if !strings.Contains(s.Canonical(), ".p.google.type.Date d") || s.File().Imports().Len() > 0 {
		t.Error(s.Canonical())
	}
}

func TestConflictingNamesKeepTheirValuesInJSON(t *testing.T) {
	shared := format.Source{Name: "a.proto", Text: `syntax = "proto3"; enum A { NONE = 0; ONE = 1; }`}
	s := parse(t, `syntax = "proto3"; import "a.proto"; enum B { NONE = 0; ONE = 2; }
		message V { string address_1 = 1; string address1 = 2; A a = 3; B b = 4; }`, shared)
	m := dynamicpb.NewMessage(s.File().Messages().Get(0))
	if err := protojson.Unmarshal([]byte(`{"address1":"second","address_1":"first","a":"ONE","b":"ONE"}`), m); err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"first", "second", "1", "2"} {
		if got := m.Get(m.Descriptor().Fields().Get(i)).String(); got != want {
			t.Errorf("field %d is %s, want %s", i+1, got, want)
		}
	}
}
