package query

import (
	"context"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/syntax"
)

const (
	// A result of a correlated subquery is cached if it has taken at least this many rows. Without the cache, the average of a row's
	// region would be computed again for each row.
	minCachedRows = 16
	// The cache takes at most the memory of the subquery's rows, which are packed, and this for each row, so that each fits into one result.
	cachedRowSize = 192
	// resultSize is what the runtime needs at most for a plan.Result without its values.
	resultSize = 64
)

// subquery runs a select within an expression.
type subquery struct {
	*Query
	*plan.Subquery
	tree *syntax.Select

	// Only a correlated subquery uses these fields.
	lookup     *joiner // has the rows of its FROM clause
	row        Row
	cache      map[string]*plan.Result // by the outer columns
	cacheBytes int                     // the memory of cache
	key        []byte
}

// runSubqueries reads all the data that the subqueries need, and reports whether it is complete. If not, the select returns no rows,
// because NOT IN and NOT EXISTS would give wrong rows on partial data.
func (q *Query) runSubqueries(ctx context.Context) (ready bool, err error) {
	for _, s := range q.subqueries {
		if s.Correlated() {
			err = s.keepRows(ctx)
		} else {
			err = s.runOnce(ctx)
		}
		q.at = recordPosition{}
		q.limitRows(ctx, q.meter.Late)
		if err != nil || len(q.result.Incomplete) > 0 {
			return false, err
		}
	}
	return true, nil
}

// collector returns a function that takes the rows of a result. It adds their memory to a sum.
func (s *subquery) collector(r *plan.Result, bytes *int) func(Row) error {
	return func(row Row) error {
		grown, more, err := s.Add(r, row)
		if err != nil {
			return s.fail(err)
		}
		if err := s.keepIn(bytes, grown); err != nil || more {
			return err
		}
		return errEnough
	}
}

func (s *subquery) runOnce(ctx context.Context) error {
	r := new(plan.Result)
	s.Run = func() (*plan.Result, error) { return r, nil }
	return s.execute(ctx, s.collector(r, new(int)), func() *scan.Meter { return s.grace })
}

// keepRows reads the sources of a correlated subquery.
func (s *subquery) keepRows(ctx context.Context) error {
	if ready, err := s.runSubqueries(ctx); !ready {
		return err
	}
	s.row, s.cache = make(Row, s.plan.Width), make(map[string]*plan.Result)
	slots := make([]int, len(s.row))
	for i := range slots {
		slots[i] = i
	}
	// The outer select may compute rows after the context has ended, to show what it has. Its account then says when to stop.
	s.lookup = s.newJoiner(context.WithoutCancel(ctx), s.Lookup, 1, slots)
	s.lookup.dropsRepeats, s.Run = s.Repeatable, s.resultForRow
	var err error
	if len(s.inputs) > 0 {
		err = s.rows(ctx, s.unnest(ctx, s.filter(s.plan.Where, s.lookup.keep)))
	}
	s.perRow = true
	return s.stopped(ctx, err)
}

// resultForRow returns the result for the present outer row.
func (s *subquery) resultForRow() (*plan.Result, error) {
	s.key = s.AppendOuter(s.key[:0])
	if !s.account.Step(len(s.key)) {
		return nil, s.account.Err()
	}
	if r := s.cache[string(s.key)]; r != nil {
		return r, nil
	}
	// The steps reset the account, so the budget holds the texts of the outer row meanwhile. Afterwards it gets back all that the steps
	// have kept, except what the subqueries below this one have cached.
	outerRow, kept, cached, visited := int(s.account.Used()), s.meter.Kept, s.cached, s.lookup.visited
	r, bytes := new(plan.Result), resultSize
	err := s.meter.Keep(outerRow)
	if err == nil {
		err = s.runSteps(s.collector(r, &bytes))
	}
	s.meter.Kept = kept + 2*int64(s.cached-cached) // the meter counts each byte twice
	clear(s.row)
	if err != nil {
		return nil, err
	}
	entry := bytes + entrySize + plan.Allocated(len(s.key))
	limit := s.lookup.kept.bytes + s.lookup.kept.count*cachedRowSize
	if s.lookup.visited-visited >= minCachedRows && s.cacheBytes+entry <= limit && s.keepIn(&s.cacheBytes, entry) == nil {
		s.cache[string(s.key)], s.cached, bytes = r, s.cached+entry, 0
	}
	if err := s.tickInStep(); err != nil {
		return nil, err
	}
	if !s.account.Take(outerRow + bytes) {
		return nil, s.account.Err()
	}
	return r, nil
}

// runSteps runs the steps that depend on the outer row.
func (s *subquery) runSteps(emit func(Row) error) (err error) {
	ctx := s.lookup.ctx
	next, finish := s.steps(emit)
	if len(s.inputs) > 0 {
		s.lookup.next = next
		err = s.lookup.probe(s.row)
		s.lookup.next = nil
	} else {
		err = s.unnest(ctx, s.filter(s.plan.Where, next))(s.row)
	}
	for _, step := range finish {
		if err == nil || err == errEnough {
			err = step(ctx)
		}
	}
	if err == errEnough {
		return nil
	}
	return err
}
