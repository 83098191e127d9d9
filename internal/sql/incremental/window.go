package incremental

import (
	"cmp"
	"math"
	"slices"

	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/system/ordered"
)

// streamTime says how a value follows from one column of a stream's records.
type streamTime struct {
	source *streamSource
	slot   int
	at     plan.TimeFunction // nil for the column itself
	isTime bool              // the value is known to be a time
}

func (t streamTime) bounds(us int64) (least, greatest int64, ok bool) {
	if t.at == nil {
		return us, us, true
	}
	return t.at(us)
}

// through returns the time that a function makes of this one.
func (t streamTime) through(f plan.TimeFunction) streamTime {
	return streamTime{source: t.source, slot: t.slot, isTime: true, at: func(us int64) (int64, int64, bool) {
		low, high, ok := t.bounds(us)
		least, _, hasLeast := f(low)
		_, greatest, hasGreatest := f(high)
		return least, greatest, ok && hasLeast && hasGreatest
	}}
}

// hasLateness reports whether the column is the declared event time.
func (t streamTime) hasLateness() bool {
	return t.source.Lateness != nil && t.source.Lateness.Slot == t.slot
}

// window is a key of a stored operator that grows with the time of a stream.
//
// After a restart, nothing emits the rows of closed windows again. So every operator above must have the window in its own key, and free
// its part at the same moment; any other vetoes it. Windows that a join or a union makes equal are united, and close together.
type window struct {
	united *window // the window that stands for this one, or nil

	// These fields count only if united is nil.
	times  []streamTime
	veto   string // the operator that does not have it in its key
	before int64  // the keys with an earlier time are closed; it never falls
}

func (w *window) root() *window {
	for w.united != nil {
		w = w.united
	}
	return w
}

func (w *window) unite(other *window) *window {
	w, other = w.root(), other.root()
	if w != other {
		w.times, w.veto, other.united = slices.Concat(w.times, other.times), cmp.Or(w.veto, other.veto), w
	}
	return w
}

func (w *window) refuse(by string) { w.root().veto = cmp.Or(w.root().veto, by) }

// isChosen is valid once the windows are settled.
func (w *window) isChosen() bool { return w.root().veto == "" }

// hasLateness reports whether the watermark bounds the times of all its records.
func (w *window) hasLateness() bool {
	return !slices.ContainsFunc(w.root().times, func(t streamTime) bool { return !t.hasLateness() })
}

// fineness counts the different keys of some times that lie ever further apart.
func (w *window) fineness() int {
	const start = 1_700_000_000_000_000
	keys := make(map[int64]bool)
	for distance := int64(1000); distance < start; distance *= 2 {
		key, _, _ := w.root().times[0].bounds(start + distance)
		keys[key] = true
	}
	return len(keys)
}

// advance closes the keys that no record at or after the watermark can have.
func (w *window) advance(watermark int64) {
	least := int64(math.MaxInt64)
	for _, t := range w.times {
		key, _, ok := t.bounds(watermark)
		if !ok {
			return
		}
		least = min(least, key)
	}
	w.before = max(w.before, least)
}

// freeze closes the keys that a record before a time can have, and reports whether it could.
func (w *window) freeze(since int64) bool {
	for _, t := range w.times {
		_, key, ok := t.bounds(since - 1)
		if !ok {
			return false
		}
		w.before = max(w.before, key+1)
	}
	return true
}

// windowChoice is the window of an operator. It is known only when all operators above have been built.
type windowChoice struct {
	offers   []windowOffer // the best first
	isStored bool
	// hasRows is set if the operator's state is rows of the result, and isSessions if these are sessions, which end at no fixed time.
	hasRows, isSessions bool

	chosen   *window // nil for none
	index    int     // in the operator's key
	isTimed  bool    // see closes
	expiring ordered.Tree[expiring]
}

type windowOffer struct {
	*window
	index int
}

// expiring is a key of an operator, with the time of its window.
type expiring struct {
	window int64
	key    string
}

// offerWindows makes a window of each column of a stored operator's key that can be one.
func (g *graph) offerWindows(key []column) *windowChoice {
	c := &windowChoice{isStored: true, hasRows: true}
	for i, column := range key {
		if column.times != nil && !slices.ContainsFunc(column.times, func(t streamTime) bool { return !t.isTime }) {
			key[i].window = &window{times: column.times, before: never}
			c.offers = append(c.offers, windowOffer{key[i].window, i})
		}
	}
	rank := func(o windowOffer) int {
		if o.hasLateness() {
			return -o.fineness() - 100
		}
		return -o.fineness()
	}
	slices.SortStableFunc(c.offers, func(a, b windowOffer) int { return rank(a) - rank(b) })
	g.choices = append(g.choices, c)
	return c
}

// followWindow is for an operator above others. It takes the best of their windows that its key has, and vetoes the rest.
func (g *graph) followWindow(below []*window, key []column, name string) *windowChoice {
	c := new(windowChoice)
	for _, w := range below {
		at := slices.IndexFunc(key, func(k column) bool { return k.window != nil && k.window.root() == w.root() })
		switch {
		case c.offers == nil && at >= 0 && w.root().veto == "":
			c.offers = []windowOffer{{w, at}}
		case c.offers == nil || c.offers[0].root() != w.root():
			w.refuse(name)
		}
	}
	g.choices = append(g.choices, c)
	return c
}

func (c *windowChoice) candidates() (all []*window) {
	for _, o := range c.offers {
		all = append(all, o.window)
	}
	return all
}

// settleWindows gives each operator one window at most, and reports whether the watermark frees anything.
func (g *graph) settleWindows() bool {
	for _, c := range g.choices {
		var best *window
		for _, o := range c.offers {
			if best == nil && o.isChosen() {
				best = o.root()
			} else if o.root() != best {
				o.refuse("a finer window")
			}
		}
	}
	closes := g.followsWatermark
	for _, c := range g.choices {
		if at := slices.IndexFunc(c.offers, func(o windowOffer) bool { return o.isChosen() }); at >= 0 {
			c.chosen, c.index = c.offers[at].root(), c.offers[at].index
			c.isTimed = c.chosen.hasLateness()
			closes = closes || c.isTimed
		}
	}
	return closes
}

func (g *graph) whyNothingCloses() string {
	for _, c := range g.choices {
		for _, o := range c.offers {
			if o.hasLateness() && o.root().veto != "" {
				return o.root().veto + " needs the rows of all windows; give it the window as part of its key, or compute it in a second view"
			}
		}
	}
	return "no key of a group, a top-N or distinct on is the event time or a window of it, such as date_bin(interval '1 minute', rowtime)"
}

// closes reports whether the watermark closes the operator's windows.
func (c *windowChoice) closes() bool { return c.isTimed }

// before returns the time before which the windows are closed.
func (c *windowChoice) before() int64 {
	if c.chosen == nil {
		return never
	}
	return c.chosen.before
}

// timeOf returns the time of the window in the values of a key. A null is after all times, so it never closes.
func (c *windowChoice) timeOf(key Row) int64 {
	if c.chosen == nil || !c.isTimed && c.chosen.before == never {
		return math.MaxInt64
	}
	us, _ := plan.TimeIn(key[c.index])
	return us
}

func (c *windowChoice) isClosed(window int64) bool { return window < c.before() }

// watch notes a new key of the operator, and returns the memory that this takes.
func (c *windowChoice) watch(window int64, key string) int {
	if !c.isTimed || window == math.MaxInt64 {
		return 0
	}
	if c.expiring == nil {
		c.expiring = ordered.New(func(a, b expiring) bool { return a.window < b.window || a.window == b.window && a.key < b.key })
	}
	c.expiring.ReplaceOrInsert(expiring{window, key})
	return memberSize
}

// unwatch is the inverse of watch. It returns a negative number of bytes.
func (c *windowChoice) unwatch(window int64, key string) int {
	if !c.isTimed || window == math.MaxInt64 {
		return 0
	}
	c.expiring.Delete(expiring{window, key})
	return -memberSize
}

// closed returns the keys whose windows have closed. The operator must unwatch each.
func (c *windowChoice) closed() (keys []expiring) {
	if c.expiring != nil {
		c.expiring.AscendRange(expiring{window: never}, expiring{window: c.before()}, func(e expiring) bool {
			keys = append(keys, e)
			return true
		})
	}
	return keys
}
