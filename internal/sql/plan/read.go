package plan

import (
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// A record reaches a plan as JSON, which has few types. This file makes the values of a column's type from that JSON.
//
// A record with an older schema may have a value that the type cannot hold. That is an error only when an expression needs the value,
// because a later record may replace it in a table, and the placeholder of a TOAST value is replaced after Fill.

const hexPrefix = `\x`

// Read returns the value of valid JSON as an input of a Scalar. The value points into the text. A time is printed as a computed one is.
func (t Type) Read(json []byte) Value {
	v := t.read(view(json))
	if (v.Kind.instant() || v.Kind.duration()) && t.ID != TypeTimeTZ && !v.hasNanoseconds() {
		v.s = ""
	}
	return v
}

func (t *Type) read(json string) Value {
	if t.ID == TypeDynamic {
		return fromJSON(json)
	}
	if t.sampled {
		v := fromJSON(json)
		if v.Kind == Float && json[0] != '"' {
			v = exactNumber(json)
		}
		return t.adoptSampled(v)
	}
	if t.ID.isFloat() && json != "" && json[0] <= '9' && json[0] != '"' {
		if f, err := strconv.ParseFloat(json, floatBits(t.ID)); err == nil {
			return floatOf(t.ID, f)
		}
	}
	return t.Adopt(fromJSON(json))
}

// readInto is read for a slot of a row. It writes an object, a plain string and a short number in place, which most fields are.
func (t *Type) readInto(v *Value, json string) {
	switch id := t.ID; {
	case json == "":
	case json[0] == '{' && (id == TypeDynamic || id == TypeRecord):
		*v = Value{Kind: JSON, s: json}
		return
	case json[0] == '"':
		if (id == TypeDynamic || id == TypeText || id == TypeString) && strings.IndexByte(json, '\\') < 0 {
			*v = Value{Kind: Text, s: json[1 : len(json)-1]}
			return
		}
	case id == TypeDynamic || id == TypeNumeric:
		if n, scale, is := smallNumber(json); is {
			*v = Value{Kind: Decimal, scale: scale, n: n}
			return
		}
	case id == TypeInt || id == TypeBigint:
		if n, scale, is := smallNumber(json); is && scale == 0 {
			*v = Value{Kind: Int, n: n}
			return
		}
	}
	*v = t.read(json)
}

// smallNumber reads valid JSON if it is a number without a sign or an exponent whose digits an int64 holds.
func smallNumber(json string) (n int64, scale int32, is bool) {
	for i := range min(len(json), smallDigits) {
		switch c := json[i]; {
		case c-'0' <= 9:
			n = 10*n + int64(c-'0')
		case c == '.':
			scale = int32(len(json) - 1 - i)
		default:
			return 0, 0, false
		}
	}
	return n, scale, len(json) <= smallDigits
}

// Adopt converts a value as JSON has it to the type.
func (t *Type) Adopt(v Value) Value {
	if v.Kind == Null && t.ID != TypeDynamic {
		return Value{}
	}
	typed, fits := t.adopted(v)
	if !fits {
		v.origin = fromOtherType
		return v
	}
	typed.payload = v.payload
	return typed
}

func (t *Type) adopted(v Value) (Value, bool) {
	switch id := t.ID; {
	case id == TypeDynamic:
		return v, true
	case id == TypeBool:
		return v, v.Kind == Bool
	case id == TypeInt, id == TypeBigint:
		if v.Kind != Decimal {
			return v, v.Kind == Int
		}
		v = v.trimmed()
		return Value{Kind: Int, n: v.n, big: v.big}, v.scale == 0
	case id == TypeNumeric, id == TypeMicroseconds:
		return v, v.Kind.Numeric()
	case id.isFloat():
		return floatOf(id, v.float()), v.Kind.Numeric()
	case id == TypeUUID:
		return TextOf(strings.ToLower(v.s)), v.Kind == Text
	case id.isText() && v.Kind == Text:
		return TextOf(v.s), true
	case id.isText():
		return TextOf(v.String()), v.Kind != Bytes
	case id.isBytes():
		digits, is := strings.CutPrefix(v.s, hexPrefix)
		raw, err := hex.DecodeString(digits)
		return Value{Kind: Bytes, s: view(raw)}, is && err == nil
	case id.isInstant():
		return t.instantIn(v)
	case id.isDuration():
		return durationIn(id, v)
	case id == TypeJSONB && v.Kind == Text: // a decoder leaves the text of a document that is a scalar in quotes
		if scalar, valid := document(v.s); valid {
			return jsonbOf(scalar), true
		}
		return v, true
	case id == TypeJSONB:
		return v, true
	case id == TypeArray:
		return v, v.Kind == JSON && v.s[0] == '['
	}
	return v, v.Kind == JSON
}

// instantIn reads a date or a timestamp. The value keeps its text, so that it is printed as the record has it, with its nanoseconds.
func (t *Type) instantIn(v Value) (Value, bool) {
	kind := Time
	if t.ID == TypeDate {
		kind = Date
	}
	if v.Kind == Decimal && v.scale == 0 && v.big == nil && kind == Time { // a decoder leaves what is outside the years 1 to 9999 a number
		sign := logical.MicroTimestamp.Infinite(v.n) // the limit is the same for all units
		if sign != 0 || len(t.declared) == 0 {
			return infinite(kind, sign), sign != 0
		}
		meaning, _ := t.declared[0].Meaning()
		if meaning.Unit == 0 {
			return v, false
		}
		us := meaning.Time(v.n).UnixMicro()
		return instant(us), (us < minTime || us >= maxTime) && meaning.Time(v.n).Year() < maxYear
	}
	if v.Kind != Text {
		return v, false
	}
	if at, is := TimeOf(v.s); is && kind == Date {
		return Value{Kind: Date, n: floorTo(at.UnixMicro(), day)}, true
	} else if is {
		return Value{Kind: Time, n: at.UnixMicro(), s: v.s}, true
	}
	if sign := infinityIn(v.s); sign != 0 {
		return infinite(kind, sign), true
	}
	form := logical.ZonedTimestamp
	if kind == Date {
		form = logical.IsoDate
	}
	at, is := form.Parse(v.s)
	if sign := logical.KafkaDate.Infinite(at.Unix() / (day / second)); is && sign != 0 {
		return infinite(kind, sign), true
	}
	return Value{Kind: kind, n: at.UnixMicro(), s: v.s}, is && max(at.Year(), -at.Year()) < maxYear
}

// durationIn reads a time of day or an interval, which keeps its text as a timestamp does.
func durationIn(id TypeID, v Value) (Value, bool) {
	if v.Kind != Text {
		return v, false
	}
	d, is := intervalOf(strings.TrimSuffix(v.s, "Z")) // CDC converts a time with a zone to UTC
	if d.s = v.s; id != TypeInterval {
		d.Kind, d.big = Clock, nil
	}
	return d, is
}

// jsonbOf converts a part of a document. Unlike elsewhere, JSON's null is a value there.
func jsonbOf(json string) Value {
	if json == "null" {
		return Value{Kind: JSON, s: json}
	}
	return fromJSON(json)
}

// partReader returns the reader of the members or elements of a value, which have the type part.
func (t Type) partReader(part Type) func(json string) Value {
	if t.ID == TypeJSONB && part.ID == TypeJSONB {
		return jsonbOf
	}
	return func(json string) (v Value) {
		part.readInto(&v, json)
		return v
	}
}

func errOtherType(v Value, t Type) error {
	if t.sampled {
		return errNotAsSampled(v, t)
	}
	return fmt.Errorf("%s does not fit the type %s of the newest schema; ->> reads a field as text whatever its type, as in value->>'name'",
		v.describe(), t.ID)
}

// checked returns the node of a column, a member or an element, which fails for a value that does not fit its type.
func (s scope) checked(e *syntax.Expr, n node) node {
	if n.typ.ID == TypeDynamic || n.uses == 0 {
		return n
	}
	eval, t := n.eval, n.typ
	n.unchecked = eval
	n.eval = func(row []Value) (Value, error) {
		v, err := eval(row)
		if v.origin == fromOtherType {
			return Value{}, s.placed(e, errOtherType(v, t))
		}
		return v, err
	}
	return n
}

// checkedSlot is checked for a column. A value that fits is returned without a further call, which would copy it.
func (s scope) checkedSlot(e *syntax.Expr, i int, u uses, t Type) node {
	n := s.checked(e, slot(i, u, t))
	if check := n.eval; n.unchecked != nil {
		n.eval = func(row []Value) (Value, error) {
			if row[i].origin == fromOtherType {
				return check(row)
			}
			return row[i], nil
		}
	}
	return n
}

// asStored returns the node of a value that is not needed as its type: it is only shown, or taken apart.
func (n node) asStored() node {
	if n.unchecked != nil {
		n.eval = n.unchecked
	}
	return n
}
