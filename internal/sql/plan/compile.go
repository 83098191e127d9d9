package plan

import (
	"fmt"
	"math"
	"strings"

	"github.com/millrace-io/millrace/internal/sql/syntax"
	"github.com/millrace-io/millrace/internal/system/work"
)

// Eval computes an expression of a row. The evals of a plan have buffers, so one goroutine uses them at a time.
type Eval func(row []Value) (Value, error)

// Holds reports whether a condition is true of a row; null is not. A nil condition holds.
func (e Eval) Holds(row []Value) (bool, error) {
	if e == nil {
		return true, nil
	}
	v, err := e(row)
	return v.n != 0 && err == nil, err
}

// uses is a bit set of what an expression reads. An expression that reads nothing is a constant.
type uses uint32

const (
	usesRecords  uses = 1 << iota // more than the number of the partition
	usesElements                  // of an unnest
	usesOuter                     // a column of the select around a subquery
	usesSource                    // the first source; each further one has the next bit
)

// node is a compiled expression.
type node struct {
	eval     Eval
	uses     uses
	typ      Type
	constant Value // if uses is 0

	at        *syntax.Expr // of the type unknown: where the constant stands, for the error of its conversion
	unchecked Eval         // see scope.checked; nil for a value that is computed
}

// constant has the type that follows from the Kind of its value, for the kinds that a statement can write without a cast.
func constant(v Value) node {
	id := map[Kind]TypeID{Null: TypeUnknown, Bool: TypeBool, Int: TypeInt, Decimal: TypeNumeric, Float: TypeDouble, Text: TypeText,
		Time: TypeTimestampTZ}[v.Kind]
	return node{eval: func([]Value) (Value, error) { return v, nil }, typ: Type{ID: id}, constant: v}
}

// varying is an operand that keeps an expression from being computed as a constant.
var varying = node{eval: constant(integer(0)).eval, uses: usesRecords}

func slot(i int, u uses, t Type) node {
	return node{eval: func(row []Value) (Value, error) { return row[i], nil }, uses: u, typ: t}
}

// scope compiles the expressions of one clause.
type scope struct {
	*resolver
	clause  string        // for errors
	grouped bool          // rows are groups, with the GROUP BY keys and then the aggregates
	aliases []syntax.Item // the select items whose aliases a name may refer to
	opened  *syntax.Expr  // the expression to which a subscript applies
	parent  *syntax.Expr  // the expression of which only a member is read, or only whether it is null
	within  []operand     // the arguments of coalesce that are being compiled

	takesWindows bool // window functions are allowed
}

func (s scope) compile(e *syntax.Expr) node {
	s.charge(e, nodeBytes)
	n := s.columnOrComputed(e)
	s.Bindings.note(e, func(b *Binding) { b.Type = n.typ.ID })
	return n
}

func (s scope) columnOrComputed(e *syntax.Expr) node {
	if s.grouped {
		if n, is := s.ofGroup(e); is {
			return n
		}
	} else if ref, is := s.reference(e); is {
		c, u := s.column(ref), ref.source.uses
		if !strings.HasSuffix(s.textOf(e), "*") {
			c.markWritten(e != s.opened || ref.part != partValue) // value->>'value' means the whole value
			if s.use(c.field); c.field != nil && e != s.parent {
				c.field.isWhole = true
			}
		}
		if ref.part != partPartition {
			u |= usesRecords
		}
		return s.checkedSlot(e, c.slot, u, c.typ)
	}
	if s.isOuter(e) {
		return s.parameter(e)
	}
	if e.Kind == syntax.Name { // of using, in a full join
		e = s.merged(e, len(s.Sources))
	}
	return s.computed(e)
}

// computed compiles an expression that is not a column.
func (s scope) computed(e *syntax.Expr) node {
	switch e.Kind {
	case syntax.Number:
		n := number(e.Text)
		if n.constant.nonFinite() || n.constant.Kind == Float && n.constant.float() == 0 {
			s.fail(e, "%v", errRange)
		}
		return n
	case syntax.String:
		n := constant(untyped(e.Text)).asID(TypeUnknown)
		n.at = e
		return n
	case syntax.Constant:
		if e.Text == "null" {
			return constant(Value{})
		}
		return constant(boolean(e.Text == "true"))
	case syntax.Member:
		return s.member(e)
	case syntax.Operator:
		return s.operator(e)
	case syntax.Call:
		return s.call(e)
	case syntax.Cast:
		return s.cast(e)
	case syntax.Case:
		return s.cases(e)
	case syntax.Subquery:
		return s.nested(e)
	case syntax.List:
		s.fail(e, "a list in parentheses stands only in count(distinct (a, b)); compare its columns one by one, in a subquery with exists")
	}
	s.fail(e, "* stands only in select and in count(*)")
	return node{}
}

// number compiles a constant. It is an integer if it has only digits and fits one, and else a numeric.
func number(text string) node {
	v := exactNumber(text)
	if v.Kind != Decimal || v.big != nil || strings.ContainsAny(text, ".eE") {
		return constant(v)
	}
	if v.Kind = Int; v.n > math.MaxInt32 {
		return constant(v).asID(TypeBigint)
	}
	return constant(v)
}

func (s scope) all(list []*syntax.Expr) []node {
	nodes := make([]node, len(list))
	for i, e := range list {
		nodes[i] = s.compile(e)
	}
	return nodes
}

// condition compiles an expression that must be true, false or null.
func (s scope) condition(e *syntax.Expr) node {
	n := s.compile(e)
	switch n.typ.ID {
	case TypeBool:
		return n
	case TypeJSONB:
		n = s.coerceTo(e, n, TypeDynamic)
	case TypeDynamic, TypeUnknown:
	default:
		s.fail(e, "%.80s is %s, and a condition must be true or false", s.textOf(e), n.typ.ID)
	}
	return s.strict(e, []node{n}, func(v []Value) (Value, error) { return asBool(v[0]) }).asID(TypeBool)
}

// Condition reports whether an expression is an operator that gives true, false or null.
func Condition(e *syntax.Expr) bool {
	switch e.Text {
	case "+", "-", "*", "/", "%", "^", "||", "[]", "->>", "#>", "#>>":
		return false
	}
	return e.Kind == syntax.Operator || e.Kind == syntax.Subquery && e.Text != ""
}

// combine makes the node of an expression that is computed from others. Of constants it makes a constant. The caller gives it its type.
func (s scope) combine(e *syntax.Expr, args []node, eval Eval) node {
	n := node{eval: eval}
	for _, a := range args {
		n.uses |= a.uses
	}
	if n.uses != 0 {
		return n
	}
	v, err := eval(nil)
	err = cause(err)
	if s.constants += len(v.s); err != nil {
		s.fail(e, "%v", err)
	} else if s.constants > maxText {
		s.fail(e, "%v", errTextLength)
	}
	n.eval, n.constant = constant(v).eval, v
	return n
}

// evalError is the error of an expression.
type evalError struct {
	expr  string
	cause error
}

func (e *evalError) Error() string { return fmt.Sprintf("%.80s: %v", e.expr, e.cause) }

// cause returns an error without the expression that placed has added.
func cause(err error) error {
	if at, placed := err.(*evalError); placed {
		return at.cause
	}
	return err
}

// placed names the expression in the error of a computation.
func (r *resolver) placed(e *syntax.Expr, err error) error {
	if err == nil || err == r.Account.Err() {
		return err
	}
	return &evalError{r.textOf(e), err}
}

// strict makes the node of a function that is null if one of its arguments is.
func (s scope) strict(e *syntax.Expr, args []node, f func([]Value) (Value, error)) node {
	return s.apply(e, args, true, f)
}

// smallText is the length up to which texts are not charged. The length of the statement bounds their sum, and the work on them.
const smallText = 256

func (s scope) apply(e *syntax.Expr, args []node, strict bool, f func([]Value) (Value, error)) node {
	values, account := make([]Value, len(args)), s.Account
	return s.combine(e, args, func(row []Value) (v Value, err error) {
		size := 0
		for i := range args {
			if values[i], err = args[i].eval(row); err != nil || strict && values[i].Kind == Null {
				clear(values[:i])
				return Value{}, err
			}
			size += len(values[i].s)
		}
		if size > smallText {
			v, err = callLarge(account, f, values, size)
		} else if v, err = f(values); len(v.s) > smallText && !account.Take(len(v.s)) {
			err = account.Err()
		}
		if err != nil {
			return Value{}, s.placed(e, err)
		}
		return v, nil
	})
}

// callLarge calls a function whose arguments have size bytes of text. It reserves as much for the result, and then charges what was made.
func callLarge(account *work.Account, f body, values []Value, size int) (Value, error) {
	defer clear(values) // or each function of a statement would keep the texts of another row alive
	first, reserved := values[0].s, min(size, maxText)
	if !account.Step(size) || !account.Take(reserved) {
		return Value{}, account.Err()
	}
	v, err := f(values)
	if account.Give(reserved); !isPartOf(v.s, first) && !account.Take(len(v.s)) {
		return Value{}, account.Err()
	}
	return v, err
}

func (s scope) cases(e *syntax.Expr) node {
	var args []node // when, then, when, then, …, else
	list, subject := e.Args, node{}
	if e.Text != "" {
		list, subject = list[1:], s.compile(list[0])
	}
	value := subject.constant // the subject is computed once: nested cases would take exponential time
	held := subject
	held.eval = func([]Value) (Value, error) { return value, nil }
	for ; len(list) > 1; list = list[2:] {
		if subject.eval != nil {
			args = append(args, s.comparison(e, "=", held, s.compile(list[0])), s.compile(list[1]))
		} else {
			args = append(args, s.condition(list[0]), s.compile(list[1]))
		}
	}
	args = append(args, s.compile(list[0]))
	results := []*node{&args[len(args)-1]} // PostgreSQL looks at the else first
	for i := 1; i < len(args); i += 2 {
		results = append(results, &args[i])
	}
	t := s.unify(e, results...)
	return s.combine(e, args, func(row []Value) (_ Value, err error) {
		if subject.uses != 0 {
			if value, err = subject.eval(row); err != nil {
				return Value{}, err
			}
			defer func() { value = Value{} }()
		}
		rest := args
		for ; len(rest) > 1; rest = rest[2:] {
			if holds, err := rest[0].eval.Holds(row); err != nil {
				return Value{}, err
			} else if holds {
				return rest[1].eval(row)
			}
		}
		return rest[0].eval(row)
	}).as(t)
}
