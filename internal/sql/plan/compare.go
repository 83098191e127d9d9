package plan

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"strings"
)

// Compare orders two values that are not null. Texts are ordered by their bytes. Values of different types are an error.
func Compare(a, b Value) (int, error) {
	switch {
	case a.Kind.Numeric() && b.Kind.Numeric():
		return compareNumbers(a, b), nil
	case a.Kind == JSON && b.Kind == JSON:
		return strings.Compare(a.canonicalJSON(), b.canonicalJSON()), nil
	case a.Kind.duration() && b.Kind.duration():
		return compareFinely(cmp.Compare(a.length(), b.length()), &a, &b), nil
	case a.Kind.instant() && b.Kind.instant():
		return compareFinely(cmp.Compare(a.n, b.n), &a, &b), nil
	case a.Kind == b.Kind && (a.Kind == Text || a.Kind == Bytes):
		return strings.Compare(a.s, b.s), nil
	case a.Kind == b.Kind:
		return cmp.Compare(a.n, b.n), nil
	}
	if fitted, ok := fit(b, a.Kind); ok {
		return Compare(a, fitted)
	}
	if fitted, ok := fit(a, b.Kind); ok {
		return Compare(fitted, b)
	}
	return 0, fmt.Errorf("%s cannot be compared with %s", a.describe(), b.describe())
}

// compareFinely lets the nanoseconds decide between two times or intervals whose microseconds have the order 0.
func compareFinely(order int, a, b *Value) int {
	if order != 0 {
		return order
	}
	if order = strings.Compare(a.finerDigits(), b.finerDigits()); a.Kind.duration() && a.n < 0 {
		return -order
	}
	return order
}

// fit converts a dynamic value to the kind that it is compared with, where no cast is needed for that.
func fit(v Value, kind Kind) (fitted Value, ok bool) {
	var err error
	switch {
	case kind.instant():
		fitted, err = asTime(v)
		fitted.s = v.s
	case !v.untyped:
		return Value{}, false
	case kind.Numeric():
		fitted, err = asNumber(v)
	case kind == Bool:
		fitted, err = asBool(v)
	case kind.duration():
		fitted, err = asInterval(v)
	default: // JSON and bytes are compared with the text as it is
		fitted = Value{Kind: kind, untyped: true, s: v.s}
	}
	return fitted, err == nil
}

// AppendKey appends bytes that are equal for the values of one group: 1 and 1.0 have the same, "1" has others.
// The value must come from an expression that the plan has made a key; see resolver.grouped. The state of a view has these bytes.
func (v Value) AppendKey(b []byte) []byte {
	if v.Kind.exact() && v.scale == 0 && v.big == nil { // the usual key needs no conversion
		return binary.AppendVarint(append(b, byte(Decimal), 0), v.n)
	}
	switch v.origin {
	case keyAsChar:
		v.s = strings.TrimRight(v.s, " ")
	case keyAsCitext:
		v.s = strings.ToLower(v.s)
	case keyAsCollated:
		v.s = collationKey(v.s)
	}
	switch v.Kind {
	case Int, Decimal, Float:
		if exact, err := v.exact(); err == nil && exact.Kind != Float {
			v = exact.trimmed()
		} else {
			v.scale = 0
		}
		if v.Kind = max(v.Kind, Decimal); v.big != nil {
			return append(v.big.Append(binary.AppendVarint(append(b, bigKeyTag), int64(v.scale)), 10), 0)
		}
	case Time, Date:
		return append(append(binary.AppendVarint(append(b, byte(Time)), v.n), v.finerDigits()...), 0)
	case Interval, Clock:
		return append(append(binary.AppendVarint(append(b, byte(Interval)), v.length()), v.finerDigits()...), 0)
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
	if v.Kind.exact() || v.origin == keyAsCollated {
		return v.AppendKey(b)
	}
	v.origin = 0
	if v.Kind == Text {
		if n, ok := numberOf(strings.TrimSpace(v.s)); ok {
			v = n
		} else if n, ok := nonFiniteText(v.s); ok {
			v = n
		} else if t, ok := TimeOf(v.s); ok {
			v = instant(t.UnixMicro())
		}
	}
	switch {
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
