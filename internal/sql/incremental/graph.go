package incremental

import (
	"cmp"
	"slices"

	"github.com/millrace-io/millrace/internal/sql/plan"
)

// Row is the values of a row.
type Row = []plan.Value

// sink takes a row with its weight. It must not keep the row, or what the values point to. It fails for a retraction exactly if it has
// failed for the insertion.
type sink func(row Row, weight int) error

// flow describes the rows that one step hands to the next.
type flow struct {
	next    *sink // the next step sets it
	columns []column
	windows []*window // that may close below this step, the finest first
	unique  []int     // columns in which no two rows are equal, if isUnique is set

	isUnique     bool
	onlyInserts  bool
	isStream     bool // it has rows that are not emitted again after a restart
	isFromStream bool // its rows depend on a stream
	isInLane     bool // no operator has seen its rows, so any goroutine can compute them
}

// column is what is known of one value of each row.
type column struct {
	times       []streamTime // in a stream, for each source: how the value follows from a time of the record
	window      *window      // above an operator that has the value as its window
	isRecordKey bool
}

// operator keeps rows. Only the engine's goroutine calls it.
type operator interface {
	// flush emits the changes that it has held back.
	flush()
	// closeWindows frees the state of the windows that have closed.
	closeWindows()
}

// checker is an operator whose rows can be wrong as a whole.
type checker interface{ check() error }

// graph is the steps of a plan. Each lane builds one, and all number their inlets alike; only the operators of the first get rows.
type graph struct {
	*core
	class Class

	streams   []*streamSource
	tables    []*tableSource
	inlets    []sink     // the first operators that the rows of streams reach
	operators []operator // each comes after those whose rows it takes
	stored    []storedOperator
	choices   []*windowChoice
	output    *output
	resultKey resultKey
	lane      laneBuffer

	obstacle     string // see plan.Lineage
	whyNotStored string
	growth       []func() string
	// followsWatermark is set by an operator that frees state by the watermark without having a window.
	followsWatermark bool
}

// build returns a graph without operators if the plan must be rerun.
func build(p *plan.Plan, out Output, c *core) (g *graph, err error) {
	c.account = &p.Account
	g = &graph{core: c}
	var result flow
	var hasLateness bool
	var missing error
	if g.obstacle, hasLateness = survey(p); g.obstacle == "" {
		g.resultKey, missing = keyOfResult(p, out)
		result = g.selectRows(p, noCeiling)
	}
	if g.obstacle != "" {
		g.class, err = rerun(g.obstacle, hasLateness, out)
		return g, err
	}
	if missing != nil {
		return nil, missing
	}
	if g.resultKey.columns != nil {
		result = g.checkKey(result, g.resultKey.columns, out.Key)
	}
	g.collect(result)
	return g, g.classify(result, hasLateness, out)
}

// then appends a step that keeps nothing, and returns the flow of its rows.
func (f flow) then(step func(row Row, weight int, next sink) error) flow {
	next := new(sink)
	*f.next = func(row Row, weight int) error { return step(row, weight, *next) }
	f.next = next
	return f
}

func (f flow) filter(condition plan.Eval) flow {
	if condition == nil {
		return f
	}
	return f.then(func(row Row, weight int, next sink) error {
		if holds, err := condition.Holds(row); !holds {
			return err
		}
		return next(row, weight)
	})
}

// derive returns the flow with the columns that some expressions compute from it.
func (f flow) derive(expressions []plan.Derivation) flow {
	columns, unique := make([]column, len(expressions)), make([]int, len(f.unique))
	for i, d := range expressions {
		columns[i] = f.columnOf(d)
	}
	for i, slot := range f.unique {
		unique[i] = slices.IndexFunc(expressions, func(d plan.Derivation) bool { return d.IsCopy() && d.Slot == slot })
	}
	f.columns, f.unique, f.isUnique = columns, unique, f.isUnique && !slices.Contains(unique, -1)
	return f
}

func (f flow) columnOf(d plan.Derivation) (c column) {
	switch {
	case d.Slot < 0:
		return c
	case d.IsCopy():
		return f.columns[d.Slot]
	}
	for _, t := range f.columns[d.Slot].times {
		c.times = append(c.times, t.through(d.Time))
	}
	return c
}

// into ends a flow at the engine's goroutine.
func (g *graph) into(f flow, take sink) {
	if !f.isInLane {
		*f.next = take
		return
	}
	inlet := len(g.inlets)
	g.inlets = append(g.inlets, take)
	*f.next = func(row Row, _ int) error {
		g.lane.add(inlet, row)
		return nil
	}
}

// changesOf returns the flow of an operator that emits all its rows again after a restart.
func changesOf(input flow, columns []column, windows []*window) flow {
	return flow{next: new(sink), columns: columns, windows: windows, isFromStream: input.isFromStream}
}

// keying is what an operator keeps its state by.
type keying struct {
	name    string   // of the operator, as in "a group"
	columns []column // of the key
	text    string   // canonical; "" for an operator that cannot be stored
	grows   string   // what its memory grows with
}

// keyed registers an operator that keeps the rows of a flow by a key. It returns the choice of its window, and the flow's windows above it.
// The columns of the key then have these windows.
func (g *graph) keyed(o operator, input flow, k keying) (*windowChoice, []*window) {
	g.operators = append(g.operators, o)
	if input.isFromStream {
		if g.class.ByKey = true; !slices.ContainsFunc(k.columns, func(c column) bool { return c.isRecordKey }) {
			g.notSharded(k.name + " does not have the record's key in its own key")
		}
	}
	var choice *windowChoice
	if stored, canStore := o.(storedOperator); canStore && input.isStream && input.onlyInserts && k.text != "" {
		g.store(stored, k.text)
		choice = g.offerWindows(k.columns)
	} else {
		if input.isStream {
			g.notStored(k.name + " keeps the rows of a stream")
		}
		choice = g.followWindow(input.windows, k.columns, k.name)
	}
	for i := range k.columns {
		k.columns[i].times = nil
	}
	g.growth = append(g.growth, func() string {
		if choice.closes() {
			return k.grows + " in the open windows"
		}
		return k.grows
	})
	return choice, choice.candidates()
}

// store gives an operator its number in the keys of entries.
func (g *graph) store(o storedOperator, text string) {
	g.stored, g.class.Operators = append(g.stored, o), append(g.class.Operators, text)
	o.storeAs(len(g.stored))
}

// grows notes what the memory of an operator without a window grows with.
func (g *graph) grows(phrase string) { g.growth = append(g.growth, func() string { return phrase }) }

func (g *graph) notStored(why string)  { g.whyNotStored = cmp.Or(g.whyNotStored, why) }
func (g *graph) notSharded(why string) { g.class.Unsharded = cmp.Or(g.class.Unsharded, why) }

// input returns the index of a topic in Class.Inputs.
func (g *graph) input(s *plan.Source, role Role) int {
	inputs := &g.class.Inputs
	at := slices.IndexFunc(*inputs, func(in Input) bool { return in.Topic == s.Topic && in.Role == role })
	if at < 0 {
		if role == Stream && slices.ContainsFunc(*inputs, func(in Input) bool { return in.Role == Stream }) {
			g.notSharded("it reads several streams")
		}
		at, *inputs = len(*inputs), append(*inputs, Input{Topic: s.Topic, Role: role, SinceMs: s.Bounds.Time.First})
	}
	in := &(*inputs)[at]
	in.Lateness, in.SinceMs = in.Lateness || s.Lateness != nil, min(in.SinceMs, s.Bounds.Time.First)
	return at
}
