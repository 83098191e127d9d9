package query

import (
	"encoding/binary"
	"iter"
)

// heldRows has the rows of one side of a join, one after the other in blocks of bytes. So a row takes little more than its values, and
// the garbage collector need not look at it. Its numbers are unsigned varints:
//
//	matched (one byte) │ previous │ partition │ offset │ length │ the packed values
type heldRows struct {
	blocks [][]byte
	// last finds a row by the hash of its key. The keys themselves are not kept, because the join's condition compares them anyway.
	last  map[uint64]rowAddress
	bytes int // the memory of both
	count int // of the rows
	row   []byte
}

// rowAddress is the number of a row's block, from 1, above the 16 bits of its start in that block. It is 0 for no row.
type rowAddress uint64

// Each block has a quarter of the memory so far, within these bounds. A larger row has a block of its own.
const minBlock, maxBlock = 512, 1 << 16

// heldRow is a row of heldRows.
type heldRow struct {
	matched   *byte      // is 1 once the row has matched a row of the other side
	previous  rowAddress // the row before it with the same hash
	partition int32
	offset    int64
	values    []byte
}

// add keeps a row, which last finds if it has a key. It takes the memory from the query's budget first.
func (h *heldRows) add(q *Query, hash uint64, hasKey bool, values []byte) error {
	h.count++
	var previous rowAddress
	if hasKey {
		previous = h.last[hash]
	}
	h.row = append(h.row[:0], 0)
	for _, n := range [...]uint64{uint64(previous), uint64(q.at.partition), uint64(q.at.offset), uint64(len(values))} {
		h.row = binary.AppendUvarint(h.row, n)
	}
	size, n := len(h.row)+len(values), len(h.blocks)
	if n == 0 || len(h.blocks[n-1])+size > cap(h.blocks[n-1]) {
		capacity := max(size, min(max(minBlock, h.bytes/4), maxBlock))
		if err := q.keepIn(&h.bytes, listSize+capacity+capacity/8); err != nil {
			return err
		}
		h.blocks, n = append(h.blocks, make([]byte, 0, capacity)), n+1
	}
	if hasKey && previous == 0 {
		if err := q.keepIn(&h.bytes, hashSize); err != nil {
			return err
		}
	}
	block := h.blocks[n-1]
	if hasKey {
		h.last[hash] = rowAddress(n*maxBlock + len(block))
	}
	h.blocks[n-1] = append(append(block, h.row...), values...)
	return nil
}

func (h *heldRows) at(address rowAddress) heldRow {
	row, _ := cutRow(h.blocks[address/maxBlock-1][address%maxBlock:])
	return row
}

func cutRow(b []byte) (_ heldRow, rest []byte) {
	var numbers [4]uint64
	rest = b[1:]
	for i := range numbers {
		n, size := binary.Uvarint(rest)
		numbers[i], rest = n, rest[size:]
	}
	return heldRow{&b[0], rowAddress(numbers[0]), int32(numbers[1]), int64(numbers[2]), rest[:numbers[3]]}, rest[numbers[3]:]
}

// all returns the rows in the order in which they were added.
func (h *heldRows) all() iter.Seq[heldRow] {
	return func(yield func(heldRow) bool) {
		for _, block := range h.blocks {
			for len(block) > 0 {
				var row heldRow
				if row, block = cutRow(block); !yield(row) {
					return
				}
			}
		}
	}
}
