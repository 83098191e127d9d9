package logical

import (
	"time"

	"github.com/millrace-io/millrace/connect"
	types "github.com/millrace-io/millrace/internal/schema/logical"
)

// The logical types of dates and timestamps.
var (
	Date           = Schema(types.DebeziumDate)
	Timestamp      = Schema(types.DebeziumTimestamp)
	MicroTimestamp = Schema(types.MicroTimestamp)
	NanoTimestamp  = Schema(types.NanoTimestamp)
	IsoDate        = Schema(types.IsoDate)
	IsoTimestamp   = Schema(types.IsoTimestamp)
	ZonedTimestamp = Schema(types.ZonedTimestamp)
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
	return Malformed("in the range of " + i.Schema.Name() + "; time.precision.mode=isostring has no limit")
}

// Date returns the form of a date.
func (m Modes) Date() Instants {
	switch m.time {
	case "isostring":
		return texts(IsoDate, "2006-01-02Z")
	case "connect":
		return counts(connect.DateSchema)
	}
	return counts(Date)
}

// Timestamp returns the form of a timestamp without a zone, whose seconds have so many digits after the point.
func (m Modes) Timestamp(digits int) Instants {
	switch {
	case m.time == "isostring":
		return texts(IsoTimestamp, "2006-01-02T15:04:05.999999Z")
	case m.time == "connect":
		return counts(connect.TimestampSchema)
	case m.time == "nanoseconds":
		return counts(NanoTimestamp)
	case m.time != "microseconds" && digits <= 3:
		return counts(Timestamp)
	}
	return counts(MicroTimestamp)
}

// Zoned returns the form of a timestamp with a zone, which is the same in all modes.
func Zoned(digits int) Instants {
	layout := "2006-01-02T15:04:05"
	if digits > 0 {
		layout += ".000000"[:1+min(digits, 6)]
	}
	return texts(ZonedTimestamp, layout+"Z")
}

// counts is the form of a type that stores a time as a number of units. A time whose number would be mistaken for an infinity is out of range.
func counts(s *connect.Schema) Instants {
	t := types.Of(s)
	return Instants{s, func(at time.Time) connect.Value {
		n, _, ok := t.Count(at)
		if !ok || t.Infinite(n) != 0 {
			return connect.Value{}
		}
		return Count(t, n)
	}}
}

// Count returns an integer in the carrier of a type.
func Count(t *types.Type, n int64) connect.Value {
	if t.Carrier == types.Int32 {
		return connect.Int32Value(int32(n))
	}
	return connect.Int64Value(n)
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
var ZonedTime = Clocks{Schema(types.ZonedTime), clockText}

// Time returns the form of a time without a zone.
func (m Modes) Time(digits int) Clocks {
	switch {
	case m.time == "isostring":
		return Clocks{Schema(types.IsoTime), clockText}
	case m.time == "connect":
		return clockCounts(connect.TimeSchema)
	case m.time == "nanoseconds":
		return clockCounts(Schema(types.NanoTime))
	case m.time == "adaptive" && digits <= 3:
		return clockCounts(Schema(types.DebeziumTime))
	}
	return clockCounts(Schema(types.MicroTime))
}

func clockText(d time.Duration) connect.Value {
	return connect.StringValue(time.Time{}.Add(d).Format("15:04:05.999999Z"))
}

func clockCounts(s *connect.Schema) Clocks {
	t := types.Of(s)
	return Clocks{s, func(d time.Duration) connect.Value { return Count(t, int64(d/t.Unit)) }}
}
