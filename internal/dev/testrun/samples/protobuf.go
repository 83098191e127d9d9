package samples

import (
	"math"
	"math/rand/v2"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

const scalars = `double a_double = 1; float a_float = 2; int32 c = 3; int64 d = 4; uint32 e = 5; uint64 f = 6; sint32 g = 7; sint64 h = 8;
	fixed32 i = 9; fixed64 j = 10; sfixed32 k = 11; sfixed64 l = 12; bool m = 13; string n = 14; bytes o = 15; E p = 16;`

// Protobuf has schemas with every kind of field. The first message of each is that of the records.
var Protobuf = []string{
	`syntax = "proto3"; package p; message M {` + scalars + `optional int32 q = 400; optional string r = 17 [json_name = "é"]; I s = 18;
		repeated I t = 19; repeated sint32 u = 20; repeated double v = 21; repeated string w = 22; repeated E x = 23; repeated fixed32 y = 24;
		oneof choice { string one = 30; I two = 31; bool three = 32; } map<string, I> by_text = 40; map<sint64, E> by_long = 41;
		map<uint64, string> by_unsigned = 42; map<bool, bytes> by_truth = 43; }
	message I { int32 a = 1; string b = 2; repeated int64 c = 3; }
	enum E { option allow_alias = true; ZERO = 0; ONE = 1; UNO = 1; LESS = -1; }`,

	`syntax = "proto3"; import "google/protobuf/timestamp.proto"; import "google/protobuf/wrappers.proto"; import "google/protobuf/any.proto";
	import "google/protobuf/duration.proto"; import "google/protobuf/struct.proto"; import "google/protobuf/empty.proto";
	import "google/protobuf/field_mask.proto"; import "google/type/date.proto"; import "google/type/timeofday.proto";
	import "confluent/type/decimal.proto";
	message M { google.protobuf.Timestamp at = 1; repeated google.protobuf.Timestamp times = 2; google.protobuf.Int64Value a = 3;
		google.protobuf.StringValue b = 4; google.protobuf.FloatValue c = 5; google.protobuf.BytesValue d = 6; google.protobuf.Duration e = 7;
		google.protobuf.Struct f = 8; google.protobuf.Value g = 9; google.protobuf.NullValue h = 10; google.protobuf.Empty i = 11;
		google.protobuf.Any j = 12; google.protobuf.FieldMask k = 13; google.type.Date l = 14; google.type.TimeOfDay m = 15;
		confluent.type.Decimal n = 16; map<int32, google.protobuf.Timestamp> o = 17; }`,

	`syntax = "proto2"; message M { optional int32 a = 1 [default = -7]; optional string b = 2 [default = "x\"y"]; optional E c = 3;
		optional bytes d = 4 [default = "\001"]; optional float e = 5 [default = 0.1]; optional uint64 f = 6 [default = 18446744073709551615];
		optional bool g = 7 [default = true]; optional R h = 8; map<int32, R> i = 9; map<string, E> j = 10; repeated int32 k = 11 [packed = true];
		oneof choice { R l = 12; E m = 13; } }
	message R { required int32 a = 1; optional string b = 2; } enum E { FIVE = 5; SIX = 6; }`,

	`syntax = "proto2"; message M { optional M a = 1; optional group G = 2 { optional int32 b = 1; } repeated group H = 3 { optional M c = 1; }
		optional X d = 4; map<string, M> e = 5; }
	message X { optional int32 a = 1; extensions 2 to 3; } extend X { optional string b = 2; repeated int32 c = 3; }`,

	`edition = "2023"; message M {` + scalars + `int32 q = 17 [features.field_presence = IMPLICIT]; int32 r = 18 [default = 3]; }
	enum E { ZERO = 0; ONE = 1; }`,
}

// ProtobufRecord returns a random message, whose fields come in any order and more than once. A few are unknown, or have a wrong wire type.
func ProtobufRecord(rng *rand.Rand, m protoreflect.MessageDescriptor) []byte {
	return message(rng, m, 4)
}

func message(rng *rand.Rand, m protoreflect.MessageDescriptor, depth int) (b []byte) {
	fields := m.Fields()
	if m.FullName() == "google.protobuf.Any" && rng.IntN(2) == 0 {
		return []byte("\x0a\x03x/M\x12\x02\x1a\x00")
	}
	for i := rng.IntN(min(fields.Len()+3, 12)); i > 0 && depth > 0 && fields.Len() > 0; i-- {
		f := fields.Get(rng.IntN(fields.Len()))
		number := f.Number()
		if rng.IntN(20) == 0 {
			number = protowire.Number(1 + rng.IntN(4))
		}
		wire, content := value(rng, f, depth)
		if f.IsList() && wire != protowire.BytesType && f.Message() == nil && rng.IntN(2) == 0 {
			wire, content = protowire.BytesType, nil
			for range rng.IntN(4) {
				_, item := value(rng, f, depth)
				content = append(content, item...)
			}
		}
		switch b = protowire.AppendTag(b, number, wire); wire {
		case protowire.BytesType:
			b = protowire.AppendBytes(b, content)
		case protowire.StartGroupType:
			b = protowire.AppendTag(append(b, content...), number, protowire.EndGroupType)
		default:
			b = append(b, content...)
		}
	}
	return b
}

func value(rng *rand.Rand, f protoreflect.FieldDescriptor, depth int) (protowire.Type, []byte) {
	switch f.Kind() {
	case protoreflect.MessageKind:
		return protowire.BytesType, message(rng, f.Message(), depth-1)
	case protoreflect.GroupKind:
		return protowire.StartGroupType, message(rng, f.Message(), depth-1)
	case protoreflect.StringKind:
		return protowire.BytesType, text(rng)
	case protoreflect.BytesKind:
		return protowire.BytesType, randomBytes(rng, rng.IntN(5))
	case protoreflect.FloatKind:
		return protowire.Fixed32Type, protowire.AppendFixed32(nil, math.Float32bits(float32(float(rng))))
	case protoreflect.DoubleKind:
		return protowire.Fixed64Type, protowire.AppendFixed64(nil, math.Float64bits(float(rng)))
	case protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind:
		return protowire.Fixed32Type, protowire.AppendFixed32(nil, uint32(integer(rng)))
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return protowire.Fixed64Type, protowire.AppendFixed64(nil, uint64(integer(rng)))
	}
	n := []int64{0, 1, 5, 7000, 8_000_000, integer(rng)}[rng.IntN(6)]
	if f.ContainingMessage().FullName().Parent() == "google.type" {
		n = rng.Int64N(13)
	}
	return protowire.VarintType, protowire.AppendVarint(nil, uint64(n))
}
