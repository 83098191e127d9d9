package decode

import (
	"cmp"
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

// plainTypes has the types of SQL for the plain types of Connect, Avro and Protobuf.
var plainTypes = map[string]plan.TypeID{
	"boolean": plan.TypeBool, "bool": plan.TypeBool, "string": plan.TypeString, "bytes": plan.TypeBytea, "fixed": plan.TypeBytea,
	"int8": plan.TypeInt, "int16": plan.TypeInt, "int32": plan.TypeInt, "int": plan.TypeInt, "sint32": plan.TypeInt, "sfixed32": plan.TypeInt,
	"int64": plan.TypeBigint, "long": plan.TypeBigint, "sint64": plan.TypeBigint, "sfixed64": plan.TypeBigint, "uint32": plan.TypeBigint,
	"fixed32": plan.TypeBigint, "uint64": plan.TypeNumeric, "fixed64": plan.TypeNumeric,
	"float": plan.TypeReal, "float32": plan.TypeReal, "double": plan.TypeDouble, "float64": plan.TypeDouble,
	"array": plan.TypeArray, "map": plan.TypeMap, "struct": plan.TypeRecord, "record": plan.TypeRecord, "message": plan.TypeRecord,
}

// sourceTypeParam names the type of a column in its database, if the connector's datatype.propagate.source.type asks for that.
const sourceTypeParam = "__debezium.source.column.type"

// collationParam names the collation of a column in MySQL, if the connector's collation.propagate.enabled asks for that.
const collationParam = "io.millrace.collation"

var sourceTypes = map[string]plan.TypeID{"BPCHAR": plan.TypeChar, "CITEXT": plan.TypeCitext, "TEXT": plan.TypeText, "VARCHAR": plan.TypeText}

// plainType returns the type of a value without a logical type.
func plainType(name, sourceType, collation string) plan.TypeID {
	switch {
	case name != "string":
		return plainTypes[name]
	case strings.HasSuffix(collation, "_ci"):
		return plan.TypeCollated
	}
	return cmp.Or(sourceTypes[sourceType], plan.TypeString)
}

// Meaning implements plan.Declaration.
func (t *connectType) Meaning() (*logical.Type, plan.TypeID) {
	if t.plain == plan.TypeString {
		return t.meaning(), plainType("string", t.Parameters.SourceType, t.Parameters.Collation)
	}
	return t.meaning(), cmp.Or(plainType(t.Type, t.Parameters.SourceType, t.Parameters.Collation), t.plain)
}

// Members implements plan.Declaration.
func (t *connectType) Members() iter.Seq2[string, plan.Declaration] {
	return func(yield func(string, plan.Declaration) bool) {
		t.index()
		for name, field := range t.byName {
			if field != nil && !yield(name, field) {
				return
			}
		}
	}
}

// Element implements plan.Declaration.
func (t *connectType) Element() plan.Declaration {
	if t.Items == nil {
		return nil
	}
	return t.Items
}

// avroType is a type of Avro. A union has the fields of all its branches.
type avroType struct{ avroformat.Type }

func (t avroType) branches() []avroformat.Type { return append(t.Branches(), t.Type) }

// Meaning implements plan.Declaration. A union means nothing if it has several branches besides null, unless one is an enumeration.
func (t avroType) Meaning() (*logical.Type, plan.TypeID) {
	only, count := t.Type, 0
	if slices.ContainsFunc(t.branches(), func(b avroformat.Type) bool { return b.Kind() == "enum" || b.Meaning().Kind == logical.Enum }) {
		return logical.DebeziumEnum, plan.TypeDynamic
	}
	for _, b := range t.Branches() {
		if b.Kind() != "null" {
			only = b
			count++
		}
	}
	if count > 1 {
		return logical.Plain, plan.TypeDynamic
	}
	return only.Meaning().Type, plainType(only.Kind(), only.Parameter(sourceTypeParam), only.Parameter(collationParam))
}

// Members implements plan.Declaration.
func (t avroType) Members() iter.Seq2[string, plan.Declaration] {
	return func(yield func(string, plan.Declaration) bool) {
		for _, branch := range t.branches() {
			for name, field := range branch.Fields() {
				if !yield(name, avroType{field}) {
					return
				}
			}
		}
	}
}

// Element implements plan.Declaration. A union has at most one array.
func (t avroType) Element() plan.Declaration {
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
	storage plan.TypeID
	mark    *supplement.Mark
	isEnum  bool
	isList  bool // the other fields are about its elements
	// inBareEvent marks the parts of a change event without that header. Its strings may be times, as in JSON without a schema.
	inBareEvent bool
}

// Meaning implements plan.Declaration.
func (t protobufType) Meaning() (*logical.Type, plan.TypeID) {
	switch {
	case t.isList:
		return logical.Plain, plan.TypeArray
	case t.isEnum:
		return logical.DebeziumEnum, t.storage
	case t.mark != nil && t.mark.Type != nil:
		return t.mark.Type, t.storage
	case t.inBareEvent && t.storage == plan.TypeString:
		return logical.Plain, plan.TypeDynamic
	case t.message == nil:
	case t.message.FullName() == "google.protobuf.Duration":
		return logical.Interval, t.storage
	case t.message.FullName().Parent() == "google.protobuf" && t.message.Fields().Len() == 1 && t.message.Fields().Get(0).Name() == "value":
		return t.field(t.message.Fields().Get(0)).Meaning() // such as Int64Value
	case t.message.FullName().Parent() == "google.protobuf" && t.message.Name() != "Timestamp": // such as Struct or Any
		return logical.Plain, plan.TypeDynamic
	case strings.HasSuffix(logical.VariableScaleDecimal.Name, ".data."+string(t.message.Name())):
		return logical.VariableScaleDecimal, t.storage
	default:
		return logical.ByProtobuf(string(t.message.FullName())), t.storage
	}
	return logical.Plain, t.storage
}

func (t protobufType) field(f protoreflect.FieldDescriptor) protobufType {
	if f.IsMap() {
		return protobufType{storage: plan.TypeMap}
	}
	return protobufType{f.Message(), plainTypes[f.Kind().String()], t.mark.Of(int(f.Number())), f.Kind() == protoreflect.EnumKind, f.IsList(),
		t.inBareEvent}
}

// Element implements plan.Declaration.
func (t protobufType) Element() plan.Declaration {
	if !t.isList {
		return nil
	}
	t.isList = false
	return t
}

// Members implements plan.Declaration.
func (t protobufType) Members() iter.Seq2[string, plan.Declaration] {
	return func(yield func(string, plan.Declaration) bool) {
		for i := 0; t.message != nil && !t.isList && i < t.message.Fields().Len(); i++ {
			if f := t.message.Fields().Get(i); !yield(string(f.Name()), t.field(f)) {
				return
			}
		}
	}
}

// declareMessage makes root the type of a record of Protobuf. It allocates only if that differs from the type of the record before.
func (s *schema) declareMessage(index []int, types *supplement.Mark, hasHeader bool) {
	if message, err := s.file.At(index); err == nil {
		t, fields := protobufType{message: message.Descriptor, storage: plan.TypeRecord, mark: types}, message.Descriptor.Fields()
		if t.inBareEvent = !hasHeader && fields.ByName("op") != nil && fields.ByName("after") != nil; s.root != plan.Declaration(t) {
			s.root = t
		}
	}
}

// schemaType is a schema of Connect in memory.
type schemaType struct{ schema *connect.Schema }

// DeclarationOf returns what a schema says about the JSON of AppendDatum. It returns nil for nil.
func DeclarationOf(s *connect.Schema) plan.Declaration {
	if s == nil {
		return nil
	}
	return schemaType{s}
}

// enumParams are the parameters with which converters mark an enumeration of Avro or Protobuf.
var enumParams = []string{"io.confluent.connect.avro.Enum", "io.confluent.connect.protobuf.Enum", "org.apache.kafka.connect.data.Enum"}

// Meaning implements plan.Declaration.
func (t schemaType) Meaning() (*logical.Type, plan.TypeID) {
	if slices.ContainsFunc(enumParams, func(key string) bool { return t.schema.Param(key) != "" }) {
		return logical.DebeziumEnum, plan.TypeDynamic
	}
	name := strings.ToLower(t.schema.Type().String())
	return logical.Of(t.schema), plainType(name, t.schema.Param(sourceTypeParam), t.schema.Param(collationParam))
}

// Element implements plan.Declaration.
func (t schemaType) Element() plan.Declaration {
	if t.schema.Type() != connect.TypeArray {
		return nil
	}
	return DeclarationOf(t.schema.Values())
}

// Members implements plan.Declaration.
func (t schemaType) Members() iter.Seq2[string, plan.Declaration] {
	return func(yield func(string, plan.Declaration) bool) {
		for _, f := range t.schema.Fields() {
			if !yield(f.Name, schemaType{f.Schema}) {
				return
			}
		}
	}
}
