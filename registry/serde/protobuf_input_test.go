package serde

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/samples"
	"github.com/millrace-io/millrace/internal/schema/protobuf"
	"github.com/millrace-io/millrace/internal/system/work"
)

// javaOnly are schemas that protoc refuses.
var javaOnly = []string{
	`syntax = "proto3"; package shop-db.public.2024_orders; message M { int32 a = 1; I b = 2; } message I { double c = 1; }`,
	`syntax = "proto3"; message M { A a = 1; B b = 2; enum A { UNKNOWN = 0; X = 1; } enum B { UNKNOWN = 0; X = 5; } }`,
	`syntax = "proto3"; message M { A a = 1; repeated A b = 2; } enum A { FIVE = 5; ONE = 1; UNO = 1; }`,
	`syntax = "proto3"; message M { string address1 = 1; string address_1 = 2; }`,
	`syntax = "proto3"; message M { repeated KEntry k = 1; message KEntry { option map_entry = true; string key = 1; int32 value = 2; } }`,
	`syntax = "proto3"; message M { int32 a = 1 [(confluent.field_meta) = { doc: "a" }, (unknown.option) = 1]; google.protobuf.Timestamp b = 2; }`,
}

func protobufCodecOf(t *testing.T, schema string) *protobufCodec {
	t.Helper()
	parsed, err := protobuf.Parse(schema, nil)
	if err != nil {
		t.Fatal(schema, err)
	}
	made, err := newProtobuf(parsed)
	if err != nil {
		t.Fatal(schema, err)
	}
	return made.(*protobufCodec)
}

func libraryRecord(t *testing.T, c *protobufCodec, text []byte) []byte {
	t.Helper()
	m := dynamicpb.NewMessage(c.written)
	if err := (protojson.UnmarshalOptions{Resolver: c.messages.Types}).Unmarshal(text, m); err != nil {
		t.Fatal(err)
	}
	record, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return record
}

func TestARecordWithoutARequiredFieldIsNotWritten(t *testing.T) {
	for _, schema := range []string{`syntax = "proto2"; message M { required int32 a = 1; }`,
		`edition = "2023"; message M { int32 a = 1 [features.field_presence = LEGACY_REQUIRED]; }`} {
		_, _, err := protobufCodecOf(t, schema).fromJSON(new(work.Account), nil, []byte("{}"))
		if err == nil || !strings.Contains(err.Error(), "required field M.a not set") {
			t.Errorf("%s: the error is %v", schema, err)
		}
	}
}

func TestWhatIsKnownOfASchemaChangesNoRecordAndNoError(t *testing.T) {
	dice := rand.New(rand.NewPCG(testrun.Seed(t), 0))
	usual := slices.Concat(samples.Protobuf, []string{
		`syntax = "proto3"; message M { double a = 3; repeated double b = 2 [packed = false]; map<string, double> c = 1; string d = 4; }`,
		`syntax = "proto3"; import "google/protobuf/struct.proto"; message M { google.protobuf.Struct a = 1; int64 b = 2; }`,
		`syntax = "proto2"; message M { optional int32 a = 1; extensions 2 to 3; } extend M { optional R r = 2; optional float f = 3; }
		message R { required int32 a = 1; }`,
		`edition = "2023"; message M { I a = 1 [features.message_encoding = DELIMITED];
			repeated int32 c = 3 [features.repeated_field_encoding = EXPANDED]; repeated int32 d = 4; } message I { string a = 1; }`})
	for i, schema := range slices.Concat(usual, javaOnly) {
		fast := protobufCodecOf(t, schema)
		convertible := i < len(usual) && !strings.Contains(schema, "FIVE") // the runtime refuses a map of an enum that has no zero
		if convertible && fast.input().descriptor(fast.written) == fast.written {
			t.Errorf("%s keeps the compiler's descriptors", schema)
		}
		slow := *fast
		slow.input = func() *protobufInput {
			return &protobufInput{types: fast.messages.Types, required: true, floatBits: 32}
		}
		written := 0
		for range 500 {
			decoder := fast.ownJSON
			if dice.IntN(2) == 0 {
				decoder = fast.javaJSON
			}
			text, err := fast.jsonBy(decoder(), new(work.Account), nil, samples.ProtobufRecord(dice, fast.written))
			if err != nil {
				text = []byte([]string{`{"a":1,"h":{}}`, `{"[r]":{}}`, `{"[f]":1234567.89}`, `{}`}[dice.IntN(4)])
			}
			text = samples.AlterJSON(dice, text)
			got, _, err := plain(fast).fromJSON(new(work.Account), nil, text)
			want, _, refusal := plain(&slow).fromJSON(new(work.Account), nil, text)
			if !bytes.Equal(got, want) || fmt.Sprint(err) != fmt.Sprint(refusal) {
				t.Fatalf("%s of %s is\n%q, %v; want\n%q, %v", text, schema, got, err, want, refusal)
			}
			if err != nil {
				continue
			}
			written++
			if want := libraryRecord(t, fast, text); !bytes.Equal(got, want) {
				t.Fatalf("%s of %s is\n%q; the library has\n%q", text, schema, got, want)
			}
		}
		if written < 20 {
			t.Errorf("only %d records of %s were written", written, schema)
		}
	}
}
