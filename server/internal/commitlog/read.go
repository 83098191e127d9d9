package commitlog

import (
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// AbortedTxn is an aborted transaction: its producer and its first offset are what a reader needs.
type AbortedTxn = segment.AbortedTxn

// Slice is the result of a read: whole batches that lie in one file.
type Slice struct {
	Range      wire.Range // the bytes of the batches, which must be released; nil if there are none
	NextOffset int64      // the offset after the last batch; without a batch, the requested offset

	// HitMaxBytes says that the slice ends although its segment has more batches below the read's limit, normally because of
	// maxBytes. MoreSegments says that a newer segment begins below that limit.
	HitMaxBytes, MoreSegments bool
}

// Release releases the range, if there is one.
func (s *Slice) Release() {
	if s.Range != nil {
		s.Range.Release()
		s.Range = nil
	}
}

// boundaryCache caches the file positions of recent batch boundaries: the ends of appends, flushes and reads. Consumers read from
// where their last read ended up to where the last flush ended, so they usually need no index search and no batch header. It is
// guarded by Log.viewMu.
type boundaryCache struct {
	ring [16]batchBoundary
	next uint8
}

// batchBoundary says that the batches from offset on begin at position in the file of seg.
type batchBoundary struct {
	offset   int64
	seg      *segment.Segment // nil for an unused entry
	position int64
}

func (m *boundaryCache) add(n batchBoundary) {
	for i := range m.ring {
		if m.ring[i].offset == n.offset && m.ring[i].seg == n.seg {
			return
		}
	}
	m.ring[m.next] = n
	m.next = (m.next + 1) % uint8(len(m.ring))
}

func (m *boundaryCache) find(offset int64) (batchBoundary, bool) {
	for i := range m.ring {
		if m.ring[i].offset == offset && m.ring[i].seg != nil {
			return m.ring[i], true
		}
	}
	return batchBoundary{}, false
}

func (m *boundaryCache) clear() { *m = boundaryCache{} }

// Read returns whole batches, beginning with the one that contains offset. It returns at most maxBytes, and only batches that end
// below limit, the first offset that the reader may not see. With minOne the first batch is returned even if it is larger than
// maxBytes. A slice never extends beyond its segment.
//
// Nothing is decoded. CRCs are checked when batches are written, and by the scrubber. Read checks them for a batch that was
// neither written nor verified within the last minute, or after VerifyReadsAt (read_verify.go).
//
// An offset below the log start offset or above the log end offset is OFFSET_OUT_OF_RANGE.
func (l *Log) Read(offset int64, maxBytes int, limit int64, minOne bool) (Slice, error) {
	s, _, err := l.ReadIsolated(offset, maxBytes, limit, minOne, kafka.ReadUncommitted)
	return s, err
}

// ReadIsolated reads batches as Read does. With ReadCommitted it also returns the aborted transactions among the batches, from the
// same state of the log.
func (l *Log) ReadIsolated(offset int64, maxBytes int, limit int64, minOne bool,
	isolation kafka.IsolationLevel) (s Slice, aborted []AbortedTxn, err error) {
	err = l.readConsistently(offset, func() (err error) {
		s.Release()
		aborted = nil
		s, err = l.read(offset, maxBytes, limit, minOne)
		if s.Range != nil && isolation == kafka.ReadCommitted {
			aborted, err = l.abortedTxns(offset, s.NextOffset)
		}
		return err
	})
	if err == nil || kafka.CodeOf(err) == kafka.OffsetOutOfRange || errors.As(err, new(damagedReadError)) {
		return s, aborted, err
	}
	s.Release()
	return Slice{}, nil, ioError(fmt.Errorf("read %s at offset %d: %w", l.tp, offset, err))
}

func (l *Log) read(offset int64, maxBytes int, limit int64, minOne bool) (Slice, error) {
	if offset == l.end.Load() && offset >= l.start.Load() && l.isColdAndUsable() { // a reader at the end does not load a cold log
		return Slice{NextOffset: offset}, nil
	}
	h, err := l.ensureLoaded()
	if err != nil {
		return Slice{}, err
	}
	if limit, err = l.readableLimit(offset, limit); err != nil { // after the load, which may have found missing segments
		return Slice{}, err
	}
	l.viewMu.Lock()
	start, end := l.start.Load(), l.end.Load()
	if offset < start || offset > end {
		l.viewMu.Unlock()
		return Slice{}, kafka.OffsetOutOfRange.Errorf("offset %d of %s is out of range: the log has %d to %d", offset, l.tp, start, end)
	}
	limit = min(limit, end)
	s := Slice{NextOffset: offset}
	if offset >= limit {
		l.viewMu.Unlock()
		return s, nil
	}
	segs, generation, truncations := h.segs, l.truncationGeneration, l.segmentTruncations.Load()
	from, known := h.boundaries.find(offset)
	upTo, limitKnown := h.boundaries.find(limit)
	l.viewMu.Unlock()

	// Find the segment and the position at which the slice begins.
	i := find(segs, offset)
	position := int64(-1)
	if known && from.seg == segs[i] {
		position = from.position
		if position >= from.seg.Size() && i+1 < len(segs) {
			position = -1
		}
	}
	for ; position < 0; i++ {
		if i == len(segs) {
			return s, nil // compaction has removed everything from offset to the log's end
		}
		b, ok, err := segs[i].Find(offset, segs[i].Size())
		if err != nil {
			return s, err
		}
		if ok {
			position = b.Position
			break
		}
	}
	seg := segs[i]
	s.MoreSegments = i+1 < len(segs) && segs[i+1].Base < limit

	// Find the position at which the slice ends.
	size := seg.Size()
	stop, next := int64(-1), limit
	switch d := l.badBaseOffsetIn(seg, position, size); {
	case d != nil && d.Position == position:
		return s, d.readError(offset)
	case d != nil:
		size = d.Position
	case i+1 < len(segs) && segs[i+1].Base <= limit:
		stop, next = size, segs[i+1].Base
	case limitKnown && upTo.seg == seg:
		stop = upTo.position
	}
	unread := stop >= 0 && stop-position <= int64(maxBytes) // the end is known without reading a header
	if !unread {
		stopAt := int64(math.MaxInt64)
		if int64(maxBytes) < stopAt-position {
			stopAt = position + int64(maxBytes)
		}
		var first segment.Batch
		if stop, next, first, err = seg.FindReadEnd(position, stopAt, size, limit); err != nil {
			return s, err
		}
		if next < 0 { // the first batch is larger than maxBytes, or reaches limit
			shown := first.Length > 0 && first.LastOffset() < limit
			if !minOne || !shown {
				s.HitMaxBytes = shown
				return s, nil
			}
			stop, next = first.End(), first.LastOffset()+1
		}
		s.HitMaxBytes = next < limit && stop < size
	}
	if stop <= position {
		return s, nil
	}
	f, err := seg.Log.View()
	if err != nil {
		return s, err
	}
	unverified := seg.HasUnverifiedBytes(position, stop, l.uptime()) || l.verifyAt.Load() == offset+1
	if !unverified && unread && i+1 < len(segs) {
		if unverified, err = hasBadHeader(f, position, stop); err != nil {
			f.Release()
			return s, err
		}
	}
	if unverified {
		good, goodNext, err := l.verifyBatches(h, seg, f, position, stop, offset, truncations, segs)
		if err != nil {
			f.Release()
			return Slice{NextOffset: offset}, err
		}
		if good < stop {
			stop, next, s.HitMaxBytes = good, goodNext, true
		}
	}
	l.viewMu.Lock()
	if l.truncationGeneration == generation && l.hot == h {
		h.boundaries.add(batchBoundary{offset: next, seg: seg, position: stop})
	}
	l.viewMu.Unlock()
	s.Range = &fileRange{log: l, seg: seg, truncations: truncations, file: f, position: position, length: int(stop - position)}
	s.NextOffset = next
	return s, nil
}

// hasBadHeader reports whether the first batch between two positions has a malformed header. A consumer that received such a batch
// could not name its offset. Only reads of closed segments check this, so that reading the end of a log needs no system call besides
// sending it.
func hasBadHeader(f segment.View, position, stop int64) (bool, error) {
	sc := segment.NewScanner(f, position, stop, segment.HeaderWindow)
	defer sc.Close()
	_, err := sc.Next()
	if segment.IsBadBatch(err) {
		return true, nil
	}
	return false, err
}

// errTruncated says that the log was truncated during a read.
var errTruncated = errors.New("the log was truncated while it was read")

// fileRange is a range of a segment's file, which may include appends that are still buffered in memory. It keeps the file open, so a
// segment that is renamed or unlinked meanwhile stays readable until Release.
//
// Appends never change the bytes of a range. A truncation does, because later appends reuse the positions. So ReadAt and Intact fail
// once a truncation has begun.
//
// Bytes that were handed to the kernel before the truncation are correct, with one exception. The kernel sends the pages of the page
// cache without copying them. Pages wholly after the truncation point leave the cache unchanged. The page that contains that point is
// zeroed from there on and then appended to, perhaps before it was sent. So a reader may get a batch that fails its CRC, or the
// records that the log has at those offsets now. Only an unclean election truncates a log below its high watermark, so this happens
// to consumers only when records that they have seen are lost anyway. A follower checks the CRCs. Apache Kafka sends its files in the
// same way.
type fileRange struct {
	log         *Log
	seg         *segment.Segment
	truncations uint32 // Log.segmentTruncations when the range was found
	responsePin bool   // the open file counts as pinned by a response (Slice.PinForResponse)
	file        segment.View
	position    int64
	length      int
}

func (r *fileRange) Len() int { return r.length }

func (r *fileRange) ReadAt(p []byte, off int64) (int, error) {
	if off < 0 || off > int64(r.length) {
		return 0, fmt.Errorf("read at %d of a range of %d bytes: %w", off, r.length, io.ErrUnexpectedEOF)
	}
	left := int64(r.length) - off
	n, err := r.file.ReadAt(p[:min(int64(len(p)), left)], r.position+off)
	if truncated := r.Intact(); truncated != nil {
		return 0, truncated
	}
	if err == nil && n < len(p) {
		err = io.EOF
	}
	return n, err
}

func (r *fileRange) File() (fd uintptr, pos int64, ok bool) {
	fd, ok = r.file.Fd(r.position + int64(r.length))
	return fd, r.position, ok
}

func (r *fileRange) Intact() error {
	if r.log.segmentTruncations.Load() != r.truncations {
		return fmt.Errorf("%s from position %d on: %w", r.file.Path(), r.position, errTruncated)
	}
	return nil
}

func (r *fileRange) Release() {
	if r.responsePin {
		r.seg.Log.EndResponsePin()
	}
	r.file.Release()
}

// AbortedTxns returns the aborted transactions that overlap the offsets [from, to) now. The log may have changed since an earlier
// Read, so use ReadIsolated to get batches together with their aborted transactions.
func (l *Log) AbortedTxns(from, to int64) (all []AbortedTxn, err error) {
	err = l.readConsistently(from, func() (err error) {
		all, err = l.abortedTxns(from, to)
		return err
	})
	return all, err
}

func (l *Log) abortedTxns(from, to int64) ([]AbortedTxn, error) {
	segs, err := l.segmentsFrom(from)
	if err != nil {
		return nil, err
	}
	var all []AbortedTxn
	for _, seg := range segs {
		var done bool
		all, done, err = seg.Txns.Collect(all, from, to)
		if errors.Is(err, segment.ErrIndexCorrupt) {
			err = l.withRepairLock(func(h *hotState) (err error) {
				seg := h.segs[find(h.segs, seg.Base)] // if the segment was replaced, the caller reads again
				if err = l.rebuildCorruptTxnIndex(h, seg); err == nil {
					all, done, err = seg.Txns.Collect(all, from, to)
				}
				return err
			})
		}
		if err != nil {
			return nil, ioError(fmt.Errorf("aborted transactions of %s: %w", l.tp, err))
		}
		if done {
			break
		}
	}
	return all, nil
}
