package columns

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace-io/millrace/connect"
)

// MaxDigits is the highest precision of a decimal that readers of Parquet accept.
const MaxDigits = 38

// The names of schemas for microseconds since 1970 without a zone, and for an instant as text in ISO 8601.
const (
	LocalMicros = debeziumTime + "MicroTimestamp"
	InstantText = debeziumTime + "ZonedTimestamp"

	debeziumTime = "io.debezium.time."
)

// scalar is the type of one column.
type scalar struct {
	column columnType
	append func(dst []byte, v connect.Value) ([]byte, error) // the length and the value of a cell
	spark  sparkType
}

// scalarOf reports false for a schema whose parts have columns of their own.
func scalarOf(s *connect.Schema) (scalar, bool) {
	switch s.Type() {
	case connect.TypeBoolean:
		return scalar{columnType{physical: format.Boolean}, appendBool, "boolean"}, true
	case connect.TypeInt8:
		return scalar{integer(8), appendInt32, "byte"}, true
	case connect.TypeInt16:
		return scalar{integer(16), appendInt32, "short"}, true
	case connect.TypeInt32:
		return int32Scalar(s.Name()), true
	case connect.TypeInt64:
		return int64Scalar(s.Name()), true
	case connect.TypeFloat32:
		return scalar{columnType{physical: format.Float}, appendFloat32, "float"}, true
	case connect.TypeFloat64:
		return scalar{columnType{physical: format.Double}, appendFloat64, "double"}, true
	case connect.TypeString:
		if s.Name() == InstantText {
			return scalar{instant(inMicros), appendInstant, "timestamp"}, true
		}
		return text(connect.Value.Str), true
	case connect.TypeBytes:
		if s.IsDecimal() {
			return decimal(s), true
		}
		return scalar{columnType{physical: format.ByteArray}, appendBytes, "binary"}, true
	case connect.TypeStruct:
		if s.Name() == "io.debezium.data.VariableScaleDecimal" {
			return text(variableDecimal), true
		}
		if len(s.Fields()) == 0 { // Parquet has no empty groups
			return text(connect.Value.Text), true
		}
	}
	return scalar{}, false
}

func int32Scalar(name string) scalar {
	switch name {
	case connect.DateSchema.Name(), debeziumTime + "Date":
		return scalar{columnType{physical: format.Int32, logical: &format.DateType{}}, appendInt32, "date"}
	case connect.TimeSchema.Name(), debeziumTime + "Time":
		return scalar{timeOfDay(inMillis), appendInt32, asInteger}
	}
	return scalar{integer(32), appendInt32, "integer"}
}

func int64Scalar(name string) scalar {
	switch name {
	case connect.TimestampSchema.Name():
		return scalar{instant(inMillis), appendMillis, "timestamp"}
	case debeziumTime + "Timestamp":
		return scalar{localTimestamp(inMillis), appendMillis, "timestamp_ntz"}
	case LocalMicros:
		return scalar{localTimestamp(inMicros), appendMicros, "timestamp_ntz"}
	case debeziumTime + "NanoTimestamp":
		return scalar{localTimestamp(inNanos), appendInt64, asLong}
	case debeziumTime + "MicroTime":
		return scalar{timeOfDay(inMicros), appendInt64, asLong}
	case debeziumTime + "NanoTime":
		return scalar{timeOfDay(inNanos), appendInt64, asLong}
	}
	return scalar{integer(64), appendInt64, "long"}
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

// text replaces invalid UTF-8, for which readers refuse the whole file.
func text(of func(connect.Value) string) scalar {
	column := columnType{physical: format.ByteArray, logical: &format.StringType{}}
	return scalar{column, func(dst []byte, v connect.Value) ([]byte, error) {
		s := of(v)
		if !utf8.ValidString(s) {
			s = strings.ToValidUTF8(s, "\uFFFD")
		}
		return append(binary.AppendUvarint(dst, uint64(len(s))), s...), nil
	}, "string"}
}

// infinite and its negative are the infinite timestamps of DuckDB. Debezium's numbers for them vary, but lie beyond maxFinite.
const infinite, maxFinite = math.MaxInt64, 9_223_372_036_000_000_000

func appendMicros(dst []byte, v connect.Value) ([]byte, error) {
	if n := v.Int(); n > maxFinite || n < -maxFinite {
		v = connect.Int64Value(n / maxFinite * infinite)
	}
	return appendInt64(dst, v)
}

// farthestMillis is the earliest time that DuckDB holds, 290309 BC, without its sign. Spark and DuckDB convert milliseconds to
// microseconds, and Spark fails if that overflows.
const farthestMillis = 9_223_372_022_400_000

// appendMillis stores an infinite timestamp as the farthest finite one.
func appendMillis(dst []byte, v connect.Value) ([]byte, error) {
	if n := v.Int(); n > maxFinite || n < -maxFinite {
		v = connect.Int64Value(n / maxFinite * farthestMillis)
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
	if at, err := time.Parse(time.RFC3339Nano, s); err == nil {
		return at.UnixMicro(), true
	}
	switch s {
	case "infinity":
		return infinite, true
	case "-infinity":
		return -infinite, true
	case "":
		return 0, false
	}
	digits, rest, _ := strings.Cut(s[1:], "-")
	year, noYear := strconv.Atoi(s[:1] + digits)
	const cycle, maxYears = 400, 290_000 // the calendar repeats after a cycle
	near := 2000 + year%cycle
	at, noTime := time.Parse(time.RFC3339Nano, strconv.Itoa(near)+"-"+rest)
	return at.UTC().AddDate(year-near, 0, 0).UnixMicro(), noYear == nil && noTime == nil && -maxYears < year && year < maxYears
}

func variableDecimal(v connect.Value) string {
	scale, _ := v.Field("scale")
	digits, _ := v.Field("value")
	return connect.DecimalText(digits.Unscaled(), int(scale.Int()))
}

// decimal returns a column of decimals, or of exact text if readers have no such decimals.
func decimal(s *connect.Schema) scalar {
	const unknown = 64 // what AvroConverter declares for a schema without a precision
	scale := s.Scale()
	precision, _ := strconv.Atoi(s.Param("connect.decimal.precision"))
	if precision <= 0 || precision == unknown {
		precision = MaxDigits
	}
	if precision = max(precision, scale); precision > MaxDigits || scale < 0 {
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
