package incremental

import (
	"fmt"
	"math"
	"slices"

	"github.com/millrace-io/millrace/internal/sql/plan"
)

// This file makes a ranking of each clause that depends on the order of rows.

// limit is ORDER BY with LIMIT or OFFSET.
func (g *graph) limit(p *plan.Plan, f flow) flow {
	o := g.newRanking(p, p.Sorter(), f)
	key := keying{name: "a limit", grows: "the rows that a limit chooses from"}
	if o.offset = p.Offset; p.Limit >= 0 && p.Limit <= unlimited-p.Offset {
		if o.limit = p.Offset + p.Limit; f.onlyInserts {
			key.text, key.grows = "limit "+p.Lineage.Canonical.Outputs, "the rows under a limit"
		}
	}
	return g.rank(o, f, key, nil)
}

// distinctOn keeps the best row of each key. Without an order, any row may be the best.
func (g *graph) distinctOn(p *plan.Plan, f flow) flow {
	if len(p.Order) == 0 && f.onlyInserts {
		return g.first(p, f, p.DistinctOn)
	}
	o := g.newRanking(p, p.Sorter(), f)
	o.limit, o.keyIndexes = 1, p.DistinctOn
	key := keying{name: "distinct on", columns: pick(f.columns, p.DistinctOn), grows: "the rows that distinct on chooses from"}
	if f.onlyInserts {
		key.text, key.grows = "distinct on "+p.Lineage.Canonical.Outputs, "the keys of distinct on"
	}
	above := g.rank(o, f, key, p.DistinctOn)
	above.unique, above.isUnique = p.DistinctOn, true
	return above
}

// partitionSlots returns the slots of the expressions of PARTITION BY; see plan.Lineage.
func partitionSlots(p *plan.Plan, window int) (slots []int) {
	imaginary := p.WindowWidth
	for _, earlier := range p.Lineage.Partitions[:window] {
		imaginary += len(earlier)
	}
	for i, d := range p.Lineage.Partitions[window] {
		if slots = append(slots, d.Slot); !d.IsCopy() {
			slots[i] = imaginary + i
		}
	}
	return slots
}

// windowColumns returns the columns of rows that have grown to the slots of all windows, and to the imaginary ones.
func windowColumns(p *plan.Plan, columns []column) []column {
	width := p.WindowWidth + len(slices.Concat(p.Lineage.Partitions...))
	return slices.Concat(columns, make([]column, width-len(columns)))
}

// windowFunctions computes the calls over the window at an index of the plan.
func (g *graph) windowFunctions(p *plan.Plan, index int, f flow, ceiling ceilings) flow {
	w, filled := p.Windows[index], make(Row, p.WindowWidth)
	f = f.then(func(row Row, weight int, next sink) error {
		copy(filled, row)
		if err := w.Fill(filled); err != nil {
			return err
		}
		return next(filled, weight)
	})
	f.columns = windowColumns(p, f.columns)
	sorter := &plan.Sorter{Order: w.Sorter().Order[1:], Ties: slices.Concat(w.Sorter().Ties, indexesBelow(p.WindowWidth)), Account: g.account}
	o := g.newRanking(p, sorter, f)
	o.functions, o.partitionBy = w, p.Lineage.Partitions[index]
	o.limit, o.hasPeers = rankLimit(p, ceiling)

	key := keying{name: "a window function", grows: "the rows of a window function"}
	for _, d := range o.partitionBy {
		key.columns = append(key.columns, f.columnOf(d))
	}
	if o.limit != unlimited && f.onlyInserts {
		key.text = fmt.Sprintf("top %d peers=%t %s", o.limit, o.hasPeers, p.Lineage.Canonical.Windows)
		key.name, key.grows = "a top-N", "the partitions of a top-N"
	}
	slots := partitionSlots(p, index)
	above := g.rank(o, f, key, slots)
	numbered := slices.IndexFunc(w.Calls(), func(c plan.WindowCall) bool { return c.Function == "row_number" })
	switch {
	case o.limit == 1 && !o.hasPeers:
		above.unique, above.isUnique = slots, true
	case numbered >= 0 && !above.isUnique:
		above.unique, above.isUnique = append(slots, w.Calls()[numbered].Slot), true
	}
	return above
}

// rankLimit returns how many rows of each partition the outer select can take, and whether it also takes the peers of the last.
func rankLimit(p *plan.Plan, ceiling ceilings) (limit int64, hasPeers bool) {
	if len(p.Windows) > 1 || picksRows(p) {
		return unlimited, false
	}
	limit = unlimited
	for _, call := range p.Windows[0].Calls() {
		if call.Function != "row_number" && call.Function != "rank" { // any other may depend on the later rows
			return unlimited, false
		}
		for column, d := range p.Lineage.Outputs[:len(p.Columns)] {
			if most := max(0, ceiling(column)); d.IsCopy() && d.Slot == call.Slot && most < limit {
				limit, hasPeers = most, call.Function == "rank"
			}
		}
	}
	return limit, hasPeers
}

func (g *graph) newRanking(p *plan.Plan, sorter *plan.Sorter, f flow) *ranking {
	return &ranking{core: g.core, ledger: ledger{journal: &g.journal}, plan: p, sorter: sorter, limit: unlimited, onlyInserts: f.onlyInserts,
		byKey: make(map[string]*partition), examples: make(Row, len(sorter.Order))}
}

// rank registers a ranking whose key is in some slots, and returns the flow of its rows.
func (g *graph) rank(o *ranking, f flow, key keying, slots []int) flow {
	var windows []*window
	o.window, windows = g.keyed(o, f, key)
	g.into(f, o.take)
	above := changesOf(f, withoutTimes(f.columns), windows)
	for i, slot := range slots {
		above.columns[slot] = key.columns[i]
	}
	o.next, above.unique, above.isUnique = above.next, f.unique, f.isUnique
	return above
}

// keyOf puts the key of a row's partition into o.key.
func (o *ranking) keyOf(row Row) {
	if o.key = o.key[:0]; o.functions != nil {
		o.key = append(o.key, row[o.functions.Partition()].Bytes()...)
	}
	for _, at := range o.keyIndexes {
		o.key = row[at].AppendKey(o.key)
	}
}

// windowOf returns the time of the window of a row's partition.
func (o *ranking) windowOf(row Row) int64 {
	if o.window.chosen == nil {
		return math.MaxInt64
	}
	var v plan.Value
	if o.functions != nil {
		v, _ = o.partitionBy[o.window.index].Eval(row) // Fill has computed it before
	} else {
		v = row[o.keyIndexes[o.window.index]]
	}
	us, _ := plan.TimeIn(v)
	return us
}
