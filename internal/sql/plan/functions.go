package plan

import (
	"cmp"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"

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
}

// comparing has the functions that compare their arguments. Each call has a comparer of its own.
var comparing = map[string]struct {
	purpose purpose
	body    func(*comparer) body
}{
	"nullif": {forEquality, nullIf}, "greatest": {forSorting, extreme(1)}, "least": {forSorting, extreme(-1)},
}

// hints has what to write in place of a function of another database.
var hints = map[string]string{
	"any": "any stands behind a comparison, as in 'red' = any(tags)", "all": "all stands behind a comparison, as in 0 < all(prices)",
	"array_length": "jsonb_array_length counts the elements of an array",
	"rollup":       "rollup stands in group by, as in group by rollup(region, city)",
	"cube":         "group by rollup(a, b) gives subtotals, and union all adds further ones",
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

var functions = sync.OnceValue(func() map[string]function {
	all := map[string]function{
		"now": {}, "coalesce": {minArgs: 1, greatest: many}, "regexp_replace": {minArgs: 3, greatest: 4}, // call makes these
		"nullif":   {minArgs: 2, greatest: 2, nulls: true},
		"greatest": {minArgs: 1, greatest: many, nulls: true},
		"least":    {minArgs: 1, greatest: many, nulls: true},

		"abs":   {1, 1, typed(abs, asNumber), false},
		"sign":  {1, 1, typed(func(v []Value) (Value, error) { return integer(int64(compareNumbers(v[0], integer(0)))), nil }, asNumber), false},
		"round": {1, 2, rounder(nearest), false},
		"trunc": {1, 2, rounder(toZero), false},
		"floor": {1, 1, rounder(down), false},
		"ceil":  {1, 1, rounder(up), false},
		"mod":   {2, 2, func(v []Value) (Value, error) { return arithmetic('%', v[0], v[1]) }, false},
		"power": {2, 2, typed(power, asNumber), false},
		"sqrt":  ofFloat(math.Sqrt), "exp": ofFloat(math.Exp), "ln": ofFloat(math.Log), "log": ofFloat(math.Log10),
		"width_bucket": {4, 4, typed(widthBucket, asNumber, asNumber, asNumber, asInt), false},

		"date_trunc":    {2, 3, typed(dateTrunc, asText, asTime, asText), false},
		"date_bin":      {2, 3, typed(dateBin, asInterval, asTime), false},
		"extract":       {2, 2, typed(datePart, asText, asAny), false},
		"age":           {1, 2, typed(age, asTime), false},
		"date":          {1, 1, func(v []Value) (Value, error) { return caster("date")(v[0]) }, false},
		"timezone":      {2, 2, typed(atTimeZone, asText, asTime), false},
		"to_char":       {2, 2, typed(toChar, asAny, asText), false},
		"to_timestamp":  {1, 1, typed(func(v []Value) (Value, error) { return timeSince1970(v[0], second) }, asNumber), false},
		"from_unixtime": {1, 1, typed(func(v []Value) (Value, error) { return timeSince1970(v[0], 1000) }, asNumber), false},

		"jsonb_typeof":       {1, 1, typeOf, true},
		"jsonb_array_length": {1, 1, arrayLength, false},
		"jsonb_build_array":  {1, many, func(v []Value) (Value, error) { return arrayOf(v, Value{}) }, true},
		"array_contains":     {minArgs: 2, greatest: 2},
	}
	maps.Copy(all, textFunctions())
	for alias, name := range map[string]string{"ifnull": "coalesce", "ceiling": "ceil", "pow": "power", "date_part": "extract", "btrim": "trim",
		"substring": "substr", "char_length": "length", "len": "length", "ucase": "upper", "lcase": "lower", "json_typeof": "jsonb_typeof",
		"json_array_length": "jsonb_array_length", "cardinality": "jsonb_array_length"} {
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
	args := s.arguments(e)
	switch e.Text {
	case "regexp_replace":
		f.body = s.checking(e, ambiguityOfTexts, s.replacer(e, args))
	case "array_contains":
		f.body = arrayContains(s.comparer(e, forEquality), s.nameFields(e.Args[0]).elements())
	case "concat", "concat_ws":
		f.body = s.checking(e, ambiguityOfConcat, f.body)
	case "lower", "lcase", "upper", "ucase", "initcap", "char_length", "len", "starts_with", "left", "right", "lpad", "rpad", "replace",
		"split_part":
		f.body = s.checking(e, ambiguityOfTexts, f.body)
	case "timezone":
		args[1] = s.zoneOperand(e.Args[1], args[1])
		f.body = s.checking(e, ambiguityOfConversion(args[1].number.fields), f.body)
	case "date_trunc":
		f.body = s.checking(e, ambiguityOfTruncation, f.body)
	case "age":
		if len(args) == 1 {
			args = []node{constant(instant(floorTo(s.now.UnixMicro(), day))), args[0]}
		}
	case "from_unixtime":
		f.body = s.watching(e, sawSmallEpoch, func(v []Value) bool { return smallEpoch(&v[0]) }, f.body)
	case "extract", "date_part":
		f.body = s.checking(e, ambiguityOfExtract, f.body)
	case "substring":
		if e.Args[1].Kind == syntax.String { // PostgreSQL takes '404' as a pattern
			s.fail(e.Args[1], "substring takes a position without quotes; regexp_replace takes a pattern")
		}
	}
	switch e.Text {
	case "length", "octet_length", "substr", "substring", "strpos", "trim", "btrim", "ltrim", "rtrim": // PostgreSQL has these for bytea
		f.body = s.checking(e, ambiguityOfTexts, s.ofBytes(e, f.body))
	}
	if c, compares := comparing[e.Text]; compares {
		f.body = c.body(s.comparer(e, c.purpose))
	}
	switch {
	case e.Text == "now":
		return constant(instant(s.now.UnixMilli() * 1000))
	case f.body != nil:
		return s.apply(e, args, !f.nulls, keepingTextType(args, f.body))
	}
	return s.combine(e, args, func(row []Value) (v Value, err error) { // coalesce
		for i := 0; i < len(args) && v.Kind == Null && err == nil; i++ {
			v, err = args[i].eval(row)
		}
		return v, err
	})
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

func nullIf(c *comparer) body {
	differ := distinct(c)
	return func(v []Value) (Value, error) {
		differs, err := differ(v)
		if differs.n == 0 {
			return Value{}, err
		}
		return v[0], err
	}
}

func extreme(sign int) func(*comparer) body {
	return func(c *comparer) body {
		return func(all []Value) (best Value, err error) {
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
		}
	}
}

func abs(v []Value) (Value, error) {
	return calculate('*', v[0], integer(int64(compareNumbers(v[0], integer(0)))))
}

func rounder(how rounding) body {
	return typed(func(v []Value) (Value, error) {
		if v[0].nonFinite() {
			return v[0], nil
		}
		if len(v) > 1 {
			return round(v[0], v[1].n, how)
		}
		if v[0].Kind == Float && how == nearest {
			return float(math.RoundToEven(v[0].float())), nil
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
	}, asNumber), false}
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
}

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

func datePart(v []Value) (_ Value, err error) {
	if v[1] = v[1].duration(); v[1].Kind != Interval {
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

func arrayContains(c *comparer, elements namedFields) body {
	return func(v []Value) (Value, error) {
		found, wanted := false, v[1]
		if wanted.Kind == JSON { // Compare would make its text again for each element
			wanted = untyped(wanted.canonicalJSON())
		}
		n := v[0].elements(func(_ int64, element string) {
			if e := elements.valueOf(element); !found && e.Kind != Null && v[1].Kind == JSON {
				found = e.Kind == JSON && e.canonicalJSON() == wanted.s
			} else if !found && e.Kind != Null && c.affords(&e, &wanted) {
				order, err := c.compare(&e, &wanted)
				found = order == 0 && err == nil
			}
		})
		if n < 0 {
			return arrayLength(v) // the error
		}
		return boolean(found), c.account.Err()
	}
}
