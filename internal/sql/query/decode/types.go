package decode

import (
	"iter"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace-io/millrace/connect"
	avroformat "github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/values/supplement"
)

// storages has the plain types of Connect, Avro and Protobuf that plan tells apart.
var storages = map[string]plan.Storage{
	"int64": plan.StoredBigint, "long": plan.StoredBigint, "sint64": plan.StoredBigint, "sfixed64": plan.StoredBigint,
	"float": plan.StoredFloat, "double": plan.StoredFloat, "bytes": plan.StoredBytes, "fixed": plan.StoredBytes, "array": plan.StoredArray,
	"map": plan.StoredMap,
}

// Meaning implements plan.Type.
func (t *connectType) Meaning() (*logical.Type, plan.Storage) { return t.meaning(), storages[t.Type] }

// Members implements plan.Type.
func (t *connectType) Members() iter.Seq2[string, plan.Type] {
	return func(yield func(string, plan.Type) bool) {
		t.index()
		for name, field := range t.byName {
			if field != nil && !yield(name, field) {
				return
			}
		}
	}
}

// Element implements plan.Type.
func (t *connectType) Element() plan.Type {
	if t.Items == nil {
		return nil
	}
	return t.Items
}

// avroType is a type of Avro. A union has the fields of all its branches.
type avroType struct{ avroformat.Type }

func (t avroType) branches() []avroformat.Type { return append(t.Branches(), t.Type) }

// Meaning implements plan.Type. A union means nothing if it has several branches besides null, unless one is an enumeration.
func (t avroType) Meaning() (*logical.Type, plan.Storage) {
	only, count := t.Type, 0
	if slices.ContainsFunc(t.branches(), func(b avroformat.Type) bool { return b.Kind() == "enum" || b.Meaning().Kind == logical.Enum }) {
		return logical.DebeziumEnum, plan.StoredOther
	}
	for _, b := range t.Branches() {
		if b.Kind() != "null" {
			only = b
			count++
		}
	}
	if count > 1 {
		return logical.Plain, plan.StoredOther
	}
	return only.Meaning().Type, storages[only.Kind()]
}

// Members implements plan.Type.
func (t avroType) Members() iter.Seq2[string, plan.Type] {
	return func(yield func(string, plan.Type) bool) {
		for _, branch := range t.branches() {
			for name, field := range branch.Fields() {
				if !yield(name, avroType{field}) {
					return
				}
			}
		}
	}
}

// Element implements plan.Type. A union has at most one array.
func (t avroType) Element() plan.Type {
	for _, branch := range t.branches() {
		if branch.Kind() == "array" {
			return avroType{branch.Items()}
		}
	}
	return nil
}

// protobufType is a message or a field of Protobuf, with what the header of ProtobufConverter says about it.
type protobufType struct {
	message protoreflect.MessageDescriptor // nil for a scalar
	storage plan.Storage
	mark    *supplement.Mark
	isEnum  bool
	isList  bool // the other fields are about its elements
}

// Meaning implements plan.Type.
func (t protobufType) Meaning() (*logical.Type, plan.Storage) {
	switch {
	case t.isList:
		return logical.Plain, plan.StoredArray
	case t.isEnum:
		return logical.DebeziumEnum, t.storage
	case t.mark != nil && t.mark.Type != nil:
		return t.mark.Type, t.storage
	case t.message == nil:
	case t.message.FullName() == "google.protobuf.Duration":
		return logical.Interval, t.storage
	case t.message.FullName().Parent() == "google.protobuf" && t.message.Fields().Len() == 1 && t.message.Fields().Get(0).Name() == "value":
		return t.field(t.message.Fields().Get(0)).Meaning() // such as Int64Value
	case strings.HasSuffix(logical.VariableScaleDecimal.Name, ".data."+string(t.message.Name())):
		return logical.VariableScaleDecimal, t.storage
	default:
		return logical.ByProtobuf(string(t.message.FullName())), t.storage
	}
	return logical.Plain, t.storage
}

func (t protobufType) field(f protoreflect.FieldDescriptor) protobufType {
	if f.IsMap() {
		return protobufType{storage: plan.StoredMap}
	}
	return protobufType{f.Message(), storages[f.Kind().String()], t.mark.Of(int(f.Number())), f.Kind() == protoreflect.EnumKind, f.IsList()}
}

// Element implements plan.Type.
func (t protobufType) Element() plan.Type {
	if !t.isList {
		return nil
	}
	t.isList = false
	return t
}

// Members implements plan.Type.
func (t protobufType) Members() iter.Seq2[string, plan.Type] {
	return func(yield func(string, plan.Type) bool) {
		for i := 0; t.message != nil && !t.isList && i < t.message.Fields().Len(); i++ {
			if f := t.message.Fields().Get(i); !yield(string(f.Name()), t.field(f)) {
				return
			}
		}
	}
}

// declareMessage makes root the type of a record of Protobuf. It allocates only if that differs from the type of the record before.
func (s *schema) declareMessage(index []int, types *supplement.Mark) {
	if message, err := s.file.At(index); err == nil {
		if t := (protobufType{message: message.Descriptor, mark: types}); s.root != plan.Type(t) {
			s.root = t
		}
	}
}

// schemaType is a schema of Connect in memory.
type schemaType struct{ schema *connect.Schema }

// TypeOf returns what a schema says about the JSON of AppendDatum. It returns nil for nil.
func TypeOf(s *connect.Schema) plan.Type {
	if s == nil {
		return nil
	}
	return schemaType{s}
}

// enumParams are the parameters with which converters mark an enumeration of Avro or Protobuf.
var enumParams = []string{"io.confluent.connect.avro.Enum", "io.confluent.connect.protobuf.Enum", "org.apache.kafka.connect.data.Enum"}

var connectStorages = map[connect.Type]plan.Storage{connect.TypeInt64: plan.StoredBigint, connect.TypeFloat32: plan.StoredFloat,
	connect.TypeFloat64: plan.StoredFloat, connect.TypeBytes: plan.StoredBytes, connect.TypeArray: plan.StoredArray}

// Meaning implements plan.Type.
func (t schemaType) Meaning() (*logical.Type, plan.Storage) {
	if slices.ContainsFunc(enumParams, func(key string) bool { return t.schema.Param(key) != "" }) {
		return logical.DebeziumEnum, plan.StoredOther
	}
	return logical.Of(t.schema), connectStorages[t.schema.Type()]
}

// Element implements plan.Type.
func (t schemaType) Element() plan.Type {
	if t.schema.Type() != connect.TypeArray {
		return nil
	}
	return TypeOf(t.schema.Values())
}

// Members implements plan.Type.
func (t schemaType) Members() iter.Seq2[string, plan.Type] {
	return func(yield func(string, plan.Type) bool) {
		for _, f := range t.schema.Fields() {
			if !yield(f.Name, schemaType{f.Schema}) {
				return
			}
		}
	}
}
