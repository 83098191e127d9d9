package plan

import (
	"math"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// This file recognizes the expressions that grow with a time, and computes them for a time that no record has, such as a watermark.

// monotoneOperand returns the one variable of an expression that does not fall when that variable grows, or nil.
func monotoneOperand(e *syntax.Expr, isVariable func(*syntax.Expr) bool) *syntax.Expr {
	if isVariable(e) {
		return e
	}
	operand := -1
	switch {
	case e.Kind == syntax.Cast && castTypes[e.Text].isInstant():
		operand = 0
	case e.Kind == syntax.Call && slices.Contains([]string{"date", "to_timestamp", "from_unixtime"}, e.Text):
		operand = 0
	case e.Kind == syntax.Call && slices.Contains([]string{"date_bin", "date_trunc", "timezone"}, e.Text):
		operand = 1
	case e.Kind != syntax.Operator || len(e.Args) != 2:
	case e.Text == "+" && isConstant(e.Args[0]):
		operand = 1
	case e.Text == "+", e.Text == "-":
		operand = 0
	}
	if operand < 0 {
		return nil
	}
	for i, other := range e.Args {
		if i != operand && !isConstant(other) {
			return nil
		}
	}
	return monotoneOperand(e.Args[operand], isVariable)
}

func isConstant(e *syntax.Expr) bool {
	return e.Walk(func(e *syntax.Expr) bool {
		return e.Kind != syntax.Name && e.Kind != syntax.Star && e.Kind != syntax.Subquery && e.Over == nil && !readsClock(e)
	})
}

// functionOf compiles an expression for a row that has only the value of its variable.
func (r *resolver) functionOf(e, variable *syntax.Expr, t Type) node {
	alone := *r
	alone.groupSlots = map[string]node{r.canonical(variable): slot(0, usesRecords, t)}
	return scope{resolver: &alone, grouped: true}.compile(e)
}

// zoneSlack exceeds the step by which a local time falls when summer time ends.
const zoneSlack = 2 * hour

// timeFunction returns nil unless the result of a monotone expression is a time.
func (r *resolver) timeFunction(e, variable *syntax.Expr, t Type) TimeFunction {
	n, slack := r.functionOf(e, variable, t), int64(0)
	if !n.typ.ID.isInstant() {
		return nil
	}
	if !e.Walk(func(e *syntax.Expr) bool { return e.Kind != syntax.Call || e.Text != "timezone" }) {
		slack = zoneSlack
	}
	at := func(us int64) (int64, bool) {
		for _, v := range t.spellings(us) {
			if result, err := n.eval([]Value{v}); err == nil && result.Kind.instant() {
				return result.n, true
			}
		}
		return 0, false
	}
	f := func(us int64) (int64, int64, bool) {
		least, hasLeast := at(us - slack)
		greatest, hasGreatest := at(us + slack)
		return least, greatest, hasLeast && hasGreatest
	}
	if _, _, works := f(r.now.UnixMicro()); !works {
		return nil
	}
	return f
}

// spellings returns the values with which a column of the type may state a time.
func (t Type) spellings(us int64) []Value {
	at, ms := instant(us), Value{Kind: Decimal, n: us, scale: 3}
	switch {
	case t.ID == TypeDate:
		return []Value{{Kind: Date, n: floorTo(us, day)}}
	case t.ID.isInstant():
		return []Value{at}
	case t.ID.isNumber():
		return []Value{integer(floorTo(us, 1000) / 1000)}
	case t.content == dates:
		return []Value{TextOf(at.time().Format(time.DateOnly))}
	}
	return []Value{TextOf(at.String()), ms}
}

// TimeIn returns the time that a value states, as date_bin reads it, in microseconds since 1970. It reports false for all else.
func TimeIn(v Value) (us int64, is bool) {
	switch {
	case v.Kind.instant():
		return v.n, true
	case v.Kind == Null:
		return math.MaxInt64, false
	}
	at, err := asTime(v)
	if err != nil {
		return math.MaxInt64, false
	}
	return at.n, true
}
