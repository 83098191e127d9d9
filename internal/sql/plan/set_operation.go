package plan

import "github.com/millrace-io/millrace/internal/sql/syntax"

// groupSelects compiles INTERSECT and EXCEPT. The equal rows of the two selects form a group, which is kept or not by the selects from
// which they have come. The number of a row's select takes the place of its partition.
func (r *resolver) groupSelects(s *syntax.Select, items []syntax.Item) {
	for _, item := range items {
		r.addKey(item.Expr, items)
	}
	at, number := s.Items[0].Expr, r.column(reference{source: r.Sources[0], part: partPartition})
	for _, name := range []string{"min", "max"} {
		r.Aggregates = append(r.Aggregates, &Aggregate{Argument: slot(number.slot, usesRecords, number.typ).eval, aggregate: aggregates()[name],
			result: number.typ, comparer: r.comparer(at, forSorting, number.typ), placed: func(err error) error { return err }})
	}
	first, last := len(r.Keys), len(r.Keys)+1
	r.Having = func(group []Value) (Value, error) {
		return boolean(group[first].n == 0 && (group[last].n == 1) == (s.Operation == syntax.Intersect)), nil
	}
}
