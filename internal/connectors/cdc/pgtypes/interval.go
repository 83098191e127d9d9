package pgtypes

import (
	"errors"
	"fmt"
	"math"
	"strconv"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/logical"
	types "github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// secondsPerMonth is a twelfth of 365.25 days.
const secondsPerMonth = 30.4375 * secondsPerDay

type interval struct{ years, months, days, seconds, micros int64 }

// interval reads 1 year 2 mons -3 days +04:05:06.7, where each part is optional.
func (s *scanner) interval() (v interval) {
	for ; s.more(); s.skip(" ") {
		switch sign, n := s.sign(), s.number(); {
		case s.skip(" year"):
			v.years = sign * n
		case s.skip(" mon"):
			v.months = sign * n
		case s.skip(" day"):
			v.days = sign * n
		default:
			seconds, micros := s.clock(n)
			v.seconds, v.micros = sign*seconds, sign*micros
		}
		s.skip("s")
	}
	return v
}

func (m *Mapping) interval() codec {
	if m.intervalMode == "string" {
		return codec{schema: logical.Schema(types.Interval), decode: decodeIntervalText}
	}
	return codec{schema: logical.Schema(types.MicroDuration), decode: func(text []byte) (connect.Value, error) {
		v, err := decodeIntervalMicros(text)
		if m.intervalChosen && errors.Is(err, errMonths) {
			err = nil
		}
		return v, err
	}}
}

// Verdict: stops: The record names the column in a header, and sinks stop at it.
const errMonths = envelope.Caution("the months of an interval are captured as 30.4375 days each; interval.handling.mode=string keeps them")

func decodeIntervalMicros(text []byte) (connect.Value, error) {
	s := scanner{rest: text}
	v := s.interval()
	seconds := (v.years*12+v.months)*secondsPerMonth + v.days*secondsPerDay + v.seconds
	if !s.done() || max(seconds, -seconds) >= math.MaxInt64/1_000_000 {
		return logical.Malformed("an interval that fits 64 bits of microseconds; interval.handling.mode=string keeps it")
	}
	micros := connect.Int64Value(seconds*1e6 + v.micros)
	if v.years != 0 || v.months != 0 {
		return micros, errMonths
	}
	return micros, nil
}

func decodeIntervalText(text []byte) (connect.Value, error) {
	if string(text) == "infinity" || string(text) == "-infinity" {
		return decodeString(text)
	}
	s := scanner{rest: text}
	v := s.interval()
	if !s.done() {
		return logical.Malformed("an interval")
	}
	seconds := strconv.FormatFloat(float64(v.seconds%60*1e6+v.micros)/1e6, 'f', -1, 64)
	return connect.StringValue(fmt.Sprintf("P%dY%dM%dDT%dH%dM%sS", v.years, v.months, v.days, v.seconds/3600, v.seconds/60%60, seconds)), nil
}
