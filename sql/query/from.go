package query

import (
	"cmp"
	"context"
	"slices"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/sql/plan"
	"github.com/millrace-io/millrace/sql/syntax"
)

// openAll finds the topics of a select and of the selects in its from.
func openAll(ctx context.Context, cfg Config, s *syntax.Select, shared *progress) (*Query, error) {
	q := &Query{progress: shared, cfg: cfg, explain: s.Explain, describe: s.Describe}
	cfg.Rows = 0 // only the answer has this limit
	for _, t := range s.From {
		var err error
		in := new(input)
		if t.Select != nil {
			in.inner, err = openAll(ctx, cfg, t.Select, shared)
		} else {
			in, err = open(ctx, cfg, t)
		}
		if err != nil {
			return nil, err
		}
		q.inputs = append(q.inputs, in)
	}
	return q, nil
}

// bind gives a query and those in its from their plans.
func (q *Query) bind(p *plan.Plan) {
	q.plan = p
	for i, in := range q.inputs {
		if in.Source = p.Sources[i]; in.inner != nil {
			in.inner.bind(in.Inner)
		}
	}
}

// topics returns the inputs that read topics, at any depth.
func (q *Query) topics() (all []*input) {
	for _, in := range q.inputs {
		if in.inner == nil {
			all = append(all, in)
		} else {
			all = append(all, in.inner.topics()...)
		}
	}
	return all
}

// size returns the number of offsets that an input reads.
func (in *input) size() (n int64) {
	if in.inner == nil {
		return scan.Size(in.ranges)
	}
	for _, below := range in.inner.inputs {
		n += below.size()
	}
	return n
}

// readSelect hands out the rows of a select in from as that makes them. It keeps none.
func (q *Query) readSelect(ctx context.Context, in *input, row Row, next func(Row) error) error {
	pass := func(inner Row) error {
		size := 0
		for i := range inner {
			size += inner[i].Size()
		}
		// The texts of the row outlive its account, which a join or an unnest resets.
		if err := q.meter.Keep(size); err != nil {
			return err
		}
		in.Take(row, inner)
		err := next(row)
		clear(inner)
		q.release(size)
		return cmp.Or(err, q.tick(ctx))
	}
	var halted error // of the outer steps; the inner ones see only that no more rows are needed
	err := in.inner.execute(ctx, func(inner Row) error {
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
