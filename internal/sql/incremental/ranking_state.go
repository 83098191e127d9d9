package incremental

import (
	"encoding/binary"
	"math"

	"github.com/millrace-io/millrace/internal/sql/plan"
)

// A ranking stores an entry for each row. Its owner is the key of the partition, and its part is a number. The values are the row's count,
// and then the row.

func (r *rankedRow) part() string { return string(binary.AppendUvarint(nil, r.number)) }

func (o *ranking) removeDropped(p *partition) {
	for _, r := range p.dropped {
		o.remove(p.key, r.part(), r.saved)
	}
	p.dropped = nil
}

func (o *ranking) save() {
	for _, p := range o.unsaved {
		p.isUnsaved = false
		for r := range p.rows.all() {
			if r.isUnsaved {
				o.saveRow(p, r)
			}
		}
		o.removeDropped(p)
	}
	o.unsaved = emptied(o.unsaved)
}

// saveRow gives a new row the entry of a dropped one, which then needs no tombstone.
func (o *ranking) saveRow(p *partition, r *rankedRow) {
	if last := len(p.dropped) - 1; r.number == 0 && last >= 0 {
		r.number, r.saved, p.dropped = p.dropped[last].number, p.dropped[last].saved, p.dropped[:last]
	} else if r.number == 0 {
		p.numbered++
		r.number = p.numbered
	}
	o.bytes = append(plan.AppendValues(o.bytes[:0], plan.IntegerOf(int64(r.count))), r.packed...)
	r.saved, r.isUnsaved = o.put(p.key, r.part(), o.bytes, r.saved), false
}

func (o *ranking) load(owner, part string, values Row, sum digest) error {
	width := len(o.plan.Outputs)
	if o.functions != nil {
		width = o.plan.WindowWidth
	}
	number, size := binary.Uvarint([]byte(part))
	if size != len(part) || number == 0 || len(values) != 1+width || !isInteger(values[0]) || values[0].Int64() <= 0 || values[0].Int64() > math.MaxInt32 {
		return errDamaged
	}
	row := values[1:]
	if o.keyOf(row); string(o.key) != owner {
		return errDamaged
	}
	p := o.byKey[owner]
	if p == nil {
		p = o.create(o.windowOf(row))
	}
	r, err := o.count(p, row, int(values[0].Int64()))
	if err != nil {
		return err
	}
	r.number, r.saved, p.numbered = number, sum, max(p.numbered, number)
	o.touch(p)
	return nil
}

func (o *ranking) forget(matches func(string) bool) (removed int) {
	for key, p := range o.byKey {
		if matches(key) {
			o.show(p, nil, nil)
			o.drop(p)
			removed++
		}
	}
	return removed
}
