package example

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/registry/format"
)

// avroTypes generates the example for an Avro schema.
type avroTypes struct {
	*maker
	named map[string]*format.Node // by their full names
}

// fullName returns the full name of a type, and the namespace of the types inside it.
func fullName(name, namespace string) (full, inner string) {
	if space, _, found := strings.CutLast(name, "."); found {
		return name, space
	}
	return namespace + "." + name, namespace
}

func nameOf(n *format.Node, namespace string) (full, inner string) {
	if own := n.Get("namespace"); own != nil {
		namespace = own.Text
	}
	return fullName(textOf(n, "name"), namespace)
}

// define finds the named types, also in the branches of unions that the example does not take.
func (a avroTypes) define(n *format.Node, namespace string) {
	if n == nil {
		return
	}
	if n.Kind == format.Array {
		for _, branch := range n.Items {
			a.define(branch, namespace)
		}
	}
	if n.Get("name") != nil {
		var name string
		name, namespace = nameOf(n, namespace)
		a.named[name] = n
	}
	for _, field := range itemsOf(n, "fields") {
		a.define(field.Get("type"), namespace)
	}
	a.define(cmp.Or(n.Get("items"), n.Get("values")), namespace)
}

func (a avroTypes) value(n *format.Node, namespace string) *format.Node {
	if n == nil || !a.affords(0) {
		return nil
	}
	if n.Kind == format.Array {
		return a.union(n, namespace)
	}
	if value := a.logicalValue(n); value != nil {
		return value
	}
	switch kind := cmp.Or(textOf(n, "type"), n.Text); kind {
	case "null":
		return null()
	case "boolean":
		return no()
	case "int", "long", "float", "double":
		return zero()
	case "string", "bytes":
		return text("")
	case "fixed":
		size, _ := strconv.Atoi(textOf(n, "size")) // the parser has checked it
		return a.given(text(strings.Repeat("0", min(max(size, 0), maxBytes))))
	case "enum":
		if symbols := itemsOf(n, "symbols"); len(symbols) > 0 {
			return a.given(symbols[0])
		}
		return nil
	case "array":
		return array(a.value(n.Get("items"), namespace))
	case "map":
		return a.set(object(), "key", a.value(n.Get("values"), namespace))
	case "record", "error":
		name, inner := nameOf(n, namespace)
		return a.within(name, func() *format.Node { return a.record(n, inner) })
	default:
		name, inner := fullName(kind, namespace)
		if a.named[name] == nil { // a type without a namespace
			name, inner = fullName(kind, "")
		}
		return a.value(a.named[name], inner)
	}
}

func (a avroTypes) record(n *format.Node, namespace string) *format.Node {
	record := object()
	for _, field := range itemsOf(n, "fields") {
		value := a.value(field.Get("type"), namespace)
		if value == nil {
			return nil
		}
		a.set(record, textOf(field, "name"), value)
	}
	return record
}

// union takes null last, since the other branches show more.
func (a avroTypes) union(n *format.Node, namespace string) (last *format.Node) {
	for _, branch := range n.Items {
		if last = cmp.Or(a.value(branch, namespace), last); last != nil && last.Kind != format.Null {
			break
		}
	}
	return last
}

// logicalValue returns nil for a type whose plain value will do.
func (a avroTypes) logicalValue(n *format.Node) *format.Node {
	name := textOf(n, "logicalType")
	switch t := logical.ByAvro(textOf(n, "type"), name, ""); {
	case t.Kind == logical.Decimal, name == "big-decimal":
		return zero()
	case name == logical.DebeziumUUID.Avro: // a string or a fixed
		return text(zeroUUID)
	case t.Kind == logical.Date:
		return a.time(time.DateOnly)
	case t.Kind == logical.Time:
		return a.time(time.TimeOnly)
	case t.Kind == logical.Timestamp && t.Zoned:
		return a.time(time.RFC3339)
	case t.Kind == logical.Timestamp:
		return a.time("2006-01-02T15:04:05")
	}
	return nil
}
