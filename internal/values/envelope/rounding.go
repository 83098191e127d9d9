package envelope

import (
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

// ExactFields returns the names of the fields whose values are neither lost nor rounded, or nil if no value is lost or rounded. row must be
// the last result of Row.
func (w *Writer) ExactFields(cells []Cell, row Row) []string {
	inexact := func(f field) bool { return slices.Contains(w.lost, f.Name) || f.rounds(cells[f.at].Text, row[f.at]) }
	if !slices.ContainsFunc(w.value.fields, inexact) {
		return nil
	}
	names := []string{}
	for i, f := range w.value.fields {
		if !inexact(f) {
			names = append(names, w.value.schema.Fields()[i].Name)
		}
	}
	return names
}

var (
	belowMillisecond = regexp.MustCompile(`\.\d{3}0*[1-9]`)
	calendarUnits    = regexp.MustCompile(`year|mon|day|P[^T]*[YMD]`)
	exactNumberType  = regexp.MustCompile(`(?i)^_?(numeric|decimal|money)`)
)

// rounds reports whether decimal.handling.mode, time.precision.mode or interval.handling.mode has changed a value.
func (c *Column) rounds(text []byte, v connect.Value) bool {
	s := c.Schema
	if s.Type() == connect.TypeArray {
		s = s.Values()
	}
	switch t := logical.Of(s); {
	case v.IsNull():
		return false
	case t == logical.KafkaTime, t == logical.KafkaTimestamp:
		return belowMillisecond.Match(text)
	case t == logical.MicroDuration:
		return calendarUnits.Match(text)
	case s.Type() == connect.TypeFloat64 && exactNumberType.MatchString(c.TypeName):
		return slices.ContainsFunc(strings.Split(strings.Trim(string(text), "{}"), ","), roundsAsFloat)
	}
	return false
}

func roundsAsFloat(decimal string) bool {
	float, err := strconv.ParseFloat(decimal, 64)
	if errors.Is(err, strconv.ErrSyntax) || !strings.ContainsAny(decimal, "0123456789") { // such as NULL, NaN or Infinity
		return false
	}
	return !logical.FloatReproduces([]byte(decimal), float, 64)
}
