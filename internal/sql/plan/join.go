package plan

import (
	"math/bits"
	"slices"

	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// This file decides where each condition of ON and WHERE is evaluated: in a source, in a join, or on the joined rows.

// Join pairs the rows of two sides. The second is a source, and the first has all sources before it.
type Join struct {
	Keys      [2][]Eval // of each side; they are equal in a pair. Without keys, each row meets all rows of the other side.
	Condition Eval      // the whole ON condition
	Outer     [2]bool   // unmatched rows of this side are returned too
	// AsOf gives a row of the first side the time, or null, at which it meets the versions of the second. It is nil for a plain join.
	// Of each key, the row meets the last version whose record is not stamped later.
	AsOf Eval

	comparers []*comparer // of the keys
}

// CheckKey returns an error if two values of the key at an index cannot be compared because of their kinds.
func (j *Join) CheckKey(i int, a, b Value) error { return j.comparers[i].check(a, b) }

// Joins returns the join of each source but the first.
func (p *Plan) Joins() []*Join {
	if p.Join == nil {
		return nil
	}
	return append([]*Join{p.Join}, p.Further...)
}

// joining is a join while it is compiled.
type joining struct {
	*Join
	tree       syntax.Joining
	sides      [2]uses
	conditions []node
	equations  [][2]*syntax.Expr // of the keys
	// open is set for an inner join whose ON has no key, such as a comma join. It takes over the conditions of WHERE.
	open bool
}

// shares reports whether the USING list has a name. The two sides then have one column of that name.
func (j *joining) shares(n name) bool {
	return slices.ContainsFunc(j.tree.Using, func(e *syntax.Expr) bool {
		return name{e.Text, e.Quoted && n.quoted}.fits(n.text) != fitsNot
	})
}

// asOf compiles the time of an as-of join, before its table becomes a source. It returns nil for a plain join.
func (r *resolver) asOf(e *syntax.Expr) Eval {
	if e == nil {
		return nil
	}
	in := scope{resolver: r, clause: "for system_time as of"}
	n := in.instant(e, "for system_time as of", in.compile(e))
	if n.uses&usesOuter != 0 {
		r.fail(e, "for system_time as of cannot name a column of the outer select")
	}
	return n.eval
}

// addJoin joins the last source to those before it.
func (r *resolver) addJoin(tree syntax.Joining, asOf Eval) {
	in, last := scope{resolver: r, clause: "on"}, r.Sources[len(r.Sources)-1]
	j := &joining{Join: &Join{AsOf: asOf}, tree: tree, sides: [2]uses{last.uses - usesSource, last.uses}}
	j.Outer = [2]bool{tree.Kind == syntax.Left || tree.Kind == syntax.Full, tree.Kind == syntax.Right || tree.Kind == syntax.Full}
	r.joins = append(r.joins, j)
	if r.Join == nil {
		r.Join = j.Join
	} else {
		r.Further = append(r.Further, j.Join)
	}
	conditions, inner := conjuncts(tree.On), j.Outer == [2]bool{}
	for _, e := range tree.Using {
		args := []*syntax.Expr{r.merged(e, last.side), qualified(last, e, nameOf(e))}
		conditions = append(conditions, &syntax.Expr{Kind: syntax.Operator, Text: "=", Args: args, At: e.At, End: e.End})
	}
	for _, e := range conditions {
		n := in.condition(e)
		if n.uses&usesOuter != 0 {
			r.fail(e, "on cannot name a column of the outer select; put this condition into where")
		}
		if !(j.Outer[0] && n.uses&j.sides[0] != 0 || j.Outer[1] && n.uses&j.sides[1] != 0) {
			r.addTimeConditions(e)
		}
		if !inner || !in.toSource(e, n) {
			in.toJoin(j, e, n)
		}
	}
	j.open = inner && len(j.Keys[0]) == 0
}

// conjuncts splits a condition into the operands of its ANDs.
func conjuncts(e *syntax.Expr) (all []*syntax.Expr) {
	switch {
	case e == nil:
		return nil
	case e.Kind == syntax.Operator && e.Text == "or":
		return append(sharedEquations(e.Args), e)
	case e.Kind != syntax.Operator || e.Text != "and":
		return []*syntax.Expr{e}
	}
	for _, a := range e.Args {
		all = append(all, conjuncts(a)...)
	}
	return all
}

// sharedEquations returns the equations of two columns that each of some alternatives has. They follow from their OR, and can be the keys
// of a join. Other conditions are left alone, because an earlier one may guard them.
func sharedEquations(alternatives []*syntax.Expr) (shared []*syntax.Expr) {
	isColumn := func(e *syntax.Expr) bool {
		return e.Kind == syntax.Name || e.Kind == syntax.Member && e.Args[0].Kind == syntax.Name
	}
	for i, alternative := range alternatives {
		equations := make(map[string]bool)
		for _, e := range conjuncts(alternative) {
			if e.Kind == syntax.Operator && e.Text == "=" && isColumn(e.Args[0]) && isColumn(e.Args[1]) {
				if equations[e.String()] = true; i == 0 {
					shared = append(shared, e)
				}
			}
		}
		if shared = slices.DeleteFunc(shared, func(e *syntax.Expr) bool { return !equations[e.String()] }); len(shared) == 0 {
			return nil
		}
	}
	return shared
}

// filters compiles unnest and where.
func (r *resolver) filters(s *syntax.Select) {
	for _, u := range s.Unnests {
		r.addUnnest(u)
	}
	in := scope{resolver: r, clause: "where; having filters groups"}
	lookup := &joining{Join: new(Join), sides: [2]uses{usesOuter, ^usesOuter}}
	var rest []node
	for _, e := range conjuncts(s.Where) {
		n := in.condition(e)
		r.addTimeConditions(e)
		switch j := r.openJoin(n); {
		case n.uses&usesOuter != 0 && len(r.Sources) > 0:
			in.toJoin(lookup, e, n)
		case in.takeClockBounds(e, n), in.toSource(e, n):
		case j != nil:
			in.toJoin(j, e, n)
		default:
			rest = append(rest, n)
		}
	}
	for _, source := range r.Sources {
		source.Filter = in.allOf(source.filters)
	}
	for _, j := range append(r.joins, lookup) {
		j.Condition = in.allOf(j.conditions)
	}
	if r.subquery != nil {
		r.subquery.Lookup = lookup.Join
	}
	r.Where = in.allOf(rest)
}

// toSource gives a condition on one source to that source, unless a join adds rows of nulls for it. It reports whether it has.
func (s scope) toSource(e *syntax.Expr, n node) bool {
	source := s.sourceOf(n)
	if source != nil {
		s.bound(source, e, n)
		source.filters = append(source.filters, n)
	}
	return source != nil
}

// sourceOf returns the source that can take a condition, nil for none.
func (r *resolver) sourceOf(n node) *Source {
	for side, source := range r.Sources {
		if n.uses&^usesRecords&^source.uses == 0 && (side == 0 || !r.joins[side-1].Outer[0]) && !r.paddedLater(side) {
			return source
		}
	}
	return nil
}

// paddedLater reports whether a right or full join adds rows of nulls for all sources up to one.
func (r *resolver) paddedLater(side int) bool {
	return slices.ContainsFunc(r.joins[side:], func(j *joining) bool { return j.Outer[1] })
}

// openJoin returns the join that can take a condition of where, nil for none. It is that of the last source which the condition reads.
func (r *resolver) openJoin(n node) *joining {
	side := bits.Len32(uint32(n.uses/usesSource)) - 1
	if side < 1 || n.uses&usesElements != 0 || !r.joins[side-1].open || r.paddedLater(side) {
		return nil
	}
	return r.joins[side-1]
}

// toJoin gives a condition to a join. An equation between the two sides becomes a key, too.
func (s scope) toJoin(j *joining, e *syntax.Expr, n node) {
	j.conditions = append(j.conditions, n)
	if e.Kind != syntax.Operator || e.Text != "=" {
		return
	}
	of := func(n node, side int) bool {
		read := n.uses &^ usesRecords
		return read != 0 && read&^j.sides[side] == 0
	}
	a, b, sides := s.compile(e.Args[0]), s.compile(e.Args[1]), [2]*syntax.Expr(e.Args)
	if of(a, 1) {
		a, b, sides = b, a, [2]*syntax.Expr{sides[1], sides[0]}
	}
	if of(a, 0) && of(b, 1) {
		j.equations = append(j.equations, sides)
		a, b, t := s.operands(e, a, b)
		j.comparers = append(j.comparers, s.comparer(e, forEquality, t))
		j.Keys[0], j.Keys[1] = append(j.Keys[0], a.eval), append(j.Keys[1], b.eval)
	}
}

func (s scope) allOf(conditions []node) Eval {
	switch len(conditions) {
	case 0:
		return nil
	case 1:
		return conditions[0].eval
	}
	return s.logic(&syntax.Expr{}, conditions, false).eval
}
