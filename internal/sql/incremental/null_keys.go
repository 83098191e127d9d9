package incremental

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/sql/plan"
)

// A result with a null in its key cannot be written, and no later record takes a row of a stream back. So a record that is certain to cause
// such a row is a bad one, which a view can pass. Taking it would block the view for good.

// resultKey is the key of the result.
type resultKey struct {
	plan    *plan.Plan // the outermost select
	columns []int
}

// keyOfResult returns a key without columns for appended output, and with an error.
func keyOfResult(p *plan.Plan, out Output) (resultKey, error) {
	key := resultKey{plan: p}
	if out.Append {
		return key, nil
	}
	for _, name := range out.Key {
		column := slices.Index(p.Columns, name)
		if column < 0 {
			return resultKey{}, fmt.Errorf("the query has no column %s; it has %.200s", name, strings.Join(p.Columns, ", "))
		}
		key.columns = append(key.columns, column)
	}
	return key, nil
}

// refuseNullGroups takes the rows that a grouping has prepared.
func (g *graph) refuseNullGroups(p *plan.Plan, f flow) flow {
	if p.Having != nil || p.Rollup != nil || picksRows(p) {
		return f
	}
	return g.refuseNulls(p, f, func(column int) (int, bool) {
		d := p.Lineage.Outputs[column]
		return d.Slot, d.IsCopy() && d.Slot < len(p.Keys)
	})
}

// refuseNullOutputs takes the rows of the select's outputs, before distinct.
func (g *graph) refuseNullOutputs(p *plan.Plan, f flow) flow {
	if p.Limit >= 0 || p.Offset > 0 {
		return f
	}
	return g.refuseNulls(p, f, func(column int) (int, bool) {
		return column, p.DistinctOn == nil || slices.Contains(p.DistinctOn, column)
	})
}

// refuseNulls checks each column of the key whose value is certain to be that of a slot.
func (g *graph) refuseNulls(p *plan.Plan, f flow, slotOf func(column int) (slot int, isCertain bool)) flow {
	if p != g.resultKey.plan || !f.onlyInserts {
		return f
	}
	for _, column := range g.resultKey.columns {
		if slot, isCertain := slotOf(column); isCertain {
			f = f.then(func(row Row, weight int, next sink) error {
				if row[slot].Kind == plan.Null {
					return fmt.Errorf("the key column %s is null in a row; filter such rows out, or replace the null with coalesce", p.Columns[column])
				}
				return next(row, weight)
			})
		}
	}
	return f
}
