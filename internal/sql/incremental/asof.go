package incremental

import "github.com/millrace-io/millrace/internal/sql/plan"

// joinAsOf pairs the rows of a flow with the versions of the source after a join.
func (g *graph) joinAsOf(_ *plan.Plan, _ int, events flow) flow {
	g.obstacle = "it has an as-of join"
	return events
}
