package jsonschema

import (
	library "github.com/santhosh-tekuri/jsonschema/v6"
)

// shape is one assertion that a schema makes about values. A schema with several assertions is the conjunction of their shapes.
type shape struct {
	kind kind
	s    *library.Schema
	subs []*library.Schema // of a combination
	// typed are the shapes of an implicit combination: one for each of several types, or for each of several assertions.
	typed []*shape
	how   combination
}

type kind byte

const (
	anything kind = iota
	nothing
	text
	number
	boolean
	null
	array
	object
	enum
	constant
	not
	combined
	conditional
)

type combination byte

const (
	allOf combination = iota
	anyOf
	oneOf
)

func (c combination) String() string { return [...]string{"allOf", "anyOf", "oneOf"}[c] }

// shapes finds the shape of schemas, each once: pairs of shapes are compared by identity.
type shapes map[*library.Schema]*shape

func (all shapes) of(s *library.Schema) *shape {
	if s == nil {
		return nil
	}
	seen := 0
	for s.Ref != nil && (s.DraftVersion < 2019 || bare(s)) { // older drafts ignore what stands next to a $ref
		if s = s.Ref; seen > 1000 {
			break // a $ref to itself says nothing
		}
		seen++
	}
	if known := all[s]; known != nil {
		return known
	}
	found := new(shape)
	all[s] = found
	*found = all.find(s)
	return found
}

// bare reports whether a schema says nothing besides its $ref.
func bare(s *library.Schema) bool {
	return s.Types == nil && s.Enum == nil && s.Const == nil && s.Not == nil && len(s.AllOf)+len(s.AnyOf)+len(s.OneOf) == 0 && len(sniffed(s)) == 0
}

func (all shapes) find(s *library.Schema) shape {
	if s.Bool != nil {
		if *s.Bool {
			return shape{kind: anything, s: s}
		}
		return shape{kind: nothing, s: s}
	}
	var constraints []*shape
	add := func(k kind) { constraints = append(constraints, &shape{kind: k, s: s}) }
	if s.Ref != nil && s.DraftVersion >= 2019 {
		constraints = append(constraints, all.of(s.Ref))
	}
	if s.Enum != nil {
		add(enum)
	}
	for how, subs := range [][]*library.Schema{s.AllOf, s.AnyOf, s.OneOf} {
		if len(subs) > 0 {
			constraints = append(constraints, &shape{kind: combined, s: s, subs: subs, how: combination(how)})
		}
	}
	if s.Not != nil {
		add(not)
	}
	if s.Const != nil {
		add(constant)
	}
	if s.If != nil {
		add(conditional)
	}
	if types := typesOf(s); len(types) == 1 {
		add(types[0])
	} else if len(types) > 1 {
		one := &shape{kind: combined, s: s, how: anyOf}
		for _, k := range types {
			one.typed = append(one.typed, &shape{kind: k, s: s})
		}
		constraints = append(constraints, one)
	} else {
		for _, k := range sniffed(s) {
			add(k)
		}
	}
	switch len(constraints) {
	case 0:
		return shape{kind: anything, s: s}
	case 1:
		return *constraints[0]
	}
	return shape{kind: combined, s: s, typed: constraints, how: allOf}
}

func typesOf(s *library.Schema) []kind {
	if s.Types == nil {
		return nil
	}
	var kinds []kind
	for _, name := range s.Types.ToStrings() {
		k := map[string]kind{"string": text, "number": number, "integer": number, "boolean": boolean, "null": null, "array": array, "object": object}[name]
		if len(kinds) == 0 || kinds[len(kinds)-1] != k {
			kinds = append(kinds, k)
		}
	}
	return kinds
}

// sniffed are the kinds that a schema without a type speaks of.
func sniffed(s *library.Schema) []kind {
	var kinds []kind
	if s.MinLength != nil || s.MaxLength != nil || s.Pattern != nil {
		kinds = append(kinds, text)
	}
	if s.Items != nil || s.Items2020 != nil || s.PrefixItems != nil || s.MinItems != nil || s.MaxItems != nil || s.UniqueItems || s.Contains != nil || s.AdditionalItems != nil || s.UnevaluatedItems != nil {
		kinds = append(kinds, array)
	}
	if s.Properties != nil || s.PatternProperties != nil || s.AdditionalProperties != nil || s.Required != nil || s.MinProperties != nil || s.MaxProperties != nil || s.PropertyNames != nil || s.Dependencies != nil || s.DependentRequired != nil || s.DependentSchemas != nil || s.UnevaluatedProperties != nil {
		kinds = append(kinds, object)
	}
	if s.Minimum != nil || s.Maximum != nil || s.ExclusiveMinimum != nil || s.ExclusiveMaximum != nil || s.MultipleOf != nil {
		kinds = append(kinds, number)
	}
	return kinds
}

// integer reports whether a number must be whole.
func integer(s *library.Schema) bool {
	if s.Types == nil {
		return false
	}
	whole := false
	for _, name := range s.Types.ToStrings() {
		if name == "number" {
			return false
		}
		whole = whole || name == "integer"
	}
	return whole
}

// members are the shapes of a combination.
func (all shapes) members(s *shape) []*shape {
	if s.typed != nil {
		return s.typed
	}
	members := make([]*shape, len(s.subs))
	for i, sub := range s.subs {
		members[i] = all.of(sub)
	}
	return members
}
