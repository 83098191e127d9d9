package segment

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"syscall"

	"github.com/millrace-io/millrace/internal/kafka/record"
)

// A header may influence a result only if its batch passes the CRC, and its offsets lie between those of its neighbours. The second
// condition protects the base offset, which the CRC does not cover. Batches is the one place that applies this rule.
//
// A batch that begins where its predecessor ends needs no further evidence. One that follows a gap may have a base offset that
// corruption has raised, so it must also end before its successor begins. If those two overlap, either may be wrong, and both are
// unknown unless the batch after them decides it. A base offset that has moved within a real gap cannot be detected.

// UnknownEnd is the end offset of a segment while it is not known.
const UnknownEnd = math.MaxInt64

// UnknownRange is the error for the bytes between two good batches of a segment. Nothing is known about the offsets [From, To): they
// may have any records, or none.
type UnknownRange struct {
	From, To      int64
	File          string
	Position, End int64 // of the bytes in File
	Cause         error // what is wrong with the first of them
}

func (u *UnknownRange) Error() string {
	return fmt.Sprintf("%s: position %d: %v", u.File, u.Position, u.Cause)
}

// Unwrap gives the cause.
func (u *UnknownRange) Unwrap() error { return u.Cause }

// Overlaps reports whether the range has one of the offsets [from, to).
func (u *UnknownRange) Overlaps(from, to int64) bool { return max(u.From, from) < min(u.To, to) }

// Walk says which batches of a segment an iterator visits, and how it reads them.
type Walk struct {
	// From is the first offset of interest. The batches and unknown ranges that end before it are skipped.
	From int64
	// Position, if positive, is where the batches from the offset From on are known to begin. Otherwise the offset index is searched.
	Position int64
	// MaxPosition, if positive, ends the walk before the first batch that reaches beyond it. MinOne exempts the first batch.
	MaxPosition int64
	MinOne      bool
	// OffsetsOnly is for a caller that needs only what the CRC does not cover. The body of a batch is then not read if both neighbours
	// confirm its offsets and its length exactly. The rest of a header must not be used before Bytes has succeeded.
	OffsetsOnly bool
	// BadSectors makes bytes that fail with EIO an unknown range. Most disks have a few bad sectors, and still work.
	BadSectors bool
	// Window is how many bytes are read at a time, if the default does not suit.
	Window int
}

// Batches iterates over the good batches of a segment, and the unknown ranges between them.
type Batches struct {
	walk Walk
	seg  *Segment
	sc   scanner
	// end and durableEnd are those of the segment at the moment at which it had the size that sc reads.
	end, durableEnd int64
	next            int64 // the offset after the last good batch
	position        int64 // where that batch ends
	previous        int64 // the value of next before that batch

	batch   Batch
	bytes   []byte // of batch; nil if its CRC was not checked
	held    bool   // batch is good, and Next has yet to return it
	started bool
	// suspect is an index entry that did not lead to a good batch. The walk then begins earlier, and so finds out whether the entry or
	// the batch is corrupt.
	suspect *OffsetEntry
	// entryAfter returns the first index entry beyond a position, at which the walk can continue after unreadable bytes.
	entryAfter func(position int64) (OffsetEntry, bool, error)
}

var errOverlap = fmt.Errorf("%w: it overlaps the next batch", record.ErrCorrupt)

// Batches returns an iterator over the batches that f, the segment's log file, has now. The caller must close it.
func (s *Segment) Batches(f io.ReaderAt, w Walk) (*Batches, error) {
	entry := OffsetEntry{Offset: s.Base}
	if w.Position <= 0 && w.From > s.Base { // before the size is read, so that the entry lies within it
		var err error
		if entry, err = s.Offsets.Lookup(w.From); err != nil {
			return nil, err
		}
	}
	window := BatchWindow
	switch {
	case w.Window > 0:
		window = w.Window
	case w.OffsetsOnly:
		window = HeaderWindow
	}
	it := &Batches{walk: w, seg: s, next: s.Base, entryAfter: s.Offsets.FirstAfter}
	s.mu.Lock()
	it.sc, it.end, it.durableEnd = newScanner(f, 0, s.size, window), s.end, s.durableEnd
	s.mu.Unlock()
	if w.MaxPosition > 0 {
		it.sc.readAheadTo = w.MaxPosition
	}
	if w.Position > 0 {
		it.position, it.next = w.Position, max(w.From, s.Base)
	}
	if err := it.seek(entry); err != nil {
		it.Close()
		return nil, err
	}
	return it, nil
}

// Close releases the iterator's buffer.
func (it *Batches) Close() { it.sc.Close() }

// seek moves to the batch of an index entry, or to an earlier one if that batch is not good.
func (it *Batches) seek(entry OffsetEntry) error {
	for back := int64(0); entry != (OffsetEntry{Offset: it.seg.Base}); back = 2*back + HeaderWindow {
		if 0 < entry.Position && entry.Position < it.sc.end {
			err := it.check(entry.Position, entry.Offset)
			if it.held = err == nil && it.batch.LastOffset() == entry.Offset; it.held {
				return nil
			}
			if err != nil && !it.isBad(err) {
				return err
			}
		}
		if it.suspect == nil {
			it.suspect = new(entry)
		}
		earlier, err := it.seg.Offsets.LookupPosition(entry.Position - 1 - back)
		if err != nil || earlier.Position >= entry.Position || earlier.Offset > entry.Offset {
			return err
		}
		entry = earlier
	}
	return nil
}

// Next returns the next good batch, which is valid until the next call, or io.EOF. The walk can continue after two other errors: an
// *UnknownRange, and a *CorruptIndexError, which says that the index entry at which it should have begun is wrong.
func (it *Batches) Next() (*Batch, error) {
	for {
		if !it.held {
			switch err := it.check(it.position, -1); {
			case err == nil:
				it.held = true
			case err == io.EOF && it.suspect != nil:
				return nil, it.blameIndex()
			case it.isBad(err):
				u, err := it.skip(err)
				if err != nil {
					return nil, err
				}
				if u.To > it.walk.From {
					return nil, u
				}
				continue
			default:
				return nil, err
			}
		}
		b := &it.batch
		if e := it.suspect; e != nil && (b.End() > e.Position || b.LastOffset() >= e.Offset) {
			if b.Position != e.Position || b.LastOffset() != e.Offset {
				return nil, it.blameIndex()
			}
			it.suspect = nil
		}
		it.previous = it.next
		it.held, it.started, it.next, it.position = false, true, b.NextOffset(), b.End()
		if b.LastOffset() >= it.walk.From {
			return b, nil
		}
	}
}

// Bytes returns the bytes of the batch that Next has just returned. Only with Walk.OffsetsOnly can it fail with an *UnknownRange.
func (it *Batches) Bytes() ([]byte, error) {
	b, err := &it.batch, it.checkCRC()
	if it.isBad(err) {
		return nil, &UnknownRange{From: b.BaseOffset, To: b.NextOffset(), File: it.seg.Log.Path(), Position: b.Position, End: b.End(), Cause: err}
	}
	return it.bytes, err
}

func (it *Batches) isBad(err error) bool {
	return err != nil && (IsBadBatch(err) || it.walk.BadSectors && errors.Is(err, syscall.EIO))
}

func (it *Batches) blameIndex() error {
	e := it.suspect
	it.suspect = nil
	return &CorruptIndexError{Base: it.seg.Base, Reason: fmt.Sprintf("an entry says that a batch that ends at offset %d begins at position %d", e.Offset, e.Position)}
}

// check reads the batch at a position into it.batch, and returns nil if it is good. indexed is the last offset that an index entry
// gives it, or -1.
func (it *Batches) check(position, indexed int64) (err error) {
	it.sc.pos, it.bytes = position, nil
	if it.batch, err = it.sc.Next(); err != nil {
		return err
	}
	b := &it.batch
	if limit := it.walk.MaxPosition; limit > 0 && b.End() > limit && position == it.position && (it.started || !it.walk.MinOne) {
		return io.EOF
	}
	if b.BaseOffset < it.next || b.LastOffset() < b.BaseOffset || b.LastOffset() >= it.end {
		return &record.CorruptError{Offset: b.BaseOffset, Reason: fmt.Sprintf("base offset %d where %d must follow", b.BaseOffset, it.next)}
	}
	continues := b.BaseOffset == it.next
	if continues && !it.walk.OffsetsOnly {
		return it.checkCRC()
	}
	if !it.walk.OffsetsOnly { // before the successor is read, which may move the window
		if err := it.checkCRC(); err != nil {
			return err
		}
	}
	successor, err := it.successor()
	if err != nil || successor == b.NextOffset() && (continues || b.LastOffset() == indexed) {
		return err
	}
	if err := it.checkCRC(); err != nil {
		return err
	}
	// A successor that leaves no offset for this batch is wrong itself.
	if !continues && it.next < successor && successor <= b.LastOffset() {
		return fmt.Errorf("batch at offset %d: %w", b.BaseOffset, errOverlap)
	}
	return nil
}

func (it *Batches) checkCRC() error {
	if it.bytes != nil {
		return nil
	}
	bytes, err := it.sc.Bytes()
	if err == nil {
		err = CheckCRC(bytes)
	}
	if err == nil {
		it.bytes = bytes
	}
	return err
}

// successor returns the offset that is said to follow it.batch: by the next header, or else by the end of the segment. It is negative
// if nothing says so.
func (it *Batches) successor() (int64, error) {
	position := it.batch.End()
	switch {
	case position == it.sc.end && it.end == UnknownEnd:
		return it.durableEnd, nil
	case position == it.sc.end:
		return it.end, nil
	}
	read := it.sc.at
	if it.bytes != nil {
		read = it.sc.peek
	}
	base, err := read(position, 8)
	switch {
	case it.isBad(err):
		return -1, nil
	case err != nil:
		return -1, err
	}
	return int64(binary.BigEndian.Uint64(base)), nil
}

// skip moves past the bad bytes at it.position, up to the next good batch or the end of the file.
func (it *Batches) skip(cause error) (*UnknownRange, error) {
	u := &UnknownRange{From: it.next, To: it.end, File: it.seg.Log.Path(), Position: it.position, End: it.position, Cause: cause}
	overlaps, overlapsTo := errors.Is(cause, errOverlap), it.batch.LastOffset()
	for attempt, leap := 0, int64(0); !it.held; attempt++ {
		if attempt >= 4 { // the bad part is large, and each read of it may be slow
			leap = 2*leap + HeaderWindow
		}
		position, exact, err := it.boundaryAfter(u.End, leap, attempt == 0)
		if err != nil {
			return nil, err
		}
		if u.End = position; position == it.sc.end {
			if it.end == UnknownEnd && attempt == 0 && exact && it.durableEnd > u.From { // one batch, which must be the last durable one
				u.To = it.durableEnd
			}
			break
		}
		err = it.check(position, -1)
		if err != nil && !it.isBad(err) {
			return nil, err
		}
		it.held = err == nil
		if it.held && overlaps && attempt == 0 {
			// This batch was not lowered if it reaches its successor, or if the bad one overlaps that too.
			successor, err := it.successor()
			if err != nil {
				return nil, err
			}
			it.held = successor == it.batch.NextOffset() || it.batch.LastOffset() < successor && successor <= overlapsTo
		}
	}
	if it.held {
		u.To = it.batch.BaseOffset
	}
	if it.position = u.End; it.suspect != nil && it.suspect.Position < u.End {
		it.suspect = nil
	}
	return u, nil
}

// maxChecksumSearch is how many bytes are searched for the end of a batch whose length may be corrupt.
const maxChecksumSearch = 16 << 20

// boundaryAfter returns where a batch may begin after the bad one at a position: where its checksum matches, if byChecksum is set; or
// else where its length points, or at the first index entry that is more than leap bytes away, whichever comes first. exact says that
// the result is the end of that one batch. It does not search for a header, since the value of a record may look like one.
func (it *Batches) boundaryAfter(position, leap int64, byChecksum bool) (boundary int64, exact bool, err error) {
	const lengthAt, checksumAt, checkedAt = 8, 17, 21
	boundary = it.sc.end
	if e, ok, err := it.entryAfter(position + leap); err != nil {
		return 0, false, err
	} else if ok && position < e.Position && e.Position < boundary {
		boundary = e.Position
	}
	head, err := it.sc.at(position, checkedAt)
	if it.isBad(err) {
		return boundary, false, nil
	}
	if err != nil {
		return 0, false, err
	}
	length, stored := record.LogOverhead+int64(binary.BigEndian.Uint32(head[lengthAt:])), binary.BigEndian.Uint32(head[checksumAt:])
	sum, limit := ^uint32(0), min(boundary, position+maxChecksumSearch)
	for at := position + checkedAt; byChecksum && at < limit; {
		piece, err := it.sc.at(at, int(min(limit-at, HeaderWindow)))
		if it.isBad(err) {
			break
		}
		if err != nil {
			return 0, false, err
		}
		for _, c := range piece {
			sum = castagnoli[byte(sum)^c] ^ sum>>8
			if at++; ^sum == stored && at-position >= record.HeaderLen {
				return at, true, nil
			}
		}
	}
	if length >= minLegacyLen && position+length <= boundary {
		return position + length, true, nil
	}
	return boundary, false, nil
}
