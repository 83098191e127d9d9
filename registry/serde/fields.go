package serde

import (
	"slices"

	"github.com/twmb/avro"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace-io/millrace/registry/format"
)

// Field is what a schema declares of a field of its records, in the terms of JSON.
type Field struct {
	// Kind is String, Number or Bool. It is 0 for a field of another type, or of several.
	Kind format.Kind
	// Nullable says that the field takes null. Optional says that it may be left out.
	Nullable, Optional bool
}

// Fields returns the fields at the top of the schema by name, as EncodeRow takes them. A schema that is no record has none.
func (s *Serde) Fields() map[string]Field { return s.codec.fields() }

func (c *avroCodec) fields() map[string]Field {
	all := make(map[string]Field)
	for _, f := range c.schema.Root().Fields {
		branches := []avro.SchemaNode{f.Type}
		if f.Type.Type == "union" {
			branches = slices.Clone(f.Type.Branches)
		}
		others := slices.DeleteFunc(branches, func(n avro.SchemaNode) bool { return n.Type == "null" })
		field := Field{Nullable: len(others) < len(branches), Optional: f.HasDefault}
		if len(others) == 1 {
			field.Kind = c.kindOf(&others[0])
		}
		all[f.Name] = field
	}
	return all
}

func (c *avroCodec) kindOf(n *avro.SchemaNode) format.Kind {
	if named := c.json.Footprint().Named(n.Type); named != nil {
		n = named
	}
	switch {
	case n.LogicalType == "decimal":
		return format.Number
	case n.Type == "string" || n.Type == "enum":
		return format.String
	case n.Type == "boolean":
		return format.Bool
	case n.LogicalType == "" && slices.Contains([]string{"int", "long", "float", "double"}, n.Type):
		return format.Number
	}
	return 0
}

func (c *protobufCodec) fields() map[string]Field {
	all, declared := make(map[string]Field), c.written.Fields()
	for i := range declared.Len() {
		f, field := declared.Get(i), Field{Nullable: true, Optional: true}
		switch f.Kind() {
		case protoreflect.StringKind, protoreflect.BytesKind:
			field.Kind = format.String
		case protoreflect.BoolKind:
			field.Kind = format.Bool
		case protoreflect.EnumKind, protoreflect.MessageKind, protoreflect.GroupKind:
		default:
			field.Kind = format.Number
		}
		all[string(f.Name())], all[f.JSONName()] = field, field
	}
	return all
}

var jsonKinds = map[string]format.Kind{"string": format.String, "number": format.Number, "integer": format.Number, "boolean": format.Bool}

func (c *jsonCodec) fields() map[string]Field {
	root, err := format.ParseJSON(c.schema.Canonical())
	if err != nil || root.Get("properties") == nil {
		return nil
	}
	all, properties, required := make(map[string]Field), root.Get("properties"), textsOf(root.Get("required"))
	for i, name := range properties.Keys {
		types := textsOf(properties.Items[i].Get("type"))
		others := slices.DeleteFunc(slices.Clone(types), func(t string) bool { return t == "null" })
		field := Field{Nullable: len(types) == 0 || len(others) < len(types), Optional: !slices.Contains(required, name)}
		if len(others) == 1 {
			field.Kind = jsonKinds[others[0]]
		}
		all[name] = field
	}
	return all
}

// textsOf returns a string, or the strings of an array.
func textsOf(n *format.Node) (texts []string) {
	if n == nil {
		return nil
	}
	if n.Kind == format.String {
		return []string{n.Text}
	}
	for _, item := range n.Items {
		texts = append(texts, item.Text)
	}
	return texts
}
