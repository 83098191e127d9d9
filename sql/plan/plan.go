// Package plan says what a statement means: its names, types and functions.
//
// Resolve turns a tree into closures over rows. A row has one place for each column that the statement reads, and Source.Fill takes only
// these out of a record. The package reads no topic; package query does, in the order of the fields of Plan.
package plan

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/millrace-io/millrace/internal/work"
	"github.com/millrace-io/millrace/sql/syntax"
)

// Plan is a statement that can run once.
type Plan struct {
	Sources []*Source // none, one, or the two of a join
	Width   int       // of the rows that the sources fill
	Join    *Join     // nil for none
	Unnests []*Unnest
	Where   Eval // what the filters of the sources leave of where

	// If Grouped is set, what follows Aggregates computes on rows that have the keys and then the aggregates of a group.
	Grouped    bool
	Keys       []Eval
	Aggregates []*Aggregate
	Having     Eval

	Columns  []string
	Outputs  []Eval // the columns, then the keys of the order that are none of them
	Distinct bool
	Order    []Order
	Offset   int64
	Limit    int64 // -1: none

	// Account is charged with the texts that the evals make, and with their steps. An eval returns its error when it is exhausted.
	// It has no limits until the caller sets them; that caller resets it after each row.
	// The plans of the selects in from charge the account of the outermost plan.
	Account work.Account

	headings    []string     // Columns before those that repeat were numbered
	numbers     []numberType // of Columns
	notes       []string
	watchers    []watcher
	mergedTimes bool
}

// Join pairs the rows of two sources.
type Join struct {
	Keys      [2][]Eval // of each source; they are equal in a pair
	Condition Eval      // all of on
	Outer     [2]bool   // the rows of this source count without a partner, too
}

// Order is a key of the order.
type Order struct {
	Output                 int
	Descending, NullsFirst bool

	comparer *comparer
}

// Compare orders two values of the key that are not null, ascending.
func (o Order) Compare(a, b *Value) (int, error) { return o.comparer.compare(a, b) }

// Sample returns the shape of the newest records of a topic. Resolve calls it only for a star, for ts, and for names that may mean two things.
type Sample func(topic string) (*Shape, error)

// resolver makes a plan. Its methods panic with a failure, which Resolve returns.
type resolver struct {
	*Plan
	Account    *work.Account // of the outermost plan
	statement  *syntax.Select
	sample     Sample
	now        time.Time
	columns    map[reference]*column
	groupSlots map[string]node  // by canonical text
	paths      map[string]*path // likewise
	constants  int              // bytes of the texts that were computed
}

const (
	// compiledMost is the memory for the expressions, constants and patterns of a statement.
	compiledMost = 4 * textMost
	// compiledSteps bounds the work on them, which comes before the clock of the query starts.
	compiledSteps = 1 << 28
	// What a node of an expression costs at each use. An alias or the number of a column repeats all nodes of that column.
	nodeBytes, nodeSteps = 256, 64
)

// charge counts one visit of a node, and the memory that it keeps.
func (r *resolver) charge(e *syntax.Expr, bytes int) {
	if !r.Account.Take(bytes) || !r.Account.Step(nodeSteps+len(e.Text)) {
		r.fail(e, "the statement is too large: %v", r.Account.Err())
	}
}

type failure struct{ error }

func (r *resolver) fail(e *syntax.Expr, format string, args ...any) {
	panic(failure{syntax.Errorf(r.statement.Source, e.At, format, args...)})
}

func (r *resolver) text(e *syntax.Expr) string { return r.statement.Source[e.At:e.End] }

// Resolve makes the plan of a statement. The error is a *syntax.Error, or that of sample.
func Resolve(s *syntax.Select, sample Sample, now time.Time) (p *Plan, err error) {
	defer func() {
		switch f := recover().(type) {
		case nil:
		case failure:
			p, err = nil, f.error
		default:
			panic(f)
		}
	}()
	p = new(Plan)
	p.Account.Bytes, p.Account.Steps = compiledMost, compiledSteps
	(&resolver{Plan: p, Account: &p.Account, statement: s, sample: sample, now: now}).build()
	p.Account = work.Account{}
	return p, nil
}

// resolve makes the plan of a select in from.
func (r *resolver) resolve(s *syntax.Select) *Plan {
	inner := &resolver{Plan: new(Plan), Account: r.Account, statement: s, sample: r.sample, now: r.now}
	inner.build()
	return inner.Plan
}

func (r *resolver) build() {
	s := r.statement
	r.Distinct, r.Limit, r.Offset = s.Distinct, s.Limit, s.Offset
	r.columns, r.groupSlots, r.paths = make(map[reference]*column), make(map[string]node), make(map[string]*path)
	for side, t := range s.From {
		r.addSource(side, t)
	}
	items := r.expand(s.Items)
	r.filters(s)
	r.groups(s, items)
	r.outputs(s, items)
}

// conjuncts returns the conditions that and combines.
func conjuncts(e *syntax.Expr) (all []*syntax.Expr) {
	switch {
	case e == nil:
		return nil
	case e.Kind != syntax.Operator || e.Text != "and":
		return []*syntax.Expr{e}
	}
	for _, a := range e.Args {
		all = append(all, conjuncts(a)...)
	}
	return all
}

// filters compiles on, unnest and where. A condition on one source alone goes to that source, unless the join adds rows of nulls for it.
func (r *resolver) filters(s *syntax.Select) {
	in := scope{resolver: r, clause: "where; having filters groups"}
	var of [3][]node // each source, and the rest
	distribute := func(conditions *syntax.Expr) {
		for _, e := range conjuncts(conditions) {
			n, to := in.condition(e), 2
			for side, source := range r.Sources {
				if n.uses&^usesRecords&^source.uses == 0 && (r.Join == nil || !r.Join.Outer[1-side]) {
					to = side
					in.bound(source, e, n)
					break
				}
			}
			of[to] = append(of[to], n)
		}
	}
	if on := r.on(); on != nil {
		if r.join(on); s.Join == syntax.Inner {
			distribute(on)
		}
	}
	for _, u := range s.Unnests {
		r.addUnnest(u)
	}
	distribute(s.Where)
	for side, source := range r.Sources {
		source.Filter = in.allOf(of[side])
	}
	r.Where = in.allOf(of[2])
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

// aliased returns the expression of the item whose alias is a name, nil for none.
func aliased(items []syntax.Item, e *syntax.Expr) *syntax.Expr {
	for _, item := range items {
		if e.Kind == syntax.Name && item.Alias != "" && nameOf(e).fits(item.Alias) != fitsNot {
			return item.Expr
		}
	}
	return nil
}

// isField reports whether a name is a column of a source. Such a name goes before an alias, except in order by.
func (r *resolver) isField(e *syntax.Expr) bool {
	return r.element("", nameOf(e)) != nil || slices.ContainsFunc(r.Sources, func(s *Source) bool { return r.has(s, nameOf(e)) })
}

// position returns the index of the item that a number stands for, -1 if the expression is no number.
func (r *resolver) position(e *syntax.Expr, items []syntax.Item) int {
	if e.Kind == syntax.String {
		r.fail(e, `a string in single quotes is the same for all rows; write a name as "name"`)
	}
	if e.Kind != syntax.Number {
		return -1
	}
	n, err := strconv.Atoi(e.Text)
	if err != nil || n < 1 || n > len(items) {
		r.fail(e, "the answer has no column %s", e.Text)
	}
	return n - 1
}

func (r *resolver) groups(s *syntax.Select, items []syntax.Item) {
	r.Grouped = s.GroupBy != nil || s.Having != nil ||
		slices.ContainsFunc(items, func(i syntax.Item) bool { return hasAggregate(i.Expr) }) ||
		slices.ContainsFunc(s.OrderBy, func(o syntax.Order) bool { return hasAggregate(o.Expr) })
	for _, e := range s.GroupBy {
		if i := r.position(e, items); i >= 0 {
			e = items[i].Expr
		} else if item := aliased(items, e); item != nil && !r.isField(e) {
			e = item
		}
		text, n := r.canonical(e), scope{resolver: r, clause: "group by"}.compile(e)
		r.groupSlots[text] = slot(len(r.Keys), usesRecords, n.number)
		r.Keys = append(r.Keys, r.grouped(e, n.eval))
	}
	if s.Having != nil {
		r.Having = scope{resolver: r, grouped: true, aliases: items}.condition(s.Having).eval
	}
}

func (r *resolver) outputs(s *syntax.Select, items []syntax.Item) {
	in, names := scope{resolver: r, grouped: r.Grouped}, make([]string, len(items))
	for i, item := range items {
		n := in.compile(item.Expr)
		names[i] = cmp.Or(item.Alias, r.heading(item.Expr))
		r.Outputs, r.numbers = append(r.Outputs, n.eval), append(r.numbers, n.number)
		if s.Distinct {
			r.Outputs[i] = r.grouped(item.Expr, r.Outputs[i])
		}
	}
	r.Columns, r.headings, in.aliases = unique(names), names, items
	for _, o := range s.OrderBy {
		at := r.output(o.Expr, items, names)
		if at < 0 {
			if s.Distinct {
				r.fail(o.Expr, "with distinct, order by takes only columns of the answer")
			}
			at, r.Outputs = len(r.Outputs), append(r.Outputs, in.compile(o.Expr).eval)
		}
		c := r.comparer(o.Expr, forSorting)
		c.expr = "order by " + c.expr
		r.Order = append(r.Order, Order{at, o.Descending, o.NullsFirst, c})
	}
}

// output returns the index of the column that a key of the order is, -1 for none.
func (r *resolver) output(e *syntax.Expr, items []syntax.Item, names []string) int {
	at := r.position(e, items)
	for i, name := range names {
		if e.Kind != syntax.Name || nameOf(e).fits(name) == fitsNot {
			continue
		}
		if at >= 0 && r.canonical(items[at].Expr) != r.canonical(items[i].Expr) {
			r.fail(e, "two columns of the answer are called %s; order by the number of one", e.Text)
		}
		at = i
	}
	if at >= 0 || !r.Distinct {
		return at
	}
	text := r.canonical(e)
	return slices.IndexFunc(items, func(item syntax.Item) bool { return r.canonical(item.Expr) == text })
}
