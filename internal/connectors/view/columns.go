package view

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/sql/plan"
)

// Column is a declared column of a view. Its type stays the same if the schemas of the query's topics change.
type Column struct {
	Name string `json:"name"`
	Type string `json:"type"`
}

// columnType converts the values of a column in two steps, text and value. In between, a value is a canonical string. That string takes little
// memory, and is the same whether the value comes from the query's result or from the view's topic.
type columnType struct {
	name   string // the same for all spellings
	schema *connect.Schema
	// text reports false for a value that the type cannot hold exactly. The value is not null.
	text  func(plan.Value) (string, bool)
	value func(text string) connect.Value
	// noKey is set for a type in which equal values may have different texts.
	noKey bool
}

const (
	typeNames    = "boolean, integer, bigint, numeric(PRECISION,SCALE), double precision, text, date, timestamp, timestamptz, jsonb and bytea"
	maxPrecision = 200
)

var (
	numericName = regexp.MustCompile(`^(?:numeric|decimal) ?\( ?(\d{1,4}) ?(?:, ?(\d{1,4}) ?)?\)$`)
	typeAliases = map[string]string{"bool": "boolean", "int": "integer", "int4": "integer", "int8": "bigint", "float8": "double precision",
		"float": "double precision", "double": "double precision", "json": "jsonb", "varchar": "text"}

	plainTypes = map[string]columnType{
		"boolean": {schema: connect.BoolSchema,
			text:  func(v plan.Value) (string, bool) { return v.String(), v.Kind == plan.Bool },
			value: func(text string) connect.Value { return connect.BoolValue(text == "true") }},
		"integer":          {schema: connect.Int32Schema, text: integerText(32), value: int32Value},
		"bigint":           {schema: connect.Int64Schema, text: integerText(64), value: int64Value},
		"double precision": {schema: connect.Float64Schema, text: doubleText, value: doubleValue, noKey: true},
		"text": {schema: connect.StringSchema, value: connect.StringValue, text: func(v plan.Value) (string, bool) {
			text := v.String()
			return text, utf8.ValidString(text)
		}},
		"date": {schema: connect.DateSchema, text: countText(logical.KafkaDate), value: int32Value},
		"timestamp": {schema: logicalSchema(connect.Int64Schema, logical.MicroTimestamp),
			text: countText(logical.MicroTimestamp), value: int64Value},
		"timestamptz": {schema: logicalSchema(connect.StringSchema, logical.ZonedTimestamp), text: instantText, value: connect.StringValue},
		"jsonb": {schema: logicalSchema(connect.StringSchema, logical.DebeziumJSON), value: connect.StringValue, noKey: true,
			text: func(v plan.Value) (string, bool) {
				text := v.String()
				return text, v.Kind == plan.JSON && utf8.ValidString(text)
			}},
		"bytea": {schema: connect.BytesSchema, text: bytesText, value: func(text string) connect.Value { return connect.BytesValue([]byte(text)) }},
	}
)

func logicalSchema(carrier *connect.Schema, t *logical.Type) *connect.Schema {
	return carrier.Named(t.Name).WithVersion(1)
}

func typeOf(name string) (columnType, error) {
	name = strings.ToLower(strings.Join(strings.Fields(name), " "))
	if alias, is := typeAliases[name]; is {
		name = alias
	}
	if t, is := plainTypes[name]; is {
		t.name = name
		return t, nil
	}
	sizes := numericName.FindStringSubmatch(name)
	if sizes == nil {
		return columnType{}, fmt.Errorf("there is no type %q; the types are %s", name, typeNames)
	}
	precision, _ := strconv.Atoi(sizes[1])
	scale, _ := strconv.Atoi(sizes[2]) // 0 if it is left out
	if precision < 1 || precision > maxPrecision || scale > precision {
		return columnType{}, fmt.Errorf("in %s, the precision must be from 1 to %d, and the scale at most the precision", name, maxPrecision)
	}
	return columnType{
		name:   fmt.Sprintf("numeric(%d,%d)", precision, scale),
		schema: connect.Decimal(scale).WithParam("connect.decimal.precision", strconv.Itoa(precision)),
		text: func(v plan.Value) (string, bool) {
			digits, exact := unscaled(v, scale)
			if !exact && v.Kind == plan.Float {
				digits, exact = roundedFloat(v.Float64(), scale)
			}
			return digits, exact && len(strings.TrimPrefix(digits, "-")) <= precision
		},
		value: func(text string) connect.Value {
			n, _ := new(big.Int).SetString(text, 10)
			return connect.DecimalValue(n)
		},
	}, nil
}

// decimalText returns a finite number without an exponent.
func decimalText(v plan.Value) (text string, is bool) {
	if v.Kind != plan.Float {
		return v.String(), v.Kind.Numeric()
	}
	f, _ := strconv.ParseFloat(v.String(), 64)
	return strconv.FormatFloat(f, 'f', -1, 64), !math.IsNaN(f) && !math.IsInf(f, 0)
}

// unscaled returns the digits of a number times 10 to the power of scale, and whether that is an integer.
func unscaled(v plan.Value, scale int) (digits string, exact bool) {
	text, is := decimalText(v)
	text, negative := strings.CutPrefix(text, "-")
	whole, fraction, _ := strings.Cut(text, ".")
	if fraction = strings.TrimRight(fraction, "0"); !is || len(fraction) > scale {
		return "", false
	}
	switch digits = strings.TrimLeft(whole+fraction+strings.Repeat("0", scale-len(fraction)), "0"); {
	case digits == "":
		return "0", true
	case negative:
		return "-" + digits, true
	}
	return digits, true
}

// roundedFloat is unscaled for a float whose further digits are only the error of its arithmetic, as in 0.1 + 0.2.
func roundedFloat(f float64, scale int) (digits string, isClose bool) {
	const tolerance = 1e-12
	text := strconv.FormatFloat(f, 'f', scale, 64)
	rounded, _ := strconv.ParseFloat(text, 64)
	n, isFinite := new(big.Int).SetString(strings.Replace(text, ".", "", 1), 10)
	return n.String(), isFinite && math.Abs(rounded-f) <= tolerance*math.Abs(f)
}

func integerText(bits int) func(plan.Value) (string, bool) {
	return func(v plan.Value) (string, bool) {
		digits, exact := "", true
		if v.Kind == plan.Int {
			digits = v.String()
		} else {
			digits, exact = unscaled(v, 0)
		}
		_, err := strconv.ParseInt(digits, 10, bits)
		return digits, exact && err == nil
	}
}

func int32Value(text string) connect.Value { return connect.Int32Value(int32(int64Value(text).Int())) }

func int64Value(text string) connect.Value {
	n, _ := strconv.ParseInt(text, 10, 64)
	return connect.Int64Value(n)
}

// doubleText takes an exact number if the nearest double prints with its digits.
func doubleText(v plan.Value) (string, bool) {
	text, is := decimalText(v)
	f, err := strconv.ParseFloat(text, 64)
	if f == 0 {
		f = 0 // not -0
	}
	if strings.Contains(text, ".") {
		text = strings.TrimSuffix(strings.TrimRight(text, "0"), ".")
	}
	printed := strconv.FormatFloat(f, 'f', -1, 64)
	return printed, is && err == nil && (text == printed || text == "-0")
}

func doubleValue(text string) connect.Value {
	f, _ := strconv.ParseFloat(text, 64)
	return connect.Float64Value(f)
}

const localLayout = "2006-01-02T15:04:05.999999999"

// timeOf reads a time, or the text of ISO 8601 that a record has for one. It returns the layout that fits, or "".
func timeOf(v plan.Value) (at time.Time, layout string) {
	if v.Kind != plan.Time && v.Kind != plan.Date && v.Kind != plan.Text {
		return at, ""
	}
	text := v.String()
	for _, layout := range []string{time.RFC3339Nano, localLayout, time.DateOnly} {
		if at, err := time.Parse(layout, text); err == nil && at.UTC().Year() >= 1 && at.UTC().Year() <= 9999 {
			return at.UTC(), layout
		}
	}
	return at, ""
}

func countText(t *logical.Type) func(plan.Value) (string, bool) {
	return func(v plan.Value) (string, bool) {
		at, layout := timeOf(v)
		n, lost, fits := t.Count(at)
		return strconv.FormatInt(n, 10), layout != "" && fits && lost == 0
	}
}

func instantText(v plan.Value) (string, bool) {
	at, layout := timeOf(v)
	return at.Format("2006-01-02T15:04:05.000000Z"), layout != "" && at.Nanosecond()%1000 == 0
}

func bytesText(v plan.Value) (string, bool) {
	digits, is := strings.CutPrefix(v.String(), `\x`)
	raw, err := hex.DecodeString(digits)
	return string(raw), is && err == nil
}

// layout is the declared columns of the keys or of the values.
type layout struct {
	columns []Column
	types   []columnType
	schema  *connect.Schema
	isKey   bool
}

// newLayout makes the columns of a value optional, so that one can be added or dropped under the registry's compatibility rules.
func newLayout(columns []Column, key []string, isKey bool) (*layout, error) {
	l, name := &layout{columns: columns, isKey: isKey}, "io.millrace.view.Value"
	if isKey {
		name = "io.millrace.view.Key"
	}
	var fields []connect.Field
	for _, c := range columns {
		t, err := typeOf(c.Type)
		if err != nil {
			return nil, fmt.Errorf("the column %s: %w", c.Name, err)
		}
		field := connect.Field{Name: c.Name, Schema: t.schema}
		if !slices.Contains(key, c.Name) {
			field.Schema = t.schema.Optional()
		} else if t.noKey {
			return nil, fmt.Errorf("the column %s cannot be part of the key, because its type is %s", c.Name, c.Type)
		}
		l.types, fields = append(l.types, t), append(fields, field)
	}
	l.schema = connect.StructOf(name, fields...)
	return l, nil
}

// pack appends the columns, which are at these indexes of a row. Each is 0 for null, or its length plus 1 and its canonical text.
func (l *layout) pack(dst []byte, row []plan.Value, indexes []int) ([]byte, error) {
	for i, c := range l.columns {
		v := row[indexes[i]]
		if v.IsJSONNull() && l.types[i].name != "jsonb" {
			v = plan.Value{}
		}
		if v.Kind == plan.Null && l.isKey {
			return dst, fmt.Errorf("the key column %s is null in a row; filter such rows out, or replace the null with coalesce", c.Name)
		}
		if v.Kind == plan.Null {
			dst = append(dst, 0)
			continue
		}
		text, exact := l.types[i].text(v)
		if !exact {
			return dst, fmt.Errorf("the type %s of the column %s cannot hold the %s %.40q exactly; cast or round it in the query, "+
				"or declare another type", c.Type, c.Name, v.Kind, v.String())
		}
		dst = append(binary.AppendUvarint(dst, uint64(len(text))+1), text...)
	}
	return dst, nil
}

// datum returns the struct of a result of pack.
func (l *layout) datum(packed string) connect.Datum {
	values := make([]connect.Value, len(l.types))
	for i, t := range l.types {
		size, n := binary.Uvarint([]byte(packed[:min(len(packed), binary.MaxVarintLen64)]))
		if packed = packed[n:]; size > 0 {
			values[i], packed = t.value(packed[:size-1]), packed[size-1:]
		}
	}
	return connect.Struct(l.schema, values...)
}
