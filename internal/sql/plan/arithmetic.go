package plan

import (
	"fmt"
	"math"
	"math/big"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// arithmetic compiles one of + - * / % with two operands.
func (s scope) arithmetic(e *syntax.Expr, op byte, a, b node) node {
	a, b = s.asContent(e, a), s.asContent(e, b)
	a, b = s.operand(e, op, a, b), s.operand(e, op, b, a)
	if a.typ.ID == TypeTimeTZ || b.typ.ID == TypeTimeTZ {
		s.ambiguous(e, ambiguousTimeOffset)
	}
	result, exists := arithmeticType(op, a.typ.ID, b.typ.ID)
	if !exists {
		s.fail(e, "there is no operator %s %c %s; %s", a.typ.ID, op, b.typ.ID, arithmeticHint(a.typ.ID, b.typ.ID))
	}
	f := conformed(func(v []Value) (Value, error) { return arithmetic(op, v[0], v[1]) }, result)
	if a.typ.ID.isExact() && b.typ.ID.isExact() {
		f = func(v []Value) (Value, error) { return calculate(op, v[0], v[1]) }
	} else if !result.isNumber() {
		f = s.watching(e, sawNanoseconds, haveNanoseconds, f)
	}
	t := Type{ID: result, sampled: result == TypeNumeric && (a.typ.sampled || b.typ.sampled)}
	t.fractional = !a.typ.mayBeInteger() || !b.typ.mayBeInteger()
	if op == '/' && !t.fractional && (result == TypeDynamic || t.sampled) {
		f = s.checkingQuotient(e, f)
	}
	return s.strict(e, []node{a, b}, f).as(t)
}

// operand converts an operand of arithmetic whose meaning depends on the other one.
func (s scope) operand(e *syntax.Expr, op byte, n, other node) node {
	beside := other.typ.ID
	switch n.typ.ID {
	case TypeJSONB:
		return s.coerceTo(e, n, TypeDynamic)
	case TypeMicroseconds:
		if beside.isNumber() || beside == TypeDynamic || beside == TypeMicroseconds {
			return n
		}
		return s.coerceTo(e, n, TypeInterval)
	case TypeUnknown:
	default:
		return n
	}
	// PostgreSQL gives a constant the type of the other operand if there is such an operator, so 7 / '2' is 3.
	candidates := []TypeID{TypeDynamic}
	switch {
	case beside.isNumber():
		candidates = []TypeID{max(beside, TypeNumeric)}
		if number, _ := numberIn(n.constant.s); beside < TypeNumeric && number.Kind != Float && number.scale == 0 {
			candidates[0] = beside
		}
	case !beside.isTemporal():
	case op != '+' && op != '-':
		candidates = []TypeID{TypeDouble}
	case beside == TypeDate && op == '+':
		candidates = []TypeID{TypeInt, TypeInterval}
	case beside.isDuration() && (op == '+' || beside >= TypeInterval):
		candidates = []TypeID{TypeInterval, TypeTimestampTZ}
	case beside == TypeTime && !strings.Contains(n.constant.s, ":"), op == '+':
		candidates = []TypeID{TypeInterval}
	default:
		candidates = []TypeID{beside, TypeInterval}
	}
	at := slices.IndexFunc(candidates, func(id TypeID) bool { return n.reads(Type{ID: id}) })
	return s.coerceTo(e, n, candidates[max(0, at)])
}

// arithmeticType returns the type of a result, and whether there is such an operator.
func arithmeticType(op byte, a, b TypeID) (TypeID, bool) {
	additive := op == '+' || op == '-'
	if op == '+' && (b.isInstant() || a >= TypeInterval && b.isDuration()) || op == '*' && b.isDuration() {
		a, b = b, a
	}
	counts := func(t TypeID) bool { return t.isNumber() || t == TypeMicroseconds }
	mayBeTime := func(t TypeID) bool {
		return t == TypeDynamic || t == TypeText || t == TypeString || t.isNumber() || t.isTemporal()
	}
	switch {
	case a == TypeReal && b == TypeReal:
		return TypeReal, true
	case a.isNumber() && b.isNumber() && max(a, b).isFloat():
		return TypeDouble, true
	case a.isNumber() && b.isNumber():
		return max(a, b), true
	case a == TypeMicroseconds && b == a && additive:
		return a, true
	case counts(a) && counts(b):
		return TypeNumeric, true
	case a == TypeDynamic, b == TypeDynamic:
		return TypeDynamic, mayBeTime(a) && mayBeTime(b)
	case !additive:
		return TypeInterval, op != '%' && a.isDuration() && b.isNumber()
	case a == TypeDate && b.isExact():
		return TypeDate, true
	case a == TypeDate && b == TypeDate:
		return TypeInt, op == '-'
	case a.isInstant() && b.isInstant():
		return TypeInterval, op == '-'
	case a.isInstant() && b.isDuration():
		return max(a, TypeTimestamp), true
	case a == TypeInterval && b.isDuration():
		return TypeInterval, true
	case a.isDuration() && b == TypeInterval:
		return a, true
	case a.isDuration() && b.isDuration():
		return TypeInterval, true
	case a.isDuration():
		return TypeTimestampTZ, op == '+' && !b.isTemporal() && mayBeTime(b)
	case b.isDuration(): // a string or a number that is used as a time
		return TypeTimestampTZ, mayBeTime(a)
	}
	// So is either operand of a difference, unless both are numbers. An integer that is taken off a time is more likely meant as an interval.
	return TypeDynamic, op == '-' && mayBeTime(a) && mayBeTime(b) && (a.isInstant() && b != TypeInt || b.isInstant() || a.isText() && b.isText())
}

func arithmeticHint(a, b TypeID) string {
	if a.isTemporal() || b.isTemporal() {
		return "for a length of time, write one as interval '90 minutes'"
	}
	return "if an operand is meant as a number, ::numeric makes it one"
}

// negative compiles a minus sign.
func (s scope) negative(e *syntax.Expr, n node) node {
	if n = s.asContent(e, n); n.typ.ID == TypeUnknown || n.typ.ID == TypeJSONB {
		n = s.coerceTo(e, n, TypeDynamic)
	}
	id := n.typ.ID
	if id != TypeDynamic && !id.isNumber() && !id.isDuration() {
		s.fail(e, "there is no operator - %s; %s", id, arithmeticHint(id, id))
	}
	if id == TypeTime || id == TypeTimeTZ {
		id = TypeInterval
	}
	return s.strict(e, []node{n}, conformed(func(v []Value) (Value, error) { return arithmetic('*', v[0], integer(-1)) }, id)).asID(id)
}

// conform gives a number the Kind and the precision of a type. Other values stay as they are.
func conform(v Value, t TypeID) (Value, error) {
	switch {
	case t.isFloat() && v.Kind.Numeric():
		if f := floatOf(t, v.float()); !f.nonFinite() || v.nonFinite() {
			return f, nil
		}
		return Value{}, errRange
	case v.Kind == Int && (t == TypeNumeric || t == TypeDynamic):
		v.Kind = Decimal
	}
	return v, nil
}

// conformed returns a function whose results have the type t.
func conformed(f body, t TypeID) body {
	if t != TypeNumeric && !t.isFloat() {
		return f
	}
	return func(v []Value) (Value, error) {
		result, err := f(v)
		if err != nil {
			return Value{}, err
		}
		return conform(result, t)
	}
}

func power(v []Value) (Value, error) { return floatResult(math.Pow(v[0].float(), v[1].float()), v...) }

// numericPower is exact for a small whole exponent. Its result has at least as many digits behind the point as a quotient.
func numericPower(v []Value) (Value, error) {
	const maxExponent = 64
	base, exponent := v[0], v[1].trimmed()
	if base.Kind == Float || exponent.Kind == Float || exponent.big != nil || exponent.scale > 0 || exponent.n < 0 || exponent.n > maxExponent {
		result, err := power(v)
		if err != nil {
			return Value{}, err
		}
		return castDecimal(result)
	}
	digits := base.digits(0)
	exact := Value{Kind: Decimal, scale: base.scale * int32(exponent.n)}.withDigits(digits.Exp(digits, big.NewInt(exponent.n), nil))
	rounded, err := round(exact, int64(max(quotientDigits, base.scale)), nearest)
	if err != nil {
		return Value{}, err
	}
	return rounded.checked()
}

// arithmetic applies one of + - * / % to values that are not null.
func arithmetic(op byte, a, b Value) (_ Value, err error) {
	if op == '-' && a.Kind == Text && timeShaped(a.s) && timeShaped(b.s) {
		return addTimes(a, b, -1)
	}
	switch timed := func(v Value) bool { return v.Kind.instant() || v.Kind.duration() }; {
	case !timed(a) && !timed(b):
		if a, err = asNumber(a); err != nil {
			return Value{}, err
		}
		if b, err = asNumber(b); err != nil {
			return Value{}, err
		}
		return calculate(op, a, b)
	case op == '+' && (a.Kind.duration() && b.Kind != Interval || b.Kind.instant()), op == '*' && b.Kind.duration():
		a, b = b, a
	}
	switch {
	case op == '+':
		return addTimes(a, b, 1)
	case op == '-':
		return addTimes(a, b, -1)
	case a.Kind.duration() && op != '%':
		return scaleInterval(op, a, b)
	}
	return Value{}, fmt.Errorf("%c does not apply to %s and %s", op, a.describe(), b.describe())
}

// addTimes adds or subtracts where one operand is a time or an interval.
func addTimes(a, b Value, sign int64) (Value, error) {
	if b.Kind == Text {
		if by, is := intervalOf(b.s); is {
			b = by
		}
	}
	if a.Kind == Date {
		b = coerceToDate(b)
	} else if b.Kind == Date {
		a = coerceToDate(a)
	}
	switch {
	case a.Kind == Clock && b.Kind == Interval:
		return timeOfDay(a.n + sign*b.n), nil
	case a.Kind.duration() && b.Kind.duration():
		return newInterval(int64(a.scale)+sign*int64(b.scale), a.days()+sign*b.days(), a.clock()+sign*b.clock())
	case a.IsInfinite() && b.Kind.duration():
		return instant(a.n), nil
	case a.IsInfinite() && a.Kind == Date && b.Kind.Numeric():
		return a, nil
	case a.IsInfinite(), b.IsInfinite():
		return Value{}, errTimeRange
	case a.Kind == Date && b.Kind == Date && sign < 0:
		return integer(a.n/day - b.n/day), nil
	case a.Kind == Date && b.Kind.Numeric():
		days, err := whole(b, nearest)
		if err != nil {
			return Value{}, err
		}
		v, err := checkedTime(float64(a.n)+float64(sign*days)*day, a.n+sign*days*day)
		v.Kind = Date
		return v, err
	}
	from, err := asTime(a)
	switch {
	case err != nil:
		return Value{}, err
	case b.Kind.duration():
		return shift(from, b, sign)
	case sign > 0, b.Kind == Int && otherUnit(&b):
		return asInterval(b) // the error
	}
	to, err := asTime(b)
	return Value{Kind: Interval, n: from.n - to.n}, err
}

// coerceToDate makes a date of a text that has no type and is a date.
func coerceToDate(v Value) Value {
	if v.untyped && len(v.s) == len(time.DateOnly) {
		if t, ok := TimeOf(v.s); ok {
			return Value{Kind: Date, n: t.UnixMicro()}
		}
	}
	return v
}

func scaleInterval(op byte, a, b Value) (Value, error) {
	b, err := asNumber(b)
	switch factor := b.float(); {
	case err != nil:
		return Value{}, err
	case op == '*':
		return interval(float64(a.scale)*factor, float64(a.days())*factor, float64(a.clock())*factor)
	case factor == 0:
		return Value{}, errDivision
	default:
		return interval(float64(a.scale)/factor, float64(a.days())/factor, float64(a.clock())/factor)
	}
}
