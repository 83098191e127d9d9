package plan

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"sync"
	"unsafe"

	"github.com/millrace-io/millrace/sql/syntax"
)

// State is what a group has of one aggregate. The zero value is that of no rows.
type State struct {
	value Value
	count int64
	list  *[]Value
}

// StateSize is the memory of a State in bytes, without what it points to.
const StateSize = int(unsafe.Sizeof(State{}))

// Aggregate is an aggregate in a statement.
type Aggregate struct {
	Argument, Filter Eval
	Distinct         bool

	*aggregate
	number    numberType // of the argument
	parameter Value
	comparer  *comparer
	placed    func(error) error
}

// aggregate is a kind of aggregates. It has fold, keeps or collect, or none of them if it only counts.
type aggregate struct {
	takes     func(Value) (Value, error)
	fold      func(so, next Value) (Value, error)
	collect   func(all []Value, parameter Value) (Value, error)
	parameter func(Value) (Value, error) // converts the second argument; nil if there is none
	keeps     int                        // 1 for the greatest value, -1 for the least
	mean      bool                       // the result is divided by the count
}

var aggregates = sync.OnceValue(func() map[string]*aggregate {
	sum := func(so, next Value) (Value, error) { return arithmetic('+', so, next) }
	return map[string]*aggregate{
		"count":           {takes: asAny},
		"sum":             {takes: summable, fold: sum},
		"avg":             {takes: summable, fold: sum, mean: true},
		"min":             {takes: asAny, keeps: -1},
		"max":             {takes: asAny, keeps: 1},
		"bool_and":        {takes: asBool, keeps: -1},
		"bool_or":         {takes: asBool, keeps: 1},
		"array_agg":       {takes: asAny, collect: arrayOf},
		"string_agg":      {takes: asAny, parameter: asText, collect: func(all []Value, between Value) (Value, error) { return join(between.s, all) }},
		"percentile_cont": {takes: asNumber, parameter: asFraction, collect: percentileBetween},
		"percentile_disc": {takes: asNumber, parameter: asFraction, collect: percentileAt},
		"variance":        {takes: asNumber, collect: spread(1)},
		"stddev":          {takes: asNumber, collect: spread(0.5)},
	}
})

func aggregateOf(e *syntax.Expr) *aggregate {
	if e.Kind != syntax.Call {
		return nil
	}
	return aggregates()[e.Text]
}

func hasAggregate(e *syntax.Expr) bool {
	return !e.Walk(func(e *syntax.Expr) bool { return aggregateOf(e) == nil })
}

// ofGroup returns the node of an expression that is a key of the groups or an aggregate. Any other column is an error.
func (s scope) ofGroup(e *syntax.Expr) (node, bool) {
	if item := aliased(s.aliases, e); item != nil && !s.isField(e) {
		s.aliases = nil
		return s.compile(item), true
	}
	text := s.canonical(e)
	n, known := s.groupSlots[text]
	if kind := aggregateOf(e); kind != nil && !known {
		a := s.aggregate(e, kind)
		n, known = typeAs(e, slot(len(s.Keys)+len(s.Aggregates), usesRecords, a.number)), true
		s.groupSlots[text], s.Aggregates = n, append(s.Aggregates, a)
	}
	if _, column := s.reference(e); column && !known {
		s.fail(e, "%s must appear in group by, or be used in an aggregate", e.Text)
	}
	return n, known
}

func (r *resolver) aggregate(e *syntax.Expr, kind *aggregate) *Aggregate {
	s := scope{resolver: r, clause: "another aggregate"}
	a := &Aggregate{aggregate: kind, Distinct: e.Distinct, placed: func(err error) error { return s.placed(e, err) }}
	a.comparer = r.comparer(e, forSorting)
	if kind.parameter == nil {
		r.count(e, 1, 1)
	} else {
		r.count(e, 2, 2)
		n := s.strict(e.Args[1], s.all(e.Args[1:]), func(v []Value) (Value, error) { return kind.parameter(v[0]) })
		if a.parameter = n.constant; a.parameter.Kind == Null {
			r.fail(e.Args[1], "%s needs a constant here", e.Text)
		}
	}
	if e.Text == "count" && e.Args[0].Kind == syntax.Star && !e.Distinct {
		a.Argument = constant(boolean(true)).eval
	} else {
		n := s.compile(e.Args[0])
		a.Argument, a.number = n.eval, n.number
	}
	if e.Distinct {
		a.Argument = r.grouped(e, a.Argument)
	}
	if e.Filter != nil {
		a.Filter = s.condition(e.Filter).eval
	}
	return a
}

// Add takes in a value that is not null. It returns by how many bytes the state has grown.
func (a *Aggregate) Add(s *State, v Value) (grown int, err error) {
	if v, err = a.takes(v); err != nil {
		return 0, a.placed(err)
	}
	s.count++
	switch {
	case a.collect != nil:
		if s.list == nil {
			s.list, grown = new([]Value), 24
		}
		room := cap(*s.list)
		*s.list = append(*s.list, v.Clone())
		return grown + v.Size() + (cap(*s.list)-room)*ValueSize*3/2, nil // a slice that grows is there twice for a moment
	case a.fold == nil && a.keeps == 0:
		return 0, nil
	case s.count == 1:
		s.value = v.Clone()
		return v.Size(), nil
	}
	was := s.value.Size()
	if order := 0; a.fold != nil {
		s.value, err = a.fold(s.value, v)
	} else if order, err = a.comparer.compare(&v, &s.value); order == a.keeps {
		s.value = v.Clone()
	}
	return s.value.Size() - was, a.placed(err)
}

// Result returns the aggregate of a group.
func (a *Aggregate) Result(s *State) (v Value, err error) {
	switch {
	case a.fold == nil && a.keeps == 0 && a.collect == nil:
		return integer(s.count), nil
	case s.count == 0:
		return Value{}, nil
	case a.collect != nil:
		v, err = a.collect(*s.list, a.parameter)
	case a.mean:
		v, err = arithmetic('/', s.value, Value{Kind: Decimal, n: s.count})
	default:
		v = s.value
	}
	return v, a.placed(err)
}

func summable(v Value) (Value, error) {
	if v.Kind == Interval {
		return castInterval(v)
	}
	return asNumber(v)
}

func asFraction(v Value) (Value, error) {
	v, err := asNumber(v)
	if f := v.float(); err == nil && !(0 <= f && f <= 1) {
		err = errors.New("a percentile is a number from 0 to 1")
	}
	return float(v.float()), err
}

func arrayOf(all []Value, _ Value) (Value, error) {
	b := []byte{'['}
	for _, v := range all {
		if b = append(v.AppendJSON(b), ','); len(b) > textMost {
			return Value{}, errTextLength
		}
	}
	b[len(b)-1] = ']'
	return Value{Kind: JSON, s: view(b)}, nil
}

func percentileAt(all []Value, fraction Value) (Value, error) {
	slices.SortFunc(all, compareNumbers)
	return all[int(cmp.Or(math.Ceil(fraction.float()*float64(len(all))), 1))-1], nil
}

func percentileBetween(all []Value, fraction Value) (Value, error) {
	slices.SortFunc(all, compareNumbers)
	at, part := math.Modf(fraction.float() * float64(len(all)-1))
	low, high := all[int(at)].float(), all[min(int(at)+1, len(all)-1)].float()
	return finite(low + part*(high-low))
}

// spread returns a power of the variance of a sample.
func spread(exponent float64) func([]Value, Value) (Value, error) {
	return func(all []Value, _ Value) (Value, error) {
		if len(all) < 2 {
			return Value{}, nil
		}
		var mean, squares float64 // Welford's method
		for i, v := range all {
			distance := v.float() - mean
			mean += distance / float64(i+1)
			squares += distance * (v.float() - mean)
		}
		return finite(math.Pow(squares/float64(len(all)-1), exponent))
	}
}
