package convert

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

// Messages that are logical types here.
var (
	protoDecimal   = protoreflect.FullName(logical.KafkaDecimal.Protobuf)
	protoDate      = protoreflect.FullName(logical.KafkaDate.Protobuf)
	protoTime      = protoreflect.FullName(logical.KafkaTime.Protobuf)
	protoTimestamp = protoreflect.FullName(logical.KafkaTimestamp.Protobuf)
)

const (
	// These contain each other, which no Connect schema can, so they become JSON text.
	protoObject   = "google.protobuf.Struct"
	protoAnyValue = "google.protobuf.Value"
	protoList     = "google.protobuf.ListValue"
)

// protoWrappers are the messages that hold one plain value.
var protoWrappers = map[protoreflect.FullName]*connect.Schema{
	"google.protobuf.DoubleValue": connect.Float64Schema, "google.protobuf.FloatValue": connect.Float32Schema,
	"google.protobuf.Int64Value": connect.Int64Schema, "google.protobuf.UInt64Value": connect.Int64Schema,
	"google.protobuf.Int32Value": connect.Int32Schema, "google.protobuf.UInt32Value": connect.Int64Schema,
	"google.protobuf.BoolValue": connect.BoolSchema, "google.protobuf.StringValue": connect.StringSchema, "google.protobuf.BytesValue": connect.BytesSchema,
}

// protoReader translates Protobuf message types to Connect schemas.
type protoReader struct {
	protoOptions
	meter
	open map[protoreflect.FullName]bool // messages that are being read
}

func (r *protoReader) root(m protoreflect.MessageDescriptor) (*connect.Schema, error) {
	if s := protoWrappers[m.FullName()]; s != nil && r.raw {
		return s, nil
	}
	return r.message(m)
}

func (r *protoReader) name(d protoreflect.Descriptor) string {
	if r.fullNames {
		return string(d.FullName())
	}
	return string(d.Name())
}

// alternatives reports whether a field is one of several of which a message has one.
func alternatives(f protoreflect.FieldDescriptor) bool {
	return f.ContainingOneof() != nil && !f.ContainingOneof().IsSynthetic()
}

// optionalInEditions reports whether a scalar can be unset although it lacks the word optional, which editions do not have. An unset field
// that declares a default has that value.
func optionalInEditions(f protoreflect.FieldDescriptor) bool {
	return f.Syntax() == protoreflect.Editions && f.Cardinality() == protoreflect.Optional && f.Message() == nil &&
		f.HasPresence() && !f.HasDefault() && !f.ContainingMessage().IsMapEntry()
}

func (r *protoReader) message(m protoreflect.MessageDescriptor) (*connect.Schema, error) {
	if r.open[m.FullName()] {
		return nil, fmt.Errorf("the message %s contains itself, which a schema of Kafka Connect cannot do here", m.FullName())
	}
	r.open[m.FullName()] = true
	defer delete(r.open, m.FullName())
	var fields []connect.Field
	for i := range m.Oneofs().Len() {
		o := m.Oneofs().Get(i)
		if o.IsSynthetic() {
			continue
		}
		var branches []connect.Field
		for j := range o.Fields().Len() {
			s, err := r.field(o.Fields().Get(j))
			if err != nil {
				return nil, err
			}
			branches = append(branches, connect.Field{Name: string(o.Fields().Get(j).Name()), Schema: s})
		}
		if r.flat {
			fields = append(fields, branches...)
			continue
		}
		union, name := connect.StructOf(protoSpace+"Union."+r.name(o), branches...), string(o.Name())
		if r.sums {
			union = connect.StructOf(name, branches...).WithParam(sumUnion, name)
		}
		if r.index {
			name = fmt.Sprintf("%s_%d", name, o.Index())
		}
		fields = append(fields, connect.Field{Name: name, Schema: union.Optional()})
	}
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		if alternatives(f) {
			continue
		}
		s, err := r.field(f)
		if err != nil {
			return nil, err
		}
		fields = append(fields, connect.Field{Name: string(f.Name()), Schema: s})
	}
	return connect.StructOf(r.name(m), fields...), nil
}

func (r *protoReader) field(f protoreflect.FieldDescriptor) (*connect.Schema, error) {
	s, err := r.embed(r.value(f))
	if err != nil {
		return nil, err
	}
	if f.IsList() {
		s = connect.ArrayOf(s.Optional()).Optional()
	}
	if alternatives(f) || r.optional && f.HasOptionalKeyword() || optionalInEditions(f) || !r.optional && !r.wrap {
		s = s.Optional()
	}
	if r.carriesDefault(f) { // the field is null if it is not set, as Protobuf's readers can tell too
		s = s.Optional().WithDefault(r.defaultOf(s, f))
	}
	if alternatives(f) && r.wrap && f.Kind() == protoreflect.MessageKind && protoWrappers[f.Message().FullName()] != nil { // or it would be written as a plain field
		s = s.WithParam(protoSpace+"Wrapper", "true")
	}
	return s.WithParam(protoSpace+"Tag", strconv.Itoa(int(f.Number()))), nil
}

// carriesDefault reports whether the schema of a field gets the default that proto2 declares for it. One that an int64 cannot hold is left out.
func (r *protoReader) carriesDefault(f protoreflect.FieldDescriptor) bool {
	if !f.HasDefault() || !f.HasOptionalKeyword() {
		return false
	}
	n, _ := f.Default().Interface().(uint64)
	return r.signed || n <= math.MaxInt64
}

// defaultOf returns the default that a scalar field declares, as a value of its schema.
func (r *protoReader) defaultOf(s *connect.Schema, f protoreflect.FieldDescriptor) connect.Value {
	switch v := f.Default().Interface().(type) {
	case protoreflect.EnumNumber:
		if r.intEnums {
			return connect.Int32Value(int32(v))
		}
		return connect.StringValue(string(f.DefaultEnumValue().Name()))
	case int32:
		return integerValue(s.Type(), int64(v))
	case uint64:
		return connect.Int64Value(int64(v))
	default:
		return connect.ValueOf(v)
	}
}

// value returns the schema of a field, or of one item of it.
func (r *protoReader) value(f protoreflect.FieldDescriptor) (*connect.Schema, error) {
	typed := func(s *connect.Schema, usual protoreflect.Kind) *connect.Schema {
		if f.Kind() != usual {
			s = s.WithParam(protoSpace+"Type", f.Kind().String())
		}
		return s
	}
	switch f.Kind() {
	case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind:
		switch protoMeta(f)["connect.type"] {
		case "int8":
			return connect.Int8Schema, nil
		case "int16":
			return connect.Int16Schema, nil
		}
		return typed(connect.Int32Schema, protoreflect.Int32Kind), nil
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind, protoreflect.Int64Kind, protoreflect.Uint64Kind, protoreflect.Sint64Kind, protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return typed(connect.Int64Schema, protoreflect.Int64Kind), nil
	case protoreflect.FloatKind:
		return connect.Float32Schema, nil
	case protoreflect.DoubleKind:
		return connect.Float64Schema, nil
	case protoreflect.BoolKind:
		return connect.BoolSchema, nil
	case protoreflect.StringKind:
		return connect.StringSchema, nil
	case protoreflect.BytesKind:
		return connect.BytesSchema, nil
	case protoreflect.EnumKind:
		e := f.Enum()
		s, key := connect.StringSchema, protoSpace+"Enum"
		if r.intEnums {
			s = connect.Int32Schema
		}
		if r.sums {
			key = sumEnum
		}
		params := []connect.Param{{Key: key, Value: string(e.Name())}}
		for i := range e.Values().Len() {
			v := e.Values().Get(i)
			params = append(params, connect.Param{Key: key + "." + string(v.Name()), Value: strconv.Itoa(int(v.Number()))})
		}
		return s.Named(r.name(e)).WithParams(params...).Optional(), nil
	case protoreflect.MessageKind:
	default:
		return nil, fmt.Errorf("the field %s is a group, which this converter does not read", f.FullName())
	}
	if f.IsMap() {
		key, err := r.field(f.MapKey())
		if err != nil {
			return nil, err
		}
		if r.typeNames { // an Avro file has a list of entries for a map with optional keys
			key = key.Required()
		}
		value, err := r.field(f.MapValue())
		if err != nil {
			return nil, err
		}
		if scale, err := strconv.Atoi(protoMeta(f)["scale"]); err == nil && value.IsDecimal() {
			value = value.WithParam("scale", strconv.Itoa(scale))
		}
		return connect.MapOf(key, value).Named(mapName(string(f.Message().Name()))).Optional(), nil
	}
	switch name := f.Message().FullName(); name {
	case protoDecimal:
		meta := protoMeta(f)
		scale, _ := strconv.Atoi(meta["scale"])
		s := connect.Decimal(scale)
		if n, err := strconv.Atoi(meta["precision"]); err == nil {
			s = s.WithParam("connect.decimal.precision", strconv.Itoa(n))
		}
		return s.Optional(), nil
	case protoObject, protoAnyValue, protoList:
		return connect.StringSchema.Named(logical.DebeziumJSON.Name).Optional(), nil
	case protoDate:
		return connect.DateSchema.Optional(), nil
	case protoTime:
		return connect.TimeSchema.Optional(), nil
	case protoTimestamp:
		return connect.TimestampSchema.Optional(), nil
	default:
		if s := protoWrappers[name]; s != nil && r.wrap {
			return s.Optional(), nil
		}
	}
	s, err := r.message(f.Message())
	if err != nil {
		return nil, err
	}
	return s.Optional(), nil
}

// mapName returns the name of a map's field from that of its entries: OpenTagsEntry is open_tags.
func mapName(entry string) string {
	var b strings.Builder
	for i, c := range strings.TrimSuffix(entry, "Entry") {
		if unicode.IsUpper(c) && i > 0 {
			b.WriteByte('_')
		}
		b.WriteRune(unicode.ToLower(c))
	}
	return b.String()
}

// protoMeta returns the parameters that Confluent's clients give to a field, with the option confluent.field_meta.
func protoMeta(f protoreflect.FieldDescriptor) map[string]string {
	b, err := proto.Marshal(f.Options())
	if err != nil || len(b) == 0 {
		return nil
	}
	params := map[string]string{}
	each(b, 1088, func(meta []byte) {
		each(meta, 2, func(entry []byte) {
			key, value := "", ""
			each(entry, 1, func(b []byte) { key = string(b) })
			each(entry, 2, func(b []byte) { value = string(b) })
			params[key] = value
		})
	})
	return params
}

// each calls do for each field with a number and a length.
func each(b []byte, number protowire.Number, do func([]byte)) {
	for len(b) > 0 {
		n, kind, size := protowire.ConsumeTag(b)
		if size < 0 {
			return
		}
		b = b[size:]
		if size = protowire.ConsumeFieldValue(n, kind, b); size < 0 {
			return
		}
		if n == number && kind == protowire.BytesType {
			content, _ := protowire.ConsumeBytes(b)
			do(content)
		}
		b = b[size:]
	}
}
