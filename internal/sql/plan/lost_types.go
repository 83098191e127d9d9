package plan

import (
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// Plain JSON has no types but its own, so its numbers are numeric and its arrays count from 0. That rule is only a guess for a value that
// has had a type: a row that CDC has written without a schema, or a field that its own schema declares and the newest schemas do not.
// This file finds the expressions whose result depends on that guess.

// LostTypes records whether the expressions of a statement have read a dynamic value that has had a type.
type LostTypes struct{ Seen bool }

// CDCHeader is on each record that CDC writes for a table, also after a transform has flattened it.
const CDCHeader = "__debezium.context.connectorName"

const (
	ambiguousQuotient ambiguity = "PostgreSQL drops the remainder when it divides integers, and the type of these numbers is unknown. " +
		"Write A::bigint / B::bigint to drop it, or A::numeric / B to keep it"
	ambiguousSubscript ambiguity = "PostgreSQL counts the elements of an array from 1 and those of JSON from 0, and the type of this one " +
		"is unknown. Write COLUMN->0 for the first element"
	ambiguousText ambiguity = "PostgreSQL's text of this value depends on its type, which is unknown. " +
		"Write COLUMN::string for the text that `millrace sql` prints"
	ambiguousDurations ambiguity = "two strings have another order as times of day or intervals, and their type is unknown. " +
		"Write COLUMN::time or COLUMN::interval, or COLUMN::text to compare the bytes"
)

func (r *Record) hasCDCHeader() bool {
	return slices.ContainsFunc(r.Headers, func(h record.RecordHeader) bool { return string(h.Key) == CDCHeader })
}

// watchTypes takes a record whose columns are in the row.
func (s *Source) watchTypes(row []Value, r *Record) {
	if s.lostTypes.Seen {
		return
	}
	isCDC := s.Captured || s.shape != nil && s.shape.changes || r.hasCDCHeader()
	if !isCDC && r.Value.Declared == nil && r.Key.Declared == nil {
		return
	}
	s.lostTypes.Seen = slices.ContainsFunc(s.columns, func(c *column) bool {
		switch {
		case c.typ.ID != TypeDynamic && !c.typ.sampled || row[c.slot].Kind == Null:
			return false
		case c.part == partKey:
			return isCDC || r.Key.Declared != nil
		}
		return (c.part == partField || c.part == partValue) && (isCDC || r.Value.Declared != nil)
	})
}

// mayBeInteger reports whether PostgreSQL may have an integer for an expression of this type.
func (t Type) mayBeInteger() bool {
	return t.ID == TypeInt || t.ID == TypeBigint || (t.ID == TypeDynamic || t.sampled) && !t.fractional
}

// checkingQuotient returns the body of a division of dynamic numbers, with a check for a remainder that integers would drop.
func (r *resolver) checkingQuotient(e *syntax.Expr, divide body) body {
	c := r.comparer(e, forRange, Type{})
	isWhole := func(v Value) bool {
		n, _ := asNumber(v)
		return n.Kind != Float && n.scale == 0
	}
	return func(v []Value) (Value, error) {
		q, err := divide(v)
		if r.lostTypes.Seen && q.Kind == Decimal && q.scale > 0 && isWhole(v[0]) && isWhole(v[1]) && c.ambiguous(ambiguousQuotient) != nil {
			return Value{}, ambiguousQuotient
		}
		return q, err
	}
}

// guessing returns a node whose values that pass a test are ambiguous if they have lost their type.
func (r *resolver) guessing(e *syntax.Expr, n node, test func(Value) bool, d ambiguity) node {
	if n.typ.ID != TypeDynamic || n.uses == 0 {
		return n
	}
	c, eval := r.comparer(e, forRange, Type{}), n.eval
	n.eval = func(row []Value) (Value, error) {
		v, err := eval(row)
		if r.lostTypes.Seen && test(v) && c.ambiguous(d) != nil {
			return Value{}, r.placed(e, d)
		}
		return v, err
	}
	return n
}

func isArray(v Value) bool { return v.Kind == JSON && v.s[0] == '[' }
func isBool(v Value) bool  { return v.Kind == Bool }

// ambiguityOfDurations takes two different strings. It returns "" unless their bytes give another result than the times of day or the
// intervals that they seem to be.
func (c *comparer) ambiguityOfDurations(a, b string, bytewise int) ambiguity {
	if !c.lostTypes.Seen || !durationShaped(a) && !durationShaped(b) {
		return ""
	}
	x, isA := durationIn(TypeInterval, TextOf(a))
	y, isB := durationIn(TypeInterval, TextOf(b))
	if !isA || !isB {
		return ""
	}
	if order, _ := Compare(x, y); order == 0 || order != bytewise && c.purpose != forEquality {
		return ambiguousDurations
	}
	return ""
}

// durationShaped reports whether a text may be a time of day or an interval as a record has them: 09:00:00.5 or P0Y0M2DT0H0M0S.
func durationShaped(s string) bool {
	if len(s) < len("09:00:00") || len(s) > smallText {
		return false
	}
	return s[2] == ':' && s[5] == ':' && s[0]-'0' <= 9 || s[0] == 'P' && s[len(s)-1] == 'S' && strings.Contains(s, "DT")
}
