package jsonschema

import (
	"encoding/json"
	"maps"
	"slices"

	library "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/millrace-io/millrace/registry/format"
)

// kindSet is a set of the kinds of JSON, with a bit for each of kindList.
type kindSet uint

var kindList = []format.Kind{format.Null, format.Bool, format.Number, format.String, format.Array, format.Object}

const (
	nulls kindSet = 1 << iota
	booleans
	numbers
	texts
	arrays
	objects
)

var kindsByType = map[string]kindSet{"null": nulls, "boolean": booleans, "number": numbers, "integer": numbers, "string": texts,
	"array": arrays, "object": objects}

const allKinds = ^kindSet(0)

// constraint is what a schema asks of a value, or of a property of its instances.
type constraint struct {
	kinds     kindSet
	mentioned bool // a branch that does not mention a property does not widen what the others allow
	required  bool
}

var noDemand = constraint{kinds: allKinds}

func (d constraint) and(other constraint) constraint {
	return constraint{d.kinds & other.kinds, d.mentioned || other.mentioned, d.required || other.required}
}

// combiner combines what the parts of a schema demand, through its references and branches. It visits each part once.
type combiner struct {
	own  func(*library.Schema) constraint
	seen map[*library.Schema]constraint
}

func combine(s *library.Schema, own func(*library.Schema) constraint) constraint {
	return combiner{own, map[*library.Schema]constraint{}}.of(s)
}

func (c combiner) of(s *library.Schema) constraint {
	if s == nil {
		return noDemand
	}
	if d, found := c.seen[s]; found {
		return d
	}
	c.seen[s] = noDemand
	d := c.of(s.Ref)
	if s.Ref == nil || s.DraftVersion >= 2019 { // older drafts ignore what stands next to a $ref
		d = d.and(c.own(s)).and(c.of(s.RecursiveRef)).and(c.either(s.AnyOf)).and(c.either(s.OneOf))
		for _, part := range s.AllOf {
			d = d.and(c.of(part))
		}
		if s.DynamicRef != nil {
			d = d.and(c.of(s.DynamicRef.Ref))
		}
		if s.If != nil {
			d = d.and(c.either([]*library.Schema{s.Then, s.Else}))
		}
	}
	c.seen[s] = d
	return d
}

func (c combiner) either(branches []*library.Schema) constraint {
	d := constraint{required: len(branches) > 0}
	for _, branch := range branches {
		one := c.of(branch)
		if d.required = d.required && one.required; one.mentioned {
			d.kinds, d.mentioned = d.kinds|one.kinds, true
		}
	}
	if !d.mentioned {
		d.kinds = allKinds
	}
	return d
}

// valueDemand returns the kinds that the keywords type, enum and const allow.
func valueDemand(s *library.Schema) constraint {
	d := constraint{kinds: allKinds, mentioned: true}
	if s.Bool != nil && !*s.Bool {
		d.kinds = 0
	}
	if s.Types != nil {
		var named kindSet
		for _, name := range s.Types.ToStrings() {
			named |= kindsByType[name]
		}
		d.kinds &= named
	}
	if s.Enum != nil {
		d.kinds &= kindsOf(s.Enum.Values...)
	}
	if s.Const != nil {
		d.kinds &= kindsOf(*s.Const)
	}
	return d
}

func kindsOf(values ...any) (all kindSet) {
	for _, v := range values {
		switch v.(type) {
		case nil:
			all |= nulls
		case bool:
			all |= booleans
		case json.Number:
			all |= numbers
		case string:
			all |= texts
		case []any:
			all |= arrays
		default:
			all |= objects
		}
	}
	return all
}

// Property returns the kinds of JSON that a property at the top of an instance can have, and whether every instance has the property.
// It follows references and combinations. The schema may still refuse a value of such a kind.
func (s *Schema) Property(name string) (allowed []format.Kind, required bool) {
	d := combine(s.compiled, func(object *library.Schema) constraint {
		var parts []*library.Schema
		if part := object.Properties[name]; part != nil {
			parts = append(parts, part)
		}
		for expression, part := range object.PatternProperties {
			if p, ours := expression.(*pattern); ours && p.Regexp.MatchString(name) { // the meter belongs to validations
				parts = append(parts, part)
			}
		}
		if additional, is := object.AdditionalProperties.(*library.Schema); is && parts == nil {
			parts = append(parts, additional)
		}
		d := constraint{kinds: allKinds, required: slices.Contains(object.Required, name)}
		for _, part := range parts {
			d = d.and(combine(part, valueDemand))
		}
		return d
	})
	for bit, kind := range kindList {
		if d.kinds&(1<<bit) != 0 {
			allowed = append(allowed, kind)
		}
	}
	return allowed, d.required
}

// PropertyNames returns the names that the schema gives to properties at the top of an instance.
func (s *Schema) PropertyNames() []string {
	var names []string
	combine(s.compiled, func(object *library.Schema) constraint {
		names = slices.AppendSeq(names, maps.Keys(object.Properties))
		return noDemand
	})
	slices.Sort(names)
	return slices.Compact(names)
}
