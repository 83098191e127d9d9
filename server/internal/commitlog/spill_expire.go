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
func (s *spillTable) expire(from, limit int64) (next int64, done bool, err error) {
	if len(s.pages) == 0 {
		return 0, true, nil
	}
	rank := s.rank(from)
	for rank < len(s.order) && s.pages[s.order[rank]].oldest > limit && !s.mergeable(rank) {
		rank++
	}
	if rank == len(s.order) && len(s.holes) == 0 {
		return 0, true, nil
	}
	f, err := s.h.Acquire()
	if err != nil {
		return 0, false, err
	}
	defer s.h.Release()
	for n := 0; n < spillStepPages && rank < len(s.order); n++ {
		if err := s.expirePage(f, s.order[rank], limit); err != nil {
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
	if s.used == 0 {
		s.pages, s.order, s.holes = nil, nil, nil
		return 0, true, s.h.Remove()
	}
	if err := s.shrink(f); err != nil && !IsFull(err) {
		return 0, false, err
	}
	if rank == len(s.order) {
		return 0, true, nil
	}
	return s.pages[s.order[rank]].low, false, nil
}

func (s *spillTable) expirePage(f vfs.File, at int32, limit int64) error {
	g := &s.pages[at]
	if g.oldest > limit {
		return nil
	}
	page, err := s.read(f, at, &s.buf[0])
	if err != nil {
		return err
	}
	g.oldest = math.MaxInt64
	for i, slot := range g.slots(page) {
		p := getSlot(slot)
		if p.expired(limit) {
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
	if s.pages[from].used != 0 {
		lower, err := s.read(f, to, &s.buf[0])
		if err != nil {
			return err
		}
		upper, err := s.read(f, from, &s.buf[1])
		if err != nil {
			return err
		}
		merged := s.pages[to]
		merged.oldest = min(merged.oldest, s.pages[from].oldest)
		for _, slot := range s.pages[from].slots(upper) {
			i := merged.freeSlot()
			merged.used |= 1 << i
			lower = lower[:max(len(lower), (i+1)*spillSlotBytes)]
			copy(lower[i*spillSlotBytes:], slot)
		}
		if err := s.write(f, to, 0, lower); err != nil {
			return err
		}
		s.pages[to] = merged
	}
	s.order = slices.Delete(s.order, rank, rank+1)
	s.holes = append(s.holes, from)
	return nil
}

// shrink moves the last pages of the file into the unused ones (s.freePages), and truncates the file.
func (s *spillTable) shrink(f vfs.File) error {
	if len(s.holes) == 0 {
		return nil
	}
	slices.Sort(s.holes)
	for n := 0; n < spillStepPages && len(s.holes) > 0; n++ {
		last := int32(len(s.pages) - 1)
		if s.holes[len(s.holes)-1] == last {
			s.holes, s.pages = s.holes[:len(s.holes)-1], s.pages[:last]
			continue
		}
		hole := s.holes[0]
		page, err := s.read(f, last, &s.buf[0])
		if err == nil {
			err = s.write(f, hole, 0, page)
		}
		if err != nil {
			return err
		}
		s.pages[hole] = s.pages[last]
		s.order[s.rank(s.pages[hole].low)] = hole
		s.holes, s.pages = s.holes[1:], s.pages[:last]
	}
	if err := f.Truncate(s.size()); err != nil {
		return fmt.Errorf("shrink %s: %w", s.h.Path(), err)
	}
	return nil
}
