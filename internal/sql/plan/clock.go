package plan

import (
	"slices"

	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// ClockBound is a condition that compares a time of a row with a function of now(). Both sides are instants, so a caller can keep the rows
// in their order, and find those that the moving clock lets in or out.
type ClockBound struct {
	// Expires is set if the condition holds while the row's instant is at least the limit. Otherwise it holds once that is less.
	Expires bool

	time    Eval
	limit   Eval // of a row that has only now()
	atEqual bool // the limit lies just after the value of its expression
	placed  func(error) error
}

// Moment orders times, also by whether they have nanoseconds beyond their microseconds.
type Moment struct {
	Micros int64
	Finer  bool
}

// Before reports whether a moment is earlier than another.
func (m Moment) Before(other Moment) bool {
	return m.Micros < other.Micros || m.Micros == other.Micros && !m.Finer && other.Finer
}

// Of returns the instant of a row. It reports false for a null, of which the condition never holds.
func (b *ClockBound) Of(row []Value) (_ Moment, has bool, _ error) {
	v, err := b.time(row)
	if err != nil || v.Kind == Null {
		return Moment{}, false, err
	}
	at := v
	if !v.Kind.instant() {
		at, err = asTime(v)
	}
	return Moment{at.n, v.hasNanoseconds()}, err == nil, b.placed(err)
}

// Limit returns the limit at a time, which is in milliseconds since 1970.
func (b *ClockBound) Limit(nowMs int64) (Moment, error) {
	v, err := b.limit([]Value{instant(1000 * nowMs)})
	return Moment{v.n, b.atEqual}, err
}

func isNow(e *syntax.Expr) bool { return e.Kind == syntax.Call && e.Text == "now" }

func readsClock(e *syntax.Expr) bool {
	return isNow(e) || e.Kind == syntax.Call && e.Text == "age" && len(e.Args) == 1
}

func hasClock(e *syntax.Expr) bool {
	return !e.Walk(func(e *syntax.Expr) bool { return !readsClock(e) })
}

// takeClockBounds makes bounds of a condition of WHERE in a continuous plan, and reports whether it has.
func (s scope) takeClockBounds(e *syntax.Expr, n node) bool {
	if !s.isContinuous || !hasClock(e) || n.uses == 0 || n.uses&usesOuter != 0 {
		return false
	}
	var bounds []*ClockBound
	for _, c := range comparisonsIn(e) {
		if hasClock(c.left) {
			c = c.mirrored()
		}
		now := monotoneOperand(c.right, isNow)
		if now == nil || hasClock(c.left) {
			return false
		}
		limit, at := s.functionOf(c.right, now, Type{ID: TypeTimestampTZ}), s.compile(c.left)
		if !limit.typ.ID.isInstant() {
			return false
		}
		bound := func(expires, atEqual bool) {
			bounds = append(bounds, &ClockBound{expires, at.eval, limit.eval, atEqual, func(err error) error { return s.placed(e, err) }})
		}
		if c.operator[0] != '<' {
			bound(true, c.operator == ">")
		}
		if c.operator[0] != '>' {
			bound(false, c.operator != "<")
		}
	}
	if bounds == nil {
		return false
	}
	if source := s.sourceOf(n); source != nil && !source.Versioned {
		s.bound(source, e, n)
		source.ClockBounds = append(source.ClockBounds, bounds...)
	} else {
		s.Plan.ClockBounds = append(s.Plan.ClockBounds, bounds...)
	}
	s.clockConditions = append(s.clockConditions, e)
	return true
}

// readsClockFreely reports whether the select uses now() outside of its ClockBounds.
func (r *resolver) readsClockFreely() bool {
	isFree := func(e *syntax.Expr) bool { return !slices.Contains(r.clockConditions, e) && hasClock(e) }
	exprs := slices.DeleteFunc(r.statement.Exprs(), func(e *syntax.Expr) bool { return e == r.statement.Where })
	for _, t := range r.statement.From {
		exprs = append(exprs, t.AsOf)
	}
	return slices.ContainsFunc(append(exprs, conjuncts(r.statement.Where)...), isFree)
}
