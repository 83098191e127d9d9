package plan

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"time"
	"unsafe"

	"github.com/millrace-io/millrace/internal/sql/syntax"
)

func (s scope) operator(e *syntax.Expr) node {
	switch e.Text {
	case "and", "or":
		args := make([]node, len(e.Args))
		for i, a := range e.Args {
			args[i] = s.condition(a)
		}
		return s.logic(e, args, e.Text == "or")
	case "not":
		return s.strict(e, []node{s.condition(e.Args[0])}, func(v []Value) (Value, error) { return boolean(v[0].n == 0), nil })
	case "is true", "is false":
		want := boolean(e.Text == "is true")
		return s.apply(e, []node{s.condition(e.Args[0])}, false, func(v []Value) (Value, error) { return boolean(v[0] == want), nil })
	case "[]", "->>":
		return s.subscript(e)
	case "is null":
		s.parent = e.Args[0]
	}
	args := s.all(e.Args)
	if op, quantifier, _ := strings.Cut(e.Text, " "); quantifier == "any" || quantifier == "all" {
		return s.quantified(e, op, quantifier == "any", args)
	}
	switch e.Text {
	case "=", "<>", "<", "<=", ">", ">=":
		s.noteTimeWithoutZone(e)
		return s.comparison(e, e.Text, args[0], args[1])
	case "between", "in":
		s.noteTimeWithoutZone(e)
		return s.membership(e, args)
	case "is null":
		return s.apply(e, args, false, func(v []Value) (Value, error) { return boolean(v[0].Kind == Null), nil })
	case "is distinct from":
		s.noteTimeWithoutZone(e)
		return s.apply(e, args, false, distinct(s.comparer(e, forEquality).against(args[1])))
	case "like", "ilike", "~", "~*", "!~", "!~*":
		return s.match(e, args)
	case "@>":
		return s.strict(e, args, func(v []Value) (Value, error) { return contains(s.Account, v[0], v[1]) })
	case "<@":
		return s.strict(e, args, func(v []Value) (Value, error) { return contains(s.Account, v[1], v[0]) })
	case "||":
		return s.strict(e, args, s.checking(e, ambiguityOfTexts, s.ofBytes(e, keepingTextType(args, concatenate))))
	case "^":
		return s.strict(e, args, typed(power, asNumber))
	}
	if len(args) == 1 {
		return s.strict(e, args, func(v []Value) (Value, error) { return arithmetic('*', v[0], integer(-1)) })
	}
	if e.Text == "+" || e.Text == "-" {
		return s.sum(e, args)
	}
	if e.Text == "/" {
		return s.division(e, args)
	}
	return s.strict(e, args, func(v []Value) (Value, error) { return arithmetic(e.Text[0], v[0], v[1]) })
}

// concatenate refuses two arrays or objects: PostgreSQL merges them, and their joined texts would only look like that.
func concatenate(v []Value) (Value, error) {
	mergeable := func(v Value) bool { // also a constant such as '["x"]'
		if v.untyped && structured(v.s) {
			_, valid := document(v.s)
			return valid
		}
		return v.Kind == JSON
	}
	if (v[0].Kind == JSON || v[1].Kind == JSON) && mergeable(v[0]) && mergeable(v[1]) {
		return Value{}, errors.New("|| does not merge arrays or objects; ::string joins their texts")
	}
	return join("", v)
}

// logic compiles AND or OR. It stops at the first operand that decides, so an earlier one can guard a later one.
func (s scope) logic(e *syntax.Expr, args []node, decisive bool) node {
	return s.combine(e, args, func(row []Value) (Value, error) {
		result := boolean(!decisive)
		for i := range args {
			switch v, err := args[i].eval(row); {
			case err != nil:
				return Value{}, err
			case v.Kind == Null:
				result = v
			case (v.n != 0) == decisive:
				return v, nil
			}
		}
		return result, nil
	})
}

func (s scope) comparison(e *syntax.Expr, op string, a, b node) node {
	holds := [3]bool{strings.Contains(op, "<"), strings.Contains(op, "="), strings.Contains(op, ">")} // by the result of Compare
	if a.uses == 0 {
		a, b, holds[0], holds[2] = b, a, holds[2], holds[0]
	}
	p := forRange
	if holds[0] == holds[2] {
		p = forEquality
	}
	c := s.comparer(e, p).against(b)
	return s.combine(e, []node{a, b}, func(row []Value) (Value, error) {
		x, err := a.eval(row)
		if err != nil || x.Kind == Null {
			return Value{}, err
		}
		y, err := b.eval(row)
		if err != nil || y.Kind == Null {
			return Value{}, err
		}
		if size := len(x.s) + len(y.s); size > smallText && !s.Account.Step(size) {
			return Value{}, s.Account.Err()
		}
		order, err := c.compare(&x, &y)
		if err != nil {
			return Value{}, s.placed(e, err)
		}
		return boolean(holds[order+1]), nil
	})
}

// membership is in, or between. It computes the first operand once.
func (s scope) membership(e *syntax.Expr, args []node) node {
	var subject Value
	held := node{eval: func([]Value) (Value, error) { return subject, nil }, uses: usesRecords}
	var tests []node
	for i, a := range args[1:] {
		op := "="
		if e.Text == "between" {
			op = [...]string{">=", "<="}[i]
		}
		tests = append(tests, s.comparison(e, op, held, a))
	}
	test, set := s.logic(e, tests, e.Text == "in").eval, constantSet(e, args[1:])
	return s.combine(e, args, func(row []Value) (_ Value, err error) {
		if subject, err = args[0].eval(row); err != nil {
			return Value{}, err
		}
		if found, decided := set.has(subject); decided {
			return boolean(found), nil
		}
		return test(row)
	})
}

// quantified compares a value with any or all elements of an array. The result of one comparison is decisive: true for any, false for all.
func (s scope) quantified(e *syntax.Expr, op string, decisive bool, args []node) node {
	test, elements := s.pairTest(e, op, args[0]), s.nameFields(e.Args[1]).elements()
	return s.apply(e, args, false, func(v []Value) (Value, error) {
		if v[1].Kind == Null {
			return Value{}, nil
		}
		array, err := asArray(v[1])
		result := boolean(!decisive)
		array.elements(func(_ int64, json string) {
			if err != nil || result == boolean(decisive) {
				return
			}
			element := elements.valueOf(json)
			if element.Kind == Text && args[1].uses == 0 {
				element.origin = fromQuotes
			}
			var holds Value
			if holds, err = test(v[0], element); holds != boolean(!decisive) {
				result = holds
			}
		})
		if err != nil {
			return Value{}, cause(err)
		}
		return result, nil
	})
}

// pairTest compiles a comparison of two values that the caller has. The first is that of the node left.
func (s scope) pairTest(e *syntax.Expr, op string, left node) func(a, b Value) (Value, error) {
	pair := make([]Value, 2)
	if left.uses != 0 {
		left = slot(0, usesRecords, left.number)
	}
	test := s.comparison(e, op, left, slot(1, usesRecords, typeInt)).eval
	return func(a, b Value) (Value, error) {
		defer clear(pair)
		pair[0], pair[1] = a, b
		return test(pair)
	}
}

// valueSet has the constants of an in: texts, or exact numbers.
type valueSet struct {
	texts bool
	keys  map[string]struct{}
	uuids map[string]bool // the texts that are UUIDs, in lower case
	key   []byte
}

// constantSet returns nil for a list whose comparisons may convert a value.
func constantSet(e *syntax.Expr, list []node) *valueSet {
	if e.Text != "in" || len(list) < 4 {
		return nil
	}
	set := &valueSet{texts: list[0].constant.Kind == Text, keys: make(map[string]struct{}, len(list)), uuids: map[string]bool{}}
	for _, n := range list {
		if _, isTime := TimeOf(n.constant.s); n.uses != 0 || isTime || !set.takes(n.constant) || strings.HasSuffix(n.constant.s, " ") {
			return nil
		}
		set.keys[string(set.keyOf(n.constant))] = struct{}{}
		if uuidShaped(n.constant.s) {
			set.uuids[strings.ToLower(n.constant.s)] = true
		}
	}
	return set
}

func (s *valueSet) takes(v Value) bool {
	return s.texts && v.Kind == Text || !s.texts && (v.Kind == Int || v.Kind == Decimal)
}

func (s *valueSet) keyOf(v Value) []byte {
	if s.texts {
		return unsafe.Slice(unsafe.StringData(v.s), len(v.s))
	}
	s.key = v.AppendKey(s.key[:0])
	return s.key
}

// has leaves a value of another type undecided. The set may be nil.
func (s *valueSet) has(v Value) (found, decided bool) {
	if s == nil || timeShaped(v.s) || otherDate(v.s) { // the comparisons note a date that no constant can equal
		return false, false
	}
	if s.texts && (v.origin >= fromTimeColumn || durationShaped(v.s)) || v.origin == fromTimestampColumn { // equal values have several texts
		return false, false
	}
	if v.untyped && !s.texts { // such as a key
		v, _ = fit(v, Decimal)
	}
	if !s.takes(v) {
		return false, false
	}
	_, found = s.keys[string(s.keyOf(v))]
	return found, found || !s.texts || !s.nearlyHas(v.s)
}

func distinct(c *comparer) body {
	return func(v []Value) (Value, error) {
		if v[0].Kind == Null || v[1].Kind == Null {
			return boolean(v[0].Kind != v[1].Kind), nil
		}
		order, err := c.compare(&v[0], &v[1])
		return boolean(order != 0), err
	}
}

func (s scope) member(e *syntax.Expr) node {
	s.parent = e.Args[0]
	args := s.all(e.Args)
	n, p := nameOf(e), s.path(e)
	fields := s.nameFields(e)
	for _, f := range fields {
		s.use(f)
	}
	member := s.apply(e, args, false, func(v []Value) (Value, error) {
		json := v[0].member(n)
		p.step(&v[0], true, json)
		return v[0].part(fields.valueOf(json)), nil
	})
	member.number = typeOfFields(fields...)
	return member
}

func (s scope) subscript(e *syntax.Expr) node {
	s.opened = e.Args[0]
	byName := e.Args[1].Kind == syntax.String // with ->>; the other operators make a Member of that
	if byName {
		s.parent = e.Args[0]
	}
	args, elements := s.all(e.Args), s.nameFields(e)
	if byName {
		for _, f := range s.nameFields(e.Args[0]) {
			f.asText = append(f.asText, name{e.Args[1].Text, true})
		}
	}
	p, refuses := s.path(e), s.isStrict && e.Brackets
	if of := e.Args[0]; of.Kind == syntax.Call && of.Text == "array_agg" && args[1].constant.n > 0 {
		s.note(fmt.Sprintf("%.80s: the first element is [0], while PostgreSQL's array_agg counts from 1.", s.text(e)))
	}
	n := s.apply(e, args, false, func(v []Value) (Value, error) {
		if v[1].Kind == Null {
			return Value{}, nil
		}
		if refuses && v[0].mayBeSQLArray() && v[1].Kind != Text {
			return Value{}, ambiguousSubscript
		}
		json, err := v[0].subscript(v[1])
		if p.step(&v[0], v[1].Kind == Text, json); e.Text == "[]" {
			return v[0].part(elements.valueOf(json)), err
		}
		return textFromJSON(json), err
	})
	n.number = typeOfFields(elements...)
	return n
}

// textFromJSON converts a valid JSON value as ->> does.
func textFromJSON(json string) Value {
	switch v := fromJSON(json); v.Kind {
	case Null:
		return Value{}
	case Text:
		return untyped(v.s)
	case Float:
		if v.nonFinite() {
			return untyped(v.String())
		}
	}
	return untyped(printable(json))
}

// sum is + or - of two operands.
func (s scope) sum(e *syntax.Expr, args []node) node {
	add := s.watching(e, sawNanoseconds, haveNanoseconds, func(v []Value) (Value, error) {
		return arithmetic(e.Text[0], v[0], v[1])
	})
	return s.strict(e, args, s.checking(e, ambiguityOfSum, add))
}

func power(v []Value) (Value, error) { return floatResult(math.Pow(v[0].float(), v[1].float()), v...) }

// arithmetic applies one of + - * / % to values that are not null.
func arithmetic(op byte, a, b Value) (_ Value, err error) {
	if a.holdsDuration() || b.holdsDuration() {
		a, b = durationOperands(a, b)
	}
	if op == '-' && a.Kind == Text && timeShaped(a.s) && timeShaped(b.s) {
		return addTimes(a, b, -1)
	}
	switch timed := func(v Value) bool { return v.Kind.instant() || v.Kind == Interval }; {
	case !timed(a) && !timed(b):
		if a, err = asOperand(a); err != nil {
			return Value{}, err
		}
		if b, err = asOperand(b); err != nil {
			return Value{}, err
		}
		return calculate(op, a, b)
	case op == '+' && (a.Kind == Interval || b.Kind.instant()), op == '*' && b.Kind == Interval:
		if b.Kind != a.Kind {
			a, b = b, a
		}
	}
	switch {
	case op == '+':
		return addTimes(a, b, 1)
	case op == '-':
		return addTimes(a, b, -1)
	case a.Kind == Interval && op != '%':
		return scaleInterval(op, a, b)
	}
	return Value{}, fmt.Errorf("%c does not apply to %s and %s", op, a.describe(), b.describe())
}

// addTimes adds or subtracts where one operand is a time or an interval.
func addTimes(a, b Value, sign int64) (Value, error) {
	if by, ok := intervalOf(b.s); ok && b.Kind == Text {
		if a.origin == fromClock && sign < 0 && strings.Contains(b.s, ":") { // the difference of two times of day
			by.origin = fromClock
		}
		b = by
	} else if a.Kind == Date {
		b = coerceToDate(b)
	} else if b.Kind == Date {
		a = coerceToDate(a)
	}
	switch {
	case a.Kind == Interval && b.Kind == Interval:
		if a.origin == fromClock && b.origin != fromClock || sign > 0 && b.origin == fromClock && a.origin != fromClock {
			return timeOfDay(a.n + sign*b.n), nil
		}
		return interval(float64(int64(a.scale)+sign*int64(b.scale)), a.days()+float64(sign)*b.days(), float64(a.n+sign*b.n))
	case a.Kind == Date && b.Kind == Date && sign < 0:
		return integer((a.n - b.n) / day), nil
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
	case b.Kind == Interval:
		return shift(from, b, sign)
	case sign > 0 || b.Kind == Int:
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
		return interval(float64(a.scale)*factor, a.days()*factor, float64(a.n)*factor)
	case factor == 0:
		return Value{}, errDivision
	default:
		return interval(float64(a.scale)/factor, a.days()/factor, float64(a.n)/factor)
	}
}
