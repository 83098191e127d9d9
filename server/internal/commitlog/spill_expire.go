package commitlog

import (
	"fmt"
	"math"
	"slices"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

// This file removes expired producers from the spill file, which has the producers that do not fit in memory (spill.go). It merges
// pages that have become sparse, and moves the last pages into the freed ones, so that the file shrinks again.

// spillMergeSlots is the maximum number of producers with which two neighbouring pages are merged. It is less than a full page, so
// that the next insertion does not split them again.
const spillMergeSlots = spillPageSlots * 3 / 4

// expire runs one step of a scan that removes the producers whose last write is not after the time cutoffMs, and shrinks the file.
// The parameter from is a producer id: pass math.MinInt64 in the first call, and then the returned next, until done is true. It reads
// only pages that change.
func (s *spillTable) expire(from, cutoffMs int64) (next int64, done bool, err error) {
	if len(s.pages) == 0 {
		return 0, true, nil
	}
	rank := s.rank(from)
	for rank < len(s.order) && s.pages[s.order[rank]].oldestTimestamp > cutoffMs && !s.mergeable(rank) {
		rank++
	}
	if rank == len(s.order) && len(s.freePages) == 0 {
		return 0, true, nil
	}
	f, err := s.h.Acquire()
	if err != nil {
		return 0, false, err
	}
	defer s.h.Release()
	for n := 0; n < spillStepPages && rank < len(s.order); n++ {
		if err := s.expirePage(f, s.order[rank], cutoffMs); err != nil {
			return 0, false, err
		}
		if !s.mergeable(rank) {
			rank++
			continue
		}
		err := s.merge(f, rank)
		if IsFull(err) { // continue to expire; a later scan shrinks the file
			rank++
		} else if err != nil {
			return 0, false, err
		}
	}
	if s.numProducers == 0 {
		s.pages, s.order, s.freePages = nil, nil, nil
		return 0, true, s.h.Remove()
	}
	if err := s.shrink(f); err != nil && !IsFull(err) {
		return 0, false, err
	}
	if rank == len(s.order) {
		return 0, true, nil
	}
	return s.pages[s.order[rank]].lowestID, false, nil
}

func (s *spillTable) expirePage(f vfs.File, at int32, cutoffMs int64) error {
	g := &s.pages[at]
	if g.oldestTimestamp > cutoffMs {
		return nil
	}
	page, err := s.read(f, at, &s.buf[0])
	if err != nil {
		return err
	}
	g.oldestTimestamp = math.MaxInt64
	for i, slot := range g.slots(page) {
		p := getSlot(slot)
		if p.expired(cutoffMs) {
			s.forget(at, i, &p)
		} else {
			g.note(i, &p)
		}
	}
	return nil
}

// mergeable reports whether the page at position rank of s.order should be merged into the previous one.
func (s *spillTable) mergeable(rank int) bool {
	if rank == 0 {
		return false
	}
	lower, upper := s.pages[s.order[rank-1]].count(), s.pages[s.order[rank]].count()
	return lower == 0 || upper == 0 || lower+upper <= spillMergeSlots
}

// merge moves the producers of the page at position rank into the previous one, and adds the emptied page to s.freePages.
func (s *spillTable) merge(f vfs.File, rank int) error {
	to, from := s.order[rank-1], s.order[rank]
	if s.pages[from].usedSlots != 0 {
		lower, err := s.read(f, to, &s.buf[0])
		if err != nil {
			return err
		}
		upper, err := s.read(f, from, &s.buf[1])
		if err != nil {
			return err
		}
		merged := s.pages[to]
		merged.oldestTimestamp = min(merged.oldestTimestamp, s.pages[from].oldestTimestamp)
		for _, slot := range s.pages[from].slots(upper) {
			i := merged.freeSlot()
			merged.usedSlots |= 1 << i
			lower = lower[:max(len(lower), (i+1)*spillSlotBytes)]
			copy(lower[i*spillSlotBytes:], slot)
		}
		if err := s.write(f, to, 0, lower); err != nil {
			return err
		}
		s.pages[to] = merged
	}
	s.order = slices.Delete(s.order, rank, rank+1)
	s.freePages = append(s.freePages, from)
	return nil
}

// shrink moves the last pages of the file into the unused ones (s.freePages), and truncates the file.
func (s *spillTable) shrink(f vfs.File) error {
	if len(s.freePages) == 0 {
		return nil
	}
	slices.Sort(s.freePages)
	for n := 0; n < spillStepPages && len(s.freePages) > 0; n++ {
		last := int32(len(s.pages) - 1)
		if s.freePages[len(s.freePages)-1] == last {
			s.freePages, s.pages = s.freePages[:len(s.freePages)-1], s.pages[:last]
			continue
		}
		hole := s.freePages[0]
		page, err := s.read(f, last, &s.buf[0])
		if err == nil {
			err = s.write(f, hole, 0, page)
		}
		if err != nil {
			return err
		}
		s.pages[hole] = s.pages[last]
		s.order[s.rank(s.pages[hole].lowestID)] = hole
		s.freePages, s.pages = s.freePages[1:], s.pages[:last]
	}
	if err := f.Truncate(s.size()); err != nil {
		return fmt.Errorf("shrink %s: %w", s.h.Path(), err)
	}
	return nil
}
