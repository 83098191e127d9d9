package plan

import (
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// namedField is a node in the tree of the fields that the statement names: in a.b, b is a member of a. The root is the record's value.
type namedField struct {
	typ     Type
	name    name
	prefix  string // the Field.Parent of its members
	members []*namedField
	element *namedField // stands for all elements of an array; nil unless the statement reads them
	asText  []name      // the members that the statement reads with ->>
	isWhole bool        // an expression needs more of it than members
	found   bool        // in the object that is being walked
	uses    [][]operand // for each use in the statement, the arguments of coalesce that it is part of
}

func (f *namedField) member(n name) *namedField {
	for _, m := range f.members {
		if m.name == n {
			return m
		}
	}
	m := &namedField{name: n, prefix: f.prefix + n.text + "."}
	f.members = append(f.members, m)
	return m
}

// setType gives a field and all within it their types.
func (f *namedField) setType(t Type) {
	f.typ = t
	if f.element != nil {
		f.element.setType(t.elementType())
	}
	for _, m := range f.members {
		member, declared := t.member(m.name)
		if !declared && f.prefix == "" && m.name.isPayload() {
			member = t
		}
		m.setType(member)
	}
}

// typeFields gives the fields that a statement names their types, once it has named them all.
func (p *Plan) typeFields() {
	for _, s := range p.Sources {
		if s.shape != nil {
			s.named.setType(s.shape.value.typeOf(s.Captured))
		}
		for _, inner := range s.Selects() {
			inner.typeFields()
		}
	}
	for _, s := range p.Subqueries {
		s.Plan.typeFields()
	}
}

// namedFields are the fields from which the values of an expression come. A column of a union has several.
type namedFields []*namedField

func (all namedFields) member(n name) (members namedFields) {
	for _, f := range all {
		members = append(members, f.member(n))
	}
	return members
}

func (all namedFields) elements() (elements namedFields) {
	for _, f := range all {
		if f.element == nil {
			f.element = &namedField{prefix: strings.TrimSuffix(f.prefix, ".") + "[0]."}
		}
		elements = append(elements, f.element)
	}
	return elements
}

// nameFields records the fields that an expression such as a.b[0].c names, also through the columns of inner selects. It returns nil if
// the expression is no part of a record's key or value.
func (r *resolver) nameFields(e *syntax.Expr) (all namedFields) {
	r.charge(e, 0)
	switch ref, is := r.reference(e); {
	case r.isOuter(e):
		return r.outer.nameFields(e)
	case is && r.columns[ref] == nil:
	case is && ref.part == partField:
		return namedFields{ref.source.named.member(ref.name)}
	case is && ref.part == partValue:
		return namedFields{&ref.source.named}
	case is && ref.part == partKey:
		return namedFields{&ref.source.key}
	case is && ref.part == partColumn:
		all = slices.Clone(ref.source.elements)
		for _, p := range ref.source.Selects() {
			all = append(all, p.nameFieldsOf(r.columns[ref].index)...)
		}
	case is:
	case e.Kind == syntax.Member:
		return r.nameFields(e.Args[0]).member(nameOf(e))
	case e.Kind == syntax.Operator && e.Text == "[]":
		return r.nameFields(e.Args[0]).elements()
	case e.Kind == syntax.Call && (e.Text == "coalesce" || e.Text == "ifnull"):
		for _, arg := range e.Args {
			for _, f := range r.nameFields(arg) {
				if !slices.Contains(all, f) {
					all = append(all, f)
				}
			}
		}
	}
	return all
}

// Field is a field that a value has, or one that it lacks although the statement names it.
type Field struct {
	Parent string // the path of its object with a dot at the end, or "" at the top
	Name   string
	Named  bool // by the statement
	Absent bool // the object does not have it, not even as a null
}

// NamesNested reports whether the statement names a field within a field.
func (s *Source) NamesNested() bool {
	for _, f := range s.named.members {
		if len(f.members) > 0 {
			return true
		}
	}
	return false
}

// Fields visits the fields of a value, and of the objects in it whose fields the statement names, down to a depth; the top has the depth 1.
// The names point into the value.
func (s *Source) Fields(d Datum, depth int, visit func(Field)) {
	if d.Form == Filled {
		d.Targets.walk(depth, visit)
	} else if text := view(d.Bytes); len(s.named.members) > 0 {
		s.named.walk(text[begin(text):], d.Payload, depth, visit)
	}
}

func (f *namedField) walk(text string, payload bool, depth int, visit func(Field)) {
	for _, m := range f.members {
		m.found = false
	}
	report := func(field Field) {
		if f.typ.ID != TypeMap { // its keys are data, but its values may have fields
			visit(field)
		}
	}
	if strings.HasPrefix(text, "{") {
		skipObject(text, 0, 0, func(member string, from, to int) {
			named := false
			for _, m := range f.members {
				if m.name.fits(member) != fitsNot {
					m.found, named = true, true
					report(Field{Parent: f.prefix, Name: m.name.text, Named: true})
					m.enter(text[from:to], depth-1, visit)
				}
			}
			if !named {
				report(Field{Parent: f.prefix, Name: member})
			}
		})
	}
	for _, m := range f.members {
		switch {
		case m.found:
		case payload && m.name.isPayload():
			m.enter(text, depth, visit)
		default:
			report(Field{Parent: f.prefix, Name: m.name.text, Named: true, Absent: true})
		}
	}
}

// enter walks the value of a field. A null neither has nor lacks fields, and a json may leave out any.
func (f *namedField) enter(text string, depth int, visit func(Field)) {
	if depth > 0 && len(f.members) > 0 && f.typ.ID != TypeJSONB && strings.HasPrefix(text, "{") {
		f.walk(text, false, depth, visit)
	}
	if f.element != nil && f.typ.ID == TypeArray && strings.HasPrefix(text, "[") {
		entered := false // the elements have one type, so the first stands for all
		skipArray(text, 0, 0, func(element string) {
			if !entered && structured(element) {
				entered = true
				f.element.enter(element, depth, visit)
			}
		})
	}
}
