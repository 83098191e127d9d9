package sqlupgrade

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// statement is a query or a setting of a transform. Without bindings, a column may have any type that a schema can declare.
type statement struct {
	source   string
	bindings plan.Bindings
}

// rules has the expressions whose results differ from those of 0.10.0, as the changelog lists them.
var rules = []struct {
	applies func(statement, *syntax.Expr) bool
	text    string
}{
	{func(s statement, e *syntax.Expr) bool {
		return isOperator(e, "/") && readsColumn(e) && s.all(e.Args, plan.TypeInt, plan.TypeBigint)
	}, "A division of integers drops the remainder. Write 2.0 in place of 2, or ::numeric, to keep it."},
	{func(s statement, e *syntax.Expr) bool {
		computes := isCall(e, "round", "floor", "ceil", "ceiling", "trunc") || s.bindings != nil &&
			(isOperator(e, "+", "-", "*", "/", "%") || isComparison(e) || isCall(e, "sum", "avg") || e.Kind == syntax.Cast)
		return computes && s.column(e.Args, plan.TypeReal, plan.TypeDouble)
	}, "Floats are computed as floats, and no longer as decimals, so round of 2.5 is 2. Write ::numeric for the former result."},
	{func(s statement, e *syntax.Expr) bool {
		subtractsStrings := s.bindings[e].Type == plan.TypeInt && s.column(e.Args, plan.TypeText) // of plain JSON
		return isOperator(e, "-") && len(e.Args) == 2 && (s.all(e.Args, plan.TypeDate) && readsColumn(e) || subtractsStrings)
	}, "The difference of two dates is a number of days. Write ::timestamp for an interval."},
	{func(s statement, e *syntax.Expr) bool {
		return isOperator(e, "[]") && !e.Arrow && s.all(e.Args[:1], plan.TypeArray)
	}, "The elements of a declared array count from 1, and [0] is refused. Write ->0 for the first element."},
	{func(s statement, e *syntax.Expr) bool {
		return (e.Kind == syntax.Member || isOperator(e, "[]")) && e.Arrow && s.all(e.Args[:1], plan.TypeJSONB)
	}, "An arrow into a jsonb gives a jsonb, whose null is not SQL's null. Write a dot, or ->>, for the former result."},
	{func(s statement, e *syntax.Expr) bool {
		return isCall(e, "timezone") && s.column(e.Args[1:], plan.TypeTimestamp)
	}, "A timestamp without a zone is taken as a local time in that zone. Write ::timestamptz first for the former result."},
	{func(s statement, e *syntax.Expr) bool { return isCall(e, "array_agg") },
		"array_agg keeps nulls. Add filter (where … is not null) for the former result."},
	{func(s statement, e *syntax.Expr) bool {
		isText := e.Kind == syntax.Cast && (e.Text == "text" || e.Text == "varchar") || isOperator(e, "||") || isCall(e, "concat", "concat_ws")
		return isText && s.column(e.Args, plan.TypeTimestamp, plan.TypeTimestampTZ, plan.TypeInterval, plan.TypeArray, plan.TypeJSONB, plan.TypeChar)
	}, "A timestamp, an interval, an array, a jsonb or a char(n) becomes the text that PostgreSQL writes. Write ::string for the former text."},
	{func(s statement, e *syntax.Expr) bool {
		return isComparison(e) && slices.ContainsFunc(e.Args, isTimeConstant) && s.column(e.Args, plan.TypeString)
	}, "A string of a schema is compared by its bytes, even if it has a time. Write ::timestamptz to compare it as a time."},
	{func(s statement, e *syntax.Expr) bool { return s.bindings[e].OrdersBytes },
		"If these strings are times with different offsets or digits, their order changes to that of their bytes. Write ::timestamptz to keep it."},
	{func(s statement, e *syntax.Expr) bool { return s.bindings[e].GroupsTimeStrings },
		"Different strings for the same time form different groups. Write ::timestamptz to keep them together."},
	{func(s statement, e *syntax.Expr) bool {
		hasOffset := func(a *syntax.Expr) bool {
			at, _ := plan.TimeOf(a.Text)
			_, offset := at.Zone()
			return a.Kind == syntax.String && offset != 0
		}
		return slices.ContainsFunc(e.Args, hasOffset) && (e.Kind == syntax.Cast && (e.Text == "timestamp" || e.Text == "date") ||
			isComparison(e) && s.column(e.Args, plan.TypeTimestamp, plan.TypeDate))
	}, "A constant loses its offset if it is, or is compared with, a date or a timestamp without a zone. Write it as timestamptz '…'."},
	{func(s statement, e *syntax.Expr) bool {
		return s.bindings != nil && isCall(e, "extract", "date_part") && s.all(e.Args[1:], plan.TypeInterval) && e.Args[0].Text != "epoch"
	}, "An interval keeps its hours apart from its days. extract(epoch from …) gives its whole length."},
}

// changes returns a result for each rule, at the first of some expressions to which it applies.
func (s statement) changes(place string, all []*syntax.Expr) (results []Result) {
	slices.SortFunc(all, func(a, b *syntax.Expr) int { return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.End, b.End)) })
	for _, rule := range rules {
		if at := slices.IndexFunc(all, func(e *syntax.Expr) bool { return rule.applies(s, e) }); at >= 0 {
			results = append(results, Result{MayChange, fmt.Sprintf("%s%.80s: %s", place, s.source[all[at].At:all[at].End], rule.text)})
		}
	}
	return results
}

// mayHave reports whether an expression may have one of some types.
func (s statement) mayHave(e *syntax.Expr, types []plan.TypeID) bool {
	if s.bindings != nil {
		return slices.Contains(types, s.bindings[e].Type)
	}
	for _, id := range types {
		scalar, err := new(plan.Scalars).Value(s.source, e, func(plan.Input) plan.Type { return plan.Type{ID: id} })
		if err == nil && slices.Contains(types, scalar.Type.ID) {
			return true
		}
	}
	return false
}

// all reports whether each of some operands may have one of some types.
func (s statement) all(operands []*syntax.Expr, types ...plan.TypeID) bool {
	return !slices.ContainsFunc(operands, func(e *syntax.Expr) bool { return !s.mayHave(e, types) })
}

// column reports whether an operand that is no constant may have one of some types.
func (s statement) column(operands []*syntax.Expr, types ...plan.TypeID) bool {
	return slices.ContainsFunc(operands, func(e *syntax.Expr) bool { return readsColumn(e) && s.mayHave(e, types) })
}

func readsColumn(e *syntax.Expr) bool {
	return !e.Walk(func(e *syntax.Expr) bool { return e.Kind != syntax.Name && e.Kind != syntax.Subquery })
}

func isOperator(e *syntax.Expr, names ...string) bool {
	return e.Kind == syntax.Operator && slices.Contains(names, e.Text)
}

func isComparison(e *syntax.Expr) bool {
	return isOperator(e, "=", "<>", "<", "<=", ">", ">=", "between", "in", "is distinct from")
}

func isCall(e *syntax.Expr, names ...string) bool {
	return e.Kind == syntax.Call && slices.Contains(names, e.Text)
}

func isTimeConstant(e *syntax.Expr) bool {
	_, isTime := plan.TimeOf(e.Text)
	return e.Kind == syntax.String && isTime
}
