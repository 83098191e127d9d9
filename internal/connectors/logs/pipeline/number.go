package pipeline

import (
	"errors"
	"math"
	"math/big"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/connect"
)

// maxDigits bounds the numbers that are not floats, as Logstash's JSON reader does. Longer ones take quadratic time.
const maxDigits = 1000

// decimal is whole.fraction × 10^exponent.
type decimal struct {
	negative        bool
	whole, fraction string
	exponent        int
}

// readDecimal reads what Java's BigDecimal reads: 1, +1.50, .5, 1., 1e3.
func readDecimal(s string) (d decimal, ok bool) {
	d.negative, s = splitSign(s)
	d.whole, s = splitDigits(s)
	if rest, found := strings.CutPrefix(s, "."); found {
		d.fraction, s = splitDigits(rest)
	}
	if s != "" && s[0]|0x20 == 'e' {
		exponent, err := strconv.ParseInt(s[1:], 10, 32)
		if err != nil {
			return d, false
		}
		d.exponent, s = int(exponent), ""
	}
	count := len(d.whole) + len(d.fraction)
	return d, s == "" && count > 0 && count <= maxDigits
}

func splitSign(s string) (negative bool, rest string) {
	if s != "" && (s[0] == '-' || s[0] == '+') {
		return s[0] == '-', s[1:]
	}
	return false, s
}

func splitDigits(s string) (digits, rest string) {
	n := leadingDigits(s)
	return s[:n], s[n:]
}

// integer cuts off the fraction.
func (d decimal) integer() (v value, ok bool) {
	digits, length := d.whole, len(d.whole)+d.exponent
	switch {
	case length > maxDigits:
		return value{}, false
	case d.exponent < 0:
		digits = digits[:max(length, 0)]
	case d.exponent > 0:
		digits = (d.whole + d.fraction + strings.Repeat("0", d.exponent))[:length]
	}
	if digits = strings.TrimLeft(digits, "0"); len(digits) > 18 {
		n, _ := new(big.Int).SetString(digits, 10)
		if d.negative {
			n.Neg(n)
		}
		return bigValue(n), true
	}
	v = intValue(0)
	for _, c := range []byte(digits) {
		v.num = v.num*10 + int64(c-'0')
	}
	if d.negative {
		v.num = -v.num
	}
	return v, true
}

func bigValue(n *big.Int) value {
	if n.IsInt64() {
		return intValue(n.Int64())
	}
	return value{kind: kindBig, text: n.String()}
}

// javaText keeps the digits: 1.10, 1E+2.
func (d decimal) javaText() string {
	unscaled, _ := new(big.Int).SetString(d.whole+d.fraction, 10)
	if d.negative {
		unscaled.Neg(unscaled)
	}
	return connect.DecimalText(unscaled, len(d.fraction)-d.exponent)
}

// rubyText is 0.11e1 for 1.10.
func (d decimal) rubyText() string {
	digits := strings.TrimLeft(d.whole+d.fraction, "0")
	if digits == "" {
		return "0.0"
	}
	text := "0." + strings.TrimRight(digits, "0") + "e" + strconv.Itoa(len(digits)-len(d.fraction)+d.exponent)
	if d.negative {
		return "-" + text
	}
	return text
}

// truncate makes an integer of a number or a time.
func truncate(v value) (value, bool) {
	switch v.kind {
	case kindInt, kindBig:
		return v, true
	case kindTime:
		return intValue(v.num), true
	case kindDecimal:
		d, _ := readDecimal(v.text)
		return d.integer()
	case kindFloat:
		if f := v.float(); math.Abs(f) < 1<<62 {
			return intValue(int64(f)), true
		} else if isFinite(f) {
			n, _ := big.NewFloat(f).Int(nil)
			return bigValue(n), true
		}
	}
	return value{}, false
}

// withoutGroups removes each _ between two digits, as Ruby's readers of numbers do.
func withoutGroups(s string) string {
	if strings.IndexByte(s, '_') < 0 {
		return s
	}
	b := make([]byte, 0, len(s))
	for i := range len(s) {
		if s[i] != '_' || i == 0 || i == len(s)-1 || !isDigit(s[i-1]) || !isDigit(s[i+1]) {
			b = append(b, s[i])
		}
	}
	return string(b)
}

// leadingInteger is Ruby's to_i: the integer that a text begins with, or 0.
func leadingInteger(s string) value {
	var d decimal
	d.negative, s = splitSign(withoutGroups(trimLeftBlanks(s)))
	d.whole, _ = splitDigits(s)
	if v, ok := d.integer(); ok {
		return v
	}
	return leadingFloat(s)
}

// leadingFloat is Ruby's to_f.
func leadingFloat(s string) value {
	s = withoutGroups(trimLeftBlanks(s))
	_, rest := splitSign(s)
	_, rest = splitDigits(rest)
	if after, found := strings.CutPrefix(rest, "."); found && leadingDigits(after) > 0 {
		_, rest = splitDigits(after)
	}
	if rest != "" && rest[0]|0x20 == 'e' {
		_, unsigned := splitSign(rest[1:])
		if digits, after := splitDigits(unsigned); digits != "" {
			rest = after
		}
	}
	f, _ := strconv.ParseFloat(s[:len(s)-len(rest)], 64) // without digits it is 0
	return floatValue(f)
}

func trimLeftBlanks(s string) string {
	if s != "" && s[0] > ' ' {
		return s
	}
	return strings.TrimLeft(s, rubyBlanks)
}

// strictInteger is Ruby's Integer(), which knows the prefixes 0x, 0b, 0o and 0.
func strictInteger(s string) (value, bool) {
	s = strings.Trim(s, rubyBlanks)
	n, err := strconv.ParseInt(s, 0, 64)
	if errors.Is(err, strconv.ErrRange) && len(s) <= maxDigits {
		if large, ok := new(big.Int).SetString(s, 0); ok {
			return bigValue(large), true
		}
	}
	return intValue(n), err == nil
}

// strictFloat is JRuby's Float(), which wants a digit after a point.
func strictFloat(s string) (value, bool) {
	s = withoutGroups(strings.Trim(s, rubyBlanks))
	if isHex(s) {
		if !strings.ContainsAny(s, "pP") {
			s += "p0"
		}
	} else if d, ok := readDecimal(s); !ok || d.fraction == "" && strings.Contains(s, ".") {
		return value{}, false
	}
	f, err := strconv.ParseFloat(s, 64)
	return floatValue(f), err == nil || errors.Is(err, strconv.ErrRange)
}

func isHex(s string) bool {
	_, s = splitSign(s)
	return len(s) > 1 && s[0] == '0' && s[1]|0x20 == 'x'
}
