package query

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/sql/plan"
)

// Feed makes the rows of a statement's sources from records that its caller reads, with the checks of a strict query. It serves package
// incremental.
type Feed struct {
	// Lanes has the lane of the caller's goroutine, and then one for each further goroutine. Only the first reads tables.
	Lanes []*Lane

	tables []*TableReader
}

// Lane is a plan of the statement with its decoders. One goroutine uses it at a time.
type Lane struct {
	Plan *plan.Plan // continuous

	ctx   context.Context
	query *Query
}

// Unreadable is the error of a record that will never give a row. The other errors of a feed are not about the record.
type Unreadable struct{ error }

func (u Unreadable) Unwrap() error { return u.error }

// ErrReread says that a feed cannot go on, but that one of a newly prepared query can.
var ErrReread = errors.New("the result must be computed again")

// Plan returns the plan of the statement.
func (q *Query) Plan() *plan.Plan { return q.plan }

// Feed returns a feed with some further lanes. It asks the cluster where the logs start, and for their breaks. The context must last as
// long as the feed is used.
func (q *Query) Feed(ctx context.Context, lanes int) (*Feed, error) {
	f := new(Feed)
	for range 1 + lanes {
		p, err := q.plan.Continuous()
		if err != nil {
			return nil, err
		}
		twin, err := q.twin(ctx, &progress{meter: scan.Budget{}.Start(), account: &p.Account})
		if err != nil {
			return nil, err
		}
		twin.bind(p)
		twin.limitRows(ctx, func() error { return nil })
		f.Lanes = append(f.Lanes, &Lane{Plan: p, ctx: ctx, query: twin})
	}
	return f, f.Lanes[0].query.locate(ctx)
}

// twin opens the topics of a query again.
func (q *Query) twin(ctx context.Context, shared *progress) (*Query, error) {
	if len(q.subqueries) > 0 {
		return nil, errors.New("a statement with a subquery in an expression cannot be fed")
	}
	twin := &Query{progress: shared, cfg: q.cfg}
	for _, in := range q.inputs {
		copied, err := new(input), error(nil)
		if in.inner == nil {
			copied, err = open(ctx, q.cfg, in.table)
		}
		for i := 0; i < len(in.inner) && err == nil; i++ {
			var inner *Query
			inner, err = in.inner[i].twin(ctx, shared)
			copied.inner = append(copied.inner, inner)
		}
		if err != nil {
			return nil, err
		}
		twin.inputs = append(twin.inputs, copied)
	}
	return twin, nil
}

// Err returns the error of the feed's context. An expression that has failed since may have done so only because of that.
func (l *Lane) Err() error { return l.ctx.Err() }

func (l *Lane) inputOf(s *plan.Source) *input {
	topics := l.query.topics()
	return topics[slices.IndexFunc(topics, func(in *input) bool { return in.Source == s })]
}

// decodingError returns why the last record of an input has given no row, and forgets it.
func (l *Lane) decodingError(in *input) error {
	why := in.skipped.why
	switch outage := in.decoder.Outage(); {
	case outage != nil:
		return outage
	case in.missedSchema && !l.query.cfg.Untyped:
		return fmt.Errorf("%w: the schema of %s became known only after the query was planned", ErrReread, in.name)
	case why == nil:
		return nil
	case l.Err() != nil:
		return l.Err()
	}
	in.skipped = tally{}
	return Unreadable{why}
}

// StreamReader decodes the records of a stream.
type StreamReader struct {
	lane  *Lane
	in    *input
	slots int
}

// Stream returns the reader of a source of the lane's plan.
func (l *Lane) Stream(s *plan.Source) *StreamReader {
	return &StreamReader{l, l.inputOf(s), len(s.Slots())}
}

// Read writes the columns of a record into a row, and reports whether it has. They point into the record and into the reader. A record
// before the source's Bounds is not decoded, as a query would not read it.
func (s *StreamReader) Read(r *scan.Record, row Row) (bool, error) {
	q, in := s.lane.query, s.in
	if first := in.Bounds.Time.First; first > 0 && r.Timestamp < first || r.Offset < in.Bounds.Offset.First {
		return false, nil
	}
	filled := q.fill(in, r, row)
	if err := s.lane.decodingError(in); err != nil || !filled {
		return false, err
	}
	if len(r.Headers) > 0 {
		var substituted substitutes
		if substituted.add(q, in, r, s.slots); substituted.count > 0 {
			return false, Unreadable{errors.New(substituted.problems(in)[0])}
		}
	}
	return true, nil
}

// Settle ends a step: it removes the rows of tables that a snapshot has lacked. It returns sentences that say why the rows so far would
// give an incomplete answer. No lane may be in use, and the tables must have been read to their end once.
func (f *Feed) Settle() (problems []string, _ error) {
	for _, t := range f.tables {
		lacks, err := t.settle()
		if err != nil {
			return nil, err
		}
		problems = append(problems, lacks...)
	}
	ofLanes := make([][]*input, len(f.Lanes))
	for i, l := range f.Lanes {
		ofLanes[i] = l.query.topics()
	}
	for i, first := range ofLanes[0] {
		united := newLayouts()
		for _, inputs := range ofLanes {
			in := inputs[i]
			if problems = slices.Concat(problems, in.decoder.Notes(), in.Ambiguities()); in.layouts != nil {
				united.all = append(united.all, in.layouts.all...)
			}
		}
		problems = append(problems, united.problems(first)...)
	}
	slices.Sort(problems)
	return slices.Compact(problems), nil
}

// Memory returns the bytes that the tables keep.
func (f *Feed) Memory() int64 { return f.Lanes[0].query.meter.Kept / 2 } // a meter counts each byte twice

// Notes returns what the records so far have shown that the user should know. No lane may be in use.
func (f *Feed) Notes() (notes []string) {
	for _, l := range f.Lanes {
		for _, in := range l.query.topics() {
			notes = slices.Concat(notes, in.notes, in.keys.notes(in.name))
		}
	}
	notes = append(notes, f.Lanes[0].Plan.Notes()...)
	slices.Sort(notes)
	return slices.Compact(notes)
}

// RefreshBreaks reads the breaks that change data capture has announced for the tables by now.
func (f *Feed) RefreshBreaks(ctx context.Context) error {
	for _, t := range f.tables {
		if in := t.rows.in; !in.partial {
			if err := in.breaks.Refresh(ctx, in.topic.Client, in.topic.Detail); err != nil {
				return err
			}
			t.isSettled = false
		}
	}
	return nil
}

// Locate returns the Sources that a run of the query would have, without reading a record. The query cannot run afterwards.
func (q *Query) Locate(ctx context.Context) (sources []Source, _ error) {
	q.meter = q.cfg.Budget.Start()
	if err := q.locate(ctx); err != nil {
		return nil, err
	}
	for _, in := range q.topics() {
		sources = append(sources, in.source())
	}
	return sources, nil
}
