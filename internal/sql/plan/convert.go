package plan

import (
	"fmt"
	"math"
	"strings"
)

// The functions named as… convert a non-null value to the type that an operator or a function needs, or return an error.

func asNumber(v Value) (Value, error) {
	switch {
	case v.Kind.Numeric():
		return v, nil
	case v.Kind != Text:
	case v.untyped:
		if n, ok := numberOf(strings.TrimSpace(v.s)); ok {
			return n, nil
		}
		if n, ok := nonFiniteText(strings.TrimSpace(v.s)); ok {
			return n, nil
		}
	default:
		if _, ok := numberOf(v.s); ok {
			return Value{}, fmt.Errorf("%s is not a number; ::numeric makes it one", v.describe())
		}
	}
	return Value{}, fmt.Errorf("%s is not a number", v.describe())
}

func asInt(v Value) (Value, error) {
	v, err := asNumber(v)
	if err != nil {
		return Value{}, err
	}
	n, err := whole(v, nearest)
	return integer(n), err
}

func asBool(v Value) (Value, error) {
	if v.Kind == Bool {
		return v, nil
	}
	if v.untyped {
		switch strings.ToLower(strings.TrimSpace(v.s)) {
		case "true", "t", "yes", "y", "on", "1":
			return boolean(true), nil
		case "false", "f", "no", "n", "off", "0":
			return boolean(false), nil
		}
	}
	return Value{}, fmt.Errorf("%s is neither true nor false", v.describe())
}

func asText(v Value) (Value, error) {
	switch v.Kind {
	case Text:
		return TextOf(v.s), nil
	case JSON:
		return TextOf(printable(v.s)), nil
	case Bytes:
		return Value{}, fmt.Errorf("%s are not valid UTF-8", v.describe())
	}
	return TextOf(v.postgresText(!v.isLocalTime())), nil
}

// asTime takes texts, and numbers as milliseconds since 1970: JSON has no times.
func asTime(v Value) (Value, error) {
	if v.Kind.instant() {
		if v.s = ""; v.IsInfinite() {
			return Value{}, errTimeRange
		}
		return v, nil
	}
	if v.Kind == Text {
		if t, ok := TimeOf(v.s); ok {
			return instant(t.UnixMicro()), nil
		}
	}
	ms, err := asNumber(v)
	if err != nil {
		return Value{}, errNoTime(v)
	}
	if otherUnit(&ms) {
		return Value{}, errOtherUnit(ms)
	}
	return timeSince1970(ms, 1000)
}

// smallEpoch reports whether a value is a number that is too small to be meant as milliseconds since 1970. Zero is meant so.
func smallEpoch(v *Value) bool {
	return v.Kind.Numeric() && v.float() != 0 && math.Abs(v.float()) < 1e11
}

// otherUnit reports whether a value is a number that is likely to count days, seconds, microseconds or nanoseconds since 1970. As
// milliseconds, it would be within about three years of 1970, or outside the years 1 to 9999.
func otherUnit(v *Value) bool {
	const year1, year10000 = -62_135_596_800_000, 253_402_300_800_000
	n := *v
	if v.Kind == Text {
		n, _ = numberIn(v.s)
	}
	return smallEpoch(&n) || n.Kind.Numeric() && (n.float() < year1 || n.float() >= year10000) && math.Abs(n.float()) <= math.MaxInt64
}

func errOtherUnit(v Value) error {
	return fmt.Errorf("%s is not a time, because its unit is unknown. date '1970-01-01' + n reads days, to_timestamp(n) reads seconds, "+
		"from_unixtime(n) milliseconds, and from_unixtime(n / 1000.0) microseconds. A date needs quotes: '2026-12-24'", v.describe())
}

func errNoTime(v Value) error {
	return fmt.Errorf("%s is not a timestamp; write one as 2026-12-24 18:00:00+01", v.describe())
}

// timeSince1970 returns the time after this many units of microseconds.
func timeSince1970(count Value, unit int64) (Value, error) {
	us, err := calculate('*', count, integer(unit))
	if err != nil {
		return Value{}, errTimeRange
	}
	n, _ := whole(us, nearest) // one that does not fit is out of range
	return checkedTime(us.float(), n)
}

func asInterval(v Value) (Value, error) {
	switch v.Kind {
	case Interval:
		return v, nil
	case Clock:
		return newInterval(0, 0, v.n)
	case Text:
		if d, ok := intervalOf(v.s); ok {
			if v.hasNanoseconds() {
				d.s = v.s
			}
			return d, nil
		}
	}
	return Value{}, fmt.Errorf("%s is not an interval; write one as interval '90 minutes'", v.describe())
}

func asArray(v Value) (Value, error) {
	if v.Kind != JSON || v.s[0] != '[' {
		return Value{}, fmt.Errorf("%s is not an array", v.describe())
	}
	return v, nil
}

func asAny(v Value) (Value, error) { return v, nil }

// castFixed is the cast to numeric(precision, scale).
func castFixed(v Value, precision, scale int64) (Value, error) {
	if fixed, ok := castFixedSmall(v, precision, scale); ok {
		return fixed, nil
	}
	return castFixedLarge(v, precision, scale)
}

// smallDigits is the number of digits that an int64 always holds.
const smallDigits = 18

// castFixedSmall is castFixed for an exact number, without an allocation.
// It reports false if the cast fails, or needs more than an int64.
func castFixedSmall(v Value, precision, scale int64) (Value, bool) {
	if v.Kind != Int && v.Kind != Decimal || precision < 0 || scale < 0 || scale > smallDigits || v.scale > smallDigits {
		return Value{}, false
	}
	n, fits := v.small(int32(scale))
	if extra := int(v.scale) - int(scale); extra > 0 {
		unit := int64(math.Pow10(extra))
		n = n/unit + 2*(n%unit)/unit // half a unit rounds away from zero
	}
	limit := int64(math.Pow10(int(min(precision, smallDigits))))
	return Value{Kind: Decimal, scale: int32(scale), n: n}, fits && -limit < n && n < limit
}

// castFixedLarge is castFixed for any value.
func castFixedLarge(v Value, precision, scale int64) (Value, error) {
	v, err := castDecimal(v)
	if v.nonFinite() && math.IsNaN(v.float()) {
		return v, err
	}
	if err == nil {
		v, err = round(v, scale, nearest)
	}
	if err == nil && v.digits(0).CmpAbs(bigPower(int32(max(0, min(precision, MaxDigits))))) >= 0 {
		err = fmt.Errorf("%s has more than %d digits", v.describe(), precision)
	}
	return v, err
}
