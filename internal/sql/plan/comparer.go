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

// comparer compares the values of one expression in a statement, which have one type.
//
// Dynamic values, and strings of plain JSON that a statement uses as times, are compared as what they look like.
// Two strings that are times are compared as times, and two plain texts that are numbers are ordered as numbers. The comparer records
// where it fell back to the order of bytes, and reports that in a note.
type comparer struct {
	expr     string
	purpose  purpose
	typ      Type
	elements *comparer // of an array
	account  *work.Account
	// constant is set if the second operand is a string in the statement. If that string is a time in whole microseconds, at has it.
	constant bool
	at       Value

	seen      observations
	ambiguity ambiguity
	refuses   bool // an ambiguity is an error
	lostTypes *LostTypes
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

// comparer returns the comparer of an expression whose values have a type.
func (r *resolver) comparer(e *syntax.Expr, p purpose, t Type) *comparer {
	c := &comparer{expr: r.textOf(e), purpose: p, typ: t, account: r.Account, refuses: r.isStrict, lostTypes: r.lostTypes}
	r.charge(e, 0)
	r.noteSample(e, p, t)
	if p != forEquality && (t.ID == TypeString || t.content == someTimes) {
		r.Bindings.note(e, func(b *Binding) { b.OrdersBytes = true })
	}
	switch {
	case t.content.isTime() && p != forEquality:
		c.typ = Type{}
	case t.ID == TypeArray && t.elementType().ID == TypeArray: // a schema may nest arrays without end
		c.typ = Type{}
	case t.ID == TypeArray:
		c.elements = r.comparer(e, p, t.elementType())
	case p == forEquality:
	case t.ID == TypeEnum:
		r.ambiguous(e, ambiguousOrder)
	case t.ID == TypeTimeTZ:
		r.ambiguous(e, ambiguousTimeOffset)
	case t.ID == TypeBits:
		r.ambiguous(e, ambiguousBits)
	}
	r.watchers = append(r.watchers, c)
	return c
}

// against tells the comparer its second operand, so that a constant is read only once.
func (c *comparer) against(b node) *comparer {
	c.constant = b.uses == 0 && b.constant.Kind == Text
	if at, isTime := TimeOf(b.constant.s); isTime && c.constant && c.typ.ID == TypeDynamic && !b.constant.hasNanoseconds() {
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
	if order, ok := compareSmall(a, b); ok {
		return order, nil
	}
	switch id := c.typ.ID; {
	case id == TypeJSONB:
		return compareJSONB(*a, *b), nil
	case a.Kind.Numeric() && b.Kind.Numeric():
		return compareNumbers(*a, *b), nil
	case id == TypeDynamic, id == TypeRecord, id == TypeMap:
		return c.compareDynamic(a, b)
	case id == TypeArray:
		return c.typ.compareArrays(c.elements, *a, *b)
	case a.Kind != Text || b.Kind != Text:
		return Compare(*a, *b)
	case id == TypeChar:
		return strings.Compare(strings.TrimRight(a.s, " "), strings.TrimRight(b.s, " ")), nil
	case id == TypeCitext:
		return strings.Compare(strings.ToLower(a.s), strings.ToLower(b.s)), nil
	case id == TypeCollated:
		return c.compareCollated(a.s, b.s)
	case id == TypeString && a.s != b.s:
		if d := c.ambiguityOfStrings(a.s, b.s); d != "" && c.ambiguous(d) != nil {
			return 0, d
		}
	}
	return strings.Compare(a.s, b.s), nil
}

// check returns an error if no comparison can take two values that are not null. Only dynamic values can be such.
func (c *comparer) check(a, b Value) error {
	if c.typ.ID == TypeJSONB {
		return nil
	}
	_, err := Compare(a, b)
	return err
}

func (c *comparer) compareDynamic(a, b *Value) (int, error) {
	if a.Kind == Text && b.Kind == Text {
		return c.compareTexts(a, b)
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

// compareStructures compares an array or an object in a strict plan.
func compareStructures(p purpose, a, b *Value) (int, error) {
	if a.Kind != JSON {
		a, b = b, a
	}
	switch {
	case p != forEquality:
		return 0, ambiguousStructureOrder
	case b.Kind == Text && (!structured(b.s) || a.s[0] == '[' && b.s[0] == '{'):
		return 0, ambiguousArray
	}
	return Compare(*a, *b)
}

func structured(s string) bool { return s != "" && (s[0] == '{' || s[0] == '[') }

func (c *comparer) compareTexts(a, b *Value) (int, error) {
	bytewise := strings.Compare(a.s, b.s)
	if timeShaped(a.s) || timeShaped(b.s) {
		if order, decided, err := c.compareTimes(a, b, bytewise); decided {
			return order, err
		}
	}
	if bytewise != 0 {
		if d := cmp.Or(c.ambiguityOfStrings(a.s, b.s), c.ambiguityOfDurations(a.s, b.s, bytewise)); d != "" {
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
	case c.refuses && (timeA && mayBeTime(b.s, c.constant) || timeB && mayBeTime(a.s, false)):
		return 0, true, ambiguousTime
	}
	if c.seen |= sawTimeAndText; c.purpose == forSorting {
		return firstIf(timeA), true, nil
	}
	return bytewise, true, nil
}

// mayBeTime reports whether PostgreSQL may read a string as a time, although TimeOf does not.
func mayBeTime(s string, isConstant bool) bool {
	if !isConstant {
		return otherDate(strings.TrimPrefix(s, "-")) || skipDigits(s, 0) > len("2026") && strings.Count(s, "-") == 2
	}
	return mistypedTime(s) || s[0]-'0' > 9 && strings.ContainsAny(s, "0123456789")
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
		return note("different strings that are the same time of ISO 8601 count as one value. ::text keeps them apart.")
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
		return note(digitStringsNote)
	case saw(sawOtherDate):
		return note(otherDatesNote)
	}
	return ""
}
