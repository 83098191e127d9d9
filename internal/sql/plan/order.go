package plan

import (
	"cmp"
	"fmt"
	"slices"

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
	Order   []Order
	Account *work.Account

	mixed error // of the first two values that could not be compared
}

// Compare orders two rows. Values that cannot be compared count as equal, and Err then has their error.
func (s *Sorter) Compare(a, b []Value) int {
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
