package avrojson

import (
	"math"
	"regexp"
	"slices"
	"sync"

	"github.com/twmb/avro"

	avroformat "github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/schema/jsonout"
	"github.com/millrace-io/millrace/registry/format"
)

// plainBranch writes the value of a union with its tag only where Encode needs that, since scripts read the bare value more easily.
func (s *Schema) plainBranch(union, of *avro.SchemaNode, t avroformat.Type, bare Value) Value {
	if !mixed(union) {
		return bare
	}
	var needsTag func(w *Writer, before avroformat.Cursor) bool // of the value that has just been written
	switch {
	case isRecord(of):
		needs := sync.OnceValue(func() bool {
			return s.needsTag(union, of, objectWith(of.Fields, func(f avro.SchemaField) string { return f.Name }))
		})
		needsTag = func(*Writer, avroformat.Cursor) bool { return needs() }
	case isMap(of):
		needsTag = func(w *Writer, _ avroformat.Cursor) bool {
			return s.needsTag(union, of, objectWith(w.lastMap, func(m jsonout.Member) string { return string(m.Key) }))
		}
	case isArray(of), of.Type == "boolean":
		return bare
	case logicalType(of) != "" && of.Type != "string":
		needsTag = func(*Writer, avroformat.Cursor) bool { return true }
	default:
		needsTag = func(_ *Writer, before avroformat.Cursor) bool { return s.needsTag(union, of, scalarAt(&before, t)) }
	}
	label := jsonout.Quote(format.AppendString).Label(tag(of))
	return func(w *Writer) {
		start, before := len(w.B), w.Cursor
		if bare(w); !w.Failed() && needsTag(w, before) {
			w.Wrap(start, label)
		}
	}
}

// objectWith returns an object that has the names of some members, without their values.
func objectWith[T any](members []T, name func(T) string) map[string]any {
	object := make(map[string]any, len(members))
	for _, m := range members {
		object[name(m)] = nil
	}
	return object
}

// scalarAt reads a valid number, or a value that JSON has as a string.
func scalarAt(c *avroformat.Cursor, t avroformat.Type) any {
	switch t.Kind() {
	case "int", "long":
		return c.Long()
	case "float":
		return float64(c.Float())
	case "double":
		return c.Double()
	case "enum":
		return t.Symbols()[c.Long()]
	}
	return string(c.Content(t))
}

// floatWord matches the strings that package avro may read as a float.
var floatWord = regexp.MustCompile(`^(?i:[-+]?(nan|inf|infinity))$`)

// needsTag reports whether Encode would take the bare JSON of a value for another branch of its union.
// A plain number needs none if that branch holds the same number. The value is an int64, a float64, a string or an object.
func (s *Schema) needsTag(union, of *avro.SchemaNode, v any) bool {
	precedes := func(takes func(*avro.SchemaNode) bool) bool {
		return s.branch(union, func(n *avro.SchemaNode) bool { return n == of || takes(n) }) != of
	}
	text := func(text string) bool {
		return s.textBranch(union, text) != of || precedes(isFloat) && floatWord.MatchString(text)
	}
	number := func(f float64, fitsDouble bool) bool {
		if math.IsNaN(f) || math.IsInf(f, 0) { // it is written as a string, which a decimal may refuse wherever it stands
			return precedes(isText) || s.branch(union, isDecimal) != &none
		}
		return precedes(func(n *avro.SchemaNode) bool {
			return isDecimal(n) || isTime(n) || isFloat(n) && !fitsDouble || n.Type == "float" && float64(float32(f)) != f
		})
	}
	switch v := v.(type) {
	case int64:
		return number(float64(v), -1<<53 <= v && v <= 1<<53)
	case float64:
		return number(v, true) || s.changesInAnotherBranch(union, of, v)
	case string:
		return text(v)
	case map[string]any:
		seemsTagged := len(v) == 1 && s.branch(union, func(n *avro.SchemaNode) bool { return namesBranch(v, n) }) != &none
		return seemsTagged || s.objectBranch(union, v) != of
	}
	return true
}

// changesInAnotherBranch reports whether Encode would store the shortest digits of a float in a branch where they have another value.
func (s *Schema) changesInAnotherBranch(union, of *avro.SchemaNode, f float64) bool {
	if !s.numbers || math.IsNaN(f) || math.IsInf(f, 0) {
		return false
	}
	number := string(appendFloat(nil, f, bitsOf(of)))
	chosen := s.numberBranch(union, number, takesNumber)
	return chosen != of && (!isExactly(number, f) || f == 0 && math.Signbit(f) && !isFloat(chosen))
}

// objectBranch returns the record or the map that an object without a tag is.
func (s *Schema) objectBranch(n *avro.SchemaNode, v map[string]any) *avro.SchemaNode {
	return s.branch(n, func(b *avro.SchemaNode) bool { return isMap(b) || isRecord(b) && (!mixed(n) || hasFields(b, v)) })
}

// tagsOf returns the names by which package avro selects a branch.
func tagsOf(n *avro.SchemaNode) []string {
	return []string{tag(n), n.Name, n.Type + "." + n.LogicalType}
}

// namesBranch reports whether a member of an object has a name of a branch.
func namesBranch(v map[string]any, n *avro.SchemaNode) bool {
	return slices.ContainsFunc(tagsOf(n), func(name string) bool {
		_, has := v[name]
		return has
	})
}
