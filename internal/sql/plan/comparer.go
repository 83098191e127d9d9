package plan

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/millrace-io/millrace/internal/sql/syntax"
	"github.com/millrace-io/millrace/internal/system/work"
)

// purpose is what a statement compares two values for.
type purpose uint8

const (
	forEquality purpose = iota // =, <>, in
	forRange                   // <, between
	forSorting                 // order by, min, greatest: the order must be total
)

// comparer compares the values of one expression in a statement. JSON has no type for times, and plain text has none for numbers. So two
// strings that are times are compared as times, and two plain texts that are numbers are ordered as numbers. The comparer records where it
// fell back to the order of bytes, and reports that in a note.
type comparer struct {
	expr    string
	purpose purpose
	account *work.Account
	// constant is set if the second operand is a string in the statement. If that string is a time in whole microseconds, at has it.
	constant bool
	at       Value

	seen      observations
	ambiguity ambiguity
	refuses   bool // an ambiguity is an error
}

// observations is a set of what a comparer has seen.
type observations uint32

const (
	sawAlike        observations = 1 << iota // two values that can be equal
	sawTimeAndText                           // a time, and a string that is not one
	sawNumbers                               // two plain texts that were ordered as numbers
	sawPlainWord                             // a plain text that is not a number
	sawPlainMix                              // a plain text that is a number, sorted with one that is not
	sawDigitStrings                          // two strings whose order as numbers is not that of their bytes
	sawOtherDate                             // a date such as 12/24/2026
	sawJSONAndText                           // an object or an array, and a text that is not JSON
	sawJSONOrdered
	sawSmallEpoch
	sawSameTime    // two different strings of records that are equal as times
	sawNanoseconds // a string that has lost digits by becoming a time
)

// comparer returns the comparer of an expression.
func (r *resolver) comparer(e *syntax.Expr, p purpose) *comparer {
	c := &comparer{expr: r.text(e), purpose: p, account: r.Account, refuses: r.isStrict}
	r.watchers = append(r.watchers, c)
	return c
}

// against tells the comparer its second operand, so that a constant is read only once.
func (c *comparer) against(b node) *comparer {
	c.constant = b.uses == 0 && b.constant.untyped
	if at, isTime := TimeOf(b.constant.s); isTime && c.constant && !b.constant.hasNanoseconds() {
		c.at = instant(at.UnixMicro())
	}
	return c
}

// affords charges the account for a comparison, which may read both texts to their ends. It reports whether the budget allows that.
func (c *comparer) affords(a, b *Value) bool {
	size := len(a.s) + len(b.s)
	return size <= smallText || c.account.Step(size)
}

// compare orders two values that are not null.
func (c *comparer) compare(a, b *Value) (int, error) {
	if a.origin >= fromTimeColumn || b.origin >= fromTimeColumn || a.Kind.instant() != b.Kind.instant() {
		if order, decided, err := c.compareDeclared(a, b); decided || err != nil {
			return order, err
		}
	}
	switch {
	case a.Kind.Numeric() && b.Kind.Numeric():
		return compareNumbers(*a, *b), nil
	case a.Kind == Text && b.Kind == Text:
		return c.compareTexts(a, b)
	case onOtherClocks(a, b), onOtherClocks(b, a):
		if err := c.ambiguous(ambiguousLocalTime); err != nil {
			return 0, err
		}
	case c.ambiguity == "" && (dateAndClock(a, b) || dateAndClock(b, a)):
		if err := c.ambiguous(ambiguousClock); err != nil {
			return 0, err
		}
	}
	if c.at.Kind != Null {
		b = &c.at
	}
	switch {
	case a.Kind.instant() && otherUnit(b):
		return 0, errOtherUnit(*b)
	case b.Kind.instant() && otherUnit(a):
		return 0, errOtherUnit(*a)
	case a.Kind != JSON && b.Kind != JSON:
	case c.refuses:
		return compareStructures(c.purpose, a, b)
	case c.purpose != forEquality:
		c.seen |= sawJSONOrdered
	case structured(a.s) && structured(b.s):
		c.seen |= sawAlike
	default:
		c.seen |= sawJSONAndText
	}
	return Compare(*a, *b)
}

// onOtherClocks reports whether a local time meets an instant. The local time of UTC is that instant, but beside it PostgreSQL ignores
// the offset of a constant.
func onOtherClocks(local, other *Value) bool {
	return local.origin == fromZone && zoned(other) || local.origin == fromZoneUTC && quotedWithOffset(other)
}

// zoned reports whether a value names an instant, as now() and a string with an offset do. A date or a time without a zone may be
// meant on any clock.
func zoned(v *Value) bool {
	if v.Kind == Text {
		return timeShaped(v.s) && strings.ContainsAny(v.s[len("2006-01-02"):], "ZU+-") // U as in UTC
	}
	return v.Kind == Time && v.origin == 0 || v.Kind.Numeric()
}

// dateAndClock reports whether a date meets a constant in quotes that is not midnight in UTC. PostgreSQL reads only its date.
func dateAndClock(date, quoted *Value) bool {
	if date.Kind != Date || quoted.origin != fromQuotes || len(quoted.s) <= len("2006-01-02") {
		return false
	}
	t, isTime := TimeOf(quoted.s)
	return isTime && (t.UnixMicro()%day != 0 || quotedWithOffset(quoted))
}

// quotedWithOffset reports whether a constant in quotes is a time with another offset than that of UTC.
func quotedWithOffset(v *Value) bool {
	if v.origin != fromQuotes {
		return false
	}
	t, _ := TimeOf(v.s)
	_, offset := t.Zone()
	return offset != 0
}

func structured(s string) bool { return s != "" && (s[0] == '{' || s[0] == '[') }

func (c *comparer) compareTexts(a, b *Value) (int, error) {
	bytewise := strings.Compare(normalizeUUID(a, b), normalizeUUID(b, a))
	switch {
	case c.at.Kind == Null && (a.origin == fromCast || b.origin == fromCast):
		return bytewise, nil
	case timeShaped(a.s) || timeShaped(b.s):
		if order, decided, err := c.compareTimes(a, b, bytewise); decided {
			return order, err
		}
	}
	if bytewise != 0 {
		if d := cmp.Or(c.ambiguityBetween(a, b), c.ambiguityOfDurations(a, b, bytewise)); d != "" {
			if err := c.ambiguous(d); err != nil {
				return 0, err
			}
		}
	}
	if bytewise != 0 && otherDate(a.s) {
		c.seen |= sawOtherDate
	} else {
		c.seen |= sawAlike
	}
	if c.purpose == forEquality {
		return bytewise, nil
	}
	plain := a.untyped && b.untyped && (a.origin == fromRecord || b.origin == fromRecord)
	if n := len(a.s); n == len(b.s) && skipDigits(a.s, 0) == n && skipDigits(b.s, 0) == n { // both orders agree; long ids need no big.Int
		if plain {
			c.seen |= sawNumbers
		}
		return bytewise, nil
	}
	x, numberA := numberIn(a.s)
	y, numberB := numberIn(b.s)
	switch {
	case numberA && numberB && plain:
		c.seen |= sawNumbers
		return compareNumbers(x, y), nil
	case numberA && numberB:
		if compareNumbers(x, y) != bytewise {
			c.seen |= sawDigitStrings
		}
	case plain && numberA != numberB && c.purpose == forSorting:
		c.seen |= sawPlainMix
		return firstIf(numberA), nil
	case plain:
		c.seen |= sawPlainWord
	}
	return bytewise, nil
}

// compareTimes decides if at least one of two strings is a time.
func (c *comparer) compareTimes(a, b *Value, bytewise int) (order int, decided bool, err error) {
	if n := len(a.s); c.at.Kind == Null && n == len(b.s) && timeShaped(a.s) && timeShaped(b.s) &&
		(n == len("2006-01-02") || a.s[10] == b.s[10] && a.s[n-1] == 'Z' && b.s[n-1] == 'Z') {
		c.seen |= sawAlike // in one layout and one zone, the order of bytes is that of times
		return bytewise, true, nil
	}
	x, timeA := TimeOf(a.s)
	if timeA && c.at.Kind != Null {
		c.seen |= sawAlike
		return x.Compare(c.at.time()), true, nil
	}
	y, timeB := TimeOf(b.s)
	switch {
	case !timeA && !timeB:
		return 0, false, nil
	case timeA && timeB:
		if c.seen |= sawAlike; c.purpose == forEquality && bytewise != 0 && x.Equal(y) {
			c.seen |= sawSameTime
		}
		return x.Compare(y), true, nil
	case c.purpose == forRange && c.constant && timeA && mistypedTime(b.s):
		return 0, true, errNoTime(*b)
	case a.s == "" || b.s == "": // the usual way to leave a time out
		return bytewise, true, nil
	case c.refuses && (timeA && mayBeTime(b, a) || timeB && mayBeTime(a, b)):
		return 0, true, ambiguousTime
	}
	if c.seen |= sawTimeAndText; c.purpose == forSorting {
		return firstIf(timeA), true, nil
	}
	return bytewise, true, nil
}

func firstIf(first bool) int {
	if first {
		return -1
	}
	return 1
}

// numberIn returns the number that a text is, with any space around it.
func numberIn(s string) (Value, bool) {
	if s = strings.TrimSpace(s); s == "" || s[0] > '9' || strings.Trim(s, "0123456789+-.eE") != "" {
		return Value{}, false
	}
	if skipNumber(s, 0) != len(s) && (strings.Trim(s[1:], "0123456789.") != "" || strings.Count(s, ".") > 1) {
		return Value{}, false // numberOf would allocate an error for an address such as 10.0.0.1
	}
	return numberOf(s)
}

// mistypedTime reports whether a constant that TimeOf refuses is meant as a time. A year, a month and an hour, such as 2026-12, are not
// mistyped: they are prefixes of times. Nor is a constant that is too short for a date, as in key between '0' and '9'.
func mistypedTime(s string) bool {
	switch strings.ToLower(s) {
	case "now", "today", "yesterday", "tomorrow":
		return true
	}
	const hour = "0000-00-00T00"
	prefix := len(s) == len("2026") || len(s) == len("2026-12") || len(s) == len(hour)
	for i := 0; prefix && i < len(s); i++ {
		prefix = s[i] == hour[i] || hour[i] == '0' && s[i]-'0' <= 9
	}
	return !prefix && len(s) >= len("1/5/26") && s[0]-'0' <= 9
}

// otherDate reports whether a string begins with a date that TimeOf does not read, and whose bytes are not in the order of time:
// 12/24/2026, 24.12.2026 or 2026-1-5.
func otherDate(s string) bool {
	first := skipDigits(s, 0)
	if first < 0 || first == len(s) || strings.IndexByte("/.-", s[first]) < 0 {
		return false
	}
	second := skipDigits(s, first+1)
	if second < 0 || second > first+3 || second == len(s) || s[second] != s[first] {
		return false
	}
	third := skipDigits(s, second+1)
	return first <= 2 && third == second+5 || first == 4 && third > 0 && third < len("2026-01-05")
}

func (c *comparer) note() string {
	note := func(text string) string { return fmt.Sprintf("%.80s: %s", c.expr, text) }
	switch saw := func(s observations) bool { return c.seen&s == s }; {
	case c.ambiguity != "":
		return note(string(c.ambiguity) + ".")
	case saw(sawSmallEpoch):
		return note(smallEpochNote)
	case saw(sawNanoseconds):
		return note("a time was cut to microseconds. A field keeps its nanoseconds where it is selected, compared or grouped without a cast.")
	case saw(sawSameTime):
		return note(sameTimeNote)
	case c.purpose == forEquality && saw(sawAlike):
	case saw(sawJSONAndText):
		return note("an array or an object never equals a string. 'x' = any(tags) looks into an array.")
	case saw(sawJSONOrdered):
		return note("arrays and objects were ordered by their text. Name a field of them.")
	case saw(sawTimeAndText) && c.purpose == forSorting:
		return note("only some of the strings are times of ISO 8601; they come before the others. ::text orders all by their bytes.")
	case saw(sawTimeAndText):
		return note("a time and a string that is not a time of ISO 8601 were compared by their bytes. Write a time as '2026-12-24 18:00'.")
	case saw(sawPlainMix), saw(sawNumbers | sawPlainWord):
		return note("only some of the texts are numbers; those were ordered as numbers. ::text orders all by their bytes.")
	case saw(sawDigitStrings):
		return note(`strings were ordered by their bytes, so "10" comes before "9". ::numeric orders them as numbers.`)
	case saw(sawOtherDate):
		return note("dates that are not ISO 8601 were compared by their bytes, not as times.")
	}
	return ""
}
