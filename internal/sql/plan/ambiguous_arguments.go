package plan

import (
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// This file finds the arguments for which a function, an operator or a cast may have another result in PostgreSQL.

const (
	ambiguousTimeText ambiguity = "PostgreSQL writes a timestamp with a space before its time of day, and `millrace sql` as ISO 8601. " +
		"Write to_char(COLUMN, 'YYYY-MM-DD HH24:MI:SS'), or COLUMN::string for the text that `millrace sql` prints"
	ambiguousDurationAsText ambiguity = "PostgreSQL writes this time of day or interval otherwise than the record has it. " +
		"Write COLUMN::time::text or COLUMN::interval::string, or COLUMN::string for the text that `millrace sql` prints"
	ambiguousText ambiguity = "PostgreSQL writes this value otherwise as a text. Write COLUMN::string for the text that `millrace sql` prints"
	ambiguousBits ambiguity = `a bit string is a string of bytes such as \x05 here. Write COLUMN::string to work with that string`

	ambiguousAbbreviation ambiguity = "CET, EET, MET and WET have summer time here, but not in PostgreSQL. Name a zone such as Europe/Berlin"
	ambiguousDirection    ambiguity = "at time zone takes a timestamp without a zone as a time in UTC, while PostgreSQL takes it as a " +
		"local time in that zone. If the column has times in UTC, write COLUMN::timestamptz at time zone 'Europe/Berlin'"
	ambiguousLocalTime ambiguity = "a local time was compared with a time in UTC. Write ::timestamptz at time zone on both sides, " +
		"or COLUMN::timestamp if the column has local times"
	ambiguousCarry ambiguity = "24 hours of an interval count as a day here, while PostgreSQL keeps days and hours apart. " +
		"extract(epoch from …) / 3600 gives all its hours"
	ambiguousClock ambiguity = "a date counts as its midnight in UTC, while PostgreSQL drops the time of day of the constant. " +
		"Write the constant as a date, or with timestamptz before it"
	ambiguousOffset     ambiguity = "the constant was converted to UTC, while PostgreSQL ignores its offset. Write timestamptz before it"
	ambiguousTimeOffset ambiguity = "a time with time zone is in UTC here, and lacks the offset that PostgreSQL takes into account. " +
		"Write COLUMN::time for the time of day in UTC"
)

// checking returns f with a check of its arguments, which returns "" if they are not ambiguous.
func (r *resolver) checking(e *syntax.Expr, check func([]Value) ambiguity, f body) body {
	c := r.comparer(e, forRange)
	return func(v []Value) (Value, error) {
		if d := check(v); d != "" && c.ambiguous(d) != nil {
			return Value{}, d
		}
		return f(v)
	}
}

// ambiguityOfTexts takes values that become texts.
func ambiguityOfTexts(all []Value) ambiguity {
	for i := range all {
		if v := &all[i]; v.Kind >= Time || v.origin >= fromTimeColumn {
			if d := v.ambiguityAsText(); d != "" {
				return d
			}
		}
	}
	return ""
}

func (v *Value) ambiguityAsText() ambiguity {
	_, isProtobufDuration := secondsIn(v.s) // PostgreSQL has no such type
	switch {
	case isProtobufDuration, v.Kind == Text && strings.TrimPrefix(v.s, "-") == "infinity":
	case v.Kind == Time, v.origin == fromTimestampColumn:
		return ambiguousTimeText
	case v.holdsDuration():
		return ambiguousDurationAsText
	case v.origin == fromBitsColumn:
		return ambiguousBits
	case v.origin == fromDateColumn && !timeShaped(v.s), v.origin == fromJSONColumn, v.mayBeSQLArray():
		return ambiguousText
	case v.Kind == Interval && (v.origin == fromCarry || v.origin == fromClock && v.n >= day || v.scale < 0 && v.n > 0):
		return ambiguousText
	}
	return ""
}

// ambiguityOfConcat also finds a boolean, which PostgreSQL's concat writes as t or f.
func ambiguityOfConcat(all []Value) ambiguity {
	if slices.ContainsFunc(all, func(v Value) bool { return v.Kind == Bool }) {
		return ambiguousText
	}
	return ambiguityOfTexts(all)
}

// lacksOffset reports whether a value is a timetz, which CDC has converted to UTC.
func (v *Value) lacksOffset() bool { return v.origin == fromTimeColumn && strings.HasSuffix(v.s, "Z") }

func ambiguityOfSum(v []Value) ambiguity {
	switch {
	case dateAndClock(&v[0], &v[1]), dateAndClock(&v[1], &v[0]):
		return ambiguousClock
	case v[0].lacksOffset(), v[1].lacksOffset():
		return ambiguousTimeOffset
	}
	return ""
}

// ambiguityOfOffset takes the operand of a cast to a type without a zone.
func ambiguityOfOffset(v []Value) ambiguity {
	if quotedWithOffset(&v[0]) {
		return ambiguousOffset
	}
	return ""
}

func ambiguityOfExtract(v []Value) ambiguity {
	switch {
	case v[1].lacksOffset():
		return ambiguousTimeOffset
	case keepsMinutes(v[0].s, &v[1]):
	case !strings.EqualFold(v[0].s, "epoch") && v[1].duration().origin == fromCarry:
		return ambiguousCarry
	}
	return ""
}

// keepsMinutes reports whether extract takes the minutes or the seconds of a MicroDuration, which do not depend on its days. A longer one
// may include months, which are no whole hours there. A computed interval may have days and minutes with different signs.
func keepsMinutes(part string, v *Value) bool {
	us, _ := unitOf(part)
	return (us == minute || us == second) && v.origin == fromIntervalColumn && v.Kind == Decimal && max(v.n, -v.n) < month
}

// ambiguityOfZone finds a name that is both a zone with summer time and the abbreviation of its winter time.
func ambiguityOfZone(name string) ambiguity {
	if name == "CET" || name == "EET" || name == "MET" || name == "WET" {
		return ambiguousAbbreviation
	}
	return ""
}

func ambiguityOfTruncation(v []Value) ambiguity {
	if len(v) < 3 {
		return ""
	}
	return ambiguityOfZone(v[2].s)
}

// ambiguityOfConversion returns the check of AT TIME ZONE, whose operand comes from some fields.
func ambiguityOfConversion(fields []summedField) func([]Value) ambiguity {
	return func(v []Value) ambiguity {
		if slices.ContainsFunc(fields, func(f summedField) bool { return f.local }) {
			return ambiguousDirection
		}
		return ambiguityOfZone(v[0].s)
	}
}
