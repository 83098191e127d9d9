package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/sql/syntax"
	"github.com/millrace-io/millrace/internal/system/work"
)

// Order is one key of an ORDER BY. Output is the index of its value in a row.
type Order struct {
	Output                 int
	Descending, NullsFirst bool

	comparer *comparer
}

// order returns a key whose values have an index in the rows.
func (r *resolver) order(o syntax.Order, key node, index int) Order {
	c := r.comparer(o.Expr, forSorting, key.typ)
	c.expr = "order by " + c.expr
	return Order{index, o.Descending, o.NullsFirst, c}
}

// Check returns an error if two values of the key that are not null cannot be compared because of their kinds.
func (o Order) Check(a, b Value) error { return o.comparer.check(a, b) }

// directed orders any two values of the key, as the statement asks.
func (o Order) directed(a, b *Value) (int, error) {
	switch nullA, nullB := a.Kind == Null, b.Kind == Null; {
	case nullA && nullB:
		return 0, nil
	case nullA || nullB:
		return firstIf(nullA == o.NullsFirst), nil
	}
	order, err := o.comparer.compare(a, b)
	if o.Descending {
		return -order, err
	}
	return order, err
}

// Sorter orders rows by some keys.
type Sorter struct {
	Order []Order
	// Ties are the indexes of the values that decide between rows with equal keys. Without them, the rows under a limit would depend on
	// the order in which they arrive, and a view could differ from its query.
	Ties    []int
	Account *work.Account

	mixed error // of the first two values that could not be compared
}

// Sorter returns the order of rows of Outputs. It finds two of them equal only if they are the same.
func (p *Plan) Sorter() *Sorter {
	return &Sorter{Order: p.Order, Ties: indexesBelow(len(p.Outputs)), Account: p.outermostAccount}
}

func indexesBelow(n int) []int {
	all := make([]int, n)
	for i := range all {
		all[i] = i
	}
	return all
}

// Compare orders two rows by the keys, and then by Ties.
func (s *Sorter) Compare(a, b []Value) int {
	if order := s.CompareKeys(a, b); order != 0 {
		return order
	}
	for _, i := range s.Ties {
		if size := len(a[i].s) + len(b[i].s); size > smallText && !s.Account.Step(size) {
			return 0
		}
		if order := compareTied(&a[i], &b[i]); order != 0 {
			return order
		}
	}
	// The spellings come last, because that of a group's key depends on the order of its rows.
	for _, i := range s.Ties {
		if order := compareSpellings(&a[i], &b[i]); order != 0 {
			return order
		}
	}
	return 0
}

// compareTied orders the values of all kinds, with null last.
func compareTied(a, b *Value) int {
	switch {
	case a.Kind == Null || b.Kind == Null:
		return cmp.Compare(b.Kind, a.Kind)
	case a.Kind.Numeric() && b.Kind.Numeric():
		return compareNumbers(*a, *b)
	case a.Kind == Interval && b.Kind == Interval:
		return cmp.Compare(a.length(), b.length())
	}
	return compareSpellings(a, b)
}

// compareSpellings tells apart equal values that are printed differently, such as 1.0 and 1.00.
func compareSpellings(a, b *Value) int {
	order := cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.scale, b.scale), cmp.Compare(a.n, b.n), strings.Compare(a.s, b.s))
	if order == 0 && a.Kind == Interval {
		return cmp.Compare(a.days(), b.days())
	}
	return order
}

// CompareKeys orders two rows by the keys alone. Values that cannot be compared count as equal, and Err then has their error.
func (s *Sorter) CompareKeys(a, b []Value) int {
	for _, key := range s.Order {
		order, err := key.directed(&a[key.Output], &b[key.Output])
		s.mixed = cmp.Or(s.mixed, err)
		if order != 0 {
			return order
		}
	}
	return 0
}

// Err returns why the order is not reliable: the account is exhausted, or two values could not be compared.
func (s *Sorter) Err() error {
	if s.Account.Err() != nil || s.mixed == nil {
		return s.Account.Err()
	}
	return fmt.Errorf("order by: %w", s.mixed)
}

// Reset forgets the values that could not be compared.
func (s *Sorter) Reset() { s.mixed = nil }

// Sort orders rows. After an error they are all there, in any order.
func (s *Sorter) Sort(rows [][]Value) error {
	slices.SortFunc(rows, s.charged)
	return s.Err()
}

// sortStable is Sort, but equal rows keep their order.
func (s *Sorter) sortStable(rows [][]Value) error {
	slices.SortStableFunc(rows, s.charged)
	return s.Err()
}

func (s *Sorter) charged(a, b []Value) int {
	const keySteps = 16
	for _, key := range s.Order {
		if !s.Account.Step(keySteps + a[key.Output].Size() + b[key.Output].Size()) {
			return 0 // equal rows are sorted at once
		}
	}
	return s.Compare(a, b)
}
