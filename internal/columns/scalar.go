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

	"github.com/parquet-go/parquet-go"

	"github.com/millrace-io/millrace/connect"
)

// DigitsMost is the highest precision of a decimal that readers of Parquet accept.
const DigitsMost = 38

// The names of schemas for microseconds since 1970 without a zone, and for an instant as text in ISO 8601.
const (
	LocalMicros = debeziumTime + "MicroTimestamp"
	InstantText = debeziumTime + "ZonedTimestamp"

	debeziumTime = "io.debezium.time."
)

// scalar is the type of one column.
type scalar struct {
	column parquet.Node
	append func(dst []byte, v connect.Value) ([]byte, error) // the length and the value of a cell
	spark  sparkType
}

// scalarOf reports false for a schema whose parts have columns of their own.
func scalarOf(s *connect.Schema) (scalar, bool) {
	switch s.Type() {
	case connect.TypeBoolean:
		return scalar{parquet.Leaf(parquet.BooleanType), appendBool, "boolean"}, true
	case connect.TypeInt8:
		return scalar{parquet.Int(8), appendInt32, "byte"}, true
	case connect.TypeInt16:
		return scalar{parquet.Int(16), appendInt32, "short"}, true
	case connect.TypeInt32:
		return int32Scalar(s.Name()), true
	case connect.TypeInt64:
		return int64Scalar(s.Name()), true
	case connect.TypeFloat32:
		return scalar{parquet.Leaf(parquet.FloatType), appendFloat32, "float"}, true
	case connect.TypeFloat64:
		return scalar{parquet.Leaf(parquet.DoubleType), appendFloat64, "double"}, true
	case connect.TypeString:
		if s.Name() == InstantText {
			return scalar{parquet.Timestamp(parquet.Microsecond), appendInstant, "timestamp"}, true
		}
		return text(connect.Value.Str), true
	case connect.TypeBytes:
		if s.IsDecimal() {
			return decimal(s), true
		}
		return scalar{parquet.Encoded(parquet.Leaf(parquet.ByteArrayType), &parquet.Plain), appendBytes, "binary"}, true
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
		return scalar{parquet.Date(), appendInt32, "date"}
	case connect.TimeSchema.Name(), debeziumTime + "Time":
		return scalar{parquet.TimeAdjusted(parquet.Millisecond, false), appendInt32, asInteger}
	}
	return scalar{parquet.Int(32), appendInt32, "integer"}
}

func int64Scalar(name string) scalar {
	switch name {
	case connect.TimestampSchema.Name():
		return scalar{parquet.Timestamp(parquet.Millisecond), appendMillis, "timestamp"}
	case debeziumTime + "Timestamp":
		return scalar{parquet.TimestampAdjusted(parquet.Millisecond, false), appendMillis, "timestamp_ntz"}
	case LocalMicros:
		return scalar{parquet.TimestampAdjusted(parquet.Microsecond, false), appendMicros, "timestamp_ntz"}
	case debeziumTime + "NanoTimestamp":
		return scalar{parquet.TimestampAdjusted(parquet.Nanosecond, false), appendInt64, asLong}
	case debeziumTime + "MicroTime":
		return scalar{parquet.TimeAdjusted(parquet.Microsecond, false), appendInt64, asLong}
	case debeziumTime + "NanoTime":
		return scalar{parquet.TimeAdjusted(parquet.Nanosecond, false), appendInt64, asLong}
	}
	return scalar{parquet.Int(64), appendInt64, "long"}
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

// text replaces invalid UTF-8, for which readers refuse the whole file. The column has no dictionary, because the library's
// takes three times the memory of a row group of distinct values.
func text(of func(connect.Value) string) scalar {
	return scalar{parquet.Encoded(parquet.String(), &parquet.Plain), func(dst []byte, v connect.Value) ([]byte, error) {
		s := of(v)
		if !utf8.ValidString(s) {
			s = strings.ToValidUTF8(s, "\uFFFD")
		}
		return append(binary.AppendUvarint(dst, uint64(len(s))), s...), nil
	}, "string"}
}

// infinite and its negative are the infinite timestamps of DuckDB. Debezium's numbers for them vary, but lie beyond finiteMost.
const infinite, finiteMost = math.MaxInt64, 9_223_372_036_000_000_000

func appendMicros(dst []byte, v connect.Value) ([]byte, error) {
	if n := v.Int(); n > finiteMost || n < -finiteMost {
		v = connect.Int64Value(n / finiteMost * infinite)
	}
	return appendInt64(dst, v)
}

// farthestMillis is the earliest time that DuckDB holds, 290309 BC, without its sign. Spark and DuckDB convert milliseconds to
// microseconds, and Spark fails if that overflows.
const farthestMillis = 9_223_372_022_400_000

// appendMillis stores an infinite timestamp as the farthest finite one.
func appendMillis(dst []byte, v connect.Value) ([]byte, error) {
	if n := v.Int(); n > finiteMost || n < -finiteMost {
		v = connect.Int64Value(n / finiteMost * farthestMillis)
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
	const cycle, yearsMost = 400, 290_000 // the calendar repeats after a cycle
	near := 2000 + year%cycle
	at, noTime := time.Parse(time.RFC3339Nano, strconv.Itoa(near)+"-"+rest)
	return at.UTC().AddDate(year-near, 0, 0).UnixMicro(), noYear == nil && noTime == nil && -yearsMost < year && year < yearsMost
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
		precision = DigitsMost
	}
	if precision = max(precision, scale); precision > DigitsMost || scale < 0 {
		return text(func(v connect.Value) string { return connect.DecimalText(v.Unscaled(), scale) })
	}
	limit := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(precision)), nil)
	size := limit.BitLen()/8 + 1
	column := parquet.Decimal(scale, precision, parquet.FixedLenByteArrayType(size))
	return scalar{parquet.Encoded(column, &parquet.Plain), func(dst []byte, v connect.Value) ([]byte, error) {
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
