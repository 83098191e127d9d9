package incremental

import (
	"fmt"
	"math"
	"slices"

	"github.com/millrace-io/millrace/internal/sql/plan"
)

// first passes on the first row of each key, among rows that are never retracted. It remembers only the keys.
//
// Each key is the owner of one entry, which has the time of its window, and then its spelling if it has one.
type first struct {
	*core
	ledger
	plan    *plan.Plan
	indexes []int // of the key in a row
	next    *sink
	window  *windowChoice

	windows   map[string]int64  // by key
	spellings map[string]string // the packed values of the keys with a collation
	unsaved   []expiring

	values     Row    // reused
	key, bytes []byte // reused
}

// distinct is SELECT DISTINCT.
func (g *graph) distinct(p *plan.Plan, f flow) flow {
	if f.onlyInserts {
		return g.first(p, f, indexesBelow(len(p.Outputs)))
	}
	return g.changingGroups(p.GroupedByOutputs(), f)
}

func (g *graph) first(p *plan.Plan, f flow, indexes []int) flow {
	o := &first{core: g.core, ledger: ledger{journal: &g.journal}, plan: p, indexes: indexes, next: new(sink),
		windows: make(map[string]int64), spellings: make(map[string]string)}
	key := keying{name: "distinct", columns: pick(f.columns, indexes), text: "first " + p.Lineage.Canonical.Distinct, grows: "the distinct keys"}
	var windows []*window
	o.window, windows = g.keyed(o, f, key)
	g.into(f, o.take)
	if o.window.hasRows = false; !o.window.isStored {
		f.windows = windows
	} else if len(o.window.offers) > 0 { // the operators above are stored too, so they need not close with it
		g.class.Operators[o.number-1] += fmt.Sprint(" window ", o.window.offers[0].index)
	}
	f.next, f.isInLane, f.unique, f.isUnique = o.next, false, indexes, true
	return f
}

func pick[T any](all []T, indexes []int) []T {
	picked := make([]T, len(indexes))
	for i, at := range indexes {
		picked[i] = all[at]
	}
	return picked
}

func (o *first) take(row Row, _ int) error {
	o.values = o.values[:0]
	for _, at := range o.indexes {
		o.values = append(o.values, row[at])
	}
	o.key = appendKey(o.key[:0], o.values)
	spelling := plan.Spelling(o.values...)
	if _, isSeen := o.windows[string(o.key)]; isSeen {
		if spelling == 0 {
			return nil
		}
		return o.plan.Merged(plan.Spelling(plan.UnpackString(nil, o.spellings[string(o.key)])...), spelling)
	}
	window := int64(math.MaxInt64)
	if o.window.chosen != nil {
		window, _ = plan.TimeIn(o.values[o.window.index])
	}
	if o.window.isClosed(window) {
		return o.late()
	}
	if err := (*o.next)(row, 1); err != nil || o.isTrial {
		return err
	}
	key, spelled := string(o.key), Row(nil)
	if spelling != 0 {
		spelled = o.values
	}
	if o.remember(key, window, spelled); o.isKept() {
		o.unsaved = append(o.unsaved, expiring{window, key})
	}
	return nil
}

func (o *first) remember(key string, window int64, spelling Row) {
	if o.windows[key] = window; len(spelling) > 0 {
		o.spellings[key] = string(plan.AppendValues(nil, spelling...))
	}
	o.keep(o.sizeOf(key) + o.window.watch(window, key))
}

func (o *first) sizeOf(key string) int {
	size := entrySize + plan.Allocated(len(key))
	if spelling := o.spellings[key]; spelling != "" {
		size += elementSize + plan.Allocated(len(spelling))
	}
	return size
}

// packed returns the values of a key's entry.
func (o *first) packed(key string, window int64) []byte {
	o.bytes = append(plan.AppendValues(o.bytes[:0], plan.IntegerOf(window)), o.spellings[key]...)
	return o.bytes
}

func (o *first) drop(e expiring, isSaved bool) {
	if isSaved {
		o.removeKnown(e.key, "", o.packed(e.key, e.window))
	}
	o.keep(o.window.unwatch(e.window, e.key) - o.sizeOf(e.key))
	delete(o.windows, e.key)
	delete(o.spellings, e.key)
}

func (o *first) flush() {}

func (o *first) closeWindows() {
	if !o.window.closes() {
		return
	}
	o.unsaved = slices.DeleteFunc(o.unsaved, func(e expiring) bool {
		if o.window.isClosed(e.window) {
			o.hasClosed = true
			o.drop(e, false)
		}
		return o.window.isClosed(e.window)
	})
	for _, e := range o.window.closed() {
		o.hasClosed = true
		o.drop(e, o.isKept())
	}
}

func (o *first) save() {
	for _, e := range o.unsaved {
		o.put(e.key, "", o.packed(e.key, e.window), digest{})
	}
	o.unsaved = emptied(o.unsaved)
}

func (o *first) load(owner, part string, values Row, _ digest) error {
	if part != "" || len(values) == 0 || !isInteger(values[0]) {
		return errDamaged
	}
	o.remember(owner, values[0].Int64(), values[1:])
	return nil
}

func (o *first) forget(matches func(string) bool) (removed int) {
	o.save()
	for key, window := range o.windows {
		if matches(key) {
			o.drop(expiring{window, key}, o.isKept())
			removed++
		}
	}
	return removed
}
