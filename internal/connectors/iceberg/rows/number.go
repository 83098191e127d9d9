package rows

import (
	"bytes"
	"math"
	"math/big"
	"strconv"
	"sync"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/columns"
)

// number is an exact number: its digits, divided by 10 to the power of its scale.
type number struct {
	negative bool
	digits   []byte // without leading and trailing zeros; zero has none
	scale    int
}

// whole returns the number of digits before the point.
func (n number) whole() int { return max(len(n.digits)-n.scale, 0) }

func isInteger(v connect.Value) bool {
	return connect.TypeInt8 <= v.Type() && v.Type() <= connect.TypeInt64
}

func isFloat(v connect.Value) bool {
	return v.Type() == connect.TypeFloat32 || v.Type() == connect.TypeFloat64
}

func isNumber(v connect.Value) bool { return isInteger(v) || isFloat(v) }

// holdsInteger reports whether f is exactly n.
func holdsInteger(f float64, n int64) bool { return f < math.MaxInt64 && int64(f) == n }

// numberOf returns a finite number of any type, or a string that has one in the syntax of JSON. A float is the number as which it is
// printed. The digits may be in buffer.
func numberOf(d connect.Datum, buffer []byte) (number, bool) {
	if unscaled, scale, is := d.Decimal(); is {
		n := parseNumber(unscaled.Append(buffer, 10))
		if len(n.digits) > 0 {
			n.scale += scale
		}
		return n, true
	}
	if text, long := d.ExactNumber(); long {
		return parseNumber(append(buffer, text...)), true
	}
	switch f := d.Float(); {
	case isInteger(d.Value):
		return parseNumber(strconv.AppendInt(buffer, d.Int(), 10)), true
	case math.IsNaN(f) || math.IsInf(f, 0):
	case d.Type() == connect.TypeFloat32:
		return parseNumber(strconv.AppendFloat(buffer, f, 'e', -1, 32)), true
	case d.Type() == connect.TypeFloat64:
		return parseNumber(strconv.AppendFloat(buffer, f, 'e', -1, 64)), true
	case d.Type() == connect.TypeString:
		text := []byte(d.Str())
		if v, err := connect.ParseJSONExact(text); err == nil && isNumber(v) {
			return parseNumber(bytes.TrimSpace(text)), true
		}
	}
	return number{}, false
}

// parseNumber takes a valid number of JSON, and overwrites it.
func parseNumber(text []byte) (n number) {
	n.digits = text[:0]
	afterPoint := false
digits:
	for i, c := range text {
		switch c {
		case '-':
			n.negative = true
		case '.':
			afterPoint = true
		case 'e', 'E':
			exponent, _ := strconv.ParseInt(string(text[i+1:]), 10, 30) // beyond the range it is the limit, which no column holds either
			n.scale -= int(exponent)
			break digits
		default:
			if afterPoint {
				n.scale++
			}
			if c != '0' || len(n.digits) > 0 {
				n.digits = append(n.digits, c)
			}
		}
	}
	significant := bytes.TrimRight(n.digits, "0")
	if len(significant) == 0 {
		return number{}
	}
	n.digits, n.scale = significant, n.scale-(len(n.digits)-len(significant))
	return n
}

var powersOfTen = sync.OnceValue(func() (powers []*big.Int) {
	for i := range int64(columns.MaxDigits + 1) {
		powers = append(powers, new(big.Int).Exp(big.NewInt(10), big.NewInt(i), nil))
	}
	return powers
})

// unscaled sets to the integer behind the number in a decimal of at most 38 digits, and reports false if the number does not fit.
func (n number) unscaled(to *big.Int, precision, scale int) bool {
	if n.scale > scale || n.whole() > precision-scale {
		return false
	}
	if len(n.digits) > 19 {
		to.SetString(string(n.digits), 10)
	} else {
		small := uint64(0)
		for _, c := range n.digits {
			small = small*10 + uint64(c-'0')
		}
		to.SetUint64(small)
	}
	if to.Mul(to, powersOfTen()[scale-n.scale]); n.negative {
		to.Neg(to)
	}
	return true
}
