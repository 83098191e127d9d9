package incremental

import (
	"math"
	"slices"

	"github.com/millrace-io/millrace/internal/sql/plan"
)

// ceilings returns the greatest value that an outer select admits in a column of an inner one.
type ceilings func(column int) int64

const unlimited = math.MaxInt64

func noCeiling(int) int64 { return unlimited }

// selectRows builds the steps of a select, and returns the flow of its columns.
func (g *graph) selectRows(p *plan.Plan, ceiling ceilings) flow {
	var f flow
	if start := sessionKey(p); start >= 0 {
		f = g.sessions(p, start)
	} else if f = g.from(p); p.Grouped {
		f = g.groups(p, f)
	}
	return g.results(p, f, ceiling)
}

// results builds the steps after the groups.
func (g *graph) results(p *plan.Plan, f flow, ceiling ceilings) flow {
	f = f.filter(p.Having)
	for i := range p.Windows {
		f = g.windowFunctions(p, i, f, ceiling)
	}
	f = g.refuseNullOutputs(p, f.project(p.Outputs).derive(p.Lineage.Outputs))
	switch {
	case p.DistinctOn != nil:
		f = g.distinctOn(p, f)
	case p.Distinct:
		f = g.distinct(p, f)
	}
	if p.Limit >= 0 || p.Offset > 0 {
		f = g.limit(p, f)
	}
	if width := len(p.Columns); width < len(p.Outputs) {
		f = f.then(func(row Row, weight int, next sink) error { return next(row[:width], weight) }).derive(copies(width))
	}
	return f
}

// copies returns the derivations of the first columns of a row.
func copies(count int) []plan.Derivation {
	all := make([]plan.Derivation, count)
	for i := range all {
		all[i].Slot = i
	}
	return all
}

func indexesBelow(count int) []int {
	all := make([]int, count)
	for i := range all {
		all[i] = i
	}
	return all
}

func (f flow) project(evals []plan.Eval) flow {
	result := make(Row, len(evals))
	return f.then(func(row Row, weight int, next sink) (err error) {
		for i, eval := range evals {
			if result[i], err = eval(row); err != nil {
				return err
			}
		}
		return next(result, weight)
	})
}

// from returns the flow of the rows after WHERE.
func (g *graph) from(p *plan.Plan) flow {
	if len(p.Sources) == 0 {
		return g.afterJoins(p, g.constantRow(p.Width))
	}
	f, slots := g.source(p, p.Sources[0]), p.Sources[0].Slots()
	for i, join := range p.Joins() {
		right := p.Sources[i+1]
		if join.AsOf != nil {
			f = g.joinAsOf(p, i, f)
		} else {
			f = g.join(p, i, [2]flow{f, g.source(p, right)}, [2][]int{slots, right.Slots()})
		}
		slots = slices.Concat(slots, right.Slots())
	}
	return g.afterJoins(p, f)
}

func (g *graph) afterJoins(p *plan.Plan, f flow) flow {
	for i, u := range p.Unnests {
		f = g.unnest(u, p.Lineage.Elements[i], f)
	}
	return g.clockBounds(p.ClockBounds, f.filter(p.Where))
}

// source returns the flow of the rows that pass the filter of a source. They have the plan's Width.
func (g *graph) source(p *plan.Plan, s *plan.Source) (f flow) {
	switch {
	case s.Inner != nil:
		f = g.innerSelects(p, s)
	case s.Latest:
		f = g.table(p, s)
	default:
		f = g.stream(p, s)
	}
	return g.clockBounds(s.ClockBounds, f.filter(s.Filter))
}

func (g *graph) innerSelects(p *plan.Plan, s *plan.Source) flow {
	ceiling := func(column int) int64 {
		for _, role := range s.Roles() {
			if limit, has := p.Lineage.Ceilings[role.Slot]; has && role.Column == column {
				return limit
			}
		}
		return unlimited
	}
	var parts []flow
	for _, inner := range s.Selects() {
		parts = append(parts, takeInner(p, s, inner, g.selectRows(inner, ceiling)))
	}
	if len(parts) == 1 {
		return parts[0]
	}
	return g.union(parts)
}

// takeInner puts the columns of an inner select into the slots of its source.
func takeInner(p *plan.Plan, s *plan.Source, inner *plan.Plan, f flow) flow {
	row, slots := make(Row, p.Width), slices.Repeat([]plan.Derivation{{Slot: -1}}, p.Width)
	for _, role := range s.Roles() {
		slots[role.Slot].Slot = role.Column
	}
	return f.then(func(selected Row, weight int, next sink) error {
		if err := s.Take(row, selected, inner); err != nil {
			return err
		}
		return next(row, weight)
	}).derive(slots)
}

// union is UNION ALL.
func (g *graph) union(parts []flow) flow {
	united := flow{next: new(sink), columns: slices.Clone(parts[0].columns), onlyInserts: true, isInLane: true}
	for i, part := range parts {
		united.onlyInserts, united.isInLane = united.onlyInserts && part.onlyInserts, united.isInLane && part.isInLane
		united.isStream, united.isFromStream = united.isStream || part.isStream, united.isFromStream || part.isFromStream
		united.windows = append(united.windows, part.windows...)
		if part.isFromStream != parts[0].isFromStream {
			g.notSharded("each shard would repeat the rows of a union that come from no stream")
		}
		for slot := 0; i > 0 && slot < len(part.columns); slot++ {
			united.columns[slot] = united.columns[slot].or(part.columns[slot])
		}
	}
	pass := func(row Row, weight int) error { return (*united.next)(row, weight) }
	for _, part := range parts {
		if united.isInLane {
			*part.next = pass
		} else {
			g.into(part, pass)
		}
	}
	return united
}

// or returns what is known of a column of a union.
func (c column) or(other column) (both column) {
	if c.times != nil && other.times != nil {
		both.times = slices.Concat(c.times, other.times)
	}
	if c.window != nil && other.window != nil {
		both.window = c.window.unite(other.window)
	}
	both.isRecordKey = c.isRecordKey && other.isRecordKey
	return both
}

func (g *graph) unnest(u *plan.Unnest, element plan.Element, f flow) flow {
	g.noteFanOut(f)
	f = f.then(func(row Row, weight int, next sink) error {
		array, err := u.Array(row)
		if err != nil {
			return err
		}
		err = u.Each(array, row, func(row Row) error { return next(row, weight) })
		row[element.Slot] = plan.Value{} // the step before may use the row again
		return err
	})
	f.columns, f.isUnique = slices.Clone(f.columns), false
	f.columns[element.Slot] = f.columnOf(element.From)
	return f
}

// noteFanOut is for a step that makes several rows of one. In a lane, their number shows that.
func (g *graph) noteFanOut(f flow) { g.fansOut = g.fansOut || f.isStream && !f.isInLane }

// constantRow is the one row of a select without FROM.
type constantRow struct {
	*core
	row       Row
	next      *sink
	isEmitted bool
}

func (g *graph) constantRow(width int) flow {
	c := &constantRow{core: g.core, row: make(Row, width), next: new(sink)}
	g.operators = append(g.operators, c)
	return flow{next: c.next, columns: make([]column, width), isUnique: true}
}

func (c *constantRow) flush() {
	if !c.isEmitted {
		c.isEmitted = true
		c.emit(*c.next, c.row, 1)
	}
}

func (c *constantRow) closeWindows() {}
