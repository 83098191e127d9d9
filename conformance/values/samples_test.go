package values

import (
	"fmt"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/schema/logical"
)

// A sample is a value that is easy to get wrong.
type sample struct {
	name string
	*logical.Type
	base    string // the type of Connect, or uint64
	literal string // as PostgreSQL would take it; bytes are in hexadecimal
	shape   shape
}

// A shape is what surrounds the value in the field v of its record.
type shape string

const (
	bare     shape = ""
	inArray  shape = "array"  // its only element
	inMap    shape = "map"    // at the key n
	inStruct shape = "struct" // the field n
	inUnion  shape = "union"  // the second branch, after a double
	asNull   shape = "null"   // the value is the field's default, and the record has null
)

var primitives = []struct {
	base     string
	literals []string
}{
	{"boolean", []string{"false"}},
	{"int32", []string{"-2147483648"}},
	{"int64", []string{"-9007199254740993", "9223372036854775807"}},
	{"uint64", []string{"9223372036854775809"}},
	{"float", []string{"0.1", "-1.1754944e-38"}},
	{"double", []string{"NaN", "Infinity", "-0.0", "0.7999999999999999", "1.7976931348623157e+308"}},
	{"string", []string{"0042", "1962-07-09", "", "ß\u2029\U0001F980 \"q\" \\n"}},
	{"bytes", []string{"c3287f00ff"}},
}

const (
	pointWKB     = "0101000000000000000000f83f00000000000002c0" // POINT(1.5 -2.25)
	geometrySRID = 4326
)

// literalsOf returns values of a logical type. They have all the digits that its unit allows, or that a format of the type has.
func literalsOf(t *logical.Type) []string {
	fractions := map[time.Duration][]string{time.Millisecond: {".987"}, time.Microsecond: {".987654"}, time.Nanosecond: {".987654321"},
		0: {".987654", ".000000001"}}[t.Unit]
	if t.Protobuf != "" {
		fractions = append(fractions, ".987654321")
	}
	each := func(prefix, zone string) (all []string) {
		for _, fraction := range fractions {
			all = append(all, prefix+fraction+zone)
		}
		return all
	}
	zone := "Z"
	if t.Zoned && t.Carrier == logical.String {
		zone = "-03:30"
	}
	switch t.Kind {
	case logical.Date:
		return []string{"1962-07-09", "1492-10-12"} // before 1970, and before the Gregorian calendar
	case logical.Time:
		return each("19:58:57", zone)
	case logical.Timestamp:
		return append(each("1969-12-31T19:58:57", zone), "2031-03-30T02:30:00"+fractions[0]+zone)
	case logical.Duration:
		if t.Carrier == logical.String {
			return []string{"P1Y2M3DT4H5M6.000007S"}
		}
		return []string{"P0Y0M0DT-26H-5M-6.000007S"}
	case logical.Year:
		return []string{"2155"}
	case logical.Decimal:
		return []string{"-1.28", "98765432109876543210987654321.123456789", "0.000000000000000000000255", "9876543210987654321987e2"}
	case logical.JSON:
		return []string{`{"n": 9007199254740993}`}
	case logical.XML:
		return []string{"<a>&amp;</a>"}
	case logical.UUID:
		return []string{"fedcba98-7654-4210-8123-456789abcdef"}
	case logical.Enum:
		return []string{"large"}
	case logical.Bits:
		return []string{"0010000011"}
	case logical.Point, logical.Geometry:
		return []string{pointWKB}
	}
	return nil
}

// allSamples returns the samples of every type.
func allSamples(t *testing.T) (all []sample) {
	add := func(name string, typ *logical.Type, base string, literals []string) {
		for i, literal := range literals {
			all = append(all, sample{fmt.Sprintf("%s_%d", name, i+1), typ, base, literal, bare})
		}
	}
	for _, p := range primitives {
		add(p.base, logical.Plain, p.base, p.literals)
	}
	for typ := range logical.All() {
		if literalsOf(typ) == nil {
			t.Fatalf("%s is of a kind that literalsOf does not know", typ.Name)
		}
		name := strings.ToLower(strings.ReplaceAll(typ.Name[strings.LastIndex(typ.Name, ".")+1:], "-", ""))
		if typ.IsKafka() {
			name = "k" + name
		}
		add(name, typ, string(typ.Carrier), literalsOf(typ))
	}
	for _, c := range []struct {
		name   string
		shapes []shape
	}{
		{"int64_1", []shape{inArray, inUnion, asNull}}, {"double_1", []shape{inArray}}, {"kdecimal_2", []shape{inArray, inMap}},
		{"kdate_1", []shape{inStruct}}, {"ktimestamp_2", []shape{inStruct}}, {"microtimestamp_1", []shape{inArray, inMap}},
	} {
		s := all[slices.IndexFunc(all, func(s sample) bool { return s.name == c.name })]
		for _, shape := range c.shapes {
			all = append(all, sample{s.name + "_" + string(shape), s.Type, s.base, s.literal, shape})
		}
	}
	return all
}

// decimal returns the unscaled value and the scale of a decimal.
func (s sample) decimal() (unscaled *big.Int, scale int) {
	digits, exponent, _ := strings.Cut(s.literal, "e")
	whole, fraction, _ := strings.Cut(digits, ".")
	unscaled, _ = new(big.Int).SetString(whole+fraction, 10)
	shift, _ := strconv.Atoi(exponent)
	return unscaled, len(fraction) - shift
}

func (s sample) precision() int {
	unscaled, scale := s.decimal()
	return max(len(new(big.Int).Abs(unscaled).String()), scale)
}

// twosComplement returns an integer in big-endian order.
func twosComplement(n *big.Int) []byte {
	size := n.BitLen()/8 + 1
	return new(big.Int).Mod(n, new(big.Int).Lsh(big.NewInt(1), uint(8*size))).FillBytes(make([]byte, size))
}

// packedBits returns a string of 0 and 1 in little-endian order.
func packedBits(bits string) []byte {
	n, _ := new(big.Int).SetString(bits, 2)
	packed := n.FillBytes(make([]byte, (len(bits)+7)/8))
	slices.Reverse(packed)
	return packed
}

var (
	isoTime     = regexp.MustCompile(`^(\d{4}-\d\d-\d\d)?[T ]?(?:(\d\d):(\d\d):(\d\d(?:\.\d+)?))?(Z|[-+]\d\d(?::?\d\d)?)?$`)
	javaDate    = regexp.MustCompile(`^\w{3} (\w{3} \d\d) (\S+) UTC (\d{4})$`)
	isoDuration = regexp.MustCompile(`^P(?:(-?\d+)Y)?(?:(-?\d+)M)?(?:(-?\d+)D)?(?:T(?:(-?\d+)H)?(?:(-?\d+)M)?(?:(-?[\d.]+)S)?)?$`)
)

// weighted returns the sum of some numbers, each times its weight. An empty number is 0.
func weighted(numbers []string, weights ...int64) *big.Rat {
	sum := new(big.Rat)
	for i, number := range numbers {
		if n, ok := new(big.Rat).SetString(number); ok {
			sum.Add(sum, n.Mul(n, big.NewRat(weights[i], 1)))
		}
	}
	return sum
}

// secondsOf returns the seconds since 1970 or since midnight in UTC, or nil for a text that is no date or time.
// It shares no code with package logical.
func secondsOf(text string) *big.Rat {
	if m := javaDate.FindStringSubmatch(text); m != nil {
		day, _ := time.Parse("Jan 02 2006", m[1]+" "+m[3])
		text = day.Format(time.DateOnly) + "T" + m[2]
	}
	m := isoTime.FindStringSubmatch(text)
	if m == nil || m[1] == "" && m[2] == "" {
		return nil
	}
	seconds := weighted(m[2:5], 3600, 60, 1)
	if day, err := time.Parse(time.DateOnly, m[1]); err == nil {
		seconds.Add(seconds, big.NewRat(day.Unix(), 1))
	}
	if zone := strings.ReplaceAll(m[5], ":", ""); len(zone) > 1 {
		sign := map[byte]int64{'+': 1, '-': -1}[zone[0]]
		seconds.Sub(seconds, weighted([]string{zone[1:3], zone[3:]}, sign*3600, sign*60))
	}
	return seconds
}

// durationOf returns the months and the seconds of a duration in ISO 8601, or nil.
func durationOf(text string) (months, seconds *big.Rat) {
	m := isoDuration.FindStringSubmatch(text)
	if m == nil {
		return nil, nil
	}
	return weighted(m[1:3], 12, 1), weighted(m[3:], 86400, 3600, 60, 1)
}

func (s sample) seconds() *big.Rat {
	if s.Kind == logical.Duration {
		_, seconds := durationOf(s.literal)
		return seconds
	}
	return secondsOf(s.literal)
}

// count returns a time or a duration in a unit. It is a fraction if the value is finer.
func (s sample) count(unit time.Duration) *big.Rat {
	return new(big.Rat).Mul(s.seconds(), big.NewRat(int64(time.Second), int64(unit)))
}

// fits reports whether a column or a format with this unit holds the value.
func (s sample) fits(unit time.Duration) bool {
	return unit == 0 || !s.IsTemporal() || s.count(unit).IsInt()
}

func (s sample) isFinite() bool { return s.literal != "NaN" && s.literal != "Infinity" }

// text returns the value of a sample whose carrier is a string.
func (s sample) text() string {
	if s.Kind == logical.Date {
		return s.literal + "Z"
	}
	return s.literal
}
