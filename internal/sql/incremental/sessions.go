package incremental

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/millrace-io/millrace/internal/sql/plan"
)

// sessions is session_start together with the select that groups by its result and its partition. It keeps one accumulator for each
// session instead of the rows.
//
// Each row arrives with its own time in place of its session's start. The owner of a session's entries is the other keys, the prefix is
// its number, and the values of the user are its keys and the time of its last row.
type sessions struct {
	grouping
	ledger
	gap    int64 // in microseconds
	start  int   // the index of the key that is the start
	window *windowChoice
	byKey  map[string]*sessionList

	changed, unsaved []*session
	loading          map[[2]string]*session // by owner and prefix
}

// sessionList has the sessions of one partition in the order of time. They are more than the gap apart.
type sessionList struct {
	key      string
	all      []*session
	numbered uint64 // the greatest number of a session
	watched  int64  // no later than the end of the first session; see windowChoice.watch
}

type session struct {
	list        *sessionList
	number      uint64
	first, last int64
	values      string // the packed keys of its first row
	accumulator
	shown shown

	isChanged, isUnsaved, isRemoved bool
}

const (
	sessionListSize = 64
	sessionSize     = 136
	// withoutTime stands for a null. The rows without a time form one session, which never closes.
	withoutTime = math.MaxInt64 / 2
)

// sessionKey returns the index of the key that is the result of session_start in the inner select, or -1 unless the two can be fused.
func sessionKey(p *plan.Plan) int {
	if !p.Grouped || p.Rollup != nil || len(p.Sources) != 1 || len(p.Sources[0].Selects()) != 1 || len(p.Unnests) > 0 {
		return -1
	}
	s, inner := p.Sources[0], p.Sources[0].Inner
	if s.Filter != nil || p.Where != nil || s.ClockBounds != nil || p.ClockBounds != nil || inner.Grouped || len(inner.Windows) != 1 || picksRows(inner) {
		return -1
	}
	calls := inner.Windows[0].Calls()
	if len(calls) != 1 || calls[0].Time == nil {
		return -1
	}
	origins := make(map[int]int) // for a slot of the outer select, the slot of the inner one that it copies
	for _, role := range s.Roles() {
		d := inner.Lineage.Outputs[role.Column]
		if slices.Contains(d.Reads, calls[0].Slot) && (!d.IsCopy() || p.Lineage.Computed[role.Slot]) {
			return -1
		}
		if d.IsCopy() {
			origins[role.Slot] = d.Slot
		}
	}
	var keys []int
	for _, d := range p.Lineage.Keys {
		origin, isCopy := origins[d.Slot]
		if !isCopy || !d.IsCopy() {
			return -1
		}
		keys = append(keys, origin)
	}
	wanted := append(partitionSlots(inner, 0), calls[0].Slot)
	if !slices.Equal(slices.Sorted(slices.Values(keys)), slices.Sorted(slices.Values(wanted))) {
		return -1
	}
	return slices.Index(keys, calls[0].Slot)
}

// picksRows reports whether a select leaves out rows of its Outputs.
func picksRows(p *plan.Plan) bool {
	return p.Distinct || p.DistinctOn != nil || p.Limit >= 0 || p.Offset > 0
}

// sessions returns the flow of the groups of a select that has a sessionKey.
func (g *graph) sessions(p *plan.Plan, start int) flow {
	s, inner := p.Sources[0], p.Sources[0].Inner
	f := g.from(inner)
	if !f.onlyInserts {
		return g.groups(p, takeInner(p, s, inner, g.results(inner, f, noCeiling)))
	}
	call, timed := inner.Windows[0].Calls()[0], make(Row, inner.WindowWidth)
	times := f.columnOf(inner.Lineage.SessionTime).times
	f = f.then(func(row Row, weight int, next sink) (err error) {
		copy(timed, row)
		if timed[call.Slot], err = call.Time(timed); err != nil {
			return err
		}
		return next(timed, weight)
	})
	f.columns = windowColumns(inner, f.columns)
	o := &sessions{grouping: g.newGrouping(p), ledger: ledger{journal: &g.journal}, gap: call.Gap.Microseconds(), start: start,
		byKey: make(map[string]*sessionList)}
	f = o.prepare(takeInner(p, s, inner, f.project(inner.Outputs).derive(inner.Lineage.Outputs)))
	f = g.refuseNullGroups(p, f)

	key := keying{name: "a session", columns: withoutTimes(f.columns), text: "sessions " + p.Lineage.Canonical.Groups, grows: "the number of sessions"}
	key.columns[start] = column{times: times}
	var windows []*window
	o.window, windows = g.keyed(o, f, key)
	o.window.isSessions, key.columns[start].window = true, nil // its start does not say when a session closes
	g.into(f, o.take)
	return o.above(f, key.columns, windows)
}

// listKey puts the key of a row's partition into o.key, and returns the row's time.
func (o *sessions) listKey(keys Row) int64 {
	o.key = appendKey(appendKey(o.key[:0], keys[:o.start]), keys[o.start+1:])
	if keys[o.start].Kind == plan.Null {
		return withoutTime
	}
	return keys[o.start].Micros()
}

// near returns the index of the first session that ends at most the gap before a time, and those that the time is part of or bridges.
func (o *sessions) near(list *sessionList, at int64) (index int, reached []*session) {
	if list == nil {
		return 0, nil
	}
	index = sort.Search(len(list.all), func(i int) bool { return list.all[i].last+o.gap >= at })
	end := index
	for end < len(list.all) && list.all[end].first-o.gap <= at {
		end++
	}
	return index, list.all[index:end]
}

func (o *sessions) take(row Row, weight int) error {
	keys := row[:len(o.Keys)]
	at := o.listKey(keys)
	list := o.byKey[string(o.key)]
	index, reached := o.near(list, at)
	// Before the watermark, only a time after the start of an open session is known to reach no closed one.
	if o.window.isClosed(at) && (len(reached) == 0 || at < reached[0].first) {
		return o.late()
	}
	if len(reached) == 0 {
		if o.isTrial {
			return nil
		}
		list = o.list(o.key)
		list.numbered++
		list.all = slices.Insert(list.all, index, o.create(list, list.numbered))
		reached = list.all[index : index+1]
		reached[0].first, reached[0].last = math.MaxInt64, at
	}
	one := reached[0]
	if len(reached) > 1 {
		if err := o.mergeStates(&one.accumulator, &reached[1].accumulator); err != nil {
			return err
		}
	}
	if one.values != "" {
		if err := o.checkSpelling(one.values, keys); err != nil {
			return err
		}
	}
	if err := o.accumulate(&one.accumulator, row, weight, o.isKept()); err != nil || o.isTrial {
		return err
	}
	if one.last = max(one.last, at); at < one.first {
		o.name(one, keys, at)
	}
	if len(reached) > 1 {
		o.bridge(one, reached[1])
		list.all = slices.Delete(list.all, index+1, index+2)
	}
	o.touch(one)
	o.watch(list)
	if !one.isUnsaved && o.isKept() {
		one.isUnsaved, o.unsaved = true, append(o.unsaved, one)
	}
	return nil
}

// bridge makes one session of two. The next flush retracts the row of the later one.
func (o *sessions) bridge(one, later *session) {
	if err := o.merge(&one.accumulator, &later.accumulator, o.isKept()); err != nil {
		o.end(fmt.Errorf("merging two sessions: %w", err))
	}
	one.last = later.last
	o.drop(later)
	o.touch(later)
}

func (o *sessions) list(key []byte) *sessionList {
	list := o.byKey[string(key)]
	if list == nil {
		list = &sessionList{key: string(key), watched: math.MaxInt64}
		o.byKey[list.key] = list
		o.keep(entrySize + sessionListSize + plan.Allocated(len(key)))
	}
	return list
}

func (o *sessions) create(list *sessionList, number uint64) *session {
	one := &session{list: list, number: number, accumulator: o.newAccumulator()}
	o.keep(sessionSize + one.size())
	return one
}

func (o *sessions) name(one *session, keys Row, first int64) {
	before := len(one.values)
	o.bytes = plan.AppendValues(o.bytes[:0], keys...)
	one.values, one.first = string(o.bytes), first
	o.keep(plan.Allocated(len(one.values)) - plan.Allocated(before))
}

func (o *sessions) touch(one *session) {
	if !one.isChanged {
		one.isChanged, o.changed = true, append(o.changed, one)
	}
}

// watch makes sure that a list is looked at when its first session may close. A session that grows is looked at too early, and then again.
func (o *sessions) watch(list *sessionList) {
	if end := list.all[0].last + o.gap; end < list.watched && end < withoutTime {
		o.keep(o.window.unwatch(list.watched, list.key) + o.window.watch(end, list.key))
		list.watched = end
	}
}

func (s *session) prefix() string { return string(binary.AppendUvarint(nil, s.number)) }

// drop frees a session, and leaves its row in the output.
func (o *sessions) drop(one *session) {
	o.discard(&o.ledger, one.list.key, one.prefix(), &one.accumulator)
	o.keep(-sessionSize - plan.Allocated(len(one.values)))
	one.isRemoved = true
}

// dropFirst frees some sessions at the start of a list, and the list if that leaves none.
func (o *sessions) dropFirst(list *sessionList, count int) {
	for _, one := range list.all[:count] {
		o.drop(one)
		o.keep(-plan.Allocated(len(one.shown)))
	}
	o.keep(o.window.unwatch(list.watched, list.key))
	if list.all, list.watched = slices.Delete(list.all, 0, count), math.MaxInt64; len(list.all) > 0 {
		o.watch(list)
		return
	}
	delete(o.byKey, list.key)
	o.keep(-entrySize - sessionListSize - plan.Allocated(len(list.key)))
}

func (o *sessions) flush() {
	o.loading = nil
	for _, one := range o.changed {
		switch one.isChanged = false; {
		case one.isRemoved:
			o.show(&one.shown, nil, nil)
		case one.values == "": // only elements were loaded
			o.end(errDamaged)
		default:
			o.showGroup(&one.shown, one.values, &one.accumulator)
		}
	}
	o.changed = emptied(o.changed)
}

func (o *sessions) closeWindows() {
	for _, e := range o.window.closed() {
		list := o.byKey[e.key]
		count := sort.Search(len(list.all), func(i int) bool { return !o.window.isClosed(list.all[i].last + o.gap) })
		o.hasClosed = o.hasClosed || count > 0
		o.dropFirst(list, count)
	}
}

func (o *sessions) save() {
	for _, one := range o.unsaved {
		if one.isUnsaved = false; !one.isRemoved {
			o.bytes = plan.AppendValues(append(o.bytes[:0], one.values...), plan.IntegerOf(one.last))
			o.grouping.save(&o.ledger, one.list.key, one.prefix(), &one.accumulator)
		}
	}
	o.unsaved = emptied(o.unsaved)
}

func (o *sessions) load(owner, part string, values Row, sum digest) error {
	number, size := binary.Uvarint([]byte(part))
	if size <= 0 {
		return errDamaged
	}
	list, name := o.list([]byte(owner)), [2]string{owner, part[:size]}
	one := o.loading[name]
	if one == nil {
		if o.loading == nil {
			o.loading = make(map[[2]string]*session)
		}
		one = o.create(list, number)
		o.loading[name], list.numbered = one, max(list.numbered, number)
		o.touch(one)
	}
	if size < len(part) {
		return o.loadElement(&one.accumulator, part[size:], values)
	}
	own, err := o.loadStates(&one.accumulator, values, len(o.Keys)+1, sum)
	if err != nil {
		return err
	}
	keys, last := own[:len(o.Keys)], own[len(o.Keys)]
	first := o.listKey(keys)
	if string(o.key) != owner || !isInteger(last) || last.Int64() < first {
		return errDamaged
	}
	o.name(one, keys, first)
	one.last = last.Int64()
	index, _ := o.near(list, first)
	list.all = slices.Insert(list.all, index, one)
	o.watch(list)
	return nil
}

func (o *sessions) forget(matches func(string) bool) (removed int) {
	for key, list := range o.byKey {
		if !matches(key) {
			continue
		}
		for _, one := range list.all {
			o.show(&one.shown, nil, nil)
		}
		removed += len(list.all)
		o.dropFirst(list, len(list.all))
	}
	return removed
}
