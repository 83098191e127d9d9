package jdbc

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
)

// mysqlIntegers has the schemas by the driver's names of types. TINYINT(1) is a number, as in Confluent's source: it can hold 2.
var mysqlIntegers = map[string]*connect.Schema{
	"TINYINT": connect.Int8Schema, "UNSIGNED TINYINT": connect.Int16Schema,
	"SMALLINT": connect.Int16Schema, "UNSIGNED SMALLINT": connect.Int32Schema,
	"MEDIUMINT": connect.Int32Schema, "UNSIGNED MEDIUMINT": connect.Int32Schema,
	"INT": connect.Int32Schema, "UNSIGNED INT": connect.Int64Schema,
	"BIGINT": connect.Int64Schema, "UNSIGNED BIGINT": connect.Int64Schema, "YEAR": connect.Int16Schema,
}

type decodeFunc = func(text string) (connect.Value, error)

// resultColumn returns the schema and the decoder for a column of a MySQL type.
func (s *mysqlReader) resultColumn(t *table, name, kind string, precision, scale int) resultColumn {
	c := resultColumn{name: name, schema: connect.StringSchema, order: unordered, digits: scale,
		whyNull: "a zero date is sent as null, as zeroDateTimeBehavior says"}
	c.decode = func(text string) (connect.Value, error) {
		v, err := scalarValue(c.schema, text)
		if errors.Is(err, strconv.ErrRange) {
			err = errors.New("the value is above the largest int64; read a query or a view that casts the column to DECIMAL(20)")
		}
		return v, err
	}
	switch {
	case kind == "YEAR" && s.address.Parameter("yearIsDateType") != "false":
		date := s.withZeroDates(s.decoder.date)
		c.schema = connect.DateSchema
		c.decode = func(text string) (connect.Value, error) { return date(fmt.Sprintf("%04s-01-01", text)) }
	case mysqlIntegers[kind] != nil:
		c.schema, c.order = mysqlIntegers[kind], byNumber
	case kind == "DECIMAL":
		c.schema, c.order = s.decoder.decimalSchema(precision, scale), byNumber
	case kind == "FLOAT":
		c.schema = connect.Float32Schema
	case kind == "DOUBLE":
		c.schema = connect.Float64Schema
	case kind == "DATE":
		c.schema, c.decode = connect.DateSchema, s.withZeroDates(s.decoder.date)
	case kind == "TIME":
		c.schema, c.decode = connect.TimeSchema, mysqlTime
	case kind == "DATETIME":
		c.schema, c.order, c.decode = s.decoder.timestampSchema(), byLocalTime, s.withZeroDates(s.decoder.timestamp)
	case kind == "TIMESTAMP":
		c.schema, c.order, c.decode = s.decoder.timestampSchema(), byMoment, s.withZeroDates(s.decoder.timestamp)
	case kind == "BIT" && slices.ContainsFunc(s.declared[t], func(d mysqlColumn) bool { return d.name == name && d.oneBit }):
		c.schema = connect.Int8Schema
		c.decode = func(text string) (connect.Value, error) {
			return connect.Int8Value(int8(len(strings.Trim(text, "\x000")))), nil
		}
	case strings.HasSuffix(kind, "BLOB"), strings.HasSuffix(kind, "BINARY"), kind == "BIT", kind == "GEOMETRY", kind == "VECTOR":
		c.schema = connect.BytesSchema
		c.decode = func(text string) (connect.Value, error) { return connect.BytesValue([]byte(text)), nil }
	case strings.HasSuffix(kind, "CHAR"):
		c.order = byText
	}
	if scale > 3 && (c.schema == connect.TimeSchema || c.schema == connect.TimestampSchema) {
		// Verdict: exception: A value that is finer than the column, the type or the unit which the user has chosen is cut, with a finding.
		s.warnOnce(t, "the column has microseconds, which are lost because records have millisecond precision; set "+
			"timestamp.granularity, or cast a TIME to CHAR",
			"column", name)
	}
	return c
}

func mysqlTime(text string) (connect.Value, error) {
	if fractionDigits(text) == 0 {
		text, _, _ = strings.Cut(text, ".")
	}
	v, err := timeOfDay(text)
	if err != nil {
		err = errors.New("the value is not a time of day; read a query or a view that casts the column to CHAR")
	}
	return v, err
}

// isZeroDate reports whether the year, the month or the day of a date or a timestamp is 0, which MySQL allows.
func isZeroDate(text string) bool {
	return len(text) >= len(time.DateOnly) && (text[:5] == "0000-" || text[4:8] == "-00-" || text[7:10] == "-00")
}

// withZeroDates applies zeroDateTimeBehavior.
func (s *mysqlReader) withZeroDates(decode decodeFunc) decodeFunc {
	return func(text string) (connect.Value, error) {
		switch {
		case !isZeroDate(text):
			return decode(text)
		case s.address.ZeroDates == "converttonull":
			return connect.Value{}, nil
		case s.address.ZeroDates == "round":
			return decode(strings.ReplaceAll(strings.Replace(text, "0000-", "0001-", 1), "-00", "-01"))
		}
		return connect.Value{}, errors.New("the value is a zero date; add zeroDateTimeBehavior=CONVERT_TO_NULL to connection.url")
	}
}
