package query

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// describeTopic answers with the columns of the newest records.
func (q *Query) describeTopic(ctx context.Context) error {
	var d plan.Description
	in := q.inputs[0]
	_, err := in.sample(ctx, sampleRecords, func(r *plan.Record) {
		q.meter.Read++
		if why := cmp.Or(r.Key.Err, r.Value.Err); why != nil {
			in.skipped.add(recordPosition{in, r.Partition, r.Offset}, why)
		}
		d.Add(r)
	})
	if q.result.Rows = d.Rows(); q.meter.Read < in.total {
		in.notes = append(in.notes, fmt.Sprintf("These are the columns of the newest records of %s. Older ones may have others.", in.Topic))
	}
	if d.Truncated {
		in.notes = append(in.notes, "The records have more columns, or deeper ones, than describe lists.")
	}
	return err
}

// explainSteps answers with sentences about what the query would read and keep.
func (q *Query) explainSteps() {
	addStep := func(applies bool, format string, args ...any) {
		if applies {
			q.result.Rows = append(q.result.Rows, Row{plan.TextOf(fmt.Sprintf(format, args...))})
		}
	}
	for _, s := range q.subqueries {
		s.explainSteps()
		switch {
		case !s.Correlated():
			addStep(true, "These are the rows of a subquery, which runs once.")
		case len(s.inputs) == 0:
			addStep(true, "That is a subquery, which runs for each outer row.")
		case len(s.Lookup.Keys[0]) > 0:
			addStep(true, "That is a subquery. Keep the rows of its from in memory, and look them up for each outer row.")
		default:
			addStep(true, "That is a subquery. Keep the rows of its from in memory, and go through all of them for each outer row.")
		}
	}
	addStep(len(q.inputs) == 0, "Read no topic.")
	for _, in := range q.inputs {
		if in.inner != nil {
			for _, inner := range in.inner {
				inner.explainSteps()
			}
			addStep(true, "These are the rows of %s.", in.Topic)
			continue
		}
		size, b := scan.Size(in.ranges), in.Bounds
		if q.cfg.Follow {
			addStep(true, "Follow %d of %d partitions of %s.", len(in.ranges), len(in.topic.Detail.Partitions), in.Topic)
		} else {
			addStep(true, "Read %s of %s records in %d of %d partitions of %s.", amount.Grouped(size), amount.Grouped(in.total), len(in.ranges), len(in.topic.Detail.Partitions), in.Topic)
		}
		addStep(b.Time.First > 0, "Begin with the first record from %s on.", timeText(b.Time.First))
		addStep(b.Time.Last != plan.Unbounded, "Records after %s end a partition only if the broker sets the times (LogAppendTime).", timeText(b.Time.Last))
		addStep(in.Latest && !in.Versioned, "Keep the last record of each key in memory; conditions apply after that.")
		addStep(in.Captured, "Take the field after of each change event as its row.")
		addStep(!in.Latest && in.Filter != nil && size == in.total && size > 0 && len(in.ranges) == len(in.topic.Detail.Partitions),
			"The conditions shorten nothing. Only those on rowtime, rowoffset and rowpartition can.")
	}
	p := q.plan
	for i, join := range p.Joins() {
		sides, held := sidesOf(q.inputs[:i+2])
		if join.AsOf != nil {
			addStep(true, "Keep all versions of the rows of %s in memory, and look up those that were valid for each row of %s.",
				nameOf(sides[1]), nameOf(sides[0]))
			continue
		}
		kept, other := nameOf(sides[held]), nameOf(sides[1-held])
		addStep(len(join.Keys[0]) > 0, "Keep the rows of %s in memory, and look up those of %s.", kept, other)
		addStep(len(join.Keys[0]) == 0, "Keep the rows of %s in memory, and pair all of them with each row of %s.", kept, other)
	}
	addStep(len(p.Unnests) > 0, "Make a row of each element of the arrays.")
	addStep(len(p.Keys) > 0, "Keep the groups in memory.")
	addStep(len(p.Windows) > 0, "Keep all rows in memory for the window functions.")
	addStep(p.Distinct || p.DistinctOn != nil, "Keep the distinct rows in memory.")
	sortsAll := p.Limit < 0 || p.DistinctOn != nil
	addStep(len(p.Order) > 0 && sortsAll, "Sort all rows in memory.")
	addStep(len(p.Order) > 0 && !sortsAll, "Keep the first %s rows of the order in memory.", amount.Grouped(p.Limit+p.Offset))
	addStep(len(p.Order) == 0 && !p.Grouped && len(p.Windows) == 0 && p.Limit >= 0, "Stop after %s rows.", amount.Grouped(p.Limit+p.Offset))
}

func timeText(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339Nano) }
