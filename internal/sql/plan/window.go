package plan

import (
	"cmp"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// Window is a PARTITION BY and an ORDER BY, with all calls over them. It computes on rows of Plan.WindowWidth:
//
//	the row of the sources, or of a group | for each window: its partition, the keys of its order, the result of each call
type Window struct {
	keys   []Eval // the partition as bytes, then the keys of the order
	sorter Sorter // by these
	calls  []*windowCall

	over *syntax.Window
}

// WindowCall describes a call over a window.
type WindowCall struct {
	Function string
	Slot     int // of the result

	// These are set for session_start. A row begins a new session if its time is more than Gap after that of the row before it.
	Gap  time.Duration
	Time Eval // gives a time or null
}

// Calls returns the calls over the window.
func (w *Window) Calls() []WindowCall {
	all := make([]WindowCall, len(w.calls))
	for i, c := range w.calls {
		all[i] = c.WindowCall
	}
	return all
}

// Sorter returns the order of the rows that Fill has completed: by partition, by the keys, and then by their other columns.
func (w *Window) Sorter() *Sorter { return &w.sorter }

// Partition returns the slot into which Fill writes the bytes that identify a row's partition.
func (w *Window) Partition() int { return w.sorter.Order[0].Output }

// windowCall is a window function or an aggregate over a window.
type windowCall struct {
	WindowCall
	text      string // canonical
	frame     frame
	args      []node
	compute   func(*cursor) (Value, error)
	aggregate *Aggregate        // nil for a window function
	placed    func(error) error // adds the text of the expression to an error
	seesTies  bool              // the order of rows with equal keys changes its result
}

// Budget is what the work on a window is charged to.
type Budget struct {
	Keep func(bytes int) error // takes memory that lasts beyond a row; a negative number gives it back
	Tick func() error          // ends the work on a row, and fails when the query must stop
}

// windowCall compiles a call with an OVER clause.
func (s scope) windowCall(e *syntax.Expr) node {
	f, kind := windowFunctions[e.Text], aggregates()[e.Text]
	_, plain := functions()[e.Text]
	switch {
	case !s.takesWindows:
		s.fail(e, "a window function is not allowed here; compute it in a select in from, and name its column")
	case plain:
		s.fail(e, "%s takes no over; it follows an aggregate or a window function, as in round(avg(amount) over (), 2)", e.Text)
	case f.compute == nil && kind == nil:
		s.failUnknown(e)
	case kind != nil && (e.Distinct || e.Order != nil):
		s.fail(e, "an aggregate over a window takes neither distinct nor order by")
	}
	text := s.canonical(e)
	if n, known := s.windowCalls[text]; known {
		return n
	}
	s.takesWindows, s.clause = false, "a window"
	w := s.window(e)
	c := &windowCall{text: text, frame: s.frame(e), compute: f.compute, placed: func(err error) error { return s.placed(e, err) }}
	n := node{eval: func(row []Value) (Value, error) { return row[c.Slot], nil }, uses: usesRecords}
	c.Function, c.seesTies = e.Text, !slices.Contains(functionsOfPeers, e.Text)
	switch {
	case kind != nil:
		c.aggregate, c.compute = s.aggregate(e, kind), (*cursor).aggregated
		n.typ = c.aggregate.result
		c.seesTies = c.frame.unit == syntax.Rows || c.aggregate.collect != nil
	case e.Text == sessionStart:
		n.typ = s.session(e, c)
	default:
		s.refuseAggregateWords(e)
		s.count(e, f.minArgs, f.maxArgs)
		c.args = s.all(e.Args)
		if n.typ.ID = f.result; f.result == TypeDynamic {
			values := []*node{&c.args[0]}
			if len(c.args) > 2 { // the second argument counts rows
				values = append(values, &c.args[2])
			}
			n.typ = s.unify(e, values...)
		}
	}
	w.calls, s.windowCalls[text] = append(w.calls, c), n
	return n
}

// window returns the window of a call. Calls with the same keys share one, and so one sort.
func (s scope) window(call *syntax.Expr) *Window {
	text := call.Over.FormatKeys(s.canonical)
	if call.Text == sessionStart { // it orders strings as the times that they are, whatever their offsets from UTC
		text += " in time"
	}
	if w := s.windows[text]; w != nil {
		return w
	}
	w := &Window{keys: []Eval{s.key(call, call.Over.PartitionBy).eval}, over: call.Over}
	w.sorter = Sorter{Order: []Order{{comparer: &comparer{typ: Type{ID: TypeBytea}}}}, Account: s.Account}
	for _, o := range call.Over.OrderBy {
		key := s.compile(o.Expr)
		if call.Text == sessionStart {
			key = s.instant(o.Expr, sessionStart, key)
		}
		w.keys, w.sorter.Order = append(w.keys, key.eval), append(w.sorter.Order, s.order(o, key, 0))
	}
	s.windows[text], s.Windows = w, append(s.Windows, w)
	return w
}

// assignWindowColumns gives the windows their slots in a row. Only now is the width of the rows before them known.
func (r *resolver) assignWindowColumns() {
	position := r.positionSlots()
	r.WindowWidth = r.Width
	if r.Grouped {
		r.WindowWidth = len(r.Keys) + len(r.Aggregates)
	}
	ties := append(position, indexesBelow(r.WindowWidth)...)
	for _, w := range r.Windows {
		if w.seesTies() && (len(w.keys) > 1 || position != nil) { // over () keeps the order of a select in from
			w.sorter.Ties = ties
		}
		for i := range w.keys {
			w.sorter.Order[i].Output = r.WindowWidth
			r.WindowWidth++
		}
		for _, c := range w.calls {
			c.Slot = r.WindowWidth
			r.WindowWidth++
		}
	}
}

func (w *Window) seesTies() bool {
	return slices.ContainsFunc(w.calls, func(c *windowCall) bool { return c.seesTies })
}

// positionSlots returns the slots of rowpartition and rowoffset if the rows of the windows are the records of one stream. These decide
// ties first, so that lag finds the previous record also within one millisecond.
func (r *resolver) positionSlots() []int {
	if r.Grouped || len(r.Sources) != 1 || r.Sources[0].Inner != nil || r.Sources[0].Latest || !slices.ContainsFunc(r.Windows, (*Window).seesTies) {
		return nil
	}
	s := r.Sources[0]
	return []int{r.column(reference{source: s, part: partPartition}).slot, r.column(reference{source: s, part: partOffset}).slot}
}

// Fill writes the keys of the window into a row.
func (w *Window) Fill(row []Value) (err error) {
	for i, key := range w.keys {
		if row[w.sorter.Order[i].Output], err = key(row); err != nil {
			return err
		}
	}
	return nil
}

// Compute sorts rows that have their keys, and writes the results of the calls into them. What the results point to stays charged.
func (w *Window) Compute(rows [][]Value, budget Budget) error {
	w.sorter.Reset()
	if err := w.sorter.sortStable(rows); err != nil {
		return err
	}
	for partition := w.Partition(); len(rows) > 0; {
		size := slices.IndexFunc(rows, func(row []Value) bool { return row[partition].s != rows[0][partition].s })
		if size < 0 {
			size = len(rows)
		}
		for _, call := range w.calls {
			c := cursor{windowCall: call, Budget: budget, sorter: &w.sorter, rows: rows[:size]}
			if err := c.run(); err != nil {
				return err
			}
		}
		rows = rows[size:]
	}
	return w.sorter.Err()
}

// cursor computes one call for the rows of one partition.
type cursor struct {
	*windowCall
	Budget
	sorter *Sorter
	rows   [][]Value

	at     int    // the present row
	peers  extent // the rows that have its keys
	ranks  int    // how many different keys there are up to it
	framed extent // its frame. Both ends only move forward.
	slide  slide

	session struct{ start, last Value } // the times of the first row of the present session, and of the row before the present one
}

// extent is the rows from an index up to another, which is not included.
type extent struct{ from, to int }

func (c *cursor) run() error {
	defer c.forget()
	for c.at = range c.rows {
		row := c.rows[c.at]
		if c.at == c.peers.to {
			c.peers, c.ranks = extent{c.at, c.at + 1}, c.ranks+1
			for c.peers.to < len(c.rows) && c.sorter.CompareKeys(row, c.rows[c.peers.to]) == 0 {
				c.peers.to++
			}
		}
		if err := c.moveFrame(); err != nil {
			return c.placed(err)
		}
		v, err := c.compute(c)
		if err != nil {
			return err
		}
		if err := cmp.Or(c.Keep(v.Size()), c.Tick()); err != nil {
			return err
		}
		row[c.Slot] = v.Clone()
	}
	return nil
}
