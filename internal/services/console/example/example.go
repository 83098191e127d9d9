// Package example makes a JSON value that fits a schema, as a start for a record that a user types.
package example

import (
	"errors"
	"time"

	"github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/schema/protobuf"
	"github.com/millrace-io/millrace/registry/format"
)

// A small schema can describe a huge value, since it may use each type many times.
const (
	maxValues = 2000
	maxBytes  = 64 << 10
)

// ErrTooLarge is the error for a schema whose example would be too long to edit.
var ErrTooLarge = errors.New("the schema is too large for an example")

// Of returns an example in the JSON that serde's EncodePlain takes. Its times are now. Of a JSON Schema it keeps the types, and may
// miss other constraints, such as patterns. Of a Protobuf schema it takes the named message, or the first one for "".
func Of(schema format.Parsed, message string, now time.Time) (string, error) {
	m := &maker{now: now.UTC(), open: map[string]bool{}}
	var value *format.Node
	switch s := schema.(type) {
	case *protobuf.Schema:
		index, err := s.MessageIndex(message)
		if err != nil {
			return "", err
		}
		chosen := s.File().Messages().Get(index[0])
		for _, i := range index[1:] {
			chosen = chosen.Messages().Get(i)
		}
		value = m.message(chosen)
	case *avro.Schema:
		tree, err := format.ParseJSON(s.Resolved())
		if err != nil {
			return "", err
		}
		types := avroTypes{m, map[string]*format.Node{}}
		types.define(tree, "")
		value = types.value(tree, "")
	default:
		tree, err := format.ParseJSON(s.Canonical())
		if err != nil {
			return "", err
		}
		value = m.jsonSchema(tree, tree)
	}
	if !m.affords(0) {
		return "", ErrTooLarge
	}
	if value == nil {
		return "", errors.New("the schema describes no finite value")
	}
	return value.String(), nil
}

// maker makes one example. Its methods return nil for a type that contains itself, and the caller then leaves the value out.
type maker struct {
	now           time.Time
	open          map[string]bool // the named types around the present value
	values, bytes int
}

// affords counts a value and its text, and reports whether the example may grow.
func (m *maker) affords(bytes int) bool {
	m.values, m.bytes = m.values+1, m.bytes+bytes
	return m.values < maxValues && m.bytes < maxBytes
}

// within makes the value of a named type, unless that is under way.
func (m *maker) within(name string, value func() *format.Node) *format.Node {
	if m.open[name] {
		return nil
	}
	m.open[name] = true
	defer delete(m.open, name)
	return value()
}

// given returns a value that the schema itself has.
func (m *maker) given(value *format.Node) *format.Node {
	m.affords(len(value.String()))
	return value
}

// set adds a member to an object, unless the value is nil.
func (m *maker) set(object *format.Node, name string, value *format.Node) *format.Node {
	if value != nil && m.affords(len(name)) {
		object.Keys, object.Items = append(object.Keys, name), append(object.Items, value)
	}
	return object
}

func (m *maker) time(layout string) *format.Node { return text(m.now.Format(layout)) }

func text(s string) *format.Node { return &format.Node{Kind: format.String, Text: s} }
func zero() *format.Node         { return &format.Node{Kind: format.Number, Text: "0"} }
func no() *format.Node           { return &format.Node{Kind: format.Bool, Text: "false"} }
func null() *format.Node         { return &format.Node{Kind: format.Null, Text: "null"} }
func object() *format.Node       { return &format.Node{Kind: format.Object} }

// array has the element, unless that is nil.
func array(element *format.Node) *format.Node {
	if element == nil {
		return &format.Node{Kind: format.Array}
	}
	return &format.Node{Kind: format.Array, Items: []*format.Node{element}}
}

const zeroUUID = "00000000-0000-0000-0000-000000000000"

// textOf returns the text of a member, "" if it is missing.
func textOf(n *format.Node, name string) string {
	if member := n.Get(name); member != nil {
		return member.Text
	}
	return ""
}

// itemsOf returns the elements of a member, none if it is missing.
func itemsOf(n *format.Node, name string) []*format.Node {
	if member := n.Get(name); member != nil {
		return member.Items
	}
	return nil
}
