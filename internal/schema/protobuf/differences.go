package protobuf

import (
	"context"
	"fmt"
	"strconv"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace-io/millrace/registry/format"
)

// Differences compares fields by their numbers, as the wire has them, after the rules of Confluent's registry.
func (s *Schema) Differences(writer format.Parsed, lenient bool) []format.Difference {
	found, _ := s.Compare(context.Background(), writer, lenient)
	return found
}

// maxSteps bounds a comparison to about a second.
const maxSteps = 5_000_000

// Compare is Differences, and stops when a context ends.
func (s *Schema) Compare(ctx context.Context, writer format.Parsed, _ bool) ([]format.Difference, error) {
	c := &comparison{steps: format.NewSteps(ctx, maxSteps), seen: make(map[[2]protoreflect.FullName]bool), numbers: make(map[protoreflect.MessageDescriptor]fields)}
	from, to := writer.(*Schema).file, s.file
	if from.Package() != to.Package() {
		c.add("PACKAGE_CHANGED", "#/", "The package at '%s' in the {reader} schema does not match the package in the {writer} schema")
	}
	c.messages(from.Messages(), to.Messages(), "#")
	return c.steps.Result(c.found)
}

type comparison struct {
	steps   *format.Steps
	found   []format.Difference
	seen    map[[2]protoreflect.FullName]bool // pairs of messages that are compared, or were
	numbers map[protoreflect.MessageDescriptor]fields
}

// fields indexes the fields of a message by number, because the compiler's descriptors use a linear search.
type fields map[protoreflect.FieldNumber]protoreflect.FieldDescriptor

func (c *comparison) fieldsOf(m protoreflect.MessageDescriptor) fields {
	all := c.numbers[m]
	if all == nil {
		all = make(fields, m.Fields().Len())
		for i := range m.Fields().Len() {
			all[m.Fields().Get(i).Number()] = m.Fields().Get(i)
		}
		c.numbers[m] = all
	}
	return all
}

// add records a difference. text is a format string with one verb, for the path.
func (c *comparison) add(kind, path, text string) {
	if !c.steps.Take(1 + len(path)/64) {
		return
	}
	c.found = append(c.found, format.Difference{Kind: kind, Path: path, Text: fmt.Sprintf(text, path)})
}

func (c *comparison) messages(from, to protoreflect.MessageDescriptors, path string) {
	if !c.steps.Take((from.Len() + to.Len()) / 8) {
		return
	}
	names := make(map[protoreflect.Name]protoreflect.MessageDescriptor, to.Len())
	for i := range to.Len() {
		names[to.Get(i).Name()] = to.Get(i)
	}
	for i := range from.Len() {
		m := from.Get(i)
		if !c.steps.Take(1 + len(path)/64) {
			return
		}
		subpath := path + "/" + string(m.Name())
		switch other := names[m.Name()]; {
		case m.IsMapEntry():
		case other == nil:
			c.add("MESSAGE_REMOVED", subpath, "The {reader} schema is missing a message type at path '%s' in the {writer} schema")
		default:
			c.message(m, other, subpath)
		}
	}
}

func (c *comparison) message(from, to protoreflect.MessageDescriptor, path string) {
	pair := [2]protoreflect.FullName{from.FullName(), to.FullName()}
	if c.seen[pair] {
		return
	}
	c.seen[pair] = true
	was, is := c.fieldsOf(from), c.fieldsOf(to)
	survivors := make(map[protoreflect.OneofDescriptor]bool)
	c.oneofs(was, to, path)
	for i := range from.Fields().Len() {
		f := from.Fields().Get(i)
		if !c.steps.Take(1 + len(path)/64) {
			return
		}
		subpath := path + "/" + strconv.Itoa(int(f.Number()))
		other := is[f.Number()]
		switch {
		case other != nil:
			c.field(f, other, subpath)
		case oneof(f) != nil:
			left, known := survivors[oneof(f)]
			if !known {
				left = survives(oneof(f), to, is)
				survivors[oneof(f)] = left
			}
			if left {
				c.add("ONEOF_FIELD_REMOVED", subpath, "The {reader} schema is missing a field of a oneof at path '%s' in the {writer} schema")
			}
		case f.Cardinality() == protoreflect.Required:
			c.add("REQUIRED_FIELD_REMOVED", subpath, "The {reader} schema is missing a required field at path '%s' in the {writer} schema")
		}
	}
	for i := range to.Fields().Len() {
		if f := to.Fields().Get(i); f.Cardinality() == protoreflect.Required && was[f.Number()] == nil {
			c.add("REQUIRED_FIELD_ADDED", path+"/"+strconv.Itoa(int(f.Number())), "The {reader} schema has a required field at path '%s' that is missing in the {writer} schema")
		}
	}
	c.messages(from.Messages(), to.Messages(), path)
}

// oneof is the oneof that a field was written in, nil for none; proto3 makes one for each optional field.
func oneof(f protoreflect.FieldDescriptor) protoreflect.OneofDescriptor {
	if o := f.ContainingOneof(); o != nil && !o.IsSynthetic() {
		return o
	}
	return nil
}

// survives reports whether a message still has a field of a oneof, or the oneof itself.
func survives(o protoreflect.OneofDescriptor, m protoreflect.MessageDescriptor, left fields) bool {
	if other := m.Oneofs().ByName(o.Name()); other != nil && !other.IsSynthetic() {
		return true
	}
	for i := range o.Fields().Len() {
		if left[o.Fields().Get(i).Number()] != nil {
			return true
		}
	}
	return false
}

// oneofs looks for fields that could be set together, and cannot any more.
func (c *comparison) oneofs(from fields, to protoreflect.MessageDescriptor, path string) {
	for i := range to.Oneofs().Len() {
		o := to.Oneofs().Get(i)
		if o.IsSynthetic() {
			continue
		}
		groups, alone := make(map[string]bool), 0
		for j := range o.Fields().Len() {
			switch f := from[o.Fields().Get(j).Number()]; {
			case f == nil:
			case oneof(f) != nil:
				groups[string(oneof(f).Name())] = true
			default:
				groups[strconv.Itoa(int(f.Number()))] = true
				alone++
			}
		}
		if len(groups) < 2 {
			continue
		}
		if subpath := path + "/" + string(o.Name()); alone > 1 {
			c.add("MULTIPLE_FIELDS_MOVED_TO_ONEOF", subpath, "Several fields of the {writer} schema are in one oneof at path '%s' in the {reader} schema")
		} else {
			c.add("FIELD_MOVED_TO_EXISTING_ONEOF", subpath, "A field of the {writer} schema was moved to an existing oneof at path '%s' in the {reader} schema")
		}
	}
}

// wire is what can be read as what: kinds with the same number have the same bytes.
var wire = map[protoreflect.Kind]int{
	protoreflect.Int32Kind: 1, protoreflect.Int64Kind: 1, protoreflect.Uint32Kind: 1, protoreflect.Uint64Kind: 1, protoreflect.BoolKind: 1, protoreflect.EnumKind: 1,
	protoreflect.Sint32Kind: 2, protoreflect.Sint64Kind: 2, protoreflect.StringKind: 3, protoreflect.BytesKind: 3,
	protoreflect.Fixed32Kind: 4, protoreflect.Sfixed32Kind: 4, protoreflect.Fixed64Kind: 5, protoreflect.Sfixed64Kind: 5,
	protoreflect.FloatKind: 6, protoreflect.DoubleKind: 7, protoreflect.MessageKind: 8, protoreflect.GroupKind: 9,
}

func (c *comparison) field(from, to protoreflect.FieldDescriptor, path string) {
	isMessage := func(f protoreflect.FieldDescriptor) bool { return f.Message() != nil }
	switch {
	case from.IsMap() != to.IsMap() || isMessage(from) != isMessage(to):
		c.add("FIELD_KIND_CHANGED", path, "The kind of a field at path '%s' in the {reader} schema does not match its kind in the {writer} schema")
	case from.IsMap():
		c.field(from.MapKey(), to.MapKey(), path)
		c.field(from.MapValue(), to.MapValue(), path)
	case wire[from.Kind()] != wire[to.Kind()]:
		c.add("FIELD_SCALAR_KIND_CHANGED", path, "The kind of a SCALAR field at path '%s' in the {reader} schema does not match its kind in the {writer} schema")
	case isMessage(from):
		c.named(from.Message(), to.Message(), path)
	case from.Cardinality() != to.Cardinality() && wire[from.Kind()] != 3 && labelled(from) && labelled(to):
		c.add("FIELD_NUMERIC_LABEL_CHANGED", path, "The label of a numeric field at path '%s' in the {reader} schema does not match its label in the {writer} schema")
	}
}

// labelled reports whether the source has a label. Confluent's registry compares only those that are written.
func labelled(f protoreflect.FieldDescriptor) bool {
	return f.ParentFile().Syntax() != protoreflect.Proto3 || f.Cardinality() == protoreflect.Repeated || f.HasOptionalKeyword()
}

// named compares the types of two fields: they have the same name, but for the package, and get along themselves.
func (c *comparison) named(from, to protoreflect.MessageDescriptor, path string) {
	if local(from) != local(to) {
		c.add("FIELD_NAMED_TYPE_CHANGED", path, "The type of a MESSAGE field at path '%s' in the {reader} schema does not match its type in the {writer} schema")
		return
	}
	before := len(c.found)
	c.message(from, to, path)
	if len(c.found) > before {
		c.add("FIELD_NAMED_TYPE_CHANGED", path, "The type of a MESSAGE field at path '%s' in the {reader} schema does not match its type in the {writer} schema")
	}
}

func local(m protoreflect.MessageDescriptor) string {
	if p := m.ParentFile().Package(); p != "" {
		return string(m.FullName())[len(p)+1:]
	}
	return string(m.FullName())
}
