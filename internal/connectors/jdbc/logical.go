package jdbc

import (
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

// columnTypes has the type of a new column for each kind of logical type. The other kinds, such as Enum and Year, are written as their
// plain values.
var columnTypes = map[logical.Kind]string{
	logical.Date: "DATE", logical.Time: "TIME", logical.Timestamp: "TIMESTAMP", logical.Duration: "INTERVAL", logical.Decimal: "DECIMAL",
	logical.JSON: "JSONB", logical.UUID: "UUID", logical.XML: "XML", logical.Bits: "VARBIT", logical.Point: "POINT",
}

// columnTypeOf returns "" for a type that is written as its plain value. Kafka's Timestamp gets a column without a zone, because Debezium
// writes local times in it with time.precision.mode=connect, and Confluent's sink creates such a column.
func columnTypeOf(t *logical.Type) string {
	if t.Zoned && !t.IsKafka() {
		return columnTypes[t.Kind] + "TZ"
	}
	return columnTypes[t.Kind]
}

// itemSchema returns the schema of the items of an array, or else the schema itself, which may be nil.
func itemSchema(s *connect.Schema) *connect.Schema {
	if s != nil && s.Type() == connect.TypeArray {
		return s.Values()
	}
	return s
}

// namedType returns the logical type that the name of a schema states, or that comes from ProtobufConverter's header (see isFromHeader).
func namedType(s *connect.Schema) *logical.Type {
	if t := logical.Of(s); s != nil && t.Name == s.Name() || isFromHeader(s) {
		return t
	}
	return logical.Plain
}

// hasUnnamedTime reports whether a field has a time that Kafka Connect knows only as an integer, such as Avro's timestamp-micros.
// Existing columns may have that integer.
func (f *field) hasUnnamedTime() bool {
	s := itemSchema(f.schema)
	return logical.Of(s).IsTemporal() && namedType(s) == logical.Plain
}

// typeNewColumn gives such a field a column of times, unless that would drop its nanoseconds.
func (e *encoder) typeNewColumn(f *field) {
	if t := logical.Of(itemSchema(f.schema)); f.hasUnnamedTime() && t.Unit >= time.Microsecond && !f.epoch && !e.plain {
		f.setLogical(t)
	}
}

func (f *field) setLogical(t *logical.Type) {
	if f.logical = columnTypeOf(t); f.schema.Type() == connect.TypeArray {
		f.logical += "[]"
	}
}

// convertLogical reads a field as Debezium's class does, by the name of its schema. The encoder writes Kafka's Decimal and Time.
func (f *field) convertLogical(zone *time.Location) error {
	t := namedType(itemSchema(f.schema))
	if columnTypeOf(t) == "" || t == logical.KafkaDecimal || t == logical.KafkaTime {
		return nil
	}
	err := f.convert(t, zone)
	if t.Carrier == logical.String && isFromHeader(f.schema) && !f.plain.IsNull() && !f.unavailable && (err != nil || !resembles(t, f.plain.Str())) {
		f.dropHeaderType()
		return nil
	}
	return err
}

// convert puts a field of a logical type, or an array of one, into text form.
func (f *field) convert(t *logical.Type, zone *time.Location) (err error) {
	f.setLogical(t)
	f.plain = f.value
	if f.value.IsNull() || f.unavailable {
		return nil
	}
	s := itemSchema(f.schema)
	f.fine = f.fine || f.hasUnnamedTime() || f.value.SubMillis() != 0
	if s == f.schema {
		f.lacksSRID = t.Kind == logical.Point && hasSRID(f.value)
		f.value, err = textForm(t, s, f.value, zone)
		return err
	}
	items := slices.Clone(f.value.Items())
	for i := 0; i < len(items) && err == nil; i++ {
		if !items[i].IsNull() {
			f.fine = f.fine || items[i].SubMillis() != 0
			items[i], err = textForm(t, s, items[i], zone)
		}
	}
	f.value = connect.ArrayValue(items...)
	return err
}

// textForm returns a value as the string that PostgreSQL reads.
func textForm(t *logical.Type, s *connect.Schema, v connect.Value, zone *time.Location) (connect.Value, error) {
	if t.Carrier == logical.String {
		return fromText(t, v, zone)
	}
	switch t.Kind {
	case logical.Date:
		return fromDays(v), nil
	case logical.Time, logical.Duration: // MySQL's TIME may be negative, or more than a day
		return connect.StringValue(string(t.AppendISO(nil, t.Time(v.Int())))), nil
	case logical.Timestamp:
		return fromCount(t, s, v, zone), nil
	case logical.Decimal:
		return fromDecimal(connect.Datum{Schema: s, Value: v})
	case logical.Bits:
		return fromBits(s, v), nil
	}
	x, _ := v.Field("x")
	y, _ := v.Field("y")
	return connect.StringValue("(" + x.String() + "," + y.String() + ")"), nil
}

const withNanoseconds = "-01-02 15:04:05.999999999Z07:00:00"

// fromDays takes the days outside PostgreSQL's range as infinite. Debezium has no single number for infinity.
func fromDays(v connect.Value) connect.Value {
	const first, last = -2440588, 2145042905
	t := logical.DebeziumDate.Time(v.Int())
	if v.Int() > last {
		t = endOfTime
	} else if v.Int() < first {
		t = startOfTime
	}
	return connect.StringValue(formatTime(t, "-01-02"))
}

// fromCount reads a timestamp that counts units since 1970. A local time, which is counted as if it were UTC, stays as it is, and gets the
// offset of the zone. Only Debezium has numbers for infinity.
func fromCount(t *logical.Type, s *connect.Schema, v connect.Value, zone *time.Location) connect.Value {
	switch n, named := v.Int(), namedType(s) == t; {
	case named && n >= endOfTime.UnixMilli():
		return connect.StringValue("infinity")
	case named && n <= startOfTime.UnixMilli():
		return connect.StringValue("-infinity")
	}
	at := t.Time(v.Int()).Add(v.SubMillis())
	if t.Zoned && !t.IsKafka() {
		return connect.StringValue(formatTime(at.In(zone), withNanoseconds))
	}
	_, offset := time.Date(at.Year(), at.Month(), at.Day(), at.Hour(), at.Minute(), at.Second(), 0, zone).Zone()
	at = at.Add(-time.Duration(offset) * time.Second).In(time.FixedZone("", offset))
	return connect.StringValue(formatTime(at, withNanoseconds))
}

// withEra rewrites the year of ISO 8601 for PostgreSQL. It has a sign outside 0 to 9999, and 0 is 1 BC.
// Debezium has years outside PostgreSQL's range for infinity.
func withEra(iso string) string {
	const first, last = -4713, 5874897
	text := strings.Replace(strings.TrimPrefix(iso, "+"), "T", " ", 1)
	_, rest, _ := strings.Cut(strings.TrimPrefix(text, "-"), "-")
	switch year, err := strconv.Atoi(strings.TrimSuffix(text, "-"+rest)); {
	case err != nil || rest == "":
	case year > last:
		return "infinity"
	case year < first:
		return "-infinity"
	case year < 1:
		return fmt.Sprintf("%04d-%s BC", 1-year, rest)
	}
	return text
}

// fromText rewrites ISO 8601, without the Z that Debezium appends to local dates and times. The database reads the other strings.
func fromText(t *logical.Type, v connect.Value, zone *time.Location) (connect.Value, error) {
	switch {
	case t.Kind == logical.Timestamp && t.Zoned:
		at, err := parseTime(withEra(v.Str()), time.UTC)
		if err != nil {
			return v, errors.New("the value is not a time in ISO 8601. If MaskField has masked it, set the replacement of that transform " +
				"to a time, such as 1970-01-01T00:00:00Z")
		}
		return connect.StringValue(formatTime(at.In(zone), withNanoseconds)), nil
	case t.IsTemporal() && !t.Zoned:
		return connect.StringValue(withEra(strings.TrimSuffix(v.Str(), "Z"))), nil
	}
	return v, nil
}

// fromBits reads little-endian bytes. A column without a length has the largest int32 for it.
func fromBits(s *connect.Schema, v connect.Value) connect.Value {
	b := slices.Clone(v.Bytes())
	slices.Reverse(b)
	digits := new(big.Int).SetBytes(b).Text(2)
	if length, _ := strconv.Atoi(s.Param("length")); len(digits) < length && length <= 1<<16 {
		digits = strings.Repeat("0", length-len(digits)) + digits
	}
	return connect.StringValue(digits)
}

func fromDecimal(d connect.Datum) (connect.Value, error) {
	const minScale, maxScale = -131072, 16383 // as in PostgreSQL
	unscaled, scale, ok := d.Decimal()
	if !ok || scale < minScale || scale > maxScale {
		return d.Value, errors.New("the value is not a decimal with a scale that a database has")
	}
	return connect.StringValue(connect.DecimalText(unscaled, scale)), nil
}
