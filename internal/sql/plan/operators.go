package plan

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"
	"unsafe"

	"github.com/millrace-io/millrace/internal/sql/syntax"
)

func (s scope) operator(e *syntax.Expr) node {
	switch e.Text {
	case "[]", "->>":
		return s.subscript(e)
	case "#>", "#>>":
		return s.extractPath(e, s.all(e.Args))
	case "||":
		return s.concatenation(e, s.all(e.Args))
	case "^":
		return s.function(e, "power", s.all(e.Args))
	case "+", "-", "*", "/", "%":
		args := s.all(e.Args)
		if len(args) == 1 {
			return s.negative(e, args[0])
		}
		return s.arithmetic(e, e.Text[0], args[0], args[1])
	}
	return s.predicate(e).asID(TypeBool)
}

// predicate compiles an operator that gives true, false or null.
func (s scope) predicate(e *syntax.Expr) node {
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
	case "is null":
		s.parent = e.Args[0]
		return s.apply(e, []node{s.compile(e.Args[0]).asStored()}, false, func(v []Value) (Value, error) {
			return boolean(v[0].Kind == Null), nil
		})
	}
	if op, quantifier, _ := strings.Cut(e.Text, " "); quantifier == "any" || quantifier == "all" {
		if list := e.Args[1]; list.Kind == syntax.Call && list.Text == "jsonb_build_array" { // array[…]
			return s.membership(e, op, quantifier == "any", s.all(append(e.Args[:1:1], list.Args...)))
		}
		return s.quantified(e, op, quantifier == "any", s.all(e.Args))
	}
	args := s.all(e.Args)
	switch e.Text {
	case "like", "ilike", "~", "~*", "!~", "!~*":
		return s.match(e, args)
	case "?":
		return s.strict(e, []node{aDocument(s, e, args[0]), s.text(e, args[1])}, hasKey)
	case "@>":
		return s.containment(e, args[0], args[1])
	case "<@":
		return s.containment(e, args[1], args[0])
	}
	s.noteTimeWithoutZone(e, args)
	switch e.Text {
	case "between", "in":
		return s.membership(e, "=", e.Text == "in", args)
	case "is distinct from":
		return s.apply(e, args, false, s.distinct(e, args[0], args[1]))
	}
	return s.comparison(e, e.Text, args[0], args[1])
}

func (s scope) concatenation(e *syntax.Expr, args []node) node {
	a, b := args[0].typ.ID, args[1].typ.ID
	meetsDocument := func(n, constant node) bool {
		return n.typ.ID == TypeJSONB && !n.typ.sampled && constant.typ.ID == TypeUnknown && json.Valid([]byte(constant.constant.s))
	}
	switch {
	case a == TypeBytea && (b == a || b == TypeUnknown), a == TypeUnknown && b == TypeBytea:
		args = []node{s.coerceTo(e, args[0], TypeBytea), s.coerceTo(e, args[1], TypeBytea)}
		return s.strict(e, args, func(v []Value) (Value, error) {
			joined, err := join("", []Value{TextOf(v[0].s), TextOf(v[1].s)})
			joined.Kind = Bytes
			return joined, err
		}).asID(TypeBytea)
	case a.isStructure() && (b.isStructure() || b == TypeUnknown && structured(args[1].constant.s)),
		b.isStructure() && a == TypeUnknown && json.Valid([]byte(args[0].constant.s)) && structured(args[0].constant.s),
		meetsDocument(args[0], args[1]), meetsDocument(args[1], args[0]),
		a == TypeArray && b != TypeUnknown, b == TypeArray && a != TypeUnknown:
		s.fail(e, "%v", errMerge)
	}
	for i, n := range args {
		if n.typ.ID != TypeDynamic && n.typ.ID != TypeUnknown { // concatenate must see which of these are JSON
			args[i] = s.text(e, n)
		} else {
			args[i] = s.guessing(e, n, isArray, ambiguousText)
		}
	}
	return s.strict(e, args, concatenate).as(textType(args))
}

var errMerge = errors.New("|| does not merge arrays or objects; ::string joins their texts")

// containment compiles whole @> part.
func (s scope) containment(e *syntax.Expr, whole, part node) node {
	if t := commonType(whole.typ, part.typ); t.ID == TypeArray && (part.typ.ID == TypeArray || structured(part.constant.s)) {
		c := s.comparer(e, forEquality, t.elementType())
		return s.strict(e, []node{s.coerce(e, whole, t), s.coerce(e, part, t)}, func(v []Value) (Value, error) {
			return t.containsElements(s.Account, c, v[0], v[1])
		})
	}
	return s.strict(e, []node{whole, part}, func(v []Value) (Value, error) { return contains(s.Account, v[0], v[1]) })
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
		return Value{}, errMerge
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
	mayMeanTime := p == forRange && a.typ.ID == TypeString && b.typ.ID == TypeUnknown && len(b.constant.s) > len(time.DateOnly) &&
		timeShaped(b.constant.s)
	bound, isTime := TimeOf(b.constant.s)
	checksTime := mayMeanTime && isTime && s.isStrict
	if mayMeanTime {
		s.note(fmt.Sprintf("%.80s: the schema declares a string, which is compared by its bytes. "+
			"::timestamptz compares it as a time.", s.textOf(e)))
	}
	a, b, t := s.operands(e, a, b)
	c := s.comparer(e, p, t).against(b)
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
		if checksTime {
			if at, isTime := TimeOf(x.s); isTime && holds[at.Compare(bound)+1] != holds[order+1] {
				return Value{}, s.placed(e, ambiguousTimeString)
			}
		}
		return boolean(holds[order+1]), nil
	}).asID(TypeBool)
}

// membership compares the first operand with any or all of the others, and computes it once. It is also between.
func (s scope) membership(e *syntax.Expr, op string, isAny bool, args []node) node {
	var subject Value
	held := args[0]
	if held.uses != 0 {
		held.eval = func([]Value) (Value, error) { return subject, nil }
	}
	var tests []node
	for i, a := range args[1:] {
		if e.Text == "between" {
			op = [...]string{">=", "<="}[i]
		} else if held.typ.ID == TypeReal && len(args) > 2 && a.uses == 0 && a.typ.ID.isExact() { // PostgreSQL gives a list one type
			a = s.coerceTo(e, a, TypeReal)
		}
		tests = append(tests, s.comparison(e, op, held, a))
	}
	test, set := s.logic(e, tests, isAny).eval, constantSet(e, args[0].typ.enumAsCollated().ID, args[1:])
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
	if args[1].typ.ID == TypeUnknown {
		args[1] = s.coerce(e, args[1], arrayType(args[0].resolved().typ))
	}
	of := anArray(s, e, args[1]).typ
	element := of.elementType()
	test, read := s.pairTest(e, op, args[0], s.checked(e, slot(1, usesRecords, element))), of.partReader(element)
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
			var holds Value
			if holds, err = test(v[0], read(json)); holds != boolean(!decisive) {
				result = holds
			}
		})
		if err != nil {
			return Value{}, cause(err)
		}
		return result, nil
	})
}

// pairTest compiles a comparison of two values that the caller has. The first is that of the node left. The node right reads the second
// from slot 1, or is a constant.
func (s scope) pairTest(e *syntax.Expr, op string, left, right node) func(a, b Value) (Value, error) {
	pair := make([]Value, 2)
	test := s.comparison(e, op, left.inSlot(0), right).eval
	return func(a, b Value) (Value, error) {
		defer clear(pair)
		pair[0], pair[1] = a, b
		return test(pair)
	}
}

// inSlot returns a node that reads the value of n from a slot, unless n is a constant.
func (n node) inSlot(i int) node {
	if n.uses == 0 {
		return n
	}
	return slot(i, usesRecords, n.typ)
}

// valueSet has the constants of an in: texts, or exact numbers.
type valueSet struct {
	texts bool
	keys  map[string]struct{}
	uuids map[string]bool // the texts that are UUIDs, in lower case
	key   []byte
}

// constantSet returns nil for a list whose comparisons may convert a value.
func constantSet(e *syntax.Expr, subject TypeID, list []node) *valueSet {
	asWritten := subject == TypeDynamic || subject.isExact() || subject == TypeText || subject == TypeString || subject == TypeEnum
	if e.Text != "in" || len(list) < 4 || !asWritten {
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
	if v.untyped && !s.texts { // such as a key
		v, _ = fit(v, Decimal)
	}
	if !s.takes(v) {
		return false, false
	}
	_, found = s.keys[string(s.keyOf(v))]
	return found, found || !s.texts || !s.nearlyHas(v.s)
}

// nearlyHas reports whether a text that the set lacks would be in it as a char(n) or a uuid.
func (s *valueSet) nearlyHas(text string) bool {
	if strings.HasSuffix(text, " ") {
		_, found := s.keys[strings.TrimRight(text, " ")]
		return found
	}
	return s.uuids[text]
}

// distinct returns the body of IS DISTINCT FROM.
func (s scope) distinct(e *syntax.Expr, a, b node) body {
	differ := s.pairTest(e, "<>", a, b.inSlot(1))
	return func(v []Value) (Value, error) {
		if v[0].Kind == Null || v[1].Kind == Null {
			return boolean(v[0].Kind != v[1].Kind), nil
		}
		result, err := differ(v[0], v[1])
		if result.Kind == Null { // the null of a jsonb has met another type
			result = boolean(true)
		}
		return result, cause(err)
	}
}
