package tier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/codecs"
)

// Slice is what a read found: whole batches of one segment.
type Slice struct {
	Range      wire.Range   // nil when there are none; else it must be released
	NextOffset int64        // the offset behind the last batch; the offset asked for when maxBytes allow none
	Aborted    []AbortedTxn // those with records from the offset asked for to NextOffset
}

// stream tracks a sequential reader, for read-ahead: its next read begins where the last one ended.
type stream struct {
	next  int64     // the offset where it ended; 0 and no reach: not in use
	reach int       // how many chunks are fetched ahead of it
	last  time.Time // of its last read
}

// Read returns whole batches from the one that has offset on: at most maxBytes, but with first at least one. It does not wait. With
// ErrComing the bytes are on their way, and ready, which may be nil, is called once, from any goroutine and perhaps before Read returns,
// when it is worth asking again. An offset below Start is OFFSET_OUT_OF_RANGE, and one in a hole CORRUPT_MESSAGE.
//
// Slices take space in the cache: a caller that waits for one holds no other.
func (p *Partition) Read(offset int64, maxBytes int, first bool, ready func()) (Slice, error) {
	v := p.view.Load()
	if v != nil && v.start >= 0 && offset >= max(v.start, v.end) {
		return Slice{NextOffset: offset}, p.errBehindEnd(offset)
	}
	if !v.covers(offset) {
		return Slice{}, kafka.OffsetOutOfRange.Errorf("offset %d of %s is not in object storage, which begins at %d",
			offset, p.tp, p.Start())
	}
	known := p.reader(offset)
	requested := offset
	for i := find(v.row, offset); i < len(v.row) && v.row[i].from <= offset; i++ {
		s, at, err := p.readPiece(v.row[i], offset, maxBytes, first, ready)
		if !p.defects.hasBadIndex(v.row[i].segment) { // that one is created again
			p.noteDamage(offset, s.NextOffset, err)
		}
		if errors.Is(err, ErrComing) && known != nil {
			p.fetchAhead(v.row[i:], at, p.reachOf(known))
		}
		if err != nil {
			if !errors.Is(err, ErrComing) {
				err = p.fail("read tiered records of", p.defects.ofRead(err))
			}
			return Slice{NextOffset: requested}, err
		}
		if s.Range != nil {
			p.fetchAhead(v.row[i:], at, p.advanced(known, s.NextOffset))
			return s, nil
		}
		if s.NextOffset < v.row[i].to {
			return Slice{NextOffset: requested}, nil
		}
		offset = s.NextOffset // there are no batches up to there
	}
	if offset < v.end {
		return Slice{NextOffset: requested}, p.errHole(v, offset)
	}
	return Slice{NextOffset: v.end}, nil
}

// readPiece is Read within a piece. at is the number of the next chunk that the reader will need. NextOffset is the piece's end when it
// has no more batches.
func (p *Partition) readPiece(in piece, offset int64, maxBytes int, first bool, ready func()) (s Slice, at int, err error) {
	held, err := p.t.indexes.get(fetchRequest{itemKey: itemKey{in.segment, indexChunk}, size: in.indexSize}, ready)
	if err != nil {
		return s, 0, p.defects.ofIndex(in.segment, err)
	}
	defer held.release()
	x := held.value.(*index)
	r := &chunks{cache: p.t.chunks}
	next := offset
	for at = x.find(offset); at < len(x.chunks) && x.chunks[at].offset < in.to; at++ {
		wake := ready
		if r.length > 0 {
			wake = nil
		}
		it, err := p.t.chunks.get(x.want(in.segment, at), wake)
		if err != nil {
			if r.length > 0 {
				break
			}
			return s, at, err
		}
		part, stop := it.value.(*chunk), 0
		n := sort.Search(len(part.bounds), func(i int) bool { return part.bounds[i].next > next })
		begin := part.start(n)
		for stop = n; stop < len(part.bounds); stop++ {
			if b := part.bounds[stop]; b.next > in.to || r.length+b.at-begin > maxBytes && !(first && r.length == 0 && stop == n) {
				break
			}
		}
		whole := stop == len(part.bounds)
		it.finished.Store(whole)
		if stop > n {
			next = part.bounds[stop-1].next
			r.add(span{want: x.want(in.segment, at), begin: begin, end: part.bounds[stop-1], pinned: it})
		} else {
			it.release()
		}
		if whole && part.damage == nil {
			continue
		}
		if r.length == 0 && whole {
			return s, at, part.damage
		}
		if !whole && part.bounds[stop].next > in.to {
			at = len(x.chunks)
		}
		break
	}
	if at == len(x.chunks) || x.chunks[at].offset >= in.to { // the next piece continues from here
		next = in.to
	}
	s.NextOffset = next
	if r.length > 0 {
		r.expiry = time.AfterFunc(abandonedAfter, r.unpin)
		s.Range = r
		for _, t := range x.aborted {
			if t.LastOffset >= offset && t.FirstOffset < next {
				s.Aborted = append(s.Aborted, t)
			}
		}
	}
	return s, at, nil
}

// find returns the chunk that has an offset.
func (x *index) find(offset int64) int {
	return max(0, sort.Search(len(x.chunks), func(i int) bool { return x.chunks[i].offset > offset })-1)
}

func (x *index) want(s *segment, n int) fetchRequest {
	return fetchRequest{itemKey: itemKey{s, n}, index: x, size: x.stop(n) - x.chunks[n].position}
}

// reader returns the stream that ended at an offset, or nil.
func (p *Partition) reader(offset int64) *stream {
	p.reading.Lock()
	defer p.reading.Unlock()
	for i := range p.streams {
		if s := &p.streams[i]; s.reach > 0 && s.next == offset {
			return s
		}
	}
	return nil
}

func (p *Partition) reachOf(s *stream) int {
	p.reading.Lock()
	defer p.reading.Unlock()
	return s.reach
}

// advanced notes where a reader ended, and returns how many chunks to fetch ahead of it: twice as many each time. A reader
// that pauses for long gets none: the cache would take them for abandoned, and fetch them twice.
func (p *Partition) advanced(s *stream, next int64) int {
	p.reading.Lock()
	defer p.reading.Unlock()
	now := time.Now()
	if s == nil {
		s = &p.streams[p.oldest]
		p.oldest = (p.oldest + 1) % len(p.streams)
		*s = stream{next, 1, now}
		return 1
	}
	if now.Sub(s.last) >= abandonedAfter {
		*s = stream{next, 1, now}
		return 0
	}
	*s = stream{next, min(2*s.reach, p.t.chunks.maxReach), now}
	return s.reach
}

// fetchAhead has chunks fetched that a reader will need next: of the first piece from one on, then of those behind it.
func (p *Partition) fetchAhead(row []piece, at, count int) {
	c := p.t.chunks
	for _, in := range row {
		held, here := p.t.indexes.ahead(fetchRequest{itemKey: itemKey{in.segment, indexChunk}, size: in.indexSize})
		if !here || count == 0 {
			return
		}
		x := held.value.(*index)
		if at < 0 {
			at = x.find(in.from)
		}
		for ; at < len(x.chunks) && x.chunks[at].offset < in.to; at++ {
			if count == 0 {
				return
			}
			c.ahead(x.want(in.segment, at))
			count--
		}
		at = -1
	}
}

// TimestampOffset is the answer to a search by time.
type TimestampOffset struct {
	Offset    int64
	Timestamp int64 // ms
	Epoch     int32 // the leader epoch of the record's batch
}

// OffsetForTimestamp finds the first record whose timestamp is ms or later, and reports whether there is one.
func (p *Partition) OffsetForTimestamp(ctx context.Context, ms int64) (at TimestampOffset, found bool, err error) {
	v := p.view.Load()
	if v == nil {
		return at, false, p.fail("search by time in", errNotLoaded)
	}
	// A hole may have the record, unless an older one follows it.
	next := v.start
	for _, in := range v.row {
		behindHole := in.from > next
		if in.newest >= ms {
			at, found, err = p.search(ctx, in, ms)
		}
		switch {
		case err != nil:
			return at, false, p.fail("search by time in", p.defects.ofRead(err))
		case found && behindHole && at.Offset == in.from:
			return TimestampOffset{}, false, p.errHole(v, next)
		case found:
			return at, true, nil
		}
		next = in.to
	}
	if v.covers(next) {
		return at, false, fmt.Errorf("%w: %w", ErrLastHole, p.errHole(v, next))
	}
	return at, false, nil
}

func (p *Partition) search(ctx context.Context, in piece, ms int64) (at TimestampOffset, found bool, err error) {
	held, err := p.t.indexes.await(ctx, fetchRequest{itemKey: itemKey{in.segment, indexChunk}, size: in.indexSize})
	if err != nil {
		return at, false, err
	}
	defer held.release()
	x := held.value.(*index)
	for n := x.find(in.from); n < len(x.chunks) && x.chunks[n].offset < in.to; n++ {
		if x.chunks[n].newest < ms {
			continue
		}
		it, err := p.t.chunks.await(ctx, x.want(in.segment, n))
		if err != nil {
			return at, false, err
		}
		at, found, err = it.value.(*chunk).search(in.from, in.to, ms)
		it.release()
		if found || err != nil {
			return at, found, err
		}
	}
	return at, false, nil
}

// search finds the first record from one offset to another whose timestamp is ms or later.
func (c *chunk) search(from, to, ms int64) (at TimestampOffset, found bool, err error) {
	lease := codecs.AcquireAny()
	defer lease.Release()
	for i, b := range c.bounds {
		if b.next <= from {
			continue
		}
		// The offsets of what is compressed in an old format are set in place while it is read.
		bytes := c.bytes[c.start(i):b.at]
		h, err := record.ParseHeader(bytes)
		records := record.Batch(bytes).Timestamps
		if errors.Is(err, record.ErrMagic) {
			h, err = record.ParseMessageHeader(bytes)
			records = record.Message(slices.Clone(bytes)).Records
		}
		if err != nil {
			return at, false, err
		}
		if h.MaxTimestamp < ms {
			continue
		}
		for r, err := range records(lease.Decompressor) {
			if err != nil {
				return at, false, fmt.Errorf("%w: %w", ErrDamaged, err)
			}
			if r.Offset >= to {
				return at, false, nil
			}
			if r.Offset >= from && r.Timestamp >= ms {
				return TimestampOffset{r.Offset, r.Timestamp, h.LeaderEpoch}, true, nil
			}
		}
	}
	return at, false, c.damage
}
