package plan

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// This file makes arrays of SQL, and has their functions.

// maxElements is the length of the longest array that a function makes of a single value.
const maxElements = 100_000

var errElements = fmt.Errorf("the result would have more than %d elements", maxElements)

// construct compiles array[…].
func (s scope) construct(e *syntax.Expr, elements []node) node {
	if slices.ContainsFunc(elements, func(n node) bool { return n.typ.ID == TypeArray }) {
		s.fail(e, "an array of arrays cannot be written with array[…]")
	}
	t := arrayType(s.unify(e, pointers(elements)...))
	return s.apply(e, elements, false, func(v []Value) (Value, error) { return arrayOf(v, Value{}) }).as(t)
}

// castToArray converts a text such as {a,b}, or each element of an array.
func (s scope) castToArray(e *syntax.Expr, n node, to Type) node {
	n = s.byValue(e, n)
	from := n.typ
	if from.ID == TypeUnknown || from.ID.isText() {
		return s.coerce(e, n, to)
	}
	element := from.elementType()
	if element.sampled || element.ID == TypeJSONB {
		from, element = Type{}, Type{}
	}
	if from.ID != TypeDynamic && from.ID != TypeArray || !castable(element.ID, to.elementType().ID) {
		s.fail(e, "%s cannot be cast to an array of %s", from.ID, to.elementType().ID)
	}
	convert := conversion(element, to.elementType())
	return s.strict(e, []node{n}, typed(func(v []Value) (Value, error) {
		all, err := from.elementsOf(v[0])
		for i := 0; i < len(all) && err == nil && convert != nil; i++ {
			if all[i].Kind != Null {
				all[i], err = convert(all[i])
			}
		}
		if err != nil {
			return Value{}, err
		}
		return arrayOf(all, Value{})
	}, asArray)).as(to)
}

// series compiles generate_series, as the array of its rows.
func (s scope) series(e *syntax.Expr, args []node) node {
	if len(args) == 2 {
		args = append(args, constant(integer(1)))
	}
	if args[0].typ.ID.isInstant() || args[1].typ.ID.isInstant() {
		to := TypeTimestampTZ
		if max(args[0].typ.ID, args[1].typ.ID) == TypeTimestamp {
			to = TypeTimestamp
		}
		args = []node{s.castTo(e, args[0], to), s.castTo(e, args[1], to), s.castTo(e, args[2], TypeInterval)}
	} else if t := s.unify(e, pointers(args)...); !t.ID.isExact() {
		s.fail(e, "generate_series takes integers, numerics, or two times and an interval")
	}
	return s.strict(e, args, func(v []Value) (_ Value, err error) {
		direction, _ := Compare(v[2], Value{Kind: v[2].Kind})
		if direction == 0 {
			return Value{}, errors.New("the step is zero")
		}
		var all []Value
		for next := v[0]; ; {
			if order, _ := Compare(next, v[1]); order == direction {
				return arrayOf(all, Value{})
			}
			if all = append(all, next); len(all) > maxElements {
				return Value{}, errElements
			}
			if next, err = arithmetic('+', next, v[2]); err != nil {
				return Value{}, err
			}
		}
	}).as(arrayType(args[0].typ))
}

// dimensionLength is array_length, which is null for an empty array.
func dimensionLength(v []Value) (Value, error) {
	for range min(max(1, v[1].n), maxNesting) - 1 {
		first, _ := v[0].subscript(integer(0)) // an integer cannot fail
		v[0] = fromJSON(first)
	}
	if n := v[0].elements(nil); n > 0 && v[1].n > 0 {
		return integer(n), nil
	}
	return Value{}, nil
}

// arrayToString compiles array_to_string, which leaves out the nulls.
func (s scope) arrayToString(e *syntax.Expr, array, between node) node {
	if id := array.typ.elementType().ID; array.typ.ID == TypeArray && (id == TypeBool || id == TypeChar || id == TypeArray) {
		s.fail(e, "array_to_string does not take an array of %s", id)
	}
	texts := arrayType(Type{ID: TypeText})
	return s.strict(e, []node{s.castToArray(e, array, texts), s.text(e, between)}, typed(func(v []Value) (Value, error) {
		all, _ := texts.elementsOf(v[0]) // each has been made a text
		return join(v[1].s, all)
	}, asArray, asText)).asID(TypeText)
}

// stringToArray splits a text at a delimiter, or into its characters if that is null.
func stringToArray(v []Value) (Value, error) {
	if v[0].Kind == Null {
		return Value{}, nil
	}
	text, err := asText(v[0])
	between := v[1].String()
	parts := strings.SplitN(text.s, between, maxElements+1)
	switch {
	case err != nil:
		return Value{}, err
	case text.s == "":
		parts = nil
	case between == "" && v[1].Kind != Null:
		parts = []string{text.s}
	case len(parts) > maxElements:
		return Value{}, errElements
	}
	all := make([]Value, len(parts))
	for i, part := range parts {
		all[i] = TextOf(part)
	}
	return arrayOf(all, Value{})
}
