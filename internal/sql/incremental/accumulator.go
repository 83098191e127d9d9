package incremental

import (
	"encoding/binary"
	"slices"

	"github.com/millrace-io/millrace/internal/sql/plan"
)

// grouping has what the operators of GROUP BY share. The rows that they take have the keys, and then the input of each aggregate.
type grouping struct {
	presenter
	*plan.Plan
	starts []int // of each input in such a row, and its end

	// These are reused.
	result, input Row
	key, bytes    []byte
	states        []plan.State
	fresh         []int
}

func (g *graph) newGrouping(p *plan.Plan) grouping {
	starts := []int{len(p.Keys)}
	for i, a := range p.Aggregates {
		starts = append(starts, starts[i]+a.Width())
	}
	return grouping{presenter: presenter{core: g.core, next: new(sink)}, Plan: p, starts: starts, states: make([]plan.State, len(p.Aggregates))}
}

func (g *grouping) inputOf(row Row, aggregate int) Row {
	return row[g.starts[aggregate]:g.starts[aggregate+1]]
}

// prepare appends the step that evaluates the keys and the inputs. With a rollup, a row gives one for each level.
func (g *grouping) prepare(f flow) flow {
	prepared := make(Row, g.starts[len(g.Aggregates)])
	add := func(row Row, weight int, next sink) (err error) {
		for i, key := range g.Keys {
			if prepared[i], err = key(row); err != nil {
				return err
			}
		}
		for i, a := range g.Aggregates {
			if err := a.Input(row, g.inputOf(prepared, i)); err != nil {
				return err
			}
		}
		return next(prepared, weight)
	}
	if g.Rollup == nil {
		return f.then(add).derive(g.Lineage.Keys)
	}
	return f.then(func(row Row, weight int, next sink) (err error) {
		for level := g.Rollup.Levels; level >= 0 && err == nil; level-- {
			g.Rollup.Level = level
			err = add(row, weight, next)
		}
		return err
	}).derive(g.Lineage.Keys)
}

// total returns the keys of the group that exists without rows, and whether there is one.
func (g *grouping) total() (keys Row, exists bool) {
	if g.Rollup == nil || !g.Rollup.Total {
		return nil, len(g.Keys) == 0
	}
	keys = make(Row, len(g.Keys))
	keys[len(keys)-1] = plan.IntegerOf(0)
	return keys, true
}

// above returns the flow of the groups, whose keys have some columns.
func (g *grouping) above(input flow, keys []column, windows []*window) flow {
	f := changesOf(input, slices.Concat(keys, make([]column, len(g.Aggregates))), windows)
	f.next, f.unique, f.isUnique = g.next, indexesBelow(len(keys)), true
	return f
}

// checkSpelling fails if some values differ from the packed ones with the same key in a way that their collation may not ignore.
func (g *grouping) checkSpelling(packed string, values Row) error {
	spelling := plan.Spelling(values...)
	if spelling == 0 {
		return nil
	}
	g.input = plan.UnpackString(g.input[:0], packed)
	return g.Merged(plan.Spelling(g.input[:len(values)]...), spelling)
}

// accumulator has the aggregates of rows that are never retracted.
//
// It is stored under its owner and a prefix of parts. The entry of the prefix alone has the values of its user, and then the count and the
// value of each state. Each element has an entry whose part continues with the number of the aggregate and the element's name.
type accumulator struct {
	states   []plan.State
	elements *elements // nil until there is one
	saved    digest    // of the first entry
}

// elements has the inputs of the aggregates that are distinct or collect them.
type elements struct {
	// sets has, by aggregate, the packed inputs by their names. A name is the key of a distinct value, or else counts the inputs.
	sets    []map[string]string
	unsaved []elementName
}

type elementName struct {
	aggregate int
	name      string
}

const elementSize = entrySize + wordSize

func (g *grouping) newAccumulator() accumulator {
	return accumulator{states: make([]plan.State, len(g.Aggregates))}
}

// size returns the memory that an accumulator points to.
func (a *accumulator) size() int {
	size := plan.Allocated(len(a.states) * plan.StateSize)
	for i := range a.states {
		if size += a.states[i].Size(); a.set(i) != nil {
			size += mapSize
		}
		for name, packed := range a.set(i) {
			size += elementSize + plan.Allocated(len(name)+len(packed))
		}
	}
	return size
}

func (a *accumulator) set(aggregate int) map[string]string {
	if a.elements == nil {
		return nil
	}
	return a.elements.sets[aggregate]
}

// accumulate adds the inputs of a row, or changes nothing if it fails. isKept says that new elements must be saved.
func (g *grouping) accumulate(a *accumulator, row Row, rows int, isKept bool) error {
	copy(g.states, a.states)
	g.fresh = g.fresh[:0]
	for i, aggregate := range g.Aggregates {
		input, times := g.inputOf(row, i), int64(rows)
		if !plan.Counted(input) {
			continue
		}
		if aggregate.Distinct {
			g.bytes, times = input[0].AppendKey(g.bytes[:0]), 1
			if packed, isSeen := a.set(i)[string(g.bytes)]; isSeen {
				if err := g.checkSpelling(packed, input[:1]); err != nil {
					return err
				}
				continue
			}
		}
		for n := times; n > 0 && (aggregate.Distinct || aggregate.Collects()); n-- {
			g.fresh = append(g.fresh, i)
		}
		if !aggregate.Collects() {
			if err := aggregate.AddInput(&g.states[i], input, times); err != nil {
				return err
			}
		}
	}
	if g.isTrial {
		return nil
	}
	for _, i := range g.fresh {
		g.addElement(a, i, g.inputOf(row, i), isKept)
	}
	g.commitStates(a)
	return nil
}

// commitStates replaces the states of an accumulator by g.states.
func (g *grouping) commitStates(a *accumulator) {
	grown := 0
	for i := range a.states {
		grown += g.states[i].Size() - a.states[i].Size()
	}
	copy(a.states, g.states)
	g.keep(grown)
}

func (g *grouping) addElement(a *accumulator, aggregate int, input Row, isKept bool) {
	if g.Aggregates[aggregate].Distinct {
		g.bytes = input[0].AppendKey(g.bytes[:0])
	} else {
		g.bytes = binary.AppendUvarint(g.bytes[:0], uint64(len(a.set(aggregate))))
	}
	name := g.putElement(a, aggregate, input)
	if isKept {
		a.elements.unsaved = append(a.elements.unsaved, elementName{aggregate, name})
	}
}

// putElement keeps an input under the name in g.bytes, and returns that name.
func (g *grouping) putElement(a *accumulator, aggregate int, input Row) string {
	length := len(g.bytes)
	g.bytes = plan.AppendValues(g.bytes, input...)
	both := string(g.bytes)
	if a.elements == nil {
		a.elements = &elements{sets: make([]map[string]string, len(g.Aggregates))}
	}
	if a.set(aggregate) == nil {
		a.elements.sets[aggregate] = make(map[string]string)
		g.keep(mapSize)
	}
	a.elements.sets[aggregate][both[:length]] = both[length:]
	g.keep(elementSize + plan.Allocated(len(both)))
	return both[:length]
}

// mergeStates puts into g.states those of the rows of two accumulators.
func (g *grouping) mergeStates(a, other *accumulator) (err error) {
	for i, aggregate := range g.Aggregates {
		switch g.states[i] = a.states[i]; {
		case aggregate.Collects():
		case !aggregate.Distinct:
			g.states[i], err = aggregate.Merge(a.states[i], other.states[i])
		default:
			for name, packed := range other.set(i) {
				if _, isSeen := a.set(i)[name]; !isSeen && err == nil {
					g.input = plan.UnpackString(g.input[:0], packed)
					err = aggregate.AddInput(&g.states[i], g.input, 1)
				}
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// merge adds the rows of another accumulator.
func (g *grouping) merge(a, other *accumulator, isKept bool) error {
	if err := g.mergeStates(a, other); err != nil {
		return err
	}
	g.commitStates(a)
	for i, aggregate := range g.Aggregates {
		for name, packed := range other.set(i) {
			if _, isSeen := a.set(i)[name]; !isSeen || !aggregate.Distinct {
				g.input = plan.UnpackString(g.input[:0], packed)
				g.addElement(a, i, g.input, isKept)
			}
		}
	}
	return nil
}

// showGroup shows the row of a group with packed keys.
func (g *grouping) showGroup(s *shown, keys string, a *accumulator) {
	g.result = plan.UnpackString(g.result[:0], keys)
	for i, aggregate := range g.Aggregates {
		state := a.states[i]
		if aggregate.Collects() {
			for _, packed := range a.set(i) {
				g.input = plan.UnpackString(g.input[:0], packed)
				if err := aggregate.AddInput(&state, g.input, 1); err != nil {
					g.show(s, nil, err)
					return
				}
			}
		}
		v, err := aggregate.Result(&state)
		if err != nil {
			g.show(s, nil, err)
			return
		}
		g.result = append(g.result, v)
	}
	g.showResult(s)
}

// showResult shows g.result, which is a row even if it has no values.
func (g *grouping) showResult(s *shown) {
	if g.result == nil {
		g.result = Row{}
	}
	g.show(s, g.result, nil)
}

func elementPart(prefix string, e elementName) string {
	return prefix + string(binary.AppendUvarint(nil, uint64(e.aggregate))) + e.name
}

// save writes what has changed. The values of the user are packed in g.bytes.
func (g *grouping) save(l *ledger, owner, prefix string, a *accumulator) {
	for i := range a.states {
		count, value := a.states[i].Values()
		g.bytes = plan.AppendValues(g.bytes, count, value)
	}
	if a.saved = l.put(owner, prefix, g.bytes, a.saved); a.elements == nil {
		return
	}
	for _, e := range a.elements.unsaved {
		l.put(owner, elementPart(prefix, e), plan.BytesOf(a.elements.sets[e.aggregate][e.name]), digest{})
	}
	a.elements.unsaved = nil
}

// discard deletes the entries of an accumulator, and gives its memory back.
func (g *grouping) discard(l *ledger, owner, prefix string, a *accumulator) {
	g.keep(-a.size())
	if l.isKept() && a.elements != nil {
		for _, e := range a.elements.unsaved {
			delete(a.elements.sets[e.aggregate], e.name)
		}
		for i, set := range a.elements.sets {
			for name, packed := range set {
				l.removeKnown(owner, elementPart(prefix, elementName{i, name}), plan.BytesOf(packed))
			}
		}
	}
	l.remove(owner, prefix, a.saved)
	*a = accumulator{}
}

// loadStates takes the values of the first entry, and returns those of the user, who has so many.
func (g *grouping) loadStates(a *accumulator, values Row, own int, sum digest) (Row, error) {
	if len(values) != own+2*len(g.Aggregates) || a.saved.count > 0 {
		return nil, errDamaged
	}
	for i := range a.states {
		count, value := values[own+2*i], values[own+2*i+1]
		if !isInteger(count) || count.Int64() < 0 {
			return nil, errDamaged
		}
		g.states[i] = plan.StateOf(count, value)
	}
	g.commitStates(a)
	a.saved = sum
	return values[:own], nil
}

// loadElement takes an entry whose part lacks the prefix.
func (g *grouping) loadElement(a *accumulator, part string, input Row) error {
	aggregate, size := binary.Uvarint([]byte(part))
	if size <= 0 || aggregate >= uint64(len(g.Aggregates)) || len(input) != g.Aggregates[aggregate].Width() {
		return errDamaged
	}
	g.bytes = append(g.bytes[:0], part[size:]...)
	g.putElement(a, int(aggregate), input)
	return nil
}
