package plan

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"sync"
	"unsafe"

	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// State is the state of one aggregate for one group. The zero value is that of no rows.
type State struct {
	value Value
	count int64
	list  *[]Value
}

// StateSize is the memory of a State in bytes, without what it points to.
const StateSize = int(unsafe.Sizeof(State{}))

// sliceSize is the memory of a slice in bytes, without its elements.
const sliceSize = int(unsafe.Sizeof([]Value{}))

// Aggregate is an aggregate in a statement.
type Aggregate struct {
	Argument, Filter Eval
	Distinct         bool

	*aggregate
	call      *syntax.Expr // nil in a set operation
	result    Type
	parameter Value
	comparer  *comparer
	placed    func(error) error // adds the text of the expression to an error
	order     []Order           // of a value and its others
	// others has the second operand, or the ORDER BY keys, of the row that Argument has evaluated last. State.list stores them after each
	// value.
	others []Value
}

// aggregate defines an aggregate function. It sets one of fold, keeps and collect, or none of them if it only counts.
type aggregate struct {
	signature
	takes     func(Value) (Value, error)                        // checks and converts an input value
	fold      func(so, next Value) (Value, error)               // combines the result so far with the next value
	collect   func(all []Value, parameter Value) (Value, error) // computes the result from all values
	parameter func(Value) (Value, error)                        // converts the second argument; nil if there is none
	keeps     int                                               // 1 for the greatest value, -1 for the least
	mean      bool                                              // the result is divided by the count
	pairs     bool                                              // it takes two numbers of each row
	sorts     bool                                              // collect needs the values in ascending order
	nulls     bool                                              // it takes nulls, too
	ordered   bool                                              // the result depends on the order of the rows
}

var aggregates = sync.OnceValue(func() map[string]*aggregate {
	joined := func(all []Value, between Value) (Value, error) { return join(between.s, all) }
	sum := func(so, next Value) (Value, error) { return arithmetic('+', so, next) }
	ofScalars, statistic := takes(aScalar).derives(firstType), takes(aNumber).gives(TypeDouble)
	return map[string]*aggregate{
		"count":           {signature: takes(aValue).gives(TypeBigint), takes: asAny},
		"sum":             {signature: takes(aSummand).derives(sumType), takes: summable, fold: sum},
		"avg":             {signature: takes(aSummand).derives(meanType), takes: summable, fold: sum, mean: true},
		"min":             {signature: ofScalars, takes: asAny, keeps: -1},
		"max":             {signature: ofScalars, takes: asAny, keeps: 1},
		"bool_and":        {signature: takes(aBool).gives(TypeBool), takes: asBool, keeps: -1},
		"bool_or":         {signature: takes(aBool).gives(TypeBool), takes: asBool, keeps: 1},
		"array_agg":       {signature: takes(aValue).derives(collectedType), takes: asAny, collect: arrayOf, ordered: true, nulls: true},
		"string_agg":      {signature: takes(aText).derives(textType), takes: asAny, parameter: asText, collect: joined, ordered: true},
		"percentile_cont": {signature: statistic, takes: asNumber, parameter: asFraction, collect: percentileBetween},
		"percentile_disc": {signature: takes(aNumber).derives(firstType), takes: asNumber, parameter: asFraction, collect: percentileAt},
		"variance":        {signature: statistic, takes: asNumber, collect: spread(1, 1)},
		"var_samp":        {signature: statistic, takes: asNumber, collect: spread(1, 1)},
		"var_pop":         {signature: statistic, takes: asNumber, collect: spread(1, 0)},
		"stddev":          {signature: statistic, takes: asNumber, collect: spread(0.5, 1)},
		"stddev_samp":     {signature: statistic, takes: asNumber, collect: spread(0.5, 1)},
		"stddev_pop":      {signature: statistic, takes: asNumber, collect: spread(0.5, 0)},
		"mode":            {signature: ofScalars, takes: asAny, collect: mode, sorts: true},
		"corr":            {signature: statistic, takes: asNumber, collect: correlation, pairs: true},
	}
})

// aggregateOf returns the kind of an aggregate of groups, nil for other expressions.
func aggregateOf(e *syntax.Expr) *aggregate {
	if e.Kind != syntax.Call || e.Over != nil {
		return nil
	}
	return aggregates()[e.Text]
}

func hasAggregate(e *syntax.Expr) bool {
	return !e.Walk(func(e *syntax.Expr) bool { return aggregateOf(e) == nil })
}

// ofGroup returns the node of an expression that is a key of the groups or an aggregate. Any other column is an error.
func (s scope) ofGroup(e *syntax.Expr) (node, bool) {
	if item := aliased(s.aliases, e); item != nil && !s.hidesAlias(e, item) {
		s.aliases = nil
		return s.compile(item), true
	}
	text := s.canonical(e)
	n, known := s.groupSlots[text]
	if kind := aggregateOf(e); kind != nil && !known {
		a := scope{resolver: s.resolver, clause: "another aggregate"}.aggregate(e, kind)
		n, known = slot(len(s.Keys)+len(s.Aggregates), usesRecords, a.result), true
		s.groupSlots[text], s.Aggregates = n, append(s.Aggregates, a)
	}
	if _, column := s.reference(e); column && !known {
		s.fail(e, "%s must appear in group by, or be used in an aggregate", e.Text)
	}
	return n, known
}

// aggregate compiles a call whose arguments have the scope s.
func (s scope) aggregate(e *syntax.Expr, kind *aggregate) *Aggregate {
	a := &Aggregate{aggregate: kind, call: e, Distinct: e.Distinct, placed: func(err error) error { return s.placed(e, err) }}
	if kind.parameter != nil || kind.pairs {
		s.count(e, 2, 2)
	} else {
		s.count(e, 1, 1)
	}
	if kind.parameter != nil {
		n := s.strict(e.Args[1], s.all(e.Args[1:]), func(v []Value) (Value, error) { return kind.parameter(v[0]) })
		if a.parameter = n.constant; a.parameter.Kind == Null {
			s.fail(e.Args[1], "%s needs a constant here", e.Text)
		}
	}
	n := s.argument(e, a)
	a.Argument = n.eval
	if e.Distinct && e.Text == "count" && n.typ.sampled {
		a.Argument = s.resolver.notingOtherTypes(e, s.resolver.grouped(e, n))
	} else if e.Distinct || kind.sorts {
		a.Argument = s.resolver.grouped(e, n)
	}
	if a.comparer = s.comparer(e, forEquality, Type{}); kind.keeps != 0 || kind.sorts {
		a.comparer = s.comparer(e, forSorting, n.typ)
	}
	if kind.fold != nil && n.typ.ID.isFloat() {
		a.aggregate = kind.ofFloats(a.result.ID)
	}
	if e.Filter != nil {
		filter := s.condition(e.Filter)
		a.Filter, n.uses = filter.eval, n.uses|filter.uses
	}
	if n.uses&^usesRecords == usesOuter && e.Over == nil { // SQL gives such an aggregate to the outer select
		s.fail(e, "%s has only columns of the outer select; compute it there, in a select in from", e.Text)
	}
	s.orderAggregate(e, a)
	return a
}

// argument compiles what a row gives to an aggregate, and sets the type of the result.
func (s scope) argument(e *syntax.Expr, a *Aggregate) node {
	var args []node
	switch first := e.Args[0]; {
	case e.Text == "count" && first.Kind == syntax.Star && !e.Distinct:
		args = []node{constant(boolean(true))}
	case e.Text == "count" && first.Kind == syntax.List:
		args = []node{s.key(first, first.Args)}
	case !a.pairs:
		args = []node{s.compile(first)}
	case e.Distinct:
		s.fail(e, "%s takes no distinct", e.Text)
	default:
		args = s.all(e.Args)
	}
	if a.result = a.bind(s, e, args); !a.pairs {
		return args[0]
	}
	a.others = make([]Value, 1)
	return s.strict(e, append(args, varying), typed(func(v []Value) (Value, error) {
		a.others[0] = v[1]
		return v[0], nil
	}, asNumber))
}

// ofFloats returns sum or avg for floats. A sum of reals is rounded at each step, as in PostgreSQL. Any other is that of the digits with
// which the values are printed, and is rounded once, so that it does not depend on the order in which the partitions are read.
func (a aggregate) ofFloats(result TypeID) *aggregate {
	if result == TypeReal {
		a.fold = func(so, next Value) (Value, error) {
			sum, err := calculate('+', so, next)
			if err != nil {
				return Value{}, err
			}
			return conform(sum, result)
		}
	} else {
		a.takes = castDecimal
	}
	return &a
}

// key compiles some expressions into bytes that are equal for the rows of one group.
func (s scope) key(e *syntax.Expr, parts []*syntax.Expr) node {
	args := s.all(parts)
	for i, part := range parts {
		args[i].eval = s.resolver.grouped(part, args[i])
	}
	return s.apply(e, args, false, func(v []Value) (Value, error) {
		var key []byte
		for i := range v {
			key = v[i].AppendKey(key)
		}
		return Value{Kind: Bytes, s: view(key)}, nil
	})
}

// orderAggregate compiles the order by within a call. Argument then computes the keys, too.
func (s scope) orderAggregate(e *syntax.Expr, a *Aggregate) {
	if a.sorts {
		a.order = []Order{{comparer: a.comparer}}
	}
	var keys []Eval
	for i, o := range e.Order {
		if e.Distinct && s.canonical(o.Expr) != s.canonical(e.Args[0]) {
			s.fail(o.Expr, "with distinct, an aggregate is ordered only by its argument")
		}
		if key := s.compile(o.Expr); a.ordered {
			keys, a.order = append(keys, key.eval), append(a.order, s.order(o, key, 1+i))
		}
	}
	if keys == nil {
		return
	}
	argument := a.Argument
	a.others = make([]Value, len(keys))
	a.Argument = func(row []Value) (_ Value, err error) {
		for i, key := range keys {
			if a.others[i], err = key(row); err != nil {
				return Value{}, err
			}
		}
		return argument(row)
	}
}

// Counts reports whether the aggregate takes a value of Argument. Only array_agg takes a null.
func (a *Aggregate) Counts(v Value) bool { return v.Kind != Null || a.nulls }

// Add takes in the value that Argument has returned last, for which Counts holds.
// It returns by how many bytes the state has grown.
func (a *Aggregate) Add(s *State, v Value) (grown int, err error) {
	if a.fold == nil && a.keeps == 0 && a.collect == nil || a.fold != nil && s.value.addSmall(&v) {
		s.count++
		return 0, nil
	}
	if v, err = a.takes(v); err != nil {
		return 0, a.placed(err)
	}
	s.count++
	switch {
	case a.collect != nil:
		if s.list == nil {
			s.list, grown = new([]Value), sliceSize
		}
		capacity := cap(*s.list)
		*s.list = append(*s.list, v.Clone())
		for _, other := range a.others {
			*s.list, grown = append(*s.list, other.Clone()), grown+other.Size()
		}
		clear(a.others)
		return grown + v.Size() + (cap(*s.list)-capacity)*ValueSize*3/2, nil // a slice that grows is there twice for a moment
	case s.count == 1:
		s.value = v.Clone()
		return v.Size(), nil
	}
	was := s.value.Size()
	err = a.combine(&s.value, &v)
	return s.value.Size() - was, err
}

// combine folds a further value into that of a state, or keeps the extreme of the two.
func (a *Aggregate) combine(so, next *Value) (err error) {
	if order := 0; a.fold != nil {
		*so, err = a.fold(*so, *next)
	} else if order, err = a.comparer.compare(next, so); order == a.keeps {
		*so = next.Clone()
	}
	return a.placed(err)
}

// Merge returns the state of the rows of two states. Only the second may have a list.
func (a *Aggregate) Merge(first, second State) (_ State, err error) {
	switch {
	case first.count == 0:
		return second, nil
	case second.count > 0 && (a.fold != nil || a.keeps != 0):
		err = a.combine(&first.value, &second.value)
	}
	first.count += second.count
	return first, err
}

// collected returns the result of a list, in the order of the aggregate if it has one.
func (a *Aggregate) collected(list []Value) (Value, error) {
	if a.order == nil {
		return a.collect(list, a.parameter)
	}
	width := a.Width()
	sorter := Sorter{Order: a.order, Ties: indexesBelow(width), Account: a.comparer.account}
	scratch := len(list) / width * (ValueSize + sliceSize)
	if !sorter.Account.Take(scratch) {
		return Value{}, sorter.Account.Err()
	}
	defer sorter.Account.Give(scratch)
	rows := slices.AppendSeq(make([][]Value, 0, len(list)/width), slices.Chunk(list, width))
	if err := sorter.sortStable(rows); err != nil {
		return Value{}, err
	}
	values := make([]Value, len(rows))
	for i, row := range rows {
		values[i] = row[0]
	}
	return a.collect(values, a.parameter)
}

// Result returns the aggregate of a group.
func (a *Aggregate) Result(s *State) (v Value, err error) {
	switch {
	case a.fold == nil && a.keeps == 0 && a.collect == nil:
		return integer(s.count), nil
	case s.count == 0:
		return Value{}, nil
	case a.collect != nil:
		v, err = a.collected(*s.list)
	case a.mean:
		v, err = arithmetic('/', s.value, Value{Kind: Decimal, n: s.count})
	default:
		v = s.value
	}
	if err == nil {
		v, err = conform(v, a.result.ID)
	}
	return v, a.placed(err)
}

func summable(v Value) (Value, error) {
	if v.Kind.duration() {
		v.s = ""
		return asInterval(v)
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

func percentileAt(all []Value, fraction Value) (Value, error) {
	slices.SortFunc(all, compareNumbers)
	return all[int(cmp.Or(math.Ceil(fraction.float()*float64(len(all))), 1))-1], nil
}

func percentileBetween(all []Value, fraction Value) (Value, error) {
	slices.SortFunc(all, compareNumbers)
	at, part := math.Modf(fraction.float() * float64(len(all)-1))
	low, high := all[int(at)], all[min(int(at)+1, len(all)-1)]
	if part == 0 {
		return float(low.float()), nil
	}
	return floatResult(low.float()+part*(high.float()-low.float()), low, high)
}

// spread returns a power of the variance. The correction is 1 for a sample, and 0 for a population.
func spread(exponent float64, correction int) func([]Value, Value) (Value, error) {
	return func(all []Value, _ Value) (Value, error) {
		if len(all) <= correction {
			return Value{}, nil
		}
		slices.SortFunc(all, compareNumbers) // so that the rounding does not depend on the order in which the partitions are read
		var mean, squares float64            // Welford's method
		for i, v := range all {
			distance := v.float() - mean
			mean += distance / float64(i+1)
			squares += distance * (v.float() - mean)
		}
		return floatResult(math.Pow(squares/float64(len(all)-correction), exponent), all...)
	}
}

// mode returns the most frequent of sorted values, and of several the first.
func mode(all []Value, _ Value) (best Value, _ error) {
	longest := 0
	for from, to := 0, 0; from < len(all); from = to {
		key := string(all[from].AppendKey(nil))
		for to < len(all) && string(all[to].AppendKey(nil)) == key {
			to++
		}
		if to-from > longest {
			best, longest = all[from], to-from
		}
	}
	return best, nil
}

// correlation returns Pearson's coefficient of pairs of numbers. It is null if one side does not vary.
func correlation(pairs []Value, _ Value) (Value, error) {
	sorted := make([][2]float64, len(pairs)/2) // as in spread
	for i := range sorted {
		sorted[i] = [2]float64{pairs[2*i].float(), pairs[2*i+1].float()}
	}
	slices.SortFunc(sorted, func(a, b [2]float64) int { return slices.Compare(a[:], b[:]) })
	var meanX, meanY, xx, yy, xy float64 // Welford's method
	for i, pair := range sorted {
		x, y := pair[0], pair[1]
		dx, dy := x-meanX, y-meanY
		meanX, meanY = meanX+dx/float64(i+1), meanY+dy/float64(i+1)
		xx, yy, xy = xx+dx*(x-meanX), yy+dy*(y-meanY), xy+dx*(y-meanY)
	}
	if xx == 0 || yy == 0 {
		return Value{}, nil
	}
	return floatResult(xy/math.Sqrt(xx*yy), pairs...)
}
