package plan

import (
	"cmp"
	"encoding/hex"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/schema/logical"
)

// This file compares times of day, intervals, infinities, bytes and arrays, whose JSON is not ordered as PostgreSQL orders them.

const (
	ambiguousDuration ambiguity = "a time of day or an interval cannot be compared with this value. " +
		"Write a constant as '18:30:00' or '1 day 2 hours', or COLUMN::string to compare the bytes"
	ambiguousDurationText ambiguity = "two strings have another order as times of day or intervals, and no schema says that they are such. " +
		"Write COLUMN::time or COLUMN::interval, or COLUMN::text to compare the bytes"
	ambiguousTime ambiguity = "a time is compared with a string that is not a time of ISO 8601 within the years 1 to 9999. " +
		"Write a constant as '2026-01-31' or '2026-01-31 18:00', or COLUMN::string to compare the bytes"
	ambiguousArray ambiguity = "an array or an object is compared with a string. " +
		"Write jsonb_build_array('a', 'b') for an array, cardinality(COLUMN) = 0 for an empty one, or 'a' = any(COLUMN) for an element"
	ambiguousStructureOrder ambiguity = "arrays and objects cannot be ordered. " +
		"Name a part of them, or write COLUMN::string for the order of their bytes"
)

// compareDeclared decides a comparison if the type of one value says how to read the other.
func (c *comparer) compareDeclared(a, b *Value) (order int, decided bool, err error) {
	if order, decided, err = c.compareAs(a, b); decided || err != nil {
		return order, decided, err
	}
	order, decided, err = c.compareAs(b, a)
	return -order, decided, err
}

// compareAs is compareDeclared for the type of the first value.
func (c *comparer) compareAs(v, other *Value) (order int, decided bool, err error) {
	switch {
	case other.origin == fromCast:
	case v.holdsDuration():
		return c.compareDurations(v, other)
	case v.origin == fromDateColumn, v.origin == fromTimestampColumn, v.Kind.instant():
		return c.compareInstants(v, other)
	case v.origin == fromBitsColumn && (c.purpose != forEquality || !strings.HasPrefix(other.s, hexPrefix)):
		return 0, false, c.ambiguous(ambiguousBits)
	case other.origin != fromQuotes:
	case v.origin == fromBytesColumn && strings.HasPrefix(other.s, hexPrefix):
		return strings.Compare(v.s, strings.ToLower(other.s)), true, nil
	case v.origin == fromBytesColumn && c.refuses && !strings.Contains(other.s, `\`):
		return strings.Compare(v.s[len(hexPrefix):], hex.EncodeToString([]byte(other.s))), true, nil
	case v.origin == fromBytesColumn:
		return 0, false, c.ambiguous(ambiguousBytes)
	case v.origin == fromArrayColumn && other.s == "{}":
		return int(min(v.elements(nil), 1)), true, nil
	}
	return 0, false, nil
}

// holdsDuration reports whether a value is a declared time of day or interval.
func (v Value) holdsDuration() bool {
	return v.origin == fromTimeColumn || v.origin == fromIntervalColumn
}

// duration returns a declared time of day or interval with the kind Interval, and any other value as it is.
func (v Value) duration() Value {
	switch {
	case !v.holdsDuration():
		return v
	case v.Kind == Decimal && max(v.n, -v.n) >= day: // the microseconds do not say how many of them were days
		return Value{Kind: Interval, origin: fromCarry, n: v.n}
	case v.Kind == Decimal:
		return Value{Kind: Interval, n: v.n}
	}
	d, ok := intervalOf(strings.TrimSuffix(v.s, "Z")) // CDC converts a time with a zone to UTC
	if !ok {
		return v
	}
	if v.origin == fromTimeColumn {
		d.origin = fromClock
	}
	return d
}

// secondsIn reads the JSON of a google.protobuf.Duration, such as 1.500s.
func secondsIn(s string) (Value, bool) {
	if len(s) < len("0s") || len(s) > smallText || s[len(s)-1] != 's' || skipNumber(s, 0) != len(s)-1 {
		return Value{}, false
	}
	return numberOf(s[:len(s)-1])
}

// durationOperands is duration for arithmetic. Microseconds stay a number beside another number, as in elapsed / 1000.
func durationOperands(a, b Value) (Value, Value) {
	if a.Kind.Numeric() && b.Kind.Numeric() {
		return a, b
	}
	return a.duration(), b.duration()
}

// durationShaped reports whether a text may be a time of day or an interval as a record has them: 09:00:00.5 or P0Y0M2DT0H0M0S.
func durationShaped(s string) bool {
	if len(s) < len("09:00:00") || len(s) > smallText {
		return false
	}
	return s[2] == ':' && s[5] == ':' && s[0]-'0' <= 9 || s[0] == 'P' && s[len(s)-1] == 'S' && strings.Contains(s, "DT")
}

// durationIn returns the time of day or the interval that a value is, or that it stands for beside one.
func durationIn(v *Value) (Value, bool) {
	if d := v.duration(); d.Kind == Interval {
		return d, true
	}
	if v.Kind != Text || !v.untyped && v.origin != fromQuotes && !durationShaped(v.s) {
		return Value{}, false
	}
	return intervalOf(strings.TrimSuffix(v.s, "Z"))
}

// durationKey reads a time of day or an interval for the key of a join. Only the text decides, so that equal texts have equal keys.
func durationKey(s string) (Value, bool) {
	s = strings.TrimRight(s, " ")
	if len(s) < 2 || len(s) > smallText || s[0] > '9' && (s[0] != 'P' || s[1] > '9') || s[len(s)-1] <= '9' && !strings.Contains(s, ":") {
		return Value{}, false
	}
	if _, is := secondsIn(s); !is && s[0] != 'P' && !strings.ContainsAny(s, ": ") { // intervalOf would allocate an error for an id
		return Value{}, false
	}
	return intervalOf(strings.TrimSuffix(s, "Z"))
}

// inOneClockLayout reports whether two texts are times of day whose order is that of their bytes.
func inOneClockLayout(a, b string) bool {
	return len(a) == len(b) && durationShaped(a) && durationShaped(b) && a[0] != 'P' && b[0] != 'P' &&
		strings.Trim(a, "0123456789:.") == "" && strings.Trim(b, "0123456789:.") == ""
}

// orderOfDurations reports false unless durationIn reads both values.
func orderOfDurations(a, b *Value) (order int, ok bool) {
	x, okA := durationIn(a)
	y, okB := durationIn(b)
	exactA, isA := secondsIn(a.s)
	exactB, isB := secondsIn(b.s)
	if isA || isB { // these may have nanoseconds
		if !isA {
			exactA = seconds(x.length())
		}
		if !isB {
			exactB = seconds(y.length())
		}
		return compareNumbers(exactA, exactB), okA && okB
	}
	return cmp.Or(cmp.Compare(x.length(), y.length()), strings.Compare(a.finerDigits(), b.finerDigits())), okA && okB
}

func (c *comparer) compareDurations(v, other *Value) (order int, decided bool, err error) {
	switch {
	case v.Kind.Numeric() && other.Kind.Numeric():
		return 0, false, nil
	case (v.lacksOffset() || other.lacksOffset()) && c.ambiguous(ambiguousTimeOffset) != nil:
		return 0, false, ambiguousTimeOffset
	case inOneClockLayout(v.s, other.s):
		return strings.Compare(v.s, other.s), true, nil
	}
	if order, ok := orderOfDurations(v, other); ok {
		return order, true, nil
	}
	return 0, false, c.ambiguous(ambiguousDuration)
}

// ambiguityOfDurations takes two different texts whose type is unknown. It returns "" unless their bytes give another result than the
// times of day or the intervals that they seem to be.
func (c *comparer) ambiguityOfDurations(a, b *Value, bytewise int) ambiguity {
	mayBeTyped := func(v *Value) bool { return (v.origin == 0 || v.origin == fromRecord) && durationShaped(v.s) }
	if !mayBeTyped(a) && !mayBeTyped(b) || inOneClockLayout(a.s, b.s) {
		return ""
	}
	if order, ok := orderOfDurations(a, b); ok && (order == 0 || order != bytewise && c.purpose != forEquality) {
		return ambiguousDurationText
	}
	return ""
}

// infinity returns -1 or 1 for -infinity or infinity, and otherwise 0.
func (v *Value) infinity() int {
	switch {
	case v.origin == fromTimestampColumn && v.Kind == Decimal:
		return logical.MicroTimestamp.Infinite(v.n) // the limit is the same for all units
	case v.Kind != Text, timeShaped(v.s):
	case strings.EqualFold(strings.TrimPrefix(v.s, "+"), "infinity"):
		return 1
	case strings.EqualFold(v.s, "-infinity"):
		return -1
	case v.origin == fromDateColumn:
		if at, ok := logical.IsoDate.Parse(v.s); ok {
			return logical.KafkaDate.Infinite(at.Unix() / (day / second))
		}
	}
	return 0
}

// compareInstants takes a date or a timestamp. It leaves two times of the years 1 to 9999 to the caller.
func (c *comparer) compareInstants(v, other *Value) (order int, decided bool, err error) {
	isTime := func(v *Value) bool { return v.Kind.instant() || v.Kind == Text && timeShaped(v.s) }
	switch x, y := v.infinity(), other.infinity(); {
	case x != 0 && (y != 0 || isTime(other)), y != 0 && isTime(v):
		return cmp.Compare(x, y), true, nil
	case !isTime(v) && (v.Kind == Text || other.Kind == Text):
		return 0, false, c.ambiguous(ambiguousTime)
	case v.Kind == Text && other.untyped && other.origin != fromQuotes && otherUnit(other): // such as a key that counts days
		return 0, false, errOtherUnit(*other)
	case c.refuses && (v.Kind == Date || v.origin == fromDateColumn) && other.origin == fromQuotes && len(other.s) > len(time.DateOnly):
		if _, ok := TimeOf(other.s); ok { // PostgreSQL reads only its date
			order, err = Compare(*v, untyped(other.s[:len(time.DateOnly)]))
			return order, true, err
		}
	}
	return 0, false, nil
}

// mayBeTime reports whether PostgreSQL may read a string as a time, although TimeOf does not. The other value is a time.
func mayBeTime(v, other *Value) bool {
	if v.origin != fromQuotes {
		return otherDate(strings.TrimPrefix(v.s, "-")) || skipDigits(v.s, 0) > len("2026") && strings.Count(v.s, "-") == 2
	}
	isDeclared := other.origin == fromDateColumn || other.origin == fromTimestampColumn
	return v.infinity() == 0 && (mistypedTime(v.s) || v.s[0]-'0' > 9 && (isDeclared || strings.ContainsAny(v.s, "0123456789")))
}

// compareStructures compares an array or an object in a strict plan.
func compareStructures(p purpose, a, b *Value) (int, error) {
	if a.Kind != JSON {
		a, b = b, a
	}
	switch {
	case p != forEquality:
		return 0, ambiguousStructureOrder
	case b.Kind == Text && a.origin != fromJSONColumn && (!structured(b.s) || a.mayBeSQLArray() && b.s[0] == '{'):
		return 0, ambiguousArray
	}
	return Compare(*a, *b)
}
