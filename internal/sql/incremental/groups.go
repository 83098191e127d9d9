package incremental

import (
	"math"
	"slices"

	"github.com/millrace-io/millrace/internal/sql/plan"
)

// groups is GROUP BY over rows that are never retracted. Each group is stored as an accumulator without a prefix, with its keys as the
// values of the user.
type groups struct {
	grouping
	ledger
	window *windowChoice
	byKey  map[string]*group

	changed, unsaved []*group
}

type group struct {
	key, values string // the result of AppendKey, and the packed keys
	accumulator
	shown  shown
	window int64

	isChanged, isUnsaved, isRemoved bool
}

const groupSize = 112

// groups returns the flow of the groups of a select.
func (g *graph) groups(p *plan.Plan, f flow) flow {
	if p.Rollup != nil {
		g.noteFanOut(f)
	}
	if !f.onlyInserts {
		return g.changingGroups(p, f)
	}
	o := &groups{grouping: g.newGrouping(p), ledger: ledger{journal: &g.journal}, byKey: make(map[string]*group)}
	f = g.refuseNullGroups(p, o.prepare(f))
	key := keying{name: "a group", columns: f.columns, text: "groups " + p.Lineage.Canonical.Groups, grows: growthOfGroups(p)}
	var windows []*window
	o.window, windows = g.keyed(o, f, key)
	g.into(f, o.take)
	if keys, exists := o.total(); exists {
		total := o.create(string(appendKey(nil, keys)))
		total.values = string(plan.AppendValues(nil, keys...))
		o.keep(plan.Allocated(len(total.values)))
		o.touch(total)
	}
	return o.above(f, key.columns, windows)
}

func growthOfGroups(p *plan.Plan) string {
	switch {
	case slices.ContainsFunc(p.Aggregates, (*plan.Aggregate).Collects):
		return "the rows of all groups"
	case slices.ContainsFunc(p.Aggregates, func(a *plan.Aggregate) bool { return a.Distinct }):
		return "the distinct values of all groups"
	}
	return "the number of groups"
}

func (o *groups) take(row Row, weight int) error {
	keys := row[:len(o.Keys)]
	o.key = appendKey(o.key[:0], keys)
	one := o.byKey[string(o.key)]
	if one == nil {
		if o.window.isClosed(o.window.timeOf(keys)) {
			return o.late()
		} else if o.isTrial { // the inputs fit an empty state
			return nil
		}
		one = o.create(string(o.key))
		o.name(one, keys)
	} else if err := o.checkSpelling(one.values, keys); err != nil {
		return err
	}
	if err := o.accumulate(&one.accumulator, row, weight, o.isKept()); err != nil || o.isTrial {
		return err
	}
	o.touch(one)
	if !one.isUnsaved && o.isKept() {
		one.isUnsaved, o.unsaved = true, append(o.unsaved, one)
	}
	return nil
}

func (o *groups) create(key string) *group {
	one := &group{key: key, accumulator: o.newAccumulator(), window: math.MaxInt64}
	o.byKey[key] = one
	o.keep(entrySize + groupSize + plan.Allocated(len(key)) + one.size())
	return one
}

// name gives a group the values of its keys.
func (o *groups) name(one *group, keys Row) {
	before := len(one.values)
	o.bytes = plan.AppendValues(o.bytes[:0], keys...)
	one.values, one.window = string(o.bytes), o.window.timeOf(keys)
	o.keep(plan.Allocated(len(one.values)) - plan.Allocated(before) + o.window.watch(one.window, one.key))
}

func (o *groups) touch(one *group) {
	if !one.isChanged {
		one.isChanged, o.changed = true, append(o.changed, one)
	}
}

func (o *groups) flush() {
	for _, one := range o.changed {
		switch one.isChanged = false; {
		case one.isRemoved:
		case one.values == "" && len(o.Keys) > 0: // only elements were loaded
			o.end(errDamaged)
		default:
			o.showGroup(&one.shown, one.values, &one.accumulator)
		}
	}
	o.changed = emptied(o.changed)
}

func (o *groups) closeWindows() {
	for _, e := range o.window.closed() {
		o.hasClosed = true
		o.drop(o.byKey[e.key])
	}
}

// drop frees a group without retracting its row.
func (o *groups) drop(one *group) {
	delete(o.byKey, one.key)
	o.discard(&o.ledger, one.key, "", &one.accumulator)
	size := entrySize + groupSize + plan.Allocated(len(one.key)) + plan.Allocated(len(one.values)) + plan.Allocated(len(one.shown))
	o.keep(o.window.unwatch(one.window, one.key) - size)
	one.isRemoved = true
}

func (o *groups) save() {
	for _, one := range o.unsaved {
		if one.isUnsaved = false; !one.isRemoved {
			o.bytes = append(o.bytes[:0], one.values...)
			o.grouping.save(&o.ledger, one.key, "", &one.accumulator)
		}
	}
	o.unsaved = emptied(o.unsaved)
}

func (o *groups) load(owner, part string, values Row, sum digest) error {
	one := o.byKey[owner]
	if one == nil {
		one = o.create(owner)
	}
	if o.touch(one); part != "" {
		return o.loadElement(&one.accumulator, part, values)
	}
	keys, err := o.loadStates(&one.accumulator, values, len(o.Keys), sum)
	if err != nil || string(appendKey(o.key[:0], keys)) != owner {
		return errDamaged
	}
	o.name(one, keys)
	return nil
}

func (o *groups) forget(matches func(string) bool) (removed int) {
	total, hasTotal := o.total()
	for key, one := range o.byKey {
		if matches(key) && !(hasTotal && key == string(appendKey(nil, total))) {
			o.show(&one.shown, nil, nil)
			o.drop(one)
			removed++
		}
	}
	return removed
}
