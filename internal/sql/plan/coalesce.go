package plan

import (
	"slices"

	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// This file records which fields stand in for each other, as the two names of a renamed column do in coalesce(state, status).

// operand is an argument of a coalesce.
type operand struct {
	fields [][]*namedField // that each argument of the call reads
	index  int
}

// arguments compiles the arguments of a call.
func (s scope) arguments(e *syntax.Expr) []node {
	if e.Text != "coalesce" && e.Text != "ifnull" {
		return s.all(e.Args)
	}
	nodes, fields, outer := make([]node, len(e.Args)), make([][]*namedField, len(e.Args)), slices.Clip(s.within)
	for i, arg := range e.Args {
		s.charge(arg, len(outer)*operandBytes)
		s.within = append(outer, operand{fields, i})
		nodes[i] = s.compile(arg)
	}
	return nodes
}

// operandBytes is the memory of an operand, with an entry of its fields.
const operandBytes = 48

// use records that the present expression reads a field. f may be nil.
func (s scope) use(f *namedField) {
	if f == nil {
		return
	}
	f.uses = append(f.uses, s.within)
	for _, o := range s.within {
		o.fields[o.index] = append(o.fields[o.index], f)
	}
}

// Coalesces reports whether the statement reads a field only in calls of coalesce that have a substitute for it in another argument.
func (s *Source) Coalesces(f Field, isSubstitute func(Field) bool) bool {
	var uses [][]operand
	substitutes := make(map[*namedField]bool)
	s.named.each(func(m *namedField, present Field) {
		if substitutes[m] = isSubstitute(present); present.Parent == f.Parent && present.Name == f.Name {
			uses = append(uses, m.uses...)
		}
	})
	hasSubstitute := func(o operand) bool {
		for i, fields := range o.fields {
			if i != o.index && slices.ContainsFunc(fields, func(m *namedField) bool { return substitutes[m] }) {
				return true
			}
		}
		return false
	}
	return len(uses) > 0 && !slices.ContainsFunc(uses, func(within []operand) bool { return !slices.ContainsFunc(within, hasSubstitute) })
}

// each visits the members at all depths, each with the Field of a value that has it.
func (f *namedField) each(visit func(*namedField, Field)) {
	for _, m := range f.members {
		visit(m, Field{Parent: f.prefix, Name: m.name.text, Named: true})
		m.each(visit)
	}
	if f.element != nil {
		f.element.each(visit)
	}
}
