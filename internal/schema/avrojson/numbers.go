package avrojson

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/avro"

	"github.com/millrace-io/millrace/internal/schema/logical"
)

// A float reproduces every number of floatDigits significant digits, and a double every number of doubleDigits.
const floatDigits, doubleDigits = 6, 15

// ErrRounded is the error of a number that has more digits than its float or double.
var ErrRounded = errors.New("would be rounded")

// CheckFloat refuses a number that a float of 32 or 64 bits does not reproduce. It reproduces a number if it gives the same digits when
// it is printed with as many. So 0.1 passes, and so does 0.10000000000000001, which is how C prints the same double.
func CheckFloat(number string, bits int) error {
	name := "double"
	if bits == 32 {
		name = "float"
	}
	f, err := strconv.ParseFloat(number, bits)
	if err != nil {
		return fmt.Errorf("%.40s is too large for a %s", number, name)
	}
	if logical.FloatReproduces([]byte(number), f, bits) {
		return nil
	}
	if typed := significant(number); typed == significant(strconv.FormatFloat(f, 'e', len(typed)-1, bits)) {
		return nil
	}
	nearest := strconv.FormatFloat(f, 'g', -1, bits)
	if size := math.Abs(f); size >= 1e-6 && size < 1e21 {
		nearest = strconv.FormatFloat(f, 'f', -1, bits)
	}
	return fmt.Errorf("%.40s %w to %s, because the field is a %s; write that number, or give the field a type that has more digits",
		number, ErrRounded, nearest, name)
}

// significant returns the digits of a number without the zeros before and after them.
func significant(number string) string {
	if at := strings.IndexAny(number, "eE"); at >= 0 {
		number = number[:at]
	}
	return strings.Trim(strings.Replace(number, ".", "", 1), "-0")
}

// MayRound reports whether a JSON text may have a number that CheckFloat refuses: one with an exponent, or with many digits.
func MayRound[T ~string | ~[]byte](text T, bits int) bool {
	if bits == 32 {
		return hasLongNumber(text, floatDigits)
	}
	return hasLongNumber(text, doubleDigits)
}

// mayOverflow reports whether a JSON text may have a number above 3.4e38, the greatest float.
func mayOverflow[T ~string | ~[]byte](text T) bool { return hasLongNumber(text, 38) }

func hasLongNumber[T ~string | ~[]byte](text T, maxDigits int) bool {
	digits := 0
	for i := range len(text) {
		switch c := text[i]; {
		case '0' <= c && c <= '9':
			if digits++; digits > maxDigits {
				return true
			}
		case digits == 0:
		case c == 'e' || c == 'E':
			return true
		case c != '.':
			digits = 0
		}
	}
	return false
}

func isInteger(n *avro.SchemaNode) bool { return n.Type == "int" || n.Type == "long" }

// takesNumber reports whether JSON may have a number for a type.
func takesNumber(n *avro.SchemaNode) bool { return isInteger(n) || isFloat(n) || isDecimal(n) }

func bitsOf(n *avro.SchemaNode) int {
	if n.Type == "float" || n.Type == "int" {
		return 32
	}
	return 64
}

// maxExponent bounds the exponent of a number that is computed exactly. That of a double is at most 324.
const maxExponent = 1000

// exactValue returns nil for a number that would take too long to compute.
func exactValue(number string) *big.Rat {
	if at := strings.IndexAny(number, "eE"); at >= 0 {
		if exponent, err := strconv.Atoi(number[at+1:]); err != nil || max(exponent, -exponent) > maxExponent {
			return nil
		}
	}
	if len(number) > 2*maxExponent {
		return nil
	}
	value, _ := new(big.Rat).SetString(number)
	return value
}

// isExactly reports whether a number has the value of a finite double.
func isExactly(number string, f float64) bool {
	value := exactValue(number)
	return value != nil && value.Cmp(new(big.Rat).SetFloat64(f)) == 0
}

// holds reports whether every reader of a type gets a number back. That is more than CheckFloat asks: most readers widen a float to a
// double, in which 0.1 has become 0.10000000149, and they convert a whole number to an integer.
func holds(n *avro.SchemaNode, number string) bool {
	if isFloat(n) {
		f, _ := strconv.ParseFloat(number, 64)
		return CheckFloat(number, 64) == nil && (n.Type == "double" || float64(float32(f)) == f) &&
			(strings.ContainsAny(number, ".eE") || len(number) <= doubleDigits || isExactly(number, f))
	}
	if isInteger(n) {
		if _, err := strconv.ParseInt(number, 10, bitsOf(n)); err == nil || !strings.ContainsAny(number, ".eE") {
			return err == nil
		}
	}
	value := exactValue(number)
	switch {
	case value == nil:
		return false
	case isInteger(n):
		_, err := strconv.ParseInt(value.RatString(), 10, bitsOf(n))
		return err == nil && (value.Sign() != 0 || number[0] != '-') // only a float has the value -0.0
	case logicalType(n) == "decimal":
		scale, _ := value.FloatPrec()
		return scale <= n.Scale && len(strings.TrimLeft(strings.Replace(value.FloatString(n.Scale), ".", "", 1), "-0")) <= n.Precision
	}
	return isDecimal(n)
}

// numberBranch returns the type that stores a number: the first candidate that holds it, or else the first that reproduces its digits.
func (s *Schema) numberBranch(n *avro.SchemaNode, number string, candidate func(*avro.SchemaNode) bool) *avro.SchemaNode {
	if of := s.branch(n, func(n *avro.SchemaNode) bool { return candidate(n) && holds(n, number) }); of != &none {
		return of
	}
	return s.branch(n, func(n *avro.SchemaNode) bool { return isFloat(n) && CheckFloat(number, bitsOf(n)) == nil })
}

// number selects the branch of a number, and refuses one that package avro would round or store as an infinity.
func (r *reader) number(n *avro.SchemaNode, v json.Number) (any, error) {
	candidate := func(n *avro.SchemaNode) bool { // in a table a date is 20261224, or a spreadsheet's days since 1900
		return takesNumber(n) && !(r.input == tableRow && isDate(n))
	}
	first, number := r.branch(n, takesNumber), string(v)
	if first == &none || !mixed(n) && candidate(first) && !(isFloat(first) && MayRound(v, bitsOf(first))) {
		return v, nil
	}
	of := r.numberBranch(n, number, candidate)
	if of == &none {
		if of = r.branch(n, func(n *avro.SchemaNode) bool { return n.Type == "double" }); of == &none {
			of = r.branch(n, isFloat)
		}
		switch {
		case of != &none:
			if err := CheckFloat(number, bitsOf(of)); r.input != avroJSON || !errors.Is(err, ErrRounded) {
				return nil, err
			}
		case !candidate(first):
			return nil, fmt.Errorf(`%.40s is a number, and the field is a date; write it as "2026-12-24"`, v)
		default:
			return v, nil
		}
	}
	if of == first {
		return v, nil
	}
	r.changed = true
	return map[string]json.Number{tag(of): v}, nil
}

// hasNaN reports whether a decoded value has a NaN, for which package avro also takes null.
func hasNaN(v any) bool {
	switch v := v.(type) {
	case float32:
		return math.IsNaN(float64(v))
	case float64:
		return math.IsNaN(v)
	case []any:
		return slices.ContainsFunc(v, hasNaN)
	case map[string]any:
		for _, member := range v {
			if hasNaN(member) {
				return true
			}
		}
	}
	return false
}
