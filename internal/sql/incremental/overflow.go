package incremental

import "github.com/millrace-io/millrace/internal/sql/plan"

// overflow has the rows of a partition that lie far beyond its limit. Most changes below a top ten concern these, and need no order.
//
// When the sorted rows no longer reach the limit, all rows are sorted again, and twice as many stay so from then on. So a partition that
// loses its first rows again and again pays for that only a logarithmic number of times.
type overflow struct {
	boundary *rankedRow     // exactly the rows after it are here
	rows     map[string]int // by packed row
}

// minSorted is the number of rows beyond the limit that stay sorted at first. Tests lower it.
var minSorted = int64(32)

// takeOverflow adds a weight to a row if it belongs to the overflow, and reports whether it does.
func (o *ranking) takeOverflow(p *partition, row Row, weight int) bool {
	if p.overflow == nil {
		return false
	}
	if !o.isAfter(row, p.overflow.boundary) {
		if o.sorter.Err() != nil {
			o.sortOverflow(p)
		}
		return false
	}
	o.bytes = plan.AppendValues(o.bytes[:0], row...)
	o.countPacked(p.overflow.rows, string(o.bytes), weight)
	return true
}

func (o *ranking) countPacked(rows map[string]int, packed string, weight int) {
	before := rows[packed]
	if before == 0 {
		o.keep(entrySize + plan.Allocated(len(packed)))
	}
	if before+weight != 0 {
		rows[packed] = before + weight
		return
	}
	delete(rows, packed)
	o.keep(-entrySize - plan.Allocated(len(packed)))
}

// spill moves the last sorted rows into the overflow, once they are twice as many as are needed. Rows with a collation all stay sorted,
// so that their spellings can be compared.
func (o *ranking) spill(p *partition, row Row) {
	kept := max(int64(p.minSorted), min(o.limit, unlimited/4)+minSorted)
	if int64(p.rows.length) <= 2*kept || p.misfits != nil || o.spellingOf(row) != 0 {
		return
	}
	if p.overflow == nil {
		p.overflow = &overflow{rows: make(map[string]int)}
	}
	p.overflow.boundary = p.rows.at(int(kept))
	for o.isAfter(p.rows.at(p.rows.length-1).values, p.overflow.boundary) {
		r := p.rows.removeLast()
		o.keep(-r.size())
		o.countPacked(p.overflow.rows, r.packed, r.count)
	}
	if p.minSorted = max(p.minSorted, p.rows.length-1); o.sorter.Err() != nil { // peers of the boundary may have stayed
		o.sortOverflow(p)
	}
}

// sortOverflow ends the overflow.
func (o *ranking) sortOverflow(p *partition) {
	rows := p.overflow.rows
	p.overflow, p.minSorted = nil, 2*p.minSorted
	var row Row
	for packed, count := range rows {
		o.countPacked(rows, packed, -count)
		row = plan.UnpackString(row[:0], packed)
		if r, _ := o.count(p, row, count); r == nil {
			o.countMisfit(p, packed, count)
		}
	}
}
