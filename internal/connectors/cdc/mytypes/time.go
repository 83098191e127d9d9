package mytypes

import (
	"bytes"
	"errors"
	"slices"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/logical"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

const epoch = "1970-01-01 00:00:00"

// numbersOf reads the numbers between the separators of a date or a time, which may end early. A fraction gives microseconds.
func numbersOf(text []byte, separators string) (n [7]int, ok bool) {
	at, digits := 0, 0
	for _, c := range text {
		switch {
		case c-'0' <= 9 && digits < 6:
			n[at] = n[at]*10 + int(c-'0')
			digits++
		case digits > 0 && at < len(separators) && c == separators[at]:
			at, digits = at+1, 0
		default:
			return n, false
		}
	}
	if at == len(separators) {
		for range 6 - digits {
			n[at] *= 10
		}
	}
	return n, at >= 2 && digits > 0
}

const dateSeparators = "-- ::."

// instants is the codec of DATE, DATETIME and TIMESTAMP. A date with a zero in place of its year, month or day gives null.
func (m *Mapping) instants(form logical.Instants) codec {
	return newCodec(form.Schema, epoch, func(text []byte) (connect.Value, error) {
		n, ok := numbersOf(text, dateSeparators)
		year, month, day := n[0], n[1], n[2]
		switch {
		case !ok:
			return logical.Malformed("a date")
		case year == 0 || month == 0 || day == 0:
			return connect.Value{}, nil
		case m.adjustsYears && year < 70:
			year += 2000
		case m.adjustsYears && year < 100:
			year += 1900
		}
		t := time.Date(year, time.Month(month), day, n[3], n[4], n[5], n[6]*1000, time.UTC)
		if day > 28 && t.Day() != day {
			return connect.Value{}, errNoSuchDay
		}
		v := form.Value(t)
		switch {
		case v.IsNull():
			return form.OutOfRange(text)
		case year != n[0]:
			return v, errAdjustedYear
		}
		return v, nil
	})
}

// Verdict: stops: The record names the column in a header, and sinks stop at it.
const errAdjustedYear = envelope.Caution("a year from 1 to 99 is captured as one from 1970 to 2069; enable.time.adjuster=false keeps it")

// errNoSuchDay is for dates that sql_mode=ALLOW_INVALID_DATES lets in.
// Verdict: stops: The record names the column in a header, and sinks stop at it.
const errNoSuchDay = envelope.Caution("a date that the calendar lacks, such as February 30, is captured as a zero date")

// Verdict: stops: The record names the column in a header, and sinks stop at it.
const errZeroKey = envelope.Caution("a zero date in a key is captured as the column's default or 1970-01-01, so different rows " +
	"may share a key; message.key.columns chooses other columns")

// IsZeroDate reports whether a value of the column has a zero in place of its year, month or day.
func (a Attribute) IsZeroDate(text []byte) bool {
	n, ok := numbersOf(text, dateSeparators)
	return a.temporal() && ok && slices.Contains(n[:3], 0)
}

// warningOfZeroDates returns a decoder that counts a zero date as a lost value.
func warningOfZeroDates(decode func([]byte) (connect.Value, error), inKey bool) func([]byte) (connect.Value, error) {
	return func(text []byte) (connect.Value, error) {
		v, err := decode(text)
		if inKey && v.IsNull() && (err == nil || errors.Is(err, errNoSuchDay)) {
			return v, errZeroKey
		}
		if v.IsNull() && err == nil {
			return v, envelope.ErrZeroDate
		}
		return v, err
	}
}

// durations is the codec of TIME, which has up to 838 hours and a sign. Only the forms of 64 bits go beyond a time of day.
func durations(form logical.Clocks) codec {
	return newCodec(form.Schema, "00:00:00", func(text []byte) (connect.Value, error) {
		digits, negative := bytes.CutPrefix(text, []byte("-"))
		n, ok := numbersOf(digits, "::.")
		if !ok {
			return logical.Malformed("a time")
		}
		d := time.Duration(n[0]*3600+n[1]*60+n[2])*time.Second + time.Duration(n[3])*time.Microsecond
		if negative {
			d = -d
		}
		if form.Schema.Type() != connect.TypeInt64 && (d < 0 || d >= 24*time.Hour) {
			return logical.Malformed("a time of day; time.precision.mode=adaptive_time_microseconds keeps it")
		}
		return form.Value(d), nil
	})
}
