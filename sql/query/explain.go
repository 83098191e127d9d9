package query

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/millrace-io/millrace/internal/amount"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/sql/plan"
)

// describeTopic answers with the columns of the newest records.
func (q *Query) describeTopic(ctx context.Context) error {
	var d plan.Description
	in := q.inputs[0]
	err := in.sample(ctx, func(r *plan.Record) {
		q.meter.Read++
		if why := cmp.Or(r.Key.Err, r.Value.Err); why != nil {
			in.skipped.add(place{in, r.Partition, r.Offset}, why)
		}
		d.Add(r)
	})
	if q.answer.Rows = d.Rows(); q.meter.Read < in.total {
		in.notes = append(in.notes, fmt.Sprintf("These are the columns of the newest records of %s. Older ones may have others.", in.Topic))
	}
	if d.Cut {
		in.notes = append(in.notes, "The records have more columns, or deeper ones, than describe lists.")
	}
	return err
}

// explainSteps answers with sentences about what the query would read and keep.
func (q *Query) explainSteps() {
	say := func(applies bool, format string, args ...any) {
		if applies {
			q.answer.Rows = append(q.answer.Rows, Row{plan.TextOf(fmt.Sprintf(format, args...))})
		}
	}
	say(len(q.inputs) == 0, "Read no topic.")
	for _, in := range q.inputs {
		if in.inner != nil {
			in.inner.explainSteps()
			say(true, "These are the rows of %s.", in.Topic)
			continue
		}
		size, b := scan.Size(in.ranges), in.Bounds
		if q.cfg.Follow {
			say(true, "Follow %d of %d partitions of %s.", len(in.ranges), len(in.topic.Detail.Partitions), in.Topic)
		} else {
			say(true, "Read %s of %s records in %d of %d partitions of %s.", amount.Grouped(size), amount.Grouped(in.total), len(in.ranges), len(in.topic.Detail.Partitions), in.Topic)
		}
		say(b.Time.First > 0, "Begin with the first record from %s on.", timeText(b.Time.First))
		say(b.Time.Last != plan.Unbounded, "Records after %s end a partition only if the broker sets the times (LogAppendTime).", timeText(b.Time.Last))
		say(in.Latest, "Keep the last record of each key in memory; conditions apply after that.")
		say(!in.Latest && in.Filter != nil && size == in.total && size > 0 && len(in.ranges) == len(in.topic.Detail.Partitions),
			"The conditions shorten nothing. Only those on rowtime, rowoffset and rowpartition can.")
	}
	p := q.plan
	if p.Join != nil {
		held := q.smaller()
		say(true, "Keep the rows of %s in memory, and look up those of %s.", q.inputs[held].Topic, q.inputs[1-held].Topic)
	}
	say(len(p.Unnests) > 0, "Make a row of each element of the arrays.")
	say(len(p.Keys) > 0, "Keep the groups in memory.")
	say(p.Distinct, "Keep the distinct rows in memory.")
	say(len(p.Order) > 0 && p.Limit < 0, "Sort all rows in memory.")
	say(len(p.Order) > 0 && p.Limit >= 0, "Keep the first %s rows of the order in memory.", amount.Grouped(p.Limit+p.Offset))
	say(len(p.Order) == 0 && !p.Grouped && p.Limit >= 0, "Stop after %s rows.", amount.Grouped(p.Limit+p.Offset))
}

func timeText(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339Nano) }
