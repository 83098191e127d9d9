package plan

import (
	"fmt"
	"strings"

	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// ambiguity says why an expression may have another result in PostgreSQL: the records lack a fact on which that result depends. It is a
// note of a statement, and an error of a strict plan or a Scalar, whose notes nobody reads.
type ambiguity string

func (d ambiguity) Error() string { return string(d) }

// These follow from the types, so a strict plan is refused before it starts.
const (
	ambiguousOrder ambiguity = "the labels of an enumeration cannot be ordered. " +
		"List them with in (…), or write COLUMN::text for the order of their bytes"
	ambiguousBytes ambiguity = `bytes are a string such as \x00ff here. Write COLUMN::text to work with that string`
	ambiguousBits  ambiguity = `a bit string is a string of bytes such as \x05 here. Write COLUMN::string to work with that string`

	ambiguousTimeOffset ambiguity = "a time with time zone is in UTC here, and lacks the offset that PostgreSQL takes into account. " +
		"Write COLUMN::time for the time of day in UTC"
	ambiguousMicrosecondsText ambiguity = "the microseconds of this interval do not say how many of them were days or months. " +
		"Write COLUMN::interval::text, or COLUMN::string for their number"
)

// These depend on the values.
const (
	ambiguousPadding ambiguity = "two strings differ only in trailing spaces, which PostgreSQL ignores in a char(n). " +
		"Write rtrim(COLUMN) to ignore them, or COLUMN::text if they count"
	ambiguousUUID ambiguity = "a UUID differs from a constant only in case. " +
		"Write the constant in lower case, or COLUMN::text if the case counts"
	ambiguousAbbreviation ambiguity = "CET, EET, MET and WET have summer time here, but not in PostgreSQL. Name a zone such as Europe/Berlin"
	ambiguousDays         ambiguity = "24 hours of an interval in microseconds count as a day here, " +
		"while PostgreSQL keeps days and hours apart. extract(epoch from …) / 3600 gives all its hours"
	ambiguousTime ambiguity = "a time is compared with a string that is not a time of ISO 8601 within the years 1 to 9999. " +
		"Write a constant as '2026-01-31' or '2026-01-31 18:00', or COLUMN::string to compare the bytes"
	ambiguousTimeString ambiguity = "the schema declares a string, whose bytes give another result than the time in it. " +
		"Write COLUMN::timestamptz to compare it as a time, or COLUMN::text to compare the bytes"
	ambiguousArray ambiguity = "an array or an object is compared with a string. " +
		"Write jsonb_build_array('a', 'b') for an array, cardinality(COLUMN) = 0 for an empty one, or 'a' = any(COLUMN) for an element"
	ambiguousStructureOrder ambiguity = "arrays and objects cannot be ordered. " +
		"Name a part of them, or write COLUMN::string for the order of their bytes"
)

// AmbiguityOf returns the cause and the remedy if a Scalar has failed at such an expression, or else "". The text has no value of a record.
func AmbiguityOf(err error) string {
	d, _ := cause(err).(ambiguity)
	return string(d)
}

// ambiguous refuses an expression of a strict plan. Any other plan gets a note.
func (r *resolver) ambiguous(e *syntax.Expr, d ambiguity) {
	if r.isStrict {
		r.fail(e, "%.80s: %s", r.textOf(e), d)
	}
	r.note(fmt.Sprintf("%.80s: %s.", r.textOf(e), d))
}

// ambiguous is that of the resolver, for values.
func (c *comparer) ambiguous(d ambiguity) error {
	if c.refuses {
		return d
	}
	c.ambiguity = d
	return nil
}

// checking returns f with a check of its arguments, which returns "" if they are not ambiguous.
func (r *resolver) checking(e *syntax.Expr, check func([]Value) ambiguity, f body) body {
	c := r.comparer(e, forRange, Type{})
	return func(v []Value) (Value, error) {
		if d := check(v); d != "" && c.ambiguous(d) != nil {
			return Value{}, d
		}
		return f(v)
	}
}

// ambiguityOfStrings takes two strings that differ. CDC writes a char(n) as a plain string unless its connector declares the type, and
// a uuid as one in JSON without a schema.
func (c *comparer) ambiguityOfStrings(a, b string) ambiguity {
	switch {
	case c.purpose == forSorting:
	case strings.TrimRight(a, " ") == strings.TrimRight(b, " "):
		return ambiguousPadding
	case c.constant && uuidShaped(a) && uuidShaped(b) && a == strings.ToLower(b):
		return ambiguousUUID
	}
	return ""
}

func uuidShaped(s string) bool {
	return len(s) == 36 && s[8] == '-' && s[13] == '-' && s[18] == '-' && s[23] == '-'
}

// ambiguityOfZone finds a name that is both a zone with summer time and the abbreviation of its winter time.
func ambiguityOfZone(name string) ambiguity {
	if name == "CET" || name == "EET" || name == "MET" || name == "WET" {
		return ambiguousAbbreviation
	}
	return ""
}

// ambiguityOfMicroseconds takes the arguments of extract. The minutes and the seconds do not depend on the days, unless the interval may
// include months, which are no whole hours there.
func ambiguityOfMicroseconds(v []Value) ambiguity {
	unit, _ := unitOf(v[0].s)
	length := max(v[1].n, -v[1].n)
	if strings.EqualFold(v[0].s, "epoch") || length < day || (unit == minute || unit == second) && length < month {
		return ""
	}
	return ambiguousDays
}
