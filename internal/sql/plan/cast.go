package plan

import (
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// castTypes has the types by their names in a cast. The type string is a text as Millrace prints it.
var castTypes = map[string]TypeID{
	"text": TypeText, "varchar": TypeText, "string": TypeText, "bool": TypeBool, "boolean": TypeBool,
	"smallint": TypeInt, "int2": TypeInt, "int": TypeInt, "integer": TypeInt, "int4": TypeInt, "bigint": TypeBigint, "int8": TypeBigint,
	"numeric": TypeNumeric, "decimal": TypeNumeric, "real": TypeReal, "float4": TypeReal, "float": TypeDouble, "double": TypeDouble,
	"float8": TypeDouble, "date": TypeDate, "timestamp": TypeTimestamp, "timestamptz": TypeTimestampTZ, "time": TypeTime,
	"interval": TypeInterval, "json": TypeJSONB, "jsonb": TypeJSONB, "uuid": TypeUUID, "bytea": TypeBytea,
}

func (s scope) cast(e *syntax.Expr) node {
	typeName, isArray := strings.CutSuffix(e.Text, "[]")
	to, known := castTypes[typeName]
	switch {
	case !known:
		s.fail(e, "there is no type %s; the types are text, int, bigint, numeric, real, double precision, boolean, "+
			"timestamp, timestamptz, date, time, interval, uuid, bytea and jsonb", e.Text)
	case len(e.Args) > 3, len(e.Args) > 1 && to != TypeNumeric:
		s.fail(e, "only numeric takes a precision and a scale")
	}
	n := s.compile(e.Args[0])
	if isArray {
		return s.castToArray(e, n, arrayType(Type{ID: to}))
	}
	if e.Text == "string" {
		return s.strict(e, []node{n.asStored()}, func(v []Value) (Value, error) { return TextOf(v[0].String()), nil }).asID(TypeText)
	}
	if n = s.castTo(e, n, to); len(e.Args) == 1 {
		return n
	}
	args := append(append([]node{n}, s.all(e.Args[1:])...), constant(integer(0)))
	if args[1].constant.Kind != Int || args[2].constant.Kind != Int {
		s.fail(e, "the precision and the scale are whole numbers")
	}
	return s.strict(e, args, func(v []Value) (Value, error) { return castFixed(v[0], v[1].n, v[2].n) }).asID(TypeNumeric)
}

// castTo compiles a cast that the statement writes. Unlike coerce, it drops nanoseconds.
func (s scope) castTo(e *syntax.Expr, n node, to TypeID) node {
	if n = s.byValue(e, n); !castable(n.typ.ID, to) {
		s.fail(e, "%s cannot be cast to %s", n.typ.ID, to)
	}
	if n.at = e; to == TypeText {
		return s.castToText(e, n)
	}
	if (to == TypeInt || to == TypeBigint) && n.typ.ID.isExact() { // a computed integer may have more than 64 bits
		n = n.asID(TypeNumeric)
	}
	if n = s.coerceTo(e, n, to); to == TypeDate || !to.isTemporal() {
		return n
	}
	return s.strict(e, []node{n}, s.watching(e, sawNanoseconds, haveNanoseconds, func(v []Value) (Value, error) {
		if v[0].s = ""; to == TypeTimestampTZ {
			v[0].origin = 0
		}
		return v[0], nil
	})).asID(to)
}

// castable reports whether a cast can succeed for some values. A time and a number convert to each other as milliseconds since 1970.
func castable(from, to TypeID) bool {
	switch {
	case from <= TypeUnknown, from == to, from == TypeJSONB, from.isText(), to == TypeText, to == TypeJSONB:
		return true
	case to == TypeBool:
		return from.isNumber()
	case to.isNumber():
		return from.isNumber() || from == TypeBool || from.isInstant() || from == TypeMicroseconds
	case to.isInstant():
		return from.isInstant() || from.isNumber()
	case to == TypeTime:
		return from.isTemporal() || from.isNumber()
	case to == TypeInterval:
		return from.isDuration()
	}
	return to == TypeBytea && from == TypeBits
}

// converter converts a value that is not null.
type converter = func(Value) (Value, error)

// conversion returns the cast between two types, or nil if their values are the same.
func conversion(from, to Type) converter {
	x, y := from.ID, to.ID
	switch {
	case x == y, y == TypeBigint && x == TypeInt, x.isBytes() && y.isBytes():
		return nil
	case x == TypeJSONB && y != TypeText: // JSON's null converts to null
		convert := conversion(Type{}, to)
		return func(v Value) (Value, error) {
			switch {
			case v.IsJSONNull():
				return Value{origin: fromJSONNull}, nil
			case convert == nil:
				return v, nil
			}
			return convert(v)
		}
	case y == TypeDynamic && (x == TypeInt || x == TypeBigint):
		return castDecimal
	case y == TypeDynamic && x == TypeChar:
		return textWriter(from)
	case y == TypeDynamic, y == TypeRecord, y == TypeMap:
		if x == TypeUnknown && y != TypeDynamic {
			return castJSON
		}
		return nil
	case y == TypeUUID:
		return castUUID
	case y == TypeChar && x.isText():
		return nil
	case y.isText():
		return textWriter(from)
	case y.isBytes():
		return castBytes
	case y.isInstant():
		return instantCaster(from, y)
	case y == TypeArray:
		return to.castArray
	case y == TypeNumeric && x.isFloat():
		return func(v Value) (Value, error) { return floatAsDecimal(v, x) }
	case y.isFloat():
		return func(v Value) (Value, error) { return castFloat(v, y) }
	case y == TypeInterval && x == TypeMicroseconds:
		return func(v Value) (Value, error) {
			us, err := whole(v, nearest)
			return Value{Kind: Interval, n: us}, err
		}
	}
	return map[TypeID]converter{TypeBool: castBool, TypeInt: castInt, TypeBigint: castInt, TypeNumeric: castDecimal, TypeTime: castClock,
		TypeTimeTZ: castClock, TypeInterval: asInterval, TypeMicroseconds: castDecimal, TypeJSONB: castJSON}[y]
}

// instantCaster returns the cast to a date or a timestamp. As in PostgreSQL, a type without a zone ignores the offset in a text. A
// string of plain JSON is the instant that it names, whatever it is cast to.
func instantCaster(from Type, to TypeID) converter {
	ignoresOffset := to != TypeTimestampTZ && (from.ID == TypeUnknown || from.ID.isText() && !from.sampled)
	return func(v Value) (t Value, err error) {
		switch sign := infinityIn(v.s); {
		case v.Kind.instant():
			t = v
		case sign != 0:
			t = infinite(Time, sign)
		default:
			if t, err = asTime(loosened(v)); v.hasNanoseconds() {
				t.s = v.s
			}
		}
		if at, _ := TimeOf(v.s); ignoresOffset {
			if _, offset := at.Zone(); offset != 0 {
				t.n, t.s = t.n+int64(offset)*second, ""
			}
		}
		switch {
		case to != TypeDate:
			if t.Kind == Date {
				t = instant(t.n)
			}
			return t, err
		case t.IsInfinite():
			return Value{Kind: Date, n: t.n}, err
		}
		return Value{Kind: Date, n: floorTo(t.n, day)}, err
	}
}

// castClock returns the time of day.
func castClock(v Value) (Value, error) {
	if v.Kind == Clock {
		return v, nil
	}
	if v.Kind == Text {
		if d, is := intervalOf(strings.TrimSuffix(v.s, "Z")); is && d.scale == 0 && 0 <= d.n && d.n <= day {
			if d = (Value{Kind: Clock, n: d.n}); v.hasNanoseconds() {
				d.s = v.s
			}
			return d, nil
		}
	}
	if v.Kind == Interval {
		return timeOfDay(v.n), nil
	}
	t, err := asTime(loosened(v))
	if err != nil && v.Kind == Text {
		err = fmt.Errorf("%s is not a time of day; write one as '18:30:00'", v.describe())
	}
	return timeOfDay(t.n), err
}

func loosened(v Value) Value {
	v.untyped = v.Kind == Text
	return v
}

// castNumber makes a time its milliseconds since 1970.
func castNumber(v Value) (Value, error) {
	switch {
	case v.Kind == Bool:
		return integer(v.n), nil
	case v.IsInfinite():
		return Value{}, errTimeRange
	case v.Kind.instant():
		return Value{Kind: Decimal, n: v.n, scale: 3}.trimmed(), nil
	}
	return asNumber(loosened(v))
}

func castInt(v Value) (Value, error) {
	if v.Kind == Float {
		if v = float(math.RoundToEven(v.float())); -1<<63 <= v.float() && v.float() < 1<<63 {
			return integer(int64(v.float())), nil
		}
	}
	v, err := castNumber(v)
	if err != nil {
		return Value{}, err
	}
	return asInt(v)
}

func castDecimal(v Value) (Value, error) {
	v, err := castNumber(v)
	if err == nil && !v.nonFinite() {
		v, err = v.exact()
	}
	v.Kind, v.origin = max(v.Kind, Decimal), 0
	return v, err
}

// floatAsDecimal keeps the digits that a float always holds, as PostgreSQL does.
func floatAsDecimal(v Value, from TypeID) (Value, error) {
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(v.float(), 'e', reliableDigits(from == TypeReal)-1, 64), 64)
	return castDecimal(float(rounded))
}

func reliableDigits(isReal bool) int {
	if isReal {
		return 6
	}
	return 15
}

func castFloat(v Value, to TypeID) (Value, error) {
	v, err := castNumber(v)
	if err != nil {
		return Value{}, err
	}
	return conform(v, to)
}

func castBool(v Value) (Value, error) {
	if v.Kind.Numeric() {
		return boolean(compareNumbers(v, integer(0)) != 0), nil
	}
	return asBool(loosened(v))
}

// castJSON reads JSON that stands in a text.
func castJSON(v Value) (Value, error) {
	switch {
	case v.Kind == Text:
		text, valid := document(v.s)
		if !valid {
			return Value{}, errors.New(v.describe() + " is not valid JSON")
		}
		return jsonbOf(text), nil
	case v.Kind == JSON:
		return v, nil
	}
	return fromJSON(view(v.appendElement(nil))), nil
}

// castUUID takes the forms that PostgreSQL takes: in either case, with or without braces and hyphens.
func castUUID(v Value) (Value, error) {
	raw, err := hex.DecodeString(strings.ReplaceAll(strings.Trim(v.s, "{}"), "-", ""))
	if v.Kind != Text || err != nil || len(raw) != 16 {
		return Value{}, fmt.Errorf("%s is not a UUID", v.describe())
	}
	return TextOf(fmt.Sprintf("%x-%x-%x-%x-%x", raw[:4], raw[4:6], raw[6:8], raw[8:10], raw[10:])), nil
}

func castBytes(v Value) (Value, error) {
	digits, isHex := strings.CutPrefix(v.s, hexPrefix)
	raw, err := hex.DecodeString(digits)
	switch {
	case v.Kind == Bytes, v.Kind == Text && !strings.Contains(v.s, `\`):
		return Value{Kind: Bytes, s: v.s}, nil
	case v.Kind == Text && isHex && err == nil:
		return Value{Kind: Bytes, s: view(raw)}, nil
	}
	return Value{}, fmt.Errorf(`%s is not a bytea; write one as '\x00ff'`, v.describe())
}

// textWriter returns the function that writes the values of a type as PostgreSQL does, or nil if they are such texts.
func textWriter(t Type) converter {
	write := func(f func(Value) string) converter {
		return func(v Value) (Value, error) { return TextOf(f(v)), nil }
	}
	switch id := t.ID; {
	case id == TypeChar:
		return write(func(v Value) string { return strings.TrimRight(v.s, " ") })
	case id.isText():
		return nil
	case id == TypeJSONB:
		return write(func(v Value) string { return jsonbText(view(v.appendElement(nil))) })
	case id == TypeArray:
		return t.arrayText
	}
	return write(func(v Value) string { return v.postgresText(t.ID != TypeTimestamp && !v.isLocalTime()) })
}

// postgresText is String, except that a time is written as in PostgreSQL.
func (v Value) postgresText(zoned bool) string {
	switch {
	case v.Kind == Interval && strings.HasSuffix(v.s, "s"): // PostgreSQL has no type for Protobuf's Duration
		return v.s
	case v.Kind.duration():
		return v.intervalText()
	case !v.Kind.instant() || v.IsInfinite():
		return v.String()
	}
	at, layout, era := v.time(), "-01-02 15:04:05.999999", ""
	if v.Kind == Date {
		layout = strings.TrimPrefix(time.DateOnly, "2006")
	} else if zoned {
		era = "+00"
	}
	year := at.Year()
	if year < 1 {
		year, era = 1-year, era+" BC"
	}
	return fmt.Sprintf("%04d%s%s", year, at.Format(layout), era)
}
