package logical

import (
	"math"
	"time"

	"github.com/millrace-io/millrace/connect"
)

// The logical types of dates and timestamps.
var (
	Date           = Named(connect.Int32Schema, "time.Date")
	Timestamp      = Named(connect.Int64Schema, "time.Timestamp")
	MicroTimestamp = Named(connect.Int64Schema, "time.MicroTimestamp")
	NanoTimestamp  = Named(connect.Int64Schema, "time.NanoTimestamp")
	IsoDate        = Named(connect.StringSchema, "time.IsoDate")
	IsoTimestamp   = Named(connect.StringSchema, "time.IsoTimestamp")
	ZonedTimestamp = Named(connect.StringSchema, "time.ZonedTimestamp")
)

// ZonedEpoch replaces a missing ZonedTimestamp. It has no fraction, whatever the column declares.
var ZonedEpoch = connect.StringValue("1970-01-01T00:00:00Z")

// Instants is the form of a date or a timestamp. Value takes a time in UTC, and returns null if it is out of range.
type Instants struct {
	Schema *connect.Schema
	Value  func(time.Time) connect.Value
}

// OutOfRange returns the result of Form.Decode for a text that has no value.
func (i Instants) OutOfRange(text []byte) (connect.Value, error) {
	return Malformed(text, "in the range of "+i.Schema.Name()+"; time.precision.mode=isostring has no limit")
}

// Date returns the form of a date.
func (m Modes) Date() Instants {
	switch m.time {
	case "isostring":
		return texts(IsoDate, "2006-01-02Z")
	case "connect":
		return Instants{connect.DateSchema, days}
	}
	return Instants{Date, days}
}

// Timestamp returns the form of a timestamp without a zone, whose seconds have so many digits after the point.
func (m Modes) Timestamp(digits int) Instants {
	switch {
	case m.time == "isostring":
		return texts(IsoTimestamp, "2006-01-02T15:04:05.999999Z")
	case m.time == "connect":
		return counts(connect.TimestampSchema, 1e3)
	case m.time == "nanoseconds":
		return counts(NanoTimestamp, 1e9)
	case m.time != "microseconds" && digits <= 3:
		return counts(Timestamp, 1e3)
	}
	return counts(MicroTimestamp, 1e6)
}

// Zoned returns the form of a timestamp with a zone, which is the same in all modes.
func Zoned(digits int) Instants {
	layout := "2006-01-02T15:04:05"
	if digits > 0 {
		layout += ".000000"[:1+min(digits, 6)]
	}
	return texts(ZonedTimestamp, layout+"Z")
}

func days(t time.Time) connect.Value { return connect.Int32Value(int32(t.Unix() / (24 * 60 * 60))) }

func counts(s *connect.Schema, perSecond int64) Instants {
	return Instants{s, func(t time.Time) connect.Value {
		if max(t.Unix(), -t.Unix()) >= math.MaxInt64/perSecond {
			return connect.Value{}
		}
		return connect.Int64Value(t.Unix()*perSecond + int64(t.Nanosecond())*perSecond/1e9)
	}}
}

func texts(s *connect.Schema, layout string) Instants {
	return Instants{s, func(t time.Time) connect.Value {
		if t.Year() > 9999 {
			return connect.StringValue("+" + t.Format(layout))
		}
		return connect.StringValue(t.Format(layout))
	}}
}

// Clocks is the form of a time since midnight.
type Clocks struct {
	Schema *connect.Schema
	Value  func(time.Duration) connect.Value
}

// ZonedTime is the form of a time with a zone, which is the same in all modes.
var ZonedTime = Clocks{Named(connect.StringSchema, "time.ZonedTime"), clockText}

// Time returns the form of a time without a zone.
func (m Modes) Time(digits int) Clocks {
	switch {
	case m.time == "isostring":
		return Clocks{Named(connect.StringSchema, "time.IsoTime"), clockText}
	case m.time == "connect":
		return Clocks{connect.TimeSchema, clockMillis}
	case m.time == "nanoseconds":
		return Clocks{Named(connect.Int64Schema, "time.NanoTime"), clockNanos}
	case m.time == "adaptive" && digits <= 3:
		return Clocks{Named(connect.Int32Schema, "time.Time"), clockMillis}
	}
	return Clocks{Named(connect.Int64Schema, "time.MicroTime"), clockMicros}
}

func clockText(d time.Duration) connect.Value {
	return connect.StringValue(time.Time{}.Add(d).Format("15:04:05.999999Z"))
}

func clockMillis(d time.Duration) connect.Value { return connect.Int32Value(int32(d.Milliseconds())) }
func clockMicros(d time.Duration) connect.Value { return connect.Int64Value(d.Microseconds()) }
func clockNanos(d time.Duration) connect.Value  { return connect.Int64Value(d.Nanoseconds()) }
