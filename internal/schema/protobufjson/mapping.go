package protobufjson

import (
	"encoding/base64"
	"math"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace-io/millrace/internal/schema/jsonout"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/schema/protoread"
)

// Own is Protobuf's JSON mapping, with the names that fields have in the schema.
func Own() Form { return mapping(protojson.MarshalOptions{UseProtoNames: true}) }

// Java is the mapping as Confluent's Java programs use it: with names in lowerCamelCase, and with the fields that have their default.
func Java() Form { return mapping(protojson.MarshalOptions{EmitDefaultValues: true}) }

// mapping returns the form that has the same bytes as package protojson with these options, apart from white space.
func mapping(options protojson.MarshalOptions) Form {
	return Form{
		Quote: jsonout.AppendString, MaxDepth: protoread.DefaultDepth, Scalar: scalar,
		Name: func(f *protoread.Field) string {
			if options.UseProtoNames {
				return f.Descriptor.TextName()
			}
			return f.Descriptor.JSONName()
		},
		Unset: func(f *protoread.Field) Unset {
			if options.EmitDefaultValues && !f.Presence {
				return Default
			}
			return Omitted
		},
		Special: func(m *protoread.Message, fields []Member) Special { return special(m, fields, options) },
	}
}

func scalar(f *protoread.Field) Value {
	switch f.Kind {
	case protoreflect.StringKind:
		checked := f.Descriptor.Syntax() == protoreflect.Proto3
		return func(w *Writer, v protoread.Value) {
			if !checked && !utf8.Valid(v.Bytes) {
				w.Fail(protoread.InvalidUTF8(f))
			}
			w.Quoted(v.Bytes, jsonout.AppendString)
		}
	case protoreflect.BytesKind:
		return InQuotes(func(w *Writer, v protoread.Value) { w.B = base64.StdEncoding.AppendEncode(w.B, v.Bytes) })
	case protoreflect.FloatKind:
		return func(w *Writer, v protoread.Value) { w.B = appendFloat(w.B, v.Float(), 32) }
	case protoreflect.DoubleKind:
		return func(w *Writer, v protoread.Value) { w.B = appendFloat(w.B, v.Float(), 64) }
	case protoreflect.Int64Kind, protoreflect.Sint64Kind, protoreflect.Sfixed64Kind, protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return InQuotes(Literal(f))
	case protoreflect.EnumKind:
		if f.Descriptor.Enum().FullName() == "google.protobuf.NullValue" {
			return func(w *Writer, _ protoread.Value) { w.Raw("null") }
		}
		return Enum(f, Literal(f))
	}
	return Literal(f)
}

// Enum returns the writer of an enum's symbols, given that of the numbers which have none.
func Enum(f *protoread.Field, unknown Value) Value {
	return func(w *Writer, v protoread.Value) {
		if symbol, known := f.Symbol(v); known {
			w.B = append(append(append(w.B, '"'), symbol...), '"') // an identifier needs no escape
		} else {
			unknown(w, v)
		}
	}
}

// appendFloat writes a number as JavaScript does.
func appendFloat(b []byte, f float64, bits int) []byte {
	minimum, end := 1e-6, 1e21
	if bits == 32 {
		minimum, end = float64(float32(minimum)), float64(float32(end))
	}
	if size := math.Abs(f); size == 0 || minimum <= size && size < end {
		return jsonout.AppendFloat(b, f, 'f', bits)
	}
	b = jsonout.AppendFloat(b, f, 'e', bits)
	if last := len(b) - 1; string(b[last-3:last]) == "e-0" {
		return append(b[:last-1], b[last])
	}
	return b
}

// wrappers has the kind of the value of each wrapper.
var wrappers = map[protoreflect.Name]string{"BoolValue": "bool;", "Int32Value": "int32;", "Int64Value": "int64;", "UInt32Value": "uint32;",
	"UInt64Value": "uint64;", "FloatValue": "float;", "DoubleValue": "double;", "StringValue": "string;", "BytesValue": "bytes;"}

// special writes timestamps and wrappers itself, since many records have them. It leaves the other well-known types to the library.
func special(m *protoread.Message, fields []Member, options protojson.MarshalOptions) Special {
	library := func(w *Writer, o protoread.Opened) bool {
		text, err := w.LibraryJSON(&o, options)
		w.Fail(err)
		w.B = append(w.B, text...)
		return true
	}
	name, shape := m.Descriptor.FullName(), Shape(m)
	switch known := name.Parent() == "google.protobuf"; {
	case logical.ByProtobuf(string(name)).Kind == logical.Timestamp && shape == "int64;int32;":
		return func(w *Writer, o protoread.Opened) bool { return writeTimestamp(w, &o) || library(w, o) }
	case known && shape != "" && wrappers[name.Name()] == shape:
		return fields[0].Bare
	case known, m.Descriptor.ExtensionRanges().Len() > 0:
		return library
	}
	return nil
}

// Shape returns the kinds of the first few fields of a message, each with a semicolon after it. A field that is repeated, or whose number is
// not its position, has only the semicolon. A schema can bring its own file of any name, so a name alone does not identify a message.
func Shape(m *protoread.Message) (shape string) {
	for i := range min(len(m.Fields), 5) {
		if f := &m.Fields[i]; int(f.Descriptor.Number()) == i+1 && !f.List {
			shape += f.Kind.String()
		}
		shape += ";"
	}
	return shape
}

// writeTimestamp reports false for one that is out of range.
func writeTimestamp(w *Writer, o *protoread.Opened) bool {
	seconds, _ := w.Get(o, &o.Fields[0])
	nanos, _ := w.Get(o, &o.Fields[1])
	const first, end = -62135596800, 253402300800 // the seconds of the years 1 and 10000
	if seconds.Int() < first || seconds.Int() >= end || nanos.Bits >= uint64(time.Second) {
		return false
	}
	digits := 0
	for unit := uint64(time.Second); nanos.Bits%unit != 0; unit /= 1000 {
		digits += 3
	}
	w.Byte('"')
	w.B = jsonout.AppendTimestamp(w.B, time.Unix(seconds.Int(), nanos.Int()), digits)
	w.Raw(`Z"`)
	return true
}
