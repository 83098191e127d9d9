package connect

import (
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf16"
	"unicode/utf8"
)

// AppendFloat appends a float64 as Java's Double.toString prints it: 1.0, 1.0E7, 0.001, 1.0E-4.
func AppendFloat(dst []byte, f float64) []byte { return appendJavaFloat(dst, f, 64) }

// AppendFloat32 appends a float32 as Java's Float.toString prints it.
func AppendFloat32(dst []byte, f float32) []byte { return appendJavaFloat(dst, float64(f), 32) }

func appendJavaFloat(dst []byte, f float64, bits int) []byte {
	switch {
	case math.IsNaN(f):
		return append(dst, "NaN"...)
	case math.IsInf(f, 1):
		return append(dst, "Infinity"...)
	case math.IsInf(f, -1):
		return append(dst, "-Infinity"...)
	case f == 0 && math.Signbit(f):
		return append(dst, "-0.0"...)
	case f == 0:
		return append(dst, "0.0"...)
	}
	if size := math.Abs(f); size >= 1e-3 && size < 1e7 {
		start := len(dst)
		dst = strconv.AppendFloat(dst, f, 'f', -1, bits)
		if !slices.Contains(dst[start:], '.') {
			dst = append(dst, ".0"...)
		}
		return dst
	}
	var digits [32]byte
	text := strconv.AppendFloat(digits[:0], f, 'e', -1, bits) // d[.ddd]e±dd
	if !slices.Contains(text, '.') {                          // Java takes the nearest text of two digits: 4.9E-324, where 5E-324 would do
		text = strconv.AppendFloat(digits[:0], f, 'e', 1, bits)
	}
	e := slices.Index(text, 'e')
	dst = append(dst, text[:e]...)
	dst = append(dst, 'E')
	exponent := text[e+1:]
	if exponent[0] == '-' {
		dst = append(dst, '-')
	}
	return append(dst, strings.TrimLeft(string(exponent[1:]), "0")...)
}

// DecimalText returns a decimal as Java's BigDecimal.toString prints it: 12.50, 1E+3, 1.2E-7.
func DecimalText(unscaled *big.Int, scale int) string {
	digits := new(big.Int).Abs(unscaled).String()
	sign := ""
	if unscaled.Sign() < 0 {
		sign = "-"
	}
	if scale == 0 {
		return sign + digits
	}
	exponent := -int64(scale) + int64(len(digits)-1)
	if scale > 0 && exponent >= -6 {
		if whole := len(digits) - scale; whole > 0 {
			return sign + digits[:whole] + "." + digits[whole:]
		}
		return sign + "0." + strings.Repeat("0", scale-len(digits)) + digits
	}
	out := sign + digits[:1]
	if len(digits) > 1 {
		out += "." + digits[1:]
	}
	if exponent == 0 {
		return out
	}
	if exponent > 0 {
		return out + "E+" + strconv.FormatInt(exponent, 10)
	}
	return out + "E" + strconv.FormatInt(exponent, 10)
}

// String returns the value as Java's toString prints it, which Kafka's StringConverter and file sink write: {a=1, b=2} for a map.
// Bytes, for which Java prints an address, are returned as text.
func (v Value) String() string { return string(v.appendJava(nil, false)) }

// AppendExactString appends [Value.String], and the digits that Java drops: the fraction of a second, and those of a long JSON number.
func (v Value) AppendExactString(dst []byte) []byte { return v.appendJava(dst, true) }

func (v Value) appendJava(dst []byte, exact bool) []byte {
	if exact {
		if text, ok := v.ExactNumber(); ok {
			return append(dst, text...)
		}
		if rest := v.SubMillis(); rest != 0 { // in an array or a map, where another time is its milliseconds
			return appendJavaDate(dst, time.UnixMilli(v.Int()).UTC().Add(rest), true)
		}
	}
	if n, is := v.Unsigned(); is {
		return strconv.AppendUint(dst, n, 10)
	}
	v = v.plain()
	switch v.Type() {
	case TypeNull:
		return append(dst, "null"...)
	case TypeBoolean:
		return strconv.AppendBool(dst, v.num == 1)
	case TypeFloat32:
		return AppendFloat32(dst, float32(v.Float()))
	case TypeFloat64:
		return AppendFloat(dst, v.Float())
	case TypeString:
		return append(dst, v.Str()...)
	case TypeBytes:
		return append(dst, v.Bytes()...)
	case TypeArray:
		dst = append(dst, '[')
		for i, item := range v.Items() {
			if i > 0 {
				dst = append(dst, ", "...)
			}
			dst = item.appendJava(dst, exact)
		}
		return append(dst, ']')
	case TypeMap:
		dst = append(dst, '{')
		for i, e := range HashOrder(v.Entries()) {
			if i > 0 {
				dst = append(dst, ", "...)
			}
			dst = e.Key.appendJava(dst, exact)
			dst = append(dst, '=')
			dst = e.Value.appendJava(dst, exact)
		}
		return append(dst, '}')
	case TypeStruct:
		dst = append(dst, "Struct{"...)
		first := true
		for i, f := range v.StructSchema().Fields() {
			value := v.StructFields()[i]
			if value.IsNull() {
				continue
			}
			if !first {
				dst = append(dst, ',')
			}
			first = false
			dst = append(dst, f.Name...)
			dst = append(dst, '=')
			var isLogical bool
			if dst, isLogical = appendLogical(dst, Datum{f.Schema, value}, exact); !isLogical {
				dst = value.appendJava(dst, exact)
			}
		}
		return append(dst, '}')
	}
	return strconv.AppendInt(dst, v.Int(), 10)
}

// LogicalText returns a decimal, a date or a time as Java prints it; false for values of other schemas.
func LogicalText(s *Schema, v Value) (text string, logical bool) {
	out, logical := appendLogical(nil, Datum{s, v}, false)
	return string(out), logical
}

func appendLogical(dst []byte, d Datum, exact bool) ([]byte, bool) {
	if !d.Schema.logicalRow().IsKafka() {
		return dst, false
	}
	if unscaled, scale, ok := d.Decimal(); ok {
		return append(dst, DecimalText(unscaled, scale)...), true
	}
	if at, ok := d.Time(); ok {
		return appendJavaDate(dst, at, exact), true
	}
	return dst, false
}

// appendJavaDate appends a time as java.util.Date prints it, with the fraction of a second if exact is set.
func appendJavaDate(dst []byte, at time.Time, exact bool) []byte {
	layout := "Mon Jan 02 15:04:05 UTC "
	if exact {
		layout = "Mon Jan 02 15:04:05.999999999 UTC "
	}
	return strconv.AppendInt(at.AppendFormat(dst, layout), int64(at.Year()), 10)
}

// HashOrder returns the entries of a map in the order in which Java's HashMap gives them, so that texts written by us and by Java
// are the same bytes: by bucket, and in a bucket by insertion.
func HashOrder(entries []Entry) []Entry {
	if len(entries) < 2 {
		return entries
	}
	buckets := uint32(16)
	for uint32(len(entries)) > buckets/4*3 {
		buckets *= 2
	}
	// Each sort key has the bucket of an entry above its index, so that sorting the numbers keeps the order within a bucket.
	var few [32]uint64
	sortKeys := slices.Grow(few[:0], len(entries))
	for i := range entries {
		sortKeys = append(sortKeys, uint64(spread(hashOf(entries[i].Key))&(buckets-1))<<32|uint64(i))
	}
	if slices.IsSorted(sortKeys) {
		return entries
	}
	slices.Sort(sortKeys)
	out := make([]Entry, len(entries))
	for i, sortKey := range sortKeys {
		out[i] = entries[uint32(sortKey)]
	}
	return out
}

func spread(h uint32) uint32 { return h ^ h>>16 }

// hashOf is Java's hashCode of a key.
func hashOf(v Value) uint32 {
	switch v.Type() {
	case TypeString:
		return hashString(v.Str())
	case TypeInt8, TypeInt16, TypeInt32:
		return uint32(v.num)
	case TypeInt64, TypeFloat64:
		return uint32(v.num ^ v.num>>32)
	case TypeFloat32:
		return math.Float32bits(float32(v.Float()))
	case TypeBoolean:
		if v.num == 1 {
			return 1231
		}
		return 1237
	}
	return 0
}

func hashString(s string) uint32 {
	var h uint32
	for i := 0; i < len(s); i++ {
		if s[i] >= utf8.RuneSelf {
			h = 0
			for _, r := range s {
				if r > 0xffff {
					high, low := utf16.EncodeRune(r)
					h = (h*31+uint32(high))*31 + uint32(low)
					continue
				}
				h = h*31 + uint32(r)
			}
			return h
		}
		h = h*31 + uint32(s[i])
	}
	return h
}
