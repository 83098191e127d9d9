package logical

import (
	"bytes"
	"math"
	"math/big"
	"slices"
	"strconv"
)

// MaxZeros is how many zeros [AppendDecimal] adds to the digits of a number. A scale comes with the data, so without a limit a few bytes
// could ask for gigabytes of text. PostgreSQL's numeric has at most this many digits before the point, and fewer after it.
const MaxZeros = 131072

// Unscaled returns the integer behind a decimal, which Kafka, Debezium, Avro and Protobuf all store in big-endian two's complement.
func Unscaled(b []byte) *big.Int {
	n := new(big.Int).SetBytes(b)
	if len(b) > 0 && b[0] >= 0x80 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(len(b))*8))
	}
	return n
}

// AppendDecimal appends unscaled divided by 10 to the power of scale, with all its digits and no exponent. If that needs more than
// [MaxZeros] zeros, it appends the exact number with an exponent instead, and reports false.
func AppendDecimal(dst []byte, unscaled *big.Int, scale int) (out []byte, plain bool) {
	first := len(dst)
	if unscaled.Sign() < 0 {
		first++
	}
	dst = unscaled.Append(dst, 10)
	digits := len(dst) - first
	switch {
	case scale == 0, scale < 0 && unscaled.Sign() == 0:
		return dst, true
	case scale < -MaxZeros, scale > MaxZeros+digits:
		return strconv.AppendInt(append(dst, 'e'), -int64(scale), 10), false
	case scale < 0:
		return append(dst, bytes.Repeat([]byte{'0'}, -scale)...), true
	case scale >= digits:
		dst = slices.Insert(dst, first, bytes.Repeat([]byte{'0'}, scale-digits+1)...)
	}
	return slices.Insert(dst, len(dst)-scale, '.'), true
}

// FloatReproduces reports whether f, the float of this many bits that is nearest to a JSON number, prints as the same number. That is true
// for 0.1 and 1.50, and false for 9007199254740993, 0.10000000000000001 and 1e400.
func FloatReproduces(number []byte, f float64, bits int) bool {
	const safeDigits = 15 // a float64 keeps this many digits of any number in its normal range
	if bits == 64 && len(number) <= safeDigits && math.Abs(f) > 1e-300 && math.Abs(f) < 1e300 {
		return true
	}
	if math.IsInf(f, 0) {
		return false
	}
	// The two numbers are close to each other, so equal digits imply equal exponents.
	var printed, a, b [32]byte
	return bytes.Equal(significand(a[:0], number), significand(b[:0], strconv.AppendFloat(printed[:0], f, 'e', -1, bits)))
}

// significand appends the digits of a number without its exponent, and without leading and trailing zeros.
func significand(dst, number []byte) []byte {
	for _, c := range number {
		if c == 'e' || c == 'E' {
			break
		}
		if '1' <= c && c <= '9' || c == '0' && len(dst) > 0 {
			dst = append(dst, c)
		}
	}
	return bytes.TrimRight(dst, "0")
}
