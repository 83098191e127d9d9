package protobuf

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/millrace-io/millrace/registry/format"
)

func parse(t testing.TB, text string, references ...format.Source) *Schema {
	t.Helper()
	s, err := Parse(text, references)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return s
}

// Clients register no references for these files.
func TestKnownImports(t *testing.T) {
	for path := range known(nil) {
		parse(t, `syntax = "proto3"; import "`+path+`"; message M { string a = 1; }`)
	}
	parse(t, `syntax = "proto3"; import "google/type/money.proto"; import "confluent/type/variant.proto"; message M { google.type.Money price = 1; confluent.type.Variant more = 2; }`)
}

// Python's client sends the descriptor of the code that protoc has made, which has no names for JSON.
func TestDescriptorsOfGeneratedCode(t *testing.T) {
	field := func(name string, number int32) *descriptorpb.FieldDescriptorProto {
		return &descriptorpb.FieldDescriptorProto{Name: &name, Number: &number, Type: descriptorpb.FieldDescriptorProto_TYPE_STRING.Enum(), Label: descriptorpb.FieldDescriptorProto_LABEL_OPTIONAL.Enum()}
	}
	inner := &descriptorpb.DescriptorProto{Name: proto.String("In"), Field: []*descriptorpb.FieldDescriptorProto{field("x_y", 1), field("z", 2)}}
	b, err := proto.Marshal(&descriptorpb.FileDescriptorProto{Name: proto.String("dog.proto"), Syntax: proto.String("proto3"), MessageType: []*descriptorpb.DescriptorProto{
		{Name: proto.String("Dog"), Field: []*descriptorpb.FieldDescriptorProto{field("name", 1), field("of_kind", 2)}, NestedType: []*descriptorpb.DescriptorProto{inner}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	source := parse(t, `syntax = "proto3"; message Dog { string name = 1; string of_kind = 2; message In { string x_y = 1; string z = 2; } }`)
	if s := parse(t, base64.StdEncoding.EncodeToString(b)); s.Canonical() != source.Canonical() {
		t.Errorf("%s, want %s", s.Canonical(), source.Canonical())
	}
}

const everything = "\ufeff" + `// A file with one of each.
syntax = "proto3";
package shop.v1;
import "google/protobuf/timestamp.proto";
import "confluent/meta.proto";
option java_package = "com.example.shop";
/* the order */
message Order {
  option (confluent.message_meta).doc = "an order";
  reserved 20 to 29, 40;
  reserved "old";
  string item = 1 [json_name = "thing", (confluent.field_meta) = { tags: "PII" params: { key: "a" value: "b" } }];
  repeated int32 sizes = 2 [packed = false, deprecated = true];
  optional int64 price = 3;
  map<string, Address> addresses = 4;
  google.protobuf.Timestamp at = 5;
  oneof way { string post = 6; Way other = 7; }
  message Address { string street = 1; }
  enum Way { NONE = 0; AIR = 1 [deprecated = true]; }
}
service Orders { rpc Place (Order) returns (stream Order) { option deprecated = true; } }
`

const everythingCanonical = `syntax = "proto3";
package shop.v1;

import "google/protobuf/timestamp.proto";
import "confluent/meta.proto";

option java_package = "com.example.shop";

message Order {
  reserved 20 to 29;
  reserved 40;
  reserved "old";
  option (.confluent.message_meta) = { doc: "an order" };
  string item = 1 [json_name = "thing", (.confluent.field_meta) = { params: { key: "a" value: "b" } tags: "PII" }];
  repeated int32 sizes = 2 [packed = false, deprecated = true];
  optional int64 price = 3;
  map<string, .shop.v1.Order.Address> addresses = 4;
  .google.protobuf.Timestamp at = 5;
  oneof way {
    string post = 6;
    .shop.v1.Order.Way other = 7;
  }
  message Address {
    string street = 1;
  }
  enum Way {
    NONE = 0;
    AIR = 1 [deprecated = true];
  }
}

service Orders {
  rpc Place (.shop.v1.Order) returns (stream .shop.v1.Order) {
    option deprecated = true;
  }
}
`

func TestCanonical(t *testing.T) {
	s := parse(t, everything)
	if s.Canonical() != everythingCanonical {
		t.Errorf("canonical\n%s", s.Canonical())
	}
	if again := parse(t, s.Canonical()); again.Canonical() != s.Canonical() {
		t.Errorf("read again it is\n%s", again.Canonical())
	}
	if described := parse(t, s.Format("serialized")); described.Canonical() != s.Canonical() {
		t.Errorf("from its descriptor it is\n%s", described.Canonical())
	}
	old := `syntax = "proto2"; message M { required int32 a = 1 [default = 7]; optional string s = 2 [default = "x\"y"]; repeated group G = 3 { optional bool b = 1; } extensions 100 to max; } extend M { optional int32 e = 100; }`
	if s := parse(t, old); parse(t, s.Canonical()).Canonical() != s.Canonical() || !strings.Contains(s.Canonical(), `optional string s = 2 [default = "x\"y"];`) {
		t.Errorf("canonical\n%s", s.Canonical())
	}
	if a, b := parse(t, `syntax="proto3"; message M { int32 b = 2; int32 a = 1; }`), parse(t, `syntax="proto3"; message M { int32 a = 1; int32 b = 2; }`); a.Normal() != b.Normal() || a.Canonical() == b.Canonical() {
		t.Errorf("the normal texts are\n%s\n%s", a.Normal(), b.Normal())
	}
}

func TestErrorsNameTheLine(t *testing.T) {
	for text, want := range map[string]string{
		"syntax = \"proto3\";\r\nmessage M {\r\n  string a = 1\r\n}":                "line 4: ",
		"syntax = \"proto3\";\nmessage M {\n  Missing a = 1;\n}":                    "line 3: ",
		"syntax = \"proto3\";\nimport \"other.proto\";":                             "other.proto",
		"syntax = \"proto3\"; message M " + strings.Repeat("{ message M ", 100_000): "nested more than",
	} {
		if _, err := Parse(text, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.80s: error %v, want %s", text, err, want)
		}
	}
}

func TestReferences(t *testing.T) {
	other := format.Source{Name: "other.proto", Text: `syntax = "proto3"; package o; message Other { string s = 1; }`}
	s := parse(t, `syntax = "proto3"; import "other.proto"; message M { o.Other o = 1; }`, other)
	if !strings.Contains(s.Canonical(), ".o.Other o = 1;") {
		t.Error(s.Canonical())
	}
}

func TestDifferences(t *testing.T) {
	m := func(fields string) string { return `syntax = "proto3"; package p; message M { ` + fields + ` }` }
	for _, c := range []struct{ writer, reader, kind string }{
		{m(`string a = 1;`), m(`string b = 1; int32 c = 2;`), ""},
		{m(`string a = 1; int32 c = 2;`), m(`bytes a = 1;`), ""},
		{m(`int32 a = 1;`), m(`int64 a = 1;`), ""},
		{m(`int32 a = 1;`), m(`sint32 a = 1;`), "FIELD_SCALAR_KIND_CHANGED"},
		{m(`int32 a = 1;`), m(`N a = 1; message N {}`), "FIELD_KIND_CHANGED"},
		{m(`N a = 1; message N {}`), m(`O a = 1; message O {} message N {}`), "FIELD_NAMED_TYPE_CHANGED"},
		{m(`N a = 1; message N { int32 x = 1; }`), m(`N a = 1; message N { string x = 1; }`), "FIELD_SCALAR_KIND_CHANGED"},
		{m(`N a = 1; message N { N n = 1; }`), m(`N a = 1; message N { N n = 1; }`), ""},
		{m(`map<string, int32> a = 1;`), m(`map<string, string> a = 1;`), "FIELD_SCALAR_KIND_CHANGED"},
		{m(`optional int32 a = 1;`), m(`repeated int32 a = 1;`), "FIELD_NUMERIC_LABEL_CHANGED"},
		{m(`oneof o { int32 a = 1; int32 b = 2; }`), m(`oneof o { int32 a = 1; }`), "ONEOF_FIELD_REMOVED"},
		{m(`oneof o { int32 a = 1; int32 b = 2; }`), m(`int32 c = 3;`), ""},
		{m(`int32 a = 1; int32 b = 2;`), m(`oneof o { int32 a = 1; int32 b = 2; }`), "MULTIPLE_FIELDS_MOVED_TO_ONEOF"},
		{m(`int32 a = 1; oneof o { int32 b = 2; }`), m(`oneof o { int32 a = 1; int32 b = 2; }`), "FIELD_MOVED_TO_EXISTING_ONEOF"},
		{m(`int32 a = 1;`), strings.Replace(m(`int32 a = 1;`), "package p", "package q", 1), "PACKAGE_CHANGED"},
		{m(`int32 a = 1;`) + ` message N {}`, m(`int32 a = 1;`), "MESSAGE_REMOVED"},
		{`syntax = "proto2"; message M { }`, `syntax = "proto2"; message M { required int32 a = 1; }`, "REQUIRED_FIELD_ADDED"},
	} {
		found := parse(t, c.reader).Differences(parse(t, c.writer), false)
		if c.kind == "" && len(found) > 0 || c.kind != "" && (len(found) == 0 || found[0].Kind != c.kind) {
			t.Errorf("writer %s\nreader %s\nfound %v, want %s", c.writer, c.reader, found, c.kind)
		}
	}
}

// A comparison takes steps that grow with the number of fields and messages, and ends with a context.
func TestLargeSchemasAreCompared(t *testing.T) {
	var one, fields, messages strings.Builder
	for i := range 5000 {
		fmt.Fprintf(&one, "int32 o%d = %d;", i, 5001+i)
		fmt.Fprintf(&fields, "M%d f%d = %d;", i, i, i+1)
		fmt.Fprintf(&messages, "message M%d { int32 a = 1; }", i)
	}
	writer := parse(t, `syntax = "proto3"; message M { `+messages.String()+fields.String()+` oneof o { `+one.String()+` } }`)
	reader := parse(t, `syntax = "proto3"; message M { `+messages.String()+fields.String()+` }`)
	if found := reader.Differences(writer, false); len(found) > 0 {
		t.Errorf("found %.200v", found)
	}
	if found := writer.Differences(reader, false); len(found) > 0 {
		t.Errorf("found %.200v", found)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := reader.Compare(ctx, writer, false); !errors.Is(err, context.Canceled) {
		t.Errorf("after the client has left: %v", err)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(everything)
	f.Add(javaMap)
	for _, c := range javaSchemas {
		f.Add(`syntax = "proto3"; ` + c.text)
	}
	f.Add(`syntax = "proto2"; message M { optional group G = 3 { optional bytes b = 1 [default = "\x01\"" ]; } }`)
	f.Add("ChRkZWZhdWx0LnByb3RvIgMKAU0=")
	f.Fuzz(func(t *testing.T, text string) {
		s, err := Parse(text, nil)
		if err != nil {
			return
		}
		for _, text := range []string{s.Canonical(), s.Normal()} {
			again, err := Parse(text, nil)
			if err != nil {
				t.Fatalf("%s is not read again: %v", text, err)
			}
			if len(again.Differences(s, false)) > 0 {
				t.Fatalf("%s means something else", text)
			}
		}
	})
}
