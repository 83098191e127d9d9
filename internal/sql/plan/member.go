package plan

import (
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// This file compiles the steps into a value: a.b, a[1], a->0 and a->>'b'.

// member compiles a.b and a->'b'. In a jsonb the arrow gives a jsonb, as in PostgreSQL, and the dot gives what plain JSON would.
func (s scope) member(e *syntax.Expr) node {
	s.parent = e.Args[0]
	of := s.compile(e.Args[0]).asStored()
	n, p := nameOf(e), s.path(e)
	for _, f := range s.nameFields(e) {
		s.use(f)
	}
	t, _ := of.typ.member(n)
	if of.typ.ID == TypeJSONB && e.Arrow {
		t = of.typ.elementType()
	}
	if c := s.memberColumn(e, t); c != nil {
		p.found = true // a schema declares it
		return s.checkedSlot(e, c.slot, of.uses, t)
	}
	read, isUndeclared := of.typ.partReader(t), of.typ.ID == TypeRecord && t.ID == TypeDynamic
	index, errIndex := strconv.ParseInt(e.Text, 10, 32)
	mayBeIndex := errIndex == nil && of.typ.ID == TypeJSONB && strings.HasSuffix(s.textOf(e), "]") // doc['1'], but not doc->'1'
	return s.checked(e, s.apply(e, []node{of}, false, func(v []Value) (Value, error) {
		json := v[0].member(n)
		if mayBeIndex && isArray(v[0]) {
			json, _ = v[0].subscript(integer(index)) // an integer cannot fail
		}
		p.step(&v[0], true, json)
		if isUndeclared && json != "" {
			s.lostTypes.Seen = true
		}
		return read(json), nil
	}).as(t))
}

// subscript compiles a[i], a->i and a->>i. Only the brackets of an array of SQL count from 1.
func (s scope) subscript(e *syntax.Expr) node {
	s.opened = e.Args[0]
	byName := e.Args[1].Kind == syntax.String // with ->>; the other operators make a Member of that
	if byName {
		s.parent = e.Args[0]
	}
	args := s.all(e.Args)
	s.nameFields(e)
	if byName {
		for _, f := range s.nameFields(e.Args[0]) {
			f.asText = append(f.asText, name{e.Args[1].Text, true})
		}
	}
	args[0] = args[0].asStored()
	of, p := args[0].typ, s.path(e)
	t, read := of.elementType(), of.partReader(of.elementType())
	if e.Text == "->>" {
		t, read = Type{}, of.textReader()
	}
	// PostgreSQL stores a jsonb that is a scalar as an array of one element, which the arrows see.
	wrapsScalar := of.ID == TypeJSONB && (e.Arrow || e.Text == "->>")
	fromOne := of.ID == TypeArray && !e.Arrow && e.Text == "[]"
	if !e.Arrow && e.Text == "[]" && !byName {
		args[0] = s.guessing(e, args[0], isArray, ambiguousSubscript)
	}
	if index := args[1].constant; fromOne && index.Kind == Int && index.n < 1 {
		s.fail(e, "%.80s: the elements of an array count from 1, as in PostgreSQL; the arrow in COLUMN->0 counts from 0, "+
			"and COLUMN->-1 is the last element", s.textOf(e))
	}
	return s.checked(e, s.apply(e, args, false, func(v []Value) (_ Value, err error) {
		if v[1].Kind == Null {
			return Value{}, nil
		}
		if fromOne {
			if v[1], err = asInt(v[1]); err != nil || v[1].n < 1 {
				return Value{}, err
			}
			v[1].n--
		}
		if wrapsScalar && v[1].Kind == Int && v[0].Kind != Null && (v[0].Kind != JSON || v[0].IsJSONNull()) {
			v[0], _ = arrayOf(v[:1], Value{})
		}
		json, err := v[0].subscript(v[1])
		p.step(&v[0], v[1].Kind == Text, json)
		return read(json), err
	}).as(t))
}

// textReader returns what ->> makes of the members or elements of a value.
func (t Type) textReader() func(json string) Value {
	if t.ID == TypeJSONB {
		return textFromJSONB
	}
	return textFromJSON
}

// textFromJSONB is textFromJSON for a part of a jsonb, which has its own way to write an object or an array.
func textFromJSONB(json string) Value {
	if structured(json) {
		return untyped(jsonbText(json))
	}
	return textFromJSON(json)
}

// textFromJSON converts a valid JSON value as ->> does.
func textFromJSON(json string) Value {
	switch v := fromJSON(json); v.Kind {
	case Null:
		return Value{}
	case Text:
		return untyped(v.s)
	case Float:
		if v.nonFinite() {
			return untyped(v.String())
		}
	}
	return untyped(printable(json))
}
