package plan

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/sql/syntax"
)

// body computes a function of its arguments, which it may overwrite.
type body = func(v []Value) (Value, error)

// function is a function of one row.
type function struct {
	least, most int // arguments
	body        body
	nulls       bool // it takes null; others are null if an argument is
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
		"now": {}, "coalesce": {least: 1, most: many}, // call makes these two
		"nullif":   {2, 2, nullIf, true},
		"greatest": {1, many, extreme(1), true},
		"least":    {1, many, extreme(-1), true},

		"abs":   {1, 1, typed(abs, asNumber), false},
		"sign":  {1, 1, typed(func(v []Value) (Value, error) { return integer(int64(compareNumbers(v[0], integer(0)))), nil }, asNumber), false},
		"round": {1, 2, rounder(nearest), false},
		"trunc": {1, 2, rounder(toZero), false},
		"floor": {1, 1, rounder(down), false},
		"ceil":  {1, 1, rounder(up), false},
		"mod":   {2, 2, func(v []Value) (Value, error) { return arithmetic('%', v[0], v[1]) }, false},
		"power": {2, 2, typed(power, asNumber), false},
		"sqrt":  ofFloat(math.Sqrt), "exp": ofFloat(math.Exp), "ln": ofFloat(math.Log), "log": ofFloat(math.Log10),

		"date_trunc":    {2, 3, typed(dateTrunc, asText, asTime, asText), false},
		"date_bin":      {2, 3, typed(dateBin, asInterval, asTime), false},
		"extract":       {2, 2, typed(datePart, asText, asAny), false},
		"to_timestamp":  {1, 1, typed(func(v []Value) (Value, error) { return timeSince1970(v[0], second) }, asNumber), false},
		"from_unixtime": {1, 1, typed(func(v []Value) (Value, error) { return timeSince1970(v[0], 1000) }, asNumber), false},

		"jsonb_typeof":       {1, 1, typeOf, false},
		"jsonb_array_length": {1, 1, arrayLength, false},
		"array_contains":     {2, 2, arrayContains, false},
	}
	maps.Copy(all, textFunctions())
	for alias, name := range map[string]string{"ifnull": "coalesce", "ceiling": "ceil", "pow": "power", "date_part": "extract", "btrim": "trim",
		"substring": "substr", "char_length": "length", "len": "length", "ucase": "upper", "lcase": "lower", "json_typeof": "jsonb_typeof",
		"json_array_length": "jsonb_array_length"} {
		all[alias] = all[name]
	}
	return all
})

func (s scope) call(e *syntax.Expr) node {
	f, known := functions()[e.Text]
	switch {
	case aggregateOf(e) != nil:
		s.fail(e, "an aggregate is not allowed in %s", s.clause)
	case !known:
		names := slices.AppendSeq(slices.Collect(maps.Keys(functions())), maps.Keys(aggregates()))
		slices.Sort(names)
		if near := config.Nearest(e.Text, slices.Values(names)); near != "" {
			s.fail(e, "there is no function %s; did you mean %s?", e.Text, near)
		}
		s.fail(e, "there is no function %s", e.Text)
	case e.Distinct || e.Filter != nil:
		s.fail(e, "%s is not an aggregate, so it takes neither distinct nor filter", e.Text)
	}
	s.count(e, f.least, f.most)
	args := s.all(e.Args)
	switch {
	case e.Text == "now":
		return constant(instant(s.now.UnixMilli() * 1000))
	case f.body != nil:
		return s.apply(e, args, !f.nulls, f.body)
	}
	return s.combine(e, args, func(row []Value) (v Value, err error) { // coalesce
		for i := 0; i < len(args) && v.Kind == Null && err == nil; i++ {
			v, err = args[i].eval(row)
		}
		return v, err
	})
}

// count checks the number of arguments.
func (r *resolver) count(e *syntax.Expr, least, most int) {
	switch n := len(e.Args); {
	case n < least:
		r.fail(e, "%s has too few arguments: it needs %d", e.Text, least)
	case n > most:
		r.fail(e, "%s has too many arguments: it takes %d", e.Text, most)
	}
}

func nullIf(v []Value) (Value, error) {
	differs, err := distinct(v)
	if differs.n == 0 {
		return Value{}, err
	}
	return v[0], err
}

func extreme(sign int) body {
	return func(all []Value) (best Value, err error) {
		for _, v := range all {
			order := sign
			if v.Kind != Null && best.Kind != Null {
				if order, err = Compare(v, best); err != nil {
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

func abs(v []Value) (Value, error) {
	return calculate('*', v[0], integer(int64(compareNumbers(v[0], integer(0)))))
}

func rounder(how rounding) body {
	return typed(func(v []Value) (Value, error) {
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
	return function{1, 1, typed(func(v []Value) (Value, error) { return finite(f(v[0].float())) }, asNumber), false}
}

// zones has the time zones that were loaded, by name.
var zones sync.Map

func dateTrunc(v []Value) (Value, error) {
	if len(v) == 2 {
		return truncate(v[0].s, v[1].time())
	}
	zone, loaded := zones.Load(v[2].s)
	if !loaded {
		name := strings.Clone(v[2].s)
		found, err := time.LoadLocation(name)
		if err != nil || name == "Local" || strings.ContainsAny(name, ".") || strings.Contains(name, "//") {
			return Value{}, fmt.Errorf("this machine knows no time zone %.40q; they have names such as Europe/Berlin", name)
		}
		zone, _ = zones.LoadOrStore(name, found)
	}
	return truncate(v[0].s, v[1].time().In(zone.(*time.Location)))
}

func dateBin(v []Value) (Value, error) {
	if v[0].scale != 0 || v[0].n <= 0 {
		return Value{}, errors.New("the interval must be positive, and have neither months nor years")
	}
	origin := int64(0)
	if len(v) > 2 {
		origin = v[2].n
	}
	return instant(origin + floorTo(v[1].n-origin, v[0].n)), nil
}

func datePart(v []Value) (_ Value, err error) {
	if v[1].Kind != Interval {
		if v[1], err = asTime(v[1]); err != nil {
			return Value{}, err
		}
	}
	return extract(v[0].s, v[1])
}

func typeOf(v []Value) (Value, error) {
	switch kind := v[0].Kind; {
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
	if n := v[0].elements(nil); n >= 0 {
		return integer(n), nil
	}
	return Value{}, fmt.Errorf("%s is not an array", v[0].describe())
}

func arrayContains(v []Value) (Value, error) {
	found, wanted := false, v[1]
	if wanted.Kind == JSON { // Compare would make its text again for each element
		wanted = untyped(wanted.String())
	}
	n := v[0].elements(func(_ int64, element string) {
		if e := fromJSON(element); !found && e.Kind != Null && v[1].Kind == JSON {
			found = e.Kind == JSON && e.String() == wanted.s
		} else if !found && e.Kind != Null {
			order, err := Compare(e, wanted)
			found = order == 0 && err == nil
		}
	})
	if n < 0 {
		return arrayLength(v) // the error
	}
	return boolean(found), nil
}
