package plan

import (
	"errors"
	"strconv"

	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// This file has the operators and the functions that take a document apart by a path, or build one.

// aDocument reads a constant in quotes as JSON, if it is valid as that.
func aDocument(s scope, call *syntax.Expr, n node) node {
	if n.typ.ID == TypeUnknown && n.reads(Type{ID: TypeJSONB}) {
		return s.coerceTo(call, n, TypeJSONB)
	}
	return aValue(s, call, n)
}

// aMember is a value that becomes a part of a document. A timestamp is written as PostgreSQL writes it in JSON.
func aMember(s scope, call *syntax.Expr, n node) node {
	layout, isTimestamp := map[TypeID]string{TypeTimestamp: "", TypeTimestampTZ: "-07:00"}[n.typ.ID]
	if !isTimestamp {
		return aValue(s, call, n)
	}
	return s.strict(call, []node{n}, func(v []Value) (Value, error) {
		if v[0].IsInfinite() {
			return TextOf(v[0].String()), nil
		}
		return TextOf(v[0].time().Format("2006-01-02T15:04:05.999999" + layout)), nil
	}).asID(TypeText)
}

// extractPath compiles #> and #>>. A step into an array is the number of an element.
func (s scope) extractPath(e *syntax.Expr, args []node) node {
	of, steps := aDocument(s, e, args[0]), arrayType(Type{ID: TypeText})
	t, read := Type{}, fromJSON
	if e.Text == "#>>" {
		read = of.typ.textReader()
	} else if of.typ.ID == TypeJSONB {
		t, read = of.typ.elementType(), jsonbOf
	}
	return s.strict(e, []node{of, s.castToArray(e, args[1], steps)}, func(v []Value) (Value, error) {
		path, err := steps.elementsOf(v[1])
		json := view(v[0].appendElement(nil))
		for _, step := range path {
			if step.Kind == Null || !s.Account.Step(len(json)) {
				return Value{}, s.Account.Err()
			}
			from := fromJSON(json)
			if index, err := strconv.ParseInt(step.s, 10, 32); err == nil && isArray(from) {
				step = integer(index)
			}
			json, _ = from.subscript(step) // a text or an integer cannot fail
		}
		return read(json), err
	}).as(t)
}

// hasKey is the operator ?: whether an object has a member, or an array has a string, or a document is that string.
func hasKey(v []Value) (Value, error) {
	key, err := asText(v[1])
	isKey := func(v Value) bool { return v.Kind == Text && v.s == key.s }
	found := isKey(v[0]) || v[0].member(name{key.s, true}) != ""
	v[0].elements(func(_ int64, json string) { found = found || isKey(fromJSON(json)) })
	return boolean(found), err
}

func toJSONB(v []Value) (Value, error) { return jsonbOf(view(v[0].appendElement(nil))), nil }

func buildObject(v []Value) (Value, error) {
	b := []byte{'{'}
	for ; len(v) > 0; v = v[2:] {
		if len(v) == 1 || v[0].Kind == Null || v[0].Kind == JSON {
			return Value{}, errors.New("the arguments are pairs of a name and a value, and a name is neither null nor a document")
		}
		if len(b) > 1 {
			b = append(b, ',')
		}
		if b = v[1].appendElement(append(AppendQuoted(b, v[0].String()), ':')); len(b) > maxText {
			return Value{}, errTextLength
		}
	}
	return Value{Kind: JSON, s: jsonbText(view(append(b, '}')))}, nil
}
