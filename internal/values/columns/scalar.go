package columns

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

// MaxDigits is the highest precision of a decimal that readers of Parquet accept.
const MaxDigits = 38

// The names of schemas for microseconds since 1970 without a zone, and for an instant as text in ISO 8601.
var LocalMicros, InstantText = logical.MicroTimestamp.Name, logical.ZonedTimestamp.Name

// scalar is the type of one column.
type scalar struct {
	column columnType
	append func(dst []byte, v connect.Value) ([]byte, error) // the length and the value of a cell
	spark  sparkType
}

// scalarOf reports false for a schema whose parts have columns of their own.
func (typing Typing) scalarOf(s *connect.Schema) (scalar, bool) {
	if typing == ForIceberg {
		if column, has := icebergScalar(s); has {
			return column, true
		}
	}
	if t := logical.Of(s); typing != ByName || t.Name == s.Name() {
		if column, has := logicalScalar(t, s); has {
			return column, true
		}
	}
	switch s.Type() {
	case connect.TypeBoolean:
		return scalar{columnType{physical: format.Boolean}, appendBool, "boolean"}, true
	case connect.TypeInt8:
		return scalar{integer(8), appendInt32, "byte"}, true
	case connect.TypeInt16:
		return scalar{integer(16), appendInt32, "short"}, true
	case connect.TypeInt32:
		return scalar{integer(32), appendInt32, "integer"}, true
	case connect.TypeInt64:
		return scalar{integer(64), appendInt64, "long"}, true
	case connect.TypeFloat32:
		return scalar{columnType{physical: format.Float}, appendFloat32, "float"}, true
	case connect.TypeFloat64:
		return scalar{columnType{physical: format.Double}, appendFloat64, "double"}, true
	case connect.TypeString:
		return text(connect.Value.Str), true
	case connect.TypeBytes:
		return scalar{columnType{physical: format.ByteArray}, appendBytes, "binary"}, true
	case connect.TypeStruct:
		if len(s.Fields()) == 0 { // Parquet has no empty groups
			return text(connect.Value.Text), true
		}
	}
	return scalar{}, false
}

var timeUnits = map[time.Duration]format.TimeUnit{time.Millisecond: inMillis, time.Microsecond: inMicros, time.Nanosecond: inNanos}

// logicalScalar reports false for a type whose column is that of its plain values.
func logicalScalar(t *logical.Type, s *connect.Schema) (scalar, bool) {
	switch {
	case t == logical.KafkaDecimal:
		return decimal(s), true
	case t.Kind == logical.Decimal:
		return text(func(v connect.Value) string { return decimalText(connect.Datum{Schema: s, Value: v}) }), true
	case t == logical.ZonedTimestamp:
		return scalar{instant(inMicros), appendInstant, "timestamp"}, true
	case t.Unit == 0:
	case t.Kind == logical.Date:
		return scalar{columnType{physical: format.Int32, logical: &format.DateType{}}, appendInt32, "date"}, true
	case t.Kind == logical.Time && t.Carrier == logical.Int32:
		return scalar{timeOfDay(timeUnits[t.Unit]), appendInt32, asInteger}, true
	case t.Kind == logical.Time:
		return scalar{timeOfDay(timeUnits[t.Unit]), appendInt64, asLong}, true
	case t.Kind == logical.Timestamp:
		return timestamp(t), true
	}
	return scalar{}, false
}

func timestamp(t *logical.Type) scalar {
	s := scalar{localTimestamp(timeUnits[t.Unit]), appendMillis, "timestamp_ntz"}
	if t.Zoned {
		s.column, s.spark = instant(timeUnits[t.Unit]), "timestamp"
	}
	switch t.Unit {
	case time.Microsecond:
		s.append = appendMicros
	case time.Nanosecond:
		s.append, s.spark = appendInt64, asLong
	}
	return s
}

func appendBool(dst []byte, v connect.Value) ([]byte, error) {
	if v.Bool() {
		return append(dst, 1, 1), nil
	}
	return append(dst, 1, 0), nil
}

func appendInt32(dst []byte, v connect.Value) ([]byte, error) {
	return binary.LittleEndian.AppendUint32(append(dst, 4), uint32(v.Int())), nil
}

func appendInt64(dst []byte, v connect.Value) ([]byte, error) {
	return binary.LittleEndian.AppendUint64(append(dst, 8), uint64(v.Int())), nil
}

func appendFloat32(dst []byte, v connect.Value) ([]byte, error) {
	return binary.LittleEndian.AppendUint32(append(dst, 4), math.Float32bits(float32(v.Float()))), nil
}

func appendFloat64(dst []byte, v connect.Value) ([]byte, error) {
	return binary.LittleEndian.AppendUint64(append(dst, 8), math.Float64bits(v.Float())), nil
}

func appendBytes(dst []byte, v connect.Value) ([]byte, error) {
	return append(binary.AppendUvarint(dst, uint64(len(v.Bytes()))), v.Bytes()...), nil
}

// ErrNotUTF8 is the error of a string for which readers would refuse the whole file.
var ErrNotUTF8 = errors.New("the string is not valid UTF-8, which Parquet requires")

func text(of func(connect.Value) string) scalar {
	column := columnType{physical: format.ByteArray, logical: &format.StringType{}}
	return scalar{column, func(dst []byte, v connect.Value) ([]byte, error) {
		s := of(v)
		if !utf8.ValidString(s) {
			return dst, ErrNotUTF8
		}
		return append(binary.AppendUvarint(dst, uint64(len(s))), s...), nil
	}, "string"}
}

// infinite and its negative are the infinite timestamps of DuckDB.
const infinite = math.MaxInt64

func appendMicros(dst []byte, v connect.Value) ([]byte, error) {
	if sign := logical.MicroTimestamp.Infinite(v.Int()); sign != 0 {
		v = connect.Int64Value(int64(sign) * infinite)
	}
	return appendInt64(dst, v)
}

// farthestMillis is the earliest time that DuckDB holds, 290309 BC, without its sign. Spark and DuckDB convert milliseconds to
// microseconds, and Spark fails if that overflows.
const farthestMillis = 9_223_372_022_400_000

// appendMillis stores an infinite timestamp as the farthest finite one.
func appendMillis(dst []byte, v connect.Value) ([]byte, error) {
	if sign := logical.DebeziumTimestamp.Infinite(v.Int()); sign != 0 {
		v = connect.Int64Value(int64(sign) * farthestMillis)
	}
	return appendInt64(dst, v)
}

func appendInstant(dst []byte, v connect.Value) ([]byte, error) {
	micros, ok := microsOf(v.Str())
	if !ok {
		return dst, fmt.Errorf("%.60q is no time that a Parquet timestamp holds", v.Str())
	}
	return appendInt64(dst, connect.Int64Value(micros))
}

// microsOf reads an instant in ISO 8601, whose year may have a sign and more than four digits.
func microsOf(s string) (int64, bool) {
	switch s {
	case "infinity":
		return infinite, true
	case "-infinity":
		return -infinite, true
	}
	const maxYears = 290_000
	at, ok := logical.ZonedTimestamp.Parse(s)
	return at.UnixMicro(), ok && -maxYears < at.Year() && at.Year() < maxYears
}

// decimalText returns all digits of a decimal. A struct that has only the name of one stays JSON.
func decimalText(d connect.Datum) string {
	if unscaled, scale, ok := d.Decimal(); ok {
		return connect.DecimalText(unscaled, scale)
	}
	return d.Text()
}

// Precision returns the number of digits in the column of a decimal, and false if readers have no such decimals.
func Precision(s *connect.Schema) (precision int, fits bool) {
	const unknown = 64 // what AvroConverter declares for a schema without a precision
	precision, _ = strconv.Atoi(s.Param("connect.decimal.precision"))
	if precision <= 0 || precision == unknown {
		precision = MaxDigits
	}
	precision = max(precision, s.Scale())
	return precision, precision <= MaxDigits && s.Scale() >= 0
}

// decimal returns a column of decimals, or of exact text if readers have no such decimals.
func decimal(s *connect.Schema) scalar {
	scale := s.Scale()
	precision, fits := Precision(s)
	if !fits {
		return text(func(v connect.Value) string { return connect.DecimalText(v.Unscaled(), scale) })
	}
	limit := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(precision)), nil)
	size := limit.BitLen()/8 + 1
	column := columnType{format.FixedLenByteArray, &format.DecimalType{Scale: int32(scale), Precision: int32(precision)}, size}
	return scalar{column, func(dst []byte, v connect.Value) ([]byte, error) {
		digits, sign := v.Bytes(), byte(0)
		if len(digits) >= size && v.Unscaled().CmpAbs(limit) >= 0 {
			return dst, fmt.Errorf("the number has more than %d digits", precision)
		}
		if len(digits) > 0 && digits[0] >= 0x80 {
			sign = 0xff
		}
		dst = append(dst, byte(size))
		for range size - len(digits) {
			dst = append(dst, sign)
		}
		return append(dst, digits[max(0, len(digits)-size):]...), nil
	}, sparkType(fmt.Sprintf("decimal(%d,%d)", precision, scale))}
}
