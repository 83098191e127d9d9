package rows

import (
	"errors"
	"math"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

// temporalKinds has the logical type that counts as each of Iceberg's types does.
var temporalKinds = map[schema.Kind]*logical.Type{
	schema.Date: logical.KafkaDate, schema.Time: logical.MicroTime,
	schema.Timestamp: logical.MicroTimestamp, schema.Timestamptz: logical.AvroTimestampMicros,
	schema.TimestampNs: logical.NanoTimestamp, schema.TimestamptzNs: logical.AvroTimestampNanos,
}

var (
	errNoUnit    = errors.New("cannot hold a number, whose unit is unknown; convert it with the transform TimestampConverter")
	errTimeText  = errors.New("takes only text in ISO 8601, such as 2026-06-15T10:00:00Z")
	errTimeOfDay = errors.New("cannot hold a time of day")
	errTimeRange = errors.New("cannot hold a time that far from 1970, nor a time of day beyond 23:59:59.999999")
)

func toTime(m *Mapper, c *column, d connect.Datum) (connect.Value, error) {
	n, err := m.count(c, d)
	switch {
	case err != nil:
		return connect.Value{}, err
	case c.unit.Kind == logical.Date:
		return connect.Int32Value(int32(n)), nil
	case c.unit.Kind == logical.Time && (n < 0 || n >= logical.Day.Microseconds()):
		return connect.Value{}, errTimeRange
	}
	return connect.Int64Value(n), nil
}

// count returns a date or a time in the unit of its column. A timestamp without a zone counts as one in UTC.
func (m *Mapper) count(c *column, d connect.Datum) (int64, error) {
	to, from := c.unit, logical.Of(d.Schema)
	if sign := infinityOf(from, d); sign != 0 && to.Kind != logical.Time {
		return infinity(to, sign), nil
	}
	at, is := d.Time()
	switch {
	case is && (from.Kind == logical.Time) == (to.Kind == logical.Time) && !(from.Kind == logical.Time && from.Zoned):
	case !is && d.Type() == connect.TypeString:
		if at, is = parseTime(to.Kind, d.Str()); !is {
			return 0, errTimeText
		}
	case !is && isNumber(d.Value):
		return 0, errNoUnit
	default:
		return 0, errOtherType
	}
	n, lost, fits := to.Count(at)
	if !fits {
		return 0, errTimeRange
	}
	if lost != 0 && to.Kind == logical.Date && from.Kind == logical.Timestamp { // the source has changed the type of its field
		return 0, errTimeOfDay
	}
	if lost != 0 {
		m.cut(c)
	}
	return n, nil
}

// infinityOf returns -1 or 1 for PostgreSQL's infinite dates and timestamps as CDC writes them, and otherwise 0.
func infinityOf(t *logical.Type, d connect.Datum) int {
	if t.Unit != 0 {
		return t.Infinite(d.Int())
	}
	switch d.Str() {
	case "infinity":
		return 1
	case "-infinity":
		return -1
	}
	return 0
}

// infinity returns the count that the S3 sink's Parquet files have for it too.
func infinity(t *logical.Type, sign int) int64 {
	if t.Kind != logical.Date {
		return int64(sign) * math.MaxInt64
	}
	negative, positive := t.Infinities()
	if sign < 0 {
		return negative
	}
	return positive
}

func parseTime(kind logical.Kind, text string) (time.Time, bool) {
	if kind == logical.Time {
		return logical.IsoTime.Parse(text)
	}
	text = strings.Replace(text, " ", "T", 1)
	for _, form := range [...]*logical.Type{logical.ZonedTimestamp, logical.IsoTimestamp, logical.IsoDate} {
		if at, is := form.Parse(text); is {
			return at, true
		}
	}
	return time.Time{}, false
}
