// Package query executes a SELECT over topics.
//
// Rows are pushed through the steps of a plan, on one goroutine:
//
//	subquery.go  first the selects within expressions, which have these steps themselves
//	input.go     records → mask → decode → row → the last of each key → the filter of the source
//	from.go      or the rows of a select in from, or of the selects of a union, which have these steps, too
//	join.go      pairs of rows, source by source; the smaller side is kept in memory
//	asof.go      or of a row and the versions of a table (versions.go) that were valid at its time
//	from.go      a row of each element of an array
//	groups.go    keys and aggregates
//	windows.go   window functions; all rows are kept in memory
//	output.go    columns → distinct → order → offset and limit
//
// Everything that a step keeps is taken from the budget first, and each row and each decoded record has an account of what it may cost.
// When the reading stops early, the later steps still finish, and the answer says why it is incomplete.
package query

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query/decode"
	"github.com/millrace-io/millrace/internal/sql/syntax"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/work"
)

// Config says where a query reads, and what it may cost.
type Config struct {
	Client        *kgo.Client
	Schemas       decode.Lookup // nil for no registry
	Budget        scan.Budget
	Rows          int64         // the maximum number of result rows; 0 for no limit
	Follow        bool          // go on with new records until the context ends
	LeaderTimeout time.Duration // for a partition without a leader; 0 for a few seconds

	// Strict is for a result that is used without human review. The statement must pass Check, and the caveats that are otherwise notes
	// make the result incomplete, or are errors.
	Strict bool
	// Untyped reads each record as plain JSON, whatever its schema declares. The statement must qualify its names.
	Untyped bool
	// Inferred has the types of the fields of plain JSON by topic, for a caller that keeps them. Prepare adds those that it lacks, unless it is nil.
	Inferred map[string]plan.Inferred
	Final    bool      // Inferred also gets the fields that have no type yet, which then stay without one
	ByValue  bool      // plain JSON gets no types, so each value decides its own
	Now      time.Time // the value of now(); zero for the time of Prepare

	// Until has, by topic and partition, the first offset that is not read. Of a topic that it has, only these partitions are read.
	Until map[string]map[int32]int64
	// Skip, unless nil, selects records that the query treats as if their topic lacked them.
	Skip func(topic string, partition int32, offset int64) bool

	// SchemaByGUID finds a schema that a header names, and SchemaByName one that key_schema or value_schema names. Both may be nil.
	SchemaByGUID, SchemaByName decode.Finder
	// SchemaHistory finds the fields that older Avro records get. It may be nil.
	SchemaHistory decode.History

	// Reserve, unless nil, bounds the sum of several queries; see scan.Meter.
	Reserve func(bytes int64) error

	// Admit is asked for each topic before anything of it is read. Its mask, unless nil, gets a copy of every record before the record is
	// decoded, and replaces what the user may not see. A nil Admit allows all.
	Admit func(topic string) (mask func(*record.Record), err error)
}

// Row is a row of an answer.
type Row = []plan.Value

// Result is what a query has found, and what that has cost.
type Result struct {
	Rows []Row // of Collect
	// Incomplete says in sentences why rows may be missing or wrong. It is empty only if every record that could count was read.
	Incomplete []string
	Bad        []Position // of each topic, the first record that cannot be decoded
	Notes      []string
	Read       int64 // records
	Total      int64 // offsets of the topics
	Bytes      int64 // that the brokers sent
	Took       time.Duration
	Sources    []Source // one for each time that the statement names a topic
}

// Summary returns the cost in a sentence.
func (a *Result) Summary() string {
	return fmt.Sprintf("Read %s of %s records, %s, in %.1f s.", amount.Grouped(a.Read), amount.Grouped(max(a.Read, a.Total)), amount.Bytes(a.Bytes), a.Took.Seconds())
}

// Failure is the error of a statement that cannot be computed, such as a division by zero in some record.
type Failure struct{ error }

func (f *Failure) Unwrap() error { return f.error }

// At returns the record that was being read, and reports whether there was one.
func (f *Failure) At() (Position, bool) {
	if e, has := errors.AsType[*recordError](f.error); has {
		return e.at, true
	}
	return Position{}, false
}

// Position names a record.
type Position struct {
	Topic     string
	Partition int32
	Offset    int64
}

// recordError is the error of an expression, with the record at which it came.
type recordError struct {
	error
	at Position
}

func (e *recordError) Unwrap() error { return e.error }

// Query is a statement that is ready to run, once. Each select within it is a Query, too.
type Query struct {
	*progress
	cfg        Config
	plan       *plan.Plan
	explain    bool
	describe   bool
	inputs     []*input
	subqueries []*subquery
	perRow     bool                      // the steps run for a row of an outer select, within the time that this row has
	candidate  func(key []byte, row Row) // see Candidates; may be nil
}

// progress is what all selects of a statement share.
type progress struct {
	meter   *scan.Meter
	grace   *scan.Meter   // the time in which a select in from hands out the rows that it has kept
	account *work.Account // of the present row
	result  Result
	at      recordPosition // of the record that is being looked at

	ticks, timedTicks int
	cached            int // bytes of the results that correlated subqueries keep
}

// Prepare parses a statement, and finds its topics and columns. The error is a *syntax.Error, a *scan.Missing, that of Admit, or that of
// the cluster. The context is also that of the requests to the registry while the query runs.
func Prepare(ctx context.Context, cfg Config, statement string) (*Query, error) {
	s, err := syntax.Parse(statement)
	if err != nil {
		return nil, err
	}
	if cfg.Strict {
		if _, err := check(s); err != nil {
			return nil, err
		}
	}
	q, err := prepare(ctx, cfg, s)
	if err != nil || !cfg.Follow || q.explain {
		return q, err
	}
	if !q.Streams() || len(q.subqueries) > 0 || len(s.From) != 1 || s.From[0].Latest || s.From[0].Select != nil {
		const plain = "a select of one topic without aggregates, windows, subqueries, order by, table(…) or captured(…)"
		err = &Failure{errors.New("only " + plain + " can follow new records")}
	}
	return q, err
}

func prepare(ctx context.Context, cfg Config, s *syntax.Select) (*Query, error) {
	q, err := openAll(ctx, cfg, s, new(progress))
	if err != nil {
		return nil, err
	}
	shapes, inferred := make(map[syntax.Table]*plan.Shape), cfg.Inferred
	if inferred == nil {
		inferred = make(map[string]plan.Inferred)
	}
	resolve := plan.Resolve
	if cfg.Strict {
		resolve = plan.ResolveStrict
	}
	p, err := resolve(s, func(t syntax.Table) (_ *plan.Shape, err error) {
		topics := q.topics()
		in := topics[slices.IndexFunc(topics, func(in *input) bool { return in.table == t })]
		t.At, t.Alias, t.AsOf = 0, "", nil
		switch {
		case cfg.Untyped:
			return new(plan.Shape), nil
		case shapes[t] == nil:
			if shapes[t], err = in.shape(ctx); err == nil && !cfg.ByValue {
				inferred[t.Topic] = shapes[t].Infer(inferred[t.Topic])
				if cfg.Final {
					shapes[t].MakeFinal()
				}
			}
		}
		return shapes[t], err
	}, cmp.Or(cfg.Now, time.Now()))
	if err != nil {
		return nil, err
	}
	q.account = &p.Account
	q.bind(p)
	return q, nil
}

// Columns returns the names of the columns. No two are the same.
func (q *Query) Columns() []string {
	if q.explain {
		return []string{"plan"}
	}
	if q.describe {
		return plan.DescriptionColumns()
	}
	return q.plan.Columns
}

// Types returns the types of the columns of a select.
func (q *Query) Types() []plan.Type { return q.plan.Types() }

// Bindings returns what the plan has made of each expression.
func (q *Query) Bindings() plan.Bindings { return q.plan.Bindings }

// Streams reports whether rows are known before all records are read.
func (q *Query) Streams() bool {
	return !q.explain && !q.describe && !q.plan.Grouped && len(q.plan.Windows) == 0 && len(q.plan.Order) == 0
}

// Collect runs the query and keeps its rows, within the budget of memory. A query that stops early has an answer that is incomplete.
// The error is a *Failure, or says why not a single record could be read.
func (q *Query) Collect(ctx context.Context) (*Result, error) { return q.Stream(ctx, nil, nil) }

// Stream is Collect, but hands each row to emit, which must not keep it, and calls flush before it waits for the brokers. Their errors are
// returned as a *Failure.
func (q *Query) Stream(ctx context.Context, emit func(Row) error, flush func() error) (*Result, error) {
	began := time.Now()
	q.meter = q.cfg.Budget.Start()
	q.meter.Reserve = q.cfg.Reserve
	q.meter.Kept = q.meter.Memory / 8 // for the responses of brokers
	q.grace = scan.Budget{Time: q.cfg.Budget.Time + min(q.cfg.Budget.Time, time.Hour)}.Start()
	for _, in := range q.topics() {
		in.flush = flush
	}
	q.limitRows(ctx, q.meter.Late)
	defer q.account.Reset()
	if err := q.run(ctx, emit); err != nil {
		return nil, err
	}
	a := &q.result
	for _, in := range q.topics() {
		a.Incomplete = append(a.Incomplete, in.problems()...)
		a.Notes = slices.Concat(a.Notes, in.notes, in.keys.notes(in.name), in.decoder.Notes())
		a.Sources = append(a.Sources, in.source())
		if in.skipped.count > 0 {
			a.Bad = append(a.Bad, in.skipped.at.exported())
		}
		if in.missedSchema && !q.cfg.Untyped && !q.cfg.Follow {
			a.Incomplete = append(a.Incomplete,
				fmt.Sprintf("The schema of %s became known only after the query had begun. Run it again.", in.name))
		}
		if q.cfg.Strict {
			a.Incomplete = slices.Concat(a.Incomplete, in.decoder.Notes(), in.layouts.problems(in), in.Ambiguities())
		}
	}
	a.Notes = append(a.Notes, q.plan.Notes()...)
	a.Read, a.Bytes, a.Took = q.meter.Read, q.meter.Fetched, time.Since(began)
	return a, nil
}

// limitRows bounds each row by the memory of the budget. An expression that takes long ends with the context, or when late fails.
func (q *Query) limitRows(ctx context.Context, late func() error) {
	q.account.Reset()
	*q.account = decode.NewAccount(ctx, q.cfg.Budget.Memory)
	q.account.Check = func() error { return cmp.Or(ctx.Err(), late()) }
}

// compute evaluates an expression whose value is copied next, into a key or into the answer, and charges that copy to the row.
func (q *Query) compute(eval plan.Eval, row Row, into *plan.Value) (err error) {
	if *into, err = eval(row); err == nil && !q.account.Take(into.Size()) {
		return q.account.Err()
	}
	return err
}

// errEnough stops the reading when the answer has all its rows.
var errEnough = errors.New("the answer has all its rows")

func (q *Query) run(ctx context.Context, emit func(Row) error) error {
	if err := q.locate(ctx); err != nil {
		return q.stopped(ctx, err)
	}
	if q.explain {
		q.explainSteps()
		return nil
	}
	if q.describe {
		return q.stopped(ctx, q.describeTopic(ctx))
	}
	if emit == nil {
		return q.execute(ctx, nil, q.cfg.Budget.Start)
	}
	return q.execute(ctx, func(row Row) error { return failure(emit(row)) }, q.cfg.Budget.Start)
}

// execute runs the steps of one select. After the reading, grace gives the time for the rows that are kept.
func (q *Query) execute(ctx context.Context, emit func(Row) error, grace func() *scan.Meter) error {
	if ready, err := q.runSubqueries(ctx); !ready {
		return err
	}
	next, finish := q.steps(emit)
	if err := q.stopped(ctx, q.rows(ctx, q.unnest(ctx, q.filter(q.plan.Where, next)))); err != nil {
		return err
	}
	q.at = recordPosition{}
	for _, step := range finish {
		if ctx.Err() != nil {
			ctx = context.WithoutCancel(ctx) // an interrupted query shows what it has
		}
		q.limitRows(ctx, grace().Late) // the time may be over, and the rows that are kept should still be shown
		if err := q.stopped(ctx, step(ctx)); err != nil {
			return err
		}
	}
	return nil
}

// steps returns the steps behind where: next takes each row, and then each function of finish hands on what a step has kept.
func (q *Query) steps(emit func(Row) error) (next func(Row) error, finish []func(context.Context) error) {
	out := newOutput(q, emit)
	next, finish = out.add, append(finish, out.finish)
	if len(q.plan.Windows) > 0 {
		w := newWindows(q, next)
		next, finish = w.add, append(finish, w.finish)
	}
	if q.plan.Grouped {
		g := newGroups(q, next)
		next, finish = g.add, append(finish, g.finish)
	}
	slices.Reverse(finish)
	return next, finish
}

// rows hands out the rows of from.
func (q *Query) rows(ctx context.Context, next func(Row) error) error {
	row := make(Row, q.plan.Width)
	switch {
	case q.plan.Limit == 0:
		return nil
	case len(q.inputs) > 0:
		return q.readAll(ctx, q.inputs, row, next)
	}
	return next(row)
}

// filter passes on the rows of which a condition holds.
func (q *Query) filter(condition plan.Eval, next func(Row) error) func(Row) error {
	if condition == nil {
		return next
	}
	return func(row Row) error {
		if holds, err := condition.Holds(row); !holds {
			return q.fail(err)
		}
		return next(row)
	}
}

// fail makes a Failure of the error of an expression, with the record at which it came. Nil, the end of a budget or of the
// context, and the Failure of a subquery stay as they are.
func (q *Query) fail(err error) error {
	if err == nil {
		return nil
	}
	_, failed := errors.AsType[*Failure](err)
	_, exhausted := errors.AsType[*scan.Exhausted](err)
	switch {
	case failed, exhausted, err == q.account.Err(), errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return err
	case q.at.in == nil, q.at.in.inner != nil:
		return &Failure{err}
	}
	return &Failure{&recordError{fmt.Errorf("%s: %w", q.at, err), q.at.exported()}}
}

// tick is called for each step of a loop that reads no records. It ends the row, and returns an error when the context has ended.
func (q *Query) tick(ctx context.Context) error {
	q.account.Reset()
	if q.ticks++; q.ticks%256 != 0 {
		return nil
	}
	return ctx.Err()
}

// tickInTime is tick for a loop that makes more rows than any budget of bytes limits, such as a join. It also looks at the time.
func (q *Query) tickInTime(ctx context.Context) error {
	if q.perRow {
		return q.tickInStep()
	}
	if err := q.tick(ctx); err != nil {
		return err
	}
	if q.timedTicks++; q.timedTicks%256 != 0 {
		return nil
	}
	return cmp.Or(ctx.Err(), q.meter.Late())
}

// tickInStep is tick for a loop whose time is that of the account, which the present step has set.
func (q *Query) tickInStep() error {
	q.account.Reset()
	q.timedTicks++
	if q.timedTicks%256 != 0 {
		return nil
	}
	return q.account.Check()
}

// stopped notes in the answer why a step has ended early. It returns the errors after which there is no answer.
func (q *Query) stopped(ctx context.Context, err error) error {
	if err == nil || err == errEnough {
		return nil
	}
	_, failed := errors.AsType[*Failure](err)
	_, exhausted := errors.AsType[*scan.Exhausted](err)
	switch {
	case failed:
		return err
	case exhausted:
	case errors.Is(ctx.Err(), context.Canceled):
		err = errors.New("the query was interrupted")
	case ctx.Err() != nil:
		err = errors.New("the time of the request ran out")
	case q.meter.Read == 0:
		return err
	}
	if text := sentence(err); !slices.Contains(q.result.Incomplete, text) {
		q.result.Incomplete = append(q.result.Incomplete, text)
	}
	return nil
}

func sentence(err error) string {
	text := []byte(err.Error())
	if 'a' <= text[0] && text[0] <= 'z' {
		text[0] -= 'a' - 'A'
	}
	if text[len(text)-1] != '.' {
		text = append(text, '.')
	}
	return string(text)
}
