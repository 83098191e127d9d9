package decode

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/millrace-io/millrace/internal/avrojson"
	"github.com/millrace-io/millrace/internal/footprint"
	"github.com/millrace-io/millrace/internal/registry/protobuf"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/registry/format"
)

func (d *Decoder) protobufCodec(schema *protobuf.Schema) codec {
	types := protobufTypes{dynamicpb.NewTypes(schema.Files()), d}
	return func(dst []byte, index []int, payload []byte) ([]byte, error) {
		descriptor := messageAt(schema.File(), index)
		if descriptor == nil {
			return nil, fmt.Errorf("the schema has no message at %v", index)
		}
		if !footprint.Protobuf(&d.Account, types.Types, descriptor, payload) {
			return nil, d.Account.Err()
		}
		m := dynamicpb.NewMessage(descriptor)
		if err := (proto.UnmarshalOptions{Resolver: types.Types, RecursionLimit: format.MaxDepth}).Unmarshal(payload, m); err != nil {
			return nil, err
		}
		return types.appendMessage(dst, m), nil
	}
}

// messageAt returns nil if a file has no message at an index.
func messageAt(file protoreflect.FileDescriptor, index []int) (message protoreflect.MessageDescriptor) {
	all := file.Messages()
	for _, i := range index {
		if i < 0 || i >= all.Len() {
			return nil
		}
		message = all.Get(i)
		all = message.Messages()
	}
	return message
}

type protobufTypes struct {
	*dynamicpb.Types
	*Decoder
}

func (t protobufTypes) appendMessage(b []byte, m protoreflect.Message) []byte {
	fields := m.Descriptor().Fields()
	switch name, known := strings.CutPrefix(string(m.Descriptor().FullName()), "google.protobuf."); {
	case !known:
	case name == "Timestamp" && fields.Len() == 2 && fields.Get(0).Kind() == protoreflect.Int64Kind && fields.Get(1).Kind() == protoreflect.Int32Kind:
		return avrojson.AppendTime(b, time.Unix(m.Get(fields.Get(0)).Int(), m.Get(fields.Get(1)).Int()), avrojson.TimeLayout)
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
		return avrojson.AppendFloat(b, v.Float(), 32)
	case protoreflect.DoubleKind:
		return avrojson.AppendFloat(b, v.Float(), 64)
	case protoreflect.EnumKind:
		if known := field.Enum().Values().ByNumber(v.Enum()); known != nil {
			return plan.AppendQuoted(b, string(known.Name()))
		}
		return plan.AppendQuoted(b, strconv.Itoa(int(v.Enum()))) // a text like the others, so that they can be compared
	}
	return append(b, v.String()...) // an integer or a boolean
}
