package plan

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// Subquery is a select within an expression.
//
// One that names no column of the outer select runs once. A correlated one reads its sources once, too: the caller keeps the rows that
// pass Plan.Where, and for each outer row it runs the later steps over those that Lookup finds.
type Subquery struct {
	Select *syntax.Select
	Plan   *Plan
	// Lookup has the conditions of WHERE that name outer columns. Its first side is the outer row, and its second the rows of Plan. A
	// select without sources has these conditions in Plan.Where, since all its steps run for each outer row.
	Lookup *Join
	// Repeatable says that a row which equals an earlier one cannot change the result.
	Repeatable bool
	// Run returns the result for the present outer row. The caller sets it before it computes an expression of the outer select.
	Run func() (*Result, error)

	use        subqueryUse
	comparer   *comparer
	convert    Eval // makes of a row of Plan the value that the expression compares
	parameters []*parameter
	key        []byte
}

// subqueryUse is what an expression needs of the rows of a subquery.
type subqueryUse uint8

const (
	useValue    subqueryUse = iota // the only row
	useExists                      // whether there is a row
	useSet                         // all values: for in, and for <> all
	useExtremes                    // the least and the greatest value, which decide any other comparison
)

// parameter is a column of the outer select in a subquery.
type parameter struct {
	expr  *syntax.Expr
	text  string
	typ   Type
	value Value // in the present outer row
}

// Result is what an expression needs of the rows of a subquery. The zero value is that of no rows.
type Result struct {
	rows     int
	hasNull  bool
	examples []Value            // the only value, the first of a set, or the two extremes
	set      map[string][]Value // by their keys for a join
}

// setEntrySize is what the runtime needs at most for an entry of Result.set, without the bytes of its key and its values.
const setEntrySize = 96

// Correlated reports whether the subquery names columns of the outer select.
func (s *Subquery) Correlated() bool { return len(s.parameters) > 0 }

// AppendOuter appends bytes that are equal only if the outer columns are the same in every respect, and so the result is.
func (s *Subquery) AppendOuter(b []byte) []byte {
	for _, p := range s.parameters {
		v := p.value
		if v.big != nil {
			v.s += v.big.String()
		}
		for _, n := range [...]int64{int64(v.Kind), boolean(v.untyped).n, int64(v.origin), int64(v.scale), v.n, int64(len(v.s))} {
			b = binary.AppendVarint(b, n)
		}
		b = append(b, v.s...)
	}
	return b
}

// Add takes in a row of Plan. It returns by how many bytes the result has grown, and whether further rows can change it.
func (s *Subquery) Add(r *Result, row []Value) (grown int, more bool, err error) {
	r.rows++
	v := row[0]
	if s.convert != nil {
		if v, err = s.convert(row); err != nil {
			return 0, false, err
		}
	}
	switch {
	case s.use == useExists, s.use == useValue && r.rows > 1:
		return 0, false, nil
	case v.Kind == Null:
		r.hasNull = true
	case r.examples == nil:
		v = v.Clone()
		r.examples, grown = []Value{v}, 2*(ValueSize+v.Size())
		if s.use == useExtremes {
			r.examples = append(r.examples, v)
		}
	case s.use == useExtremes:
		for i, beyond := range [...]int{-1, 1} {
			order, err := s.comparer.compare(&v, &r.examples[i])
			if err != nil {
				return 0, false, &evalError{s.comparer.expr, err}
			}
			if order == beyond {
				grown += v.Size() - r.examples[i].Size()
				r.examples[i] = v.Clone()
			}
		}
	default:
		s.key = v.AppendJoinKey(s.key[:0])
		if alike := r.set[string(s.key)]; !slices.ContainsFunc(alike, v.identical) {
			if r.set == nil {
				r.set = make(map[string][]Value)
			}
			r.set[string(s.key)] = append(alike, v.Clone())
			grown = setEntrySize + Allocated(len(s.key)) + Allocated(ValueSize) + v.Size()
		}
	}
	return grown, true, nil
}

// identical reports whether two values are the same in every respect.
func (v Value) identical(w Value) bool {
	if v.big != nil && w.big != nil && v.big.Cmp(w.big) == 0 {
		w.big = v.big
	}
	return v == w
}

// subqueryOf returns the plan of a subquery. Equal ones share a plan, so their topics are read once.
func (r *resolver) subqueryOf(e *syntax.Expr) *Subquery {
	if r.selectTexts[e.Select] == "" {
		r.selectTexts[e.Select] = e.Select.String()
		r.charge(e, 2*len(r.selectTexts[e.Select]))
	}
	key := subqueryKey{use: e.Text, text: r.selectTexts[e.Select]}
	if len(e.Args) > 0 {
		key.subject = e.Args[0].String()
		r.charge(e, len(key.subject))
	}
	if s := r.subqueries[key]; s != nil {
		return s
	}
	s, tree := &Subquery{Select: e.Select, use: useExtremes}, *e.Select
	switch e.Text {
	case "":
		s.use = useValue
	case "exists":
		s.use = useExists
		s.Repeatable = !isGrouped(&tree) && tree.Offset == 0
		if s.Repeatable { // its columns and their order do not count
			tree.Items = []syntax.Item{{Expr: &syntax.Expr{Kind: syntax.Constant, Text: "true", At: e.At, End: e.At}}}
			tree.Distinct, tree.DistinctOn, tree.OrderBy = false, nil, nil
		}
	case "= any", "<> all":
		s.use = useSet
	}
	s.Plan = r.resolveBelow(&tree, r, s)
	if n := len(s.Plan.Columns); n != 1 && s.use != useExists {
		r.fail(e, "the subquery has %d columns, and one is needed; exists can compare several", n)
	}
	r.subqueries[key], r.Subqueries = s, append(r.Subqueries, s)
	return s
}

// subqueryKey is equal for subqueries that mean the same.
// The subject of a comparison counts, because its type decides how the rows are kept.
type subqueryKey struct{ use, text, subject string }

var errManyRows = errors.New("the subquery has more than one row; add an aggregate, or order by and limit 1")

// nested compiles an expression with a subquery.
func (s scope) nested(e *syntax.Expr) node {
	args := s.all(e.Args)
	sub, result := s.subqueryOf(e), func(r *Result, _ []Value) (Value, error) { return boolean(r.rows > 0), nil }
	t := Type{ID: TypeBool}
	switch sub.use {
	case useValue:
		t = sub.Plan.results[0].resolved().typ
		result = func(r *Result, _ []Value) (Value, error) {
			switch {
			case r.rows > 1:
				return Value{}, s.placed(e, errManyRows)
			case r.examples == nil:
				return Value{}, nil
			}
			return r.examples[0], nil
		}
	case useSet, useExtremes:
		result = s.compareWithRows(e, sub, args[0])
	}
	outer := make([]node, len(sub.parameters))
	for i, p := range sub.parameters {
		outer[i] = s.compile(p.expr)
	}
	n := s.combine(e, slices.Concat(args, outer, []node{varying}), func(row []Value) (_ Value, err error) {
		for i, p := range sub.parameters {
			if p.value, err = outer[i].eval(row); err != nil {
				return Value{}, err
			}
		}
		r, err := sub.Run()
		for _, p := range sub.parameters {
			p.value = Value{} // or it would keep its record alive
		}
		if err != nil {
			return Value{}, err
		}
		return result(r, row)
	})
	return n.as(t)
}

// compareWithRows compiles a comparison with any or all rows. The result of one comparison is decisive: true for any, false for all.
func (s scope) compareWithRows(e *syntax.Expr, sub *Subquery, left node) func(*Result, []Value) (Value, error) {
	op, quantifier, _ := strings.Cut(e.Text, " ")
	left, right, t := s.operands(e, left, slot(0, usesRecords, sub.Plan.results[0].resolved().typ))
	test, decisive := s.pairTest(e, op, left, right.inSlot(1)), boolean(quantifier == "any")
	if sub.convert = right.eval; sub.use == useExtremes {
		use := forSorting
		if op == "=" || op == "<>" { // any order will do to find two different values
			use = forEquality
		}
		sub.comparer = s.comparer(e, use, t)
	}
	var key []byte
	return func(r *Result, row []Value) (Value, error) {
		if r.rows == 0 {
			return boolean(decisive.n == 0), nil
		}
		subject, err := left.eval(row)
		if err != nil || subject.Kind == Null {
			return Value{}, err
		}
		if len(subject.s) > smallText && !s.Account.Step(len(subject.s)) {
			return Value{}, s.Account.Err()
		}
		key = subject.AppendJoinKey(key[:0])
		// The example of a set also shows whether the subject has a type that no value can equal.
		for _, candidates := range [...][]Value{r.set[string(key)], r.examples} {
			for _, v := range candidates {
				if holds, err := test(subject, v); err != nil || holds == decisive {
					return holds, err
				}
			}
		}
		if r.hasNull {
			return Value{}, nil
		}
		return boolean(decisive.n == 0), nil
	}
}

// isOuter reports whether an expression is a column of a select around this one, or a member of such a column.
func (r *resolver) isOuter(e *syntax.Expr) bool {
	owner, _ := r.selectOf(e)
	return owner != r
}

// selectOf returns the innermost select that has the table or the column with which a path begins, r if none has. It also returns the
// column, if no table qualifies it.
func (r *resolver) selectOf(e *syntax.Expr) (owner *resolver, column *syntax.Expr) {
	root := e
	for r.outer != nil && root.Kind == syntax.Member {
		root = root.Args[0]
	}
	if r.outer == nil || root.Kind != syntax.Name {
		return r, nil
	}
	n := nameOf(root)
	for owner = r; owner != nil && root != e; owner = owner.outer {
		if owner.source(n) != nil || slices.ContainsFunc(owner.Unnests, func(u *Unnest) bool { return n.fits(u.syntax.Table) != fitsNot }) {
			return owner, nil
		}
	}
	for owner = r; owner != nil && r.outer.mayOwn(root); owner = owner.outer {
		if owner.owns(root) {
			return owner, root
		}
	}
	return r, root
}

func (r *resolver) owns(column *syntax.Expr) bool {
	return r.isField(column) || !column.Quoted && strings.EqualFold(column.Text, "ts") && r.firstTopic() != nil
}

// mayOwn reports whether this select, or one around it, has a column or a topic whose columns no schema lists. If not, the name belongs
// to the subquery whatever its records have.
func (r *resolver) mayOwn(column *syntax.Expr) bool {
	return r != nil && (slices.ContainsFunc(r.Sources, r.isOpen) || r.owns(column) || r.outer.mayOwn(column))
}

// firstTopic returns the first source that is a topic, nil for none.
func (r *resolver) firstTopic() *Source {
	for _, s := range r.Sources {
		if s.Inner == nil {
			return s
		}
	}
	return nil
}

// parameter compiles a column of an outer select.
func (s scope) parameter(e *syntax.Expr) node {
	sub, text := s.subquery, e.String()
	if sub == nil {
		s.fail(e, "a select in from or in a union cannot name %.40s of the outer select; compare it in the where of the subquery", s.textOf(e))
	}
	if _, column := s.selectOf(e); column != nil && s.firstTopic() != nil {
		s.note(fmt.Sprintf("%.40s in the subquery is the column of the outer select: the newest records of %s have no such field.",
			column.Text, s.firstTopic().Topic))
	}
	at := slices.IndexFunc(sub.parameters, func(p *parameter) bool { return p.text == text })
	if at < 0 {
		at = len(sub.parameters)
		sub.parameters = append(sub.parameters, &parameter{expr: e, text: text, typ: scope{resolver: s.outer}.compile(e).typ})
	}
	p := sub.parameters[at]
	return node{eval: func([]Value) (Value, error) { return p.value, nil }, uses: usesOuter | usesRecords, typ: p.typ}
}
