package decode

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/millrace-io/millrace/registry/format"
	"github.com/millrace-io/millrace/registry/format/protobuf"
	"github.com/millrace-io/millrace/sql/plan"
)

func (d *Decoder) protobufCodec(schema *protobuf.Schema) codec {
	types := protobufTypes{dynamicpb.NewTypes(schema.Files()), d}
	return func(dst, payload []byte) ([]byte, error) {
		index, payload, err := new(sr.ConfluentHeader).DecodeIndex(payload, format.MaxDepth)
		if err != nil {
			return nil, err
		}
		all := schema.File().Messages()
		var descriptor protoreflect.MessageDescriptor
		for _, i := range index {
			if i < 0 || i >= all.Len() {
				descriptor = nil
				break
			}
			descriptor = all.Get(i)
			all = descriptor.Messages()
		}
		if descriptor == nil {
			return nil, fmt.Errorf("the schema has no message at %v", index)
		}
		if !types.reserve(descriptor, payload, 0) {
			return nil, d.Account.Err()
		}
		m := dynamicpb.NewMessage(descriptor)
		if err := (proto.UnmarshalOptions{Resolver: types.Types, RecursionLimit: format.MaxDepth}).Unmarshal(payload, m); err != nil {
			return nil, err
		}
		return types.appendMessage(dst, m), nil
	}
}

type protobufTypes struct {
	*dynamicpb.Types
	*Decoder
}

// What package dynamicpb allocates for a message, for the value of a field, and for a number in a packed list.
const messageBytes, fieldBytes, packedBytes = 512, 96, 48

// reserve charges what Unmarshal will allocate, which can be hundreds of times the payload. It leaves invalid bytes to Unmarshal.
func (t protobufTypes) reserve(message protoreflect.MessageDescriptor, payload []byte, depth int) bool {
	if !t.Account.Take(messageBytes) {
		return false
	}
	var packed protoreflect.MessageDescriptor // of an Any, which protojson unpacks
	for isAny := message.FullName() == "google.protobuf.Any"; len(payload) > 0 && depth <= format.MaxDepth; {
		number, kind, size := protowire.ConsumeField(payload)
		if size < 0 {
			break
		}
		_, _, tag := protowire.ConsumeTag(payload)
		content, cost := payload[tag:size], fieldBytes
		if payload = payload[size:]; kind == protowire.BytesType {
			content, _ = protowire.ConsumeBytes(content)
		}
		var inner protoreflect.MessageDescriptor
		switch field := t.field(message, number); {
		case field == nil || kind != protowire.BytesType && kind != protowire.StartGroupType:
		case isAny && number == 1:
			if named, err := t.FindMessageByURL(string(content)); err == nil {
				packed = named.Descriptor()
			}
		case isAny && packed == nil: // the type may follow
			cost += len(content) * messageBytes / 2
		case isAny:
			inner = packed
		case field.Message() != nil:
			inner = field.Message()
		case field.Kind() == protoreflect.StringKind || field.Kind() == protoreflect.BytesKind:
			cost += len(content)
		default:
			cost += len(content) / packedWidth(field.Kind()) * packedBytes
		}
		if !t.Account.Take(cost) || inner != nil && !t.reserve(inner, content, depth+1) {
			return false
		}
	}
	return true
}

// packedWidth returns the fewest bytes that a number of a kind has.
func packedWidth(kind protoreflect.Kind) int {
	switch kind {
	case protoreflect.DoubleKind, protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return 8
	case protoreflect.FloatKind, protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind:
		return 4
	}
	return 1
}

// field returns a field or an extension of a message, or nil.
func (t protobufTypes) field(message protoreflect.MessageDescriptor, number protowire.Number) protoreflect.FieldDescriptor {
	if field := message.Fields().ByNumber(number); field != nil || !message.ExtensionRanges().Has(number) {
		return field
	}
	if extension, err := t.FindExtensionByNumber(message.FullName(), number); err == nil {
		return extension.TypeDescriptor()
	}
	return nil
}

func (t protobufTypes) appendMessage(b []byte, m protoreflect.Message) []byte {
	fields := m.Descriptor().Fields()
	switch name, known := strings.CutPrefix(string(m.Descriptor().FullName()), "google.protobuf."); {
	case !known:
	case name == "Timestamp" && fields.Len() == 2 && fields.Get(0).Kind() == protoreflect.Int64Kind && fields.Get(1).Kind() == protoreflect.Int32Kind:
		return appendTime(b, time.Unix(m.Get(fields.Get(0)).Int(), m.Get(fields.Get(1)).Int()), timeLayout)
	case fields.Len() == 1 && fields.Get(0).Name() == "value": // a wrapper, such as Int64Value
		return t.appendField(b, fields.Get(0), m.Get(fields.Get(0)))
	default:
		if json, err := (protojson.MarshalOptions{Resolver: t.Types, UseProtoNames: true}).Marshal(m.Interface()); err == nil {
			return append(b, json...)
		}
	}
	b = append(b, '{')
	for i := range fields.Len() {
		field := fields.Get(i)
		if b = appendName(b, string(field.Name())); field.HasPresence() && !m.Has(field) && !field.HasDefault() {
			b = append(b, "null"...)
		} else {
			b = t.appendField(b, field, m.Get(field))
		}
	}
	return append(b, '}')
}

func (t protobufTypes) appendField(b []byte, field protoreflect.FieldDescriptor, v protoreflect.Value) []byte {
	switch {
	case field.IsList():
		b = append(b, '[')
		for i := range v.List().Len() {
			b = t.appendValue(comma(b), field, v.List().Get(i))
		}
		return append(b, ']')
	case field.IsMap():
		var keys []protoreflect.MapKey
		for key := range v.Map().Range {
			keys = append(keys, key)
		}
		slices.SortFunc(keys, func(a, b protoreflect.MapKey) int { return cmp.Compare(a.String(), b.String()) })
		b = append(b, '{')
		for _, key := range keys {
			b = t.appendValue(appendName(b, key.String()), field.MapValue(), v.Map().Get(key))
		}
		return append(b, '}')
	}
	return t.appendValue(b, field, v)
}

func (t protobufTypes) appendValue(b []byte, field protoreflect.FieldDescriptor, v protoreflect.Value) []byte {
	if !t.affords(b) {
		return b
	}
	switch field.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		return t.appendMessage(b, v.Message())
	case protoreflect.StringKind:
		return plan.AppendQuoted(b, v.String())
	case protoreflect.BytesKind:
		return appendBytes(b, v.Bytes())
	case protoreflect.FloatKind:
		return appendFloat(b, v.Float(), 32)
	case protoreflect.DoubleKind:
		return appendFloat(b, v.Float(), 64)
	case protoreflect.EnumKind:
		if known := field.Enum().Values().ByNumber(v.Enum()); known != nil {
			return plan.AppendQuoted(b, string(known.Name()))
		}
		return plan.AppendQuoted(b, strconv.Itoa(int(v.Enum()))) // a text like the others, so that they can be compared
	}
	return append(b, v.String()...) // an integer or a boolean
}
