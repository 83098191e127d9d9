package incremental

import (
	"cmp"
	"hash/maphash"
	"slices"

	"github.com/millrace-io/millrace/internal/sql/plan"
)

// changingGroups is GROUP BY over rows that can be retracted. An aggregate cannot take a row back: the minimum would be lost, and a sum of
// floats would drift. So each group keeps the counted inputs of each aggregate in a tree, whose nodes cache the state of all below them.
type changingGroups struct {
	grouping
	window  *windowChoice
	byKey   map[string]*changingGroup
	changed []*changingGroup
	seed    maphash.Seed
}

type changingGroup struct {
	key string
	// spellings has the packed keys of its rows, such as 1.0 and 1.00. The first is shown.
	spellings []counted
	trees     []inputNode // by aggregate
	shown     shown
	window    int64
	bytes     int // that it takes, without shown

	isChanged bool
}

// counted is a packed row and how often it is there.
type counted struct {
	packed string
	count  int
	hash   uint64
}

// inputNode is a leaf with inputs, or has children, among which the next bits of an input's hash choose. Equal values of a distinct
// aggregate have one hash, so they meet in one leaf.
type inputNode struct {
	inputs   []counted
	children *[fanOut]*inputNode
	state    plan.State
	isStale  bool
}

const (
	fanOutBits = 3
	fanOut     = 1 << fanOutBits
	maxLeaf    = 16

	changingGroupSize = 112
	countedSize       = 48
	inputNodeSize     = 96
)

func (g *graph) changingGroups(p *plan.Plan, f flow) flow {
	o := &changingGroups{grouping: g.newGrouping(p), byKey: make(map[string]*changingGroup), seed: maphash.MakeSeed()}
	f = o.prepare(f)
	key := keying{name: "a group over rows that change", columns: f.columns, grows: "the groups, and the different arguments of their aggregates"}
	var windows []*window
	o.window, windows = g.keyed(o, f, key)
	g.into(f, o.take)
	if keys, exists := o.total(); exists {
		total := o.find(keys)
		o.count(total, &total.spellings, plan.AppendValues(nil, keys...), 0, 1) // a row that is never retracted
	}
	return o.above(f, key.columns, windows)
}

func (o *changingGroups) grow(one *changingGroup, bytes int) {
	one.bytes += bytes
	o.keep(bytes)
}

// find returns the group with some keys, and notes that it changes.
func (o *changingGroups) find(keys Row) *changingGroup {
	o.key = appendKey(o.key[:0], keys)
	one := o.byKey[string(o.key)]
	if one == nil {
		one = &changingGroup{key: string(o.key), trees: make([]inputNode, len(o.Aggregates)), window: o.window.timeOf(keys)}
		o.byKey[one.key] = one
		o.grow(one, entrySize+changingGroupSize+plan.Allocated(len(one.key))+len(one.trees)*inputNodeSize)
		o.keep(o.window.watch(one.window, one.key))
	}
	if !one.isChanged {
		one.isChanged, o.changed = true, append(o.changed, one)
	}
	return one
}

func (o *changingGroups) take(row Row, weight int) error {
	if o.isTrial {
		return nil
	}
	keys := row[:len(o.Keys)]
	one := o.find(keys)
	o.bytes = plan.AppendValues(o.bytes[:0], keys...)
	o.count(one, &one.spellings, o.bytes, 0, weight)
	for i, a := range o.Aggregates {
		input := o.inputOf(row, i)
		if !plan.Counted(input) {
			continue
		}
		o.bytes = plan.AppendValues(o.bytes[:0], input...)
		hashed := o.bytes
		if a.Distinct {
			o.key = input[0].AppendKey(o.key[:0])
			hashed = o.key
		}
		o.change(one, &one.trees[i], maphash.Bytes(o.seed, hashed), weight)
	}
	return nil
}

// count adds a weight to a packed row in a list.
func (o *changingGroups) count(one *changingGroup, list *[]counted, packed []byte, hash uint64, weight int) {
	size := countedSize + plan.Allocated(len(packed))
	at := slices.IndexFunc(*list, func(c counted) bool { return c.hash == hash && c.packed == string(packed) })
	if at < 0 {
		at, *list = len(*list), append(*list, counted{packed: string(packed), hash: hash})
		o.grow(one, size)
	}
	if (*list)[at].count += weight; (*list)[at].count == 0 {
		*list = slices.Delete(*list, at, at+1)
		o.grow(one, -size)
	}
}

// change adds a weight to the input in o.bytes.
func (o *changingGroups) change(one *changingGroup, n *inputNode, hash uint64, weight int) {
	shift := 0
	for n.isStale = true; n.children != nil; shift += fanOutBits {
		n = o.child(one, n, hash>>shift)
	}
	if o.count(one, &n.inputs, o.bytes, hash, weight); len(n.inputs) <= maxLeaf || shift >= 64 {
		return
	}
	inputs := n.inputs
	n.inputs, n.children = nil, new([fanOut]*inputNode)
	o.grow(one, fanOut*wordSize)
	for _, input := range inputs {
		child := o.child(one, n, input.hash>>shift)
		child.inputs = append(child.inputs, input)
	}
}

// child returns the child for the lowest bits of a hash, and marks it as stale.
func (o *changingGroups) child(one *changingGroup, n *inputNode, bits uint64) *inputNode {
	child := &n.children[bits%fanOut]
	if *child == nil {
		*child = new(inputNode)
		o.grow(one, inputNodeSize)
	}
	(*child).isStale = true
	return *child
}

// refresh computes the states of the stale nodes, and removes the empty ones. The nodes of an aggregate that collects have no state.
func (o *changingGroups) refresh(one *changingGroup, a *plan.Aggregate, n *inputNode) (err error) {
	if !n.isStale {
		return nil
	}
	var state plan.State
	if n.children == nil && !a.Collects() {
		err = o.addLeaf(a, &state, n.inputs)
	}
	for i := 0; n.children != nil && i < fanOut && err == nil; i++ {
		child := n.children[i]
		if child == nil {
			continue
		}
		if err = o.refresh(one, a, child); err == nil {
			state, err = a.Merge(state, child.state)
		}
		if child.children == nil && len(child.inputs) == 0 {
			n.children[i] = nil
			o.grow(one, -inputNodeSize)
		}
	}
	if err != nil {
		return err
	}
	if n.children != nil && *n.children == [fanOut]*inputNode{} {
		n.children = nil
		o.grow(one, -fanOut*wordSize)
	}
	o.grow(one, state.Size()-n.state.Size())
	n.state, n.isStale = state, false
	return nil
}

func (o *changingGroups) addLeaf(a *plan.Aggregate, state *plan.State, inputs []counted) error {
	for i, input := range inputs {
		rows := int64(input.count)
		if a.Distinct {
			isRepeated, err := o.repeats(input, inputs[:i])
			if err != nil {
				return err
			} else if isRepeated {
				continue
			}
			rows = 1
		}
		o.input = plan.UnpackString(o.input[:0], input.packed)
		if err := a.AddInput(state, o.input, rows); err != nil {
			return err
		}
	}
	return nil
}

// repeats reports whether an input has the value of an earlier one.
func (o *changingGroups) repeats(input counted, earlier []counted) (bool, error) {
	for _, other := range earlier {
		if other.hash != input.hash {
			continue
		}
		a, b := plan.UnpackString(nil, input.packed)[:1], plan.UnpackString(nil, other.packed)[:1]
		if string(appendKey(nil, a)) == string(appendKey(nil, b)) {
			return true, o.checkSpelling(other.packed, a)
		}
	}
	return false, nil
}

// collect adds all inputs below a node.
func (o *changingGroups) collect(a *plan.Aggregate, state *plan.State, n *inputNode) error {
	for i := 0; n.children != nil && i < fanOut; i++ {
		if child := n.children[i]; child != nil {
			if err := o.collect(a, state, child); err != nil {
				return err
			}
		}
	}
	return o.addLeaf(a, state, n.inputs)
}

// compute puts the row of a group into o.result.
func (o *changingGroups) compute(one *changingGroup) error {
	o.result = plan.UnpackString(o.result[:0], one.spellings[0].packed)
	for _, other := range one.spellings[1:] {
		if err := o.checkSpelling(other.packed, o.result); err != nil {
			return err
		}
	}
	for i, a := range o.Aggregates {
		root := &one.trees[i]
		err := o.refresh(one, a, root)
		state := root.state
		if err == nil && a.Collects() {
			err = o.collect(a, &state, root)
		}
		v, errResult := a.Result(&state)
		if err = cmp.Or(err, errResult); err != nil {
			return err
		}
		o.result = append(o.result, v)
	}
	return nil
}

func (o *changingGroups) flush() {
	for _, one := range o.changed {
		if one.isChanged = false; len(one.spellings) == 0 {
			o.show(&one.shown, nil, nil)
			o.drop(one)
		} else if err := o.compute(one); err != nil {
			o.show(&one.shown, nil, err)
		} else {
			o.showResult(&one.shown)
		}
	}
	o.changed = emptied(o.changed)
}

func (o *changingGroups) closeWindows() {
	for _, e := range o.window.closed() {
		o.drop(o.byKey[e.key])
	}
}

func (o *changingGroups) drop(one *changingGroup) {
	delete(o.byKey, one.key)
	o.keep(o.window.unwatch(one.window, one.key) - one.bytes - plan.Allocated(len(one.shown)))
}
