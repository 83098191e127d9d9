package query

import (
	"context"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/internal/amount"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/sql/plan"
)

// What the runtime needs at most, in bytes, with the room that a map or a slice has after it has grown.
const (
	entrySize = 64 // an entry of a map with a string as its key, without the bytes of the string
	seenSize  = 80 // such an entry with a seenRow
	listSize  = 56 // a slice in a slice
	keptSize  = 80 // a kept, and a pointer to it in a slice
)

func rowSize(row Row) int {
	size := plan.Allocated(len(row) * plan.ValueSize)
	for i := range row {
		size += row[i].Size()
	}
	return size
}

// Clone returns a row that lasts beyond its record.
func Clone(row Row) Row {
	copied := make(Row, len(row))
	for i := range row {
		copied[i] = row[i].Clone()
	}
	return copied
}

// kept has the columns of one source in a row, beyond the life of their record.
type kept struct {
	values    Row // by the slots of the source; nil: the key of a table is deleted
	offset    int64
	timestamp int64
	next      *kept // of a join: with the same key
	partition int32
	matched   bool // of a join: it has had a partner
	tombstone bool // of a table: the record has no value
}

// store replaces the values by those of a row.
func (q *Query) store(k *kept, row Row, slots []int) error {
	values := make(Row, len(slots))
	for i, slot := range slots {
		values[i] = row[slot]
	}
	if err := q.meter.Keep(rowSize(values) - rowSize(k.values)); err != nil {
		return err
	}
	for i := range values {
		values[i] = values[i].Clone()
	}
	k.values = values
	return nil
}

func (k *kept) load(row Row, slots []int) {
	for i, slot := range slots {
		row[slot] = k.values[i]
	}
}

// has reports whether the values are those of a row. The kept may be nil.
func (k *kept) has(row Row, slots []int) bool {
	return k != nil && slices.EqualFunc(k.values, slots, func(v plan.Value, slot int) bool { return v == row[slot] })
}

// keepIn takes memory from the budget, and adds it to a sum.
func (q *Query) keepIn(sum *int, bytes int) error {
	err := q.meter.Keep(bytes)
	if err == nil {
		*sum += bytes
	}
	return err
}

func (q *Query) release(bytes int) { _ = q.meter.Keep(-bytes) } // giving back cannot fail

// readLatest hands out the last record of each key, unless that is a tombstone. Where a key is in several partitions, the time decides.
func (q *Query) readLatest(ctx context.Context, in *input, row Row, next func(Row) error) error {
	var all []*kept
	index, indexSize, slots, keyless := make(map[string]*kept), 0, in.Slots(), int64(0)
	var changes tableChanges
	err := q.scan(ctx, in, func(r *scan.Record) error {
		if r.Key == nil {
			if !changes.isTruncation(in, r) {
				keyless++
			} else if changes.obstacle == "" {
				for _, k := range all {
					q.release(rowSize(k.values) + keptSize)
				}
				q.release(indexSize)
				all, index, indexSize = nil, make(map[string]*kept), 0
			}
			return nil
		}
		key := changes.identity(in, r)
		k := index[string(key)]
		if k != nil && k.partition != r.Partition && (r.Value != nil || !k.tombstone) && changes.spread[0].in == nil {
			changes.spread = [2]place{{in, k.partition, k.offset}, {in, r.Partition, r.Offset}}
		}
		switch {
		case k == nil:
			size := entrySize + plan.Allocated(len(key))
			if err := q.meter.Keep(size + keptSize); err != nil {
				return err
			}
			k = new(kept)
			index[string(key)], all, indexSize = k, append(all, k), indexSize+size
		case k.partition != r.Partition && k.timestamp > r.Timestamp:
			return nil
		}
		k.partition, k.offset, k.timestamp = r.Partition, r.Offset, r.Timestamp
		k.tombstone = r.Value == nil
		if r.Value != nil && q.fill(in, r, row) {
			return q.store(k, row, slots)
		}
		q.release(rowSize(k.values))
		k.values = nil
		return nil
	})
	in.notes = append(in.notes, changes.notes(in)...)
	if keyless > 0 {
		in.notes = append(in.notes, fmt.Sprintf("table(%s) leaves out the records without a key (%s).", in.Topic, amount.Grouped(keyless)))
	}
	if err := q.stopped(ctx, err); err != nil {
		return err
	}
	index = nil
	q.release(indexSize)
	for i, k := range all {
		if all[i] = nil; k.values == nil {
			continue
		}
		k.load(row, slots)
		q.release(rowSize(k.values))
		q.at = place{in, k.partition, k.offset}
		if err := next(row); err != nil {
			return err
		}
		if err := q.tick(ctx); err != nil {
			return err
		}
	}
	return nil
}
