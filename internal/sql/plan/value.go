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

// Kind is the type of a value. A field has no type of its own: each record decides.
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
	JSON // an object or an array
	Bytes
)

// String returns the name of the kind for people.
func (k Kind) String() string {
	return [...]string{"null", "boolean", "number", "number", "number", "text", "time", "time", "interval", "json", "bytes"}[k]
}

// Numeric reports whether the kind is a number.
func (k Kind) Numeric() bool { return Int <= k && k <= Float }

func (k Kind) instant() bool { return k == Time || k == Date }

// Value is one cell. The zero value is null. A value that comes from a record points into that record; Clone makes one that lasts.
type Value struct {
	Kind Kind
	// untyped marks a text that takes the type of what it is compared with: a constant in quotes, a header, a key or a value without a format.
	untyped bool
	origin  origin
	payload bool     // see Datum.Payload
	scale   int32    // digits behind the point; of an interval: months
	n       int64    // the digits of an exact number, the bits of a float, microseconds, 1 for true
	s       string   // text, JSON or bytes
	big     *big.Int // the digits of an exact number if n cannot hold them; never changed
}

// origin says where a value comes from, if that changes how it is compared or printed.
type origin uint8

const (
	fromRecord       origin = iota + 1 // a key, a value or a header of plain text: it is ordered as a number if it is one
	fromCast                           // the result of ::text: it is ordered by its bytes
	fromZone                           // the result of AT TIME ZONE: a local time in that zone, printed without Z
	fromZoneUTC                        // the same for the zone UTC, whose local time can be compared with an instant
	fromDate                           // a date plus or minus an interval: AT TIME ZONE treats it as a local time in that zone
	fromTimestamp                      // the result of ::timestamp: AT TIME ZONE refuses it
	fromClock                          // the result of ::time: with an interval added, it starts again at midnight
	fromCarry                          // an interval that PostgreSQL divides otherwise into days and hours, such as 36 hours
	fromJSONNull                       // a null that is written in JSON: jsonb_typeof tells it from a missing field
	fromQuotes                         // a constant in quotes: compared with an integer, its digits are an integer
	fromNegativeZero                   // -0 in a record: it keeps the sign of a double, but is exact, so that it does not make a sum inexact
	fromUUID                           // a column of the type uuid: the case of a constant does not count
	fromEnum                           // a label of an enumeration, whose order is not that of its bytes
	fromTextColumn                     // a column whose schema says that it is a text or a varchar, or a function of it: its trailing spaces count
	fromCastOperand                    // a function of a ::text: no comparison with it is ambiguous, but it may be a time, unlike the cast itself

	// The origins from here on are the types that a schema declares for a field; see declared.go. The value stays as its JSON has it.
	fromTimeColumn      // a string with a time of day
	fromIntervalColumn  // a string of ISO 8601, or a number of microseconds
	fromDateColumn      // a string, whose year has seven digits for an infinity
	fromTimestampColumn // a string, or a number for an infinity
	fromBytesColumn     // a string such as \x00ff
	fromBitsColumn      // a bit string, as the string of its bytes
	fromArrayColumn     // an array of SQL
	fromJSONColumn      // an array or an object of the type json, a part of one, or the result of ::json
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
	switch v.Kind {
	case Bool:
		return strconv.FormatBool(v.n != 0)
	case Int, Decimal:
		return v.exactText()
	case Float:
		return floatText(v.float())
	case Time:
		if v.isLocalTime() {
			return v.time().Format("2006-01-02T15:04:05.999999")
		}
		return v.time().Format(time.RFC3339Nano)
	case Date:
		return v.time().Format(time.DateOnly)
	case Interval:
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

func floatText(f float64) string {
	switch size := math.Abs(f); {
	case math.IsInf(f, 0):
		return strings.TrimPrefix(fmt.Sprint(f), "+") + "inity"
	case size == 0 || size >= 1e-4 && size < 1e15:
		return strconv.FormatFloat(f, 'f', -1, 64)
	}
	return strconv.FormatFloat(f, 'e', -1, 64)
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
			return append(b, floatText(v.float())...)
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
