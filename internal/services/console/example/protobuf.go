package example

import (
	"strings"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/schema/protobuf"
	"github.com/millrace-io/millrace/registry/format"
)

// Messages returns the full names of the messages that a record of a Protobuf schema can be, and nil for another schema.
func Messages(schema format.Parsed) []string {
	if s, isProtobuf := schema.(*protobuf.Schema); isProtobuf {
		return appendNames(nil, s.File().Messages())
	}
	return nil
}

func appendNames(names []string, all protoreflect.MessageDescriptors) []string {
	for i := range all.Len() {
		if m := all.Get(i); !m.IsMapEntry() {
			names = appendNames(append(names, string(m.FullName())), m.Messages())
		}
	}
	return names
}

func (m *maker) message(d protoreflect.MessageDescriptor) *format.Node {
	return m.within(string(d.FullName()), func() *format.Node {
		fields := d.Fields()
		switch name, known := strings.CutPrefix(string(d.FullName()), "google.protobuf."); {
		case !known:
		case logical.ByProtobuf(string(d.FullName())).Kind == logical.Timestamp:
			return m.time(time.RFC3339)
		case name == "Duration":
			return text("0s")
		case fields.Len() == 1 && fields.Get(0).Name() == "value": // a wrapper, such as Int64Value
			return m.element(fields.Get(0))
		default: // it has a JSON of its own
			return null()
		}
		message := object()
		for i := range fields.Len() {
			field := fields.Get(i)
			if oneof := field.ContainingOneof(); oneof == nil || oneof.Fields().Get(0) == field {
				m.set(message, string(field.Name()), m.field(field))
			}
		}
		return message
	})
}

func (m *maker) field(d protoreflect.FieldDescriptor) *format.Node {
	if d.IsMap() {
		return object()
	}
	element := m.element(d)
	switch {
	case !d.IsList():
		return element
	case element != nil && element.Kind == format.Null:
		return array(nil)
	}
	return array(element)
}

func (m *maker) element(d protoreflect.FieldDescriptor) *format.Node {
	if !m.affords(0) {
		return nil
	}
	switch d.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		return m.message(d.Message())
	case protoreflect.EnumKind:
		return m.given(text(string(d.Enum().Values().Get(0).Name())))
	case protoreflect.BoolKind:
		return no()
	case protoreflect.StringKind, protoreflect.BytesKind:
		return text("")
	}
	return zero()
}
