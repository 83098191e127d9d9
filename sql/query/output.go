package query

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/millrace-io/millrace/internal/amount"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/sql/plan"
)

// output makes the rows of the answer.
type output struct {
	*Query
	emit func(Row) error // nil: the answer keeps the rows

	row  Row
	key  []byte
	seen map[string]uint64 // for distinct: the spelling of each row

	sorted   []Row
	wanted   int64 // how many rows of the order can get into the answer
	worst    Row   // the last of them, once there are enough
	examples Row   // of each key of the order, the first value that is not null
	mixed    error // two values that could not be compared

	skipped, delivered int64
}

func newOutput(q *Query, emit func(Row) error) *output {
	o := &output{Query: q, emit: emit, row: make(Row, len(q.plan.Outputs)), seen: make(map[string]uint64),
		examples: make(Row, len(q.plan.Order))}
	o.wanted = math.MaxInt64 / 8
	if q.plan.Limit >= 0 {
		o.wanted = q.plan.Limit
	}
	if q.cfg.Rows > 0 {
		o.wanted = min(o.wanted, q.cfg.Rows+1) // one more shows that there are more
	}
	o.wanted += q.plan.Offset
	return o
}

func (o *output) add(row Row) (err error) {
	for i, eval := range o.plan.Outputs {
		if err = o.compute(eval, row, &o.row[i]); err != nil {
			return o.fail(err)
		}
	}
	if o.plan.Distinct {
		o.key = o.key[:0]
		for i := range o.row {
			o.key = o.row[i].AppendKey(o.key)
		}
		if first, seen := o.seen[string(o.key)]; seen {
			o.plan.Merged(first, plan.Spelling(o.row...))
			return nil
		}
		if err := o.meter.Keep(entrySize + plan.Allocated(len(o.key))); err != nil {
			return err
		}
		o.seen[string(o.key)] = plan.Spelling(o.row...)
	}
	if len(o.plan.Order) > 0 {
		return o.hold()
	}
	return o.deliver(o.row, false)
}

// hold keeps the row until all are there. With a limit it keeps only those that can still get into the answer.
func (o *output) hold() error {
	for i, key := range o.plan.Order {
		switch v := o.row[key.Output]; {
		case v.Kind == plan.Null || v.Kind == o.examples[i].Kind:
		case o.examples[i].Kind == plan.Null:
			o.examples[i] = v.Clone()
		default:
			if _, err := plan.Compare(v, o.examples[i]); err != nil {
				return o.fail(fmt.Errorf("order by: %w", err))
			}
		}
	}
	if o.worst != nil && o.compare(o.row, o.worst) >= 0 {
		return nil
	}
	if err := o.meter.Keep(listSize + rowSize(o.row)); err != nil {
		return err
	}
	if o.sorted = append(o.sorted, Clone(o.row)); int64(len(o.sorted)) >= 2*o.wanted+16 && o.wanted > 0 {
		if err := o.sort(); err != nil {
			return err
		}
		for _, row := range o.sorted[o.wanted:] {
			o.release(listSize + rowSize(row))
		}
		o.sorted, o.worst = slices.Delete(o.sorted, int(o.wanted), len(o.sorted)), o.sorted[o.wanted-1]
	}
	return nil
}

// sort orders the rows that are held. If the account ends it, they are all there, in any order.
func (o *output) sort() error {
	const keySteps = 16
	slices.SortFunc(o.sorted, func(a, b Row) int {
		for _, key := range o.plan.Order {
			if !o.account.Step(keySteps + a[key.Output].Size() + b[key.Output].Size()) {
				return 0 // equal rows are sorted at once
			}
		}
		return o.compare(a, b)
	})
	return o.account.Err()
}

func (o *output) compare(a, b Row) int {
	for _, key := range o.plan.Order {
		x, y := &a[key.Output], &b[key.Output]
		if nullX, nullY := x.Kind == plan.Null, y.Kind == plan.Null; nullX || nullY {
			switch {
			case nullX && nullY:
				continue
			case nullX == key.NullsFirst:
				return -1
			}
			return 1
		}
		order, err := key.Compare(x, y)
		if o.mixed = cmp.Or(o.mixed, err); key.Descending {
			order = -order
		}
		if order != 0 {
			return order
		}
	}
	return 0
}

func (o *output) finish(context.Context) error {
	o.account.Reset() // grants the first steps, so a few rows are sorted however late it is
	if err := o.sort(); err != nil {
		return err
	}
	if o.mixed != nil {
		return o.fail(fmt.Errorf("order by: %w", o.mixed))
	}
	if o.emit == nil && len(o.sorted) > 0 {
		o.answer.Rows = o.sorted[:0] // each row moves to its own place or an earlier one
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
		o.answer.Rows = append(o.answer.Rows, row)
	default:
		if err := o.meter.Keep(listSize + rowSize(row)); err != nil {
			return err
		}
		o.answer.Rows = append(o.answer.Rows, Clone(row))
	}
	if o.delivered++; o.delivered == o.plan.Limit {
		return errEnough
	}
	return nil
}
