package jdbc

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/millrace-io/millrace/connect"
)

// sourceApplication is the application_name of the source's sessions. Sources don't wait for each other's queries.
const sourceApplication = "millrace-jdbc-source"

// source is the task of the JDBC source. It polls its tables in turn.
type source struct {
	ctx     context.Context // of the task: a query outlives the call of Poll that sent it
	t       *connect.SourceContext
	c       connect.Config
	zone    zone
	repeat  repeatedHour // of the server's zone, if db.timezone is not set
	decoder decoder
	tables  []*table
	turn    int             // the index of the next table
	warned  map[string]bool // see warnOnce
	intake  rowReservation

	db        reader          // the fields below belong to its connection
	open      *openQuery      // nil: no query is being read
	abandoned map[string]bool // open transactions that have used up transaction.wait.max.ms
}

// table is a table, a view, or the query.
type table struct {
	relation // zero: the query
	topic    string
	from     *connect.Partition // nil in bulk mode
	id       string             // the columns, as configured
	times    []string

	layout   *layout  // nil before the first poll
	position position // of the last record that Poll returned with one
	fence    *fence   // nil: no rows are held back
	next     time.Time
	failures int // in a row
	originWatch

	nullsChecked time.Time // see checkNullRows
}

func (t *table) isQuery() bool { return t.relation == relation{} }

func (t *table) String() string {
	if t.isQuery() {
		return "the query"
	}
	return t.quoted()
}

func openSource(ctx context.Context, c connect.Config, t *connect.SourceContext) (connect.SourceTask, error) {
	s, err := newSource(ctx, c, t)
	if err != nil {
		return nil, err
	}
	return s, nil
}

func newSource(ctx context.Context, c connect.Config, t *connect.SourceContext) (*source, error) {
	s := &source{ctx: ctx, t: t, c: c, warned: map[string]bool{}, intake: rowReservation{ctx: ctx, memory: t.NewReservation()}}
	d, err := parseAddress(address.Get(c))
	if err != nil {
		return nil, err
	}
	s.db = d.reader(s)
	if s.zone, err = loadZone(timezone.Get(c)); err != nil {
		return nil, err
	}
	s.decoder = decoder{numeric: numericMapping(c), granularity: granularity.Get(c), zone: s.zone.Location, julian: calendar.Get(c) == "LEGACY"}
	if err := checkQuery(c); err != nil {
		return nil, err
	}
	relations := []relation{{}}
	if queryOf(c) == "" {
		text, _ := c.Lookup(taskTables)
		if relations, err = parseRelations(text); err != nil {
			return nil, err
		}
	}
	if len(relations) == 0 {
		const text = "no table matches the settings yet; check the lists of tables, table.types, schema.pattern and catalog.pattern"
		// Verdict: harmless.
		t.Log.Warn(text)
		t.Event(text)
	}
	for _, r := range relations {
		added := &table{relation: r, topic: prefix.Get(c) + r.Name}
		if added.id, added.times, err = orderOf(c, d.database(), r); err != nil {
			return nil, err
		}
		switch {
		case mode.Get(c) == "bulk":
		case added.isQuery():
			added.from = t.Partition(connect.Fields{"query": "query"})
		default:
			added.from = d.partition(r, t.Partition)
		}
		s.tables = append(s.tables, added)
	}
	return s, nil
}

// partitionOf returns the partition of a table. Confluent's source names it without the database; if only that name has
// an offset, the table keeps it. `connect move` gives Java both names with a mark, and Java drops the mark from the one that it uses.
func partitionOf(database string, r relation, find func(connect.Fields) *connect.Partition) *connect.Partition {
	own := find(connect.Fields{"protocol": "1", "table": database + "." + r.String()})
	short := find(connect.Fields{"protocol": "1", "table": r.String()})
	marked := func(p *connect.Partition) bool { return p.Stored()["millrace.move"] != nil }
	if short.Stored() != nil && (own.Stored() == nil || marked(own) && !marked(short)) {
		return short
	}
	return own
}

func (s *source) Close() error { return s.db.disconnect() }

// Poll continues the query that is being read, or polls the tables that are due until one has rows.
func (s *source) Poll(context.Context) ([]connect.SourceRecord, error) {
	s.intake.begin(s.open != nil)
	for range s.tables {
		t := s.tables[s.turn]
		if s.open == nil && time.Now().Before(t.next) {
			s.turn = (s.turn + 1) % len(s.tables)
			continue
		}
		if err := s.connect(); err != nil {
			if classify(err) == transient && dialAttempts.Get(s.c) == 0 {
				return nil, connect.Retry(err)
			}
			return nil, err
		}
		out, err := s.poll(t)
		if err != nil {
			err = s.failed(t, err)
		}
		if s.open == nil {
			s.turn = (s.turn + 1) % len(s.tables)
		}
		if err != nil || len(out) > 0 {
			return out, err
		}
	}
	return nil, io.EOF
}

// failed drops the connection, since a query may be half read, and returns the error for the worker.
func (s *source) failed(t *table, err error) error {
	_ = s.db.disconnect()
	s.open = nil
	if s.ctx.Err() != nil {
		return s.ctx.Err()
	}
	if maskedQuery.Get(s.c) != "" {
		err = withoutValues(err)
	}
	err = fmt.Errorf("reading %s: %w", t, err)
	t.failures++
	switch limit := queryAttempts.Get(s.c); {
	case classify(err) != transient:
		return err
	case limit > 0 && t.failures >= limit:
		return fmt.Errorf("query.retry.attempts=%d is used up: %w", limit, err)
	}
	return connect.Retry(err)
}

func (s *source) connect() error {
	if s.open != nil || s.db.connected() {
		return nil
	}
	s.abandoned = map[string]bool{}
	for _, t := range s.tables {
		t.fence = nil // this may be another server
	}
	return redial(s.ctx, &s.t.TaskContext, s.c, s.db)
}

// poll returns the next records of a table.
func (s *source) poll(t *table) (out []connect.SourceRecord, err error) {
	if s.open == nil && t.fence == nil {
		l, err := s.describe(t)
		if err != nil {
			return nil, err
		}
		if t.from != nil {
			if out, err = s.place(t, l); err != nil {
				return nil, err
			}
		}
		if t.layout = l; len(out) > 0 {
			return out, nil
		}
		if t.origin != l.origin { // the position may count the rows of another table
			t.next, t.failures = time.Now().Add(pollInterval.Get(s.c)), 0
			return nil, nil
		}
	}
	if s.open == nil {
		if s.open, err = s.begin(t); err != nil {
			return nil, err
		}
	}
	more := false
	if s.open != nil {
		if out, more, err = s.open.take(batchRows.Get(s.c)); err != nil {
			return out, err
		}
	}
	if !more {
		s.open, t.failures = nil, 0
		if t.fence == nil {
			t.next = time.Now().Add(pollInterval.Get(s.c))
		}
	}
	return out, nil
}

// place sets the position from which a poll reads. If the offset changes without a row, it returns a record that only stores it.
func (s *source) place(t *table, l *layout) (_ []connect.SourceRecord, err error) {
	var isNow bool
	if t.layout == nil {
		if isNow, err = s.resume(t, l); err != nil {
			return nil, err
		}
	}
	moved, err := s.followOrigin(t, l)
	if err != nil || !isNow && (!moved || t.layout == nil && t.from.Stored() == nil) {
		return nil, err
	}
	at, err := l.offset(t.position)
	return []connect.SourceRecord{{From: t.from, At: at}}, err
}

// resume sets the first position of a table. isNow says that it is that of timestamp.initial=-1, which must be stored: a restart would
// take a later "now", and skip the rows in between.
func (s *source) resume(t *table, l *layout) (isNow bool, err error) {
	stored := t.from.Stored()
	t.position, t.origin = l.position(stored), stored.Text(offsetOrigin)
	if t.origin != "" {
		if t.witnesses, _, err = witnessFacts.Load(s.ctx, t.String()); err != nil {
			return false, err
		}
	}
	switch {
	case t.position.time != "" || len(l.times) == 0 || !initial.IsSet(s.c):
	case initial.Get(s.c) >= 0:
		t.position.time = s.firstPosition(l).time
	default:
		t.position.time, err = s.clock(l, 0)
		isNow = true
	}
	return isNow, err
}

// firstPosition is before all rows, or at the time of timestamp.initial.
func (s *source) firstPosition(l *layout) (p position) {
	if len(l.times) > 0 && initial.IsSet(s.c) && initial.Get(s.c) >= 0 {
		p.time = formatTimestamp(time.UnixMilli(initial.Get(s.c)).In(s.zone.Location))
	}
	return p
}

// begin sends the query for the new rows of a table. It returns nil if there are none, or if the table's fence holds them back.
func (s *source) begin(t *table) (_ *openQuery, err error) {
	l := t.layout
	switch {
	case t.from == nil && t.isQuery():
		return s.read(t, queryOf(s.c), nil)
	case t.from == nil:
		return s.read(t, "SELECT * FROM "+l.from, nil)
	}
	if t.fence == nil {
		waits, until := maxWait.Get(s.c) != 0, ""
		if len(l.times) > 0 {
			age := delay.Get(s.c)
			if waits {
				age = max(age, startMargin+l.rounding)
			}
			if until, err = s.clock(l, age); err != nil {
				return nil, err
			}
		}
		q := l.selectAfter(t.position).before(until)
		if !waits {
			return s.read(t, q.rows(), q.args)
		}
		bound, found, err := s.newest(t, q)
		if err != nil || !found {
			return nil, err
		}
		t.fence = newFence(bound, time.Now())
	}
	if passed, err := s.passFence(t); !passed {
		return nil, err
	}
	q := l.selectAfter(t.position).through(t.fence.bound)
	t.fence = nil
	return s.read(t, q.rows(), q.args)
}

// newest returns the position of the last row of a selection.
func (s *source) newest(t *table, q *selection) (p position, found bool, err error) {
	rows, err := s.db.query(t, q.newest(), q.args)
	if err != nil {
		return p, false, err
	}
	order := q.orderColumns(rows.columns())
	row, err := rows.next()
	if row == nil {
		return p, false, err
	}
	p = order.position(row)
	_, err = rows.next()
	return p, true, err
}

// clock returns the time on the database's clock, a while ago. For columns with local times it stays before a period that is going to repeat.
func (s *source) clock(l *layout, ago time.Duration) (string, error) {
	now, err := s.db.now()
	if err != nil {
		return "", err
	}
	then := now.Add(-ago).In(s.zone.Location)
	switch {
	case l.localTimes && timezone.IsSet(s.c):
		then = s.zone.beforeRepeat(then)
	case l.localTimes:
		then, err = s.repeat.holdBack(then, s.db.serverOffsetAt)
	}
	return formatTimestamp(then), err
}

// warn writes to the log, and to the events of `millrace connect explain`.
func (s *source) warn(t *table, text string, args ...any) {
	args = append([]any{"table", t.String()}, args...)
	s.t.Log.Warn(text, args...)
	s.t.Event(text, args...)
}

// warnOnce is warn for a condition that lasts.
func (s *source) warnOnce(t *table, text string, args ...any) {
	if key := fmt.Sprint(t, text, args); !s.warned[key] {
		s.warned[key] = true
		s.warn(t, text, args...)
	}
}
