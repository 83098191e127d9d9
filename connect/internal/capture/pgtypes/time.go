package pgtypes

import (
	"math"
	"time"

	"github.com/millrace-io/millrace/connect"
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

// instants is the codec of a date or a timestamp. first and last are Debezium's values for -infinity and infinity.
// value returns null for an instant out of its range.
func instants(schema *connect.Schema, first, last connect.Value, value func(time.Time) connect.Value) codec {
	return codec{schema: schema, zero: "1970-01-01", decode: func(text []byte) (connect.Value, error) {
		switch string(text) {
		case "-infinity":
			return first, nil
		case "infinity":
			return last, nil
		}
		s := scanner{rest: text}
		if v := value(s.instant()); s.done() && !v.IsNull() {
			return v, nil
		}
		return malformed(text, "in the range of "+schema.Name()+"; time.precision.mode=isostring has no limit")
	}}
}

func instantTexts(name, layout, first, last string) codec {
	return instants(named(connect.StringSchema, name), connect.StringValue(first), connect.StringValue(last), func(t time.Time) connect.Value {
		if t.Year() > 9999 {
			return connect.StringValue("+" + t.Format(layout))
		}
		return connect.StringValue(t.Format(layout))
	})
}

func (m *Mapping) date() codec {
	schema := named(connect.Int32Schema, "time.Date")
	switch m.timeMode {
	case "isostring":
		return instantTexts("time.IsoDate", "2006-01-02Z", "-5877611-06-22Z", "+5877611-06-21Z")
	case "connect":
		schema = connect.DateSchema
	}
	return instants(schema, connect.Int32Value(-2147472691), connect.Int32Value(2146033979), func(t time.Time) connect.Value {
		return connect.Int32Value(int32(t.Unix() / secondsPerDay))
	})
}

func (m *Mapping) timestamp(modifier int32) codec {
	schema, perSecond := named(connect.Int64Schema, "time.MicroTimestamp"), int64(1e6)
	switch {
	case m.timeMode == "isostring":
		return instantTexts("time.IsoTimestamp", "2006-01-02T15:04:05.999999Z", "-292275055-05-16T23:00:00Z", "+292278994-08-16T23:00:00Z")
	case m.timeMode == "connect":
		schema, perSecond = connect.TimestampSchema, 1e3
	case m.timeMode == "nanoseconds":
		schema, perSecond = named(connect.Int64Schema, "time.NanoTimestamp"), 1e9
	case m.timeMode != "microseconds" && fractionDigits(modifier) <= 3:
		schema, perSecond = named(connect.Int64Schema, "time.Timestamp"), 1e3
	}
	var first, last int64 = math.MinInt64, math.MaxInt64
	if perSecond == 1e3 {
		first, last = -9223372036832400000, 9223372036825200000
	}
	return instants(schema, connect.Int64Value(first), connect.Int64Value(last), func(t time.Time) connect.Value {
		if max(t.Unix(), -t.Unix()) >= math.MaxInt64/perSecond {
			return connect.Value{}
		}
		return connect.Int64Value(t.Unix()*perSecond + int64(t.Nanosecond())*perSecond/1e9)
	})
}

func zonedTimestamp(modifier int32) codec {
	layout := "2006-01-02T15:04:05"
	if digits := fractionDigits(modifier); digits > 0 {
		layout += ".000000"[:1+digits]
	}
	c := instantTexts("time.ZonedTimestamp", layout+"Z", "-infinity", "infinity")
	c.zeroValue = connect.StringValue("1970-01-01T00:00:00Z")
	return c
}

// clocks is the codec of a time of day.
func clocks(schema *connect.Schema, value func(time.Duration) connect.Value) codec {
	return codec{schema: schema, zero: "00:00:00", decode: func(text []byte) (connect.Value, error) {
		if schema.Type() == connect.TypeString && (string(text) == "24:00:00" || string(text) == "24:00:00+00") {
			return connect.StringValue("24:00:00Z"), nil
		}
		s := scanner{rest: text}
		if d := s.zonedClock(); s.done() {
			return value(d), nil
		}
		return malformed(text, "a time of day")
	}}
}

func clockText(d time.Duration) connect.Value {
	return connect.StringValue(time.Time{}.Add(d).Format("15:04:05.999999Z"))
}

func clockMillis(d time.Duration) connect.Value { return connect.Int32Value(int32(d.Milliseconds())) }
func clockMicros(d time.Duration) connect.Value { return connect.Int64Value(d.Microseconds()) }
func clockNanos(d time.Duration) connect.Value  { return connect.Int64Value(d.Nanoseconds()) }

var zonedTime = clocks(named(connect.StringSchema, "time.ZonedTime"), clockText)

func (m *Mapping) time(modifier int32) codec {
	switch {
	case m.timeMode == "isostring":
		return clocks(named(connect.StringSchema, "time.IsoTime"), clockText)
	case m.timeMode == "connect":
		return clocks(connect.TimeSchema, clockMillis)
	case m.timeMode == "nanoseconds":
		return clocks(named(connect.Int64Schema, "time.NanoTime"), clockNanos)
	case m.timeMode == "adaptive" && fractionDigits(modifier) <= 3:
		return clocks(named(connect.Int32Schema, "time.Time"), clockMillis)
	}
	return clocks(named(connect.Int64Schema, "time.MicroTime"), clockMicros)
}
