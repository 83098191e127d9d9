package query

import (
	"context"
	"encoding/binary"

	"github.com/millrace-io/millrace/internal/sql/plan"
)

// blockBytes is about the size of the blocks in which groups are allocated.
const blockBytes = 16 << 10

// groups computes the aggregates of each group.
type groups struct {
	*Query
	next func(Row) error

	count    int
	perBlock int
	blocks   []block
	index    map[string]int    // the number of a group by its key
	seen     map[string]uint64 // for DISTINCT: the plan.Spelling of each value, by group, aggregate and value
	maps     int               // the memory of index and seen, in bytes
	key      []byte
	values   Row // of the key
}

// block has the keys and the states of perBlock groups.
type block struct {
	keys   []plan.Value
	states []plan.State
	size   int // with what they point to
}

func newGroups(q *Query, next func(Row) error) *groups {
	g := &groups{Query: q, next: next, index: make(map[string]int), seen: make(map[string]uint64), values: make(Row, len(q.plan.Keys))}
	if g.perBlock = blockBytes/g.groupSize() + 1; len(q.plan.Keys) == 0 { // the one group is there without rows, too
		g.perBlock, g.count = 1, 1
		g.blocks = []block{{states: make([]plan.State, len(q.plan.Aggregates))}}
	}
	return g
}

func (g *groups) groupSize() int {
	return max(1, len(g.plan.Keys)*plan.ValueSize+len(g.plan.Aggregates)*plan.StateSize)
}

func (g *groups) group(n int) (b *block, keys Row, states []plan.State) {
	b, n = &g.blocks[n/g.perBlock], n%g.perBlock
	k, a := len(g.plan.Keys), len(g.plan.Aggregates)
	return b, b.keys[n*k : (n+1)*k], b.states[n*a : (n+1)*a]
}

// find returns the number of the group of a row.
func (g *groups) find(row Row) (n int, err error) {
	if len(g.values) == 0 {
		return 0, nil
	}
	g.key = g.key[:0]
	for i, eval := range g.plan.Keys {
		if err = g.compute(eval, row, &g.values[i]); err != nil {
			return 0, g.fail(err)
		}
		g.key = g.values[i].AppendKey(g.key)
	}
	if n, known := g.index[string(g.key)]; known {
		if spelling := plan.Spelling(g.values...); spelling != 0 {
			_, keys, _ := g.group(n)
			return n, g.fail(g.plan.Merged(plan.Spelling(keys...), spelling))
		}
		return n, nil
	}
	return g.create()
}

func (g *groups) create() (int, error) {
	n := g.count
	if n == len(g.blocks)*g.perBlock {
		var b block
		if err := g.keepIn(&b.size, plan.Allocated(g.perBlock*g.groupSize())+2*listSize); err != nil {
			return 0, err
		}
		b.keys, b.states = make(Row, g.perBlock*len(g.plan.Keys)), make([]plan.State, g.perBlock*len(g.plan.Aggregates))
		g.blocks = append(g.blocks, b)
	}
	if err := g.keepIn(&g.maps, entrySize+plan.Allocated(len(g.key))); err != nil {
		return 0, err
	}
	b, keys, _ := g.group(n)
	for i, v := range g.values {
		if err := g.keepIn(&b.size, v.Size()); err != nil {
			return 0, err
		}
		keys[i] = v.Clone()
	}
	g.index[string(g.key)], g.count = n, n+1
	return n, nil
}

func (g *groups) add(row Row) error {
	rollup := g.plan.Rollup
	if rollup == nil {
		return g.addToGroup(row)
	}
	for rollup.Level = rollup.Levels; rollup.Level >= 0; rollup.Level-- {
		if err := g.addToGroup(row); err != nil {
			return err
		}
	}
	return nil
}

func (g *groups) addToGroup(row Row) error {
	n, err := g.find(row)
	if err != nil {
		return err
	}
	b, _, states := g.group(n)
	for i, a := range g.plan.Aggregates {
		if holds, err := a.Filter.Holds(row); err != nil {
			return g.fail(err)
		} else if !holds {
			continue
		}
		v, err := a.Argument(row)
		if err != nil {
			return g.fail(err)
		}
		counts := a.Counts(v)
		if counts && a.Distinct {
			if counts, err = g.isNew(n, i, v); err != nil {
				return err
			}
		}
		if !counts {
			continue
		}
		grown, err := a.Add(&states[i], v)
		if err != nil {
			return g.fail(err)
		}
		if grown != 0 {
			if err := g.keepIn(&b.size, grown); err != nil {
				return err
			}
		}
	}
	return nil
}

// isNew reports whether an aggregate of a group gets a value for the first time.
func (g *groups) isNew(group, aggregate int, v plan.Value) (bool, error) {
	g.key = v.AppendKey(binary.AppendUvarint(binary.AppendUvarint(g.key[:0], uint64(group)), uint64(aggregate)))
	if first, seen := g.seen[string(g.key)]; seen {
		return false, g.fail(g.plan.Merged(first, plan.Spelling(v)))
	}
	g.seen[string(g.key)] = plan.Spelling(v)
	return true, g.keepIn(&g.maps, entrySize+plan.Allocated(len(g.key)))
}

// finish hands out the groups in the order in which they came first. The memory that it gives back makes space for the rows of the answer.
func (g *groups) finish(ctx context.Context) (err error) {
	if rollup := g.plan.Rollup; rollup != nil && rollup.Total && g.count == 0 {
		rollup.Level = 0
		if _, err := g.find(nil); err != nil {
			return err
		}
	}
	g.index, g.seen = nil, nil
	g.release(g.maps)
	next, row := g.filter(g.plan.Having, g.next), make(Row, len(g.plan.Keys)+len(g.plan.Aggregates))
	for n := range g.count {
		b, keys, states := g.group(n)
		results := row[copy(row, keys):]
		for i, a := range g.plan.Aggregates {
			if results[i], err = a.Result(&states[i]); err != nil {
				return g.fail(err)
			}
		}
		if (n+1)%g.perBlock == 0 {
			g.release(b.size)
			*b = block{}
		}
		if err := next(row); err != nil {
			return err
		}
		if err := g.tick(ctx); err != nil {
			return err
		}
	}
	return nil
}
