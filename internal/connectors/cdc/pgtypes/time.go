package pgtypes

import (
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/logical"
	types "github.com/millrace-io/millrace/internal/schema/logical"
)

const secondsPerDay = 24 * 60 * 60

// clock reads :MM:SS.ffffff after the hours, and returns the seconds of all three and the microseconds.
func (s *scanner) clock(hours int64) (seconds, micros int64) {
	seconds = hours*3600 + s.after(":")*60 + s.after(":")
	if s.skip(".") {
		length := len(s.rest)
		micros = s.number()
		digits := length - len(s.rest)
		s.failed = s.failed || digits > 6
		for range 6 - digits {
			micros *= 10
		}
	}
	return seconds, micros
}

// zonedClock reads HH:MM:SS.ffffff and an optional offset +HH:MM:SS, and returns the time since midnight in UTC.
func (s *scanner) zonedClock() time.Duration {
	seconds, micros := s.clock(s.number())
	if s.more() && s.rest[0] != ' ' {
		sign := s.sign()
		seconds -= sign * s.number() * 3600
		for unit := int64(60); unit > 0 && s.skip(":"); unit /= 60 {
			seconds -= sign * s.number() * unit
		}
	}
	return time.Duration(seconds*1e6+micros) * time.Microsecond
}

// instant reads a date, an optional time and an optional BC.
func (s *scanner) instant() time.Time {
	year, month, day := s.number(), s.after("-"), s.after("-")
	var clock time.Duration
	if string(s.rest) != " BC" && s.skip(" ") {
		clock = s.zonedClock()
	}
	if s.skip(" BC") {
		year = 1 - year
	}
	return time.Date(int(year), time.Month(month), int(day), 0, 0, 0, 0, time.UTC).Add(clock)
}

// infiniteTexts has Debezium's strings for -infinity and infinity.
var infiniteTexts = map[*types.Type][2]string{
	types.IsoDate:        {"-5877611-06-22Z", "+5877611-06-21Z"},
	types.IsoTimestamp:   {"-292275055-05-16T23:00:00Z", "+292278994-08-16T23:00:00Z"},
	types.ZonedTimestamp: {"-infinity", "infinity"},
}

// infinities returns Debezium's values for -infinity and infinity.
func infinities(t *types.Type) (negative, positive connect.Value) {
	if texts, found := infiniteTexts[t]; found {
		return connect.StringValue(texts[0]), connect.StringValue(texts[1])
	}
	first, last := t.Infinities()
	return logical.Count(t, first), logical.Count(t, last)
}

// instants is the codec of a date or a timestamp.
func instants(form logical.Instants) codec {
	negative, positive := infinities(types.Of(form.Schema))
	return codec{schema: form.Schema, zero: "1970-01-01", decode: func(text []byte) (connect.Value, error) {
		switch string(text) {
		case "-infinity":
			return negative, nil
		case "infinity":
			return positive, nil
		}
		s := scanner{rest: text}
		if v := form.Value(s.instant()); s.done() && !v.IsNull() {
			return v, nil
		}
		return form.OutOfRange(text)
	}}
}

func zonedTimestamp(modifier int32) codec {
	c := instants(logical.Zoned(fractionDigits(modifier)))
	c.zeroValue = logical.ZonedEpoch
	return c
}

// clocks is the codec of a time of day.
func clocks(form logical.Clocks) codec {
	return codec{schema: form.Schema, zero: "00:00:00", decode: func(text []byte) (connect.Value, error) {
		if form.Schema.Type() == connect.TypeString && (string(text) == "24:00:00" || string(text) == "24:00:00+00") {
			return connect.StringValue("24:00:00Z"), nil
		}
		s := scanner{rest: text}
		if d := s.zonedClock(); s.done() {
			return form.Value(d), nil
		}
		return logical.Malformed("a time of day")
	}}
}
