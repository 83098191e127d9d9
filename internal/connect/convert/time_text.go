package convert

import (
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

// The texts of dates, times and timestamps, in headers and in the results of Cast.
const (
	dateText      = "2006-01-02"
	timeText      = "15:04:05.000Z"
	timestampText = dateText + "T" + timeText
)

// AppendTime appends a Date, a Time or a Timestamp of Kafka, and reports false for any other value.
//
// Kafka chooses the format by the value, and so prints everything before 1970-01-02 as a time of day. Here the schema chooses. A later
// timestamp at midnight remains a date, as in Kafka, because that text is exact and may be in keys.
func AppendTime(dst []byte, d connect.Datum) ([]byte, bool) {
	t := logical.Of(d.Schema)
	if !t.IsKafka() {
		return dst, false
	}
	at, ok := d.Time()
	if !ok {
		return dst, false
	}
	dayMs := logical.Day.Milliseconds()
	switch ms := at.UnixMilli(); {
	case t.Kind == logical.Time && (d.SubMillis() != 0 || ms < 0 || ms >= dayMs):
		return append(t.AppendISO(dst, at), 'Z'), true
	case t.Kind == logical.Time:
		return at.AppendFormat(dst, timeText), true
	case d.SubMillis() != 0:
		return t.AppendISO(dst, at), true
	case t.Kind == logical.Date, ms >= dayMs && ms%dayMs == 0:
		return at.AppendFormat(dst, dateText), true
	}
	return at.AppendFormat(dst, timestampText), true
}

// temporal reads a text of AppendTime.
func temporal(word string) (connect.Datum, bool) {
	switch len(word) {
	case len(dateText):
		if t, err := time.Parse(dateText, word); err == nil {
			days, _, _ := logical.KafkaDate.Count(t)
			return connect.Datum{Schema: connect.DateSchema, Value: connect.Int32Value(int32(days))}, true
		}
	case len(timeText):
		if t, err := time.Parse(timeText, word); err == nil {
			return connect.Datum{Schema: connect.TimeSchema, Value: connect.Int32Value(int32(t.AddDate(1970, 0, 0).UnixMilli()))}, true
		}
	case len(timestampText):
		if t, err := time.Parse(timestampText, word); err == nil {
			return connect.Datum{Schema: connect.TimestampSchema, Value: connect.Int64Value(t.UnixMilli())}, true
		}
	}
	return connect.Datum{}, false
}
