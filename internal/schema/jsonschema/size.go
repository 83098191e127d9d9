package jsonschema

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/registry/format"
)

// The library's compiler cannot be cancelled, and takes minutes for some schemas: it searches all subschemas for each subschema, and builds
// the path of each once for every step of that path. So its work is estimated in advance, and a schema is refused if it would not be
// compiled while a client waits.

// maxWork is the longest that a schema may keep the compiler busy, in nanoseconds of a processor of 2024.
const maxWork = 10e9

// What the keywords of a schema have below them. The other keywords have no schemas.
const (
	aSchema  = iota + 1
	schemas  // an array of schemas
	byName   // an object of schemas
	anyOther // a schema or an array of schemas
)

var subschemas = map[string]int{
	"allOf": schemas, "anyOf": schemas, "oneOf": schemas, "prefixItems": schemas, "items": anyOther,
	"properties": byName, "patternProperties": byName, "definitions": byName, "$defs": byName, "dependencies": byName, "dependentSchemas": byName,
	"not": aSchema, "if": aSchema, "then": aSchema, "else": aSchema, "contains": aSchema, "propertyNames": aSchema, "contentSchema": aSchema,
	"additionalItems": aSchema, "additionalProperties": aSchema, "unevaluatedItems": aSchema, "unevaluatedProperties": aSchema,
}

// size has the measures on which the cost of compiling depends.
type size struct {
	parts     float64         // schemas within the schema, and itself
	paths     float64         // bytes of their paths
	prefixes  float64         // bytes of all beginnings of their paths
	ids       float64         // parts with an address of their own
	elsewhere map[string]bool // the targets of $ref for which isPart is false
	err       error
}

// work estimates how long the compiler takes, in nanoseconds. The factors are measured.
func (s *size) work() float64 {
	return s.parts*(6*s.parts+0.03*s.paths+10*s.ids+300*float64(len(s.elsewhere))) + s.prefixes
}

// checkSize refuses what the compiler would take too long for: a schema with its references.
func checkSize(documents []*format.Node) error {
	s := size{elsewhere: make(map[string]bool)}
	for _, d := range documents {
		s.schema(d, 0, 1)
	}
	if s.err == nil && s.work() > maxWork {
		return fmt.Errorf("the schema is too large to be compiled: with its references it has %.0f parts, whose paths have %.0f bytes together", s.parts, s.paths)
	}
	return s.err
}

func (s *size) schema(n *format.Node, path, depth int) {
	if n.Kind != format.Object && n.Kind != format.Bool {
		return
	}
	s.parts++
	s.paths += float64(path)
	s.prefixes += float64(path) * float64(depth) / 2
	for i, key := range n.Keys {
		value := n.Items[i]
		below, deeper := path+len(key)+1, depth+1
		switch how := subschemas[key]; {
		case how == aSchema, how == anyOther && value.Kind != format.Array:
			s.schema(value, below, deeper)
		case how == schemas && value.Kind == format.Array, how == anyOther:
			for _, item := range value.Items {
				s.schema(item, below+6, deeper+1)
			}
		case how == byName && value.Kind == format.Object:
			for k, name := range value.Keys {
				s.schema(value.Items[k], below+len(name)+1, deeper+1)
			}
		case key == "$id" || key == "id":
			s.ids++
		case key == "$ref" && value.Kind == format.String && !isPart(value.Text):
			s.elsewhere[value.Text] = true
		case how == 0:
			s.numbers(value)
		}
	}
}

// isPart reports whether a $ref leads to a location that has a schema by the rules. The compiler copies what it knows for each other location.
func isPart(ref string) bool {
	_, fragment, _ := strings.Cut(ref, "#")
	words := strings.Split(fragment, "/")[1:]
	for len(words) > 0 {
		how := subschemas[words[0]]
		words = words[1:]
		if how == schemas || how == byName || how == anyOther && len(words) > 0 && words[0] != "" && words[0][0] <= '9' {
			if len(words) == 0 {
				return false
			}
			words = words[1:]
		} else if how == 0 {
			return false
		}
	}
	return true
}

// maxExponent bounds the digits of a number: the compiler computes them all. A double has 308.
const maxExponent = 1000

func (s *size) numbers(n *format.Node) {
	if n.Kind == format.Number {
		if at := strings.IndexAny(n.Text, "eE"); at >= 0 {
			if exponent, err := strconv.Atoi(n.Text[at+1:]); err != nil || max(exponent, -exponent) > maxExponent {
				s.err = n.Errorf("the exponent of %s is larger than %d", n.Text, maxExponent)
			}
		}
	}
	for _, item := range n.Items {
		s.numbers(item)
	}
}
