package incremental

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/sql/plan"
)

// output collects the changes of the result until the step ends.
type output struct {
	*core
	columns []column
	bytes   int

	// A result that only gains rows has them in their order.
	inserted []insertion
	packed   []byte

	// Any other has the net weight of each packed row.
	weights map[string]netWeight
	arrived int
	key     []byte // reused
}

type insertion struct {
	end int // in packed
	at  position
}

type netWeight struct{ weight, arrival int }

const insertionSize = 64

func (g *graph) collect(f flow) {
	o := &output{core: g.core, columns: f.columns, weights: make(map[string]netWeight)}
	if g.output = o; f.onlyInserts {
		g.into(f, o.insert)
	} else {
		g.into(f, o.change)
	}
}

func (o *output) count(bytes int) {
	o.bytes += bytes
	o.keep(bytes)
}

func (o *output) insert(row Row, weight int) error {
	for ; weight > 0 && !o.isTrial; weight-- {
		size := len(o.packed)
		o.packed = plan.AppendValues(o.packed, row...)
		o.inserted = append(o.inserted, insertion{len(o.packed), o.at})
		o.count(insertionSize + len(o.packed) - size)
	}
	return nil
}

func (o *output) change(row Row, weight int) error {
	if o.isTrial {
		return nil
	}
	o.key = plan.AppendValues(o.key[:0], row...)
	net, known := o.weights[string(o.key)]
	size := entrySize + wordSize + plan.Allocated(len(o.key))
	if !known {
		net.arrival = o.arrived
		o.arrived++
		o.count(size)
	}
	if net.weight += weight; net.weight == 0 {
		delete(o.weights, string(o.key))
		o.count(-size)
	} else {
		o.weights[string(o.key)] = net
	}
	return nil
}

// changes is Step.Changes.
func (o *output) changes(yield func(Change) bool) {
	var row Row
	from := 0
	for _, r := range o.inserted {
		row, from = plan.UnpackAll(row[:0], o.packed[from:r.end]), r.end
		if !yield(Change{row, 1, r.at.input, r.at.partition, r.at.offset, r.at.timestamp}) {
			return
		}
	}
	type netRow struct {
		packed string
		netWeight
	}
	rows := make([]netRow, 0, len(o.weights))
	for packed, net := range o.weights {
		rows = append(rows, netRow{packed, net})
	}
	slices.SortFunc(rows, func(a, b netRow) int { return a.arrival - b.arrival })
	for _, sign := range []int{-1, 1} {
		for _, r := range rows {
			for range sign * r.weight {
				if row = plan.UnpackString(row[:0], r.packed); !yield(Change{Row: row, Weight: sign}) {
					return
				}
			}
		}
	}
}

func (o *output) reset() {
	if o.arrived > maxIdleItems {
		o.weights = make(map[string]netWeight)
	}
	if cap(o.packed) > 16*maxIdleItems {
		o.packed = nil
	}
	clear(o.weights)
	o.inserted, o.packed, o.arrived = emptied(o.inserted), o.packed[:0], 0
	o.count(-o.bytes)
}

// keyCheck finds rows of the result with the same key, of which a topic would keep only one.
type keyCheck struct {
	*core
	names   []string
	window  *windowChoice
	rows    map[string]int
	repeats map[string]string // the keys that several rows have, with their values as text
	key     []byte            // reused
}

// checkKey adds that check, unless the statement cannot have such rows.
func (g *graph) checkKey(f flow, key []int, names []string) flow {
	if f.isUnique && !slices.ContainsFunc(f.unique, func(column int) bool { return !slices.Contains(key, column) }) {
		return f
	}
	k := &keyCheck{core: g.core, names: names, rows: make(map[string]int), repeats: make(map[string]string)}
	columns, values := make([]column, len(key)), make(Row, len(key))
	for i, at := range key {
		columns[i] = f.columns[at]
	}
	if f.isStream && f.onlyInserts && len(g.stored) == 0 {
		g.notStored("the rows of a stream go straight into its result; appended output can be stored")
	}
	checked := f
	k.window, checked.windows = g.keyed(k, f, keying{name: "the check that the view's key is unique", columns: columns, grows: "the keys of the result"})
	checked.next, checked.isInLane = new(sink), false
	g.into(f, func(row Row, weight int) error {
		for i, at := range key {
			values[i] = row[at]
		}
		if !k.isTrial {
			k.add(values, weight)
		}
		return (*checked.next)(row, weight)
	})
	return checked
}

func (k *keyCheck) add(values Row, weight int) {
	k.key = appendKey(k.key[:0], values)
	key := string(k.key)
	before := k.rows[key]
	rows := before + weight
	if before == 0 {
		k.keep(entrySize + plan.Allocated(len(key)) + k.window.watch(k.window.timeOf(values), key))
	}
	if k.rows[key] = rows; rows == 0 {
		k.remove(expiring{k.window.timeOf(values), key})
	}
	if before > 1 && rows <= 1 {
		k.keep(-entrySize - len(k.repeats[key]))
		delete(k.repeats, key)
	} else if before <= 1 && rows > 1 {
		texts := make([]string, len(values))
		for i, v := range values {
			texts[i] = v.String()
		}
		k.repeats[key] = strings.Clone(strings.Join(texts, ", "))
		k.keep(entrySize + len(k.repeats[key]))
	}
}

func (k *keyCheck) remove(e expiring) {
	delete(k.rows, e.key)
	k.keep(-entrySize - plan.Allocated(len(e.key)) + k.window.unwatch(e.window, e.key))
}

func (k *keyCheck) check() error {
	least := ""
	for _, text := range k.repeats {
		if least == "" || text < least {
			least = text
		}
	}
	if len(k.repeats) == 0 {
		return nil
	}
	return fmt.Errorf("two rows have the key %.80q; group by %s, or declare a key that is unique", least, strings.Join(k.names, ", "))
}

func (k *keyCheck) flush() {}

func (k *keyCheck) closeWindows() {
	for _, e := range k.window.closed() {
		k.remove(e)
	}
}

func appendKey(b []byte, values Row) []byte {
	for i := range values {
		b = values[i].AppendKey(b)
	}
	return b
}
