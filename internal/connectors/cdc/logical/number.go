package logical

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/connect"
)

// The forms of numbers in decimal digits.
var (
	Int8    = integer(connect.Int8Schema, connect.Int8Value)
	Int16   = integer(connect.Int16Schema, connect.Int16Value)
	Int32   = integer(connect.Int32Schema, connect.Int32Value)
	Int64   = integer(connect.Int64Schema, connect.Int64Value)
	Float32 = float(connect.Float32Schema, 32, connect.Float32Value)
	Float64 = float(connect.Float64Schema, 64, connect.Float64Value)
)

func integer[T int8 | int16 | int32 | int64](s *connect.Schema, value func(T) connect.Value) Form {
	return Form{s, func(text []byte) (connect.Value, error) {
		n, err := strconv.ParseInt(string(text), 10, 64)
		if err != nil || int64(T(n)) != n {
			return Malformed("an " + s.Type().String())
		}
		return value(T(n)), nil
	}}
}

func float[T float32 | float64](s *connect.Schema, bits int, value func(T) connect.Value) Form {
	return Form{s, func(text []byte) (connect.Value, error) {
		f, err := strconv.ParseFloat(string(text), bits)
		if err != nil {
			return Malformed("a " + s.Type().String())
		}
		if math.IsNaN(f) {
			f = math.Float64frombits(0x7FF8 << 48) // Java's bits, which Avro shows
		}
		return value(T(f)), nil
	}}
}

// Precise reports whether decimal numbers become Kafka's Decimal.
func (m Modes) Precise() bool { return m.decimal == "precise" }

// Decimal returns the form that decimal.handling.mode asks for.
func (m Modes) Decimal(precision, scale int) Form {
	switch m.decimal {
	case "double":
		return Float64
	case "string":
		return decimalString(scale)
	}
	return Decimal(precision, scale)
}

// Decimal returns the form of Kafka's Decimal. A precision of 0 is left out.
func Decimal(precision, scale int) Form {
	s := connect.Decimal(scale)
	if precision > 0 {
		s = s.WithParam("connect.decimal.precision", strconv.Itoa(precision))
	}
	return Form{s, func(text []byte) (connect.Value, error) { return Unscaled(text, scale) }}
}

// specialNumbers has Debezium's names of the values of numeric that have no digits.
var specialNumbers = map[string]string{"NaN": "NAN", "Infinity": "POSITIVE_INFINITY", "-Infinity": "NEGATIVE_INFINITY"}

// decimalString writes at least scale digits after the point. Only a default has fewer.
func decimalString(scale int) Form {
	return Form{connect.StringSchema, func(text []byte) (connect.Value, error) {
		if name, ok := specialNumbers[string(text)]; ok {
			return connect.StringValue(name), nil
		}
		if whole, fraction, _ := bytes.Cut(text, []byte(".")); len(fraction) < scale {
			return connect.StringValue(fmt.Sprintf("%s.%s%s", whole, fraction, strings.Repeat("0", scale-len(fraction)))), nil
		}
		return connect.StringValue(string(text)), nil
	}}
}

// Unscaled returns the number times 10^scale, as the bytes of a Decimal. It never rounds.
func Unscaled(text []byte, scale int) (connect.Value, error) {
	whole, fraction, _ := bytes.Cut(text, []byte("."))
	digits := append(append(make([]byte, 0, 32), whole...), fraction...)
	for range scale - len(fraction) {
		digits = append(digits, '0')
	}
	for extra := len(fraction) - scale; extra > 0 && string(digits) != "0"; extra-- {
		var exact bool
		if digits, exact = bytes.CutSuffix(digits, []byte("0")); !exact {
			return notDecimal(text)
		}
	}
	if n, err := strconv.ParseInt(string(digits), 10, 64); err == nil {
		length := 1
		for rest := n >> 7; rest != 0 && rest != -1; rest >>= 8 {
			length++
		}
		return connect.BytesValue(binary.BigEndian.AppendUint64(nil, uint64(n))[8-length:]), nil
	}
	if n, ok := new(big.Int).SetString(string(digits), 10); ok {
		return connect.DecimalValue(n), nil
	}
	return notDecimal(text)
}

func notDecimal(text []byte) (connect.Value, error) {
	return Malformed("a value of Kafka's Decimal; decimal.handling.mode=string keeps it")
}
