package query

import (
	"cmp"
	"context"
	"slices"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// openAll finds the topics of a select and of all selects within it.
func openAll(ctx context.Context, cfg Config, s *syntax.Select, shared *progress) (*Query, error) {
	q := &Query{progress: shared, cfg: cfg, explain: s.Explain, describe: s.Describe}
	cfg.Rows = 0 // only the answer has this limit
	openSelects := func(selects ...*syntax.Select) (*input, error) {
		in := new(input)
		for _, s := range selects {
			inner, err := openAll(ctx, cfg, s, shared)
			if err != nil {
				return nil, err
			}
			in.inner = append(in.inner, inner)
		}
		return in, nil
	}
	if s.Union != nil {
		in, err := openSelects(s.Union...)
		if err != nil {
			return nil, err
		}
		q.inputs = append(q.inputs, in)
	}
	for _, t := range s.From {
		var in *input
		var err error
		if t.Select != nil {
			in, err = openSelects(t.Select)
		} else {
			in, err = open(ctx, cfg, t)
		}
		if err != nil {
			return nil, err
		}
		q.inputs = append(q.inputs, in)
	}
	for _, tree := range s.Subqueries() {
		inner, err := openAll(ctx, cfg, tree, shared)
		if err != nil {
			return nil, err
		}
		q.subqueries = append(q.subqueries, &subquery{Query: inner, tree: tree})
	}
	return q, nil
}

// bind gives a query and those within it their plans. It drops the subqueries that the plan does not need, such as repeated ones.
func (q *Query) bind(p *plan.Plan) {
	q.plan = p
	for i, in := range q.inputs {
		in.Source = p.Sources[i]
		if in.inner == nil {
			in.decoder.Source = in.Source
		}
		for k, inner := range in.Selects() {
			in.inner[k].bind(inner)
		}
	}
	opened := q.subqueries
	q.subqueries = nil
	for _, planned := range p.Subqueries {
		s := opened[slices.IndexFunc(opened, func(s *subquery) bool { return s.tree == planned.Select })]
		s.Subquery, q.subqueries = planned, append(q.subqueries, s)
		s.bind(planned.Plan)
	}
}

// topics returns the inputs that read topics, at any depth.
func (q *Query) topics() (all []*input) {
	for _, in := range q.inputs {
		if in.inner == nil {
			all = append(all, in)
		}
		for _, inner := range in.inner {
			all = append(all, inner.topics()...)
		}
	}
	for _, s := range q.subqueries {
		all = append(all, s.topics()...)
	}
	return all
}

// size estimates the rows of some inputs by the offsets that they read.
func size(inputs []*input) (n int64) {
	for _, in := range inputs {
		n += scan.Size(in.ranges)
		for _, inner := range in.inner {
			switch p := inner.plan; {
			case p.Grouped && len(p.Keys) == 0:
				n++
			case p.Limit >= 0:
				n += min(p.Limit, size(inner.inputs))
			default:
				n += size(inner.inputs)
			}
		}
	}
	return n
}

// readSelects hands out the rows of the selects of an input, one select after the other. It ends with one that is incomplete.
func (q *Query) readSelects(ctx context.Context, in *input, row Row, next func(Row) error) error {
	for _, selected := range in.inner {
		if err := q.readSelect(ctx, in, selected, row, next); err != nil || len(q.result.Incomplete) > 0 {
			return err
		}
	}
	return nil
}

// readSelect hands out the rows of a select in from as that makes them. It keeps none.
func (q *Query) readSelect(ctx context.Context, in *input, selected *Query, row Row, next func(Row) error) error {
	pass := func(inner Row) error {
		size := 0
		for i := range inner {
			size += inner[i].Size()
		}
		// The texts of the row outlive its account, which a join or an unnest resets.
		if err := q.meter.Keep(size); err != nil {
			return err
		}
		err := q.fail(in.Take(row, inner, selected.plan))
		if err == nil {
			err = next(row)
		}
		clear(inner)
		q.release(size)
		return cmp.Or(err, q.tick(ctx))
	}
	var halted error // of the outer steps; the inner ones see only that no more rows are needed
	err := selected.execute(ctx, func(inner Row) error {
		if halted == nil {
			halted = pass(inner)
		}
		if halted != nil {
			return errEnough
		}
		return nil
	}, func() *scan.Meter { return q.grace })
	clear(row)
	q.limitRows(ctx, q.meter.Late)
	return cmp.Or(halted, err)
}

// unnest passes on a row for each element of the arrays of a row.
func (q *Query) unnest(ctx context.Context, next func(Row) error) func(Row) error {
	for _, u := range slices.Backward(q.plan.Unnests) {
		below := next
		each := func(row Row) error { return cmp.Or(below(row), q.tickInTime(ctx)) }
		next = func(row Row) error {
			array, err := u.Array(row)
			if err != nil {
				return q.fail(err)
			}
			// The array outlives the account of the row, which each element resets.
			if err := q.meter.Keep(array.Size()); err != nil {
				return err
			}
			defer q.release(array.Size())
			return u.Each(array, row, each)
		}
	}
	return next
}
