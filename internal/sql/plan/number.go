package plan

import (
	"bytes"
	"cmp"
	"errors"
	"math"
	"math/big"
	"math/bits"
	"slices"
	"strconv"
	"strings"
)

const (
	// MaxDigits is the length of the longest exact number. A longer one in JSON is a float, and a longer result is an error.
	MaxDigits = 400
	// quotientDigits is how many significant digits a quotient has at least, as in PostgreSQL.
	quotientDigits = 16
)

var (
	errDivision = errors.New("division by zero")
	errRange    = errors.New("the number is out of range")
)

// numberOf reads a number. It is a Decimal unless it has an exponent.
func numberOf(s string) (Value, bool) {
	digits := s
	if s != "" && (s[0] == '-' || s[0] == '+') {
		digits = s[1:]
	}
	v, count, point := Value{Kind: Decimal}, 0, false
	for i := range len(digits) {
		switch c := digits[i]; {
		case '0' <= c && c <= '9' && count < MaxDigits:
			if v.n, count = 10*v.n+int64(c-'0'), count+1; point {
				v.scale++
			}
		case c == '.' && !point:
			point = true
		case count > 0 && !strings.ContainsAny(digits, "xX_"):
			f, err := strconv.ParseFloat(s, 64)
			return float(f), err == nil || errors.Is(err, strconv.ErrRange)
		default:
			return Value{}, false
		}
	}
	if count > 18 {
		n, _ := new(big.Int).SetString(strings.Replace(s, ".", "", 1), 10)
		return v.withDigits(n), true
	}
	if count > 0 && s[0] == '-' {
		v.n = -v.n
	}
	return v, count > 0
}

// exactNumber reads a valid number. It is a Decimal also with an exponent, unless that gives it too many digits.
func exactNumber(text string) Value {
	if mantissa, digits, has := strings.Cut(strings.ToLower(text), "e"); has {
		exact, _ := numberOf(mantissa)
		if exponent, err := strconv.Atoi(digits); err == nil && exact.Kind == Decimal && max(exponent, -exponent) <= MaxDigits/2 {
			exact.scale -= int32(exponent)
			return Value{Kind: Decimal, scale: max(0, exact.scale)}.withDigits(exact.digits(max(0, exact.scale)))
		}
	}
	v, _ := numberOf(text)
	return v
}

// withDigits returns an exact number of the same kind and scale.
func (v Value) withDigits(n *big.Int) Value {
	if n.IsInt64() {
		return Value{Kind: v.Kind, scale: v.scale, n: n.Int64()}
	}
	return Value{Kind: v.Kind, scale: v.scale, big: n}
}

// digits returns the digits of an exact number at a scale that is at least its own, in a new integer.
func (v Value) digits(scale int32) *big.Int {
	n := big.NewInt(v.n)
	if v.big != nil {
		n.Set(v.big)
	}
	if scale > v.scale {
		n.Mul(n, bigPower(scale-v.scale))
	}
	return n
}

func bigPower(n int32) *big.Int { return new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(n)), nil) }

// small is digits without an allocation, if they fit.
func (v Value) small(scale int32) (n int64, fits bool) {
	n, fits = v.n, v.big == nil
	for i := v.scale; fits && i < scale; i++ {
		n, fits = 10*n, -math.MaxInt64/10 < n && n < math.MaxInt64/10
	}
	return n, fits
}

func (v Value) exactText() string {
	switch {
	case v.big != nil:
		return view(insertPoint(v.big.Append(nil, 10), 0, int(v.scale)))
	case v.origin == fromNegativeZero:
		return view(insertPoint([]byte("-0"), 0, int(v.scale)))
	}
	return view(AppendExact(make([]byte, 0, 24), v.n, int(v.scale)))
}

// AppendExact appends an integer divided by 10 to the power of scale, which is not negative.
func AppendExact(b []byte, n int64, scale int) []byte {
	return insertPoint(strconv.AppendInt(b, n, 10), len(b), scale)
}

// insertPoint puts the decimal point into the integer that b has from an index on.
func insertPoint(b []byte, first, scale int) []byte {
	if scale == 0 {
		return b
	}
	if b[first] == '-' {
		first++
	}
	if zeros := scale + 1 - (len(b) - first); zeros > 0 {
		b = slices.Insert(b, first, bytes.Repeat([]byte{'0'}, zeros)...)
	}
	return slices.Insert(b, len(b)-scale, '.')
}

// float returns a number as the nearest float.
func (v Value) float() float64 {
	switch {
	case v.Kind == Float:
		return math.Float64frombits(uint64(v.n))
	case v.origin == fromNegativeZero:
		return math.Copysign(0, -1)
	case v.big == nil && v.scale <= 22 && -1<<53 < v.n && v.n < 1<<53: // both operands are exact
		return float64(v.n) / math.Pow10(int(v.scale))
	}
	f, _ := strconv.ParseFloat(v.exactText(), 64) // out of range it is infinite
	return f
}

// exact returns a number as an Int or a Decimal. A float gets the digits with which it is printed.
func (v Value) exact() (Value, error) {
	if v.Kind != Float {
		return v, nil
	}
	if d, ok := numberOf(strconv.FormatFloat(v.float(), 'f', -1, 64)); ok {
		return d, nil
	}
	return Value{}, errRange
}

// trimmed returns an exact number without zeros at the end of its fraction.
func (v Value) trimmed() Value {
	for v.big != nil && v.scale > 0 {
		q, r := new(big.Int).QuoRem(v.big, big.NewInt(10), new(big.Int))
		if r.Sign() != 0 {
			return v
		}
		v.scale--
		v = v.withDigits(q)
	}
	for v.scale > 0 && v.n%10 == 0 {
		v.n, v.scale = v.n/10, v.scale-1
	}
	return v
}

// compareSmall orders two exact numbers without copying them, if an int64 holds both at the scale of the first.
func compareSmall(a, b *Value) (order int, ok bool) {
	if !a.Kind.exact() || !b.Kind.exact() || a.big != nil || b.big != nil || a.scale < b.scale {
		return 0, false
	}
	n := b.n
	for range a.scale - b.scale {
		if max(n, -n) >= math.MaxInt64/10 || n == math.MinInt64 {
			return 0, false
		}
		n *= 10
	}
	return cmp.Compare(a.n, n), true
}

func compareNumbers(a, b Value) int {
	if a.Kind == Float || b.Kind == Float {
		return -cmp.Compare(-a.float(), -b.float()) // NaN is the greatest, as in PostgreSQL
	}
	scale := max(a.scale, b.scale)
	x, fitsX := a.small(scale)
	if y, fitsY := b.small(scale); fitsX && fitsY {
		return cmp.Compare(x, y)
	}
	return a.digits(scale).Cmp(b.digits(scale))
}

// calculate applies one of + - * / % to two numbers.
func calculate(op byte, a, b Value) (Value, error) {
	if (op == '/' || op == '%') && compareNumbers(b, integer(0)) == 0 && !(a.Kind == Float && math.IsNaN(a.float())) {
		return Value{}, errDivision
	}
	result := Value{Kind: max(a.Kind, b.Kind), scale: max(a.scale, b.scale)}
	switch {
	case result.Kind == Float:
		return floatResult(calculateFloats(op, a.float(), b.float()), a, b)
	case op == '/' && result.Kind == Decimal:
		return divide(a, b)
	}
	scaleA, scaleB := result.scale, result.scale
	if op == '*' {
		scaleA, scaleB, result.scale = a.scale, b.scale, a.scale+b.scale
	}
	x, fitsX := a.small(scaleA)
	if y, fitsY := b.small(scaleB); fitsX && fitsY {
		if n, fits := calculateSmall(op, x, y); fits {
			result.n = n
			return result.checked()
		}
	}
	n, m := a.digits(scaleA), b.digits(scaleB)
	switch op {
	case '+':
		n.Add(n, m)
	case '-':
		n.Sub(n, m)
	case '*':
		n.Mul(n, m)
	case '/':
		n.Quo(n, m)
	default:
		n.Rem(n, m)
	}
	return result.withDigits(n).checked()
}

// addSmall adds an exact number to one of the same kind in place, unless that takes a larger scale or more than an int64.
func (v *Value) addSmall(w *Value) bool {
	if v.Kind != w.Kind || !v.Kind.exact() || v.big != nil || w.big != nil || v.scale < w.scale {
		return false
	}
	n, fits := w.n, true
	if w.scale < v.scale {
		n, fits = w.small(v.scale)
	}
	sum, sumFits := calculateSmall('+', v.n, n)
	if fits && sumFits {
		v.n, v.origin, v.payload = sum, 0, false
	}
	return fits && sumFits
}

func (v Value) checked() (Value, error) {
	if v.scale > 2*MaxDigits || v.big != nil && v.big.BitLen() > 8*MaxDigits {
		return Value{}, errRange
	}
	return v, nil
}

func calculateSmall(op byte, x, y int64) (n int64, fits bool) {
	switch op {
	case '+':
		return x + y, (x+y > x) == (y > 0)
	case '-':
		return x - y, (x-y < x) == (y > 0)
	case '*':
		high, low := bits.Mul64(uint64(max(x, -x)), uint64(max(y, -y)))
		return x * y, high == 0 && low <= math.MaxInt64
	case '/':
		return x / y, x != math.MinInt64
	}
	return x % y, true
}

func calculateFloats(op byte, x, y float64) float64 {
	switch op {
	case '+':
		return x + y
	case '-':
		return x - y
	case '*':
		return x * y
	case '/':
		return x / y
	}
	return math.Mod(x, y)
}

// divide returns the quotient of exact numbers. The divisor is not zero.
func divide(a, b Value) (Value, error) {
	scale := max(a.scale, b.scale)
	n, m := a.digits(scale), b.digits(scale)
	before := int32((n.BitLen() - m.BitLen()) * 3 / 10) // about the digits before the point
	scale = max(scale, quotientDigits+1-before)
	return Value{Kind: Decimal, scale: scale}.withDigits(quotient(n.Mul(n, bigPower(scale)), m, nearest)).trimmed().checked()
}

// rounding says where a number goes that lies between two.
type rounding uint8

const (
	nearest rounding = iota // and away from zero in the middle
	toZero
	down
	up
)

func quotient(n, m *big.Int, how rounding) *big.Int {
	sign := n.Sign() * m.Sign()
	q, r := new(big.Int).QuoRem(n, m, new(big.Int))
	if r.Sign() != 0 && (how == down && sign < 0 || how == up && sign > 0 || how == nearest && r.Lsh(r, 1).CmpAbs(m) >= 0) {
		q.Add(q, big.NewInt(int64(sign)))
	}
	return q
}

// round returns a number with this many digits behind the point, as an exact one.
func round(v Value, fractionDigits int64, how rounding) (Value, error) {
	v, err := v.exact()
	if err != nil || fractionDigits < -MaxDigits || fractionDigits > MaxDigits {
		return Value{}, errRange
	}
	scale := int32(fractionDigits)
	if scale == v.scale {
		return v, nil
	}
	result := Value{Kind: Decimal, scale: max(0, scale)}
	if scale > v.scale {
		return result.withDigits(v.digits(scale)), nil
	}
	n := quotient(v.digits(0), bigPower(v.scale-scale), how)
	return result.withDigits(n.Mul(n, bigPower(max(0, -scale)))), nil
}

// whole rounds a number to an int64.
func whole(v Value, how rounding) (int64, error) {
	v, err := round(v, 0, how)
	if err != nil || v.big != nil {
		return 0, errRange
	}
	return v.n, nil
}
