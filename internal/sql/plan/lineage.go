package plan

import (
	"math"
	"slices"

	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// Lineage says how the expressions of one select follow from the slots of its rows. Package incremental needs that to find the keys that
// are windows of time, the columns that identify a row, and the filters that bound a rank.
type Lineage struct {
	// Obstacle says why the select must be run again to get its next result, or is "".
	Obstacle string

	Keys    []Derivation // on the rows of the sources
	Outputs []Derivation // on the rows that Plan.Outputs take
	// Partitions has the expressions of PARTITION BY of each window. The first of all has the imaginary slot WindowWidth, the next the slot
	// after it, and so on, so that an output with the same expression is a copy.
	Partitions [][]Derivation
	// SessionTime is the time by which the last session_start orders its rows.
	SessionTime Derivation
	Elements    []Element     // by Plan.Unnests
	Equal       [][][2]int    // by join, the pairs of slots that it requires to be equal; the first is of the first side
	AsOf        []AsOfLineage // by join; zero for a plain one
	// Ceilings has the greatest value that WHERE admits in a slot, if it compares the slot with an integer.
	Ceilings map[int]int64
	// Computed has the slots of the sources that WHERE, an unnest or an aggregate reads, or a key that is no copy.
	Computed map[int]bool

	Canonical Canonical
}

// Derivation describes an expression.
type Derivation struct {
	Eval Eval // only in Partitions
	// Slot is the only one that the expression reads, if it copies that slot or Time is set. Otherwise it is -1.
	Slot int
	// Time is set if the result is a time that grows with the time in the slot, as that of date_bin does. It is nil for a copy.
	Time TimeFunction
	// Reads has all slots that the expression reads.
	Reads []int
}

// IsCopy reports whether the value is that of Slot.
func (d Derivation) IsCopy() bool { return d.Slot >= 0 && d.Time == nil }

// TimeFunction returns the least and the greatest result that a time gives. No later time gives less, and no earlier one gives more.
// All are in microseconds since 1970. It reports false if the expression fails.
type TimeFunction func(us int64) (least, greatest int64, ok bool)

// Element describes the slot that an unnest fills.
type Element struct {
	Slot int
	From Derivation // has a Time for generate_series between two functions of one time
}

// SlotRole says what a source writes into one of its slots.
type SlotRole struct {
	Slot      int
	Column    int  // of the inner select, or -1
	IsKey     bool // the record's key
	IsInstant bool // its type is a date or a timestamp
}

// Roles describes Slots.
func (s *Source) Roles() []SlotRole {
	all := make([]SlotRole, len(s.columns))
	for i, c := range s.columns {
		all[i] = SlotRole{Slot: c.slot, Column: -1, IsKey: c.part == partKey, IsInstant: c.typ.ID.isInstant()}
		if c.part == partColumn {
			all[i].Column = c.index
		}
	}
	return all
}

// Continuous returns a new plan of the same statement and with the same types, for a caller that follows the changes of its result.
// Each select of it has a Lineage, and its conditions on now() are in ClockBounds instead of the filters.
func (p *Plan) Continuous() (*Plan, error) {
	r := *p.fresh
	r.isContinuous = true
	return newPlan(&r)
}

// GroupedByOutputs returns a plan whose groups are the different rows of the Outputs of a continuous one, as for DISTINCT.
func (p *Plan) GroupedByOutputs() *Plan {
	grouped := &Plan{Grouped: true, Lineage: new(Lineage), collatedKeys: p.collatedKeys}
	for i := range p.Outputs {
		grouped.Keys, grouped.Lineage.Keys = append(grouped.Keys, slot(i, usesRecords, Type{}).eval), append(grouped.Lineage.Keys, Derivation{Slot: i})
	}
	return grouped
}

// LostTypes returns what the records have shown to the expressions of the whole statement.
func (s *Source) LostTypes() *LostTypes { return s.lostTypes }

// trace fills in the Lineage of a select that is compiled.
func (r *resolver) trace(items []syntax.Item) {
	l := &Lineage{Ceilings: make(map[int]int64), Computed: make(map[int]bool)}
	rows, results := tracer{resolver: r}, tracer{resolver: r, isGrouped: r.Grouped, imaginary: make(map[string]int)}
	compute := func(e *syntax.Expr) {
		for _, slot := range rows.reads(e) {
			l.Computed[slot] = true
		}
	}
	for _, e := range r.keyExprs {
		d := rows.derive(e)
		if r.Rollup != nil && r.Rollup.needs[r.canonical(e)] > 0 { // it is null in the subtotals
			d.Slot, d.Time = -1, nil
		}
		if l.Keys = append(l.Keys, d); !d.IsCopy() {
			compute(e)
		}
	}
	for len(l.Keys) < len(r.Keys) { // the level of a rollup
		l.Keys = append(l.Keys, Derivation{Slot: -1})
	}
	for _, a := range r.Aggregates {
		compute(a.call)
	}
	compute(r.statement.Where)
	for _, u := range r.Unnests {
		compute(u.syntax.Array)
		l.Elements = append(l.Elements, Element{u.slot, rows.deriveElement(u.syntax)})
	}
	l.Partitions = results.derivePartitions()
	for _, w := range r.Windows {
		if w.calls[0].Function == sessionStart {
			l.SessionTime = results.derive(w.over.OrderBy[0].Expr)
		}
	}
	for _, e := range r.outputExprs {
		l.Outputs = append(l.Outputs, results.derive(e))
	}
	for _, e := range conjuncts(r.statement.Where) {
		rows.findCeiling(e, l.Ceilings)
	}
	for _, j := range r.joins {
		l.Equal, l.AsOf = append(l.Equal, rows.equalSlots(j)), append(l.AsOf, rows.traceAsOf(j, r.Sources[len(l.AsOf)+1]))
	}
	l.Obstacle, l.Canonical = r.obstacle(), r.canonicalTexts(items)
	r.Lineage = l
}

// obstacle returns Lineage.Obstacle.
func (r *resolver) obstacle() string {
	switch {
	case len(r.Subqueries) > 0:
		return "it has a subquery in an expression (a join with that select could follow its input)"
	case r.readsClockFreely():
		return "it uses now() otherwise than as the bound of a time in where, such as rowtime > now() - interval '1 hour'"
	case (r.Limit >= 0 || r.Offset > 0) && len(r.Order) == 0:
		return "limit and offset without order by depend on the order in which records are read"
	}
	for _, j := range r.joins {
		if j.Outer[1] {
			return "it has a right or a full join (a left join could follow its input)"
		} else if len(j.Keys[0]) == 0 {
			return "it has a join without an equality between the two sides"
		}
	}
	for _, w := range r.Windows {
		if w.seesTies() && w.sorter.Ties == nil {
			return "a window without order by depends on the order in which records are read"
		}
	}
	for _, a := range r.Aggregates {
		if why := a.dependenceOnOrder(); why != "" {
			return why
		}
	}
	return ""
}

// tracer finds the slots that expressions read, in the rows of the sources or in those of the groups.
type tracer struct {
	*resolver
	isGrouped bool
	imaginary map[string]int // by canonical text; see Lineage.Partitions
}

// slotOf returns the slot that has the value of an expression, or -1.
func (t tracer) slotOf(e *syntax.Expr) int {
	text := t.canonical(e)
	if slot, is := t.imaginary[text]; is {
		return slot
	}
	if e.Over != nil {
		return t.slotRead(t.windowCalls[text])
	}
	if t.isGrouped {
		return t.slotRead(t.groupSlots[text])
	}
	if ref, is := t.reference(e); is && t.columns[ref] != nil {
		return t.columns[ref].slot
	}
	return -1
}

// slotRead returns the slot that the node of a key, an aggregate or a window's call reads, or -1 for no node.
func (t tracer) slotRead(n node) int {
	if n.eval == nil {
		return -1
	}
	row := make([]Value, max(t.WindowWidth, t.Width))
	for i := range row {
		row[i] = integer(int64(i))
	}
	v, _ := n.eval(row) // reading a slot cannot fail
	return int(v.n)
}

func (t tracer) reads(e *syntax.Expr) (slots []int) {
	if e == nil {
		return nil
	}
	if slot := t.slotOf(e); slot >= 0 {
		return []int{slot}
	}
	parts := append(slices.Clone(e.Args), e.Filter)
	for _, o := range e.Order {
		parts = append(parts, o.Expr)
	}
	for _, part := range parts {
		slots = append(slots, t.reads(part)...)
	}
	return slots
}

func (t tracer) compile(e *syntax.Expr) node {
	return scope{resolver: t.resolver, grouped: t.isGrouped, takesWindows: true}.compile(e)
}

func (t tracer) derive(e *syntax.Expr) Derivation {
	d := Derivation{Slot: t.slotOf(e), Reads: t.reads(e)}
	if d.Slot >= 0 {
		return d
	}
	if operand := monotoneOperand(e, func(e *syntax.Expr) bool { return t.slotOf(e) >= 0 }); operand != nil {
		if d.Time = t.timeFunction(e, operand, t.compile(operand).typ); d.Time != nil {
			d.Slot = t.slotOf(operand)
		}
	}
	return d
}

func (t tracer) derivePartitions() (all [][]Derivation) {
	var exprs []*syntax.Expr
	for _, w := range t.Windows {
		parts := make([]Derivation, len(w.over.PartitionBy))
		for i, e := range w.over.PartitionBy {
			parts[i] = t.derive(e)
			parts[i].Eval = t.compile(e).eval
		}
		all, exprs = append(all, parts), append(exprs, w.over.PartitionBy...)
	}
	for i, e := range exprs {
		if t.slotOf(e) < 0 {
			t.imaginary[t.canonical(e)] = t.WindowWidth + i
		}
	}
	return all
}

// deriveElement finds the bounds of generate_series, which makes the hopping windows of a record.
func (t tracer) deriveElement(u syntax.Unnest) Derivation {
	if u.Array.Kind != syntax.Call || u.Array.Text != syntax.Series {
		return Derivation{Slot: -1}
	}
	first, last := t.derive(u.Array.Args[0]), t.derive(u.Array.Args[1])
	if first.Slot < 0 || first.Slot != last.Slot {
		return Derivation{Slot: -1}
	}
	return Derivation{Slot: first.Slot, Time: func(us int64) (least, greatest int64, ok bool) {
		least, greatest = math.MaxInt64, math.MinInt64
		for _, end := range []TimeFunction{first.Time, last.Time} {
			low, high := us, us
			if end != nil {
				if low, high, ok = end(us); !ok {
					return 0, 0, false
				}
			}
			least, greatest = min(least, low), max(greatest, high)
		}
		return least, greatest, true
	}}
}

// findCeiling notes a condition such as rank <= 10.
func (t tracer) findCeiling(e *syntax.Expr, ceilings map[int]int64) {
	for _, c := range comparisonsIn(e) {
		for _, c := range []comparison{c, c.mirrored()} {
			slot := t.slotOf(c.left)
			if slot < 0 || c.right.Kind != syntax.Number || c.operator[0] == '>' {
				continue
			}
			limit := number(c.right.Text).constant
			if limit.Kind != Int {
				continue
			}
			if c.operator == "<" {
				limit.n--
			}
			if known, has := ceilings[slot]; !has || limit.n < known {
				ceilings[slot] = limit.n
			}
		}
	}
}

func (t tracer) equalSlots(j *joining) (pairs [][2]int) {
	for _, sides := range j.equations {
		if pair := [2]int{t.slotOf(sides[0]), t.slotOf(sides[1])}; pair[0] >= 0 && pair[1] >= 0 {
			pairs = append(pairs, pair)
		}
	}
	return pairs
}

// comparison is left = right, or has one of <, <=, > and >=.
type comparison struct {
	left, right *syntax.Expr
	operator    string
}

func (c comparison) mirrored() comparison {
	return comparison{c.right, c.left, map[string]string{"=": "=", "<": ">", "<=": ">=", ">": "<", ">=": "<="}[c.operator]}
}

// comparisonsIn returns the comparisons that a condition consists of, or none.
func comparisonsIn(e *syntax.Expr) []comparison {
	if e.Kind != syntax.Operator {
		return nil
	}
	switch e.Text {
	case "between":
		return []comparison{{e.Args[0], e.Args[1], ">="}, {e.Args[0], e.Args[2], "<="}}
	case "=", "<", "<=", ">", ">=":
		return []comparison{{e.Args[0], e.Args[1], e.Text}}
	}
	return nil
}
