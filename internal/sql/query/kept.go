package query

import "github.com/millrace-io/millrace/internal/sql/plan"

// What the runtime needs at most, in bytes, with the space that a map or a slice has after it has grown.
const (
	entrySize = 64 // an entry of a map with a string as its key, without the bytes of the string
	seenSize  = 80 // such an entry with a seenRow
	listSize  = 56 // a slice in a slice
	hashSize  = 40 // an entry of a map from one integer to another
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

// keepIn takes memory from the budget, and adds it to a sum.
func (q *Query) keepIn(sum *int, bytes int) error {
	err := q.meter.Keep(bytes)
	if err == nil {
		*sum += bytes
	}
	return err
}

func (q *Query) release(bytes int) { _ = q.meter.Keep(-bytes) } // giving back cannot fail
