package plan

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"
	"unsafe"
)

// Kind is how a value is represented. The type of its expression decides that, unless it is dynamic; see TypeID.
type Kind uint8

// The kinds of values.
const (
	Null Kind = iota
	Bool
	Int     // PostgreSQL's bigint, but it does not overflow; a division drops the remainder
	Decimal // PostgreSQL's numeric: every number of a record that has no exponent
	Float
	Text
	Time // in UTC
	Date
	Interval
	JSON // an object, an array, or the null of a jsonb
	Bytes
	Clock // a time of day
)

// String returns the name of the kind for people.
func (k Kind) String() string {
	return [...]string{"null", "boolean", "number", "number", "number", "text", "time", "time", "interval", "json", "bytes", "time"}[k]
}

// Numeric reports whether the kind is a number.
func (k Kind) Numeric() bool { return Int <= k && k <= Float }

func (k Kind) exact() bool    { return k == Int || k == Decimal }
func (k Kind) instant() bool  { return k == Time || k == Date }
func (k Kind) duration() bool { return k == Interval || k == Clock }

// Value is one cell. The zero value is null. A value that comes from a record points into that record; Clone makes one that lasts.
type Value struct {
	Kind Kind
	// untyped marks a text that takes the type of what it is compared with: a constant in quotes, a header, a key or a value without a format.
	untyped bool
	origin  origin
	payload bool     // see Datum.Payload
	scale   int32    // digits behind the point; of an interval: months; of a float: 32 for a real
	n       int64    // the digits of an exact number, the bits of a float, microseconds (of an interval: with its days), 1 for true
	s       string   // text, JSON or bytes; of a time or an interval: its text in a record, which may have nanoseconds
	big     *big.Int // the digits of an exact number if n cannot hold them; of an interval: see days. It is never changed.
}

// origin is what a value must say by itself, because the values of one expression differ in it, or because its type is not at hand.
type origin uint8

const (
	fromRecord       origin = iota + 1 // a key, a value or a header of plain text: it is ordered as a number if it is one
	fromZone                           // the result of AT TIME ZONE: a local time in that zone, printed without Z
	fromJSONNull                       // a null that is written in plain JSON: jsonb_typeof tells it from a missing field
	fromNegativeZero                   // -0 in plain JSON: it keeps the sign of a double, but is exact, so that it does not make a sum inexact
	fromOtherType                      // a value of a record that does not fit the type of its column; see scope.checked

	// These mark a text that is the key of a group, and tell AppendKey which other texts equal it.
	keyAsChar
	keyAsCitext
	keyAsCollated
)

// ValueSize is the memory of a Value in bytes, without what it points to.
const ValueSize = int(unsafe.Sizeof(Value{}))

func boolean(b bool) Value {
	if b {
		return Value{Kind: Bool, n: 1}
	}
	return Value{Kind: Bool}
}

func integer(n int64) Value     { return Value{Kind: Int, n: n} }
func float(f float64) Value     { return Value{Kind: Float, n: int64(math.Float64bits(f))} }
func untyped(s string) Value    { return Value{Kind: Text, untyped: true, s: s} }
func plainText(s string) Value  { return Value{Kind: Text, untyped: true, origin: fromRecord, s: s} }
func instant(us int64) Value    { return Value{Kind: Time, n: us} }
func (v Value) time() time.Time { return time.UnixMicro(v.n).UTC() }

func floatBits(t TypeID) int {
	if t == TypeReal {
		return 32
	}
	return 64
}

// floatOf returns a real or a double precision.
func floatOf(t TypeID, f float64) Value {
	if t != TypeReal {
		return float(f)
	}
	v := float(float64(float32(f)))
	v.scale = 32
	return v
}

// TextOf returns a text as a value.
func TextOf(s string) Value { return Value{Kind: Text, s: s} }

// view returns bytes as a string without copying them.
func view(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// isPartOf reports whether a text lies in the memory of another.
func isPartOf(part, whole string) bool {
	return uintptr(unsafe.Pointer(unsafe.StringData(part)))-uintptr(unsafe.Pointer(unsafe.StringData(whole))) < uintptr(len(whole))
}

// Clone returns the value without a pointer into a record.
func (v Value) Clone() Value {
	v.s = strings.Clone(v.s)
	return v
}

// Size returns about how many bytes of memory a clone points to.
func (v Value) Size() int {
	if v.big != nil {
		return 64 + 8*len(v.big.Bits())
	}
	return Allocated(len(v.s))
}

// Allocated returns at least what the runtime allocates for an object of n bytes.
func Allocated(n int) int { return (n + n/8 + 7) &^ 7 }

// String returns the value as it is printed; null is "".
func (v Value) String() string {
	switch {
	case v.s != "" && (v.Kind.instant() || v.Kind.duration()):
		return v.s
	case v.IsInfinite() && v.n < 0:
		return "-infinity"
	case v.IsInfinite():
		return "infinity"
	}
	switch v.Kind {
	case Bool:
		return strconv.FormatBool(v.n != 0)
	case Int, Decimal:
		return v.exactText()
	case Float:
		return v.floatText()
	case Time:
		if v.isLocalTime() {
			return v.time().Format("2006-01-02T15:04:05.999999")
		}
		return v.time().Format(time.RFC3339Nano)
	case Date:
		return v.time().Format(time.DateOnly)
	case Interval, Clock:
		return v.intervalText()
	case JSON:
		var b bytes.Buffer
		if json.Compact(&b, []byte(v.s)) == nil {
			return printable(b.String())
		}
	case Bytes:
		return `\x` + hex.EncodeToString([]byte(v.s))
	}
	return v.s
}

func (v Value) floatText() string {
	bits, largest := 64, 1e15
	if v.scale == 32 {
		bits, largest = 32, 1e6
	}
	f := v.float()
	switch size := math.Abs(f); {
	case math.IsInf(f, 0):
		return strings.TrimPrefix(fmt.Sprint(f), "+") + "inity"
	case size == 0 || size >= float64(float32(1e-4)) && size < largest && (bits == 32 || size >= 1e-4):
		return strconv.FormatFloat(f, 'f', -1, bits)
	}
	return strconv.FormatFloat(f, 'e', -1, bits)
}

// AppendJSON appends the value as JSON. Numbers keep all their digits.
func (v Value) AppendJSON(b []byte) []byte {
	switch v.Kind {
	case Null:
		return append(b, "null"...)
	case Bool, Int, Decimal, JSON:
		return append(b, strings.ToValidUTF8(v.String(), "\ufffd")...)
	case Float:
		if !v.nonFinite() {
			return append(b, v.floatText()...)
		}
	}
	return AppendQuoted(b, v.String())
}

// appendElement is AppendJSON for a part of a value that the statement can take apart again.
func (v Value) appendElement(b []byte) []byte {
	if v.nonFinite() {
		return AppendFloat(b, v.float(), 64)
	}
	return v.AppendJSON(b)
}

// AppendQuoted appends a text as a string of JSON.
func AppendQuoted(b []byte, s string) []byte {
	plain := 0
	for plain < len(s) && ' ' <= s[plain] && s[plain] < 0x7f && s[plain] != '"' && s[plain] != '\\' {
		plain++
	}
	b = append(append(b, '"'), s[:plain]...)
	for _, c := range s[plain:] {
		switch {
		case c == '"' || c == '\\':
			b = append(b, '\\', byte(c))
		case c == '\n':
			b = append(b, `\n`...)
		case c < ' ' || 0x7f <= c && c < 0xa0:
			b = fmt.Appendf(b, `\u%04x`, c)
		default:
			b = append(b, string(c)...)
		}
	}
	return append(b, '"')
}

// describe names a value in an error.
func (v Value) describe() string {
	if v.Kind == Text {
		return fmt.Sprintf("the string %.40q", v.s)
	}
	return fmt.Sprintf("the %s %.40s", v.Kind, v)
}
