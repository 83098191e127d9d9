package schema

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math"
	"slices"
)

// Integer returns a value of 4 or 8 bytes as a number.
func Integer(value []byte) int64 {
	if len(value) == 4 {
		return int64(int32(binary.LittleEndian.Uint32(value)))
	}
	return int64(binary.LittleEndian.Uint64(value))
}

// IntegerValue returns a number as a value of 4 or 8 bytes.
func IntegerValue(n int64, size int) []byte {
	return binary.LittleEndian.AppendUint64(nil, uint64(n))[:size]
}

// Floating returns the value of a float or a double.
func Floating(value []byte) float64 {
	if len(value) == 4 {
		return float64(math.Float32frombits(binary.LittleEndian.Uint32(value)))
	}
	return math.Float64frombits(binary.LittleEndian.Uint64(value))
}

// IsNaN reports whether a value that is not null is a NaN.
func IsNaN(t Type, value []byte) bool {
	return (t.Kind == Float || t.Kind == Double) && math.IsNaN(Floating(value))
}

// TrimDecimal returns a decimal in the fewest bytes, as bounds and hashes need it.
func TrimDecimal(value []byte) []byte {
	for len(value) > 1 && value[0] == signByte(value[1]) {
		value = value[1:]
	}
	return value
}

// PadDecimal returns a decimal in at least size bytes.
func PadDecimal(value []byte, size int) []byte {
	return append(slices.Repeat([]byte{signByte(value[0])}, max(size-len(value), 0)), value...)
}

func signByte(first byte) byte { return byte(int8(first) >> 7) }

// DecimalSize returns the number of bytes that hold every decimal of a precision.
func DecimalSize(precision int) int {
	return int(math.Ceil((float64(precision)*math.Log2(10) + 1) / 8))
}

// Compare orders two values that are neither null nor NaN. As in Iceberg, -0 is below +0.
func Compare(t Type, a, b []byte) int {
	switch t.Kind {
	case Int, Long, Date, Time, Timestamp, Timestamptz, TimestampNs, TimestamptzNs:
		return cmp.Compare(Integer(a), Integer(b))
	case Float, Double:
		x, y := Floating(a), Floating(b)
		return cmp.Or(cmp.Compare(x, y), cmp.Compare(math.Copysign(1, x), math.Copysign(1, y)))
	case Decimal:
		a, b = PadDecimal(a, len(b)), PadDecimal(b, len(a))
		return cmp.Or(cmp.Compare(int8(a[0]), int8(b[0])), bytes.Compare(a, b))
	}
	return bytes.Compare(a, b)
}
