package query

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// output makes the rows of the answer.
type output struct {
	*Query
	emit func(Row) error // nil: the answer keeps the rows

	row       Row
	distinct  []int // the outputs that distinct or distinct on compares
	key       []byte
	seen      map[string]seenRow
	seenBytes int

	sorter   *plan.Sorter
	sorted   []Row
	wanted   int64 // how many of the first sorted rows can be part of the result
	worst    Row   // the last of them, once there are enough
	examples Row   // of each key of the order, the first value that is not null

	skipped, delivered int64
}

// seenRow is the first row that had a key of distinct.
type seenRow struct {
	spelling uint64
	index    int // in sorted, for distinct on
}

func newOutput(q *Query, emit func(Row) error) *output {
	o := &output{Query: q, emit: emit, row: make(Row, len(q.plan.Outputs)), seen: make(map[string]seenRow),
		distinct: q.plan.DistinctOn, sorter: q.plan.Sorter(), examples: make(Row, len(q.plan.Order))}
	for i := 0; q.plan.Distinct && i < len(o.row); i++ {
		o.distinct = append(o.distinct, i)
	}
	if q.plan.Limit < 0 && q.plan.Offset == 0 && q.plan.DistinctOn == nil { // the answer has all tied rows
		o.sorter.Ties = nil
	}
	o.wanted = math.MaxInt64 / 8
	if q.plan.Limit >= 0 {
		o.wanted = q.plan.Limit
	}
	if q.cfg.Rows > 0 {
		o.wanted = min(o.wanted, q.cfg.Rows+1) // one more shows that there are more
	}
	o.wanted += q.plan.Offset
	if q.plan.DistinctOn != nil { // a later row may replace any row
		o.wanted = math.MaxInt64 / 8
	}
	return o
}

// Candidates reports whether the statement has distinct on without order by, limit or offset, so that any row of each key is right. If so,
// the run calls each with all those rows and their keys, which it must not keep.
func (q *Query) Candidates(each func(key []byte, row Row)) bool {
	if p := q.plan; p.DistinctOn != nil && len(p.Order) == 0 && p.Limit < 0 && p.Offset == 0 {
		q.candidate = each
	}
	return q.candidate != nil
}

func (o *output) add(row Row) (err error) {
	for i, eval := range o.plan.Outputs {
		if err = o.compute(eval, row, &o.row[i]); err != nil {
			return o.fail(err)
		}
	}
	if err := o.checkTypes(); err != nil {
		return err
	}
	if o.distinct != nil {
		o.key = o.key[:0]
		var spelling uint64
		for _, i := range o.distinct {
			o.key, spelling = o.row[i].AppendKey(o.key), 31*spelling+plan.Spelling(o.row[i])
		}
		if o.candidate != nil {
			o.candidate(o.key, o.row[:len(o.plan.Columns)])
		}
		if first, seen := o.seen[string(o.key)]; seen {
			if err := o.plan.Merged(first.spelling, spelling); err != nil {
				return o.fail(err)
			}
			return o.replace(first.index)
		}
		if err := o.keepIn(&o.seenBytes, seenSize+plan.Allocated(len(o.key))); err != nil {
			return err
		}
		o.seen[string(o.key)] = seenRow{spelling, len(o.sorted)}
	}
	if len(o.plan.Order) > 0 {
		return o.hold()
	}
	return o.deliver(o.row[:len(o.plan.Columns)], false)
}

// replace keeps the present row in place of the one with the same key of distinct on, if it comes earlier in the order.
func (o *output) replace(index int) error {
	if o.plan.DistinctOn == nil || len(o.plan.Order) == 0 || o.sorter.Compare(o.row, o.sorted[index]) >= 0 {
		return nil
	}
	if err := o.meter.Keep(rowSize(o.row) - rowSize(o.sorted[index])); err != nil {
		return err
	}
	o.sorted[index] = Clone(o.row)
	return nil
}

// checkTypes fails if the present row cannot be compared with the earlier ones. The error of the sort could not name the record.
func (o *output) checkTypes() error {
	for i, key := range o.plan.Order {
		switch v := o.row[key.Output]; {
		case v.Kind == plan.Null || v.Kind == o.examples[i].Kind:
		case o.examples[i].Kind == plan.Null:
			o.examples[i] = v.Clone()
		default:
			if err := key.Check(v, o.examples[i]); err != nil {
				return o.fail(fmt.Errorf("order by: %w", err))
			}
		}
	}
	return nil
}

// hold keeps the row until all are there. With a limit it keeps only those that can still get into the answer.
func (o *output) hold() error {
	if o.worst != nil && o.sorter.Compare(o.row, o.worst) >= 0 {
		return nil
	}
	if err := o.meter.Keep(listSize + rowSize(o.row)); err != nil {
		return err
	}
	if o.sorted = append(o.sorted, Clone(o.row)); int64(len(o.sorted)) >= 2*o.wanted+16 && o.wanted > 0 {
		if err := o.sorter.Sort(o.sorted); err != nil {
			return o.fail(err)
		}
		for _, row := range o.sorted[o.wanted:] {
			o.release(listSize + rowSize(row))
		}
		o.sorted, o.worst = slices.Delete(o.sorted, int(o.wanted), len(o.sorted)), o.sorted[o.wanted-1]
	}
	return nil
}

func (o *output) finish(context.Context) error {
	o.seen = nil
	o.release(o.seenBytes)
	o.account.Reset() // grants the first steps, so a few rows are sorted however late it is
	if err := o.sorter.Sort(o.sorted); err != nil {
		return o.fail(err)
	}
	if o.emit == nil && len(o.sorted) > 0 {
		o.result.Rows = o.sorted[:0] // each row moves to its own index or an earlier one
	}
	for i, row := range o.sorted {
		if o.emit != nil { // an outer select may keep the row again
			o.sorted[i] = nil
			o.release(rowSize(row))
		}
		if err := o.deliver(row[:len(o.plan.Columns)], true); err != nil {
			return err
		}
	}
	return nil
}

// deliver applies offset and limit. A row that is held has its memory already.
func (o *output) deliver(row Row, held bool) error {
	switch {
	case o.delivered == o.plan.Limit:
		return errEnough
	case o.skipped < o.plan.Offset:
		o.skipped++
		return nil
	case o.cfg.Rows > 0 && o.delivered == o.cfg.Rows:
		return &scan.Exhausted{What: "rows", Limit: amount.Grouped(o.cfg.Rows)}
	case o.emit != nil:
		if err := o.emit(row); err != nil {
			return err
		}
	case held:
		o.result.Rows = append(o.result.Rows, row)
	default:
		if err := o.meter.Keep(listSize + rowSize(row)); err != nil {
			return err
		}
		o.result.Rows = append(o.result.Rows, Clone(row))
	}
	if o.delivered++; o.delivered == o.plan.Limit {
		return errEnough
	}
	return nil
}
