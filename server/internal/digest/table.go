package digest

import (
	"context"
	"maps"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
)

// KeyBytes is about the memory that a key of a table takes, with the slack of a growing map.
const KeyBytes = 64

// last is the newest record of a key so far.
type last struct {
	offset int64
	hash   uint64 // 0 for a tombstone
}

// keys are the newest records by the positions of their keys.
type keys map[int64]last

// table has the latest value of each key, as a read_committed consumer would have it so far. It covers the keys whose hashes (positions)
// lie in a range, which shrinks when they do not fit in memory.
type table struct {
	positions verifyproto.Range
	limit     int
	committed keys
	// open has the records of each producer's transaction until its marker comes. opened counts them.
	open   map[int64]keys
	opened int
}

func (s Source) table(ctx context.Context, sum *sums) error {
	all := sum.request.Positions
	for low, width := all.Low, all.High-all.Low; low < all.High; low += width {
		width = min(width, all.High-low)
		t := &table{positions: verifyproto.Range{Low: low, High: low + width}, limit: s.MaxKeys, committed: keys{}, open: map[int64]keys{}}
		if err := s.fill(ctx, t, sum.request); err != nil {
			return err
		}
		for position, r := range t.committed {
			if r.hash != 0 {
				sum.add(verifyproto.Item{Position: position, Offset: r.offset, Hash: r.hash})
			}
		}
		width = t.positions.High - low
	}
	return nil
}

// fill reads the log once.
func (s Source) fill(ctx context.Context, t *table, request *verifyproto.DigestRequest) error {
	aborted := newAborts(s.Log, request.Offsets)
	var unpack unpacker
	err := s.walk(ctx, request.Offsets, func(h *record.Header, batch []byte) error {
		if h.Control() {
			t.end(h.ProducerID)
			return nil
		}
		if aborted.has(h) {
			return nil
		}
		return unpack.each(batch, request.Offsets, func(r *record.Record) {
			position := positionOf(request.Seed, r.Key)
			if r.Key == nil || !t.positions.Has(position) {
				return
			}
			newest := last{offset: r.Offset}
			if r.Value != nil {
				newest.hash = hashRecord(request.Seed, r) | 1
			}
			t.put(h, position, newest)
		})
	})
	if err != nil {
		return err
	}
	return aborted.err
}

func (t *table) put(h *record.Header, position int64, r last) {
	if !h.Transactional() {
		t.committed[position] = r
	} else {
		own := t.open[h.ProducerID]
		if own == nil {
			own = keys{}
			t.open[h.ProducerID] = own
		}
		t.opened -= len(own)
		own[position] = r
		t.opened += len(own)
	}
	for len(t.committed)+t.opened > t.limit && t.positions.High-t.positions.Low > 1 {
		t.halve()
	}
}

// end commits what a producer has open. Aborted batches never got there.
func (t *table) end(producer int64) {
	for position, r := range t.open[producer] {
		if before, known := t.committed[position]; !known || before.offset < r.offset {
			t.committed[position] = r
		}
	}
	t.opened -= len(t.open[producer])
	delete(t.open, producer)
}

// halve leaves the upper half of the positions to a later read.
func (t *table) halve() {
	t.positions.High -= (t.positions.High - t.positions.Low) / 2
	outside := func(position int64, _ last) bool { return position >= t.positions.High }
	maps.DeleteFunc(t.committed, outside)
	t.opened = 0
	for _, own := range t.open {
		maps.DeleteFunc(own, outside)
		t.opened += len(own)
	}
}
