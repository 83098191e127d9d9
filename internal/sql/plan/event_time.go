package plan

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// Lateness is the declaration of a stream that lets a view close its windows. It does not change the answer of a query.
type Lateness struct {
	Duration time.Duration
	Slot     int  // of the column with the event time
	Time     Eval // of a row that the source has filled; it gives a time or null
}

// Instant returns a time as a value. It takes microseconds since 1970.
func Instant(us int64) Value { return instant(us) }

// Micros returns the microseconds since 1970 of a time.
func (v Value) Micros() int64 { return v.n }

// declareLateness compiles the event time of each stream that has a lateness. It runs after the clauses, so that it can share their column.
func (r *resolver) declareLateness() {
	for _, s := range r.Sources {
		if s.table.Lateness == "" {
			continue
		}
		at := &syntax.Expr{At: s.table.At, End: s.table.At + 1}
		v, _ := intervalOf(s.table.Lateness)
		length, isFixed := fixedLength(v)
		if !isFixed || length < 0 {
			r.fail(at, "lateness takes an interval of days or smaller units that is not negative, such as '1 hour'")
		}
		n := name{text: cmp.Or(s.table.EventTime, "rowtime"), quoted: true}
		if i := slices.IndexFunc(s.fields, func(c *column) bool { return c.name.fits(n.text) != fitsNot }); i >= 0 {
			n = s.fields[i].name
		}
		e, in := qualified(s, at, n), scope{resolver: r, clause: "event_time"}
		ref, _ := r.reference(e)
		s.Lateness = &Lateness{Duration: length, Time: in.instant(e, "event_time", in.compile(e)).eval, Slot: r.column(ref).slot}
	}
}

// fixedLength returns the length of an interval, and reports whether it has one: months differ.
func fixedLength(v Value) (time.Duration, bool) {
	const maxMicros = math.MaxInt64 / int64(time.Microsecond)
	return time.Duration(v.n) * time.Microsecond, v.Kind == Interval && v.scale == 0 && max(v.n, -v.n) <= maxMicros
}

// instant converts the operand of a clause to a time, as date_bin does.
func (s scope) instant(e *syntax.Expr, clause string, n node) node {
	call := &syntax.Expr{Text: clause, At: e.At, End: e.End}
	return s.strict(e, []node{aTime(s, call, n)}, func(v []Value) (Value, error) {
		t, err := asTime(v[0])
		return instant(t.n), err
	}).asID(TypeTimestampTZ)
}

// AsOfLineage describes an as-of join.
type AsOfLineage struct {
	Time Derivation
	// Canonical describes the versions that the join keeps, as the texts of [Canonical] do. It lacks the conditions, which apply to each event.
	Canonical string
}

// before makes the names of an expression mean what they did before a table became a source. The caller must call the result.
func (r *resolver) before(table *Source) (restore func()) {
	all := r.Sources
	r.Sources = all[:table.side:table.side]
	return func() { r.Sources = all }
}

func (r *resolver) canonicalAsOf(table *Source) string {
	defer r.before(table)()
	return r.canonicalClause(table.table.AsOf)
}

func (t tracer) traceAsOf(j *joining, table *Source) (l AsOfLineage) {
	if !table.Versioned {
		return l
	}
	l.Canonical = "versions of " + t.canonicalSource(table) + " by"
	for _, sides := range j.equations {
		l.Canonical += fmt.Sprintf(" %s=%s", t.canonical(sides[0]), t.canonical(sides[1]))
	}
	l.Canonical += " with"
	for _, c := range table.columns {
		l.Canonical += " " + c.canonical()
	}
	defer t.before(table)()
	l.Time = t.derive(table.table.AsOf)
	return l
}

// Meets writes a version of the table of an as-of join into a row, and reports whether it is a partner of that row. The version is packed
// with the table's slots, and nil if it deletes its key.
func (j *Join) Meets(table *Source, version []byte, slots []int, row []Value) (bool, error) {
	if version == nil {
		return false, nil
	}
	Unpack(version, row, slots)
	if holds, err := table.Filter.Holds(row); !holds {
		return false, err
	}
	return j.Condition.Holds(row)
}

const sessionStart = "session_start"

// session compiles session_start, and returns the type of its result.
func (s scope) session(e *syntax.Expr, c *windowCall) Type {
	s.refuseAggregateWords(e)
	s.count(e, 1, 1)
	gap, isFixed := fixedLength(anInterval(s, e, s.compile(e.Args[0])).constant)
	if !isFixed || gap <= 0 {
		s.fail(e.Args[0], "session_start takes a constant interval of days or smaller units that is greater than zero, such as '30 minutes'")
	}
	order := e.Over.OrderBy
	if len(order) != 1 || order[0].Descending {
		s.fail(e, "session_start needs one time in ascending order, as in over (partition by uid order by clicked)")
	}
	key := s.compile(order[0].Expr)
	at := s.instant(order[0].Expr, sessionStart, key)
	if key.typ.ID == TypeTimestamp {
		at = s.castTo(e, at, TypeTimestamp)
	}
	c.Gap, c.Time = gap, at.eval
	return at.typ
}

// sessionStart returns the time of the first row of the present row's session.
func (c *cursor) sessionStart() (Value, error) {
	at, err := c.Time(c.rows[c.at])
	if err != nil || at.Kind == Null {
		return Value{}, err
	}
	if s := &c.session; s.last.Kind == Null || at.n-s.last.n > c.Gap.Microseconds() {
		s.start = at
	}
	c.session.last = at
	return c.session.start, nil
}
