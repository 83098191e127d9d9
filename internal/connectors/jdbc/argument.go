package jdbc

import (
	"encoding/hex"
	"math"
	"math/big"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

// encoder turns the sink's values into PostgreSQL's text form, which columns of any type take.
type encoder struct {
	zone, dateZone *time.Location
	julian         bool
	debezium       bool   // Debezium's logical types apply
	plain          bool   // logical.type.handling.mode=plain
	binaryStrings  string // binary.string.encoding
	epochUnits     int64  // per second, of the fields of timestamp.fields.list
}

// columnType is what the sink needs to know about a column.
type columnType struct {
	array  bool
	json   bool       // of an array: its elements
	time   bool       // a date or a timestamp
	family typeFamily // of an array: that of its elements

	declared string // the type, as the catalog names it
	rounds   bool   // the column, or each item of it, keeps only scale digits of a number's or a second's fraction
	scale    int
	point    string // the decimal point of a MONEY
	lastUnit string // of an INTERVAL that has no seconds
	length   int    // of a VARCHAR
	anyCase  bool   // its collation takes a and A as equal

	notNull, hasDefault, primary bool
	identity                     bool   // GENERATED ALWAYS AS IDENTITY: only an INSERT can set it
	generated                    bool   // the database computes it from other columns
	managed                      bool   // it has managedComment
	spelling, declaration        string // in MySQL: its name in the case of the catalog, and its whole type
}

// sqlType is the type of a new column for a field; "" for a null without a schema, which has no type.
func sqlType(f field) string {
	if f.logical != "" {
		return f.logical
	}
	kind := f.value.Type()
	if s := f.schema; s != nil {
		kind = s.Type()
		if t := logical.Of(s); t.IsKafka() {
			return columnTypeOf(t)
		}
	}
	if f.epoch && (kind == connect.TypeInt64 || kind == connect.TypeString) {
		return "TIMESTAMP"
	}
	switch kind {
	case connect.TypeInt8, connect.TypeInt16:
		return "SMALLINT"
	case connect.TypeInt32:
		return "INT"
	case connect.TypeInt64:
		return "BIGINT"
	case connect.TypeFloat32:
		return "REAL"
	case connect.TypeFloat64:
		return "DOUBLE PRECISION"
	case connect.TypeBoolean:
		return "BOOLEAN"
	case connect.TypeString:
		return "TEXT"
	case connect.TypeBytes:
		return "BYTEA"
	case connect.TypeArray:
		if hasScalarItems(f.schema) {
			return sqlType(field{schema: f.schema.Values()}) + "[]"
		}
		return "JSONB"
	case connect.TypeMap, connect.TypeStruct:
		return "JSONB"
	}
	return ""
}

func hasScalarItems(array *connect.Schema) bool {
	return array != nil && array.Values().Type() < connect.TypeArray
}

// argument returns the text of a field for a column, and "" for null.
func (e *encoder) argument(f *field, column *columnType) string {
	switch {
	case f.value.IsNull():
		return ""
	case f.value.Type() == connect.TypeArray && (column.array || !column.json && hasScalarItems(f.schema)):
		return e.array(f.schema, f.value, column.json)
	case f.epoch && column.time && sqlType(field{schema: f.schema, value: f.value}) != "TIMESTAMP":
		if t, ok := e.epochTime(f.schema, f.value); ok {
			return e.timestamp(t)
		}
	}
	return e.text(f.schema, f.value)
}

func (e *encoder) text(s *connect.Schema, v connect.Value) string {
	if s != nil && v.Type() != connect.TypeString { // convert leaves the schema
		switch t := logical.Of(s); t {
		case logical.KafkaDecimal:
			return connect.DecimalText(v.Unscaled(), s.Scale())
		case logical.KafkaDate:
			return e.date(v.Int())
		case logical.KafkaTime:
			if v.Int() == secondsPerDay*1000 {
				return "24:00:00"
			}
			at := t.Time(v.Int()).Add(v.SubMillis())
			return at.Format("15:04:05" + fractionLayout(at))
		case logical.KafkaTimestamp:
			return e.timestamp(t.Time(v.Int()).Add(v.SubMillis()))
		}
	}
	switch v.Type() {
	case connect.TypeString:
		return v.Str()
	case connect.TypeBytes:
		return `\x` + hex.EncodeToString(v.Bytes())
	case connect.TypeArray, connect.TypeMap, connect.TypeStruct:
		return string(e.appendJSON(nil, s, v))
	}
	if text, long := v.ExactNumber(); long {
		return text
	}
	return v.String()
}

var arrayEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// array writes an array literal. Arrays in it are further dimensions, unless the elements are JSON.
func (e *encoder) array(s *connect.Schema, v connect.Value, ofJSON bool) string {
	if s != nil {
		s = s.Values()
	}
	items := make([]string, len(v.Items()))
	for i, item := range v.Items() {
		switch {
		case item.IsNull():
			items[i] = "NULL"
		case item.Type() == connect.TypeArray && !ofJSON:
			items[i] = e.array(s, item, false)
		case ofJSON && s == nil:
			items[i] = `"` + arrayEscapes.Replace(string(item.AppendJSON(nil))) + `"`
		default:
			items[i] = `"` + arrayEscapes.Replace(e.text(s, item)) + `"`
		}
	}
	return "{" + strings.Join(items, ",") + "}"
}

func (e *encoder) date(days int64) string {
	t := time.Unix(days*secondsPerDay, 0)
	switch days {
	case lastDay:
		t = endOfTime
	case firstDay:
		t = startOfTime
	}
	return formatTime(e.inCalendar(t.In(e.dateZone)), "-01-02")
}

func (e *encoder) timestamp(t time.Time) string { return formatTimestamp(e.inCalendar(t.In(e.zone))) }

func (e *encoder) inCalendar(t time.Time) time.Time {
	if e.julian {
		return toJulian(t)
	}
	return t
}

// epochTime reads a number of microseconds or nanoseconds since 1970, which may be a string. The ends of int64 are infinite, as in the source.
// A unit that the schema states takes precedence over timestamp.precision.mode.
func (e *encoder) epochTime(s *connect.Schema, v connect.Value) (time.Time, bool) {
	n, ok := big.NewInt(v.Int()), v.Type() == connect.TypeInt64
	switch {
	case ok && v.Int() == math.MaxInt64:
		return endOfTime, true
	case ok && v.Int() == math.MinInt64:
		return startOfTime, true
	case ok && logical.Of(s).Kind == logical.Timestamp:
		return logical.Of(s).Time(v.Int()), true
	case v.Type() == connect.TypeString && len(v.Str()) <= 24: // PostgreSQL's range, in nanoseconds
		n, ok = n.SetString(v.Str(), 10)
	}
	if !ok {
		return time.Time{}, false
	}
	seconds, rest := n.DivMod(n, big.NewInt(e.epochUnits), new(big.Int))
	return time.Unix(seconds.Int64(), rest.Int64()*(1e9/e.epochUnits)), true
}
