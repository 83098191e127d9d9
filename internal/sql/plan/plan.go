// Package plan resolves the names, types and functions of a SQL statement, and compiles its expressions.
//
// Resolve gives each expression one type by PostgreSQL's rules (types.go), inserts the casts that this takes (coerce.go), and refuses what
// does not fit, with its position. The types of columns come from the schema of the newest records, or from a sample of them (infer.go).
//
// It turns the tree into closures over rows. A row has one slot for each column that the statement reads, and Source.Fill takes only
// these out of a record. The package reads no topic; package query does, in the order of the fields of Plan.
package plan

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/millrace-io/millrace/internal/sql/syntax"
	"github.com/millrace-io/millrace/internal/system/work"
)

// Plan is a statement that can run once.
type Plan struct {
	Subqueries []*Subquery // of all expressions below

	Sources []*Source
	Width   int     // of the rows that the sources fill
	Join    *Join   // of the first two sources; nil for none
	Further []*Join // of the third source, and of each after it
	Unnests []*Unnest
	Where   Eval // the conditions of WHERE that the filters of the sources do not apply

	// If Grouped is set, the fields after Aggregates are evaluated on rows that have the keys and then the aggregates of a group.
	Grouped    bool
	Keys       []Eval
	Rollup     *Rollup // nil for none
	Aggregates []*Aggregate
	Having     Eval

	// If there are windows, the rows grow to WindowWidth. The further slots have the keys of the windows and their results.
	Windows     []*Window
	WindowWidth int

	Columns    []string
	Outputs    []Eval // the columns, then the keys of ORDER BY and DISTINCT ON that are not among them
	Distinct   bool
	DistinctOn []int // indexes of Outputs
	Order      []Order
	Offset     int64
	Limit      int64 // -1: none

	// Account is charged with the texts that the evals make, and with their steps. An eval returns its error when it is exhausted.
	// It has no limits until the caller sets them; that caller resets it after each row.
	// The plans of inner selects charge the account of the outermost plan.
	Account work.Account

	Bindings Bindings // of the whole statement

	// These are set in a plan that Continuous has made.
	Lineage     *Lineage
	ClockBounds []*ClockBound // the conditions of WHERE on now() that the sources do not have

	fresh *resolver // of the outermost select, before its work

	outermostAccount *work.Account

	headings []string // Columns before duplicate names were numbered
	results  []node   // of Outputs
	asUnited []Eval   // of a select in a union: each converts a column of its rows to the type of the union's
	sampled  bool     // the order of Columns comes from a * over a topic's sampled records
	notes    []string
	watchers []watcher

	collatedKeys *comparer // of a key of groups or of distinct that has a collation; nil for none

	nameFieldsOf    func(column int) namedFields    // for the select that has this one in FROM
	timeFunctionsOf func(column int) []timeFunction // likewise
}

// Sample returns the shape of the newest records of a topic. Resolve calls it for the types of keys, values and fields, and for the names
// that may mean two things.
type Sample func(syntax.Table) (*Shape, error)

// resolver makes a plan. Its methods panic with a failure, which Resolve returns.
type resolver struct {
	*Plan
	Account     *work.Account // of the outermost plan
	statement   *syntax.Select
	sample      Sample
	now         time.Time
	columns     map[reference]*column
	groupSlots  map[string]node    // by canonical text
	paths       map[string]*path   // likewise
	joins       []*joining         // as far as they are compiled
	windows     map[string]*Window // by the canonical text of their keys
	windowCalls map[string]node    // by canonical text

	subqueries  map[subqueryKey]*Subquery
	selectTexts map[*syntax.Select]string
	outer       *resolver // of the select that has this one in an expression, directly or through a FROM; nil for none
	subquery    *Subquery // the subquery that this select is; nil for the statement, and for a select in FROM

	constants int // bytes of the texts that were computed

	isStrict bool // an ambiguity is an error, not a note
	isAnswer bool // its rows are shown to the user

	isContinuous          bool           // see Plan.Continuous
	keyExprs, outputExprs []*syntax.Expr // of Keys, without the level of a rollup, and of Outputs
	clockConditions       []*syntax.Expr // of which ClockBounds were made

	lostTypes *LostTypes // of the whole statement
}

const (
	// maxCompiled is the memory for the expressions, constants and patterns of a statement.
	maxCompiled = 4 * maxText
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

func (r *resolver) textOf(e *syntax.Expr) string { return r.statement.Source[e.At:e.End] }

// Resolve makes the plan of a statement. The error is a *syntax.Error, or that of sample.
func Resolve(s *syntax.Select, sample Sample, now time.Time) (*Plan, error) {
	return newPlan(&resolver{statement: s, sample: sample, now: now, isAnswer: true})
}

// ResolveStrict is Resolve for a plan that fails at an expression whose result may be another in PostgreSQL.
// With a nil sample it only checks the statement, as if no topic had a schema.
func ResolveStrict(s *syntax.Select, sample Sample, now time.Time) (*Plan, error) {
	return newPlan(&resolver{statement: s, sample: sample, now: now, isStrict: true})
}

func newPlan(r *resolver) (p *Plan, err error) {
	defer func() {
		switch f := recover().(type) {
		case nil:
		case failure:
			p, err = nil, f.error
		default:
			panic(f)
		}
	}()
	p = &Plan{Bindings: make(Bindings), fresh: new(*r)}
	p.Account.Bytes, p.Account.Steps = maxCompiled, compiledSteps
	r.Plan, r.Account, r.lostTypes = p, &p.Account, new(LostTypes)
	r.build()
	p.typeFields()
	p.Account = work.Account{}
	return p, nil
}

// resolve makes the plan of a select in from.
func (r *resolver) resolve(s *syntax.Select) *Plan {
	return r.resolveBelow(s, r.outer, nil)
}

func (r *resolver) resolveBelow(s *syntax.Select, outer *resolver, subquery *Subquery) *Plan {
	inner := &resolver{Plan: &Plan{Bindings: r.Bindings}, Account: r.Account, statement: s, sample: r.sample, now: r.now, outer: outer, subquery: subquery,
		isStrict: r.isStrict, isContinuous: r.isContinuous, lostTypes: r.lostTypes}
	inner.build()
	return inner.Plan
}

func (r *resolver) build() {
	s := r.statement
	r.outermostAccount = r.Account
	r.Distinct, r.Limit, r.Offset = s.Distinct, s.Limit, s.Offset
	r.columns, r.groupSlots, r.paths = make(map[reference]*column), make(map[string]node), make(map[string]*path)
	r.windows, r.windowCalls = make(map[string]*Window), make(map[string]node)
	r.subqueries, r.selectTexts = make(map[subqueryKey]*Subquery), make(map[*syntax.Select]string)
	r.from(s)
	items := r.expand(s.Items)
	r.filters(s)
	r.groups(s, items)
	r.outputs(s, items)
	r.declareLateness()
	r.assignWindowColumns()
	r.offerTimeFunctions(items)
	if r.isContinuous && r.outer == nil {
		r.trace(items)
	}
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

// isField reports whether a name is a column of a source.
func (r *resolver) isField(e *syntax.Expr) bool {
	return r.element("", nameOf(e)) != nil || slices.ContainsFunc(r.Sources, func(s *Source) bool { return r.has(s, e) })
}

// isOpen reports whether a source is a topic whose columns no schema lists.
func (r *resolver) isOpen(s *Source) bool { return s.Inner == nil && !r.shape(s).isDeclared(s) }

// hidesAlias reports whether a name is a column of a source, which goes before the alias of an item, except in order by. Without a
// schema, a strict plan takes it for one only if the item reads it, as in lower(region) as region.
func (r *resolver) hidesAlias(e, item *syntax.Expr) bool {
	n := nameOf(e)
	if !r.isStrict || partOf(n) != partField || r.element("", n) != nil || !slices.ContainsFunc(r.Sources, r.isOpen) {
		return r.isField(e)
	}
	if !item.Walk(func(part *syntax.Expr) bool { return part.Kind != syntax.Name || n.fits(part.Text) == fitsNot }) {
		return true
	}
	for _, s := range r.Sources {
		if !r.isOpen(s) && r.has(s, e) {
			return true
		}
		isItem := item.Kind == syntax.Member && n.fits(item.Text) != fitsNot // as in o.region as region
		if r.isOpen(s) && r.shape(s).has(s, n) && !isItem {
			r.fail(e, "%s is an alias, and also a field of %s; write the number of the column, or %[3]s.%[1]s", e.Text, s.Topic, s.alias)
		}
	}
	return false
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

func (r *resolver) outputs(s *syntax.Select, items []syntax.Item) {
	in, names := scope{resolver: r, grouped: r.Grouped, takesWindows: true}, make([]string, len(items))
	for i, item := range items {
		n := in.compile(item.Expr)
		names[i] = cmp.Or(item.Alias, r.heading(item.Expr))
		if r.addOutput(item.Expr, n); s.Distinct {
			r.Outputs[i] = r.grouped(item.Expr, n)
		} else if r.isAnswer || n.typ.sampled && r.subquery == nil { // an outer select checks the type where it needs it
			r.Outputs[i] = n.asStored().eval
		}
	}
	r.Columns, r.headings, in.aliases = unique(names), names, items
	r.nameFieldsOf = func(column int) namedFields { return r.nameFields(items[column].Expr) }
	for _, o := range s.OrderBy {
		at := r.output(o.Expr, items, names)
		if at < 0 {
			if s.Distinct {
				r.fail(o.Expr, "with distinct, order by takes only columns of the answer")
			}
			at = r.addOutput(o.Expr, in.compile(o.Expr))
		}
		if r.Order = append(r.Order, r.order(o, r.results[at], at)); !s.Distinct {
			r.Outputs[at] = r.results[at].eval
		}
	}
	for _, e := range s.DistinctOn {
		at := r.output(e, items, names)
		if at < 0 {
			at = r.addOutput(e, in.compile(e))
		}
		r.Outputs[at], r.DistinctOn = r.grouped(e, r.results[at]), append(r.DistinctOn, at)
	}
}

// addOutput returns the index of the new output.
func (r *resolver) addOutput(e *syntax.Expr, n node) int {
	r.Outputs, r.results, r.outputExprs = append(r.Outputs, n.eval), append(r.results, n), append(r.outputExprs, e)
	return len(r.Outputs) - 1
}

// Types returns the types of Columns.
func (p *Plan) Types() []Type {
	types := make([]Type, len(p.Columns))
	for i := range types {
		types[i] = p.results[i].resolved().typ
	}
	return types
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
	if at >= 0 || !r.Distinct && r.statement.DistinctOn == nil {
		return at
	}
	text := r.canonical(e)
	return slices.IndexFunc(items, func(item syntax.Item) bool { return r.canonical(item.Expr) == text })
}
