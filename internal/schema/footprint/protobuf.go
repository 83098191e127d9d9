package footprint

import (
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/millrace-io/millrace/internal/system/work"
)

// What package dynamicpb allocates for a message, for the value of a field, and for a number in a packed list.
const messageBytes, fieldBytes, packedBytes = 512, 96, 48

// Protobuf charges a dynamic message, with the names that its JSON repeats, and reports whether the account allows it.
// The types resolve extensions and the content of an Any. They are nil if the caller decodes neither.
func Protobuf(a *work.Account, types *dynamicpb.Types, message protoreflect.MessageDescriptor, payload []byte) bool {
	return protobufTypes{types, a, false}.reserve(message, payload, 0)
}

// ProtobufWithDefaults is Protobuf for JSON that has all fields of each message.
func ProtobufWithDefaults(a *work.Account, types *dynamicpb.Types, message protoreflect.MessageDescriptor, payload []byte) bool {
	return protobufTypes{types, a, true}.reserve(message, payload, 0)
}

// ProtobufJSON charges a dynamic message that is given as JSON, and reports whether the account allows it.
func ProtobufJSON(a *work.Account, text []byte) bool {
	values, objects := countJSON(text, nil)
	return a.Take(len(text) + values*packedBytes + objects*messageBytes)
}

type protobufTypes struct {
	*dynamicpb.Types
	account  *work.Account
	defaults bool
}

func (t protobufTypes) reserve(message protoreflect.MessageDescriptor, payload []byte, depth int) bool {
	cost := messageBytes
	for i := 0; t.defaults && i < message.Fields().Len(); i++ {
		cost += valueBytes + len(message.Fields().Get(i).Name())
	}
	if !t.account.Take(cost) {
		return false
	}
	var packed protoreflect.MessageDescriptor // of an Any, which protojson unpacks
	if t.Types != nil && message.FullName() == "google.protobuf.Any" {
		packed = t.packedType(payload)
	}
	for len(payload) > 0 && depth <= protowire.DefaultRecursionLimit {
		number, kind, size := protowire.ConsumeField(payload)
		if size < 0 {
			break
		}
		_, _, tag := protowire.ConsumeTag(payload)
		content, cost := payload[tag:size], fieldBytes
		if payload = payload[size:]; kind == protowire.BytesType {
			content, _ = protowire.ConsumeBytes(content)
		} else if kind == protowire.StartGroupType { // ConsumeField has read all of it, and does so again at each level within
			cost += len(content)
		}
		var inner protoreflect.MessageDescriptor
		field := t.field(message, number)
		if field != nil {
			cost += len(field.Name()) + enumNames(field, content)
		}
		switch {
		case field == nil || kind != protowire.BytesType && kind != protowire.StartGroupType:
		case packed != nil && number == 2:
			inner = packed
		case field.Message() != nil:
			inner = field.Message()
		case field.Kind() == protoreflect.StringKind || field.Kind() == protoreflect.BytesKind:
			cost += len(content)
		default:
			cost += packedCount(field.Kind(), content) * packedBytes
		}
		if !t.account.Take(cost) || inner != nil && !t.reserve(inner, content, depth+1) {
			return false
		}
	}
	return true
}

// packedType returns the type of the value of an Any. It returns nil for an unknown type, whose value stays bytes.
func (t protobufTypes) packedType(payload []byte) protoreflect.MessageDescriptor {
	var url []byte
	for len(payload) > 0 {
		number, kind, size := protowire.ConsumeField(payload)
		if size < 0 {
			break
		}
		if _, _, tag := protowire.ConsumeTag(payload); number == 1 && kind == protowire.BytesType {
			url, _ = protowire.ConsumeBytes(payload[tag:size])
		}
		payload = payload[size:]
	}
	if named, err := t.FindMessageByURL(string(url)); err == nil {
		return named.Descriptor()
	}
	return nil
}

// enumNames returns the length of the names of the values in the content of a field, if that is of an enumeration.
func enumNames(field protoreflect.FieldDescriptor, content []byte) (length int) {
	for field.Kind() == protoreflect.EnumKind {
		number, size := protowire.ConsumeVarint(content)
		if size < 0 {
			break
		}
		if value := field.Enum().Values().ByNumber(protoreflect.EnumNumber(number)); value != nil {
			length += len(value.Name())
		}
		content = content[size:]
	}
	return length
}

// packedCount returns how many numbers a packed list has.
func packedCount(kind protoreflect.Kind, content []byte) (count int) {
	switch kind {
	case protoreflect.DoubleKind, protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return len(content) / 8
	case protoreflect.FloatKind, protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind:
		return len(content) / 4
	}
	for _, b := range content {
		if b < 0x80 { // the last byte of a varint
			count++
		}
	}
	return count
}

// field returns a field or an extension of a message, or nil.
func (t protobufTypes) field(message protoreflect.MessageDescriptor, number protowire.Number) protoreflect.FieldDescriptor {
	if field := message.Fields().ByNumber(number); field != nil || t.Types == nil || !message.ExtensionRanges().Has(number) {
		return field
	}
	if extension, err := t.FindExtensionByNumber(message.FullName(), number); err == nil {
		return extension.TypeDescriptor()
	}
	return nil
}
