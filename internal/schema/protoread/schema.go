// Package protoread reads Protobuf messages by a schema that is known only at run time, without building them in memory.
//
// It reads what google.golang.org/protobuf reads: the last value of a single field counts, the occurrences of a single message are merged,
// a list may be packed or not, and a field with another wire type is unknown. A field that the caller does not ask for is skipped, and its
// content is not checked.
package protoread

import (
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/millrace-io/millrace/internal/schema/protobuf"
)

// Schema caches what a reader needs to know about the messages of a file, which descriptors would recompute at each call. It is immutable.
type Schema struct {
	// Messages has the message types of the file, and all that their fields refer to.
	Messages []*Message
	// Types resolves extensions, and the content of an Any.
	Types *dynamicpb.Types
	top   []*Message
}

// Message describes one message type.
type Message struct {
	Descriptor protoreflect.MessageDescriptor
	Index      int     // in Schema.Messages
	Fields     []Field // in the order of the schema

	schema   *Schema
	nested   []*Message
	byNumber map[protowire.Number]*Field
	lists    int  // the number of occurrence lists: one for each field, and then one for each oneof
	entry    bool // it is the entry of a map

	extendable bool // it has a range of extensions
}

// Field is a field of a message.
type Field struct {
	Descriptor protoreflect.FieldDescriptor
	Kind       protoreflect.Kind
	Message    *Message // of a message or a group, or the entry of a map; nil for other kinds
	List, Map  bool
	Presence   bool // a message can have the field with its zero value

	number   protowire.Number
	index    int
	oneof    int            // the index of its oneof's occurrence list; 0 for none
	wire     protowire.Type // of one value
	required bool
	utf8     bool // it is a string that must be valid
	unset    Value
	symbols  map[protoreflect.EnumNumber]string
}

// Compile does all the work that depends only on the schema. The result is about as large as the descriptors.
func Compile(parsed *protobuf.Schema) *Schema {
	c := compiler{&Schema{Types: dynamicpb.NewTypes(parsed.Files())}, make(map[protoreflect.FullName]*Message),
		make(map[protoreflect.FullName]map[protoreflect.EnumNumber]string)}
	c.top = c.declare(parsed.File().Messages())
	for i := 0; i < len(c.Messages); i++ { // fields add the messages of other files
		c.compile(c.Messages[i])
	}
	return c.Schema
}

// At returns the message type that a record's message index selects. The empty index selects the first one.
func (s *Schema) At(index []int) (*Message, error) {
	if len(index) == 0 {
		index = first
	}
	var m *Message
	all := s.top
	for _, i := range index {
		if i < 0 || i >= len(all) {
			return nil, fmt.Errorf("the schema has no message at %v", index)
		}
		m, all = all[i], all[i].nested
	}
	return m, nil
}

var first = []int{0}

// Field returns the field that has a number, or nil.
func (m *Message) Field(number protowire.Number) *Field {
	if i := int(number) - 1; uint(i) < uint(len(m.Fields)) && m.Fields[i].number == number { // most schemas count from 1
		return &m.Fields[i]
	}
	return m.byNumber[number]
}

// extension returns the extension that the schema declares for a number, or nil.
func (m *Message) extension(number protowire.Number) protoreflect.FieldDescriptor {
	found, err := m.schema.Types.FindExtensionByNumber(m.Descriptor.FullName(), number)
	if err != nil {
		return nil
	}
	return found.TypeDescriptor()
}

// Symbol returns the name of a value of an enum, and false for an unknown number.
func (f *Field) Symbol(v Value) (string, bool) {
	symbol, known := f.symbols[protoreflect.EnumNumber(v.Bits)]
	return symbol, known
}

type compiler struct {
	*Schema
	messages map[protoreflect.FullName]*Message
	enums    map[protoreflect.FullName]map[protoreflect.EnumNumber]string
}

func (c compiler) declare(descriptors protoreflect.MessageDescriptors) []*Message {
	all := make([]*Message, descriptors.Len())
	for i := range all {
		all[i] = c.message(descriptors.Get(i))
		all[i].nested = c.declare(descriptors.Get(i).Messages())
	}
	return all
}

// message returns a message, which may not have its fields yet.
func (c compiler) message(d protoreflect.MessageDescriptor) *Message {
	m := c.messages[d.FullName()]
	if m == nil {
		m = &Message{Descriptor: d, Index: len(c.Messages), schema: c.Schema, entry: d.IsMapEntry(), extendable: d.ExtensionRanges().Len() > 0}
		c.messages[d.FullName()], c.Messages = m, append(c.Messages, m)
	}
	return m
}

func (c compiler) compile(m *Message) {
	fields := m.Descriptor.Fields()
	m.Fields, m.byNumber = make([]Field, fields.Len()), make(map[protowire.Number]*Field, fields.Len())
	m.lists = fields.Len() + m.Descriptor.Oneofs().Len()
	for i := range m.Fields {
		d, f := fields.Get(i), &m.Fields[i]
		*f = Field{Descriptor: d, Kind: d.Kind(), List: d.IsList(), Map: d.IsMap(), Presence: d.HasPresence(), number: d.Number(), index: i,
			wire: wireTypes[d.Kind()], required: d.Cardinality() == protoreflect.Required,
			utf8: d.Kind() == protoreflect.StringKind && d.Syntax() == protoreflect.Proto3}
		if oneof := d.ContainingOneof(); oneof != nil && !oneof.IsSynthetic() {
			f.oneof = fields.Len() + oneof.Index()
		}
		if d.Message() != nil {
			f.Message, f.unset = c.message(d.Message()), Value{absent: true}
		} else if !f.List {
			f.unset = valueOf(d.Default())
		}
		if d.Enum() != nil {
			f.symbols = c.symbols(d.Enum())
		}
		m.byNumber[f.number] = f
	}
}

// symbols has the first name of a number that has aliases.
func (c compiler) symbols(enum protoreflect.EnumDescriptor) map[protoreflect.EnumNumber]string {
	if c.enums[enum.FullName()] == nil {
		values, symbols := enum.Values(), make(map[protoreflect.EnumNumber]string)
		for i := values.Len() - 1; i >= 0; i-- {
			symbols[values.Get(i).Number()] = string(values.Get(i).Name())
		}
		c.enums[enum.FullName()] = symbols
	}
	return c.enums[enum.FullName()]
}

// wireTypes lacks the kinds that are varints, whose wire type is 0.
var wireTypes = map[protoreflect.Kind]protowire.Type{
	protoreflect.StringKind: protowire.BytesType, protoreflect.BytesKind: protowire.BytesType, protoreflect.MessageKind: protowire.BytesType,
	protoreflect.FloatKind: protowire.Fixed32Type, protoreflect.Fixed32Kind: protowire.Fixed32Type,
	protoreflect.Sfixed32Kind: protowire.Fixed32Type, protoreflect.DoubleKind: protowire.Fixed64Type,
	protoreflect.Fixed64Kind: protowire.Fixed64Type, protoreflect.Sfixed64Kind: protowire.Fixed64Type,
	protoreflect.GroupKind: protowire.StartGroupType,
}
