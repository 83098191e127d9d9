package plan

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"strings"
)

// Compare orders two values that are not null. Texts are ordered by their bytes. Values of different types are an error.
func Compare(a, b Value) (int, error) {
	switch {
	case a.Kind.Numeric() && b.Kind.Numeric():
		return compareNumbers(a, b), nil
	case a.Kind == JSON && b.Kind == JSON:
		return strings.Compare(a.canonicalJSON(), b.canonicalJSON()), nil
	case a.Kind == Interval && b.Kind == Interval:
		return cmp.Compare(a.length(), b.length()), nil
	case a.Kind == b.Kind && (a.Kind == Text || a.Kind == Bytes):
		return strings.Compare(a.s, b.s), nil
	case a.Kind == b.Kind, a.Kind.instant() && b.Kind.instant():
		return cmp.Compare(a.n, b.n), nil
	}
	if fitted, ok := fit(b, a.Kind); ok {
		order, err := Compare(a, fitted)
		if order == 0 && a.Kind.instant() && b.hasNanoseconds() {
			order = -1
		}
		return order, err
	}
	if fitted, ok := fit(a, b.Kind); ok {
		order, err := Compare(fitted, b)
		if order == 0 && b.Kind.instant() && a.hasNanoseconds() {
			order = 1
		}
		return order, err
	}
	return 0, fmt.Errorf("%s cannot be compared with %s", a.describe(), b.describe())
}

// CheckComparable returns an error if no comparison can take the types of two values that are not null.
func CheckComparable(a, b Value) error {
	if _, decided, err := new(comparer).compareDeclared(&a, &b); decided || err != nil {
		return err
	}
	_, err := Compare(a, b)
	return err
}

// fit converts a value to the kind that it is compared with, where no cast is needed for that.
func fit(v Value, kind Kind) (fitted Value, ok bool) {
	var err error
	switch {
	case kind.instant():
		fitted, err = asTime(v)
	case !v.untyped:
		return Value{}, false
	case kind.Numeric():
		fitted, err = asNumber(v)
	case kind == Bool:
		fitted, err = asBool(v)
	case kind == Interval:
		fitted, err = asInterval(v)
	default: // JSON and bytes are compared with the text as it is
		fitted = Value{Kind: kind, untyped: true, s: v.s}
	}
	return fitted, err == nil
}

// AppendKey appends bytes that are equal for the values of one group: 1 and 1.0 have the same, "1" has others.
// Strings that are the same time have the same.
func (v Value) AppendKey(b []byte) []byte {
	if v.Kind == Text && v.origin == fromIntervalColumn {
		if exact, is := secondsIn(v.s); !is || exact.trimmed().scale <= 6 { // an interval has no nanoseconds
			v = v.duration()
		}
	}
	if v.Kind == Text && v.origin != fromCast {
		if t, ok := TimeOf(v.s); ok && t.Nanosecond()%1000 == 0 {
			v = instant(t.UnixMicro())
		}
	}
	switch v.Kind {
	case Int, Decimal, Float:
		if exact, err := v.exact(); err == nil && exact.Kind != Float {
			v = exact.trimmed()
		}
		if v.Kind = max(v.Kind, Decimal); v.big != nil {
			return append(v.big.Append(binary.AppendVarint(append(b, 0xff), int64(v.scale)), 10), 0)
		}
	case Date:
		v.Kind = Time
	case Interval:
		v.n, v.scale = v.length(), 0
	case JSON:
		v.s = v.canonicalJSON()
		fallthrough
	case Text, Bytes:
		return append(binary.AppendUvarint(append(b, byte(v.Kind)), uint64(len(v.s))), v.s...)
	}
	return binary.AppendVarint(binary.AppendVarint(append(b, byte(v.Kind)), int64(v.scale)), v.n)
}

// AppendJoinKey appends bytes that are equal for values which Compare may find equal, such as the key "7" and the field 7.
func (v Value) AppendJoinKey(b []byte) []byte {
	if v.origin == fromDateColumn || v.origin == fromTimestampColumn {
		if sign := v.infinity(); sign != 0 {
			v = float(math.Inf(sign))
		}
	}
	if v.Kind == Text {
		if n, ok := numberOf(strings.TrimSpace(v.s)); ok {
			v = n
		} else if n, ok := nonFiniteText(v.s); ok {
			v = n
		} else if t, ok := TimeOf(v.s); ok {
			v = instant(t.UnixMicro())
		} else if d, ok := durationKey(v.s); ok {
			v = d
		}
	}
	switch {
	case v.Kind == Interval: // a record may have it as its microseconds
		v = Value{Kind: Decimal, n: v.length()}
	case v.Kind.instant():
		v = Value{Kind: Decimal, n: v.n, scale: 3}
	case v.Kind == Bool:
		v = TextOf(v.String())
	case v.Kind == Bytes:
		v.Kind = Text
	}
	if v.Kind == Text { // so that the comparison sees strings that differ only in padding
		v.s = strings.TrimRight(v.s, " ")
	}
	return v.AppendKey(b)
}
