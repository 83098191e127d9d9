package pgtypes

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/internal/envelope"
)

var (
	boolean = codec{schema: connect.BoolSchema, zero: "f", decode: func(text []byte) (connect.Value, error) {
		b, err := strconv.ParseBool(string(text))
		if err != nil {
			return malformed(text, "a boolean")
		}
		return connect.BoolValue(b), nil
	}}
	float4 = float(connect.Float32Schema, 32, connect.Float32Value)
	float8 = float(connect.Float64Schema, 64, connect.Float64Value)

	variableDecimal = envelope.Struct("io.debezium.data.VariableScaleDecimal",
		envelope.Field("scale", connect.Int32Schema), envelope.Field("value", connect.BytesSchema)).WithDoc("Variable scaled decimal")

	// specialNumbers has Debezium's names of the values of numeric that have no digits.
	specialNumbers = map[string]string{"NaN": "NAN", "Infinity": "POSITIVE_INFINITY", "-Infinity": "NEGATIVE_INFINITY"}
)

func integer[T int16 | int32 | int64](s *connect.Schema, value func(T) connect.Value) codec {
	return codec{schema: s, zero: "0", decode: func(text []byte) (connect.Value, error) {
		n, err := strconv.ParseInt(string(text), 10, 64)
		if err != nil || int64(T(n)) != n {
			return malformed(text, "an "+s.Type().String())
		}
		return value(T(n)), nil
	}}
}

func float[T float32 | float64](s *connect.Schema, bits int, value func(T) connect.Value) codec {
	return codec{schema: s, zero: "0", decode: func(text []byte) (connect.Value, error) {
		f, err := strconv.ParseFloat(string(text), bits)
		if err != nil {
			return malformed(text, "a "+s.Type().String())
		}
		if math.IsNaN(f) {
			f = math.Float64frombits(0x7FF8 << 48) // Java's bits, which Avro shows
		}
		return value(T(f)), nil
	}}
}

func (m *Mapping) numeric(modifier int32) codec {
	precision, scale := numericSize(modifier)
	switch {
	case m.decimalMode == "double":
		return float8
	case m.decimalMode == "string":
		return decimalString(scale)
	case precision == 0:
		return codec{schema: variableDecimal, zero: "0", decode: decodeVariableDecimal}
	}
	return decimal(connect.Decimal(scale).WithParam("connect.decimal.precision", strconv.Itoa(precision)))
}

func decimal(s *connect.Schema) codec {
	scale := s.Scale()
	return codec{schema: s, zero: "0", decode: func(text []byte) (connect.Value, error) { return unscaled(text, scale) }}
}

// decimalString writes at least scale digits after the point. Only a default has fewer.
func decimalString(scale int) codec {
	return codec{schema: connect.StringSchema, zero: "0", decode: func(text []byte) (connect.Value, error) {
		if name, ok := specialNumbers[string(text)]; ok {
			return connect.StringValue(name), nil
		}
		if whole, fraction, _ := bytes.Cut(text, []byte(".")); len(fraction) < scale {
			return connect.StringValue(fmt.Sprintf("%s.%s%s", whole, fraction, strings.Repeat("0", scale-len(fraction)))), nil
		}
		return decodeString(text)
	}}
}

// decodeVariableDecimal drops trailing zeros, so that equal numbers give equal keys.
func decodeVariableDecimal(text []byte) (connect.Value, error) {
	_, fraction, _ := bytes.Cut(text, []byte("."))
	scale := len(bytes.TrimRight(fraction, "0"))
	v, err := unscaled(text, scale)
	if err != nil {
		return v, err
	}
	return connect.StructValue(variableDecimal, connect.Int32Value(int32(scale)), v), nil
}

// unscaled returns the number times 10^scale, as the bytes of a Decimal. It never rounds.
func unscaled(text []byte, scale int) (connect.Value, error) {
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
	return malformed(text, "a value of Kafka's Decimal; decimal.handling.mode=string keeps it")
}

func (m *Mapping) money() codec {
	c := decimal(connect.Decimal(m.moneyDigits))
	if m.decimalMode != "precise" {
		c = m.numeric(-1)
	}
	number := c.decode
	c.zero = strconv.FormatFloat(0, 'f', m.moneyDigits, 64)
	c.decode = func(text []byte) (connect.Value, error) { return number(m.amount(text)) }
	return c
}

// amount returns the number in a text of any lc_monetary, such as -$1,234.56 or (1.234,56 €).
// A last group of three digits is a fraction only if money.fraction.digits says so.
func (m *Mapping) amount(text []byte) (number []byte) {
	if bytes.ContainsAny(text, "-−(") {
		number = append(number, '-')
	}
	groups := bytes.FieldsFunc(text, func(r rune) bool { return r < '0' || r > '9' })
	for i, group := range groups {
		if i > 0 && i == len(groups)-1 && (len(group) != 3 || m.moneyDigits == 3) {
			number = append(number, '.')
		}
		number = append(number, group...)
	}
	return number
}
