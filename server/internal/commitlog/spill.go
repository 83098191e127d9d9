package commitlog

import (
	"encoding/binary"
	"fmt"
	"iter"
	"math"
	"math/bits"
	"slices"
	"sort"

	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A log keeps only its most recently used producers in memory. The others are spilled to a file, spillFile, so that memory stays
// bounded with millions of producer ids. The file is never fsynced: every startup rebuilds it from the producer snapshot and the log.
//
// The file is a sequence of pages of 64 slots, one for each producer. Each page covers a range of producer ids. Memory has the ranges
// and knows which slots are in use, so a lookup reads one page, an insertion writes one slot, and a full page is split without
// touching the others. No operation copies the table, and the order of insertions does not matter. A slot:
//
//	0   2       4             8             16          24          32                                152
//	+---+-------+-------------+-------------+-----------+-----------+---------------------------------+
//	| n | epoch | coordinator | producer id | timestamp | txn first | 5 batches of 24: last sequence, |
//	|   |       | epoch       |             |           |           | delta, last offset, timestamp   |
//	+---+-------+-------------+-------------+-----------+-----------+---------------------------------+
const (
	spillFile      = "producers.spill"
	spillSlotBytes = 152
	spillPageSlots = 64
	spillPageBytes = spillPageSlots * spillSlotBytes

	// spillStepPages is how many pages a scan of the table reads before it lets appends run.
	spillStepPages = 64
)

// spillTable is the table of producers in the spill file. Its in-memory state changes only after a write has succeeded, and no write
// changes a slot that is in use. So a full disk loses no producer.
type spillTable struct {
	h            *segment.Handle
	pages        []spillPage     // in the order of the file
	order        []int32         // indexes into pages, sorted by lowestID; the first page begins at math.MinInt64
	freePages    []int32         // indexes of unused pages; they outlast a step of expiry only if the disk is full
	numProducers int             // the number of producers
	walks        []*producerWalk // the running iterations, which are told of every insertion and removal
	buf          [2][spillPageBytes]byte
}

// spillPage describes one page of the file. It has the producers whose ids lie from lowestID up to the lowestID of the next page.
type spillPage struct {
	lowestID        int64
	oldestTimestamp int64  // a lower bound for the timestamps of the page's producers that can expire
	usedSlots       uint64 // a bit for each slot
}

func (g *spillPage) count() int { return bits.OnesCount64(g.usedSlots) }

// freeSlot returns the index of the first free slot, or spillPageSlots if the page is full.
func (g *spillPage) freeSlot() int { return bits.TrailingZeros64(^g.usedSlots) }

// note records that a slot now has producer p.
func (g *spillPage) note(slot int, p *producer) {
	g.usedSlots |= 1 << slot
	if p.txnFirst < 0 {
		g.oldestTimestamp = min(g.oldestTimestamp, p.timestamp)
	}
}

// slots yields the index and the bytes of each used slot, given the bytes of the page.
func (g *spillPage) slots(page []byte) iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		for rest := g.usedSlots; rest != 0; rest &= rest - 1 {
			i := bits.TrailingZeros64(rest)
			if !yield(i, page[i*spillSlotBytes:][:spillSlotBytes]) {
				return
			}
		}
	}
}

func newSpill(handles *segment.Handles, path string) *spillTable {
	return &spillTable{h: handles.NewHandle(path)}
}

func putSlot(b []byte, p *producer) {
	be := binary.BigEndian
	be.PutUint16(b, uint16(p.numBatches))
	be.PutUint16(b[2:], uint16(p.epoch))
	be.PutUint32(b[4:], uint32(p.coordinatorEpoch))
	be.PutUint64(b[8:], uint64(p.id))
	be.PutUint64(b[16:], uint64(p.timestamp))
	be.PutUint64(b[24:], uint64(p.txnFirst))
	for i, m := range p.batches {
		at := b[32+24*i:]
		be.PutUint32(at, uint32(m.lastSequence))
		be.PutUint32(at[4:], uint32(m.offsetDelta))
		be.PutUint64(at[8:], uint64(m.lastOffset))
		be.PutUint64(at[16:], uint64(m.timestamp))
	}
}

func slotID(b []byte) int64 { return int64(binary.BigEndian.Uint64(b[8:])) }

func getSlot(b []byte) producer {
	be := binary.BigEndian
	p := producer{
		numBatches: int8(be.Uint16(b)), epoch: int16(be.Uint16(b[2:])), coordinatorEpoch: int32(be.Uint32(b[4:])), id: slotID(b),
		timestamp: int64(be.Uint64(b[16:])), txnFirst: int64(be.Uint64(b[24:])),
	}
	for i := range p.batches {
		at := b[32+24*i:]
		p.batches[i] = batchMetadata{int32(be.Uint32(at)), int32(be.Uint32(at[4:])), int64(be.Uint64(at[8:])), int64(be.Uint64(at[16:]))}
	}
	return p
}

// rank returns the position in s.order of the page that covers a producer id. The table must have at least one page.
func (s *spillTable) rank(id int64) int {
	return sort.Search(len(s.order), func(i int) bool { return s.pages[s.order[i]].lowestID > id }) - 1
}

// read reads a page up to its last slot in use.
func (s *spillTable) read(f vfs.File, at int32, into *[spillPageBytes]byte) ([]byte, error) {
	page := into[:bits.Len64(s.pages[at].usedSlots)*spillSlotBytes]
	if len(page) == 0 {
		return page, nil
	}
	if _, err := f.ReadAt(page, int64(at)*spillPageBytes); err != nil {
		return nil, fmt.Errorf("read %s: %w", s.h.Path(), err)
	}
	return page, nil
}

func (s *spillTable) write(f vfs.File, at int32, slot int, b []byte) error {
	if _, err := f.WriteAt(b, int64(at)*spillPageBytes+int64(slot)*spillSlotBytes); err != nil {
		return fmt.Errorf("write %s: %w", s.h.Path(), err)
	}
	return nil
}

// take removes a producer from the table and returns it. It returns nil if the producer is not there.
func (s *spillTable) take(id int64) (*producer, error) {
	if s.numProducers == 0 {
		return nil, nil
	}
	f, err := s.h.Acquire()
	if err != nil {
		return nil, err
	}
	defer s.h.Release()
	at := s.order[s.rank(id)]
	page, err := s.read(f, at, &s.buf[0])
	if err != nil {
		return nil, err
	}
	for i, slot := range s.pages[at].slots(page) {
		if slotID(slot) == id {
			p := getSlot(slot)
			s.forget(at, i, &p)
			return &p, nil
		}
	}
	return nil, nil
}

// forget frees the slot of a producer.
func (s *spillTable) forget(at int32, slot int, p *producer) {
	for _, w := range s.walks {
		w.onRemove(p)
	}
	s.pages[at].usedSlots &^= 1 << slot
	s.numProducers--
}

// put stores a producer, which must not be in the table yet.
func (s *spillTable) put(p *producer) error {
	f, err := s.h.AcquireOrCreate()
	if err != nil {
		return err
	}
	defer s.h.Release()
	if len(s.pages) == 0 {
		s.insertPage(0, spillPage{lowestID: math.MinInt64, oldestTimestamp: math.MaxInt64})
	}
	rank := s.rank(p.id)
	if s.pages[s.order[rank]].count() == spillPageSlots {
		if err := s.split(f, rank, p.id); err != nil {
			return err
		}
		rank = s.rank(p.id)
	}
	at := s.order[rank]
	slot, b := s.pages[at].freeSlot(), s.buf[0][:spillSlotBytes]
	putSlot(b, p)
	if err := s.write(f, at, slot, b); err != nil {
		return err
	}
	s.pages[at].note(slot, p)
	s.numProducers++
	for _, w := range s.walks {
		w.onInsert(p.id)
	}
	return nil
}

// insertPage adds a page at the end of the file.
func (s *spillTable) insertPage(rank int, g spillPage) {
	s.order = slices.Insert(s.order, rank, int32(len(s.pages)))
	s.pages = append(s.pages, g)
}

// split makes space for an id in a full page by moving the upper half of its producers to a new page. Ids mostly ascend, so an id
// above all others of the page instead begins an empty page, and leaves the old one full.
func (s *spillTable) split(f vfs.File, rank int, id int64) error {
	at := s.order[rank]
	page, err := s.read(f, at, &s.buf[0])
	if err != nil {
		return err
	}
	var ids [spillPageSlots]int64
	for i, slot := range s.pages[at].slots(page) {
		ids[i] = slotID(slot)
	}
	slices.Sort(ids[:])
	upper := spillPage{lowestID: ids[spillPageSlots/2], oldestTimestamp: s.pages[at].oldestTimestamp}
	if highest := ids[spillPageSlots-1]; id > highest {
		s.insertPage(rank+1, spillPage{lowestID: highest + 1, oldestTimestamp: math.MaxInt64})
		return nil
	}
	if upper.lowestID == ids[0] {
		return fmt.Errorf("%w: it has producer %d more than once", ErrSnapshotCorrupt, upper.lowestID)
	}
	moved, left := s.buf[1][:0], s.pages[at].usedSlots
	for i, slot := range s.pages[at].slots(page) {
		if slotID(slot) >= upper.lowestID {
			moved = append(moved, slot...)
			upper.usedSlots = upper.usedSlots<<1 | 1
			left &^= 1 << i
		}
	}
	if err := s.write(f, int32(len(s.pages)), 0, moved); err != nil {
		return err
	}
	s.pages[at].usedSlots = left
	s.insertPage(rank+1, upper)
	return nil
}

// size returns the length of the file if its last page is written in full.
func (s *spillTable) size() int64 { return int64(len(s.pages)) * spillPageBytes }

// close removes the file. A producerWalk that is in progress cannot continue afterwards.
func (s *spillTable) close() {
	s.h.Remove()
}
