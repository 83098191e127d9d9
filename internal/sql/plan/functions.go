package plan

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// body computes a function of its arguments, which it may overwrite.
type body = func(v []Value) (Value, error)

// function is a function of one row.
type function struct {
	minArgs, greatest int // the minimum and maximum number of arguments
	body              body
	nulls             bool // it accepts null arguments; otherwise a null argument makes the result null
	signature
}

// hints has what to write in place of a function of another database.
var hints = map[string]string{
	"any": "any stands behind a comparison, as in 'red' = any(tags)", "all": "all stands behind a comparison, as in 0 < all(prices)",
	"rollup": "rollup stands in group by, as in group by rollup(region, city)",
	"cube":   "group by rollup(a, b) gives subtotals, and union all adds further ones",
}

const many = math.MaxInt

// typed converts the arguments before it calls f. The last conversion applies to all further arguments.
func typed(f body, types ...func(Value) (Value, error)) body {
	return func(v []Value) (_ Value, err error) {
		for i := range v {
			if v[i], err = types[min(i, len(types)-1)](v[i]); err != nil {
				return Value{}, err
			}
		}
		return f(v)
	}
}

var functionAliases = map[string]string{"ifnull": "coalesce", "ceiling": "ceil", "pow": "power", "date_part": "extract", "btrim": "trim",
	"substring": "substr", "char_length": "length", "len": "length", "ucase": "upper", "lcase": "lower", "json_typeof": "jsonb_typeof",
	"json_array_length": "jsonb_array_length", "cardinality": "jsonb_array_length", "to_json": "to_jsonb", "json_build_object": "jsonb_build_object"}

var functions = sync.OnceValue(func() map[string]function {
	ofNumbers, asInstant := takes(aNumber).derives(fractionType), takes(aNumber).gives(TypeTimestampTZ)
	asTexts := takes(aText).derives(func([]node) Type { return arrayType(Type{ID: TypeText}) })
	all := map[string]function{
		// scope.function makes the bodies that are missing here.
		"now": {}, "coalesce": {minArgs: 1, greatest: many}, "nullif": {minArgs: 2, greatest: 2},
		"greatest": {minArgs: 1, greatest: many}, "least": {minArgs: 1, greatest: many},
		"mod": {minArgs: 2, greatest: 2}, "date": {minArgs: 1, greatest: 1}, "array_contains": {minArgs: 2, greatest: 2},
		"array": {greatest: many}, "array_to_string": {minArgs: 2, greatest: 2}, syntax.Series: {minArgs: 2, greatest: 3},

		"abs":   {1, 1, typed(abs, asNumber), false, takes(aNumber).derives(firstType)},
		"sign":  {1, 1, typed(sign, asNumber), false, ofNumbers},
		"round": {1, 2, rounder(nearest), false, ofNumbers},
		"trunc": {1, 2, rounder(toZero), false, ofNumbers},
		"floor": {1, 1, rounder(down), false, ofNumbers},
		"ceil":  {1, 1, rounder(up), false, ofNumbers},
		"power": {2, 2, typed(power, asNumber), false, takes(aNumber).derives(powerType)},
		"sqrt":  ofFloat(math.Sqrt), "exp": ofFloat(math.Exp), "ln": ofFloat(math.Log), "log": ofFloat(math.Log10),
		"width_bucket": {4, 4, typed(widthBucket, asNumber, asNumber, asNumber, asInt), false, takes(aNumber).gives(TypeInt)},

		"date_trunc":    {2, 3, dateTrunc, false, takes(aText, aTime, aText).derives(truncatedType)},
		"date_bin":      {2, 3, typed(dateBin, asInterval, asTime), false, takes(anInterval, aTime).derives(truncatedType)},
		"extract":       {2, 2, typed(datePart, asText, asAny), false, takes(aText, aTimeOrInterval).gives(TypeNumeric)},
		"age":           {1, 2, typed(age, asTime), false, takes(aTime).gives(TypeInterval)},
		"timezone":      {2, 2, nil, false, takes(aText, aTime).derives(zonedType)},
		"to_char":       {2, 2, typed(toChar, asAny, asText), false, takes(aScalar, aText).gives(TypeText)},
		"make_date":     {3, 3, typed(makeDate, asInt), false, takes(aNumber).gives(TypeDate)},
		"to_timestamp":  {1, 1, typed(func(v []Value) (Value, error) { return timeSince1970(v[0], second) }, asNumber), false, asInstant},
		"from_unixtime": {1, 1, typed(func(v []Value) (Value, error) { return timeSince1970(v[0], 1000) }, asNumber), false, asInstant},

		"jsonb_typeof":       {1, 1, typeOf, true, takes(aDocument).gives(TypeText)},
		"jsonb_array_length": {1, 1, arrayLength, false, takes(anArray).gives(TypeInt)},
		"jsonb_build_array":  {1, many, func(v []Value) (Value, error) { return arrayOf(v, Value{}) }, true, takes(aValue).gives(TypeJSONB)},
		"jsonb_build_object": {0, many, buildObject, true, takes(aMember).gives(TypeJSONB)},
		"to_jsonb":           {1, 1, toJSONB, false, takes(aMember).gives(TypeJSONB)},

		"array_length":    {2, 2, typed(dimensionLength, asArray, asInt), false, takes(anArray, aNumber).gives(TypeInt)},
		"string_to_array": {2, 2, stringToArray, true, asTexts},
		"regexp_match":    {2, 3, nil, false, asTexts},
	}
	maps.Copy(all, textFunctions())
	for alias, name := range functionAliases {
		all[alias] = all[name]
	}
	return all
})

func (s scope) call(e *syntax.Expr) node {
	f, known := functions()[e.Text]
	switch {
	case e.Over != nil:
		return s.windowCall(e)
	case e.Text == "grouping":
		return s.grouping(e)
	case windowFunctions[e.Text].compute != nil:
		s.fail(e, "%s needs a window; write %[1]s(…) over (order by …)", e.Text)
	case aggregateOf(e) != nil:
		s.fail(e, "an aggregate is not allowed in %s", s.clause)
	case syntax.UnnestFunction(e.Text):
		s.fail(e, "%s stands in from, as in select item from orders, unnest(items) as item", e.Text)
	case hints[e.Text] != "":
		s.fail(e, "there is no function %s; %s", e.Text, hints[e.Text])
	case !known:
		s.failUnknown(e)
	}
	s.refuseAggregateWords(e)
	s.count(e, f.minArgs, f.greatest)
	if e.Text == "substring" && e.Args[1].Kind == syntax.String { // PostgreSQL takes '404' as a pattern
		s.fail(e.Args[1], "substring takes a position without quotes; regexp_replace takes a pattern")
	}
	return s.function(e, cmp.Or(functionAliases[e.Text], e.Text), s.arguments(e))
}

// function compiles a call whose number of arguments is right.
func (s scope) function(e *syntax.Expr, name string, args []node) node {
	f := functions()[name]
	switch name {
	case "now":
		s.refuseHiddenField(e)
		return constant(instant(s.now.UnixMilli() * 1000))
	case "coalesce":
		return s.coalesce(e, args)
	case "nullif":
		return s.nullIf(e, args)
	case "greatest", "least":
		return s.extreme(e, args, -firstIf(name == "greatest"))
	case "mod":
		return s.arithmetic(e, '%', args[0], args[1])
	case "date":
		return s.castTo(e, args[0], TypeDate)
	case "array":
		return s.construct(e, args)
	case "array_to_string":
		return s.arrayToString(e, args[0], args[1])
	case syntax.Series:
		return s.series(e, args)
	case "array_contains":
		return s.arrayContains(e, args[0], args[1])
	case "age":
		if len(args) == 1 {
			args = []node{constant(instant(floorTo(s.now.UnixMicro(), day))), args[0]}
		}
	case "extract":
		if args[1].typ.ID == TypeMicroseconds {
			f.body = s.checking(e, ambiguityOfMicroseconds, f.body)
		}
	}
	t := f.bind(s, e, args)
	switch {
	case name == "regexp_replace":
		f.body = s.replacer(e, args)
	case name == "regexp_match":
		f.body = s.groupFinder(e, args)
	case name == "power" && t.ID == TypeNumeric:
		f.body = numericPower
	case name == "timezone":
		convert := typed(func(v []Value) (Value, error) { return atTimeZone(v, t.ID) }, asText, asTime)
		f.body = s.checking(e, func(v []Value) ambiguity { return ambiguityOfZone(v[0].s) }, convert)
	case name == "date_trunc" && len(args) == 3:
		f.body = s.checking(e, func(v []Value) ambiguity { return ambiguityOfZone(v[2].s) }, f.body)
	case name == "from_unixtime":
		f.body = s.watching(e, sawSmallEpoch, func(v []Value) bool { return smallEpoch(&v[0]) }, f.body)
	}
	return s.apply(e, args, !f.nulls, conformed(f.body, t.ID)).as(t)
}

// refuseHiddenField takes a call of now(), which may be written as a bare word such as localtime.
func (r *resolver) refuseHiddenField(e *syntax.Expr) {
	word := name{text: r.textOf(e)}
	for _, s := range r.Sources {
		if s.Inner == nil && !strings.Contains(word.text, "(") && r.shape(s).has(s, word) {
			r.fail(e, `%s is a function, and also a field of %s; write the field as value.%[1]s, or the function as now()`, word.text, s.Topic)
		}
	}
}

func (s scope) coalesce(e *syntax.Expr, args []node) node {
	t := s.unify(e, pointers(args)...)
	return s.combine(e, args, func(row []Value) (v Value, err error) {
		for i := 0; i < len(args) && v.Kind == Null && err == nil; i++ {
			v, err = args[i].eval(row)
		}
		return v, err
	}).as(t)
}

// nullIf has the type of its first argument, after the cast that its comparison needs in PostgreSQL.
func (s scope) nullIf(e *syntax.Expr, args []node) node {
	switch a, b := args[0].typ.ID, args[1].typ.ID; {
	case a == TypeUnknown:
		s.unify(e, pointers(args)...)
	case a.isExact() && (b == TypeNumeric || b == TypeDynamic):
		args[0] = s.coerceTo(e, args[0], TypeNumeric)
	case a.isExact() && b.isFloat():
		args[0] = s.coerceTo(e, args[0], TypeDouble)
	case a == TypeChar && b == TypeText:
		args[0] = s.coerceTo(e, args[0], b)
	}
	differ := s.distinct(e, args[0], args[1])
	return s.apply(e, args, false, func(v []Value) (Value, error) {
		differs, err := differ(v)
		if differs.n == 0 {
			return Value{}, err
		}
		return v[0], err
	}).as(args[0].typ)
}

// extreme compiles greatest with the sign 1, and least with -1.
func (s scope) extreme(e *syntax.Expr, args []node, sign int) node {
	t := s.unify(e, pointers(args)...)
	c := s.comparer(e, forSorting, t)
	return s.apply(e, args, false, func(all []Value) (best Value, err error) {
		for _, v := range all {
			order := sign
			if v.Kind != Null && best.Kind != Null {
				if !c.affords(&v, &best) {
					return Value{}, c.account.Err()
				}
				if order, err = c.compare(&v, &best); err != nil {
					return Value{}, err
				}
			}
			if v.Kind != Null && order == sign {
				best = v
			}
		}
		return best, nil
	}).as(t)
}

// arrayContains is = any, except that it passes over the nulls and the elements of other types.
func (s scope) arrayContains(e *syntax.Expr, array, wanted node) node {
	array = anArray(s, e, array)
	element := array.typ.elementType()
	if element.ID == TypeJSONB {
		element = Type{}
	}
	test := s.pairTest(e, "=", wanted, s.checked(e, slot(1, usesRecords, element)))
	return s.strict(e, []node{array, wanted}, func(v []Value) (Value, error) {
		found, structure := false, ""
		if v[1].Kind == JSON { // Compare would make its text again for each element
			structure = v[1].canonicalJSON()
		}
		n := v[0].elements(func(_ int64, json string) {
			if found || s.Account.Err() != nil {
				return
			}
			if candidate := element.read(json); structure != "" {
				found = candidate.Kind == JSON && candidate.canonicalJSON() == structure
			} else {
				equal, _ := test(v[1], candidate)
				found = equal.n != 0
			}
		})
		if n < 0 {
			return arrayLength(v) // the error
		}
		return boolean(found), s.Account.Err()
	}).asID(TypeBool)
}

// failUnknown refuses a function that does not exist.
func (r *resolver) failUnknown(e *syntax.Expr) {
	names := slices.Concat(slices.Collect(maps.Keys(functions())), slices.Collect(maps.Keys(aggregates())),
		slices.Collect(maps.Keys(windowFunctions)))
	slices.Sort(names)
	if near := config.Nearest(e.Text, slices.Values(names)); near != "" && mistyped(e.Text, near) {
		r.fail(e, "there is no function %s; did you mean %s?", e.Text, near)
	}
	r.fail(e, "there is no function %s", e.Text)
}

// mistyped reports whether a name looks like a slip for another. The distance alone does not say so: any short name is near to some other.
func mistyped(name, meant string) bool {
	foreign := 0
	for _, c := range name {
		if !strings.ContainsRune(meant, c) {
			foreign++
		}
	}
	return len(name) > 3 && name[0] == meant[0] && foreign <= 1 && config.Mistyped(name, meant)
}

// refuseAggregateWords checks the call of a function that is no aggregate.
func (r *resolver) refuseAggregateWords(e *syntax.Expr) {
	if e.Distinct || e.Filter != nil || e.Order != nil {
		r.fail(e, "%s is not an aggregate, so it takes neither distinct, filter nor order by", e.Text)
	}
}

// count checks the number of arguments.
func (r *resolver) count(e *syntax.Expr, minArgs, greatest int) {
	switch n := len(e.Args); {
	case n < minArgs:
		r.fail(e, "%s has too few arguments: it needs %d", e.Text, minArgs)
	case n > greatest:
		r.fail(e, "%s has too many arguments: it takes %d", e.Text, greatest)
	}
}

func abs(v []Value) (Value, error) {
	if v[0].Kind == Float {
		return float(math.Abs(v[0].float())), nil
	}
	return calculate('*', v[0], integer(int64(compareNumbers(v[0], integer(0)))))
}

func sign(v []Value) (Value, error) {
	return Value{Kind: Decimal, n: int64(compareNumbers(v[0], integer(0)))}, nil
}

func rounder(how rounding) body {
	return typed(func(v []Value) (Value, error) {
		if v[0].nonFinite() {
			return v[0], nil
		}
		if len(v) > 1 {
			return round(v[0], v[1].n, how)
		}
		if v[0].Kind == Float {
			return float([...]func(float64) float64{math.RoundToEven, math.Trunc, math.Floor, math.Ceil}[how](v[0].float())), nil
		}
		n, err := round(v[0], 0, how)
		n.Kind = Decimal
		return n, err
	}, asNumber, asInt)
}

func ofFloat(f func(float64) float64) function {
	return function{1, 1, typed(func(v []Value) (Value, error) {
		if x := v[0].float(); x < 0 { // the root and the logarithm of -Infinity are errors, too
			return floatResult(f(x))
		}
		return floatResult(f(v[0].float()), v[0])
	}, asNumber), false, takes(aNumber).gives(TypeDouble)}
}

// widthBucket returns in which of some equal parts of a range a number lies. They count from 1, and 0 is before the range.
func widthBucket(v []Value) (Value, error) {
	x, from, to, count := v[0], v[1], v[2], v[3]
	direction := compareNumbers(to, from)
	switch {
	case direction == 0 || count.n <= 0 || count.n >= math.MaxInt32:
		return Value{}, errors.New("the ends of the range must differ, and the number of buckets must be from 1 to 2147483646")
	case compareNumbers(x, from) == -direction:
		return integer(0), nil
	case compareNumbers(x, to) != -direction:
		return integer(count.n + 1), nil
	}
	x, errX := x.exact()
	from, errFrom := from.exact()
	to, errTo := to.exact()
	if cmp.Or(errX, errFrom, errTo) != nil || max(x.Kind, from.Kind, to.Kind) == Float {
		return Value{}, errRange
	}
	scale := max(x.scale, from.scale, to.scale)
	n, width := x.digits(scale), to.digits(scale)
	n.Mul(n.Sub(n, from.digits(scale)), count.digits(0))
	return integer(n.Quo(n, width.Sub(width, from.digits(scale))).Int64() + 1), nil
}

func dateTrunc(v []Value) (Value, error) {
	if v[1].IsInfinite() {
		return instant(v[1].n), nil
	}
	return truncateFinite(v)
}

var truncateFinite = typed(func(v []Value) (Value, error) {
	if len(v) == 2 {
		t, err := truncate(v[0].s, v[1].time())
		t.origin = v[1].origin
		return t, err
	}
	zone, err := zoneOf(v[2].s)
	if err != nil {
		return Value{}, err
	}
	return truncate(v[0].s, v[1].time().In(zone))
}, asText, asTime, asText)

func dateBin(v []Value) (Value, error) {
	if v[0].scale != 0 || v[0].n <= 0 {
		return Value{}, errors.New("the interval must be positive, and have neither months nor years")
	}
	origin := int64(0)
	if len(v) > 2 {
		origin = v[2].n
	}
	return Value{Kind: Time, origin: v[1].origin, n: origin + floorTo(v[1].n-origin, v[0].n)}, nil
}

func makeDate(v []Value) (Value, error) {
	at, err := time.Parse("2006-1-2", fmt.Sprintf("%04d-%d-%d", v[0].n, v[1].n, v[2].n))
	if err != nil || v[0].n < 1 {
		return Value{}, errTimeRange
	}
	return Value{Kind: Date, n: at.UnixMicro()}, nil
}

func datePart(v []Value) (_ Value, err error) {
	if !v[1].Kind.duration() {
		if v[1], err = asTime(v[1]); err != nil {
			return Value{}, err
		}
	}
	return extract(v[0].s, v[1])
}

func typeOf(v []Value) (Value, error) {
	switch kind := v[0].Kind; {
	case kind == Null && v[0].origin != fromJSONNull:
		return Value{}, nil
	case v[0].IsJSONNull():
		return TextOf(Null.String()), nil
	case kind == Text:
		return TextOf("string"), nil
	case kind != JSON:
		return TextOf(kind.String()), nil
	case v[0].s[0] == '[':
		return TextOf("array"), nil
	}
	return TextOf("object"), nil
}

func arrayLength(v []Value) (Value, error) {
	array, err := asArray(v[0])
	return integer(array.elements(nil)), err
}
