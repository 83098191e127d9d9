package jdbc

import (
	"errors"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/values/digits"
	"github.com/millrace-io/millrace/internal/values/invalidtext"
)

// Both databases round a value that has more digits than its column, without an error. The sink refuses it, except that a time or a float
// outside the key is written with a finding. The same applies to a time that is only inserted, and to a key with key.precision.mode=connect.

var (
	errTooManyDigits = errors.New("the value has more digits than the column keeps; widen the column")
	errKeyDigits     = errors.New("the value has more digits than the column keeps, so different keys could share a row; " +
		"set key.precision.mode=connect to accept that and keep the keys of existing rows, or use a new table with a wider or a text column")
)

// fitNumbers leaves the text of a long JSON number to a column that can use it. Any other column gets the float64.
func (f *field) fitNumbers(c *columnType) {
	if f.value.Type() == connect.TypeArray && c.array {
		f.value = f.fittedItems(f.value, c)
	} else {
		f.value = f.fitted(f.value, c)
	}
}

func (f *field) fittedItems(array connect.Value, c *columnType) connect.Value {
	items := slices.Clone(array.Items())
	for i, item := range items {
		if item.Type() == connect.TypeArray {
			items[i] = f.fittedItems(item, c)
		} else {
			items[i] = f.fitted(item, c)
		}
	}
	return connect.ArrayValue(items...)
}

func (f *field) fitted(v connect.Value, c *columnType) connect.Value {
	f.fine = f.fine || f.epoch || v.SubMillis() != 0
	text, long := v.ExactNumber()
	if !long {
		return v
	}
	rounds := digits.Rounds(v)
	takesText := c.family == decimalNumber || c.holdsText() && (c.length == 0 || len(text) <= c.length)
	f.fine = f.fine || rounds
	switch {
	case rounds && takesText:
		return v
	case rounds:
		f.rounded = true
	case takesText && !f.key && (!c.rounds || fractionDigits(text) <= c.scale): // a key stays that of the float64, which is the same number
		return v
	}
	return v.Rounded()
}

func (c *columnType) holdsText() bool {
	return c.json || c.declared == "json" || strings.Contains(c.declared, "text") || strings.Contains(c.declared, "char")
}

// isPlainNumber reports whether a field is a number that is written as it is. fitNumbers must have seen the field.
func (f *field) isPlainNumber() bool {
	switch f.value.Type() {
	case connect.TypeInt8, connect.TypeInt16, connect.TypeInt32, connect.TypeInt64, connect.TypeFloat32, connect.TypeFloat64:
		return !f.epoch && !f.fine && !f.rounded && logical.Of(f.schema) == logical.Plain
	}
	return false
}

// mayRoundNumbers reports whether checkRounding has anything to check for a plain number.
func (c *columnType) mayRoundNumbers() bool { return c.rounds || c.isFloat32() }

func (c *columnType) isFloat32() bool { return c.declared == "float" || c.declared == "real" }

// checkRounding refuses or reports a value that its column would round. It takes the text of a field, and returns the text to send.
func (s *sink) checkRounding(st *statement, f *field, column string, c *columnType, text string) (string, error) {
	if (f.key || strings.Contains(text, "\uFFFD")) && invalidtext.In(f.value) {
		return "", s.invalidText(st.row, f)
	}
	if c.isFloat32() && f.value.Type() != connect.TypeFloat32 && !fitsFloat32(text) {
		// Verdict: exception: A value that is finer than the column, the type or the unit which the user has chosen is cut, with a finding.
		s.reportLoss(st.row, column, "values have more digits than their column keeps, and lose them; make it a DOUBLE PRECISION")
	}
	clockLost := c.declared == "date" && strings.Contains(text, ":") && !strings.Contains(text, "00:00:00")
	if !clockLost && !f.rounded && !c.roundsText(text) {
		return text, nil
	}
	if c.droppedUnits(text) >= 1 { // that is no rounding
		return "", s.failAt(st.row, errIntervalUnit)
	}
	isTime := c.time || c.holdsTimes()
	approximate := isTime || c.family == duration || f.rounded || hasFloat(f.value) && (c.scale != 0 || c.array || !s.strict)
	inKey := f.key || c.primary && isTime
	// The database rounds what it stores, but compares a column with all digits of a value, up to the microseconds of a time.
	findable := !f.key || st.row.action == store && s.modeOf(st.row) != "update" || isTime && !clockLost && c.scale >= 6
	allowed := findable && (isTime || !s.strict)
	chosen := inKey && allowed && s.mapper.precision == "connect"
	refusal := errTooManyDigits
	fitsWhenTruncated := f.digits == fineKey && s.mapper.precision != "connect" && (!isTime || c.scale >= 3)
	if inKey && (allowed || fitsWhenTruncated) {
		refusal = errKeyDigits
	}
	switch {
	case approximate && !inKey, chosen:
	case isTime && s.onlyInserts() && (c.primary || !f.key): // times that become equal violate the primary key
	case s.strict && !f.fine && c.rejectsRecords() && (f.key || !approximate):
		return "", refusal
	default: // nearly all records of such a field may be affected, which errors.tolerance=all would lose
		return "", s.failAt(st.row, refusal)
	}
	if f.rounded {
		// Verdict: exception: A value that is finer than the column, the type or the unit which the user has chosen is cut, with a finding.
		s.reportLoss(st.row, column, "numbers have more digits than their column keeps, and lose them; make it a DECIMAL or a text")
		return text, nil
	}
	// Verdict: exception: A value that is finer than the column, the type or the unit which the user has chosen is cut, with a finding.
	s.reportLoss(st.row, column, "values have more digits than their column keeps, and lose them; widen the column")
	// Rounding could reach the next day. The keys of existing rows are rounded, though, if only PostgreSQL has checked them.
	if isTime && (f.fine && !chosen || chosen && f.key && s.strict) {
		text = truncateFractions(text, max(c.scale, 3))
	}
	return text, nil
}

// failAt returns an error that fails the task at a row.
func (s *sink) failAt(r *row, cause error) error {
	if r.mark.IsZero() {
		return errorf(fatal, "%w (table: %s)", cause, r.table)
	}
	return errorf(fatal, "%w (record: %s, table: %s, key: %s)", cause, r.mark, r.table, s.keyOf(r))
}

// invalidText fails the task for a key that is not valid UTF-8, or for a nested string whose bytes JSON has replaced.
func (s *sink) invalidText(r *row, f *field) error {
	advice := "Have the producer write UTF-8 or bytes, or remove the field with a transform"
	if f.key {
		advice = invalidtext.KeyAdvice
	}
	return errorf(fatal, "the value is not valid UTF-8. %s (record: %s, table: %s)", advice, r.mark, r.table)
}

// hasFloat reports whether a value, or an item of it, is a float.
func hasFloat(v connect.Value) bool {
	return v.Type() == connect.TypeFloat32 || v.Type() == connect.TypeFloat64 || slices.ContainsFunc(v.Items(), hasFloat)
}

// rejectsRecords reports whether a strict sink hands a value with too many digits to errors.tolerance. Millrace 0.9.0 wrote such values
// to the other columns, so errors.tolerance=all would begin to lose their records.
func (c *columnType) rejectsRecords() bool {
	return !c.array && c.scale >= 0 && c.family != duration && !c.isMoney()
}

// secondsWithFraction finds the seconds of an interval. PostgreSQL converts the fractions of its other units.
var secondsWithFraction = regexp.MustCompile(`(?i):\d+\.\d+|\.\d+ *(?:s|"|$)`)

// roundsText reports whether a value, or an item of an array literal, has more digits than the column keeps.
func (c *columnType) roundsText(text string) bool {
	switch {
	case !c.rounds:
		return false
	case c.isMoney():
		return c.roundsMoney(text)
	case c.lastUnit != "":
		return c.droppedUnits(text) > 0
	case c.family == duration:
		return strings.Contains(text, ".") && slices.ContainsFunc(secondsWithFraction.FindAllString(text, -1), c.roundsItem)
	case c.array:
		return slices.ContainsFunc(strings.Split(text, ","), c.roundsItem)
	}
	return c.roundsItem(text)
}

func (c *columnType) roundsItem(text string) bool {
	text = strings.Trim(text, `{"}`)
	if c.scale >= 0 {
		return fractionDigits(text) > c.scale
	}
	mantissa, exponent, _ := strings.Cut(strings.ToLower(strings.TrimSpace(text)), "e")
	last := strings.LastIndexAny(mantissa, "123456789")
	whole, _, _ := strings.Cut(mantissa, ".")
	shift, _ := strconv.Atoi(exponent)
	zeros := len(whole) - last // negative for a fraction
	if zeros > 0 {
		zeros--
	}
	return last >= 0 && zeros+shift < -c.scale
}

// truncateFractions leaves so many digits after each point of a time, or of an array of times.
func truncateFractions(text string, keep int) string {
	parts := strings.Split(text, ".")
	for i, part := range parts[1:] {
		rest := strings.TrimLeft(part, "0123456789")
		parts[i+1] = part[:min(keep, len(part)-len(rest))] + rest
	}
	return strings.Join(parts, ".")
}

func fitsFloat32(text string) bool {
	exact, _ := strconv.ParseFloat(text, 64)
	shown, _ := strconv.ParseFloat(strconv.FormatFloat(exact, 'e', -1, 32), 64)
	return shown == exact || float64(float32(exact)) == exact || math.IsNaN(exact)
}

// fractionDigits counts the digits after the point that a number or a time needs.
func fractionDigits(text string) int {
	exponent := 0
	if at := strings.IndexAny(text, "eE"); at >= 0 {
		exponent, _ = strconv.Atoi(text[at+1:])
	}
	_, fraction, _ := strings.Cut(text, ".")
	fraction = fraction[:len(fraction)-len(strings.TrimLeft(fraction, "0123456789"))]
	return len(strings.TrimRight(fraction, "0")) - exponent
}
