package incremental

import (
	"bytes"
	"iter"
	"slices"
	"sort"

	"github.com/millrace-io/millrace/internal/sql/plan"
)

// rankedRow is a row of a partition, and how often the partition has it.
type rankedRow struct {
	values Row // they point into packed
	packed string
	count  int

	// These are for a stored operator.
	number    uint64 // the part of its entry; 0 until it is saved
	saved     digest
	isUnsaved bool
}

const rankedRowSize = 96

func (r *rankedRow) size() int {
	return rankedRowSize + plan.Allocated(len(r.packed)) + plan.Allocated(len(r.values)*plan.ValueSize)
}

// sortedRows is a sorted list in blocks, none of which is empty. Unlike a B-tree it costs almost nothing for the one row that most
// partitions have.
type sortedRows struct {
	blocks [][]*rankedRow
	length int
}

const maxBlock = 256

// place is where a row is, or belongs.
type place struct{ block, index int }

// find returns the place of some values, and the row that has them, or nil. Their packed form decides between rows that look the same.
func (s *sortedRows) find(values Row, packed []byte, sorter *plan.Sorter) (place, *rankedRow) {
	if s.length == 0 {
		return place{}, nil
	}
	compare := func(r *rankedRow, values Row) int {
		if order := sorter.Compare(r.values, values); order != 0 {
			return order
		}
		return bytes.Compare(plan.BytesOf(r.packed), packed)
	}
	block := sort.Search(len(s.blocks)-1, func(i int) bool { return compare(s.blocks[i][len(s.blocks[i])-1], values) >= 0 })
	index, isFound := slices.BinarySearchFunc(s.blocks[block], values, compare)
	if !isFound {
		return place{block, index}, nil
	}
	return place{block, index}, s.blocks[block][index]
}

// scan is find for a packed row, without comparing any values.
func (s *sortedRows) scan(packed []byte) (place, *rankedRow) {
	for i, block := range s.blocks {
		if at := slices.IndexFunc(block, func(r *rankedRow) bool { return r.packed == string(packed) }); at >= 0 {
			return place{i, at}, block[at]
		}
	}
	return place{}, nil
}

func (s *sortedRows) insert(at place, r *rankedRow) {
	if s.length++; s.length == 1 {
		s.blocks = append(s.blocks, []*rankedRow{r})
		return
	}
	block := slices.Insert(s.blocks[at.block], at.index, r)
	if s.blocks[at.block] = block; len(block) > maxBlock {
		s.blocks[at.block] = slices.Clone(block[:maxBlock/2])
		s.blocks = slices.Insert(s.blocks, at.block+1, slices.Clone(block[maxBlock/2:]))
	}
}

func (s *sortedRows) remove(at place) {
	s.length--
	if s.blocks[at.block] = slices.Delete(s.blocks[at.block], at.index, at.index+1); len(s.blocks[at.block]) == 0 {
		s.blocks = slices.Delete(s.blocks, at.block, at.block+1)
	}
}

// at returns the row at an index. It counts from the end.
func (s *sortedRows) at(index int) *rankedRow {
	block, start := len(s.blocks), s.length
	for start > index {
		block--
		start -= len(s.blocks[block])
	}
	return s.blocks[block][index-start]
}

// removeLast returns the row that it removes.
func (s *sortedRows) removeLast() *rankedRow {
	at := place{len(s.blocks) - 1, len(s.blocks[len(s.blocks)-1]) - 1}
	r := s.blocks[at.block][at.index]
	s.remove(at)
	return r
}

func (s *sortedRows) all() iter.Seq[*rankedRow] {
	return func(yield func(*rankedRow) bool) {
		for _, block := range s.blocks {
			for _, r := range block {
				if !yield(r) {
					return
				}
			}
		}
	}
}
