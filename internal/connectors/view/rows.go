package view

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/sql/incremental"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query"
)

// packer turns the rows of a query into the packed texts of the declared columns.
type packer struct {
	*View
	keyIndexes, valueIndexes []int
	packedKey, packedValue   []byte // reused
}

// newPacker takes the columns of the query. As in PostgreSQL, one that a table gains later does not become a column of a view that selects *.
func (v *View) newPacker(selected []string) (*packer, error) {
	for _, column := range v.Columns {
		if !slices.Contains(selected, column.Name) {
			return nil, fmt.Errorf("the query has no column %s; it has %.200s", column.Name, strings.Join(selected, ", "))
		}
	}
	indexesOf := func(l *layout) (indexes []int) {
		for _, column := range l.columns {
			indexes = append(indexes, slices.Index(selected, column.Name))
		}
		return indexes
	}
	return &packer{View: v, keyIndexes: indexesOf(v.key), valueIndexes: indexesOf(v.value)}, nil
}

// pack sets packedKey and packedValue.
func (p *packer) pack(row query.Row) (err error) {
	if p.packedKey, err = p.key.pack(p.packedKey[:0], row, p.keyIndexes); err != nil {
		return err
	}
	p.packedValue, err = p.value.pack(p.packedValue[:0], row, p.valueIndexes)
	return err
}

func (p *packer) errDuplicate(row query.Row) error {
	var key []string
	for _, index := range p.keyIndexes {
		key = append(key, row[index].String())
	}
	return fmt.Errorf("two rows have the key %.80q; group by %s, or declare a key that is unique", strings.Join(key, ", "), strings.Join(p.Key, ", "))
}

// keyedRows has the changes of a keyed result that the topic lacks.
type keyedRows struct {
	*packer
	rows  []rowChange
	index map[string]int // by the packed key
	// unfit counts the rows of the result that the declared types cannot hold, by the error. Nothing is written until they have left the result.
	unfit map[string]int
	bytes int64
}

// rowChange is a change, and the packed value that the topic has, or "".
type rowChange struct {
	change
	old string
}

// rowChangeSize is what a rowChange and its index take at most, without their texts.
const rowChangeSize = 160

func newKeyedRows(p *packer) *keyedRows {
	return &keyedRows{packer: p, index: make(map[string]int), unfit: make(map[string]int)}
}

// add takes the changes of a step, whose retractions come first.
func (k *keyedRows) add(c incremental.Change) error {
	if err := k.pack(c.Row); err != nil {
		if k.unfit[err.Error()] += c.Weight; k.unfit[err.Error()] == 0 {
			delete(k.unfit, err.Error())
		}
		return nil
	}
	i, has := k.index[string(k.packedKey)]
	if !has {
		i = len(k.rows)
		k.rows = append(k.rows, rowChange{change: change{key: string(k.packedKey)}})
		k.index[k.rows[i].key] = i
		k.bytes += int64(rowChangeSize + plan.Allocated(len(k.packedKey)))
	}
	row := &k.rows[i]
	k.bytes -= int64(plan.Allocated(len(row.old)) + plan.Allocated(len(row.value)))
	switch {
	case c.Weight < 0 && !has:
		row.old = string(k.packedValue)
	case c.Weight < 0:
		row.value = ""
	case row.value != "": // the query tells the two keys apart, but the declared types do not
		return refusedRow{k.errDuplicate(c.Row)}
	default:
		row.value = string(k.packedValue)
	}
	k.bytes += int64(plan.Allocated(len(row.old)) + plan.Allocated(len(row.value)))
	return nil
}

// check returns the error of a row that cannot be written.
func (k *keyedRows) check() error {
	if len(k.unfit) == 0 {
		return nil
	}
	return refusedRow{fmt.Errorf("%s", slices.Min(slices.Collect(maps.Keys(k.unfit))))}
}

// difference returns the changes, with the rows before the tombstones. Its Rows is the number by which the topic grows.
func (k *keyedRows) difference() *Difference {
	d := new(Difference)
	var tombstones []change
	for _, row := range k.rows {
		switch {
		case row.value == row.old:
			continue
		case row.value == "":
			tombstones = append(tombstones, row.change)
			continue
		case row.old == "":
			d.Missing++
		default:
			d.Changed++
		}
		d.changes = append(d.changes, row.change)
	}
	d.Extra = int64(len(tombstones))
	d.Rows, d.changes = d.Missing-d.Extra, append(d.changes, tombstones...)
	return d
}

// compareWith takes the rows for the whole result, and a comparison that has read the topic.
func (k *keyedRows) compareWith(c *comparison) (*Difference, error) {
	for _, row := range k.rows {
		if row.value == "" {
			continue
		}
		stored, has := c.rows[row.key]
		c.packedValue = append(c.packedValue[:0], row.value...)
		if err := c.addRow(row.key, c.packedValue, stored, has); err != nil {
			return nil, err
		}
	}
	if err := c.addTombstones(); err != nil {
		return nil, err
	}
	return new(c.Difference), nil
}

// reset forgets the changes once the topic has them.
func (k *keyedRows) reset() {
	if len(k.rows) > 0 {
		k.rows, k.index, k.bytes = nil, make(map[string]int), 0
	}
}
