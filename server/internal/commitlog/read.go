package commitlog

import (
	"cmp"
	"errors"
	"fmt"
	"io"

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
		if err == nil && s.Range == nil && !s.HitMaxBytes && l.Damaged() { // only a gap may lie between the offset and the damage
			err = l.damageBelow(offset, limit)
		}
		if s.Range != nil && isolation == kafka.ReadCommitted {
			// Batches that no read has verified were appended since the log was loaded, and so were their index entries.
			aborted, err = l.abortedTxns(offset, s.NextOffset, s.Range.(*fileRange).seg.Txns.SawTransactional())
		}
		return err
	})
	if d, ok := errors.AsType[*unknownRangeError](err); ok {
		s.Release()
		return Slice{NextOffset: offset}, nil, d.readError(offset)
	}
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
	position, first := int64(-1), offset // first is the offset at which the batch at position is expected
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
		b, ok, err := segs[i].Find(offset)
		if err != nil {
			return s, err
		}
		if ok {
			position, first = b.Position, b.BaseOffset
			break
		}
	}
	seg := segs[i]
	s.MoreSegments = i+1 < len(segs) && segs[i+1].Base < limit

	// Find the position at which the slice ends.
	r := segmentRead{seg: seg, offset: offset, first: first, limit: limit, position: position, size: seg.Size(), maxBytes: int64(maxBytes), minOne: minOne, stop: -1}
	switch {
	case i+1 < len(segs) && segs[i+1].Base <= limit:
		r.stop, r.next = r.size, segs[i+1].Base
	case limitKnown && upTo.seg == seg:
		r.stop, r.next = upTo.position, limit
	}
	if position >= r.size || 0 <= r.stop && r.stop <= position {
		return s, nil
	}
	f, err := seg.Log.View()
	if err != nil {
		return s, err
	}
	found, trusted := readEnd{}, false
	if l.verifyAt.Load() != offset+1 && !l.Damaged() {
		found, trusted, err = r.trustedEnd(i+1 < len(segs), l.uptime())
	}
	if err == nil && !trusted {
		found, err = r.verifiedEnd(f, l.newReadVerifier(h, segs), l.uptime())
	}
	position, s.HitMaxBytes = r.position, found.hitMaxBytes
	stop, next := found.position, found.next
	if err != nil || stop <= position {
		f.Release()
		return s, err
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
// Read, so use ReadIsolated to get batches together with their aborted transactions. Only that also checks an index
// without a checksum: AbortedTxns is for callers that compare the entries with the batches or with other replicas.
func (l *Log) AbortedTxns(from, to int64) (all []AbortedTxn, err error) {
	err = l.readConsistently(from, func() (err error) {
		all, err = l.abortedTxns(from, to, false)
		return err
	})
	return all, err
}

// abortedTxns collects the entries of the transaction indexes. With check, it first verifies those that have no checksum.
func (l *Log) abortedTxns(from, to int64, check bool) ([]AbortedTxn, error) {
	h, err := l.ensureLoaded()
	if err != nil {
		return nil, err
	}
	l.viewMu.Lock()
	segs, unknown := h.segs[find(h.segs, from):], h.unknownProducers.from(l.start.Load())
	l.viewMu.Unlock()
	if unknown != nil && to > unknown.stableBelow {
		return nil, unknown.err()
	}
	var all []AbortedTxn
	for i, seg := range segs {
		if lost := l.missingIn(to, seg.Base); check && i > 0 && lost != nil { // the markers in it are lost with their index
			if open, err := h.txnRebuilder.openAtEnd(l, h, segs[i-1]); err != nil || open.begunBelow(to) {
				return nil, ioError(cmp.Or(err, lost))
			}
			break
		}
		if check && seg.Txns.Unchecked() {
			needed, err := h.txnRebuilder.check(l, h, seg, to)
			if err != nil {
				return nil, ioError(fmt.Errorf("aborted transactions of %s: %w", l.tp, err))
			}
			if !needed {
				break
			}
		}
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
