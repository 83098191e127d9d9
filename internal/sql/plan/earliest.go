package plan

import (
	"slices"
	"sort"
	"time"

	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// This file finds out how far back in a stream a statement looks. Unlike Bounds, that shortens nothing that is read, so it may be found by
// trying the conditions on some times.

// timeFunction is an expression that depends on nothing but the rowtime of one stream.
type timeFunction struct {
	stream *Source
	eval   func(rowtime Value) (Value, error)
	limits []int64 // the times with which it compares something, in milliseconds
}

// addTimeConditions gives a condition to the streams on whose rowtime alone it depends. A strict plan has no use for it.
func (r *resolver) addTimeConditions(e *syntax.Expr) {
	if r.isStrict {
		return
	}
	for _, f := range r.timeFunctions(e, scope.condition) {
		f.stream.timeConditions = append(f.stream.timeConditions, f)
	}
}

// timeFunctions returns an expression as a function of rowtime, if it is one. Over a union it is one for each select.
func (r *resolver) timeFunctions(e *syntax.Expr, compile func(scope, *syntax.Expr) node) (all []timeFunction) {
	in := timeInputs{resolver: r, columns: make(map[int][]timeFunction)}
	if !in.add(e) || len(in.columns) == 0 {
		return nil
	}
	eval := compile(scope{resolver: r}, e).eval
	row := make([]Value, r.Width)
streams:
	for _, first := range in.columns[in.lastSlot] {
		columns, limits := make(map[int]timeFunction), in.limits()
		for slot, functions := range in.columns {
			at := slices.IndexFunc(functions, func(f timeFunction) bool { return f.stream == first.stream })
			if at < 0 {
				continue streams
			}
			columns[slot], limits = functions[at], append(limits, functions[at].limits...)
		}
		all = append(all, timeFunction{first.stream, func(rowtime Value) (_ Value, err error) {
			for slot, f := range columns {
				if row[slot], err = f.eval(rowtime); err != nil {
					return Value{}, err
				}
			}
			return eval(row)
		}, limits})
	}
	return all
}

// timeInputs collects what an expression reads.
type timeInputs struct {
	*resolver
	columns  map[int][]timeFunction // by slot
	lastSlot int
	reads    int            // of columns
	compared []*syntax.Expr // the operands of comparisons that read no column
}

// add reports whether an expression reads only columns that are functions of rowtime.
func (in *timeInputs) add(e *syntax.Expr) bool {
	in.charge(e, 0)
	if in.isOuter(e) {
		return false
	}
	if ref, is := in.reference(e); is {
		c := in.resolver.columns[ref]
		if c == nil {
			return false
		}
		if in.columns[c.slot] == nil {
			in.columns[c.slot] = c.timeFunctions()
		}
		in.lastSlot, in.reads = c.slot, in.reads+1
		return in.columns[c.slot] != nil
	}
	if e.Kind == syntax.Name || e.Kind == syntax.Subquery || e.Kind == syntax.Call && (e.Over != nil || aggregateOf(e) != nil || e.Text == "grouping") {
		return false
	}
	compares := e.Kind == syntax.Operator && slices.Contains([]string{"=", "<", "<=", ">", ">=", "between"}, e.Text)
	for _, arg := range e.Args {
		before := in.reads
		if !in.add(arg) {
			return false
		}
		if compares && in.reads == before {
			in.compared = append(in.compared, arg)
		}
	}
	return true
}

func (in *timeInputs) limits() (all []int64) {
	for _, e := range in.compared {
		if t, err := asTime(scope{resolver: in.resolver}.compile(e).constant); err == nil {
			all = append(all, t.n/1000, t.n/1000+1)
		}
	}
	return all
}

func (c *column) timeFunctions() (all []timeFunction) {
	switch s := c.source; {
	case c.part == partTime && !s.Latest:
		return []timeFunction{{stream: s, eval: func(rowtime Value) (Value, error) { return rowtime, nil }}}
	case c.part != partColumn:
		return nil
	}
	for _, p := range c.source.Selects() {
		for _, f := range p.timeFunctionsOf(c.index) {
			if own, row := f.eval, make([]Value, c.index+1); c.source.Union != nil {
				f.eval = func(rowtime Value) (_ Value, err error) {
					if row[c.index], err = own(rowtime); err != nil {
						return Value{}, err
					}
					return p.asUnited[c.index](row)
				}
			}
			all = append(all, f)
		}
	}
	return all
}

// offerTimeFunctions lets the conditions of an outer select reach the streams of this one. If a row may depend on rows that those
// conditions leave out, as with a window, they must not narrow a bound that this select has.
func (r *resolver) offerTimeFunctions(items []syntax.Item) {
	var bounded []*Source
	if len(r.Windows) > 0 || r.DistinctOn != nil || r.Limit >= 0 || r.Offset > 0 {
		bounded = r.boundedStreams()
	}
	r.timeFunctionsOf = func(column int) []timeFunction {
		return slices.DeleteFunc(r.timeFunctions(items[column].Expr, scope.compile), func(f timeFunction) bool { return slices.Contains(bounded, f.stream) })
	}
}

func (p *Plan) boundedStreams() (all []*Source) {
	for _, s := range p.Sources {
		if len(s.timeConditions) > 0 {
			all = append(all, s)
		}
		for _, inner := range s.Selects() {
			all = append(all, inner.boundedStreams()...)
		}
	}
	return all
}

// probeStep is less than a day, and its multiples meet every hour, minute and second of the clock.
const probeStep = int64((23*time.Hour + time.Minute + time.Second) / time.Millisecond)

// Earliest returns the first rowtime, in milliseconds, that the bounds on a stream admit, and whether the statement has such a bound.
// It calls reset after each evaluation, for the account of the statement.
func (s *Source) Earliest(now time.Time, reset func()) (since int64, bounded bool) {
	holds := func(f timeFunction, rowtime Value) bool {
		defer reset()
		v, err := f.eval(rowtime)
		return err == nil && v.n != 0
	}
	holdsInYear := func(f timeFunction, year int) bool {
		for i := range int64(400) {
			if holds(f, instant(1000*(time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli()+i*probeStep))) {
				return true
			}
		}
		return false
	}
	// A condition such as extract(hour from rowtime) = 9 or rowtime is null is no bound.
	bounds := slices.DeleteFunc(slices.Clone(s.timeConditions), func(f timeFunction) bool {
		return holds(f, Value{}) || holdsInYear(f, 1970) && holdsInYear(f, 3000)
	})
	first := s.Bounds.Time.First
	if len(bounds) == 0 || first >= maxTime/1000 {
		return first, first > 0
	}
	admits := func(ms int64) bool {
		return !slices.ContainsFunc(bounds, func(f timeFunction) bool { return !holds(f, instant(1000*ms)) })
	}
	if admits(first) {
		return first, true
	}
	var probes []int64
	for _, f := range bounds {
		probes = append(probes, f.limits...)
	}
	for age := int64(0); age < now.UnixMilli()-first; age += min(max(age/1000, time.Minute.Milliseconds()), probeStep) {
		probes = append(probes, now.UnixMilli()-age)
	}
	slices.Sort(probes)
	refused := first
	for _, probe := range probes {
		if probe > refused && probe < maxTime/1000 && admits(probe) {
			return refused + int64(sort.Search(int(probe-refused), func(i int) bool { return admits(refused + int64(i)) })), true
		}
		refused = max(refused, probe)
	}
	return first, first > 0
}
