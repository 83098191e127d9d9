package segment

import (
	"errors"
	"fmt"
	"io"
	"math"
	"sort"

	"github.com/millrace-io/millrace/internal/kafka/record"
)

// Recovery is the result of Recover, which scans a segment after an unclean shutdown.
type Recovery struct {
	Size int64 // the position at which the good batches end
	Next int64 // the offset after the last good batch, or else the base offset
	// Bad says what is wrong with the batch at Size; nil when the file ends there.
	Bad error
	// FileSize is the length of the file. More than Size only if Bad is set.
	FileSize int64
}

// A Validator decides for Recover which batches continue the log. An error for which IsBadBatch is true ends the scan before the batch.
type Validator interface {
	// Durable is called for a good batch below the durable floor, and Unknown for an unknown range there.
	Durable(*Batch) error
	Unknown(*UnknownRange) error
	// Recent is called for each later batch, which a crash may have torn. Its CRC is right.
	Recent(b *Batch, bytes []byte) error
}

// Recover scans the segment and rebuilds its indexes. The batches below recoveryPoint are known to be durable with their index
// entries, so of them only those from the last index entry on are read. No crash has torn a batch below durableFloor, so a bad one there
// does not end the scan. Recover changes only index files. The caller decides whether to truncate the bad part.
func (s *Segment) Recover(recoveryPoint, durableFloor int64, indexInterval int, v Validator) (Recovery, error) {
	f, err := s.Log.Acquire()
	if err != nil {
		return Recovery{}, err
	}
	defer s.Log.Release()
	fileSize, err := f.Size()
	if err != nil {
		return Recovery{}, err
	}
	x := indexer{seg: s, interval: int64(indexInterval), recoveryPoint: recoveryPoint}
	if x.from, err = s.trustIndex(f, recoveryPoint, fileSize); err != nil {
		return Recovery{}, err
	}
	batches, err := x.begin(f)
	if err != nil {
		return Recovery{}, err
	}
	defer batches.Close()
	x.Recovery = Recovery{Size: x.from.Position, Next: s.Base, FileSize: fileSize}
	if err = x.addDurable(batches, durableFloor, v); err == nil {
		err = x.addRecent(&batches.sc, v)
	}
	if err != nil && !IsBadBatch(err) {
		return x.Recovery, fmt.Errorf("read %s: %w", s.Log.Path(), err)
	}
	x.Bad = err
	s.mu.Lock()
	s.size = x.Size
	s.synced, s.journalable = 0, false // its bytes, and a truncation by the last process, may be only in the page cache
	s.mu.Unlock()
	if x.renamed {
		return x.Recovery, s.CommitIndexRebuild()
	}
	return x.Recovery, nil
}

// indexer adds the batches of a segment to its indexes, and tracks how far it has come.
type indexer struct {
	Recovery
	seg           *Segment
	interval      int64
	recoveryPoint int64
	from          OffsetEntry // the last entry that is kept; its position is 0 if both indexes are rebuilt
	renamed       bool        // the time index has got its temporary name
}

// begin returns an iterator from the entry x.from on. If there is none, it empties the indexes, but lets the iterator keep their
// positions: only they lead past unreadable bytes.
func (x *indexer) begin(f io.ReaderAt) (*Batches, error) {
	s := x.seg
	s.mu.Lock()
	s.sinceEntry, s.firstTimeKnown = 0, false
	s.mu.Unlock()
	if x.from.Position > 0 {
		return s.Batches(f, Walk{From: x.from.Offset})
	}
	var old []OffsetEntry
	if x.recoveryPoint > s.Base {
		err := s.Offsets.Each(func(_ int, e OffsetEntry) bool {
			old = append(old, e)
			return true
		})
		if err != nil && !errors.Is(err, ErrIndexCorrupt) && !isNotExist(err) {
			return nil, err
		}
	}
	s.mu.Lock()
	s.maxTime, s.timeKnown, s.timeUnverifiedBytes, s.timesIncomplete = TimeEntry{Timestamp: -1, Offset: s.Base}, true, 0, false
	s.mu.Unlock()
	if err := s.Offsets.reset(); err != nil {
		return nil, err
	}
	if err := s.Times.reset(); err != nil {
		return nil, err
	}
	batches, err := s.Batches(f, Walk{From: s.Base})
	if err != nil {
		return nil, err
	}
	batches.entryAfter = func(position int64) (OffsetEntry, bool, error) {
		if i := sort.Search(len(old), func(i int) bool { return old[i].Position > position }); i < len(old) {
			return old[i], true, nil
		}
		return OffsetEntry{}, false, nil
	}
	return batches, nil
}

// addDurable adds the batches below the durable floor, and passes the unknown ranges that lie wholly below it.
func (x *indexer) addDurable(batches *Batches, floor int64, v Validator) error {
	for x.Next < floor {
		b, err := batches.Next()
		u, unknown := errors.AsType[*UnknownRange](err)
		switch {
		case err == io.EOF, err == nil && b.LastOffset() >= floor, unknown && (u.To > floor || u.To <= u.From):
			return nil
		case unknown:
			if err = v.Unknown(u); err == nil {
				err = x.pass(u)
			}
		case err == nil:
			if err = v.Durable(b); err == nil {
				err = x.add(b)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// addRecent adds the remaining batches, up to the first bad one. A torn write may be followed by good bytes, so nothing is skipped.
func (x *indexer) addRecent(sc *scanner, v Validator) error {
	for sc.pos = x.Size; ; {
		b, err := sc.Next()
		if err == io.EOF {
			return nil
		}
		var bytes []byte
		if err == nil {
			bytes, err = sc.Bytes()
		}
		if err == nil {
			if err = CheckCRC(bytes); err != nil {
				err = &record.CorruptError{Offset: b.BaseOffset, Reason: err.Error()}
			}
		}
		if err == nil {
			err = v.Recent(&b, bytes)
		}
		if err == nil {
			err = x.add(&b)
		}
		if err != nil {
			return err
		}
	}
}

func (x *indexer) add(b *Batch) error {
	s := x.seg
	// Both indexes are being rebuilt, and this batch may get an offset index entry below the recovery point. After another crash,
	// recovery would trust the time index up to that entry although it may be incomplete. So it gets its temporary name first.
	if !x.renamed && x.from.Position == 0 && b.Position > x.interval && b.LastOffset() < x.recoveryPoint {
		if err := s.BeginIndexRebuild(); err != nil {
			return err
		}
		x.renamed = true
	}
	if b.Position > x.from.Position || x.from.Position == 0 { // the index has the batch at from already
		if err := s.index(b, x.interval); err != nil {
			return err
		}
	} else {
		s.mu.Lock()
		s.sinceEntry = int64(b.Length)
		s.mu.Unlock()
	}
	x.Size, x.Next = b.End(), b.NextOffset()
	return nil
}

// pass advances over an unknown range. The batch after it gets an index entry, so that no lookup of a later offset meets the range.
func (x *indexer) pass(u *UnknownRange) error {
	x.seg.mu.Lock()
	x.seg.sinceEntry = x.interval + 1
	x.seg.mu.Unlock()
	x.Size, x.Next = u.End, u.To
	return x.seg.markTimesIncomplete()
}

// trustIndex keeps the index entries of batches that end below recoveryPoint, and returns the last of them; the scan begins at its
// batch. If the offset index does not match the log, or the time index is missing, incomplete or out of order, it returns the beginning
// of the segment, and the caller must discard all entries of both.
func (s *Segment) trustIndex(f io.ReaderAt, recoveryPoint, size int64) (OffsetEntry, error) {
	none := OffsetEntry{Offset: s.Base}
	if recoveryPoint <= s.Base {
		return none, nil
	}
	last, n := none, 0
	err := s.Offsets.Each(func(i int, e OffsetEntry) bool {
		if e.Offset >= recoveryPoint || e.Offset <= last.Offset && n > 0 || e.Position <= last.Position || e.Position >= size {
			return false
		}
		last, n = e, n+1
		return true
	})
	if err != nil || n == 0 {
		return none, nil
	}
	sc := newScanner(f, last.Position, size, record.HeaderLen)
	b, err := sc.Next()
	sc.Close()
	if err != nil || b.LastOffset() != last.Offset {
		return none, nil
	}
	times, ascending := 0, true
	prev := TimeEntry{Timestamp: -1, Offset: s.Base}
	err = s.Times.Each(func(i int, e TimeEntry) bool {
		if e.Offset > last.Offset {
			return false
		}
		if ascending = e.Timestamp > prev.Timestamp && e.Offset >= prev.Offset; !ascending {
			return false
		}
		prev, times = e, times+1
		return true
	})
	if err != nil || times == 0 || !ascending { // the greatest timestamp of the trusted batches is unknown
		return none, nil
	}
	greatest, _, err := s.scanMaxTime(prev, b.End(), b.End())
	if err != nil {
		return none, err
	}
	if greatest != prev || errors.Is(s.verifyTime(prev), ErrIndexCorrupt) {
		return none, nil
	}
	if err := s.Offsets.truncate(n); err != nil {
		return none, err
	}
	if err := s.Times.truncate(times); err != nil {
		return none, err
	}
	s.mu.Lock()
	s.maxTime, s.timeKnown, s.timeUnverifiedBytes = prev, true, 0
	s.mu.Unlock()
	return last, nil
}

// Reindex rebuilds the indexes from the good batches, and returns the unknown ranges between them. The caller must have called
// BeginIndexRebuild, and there must be no append meanwhile. A greatest timestamp that was verified before stays known even after an
// error, so that retention can still free a full disk.
func (s *Segment) Reindex(indexInterval int) (unknown []*UnknownRange, err error) {
	s.reindexMu.Lock()
	defer s.reindexMu.Unlock()
	s.mu.Lock()
	before, verified := s.maxTime, s.timeKnown && s.timeUnverifiedBytes == 0 && !s.reindexFailed
	s.mu.Unlock()
	unknown, err = s.reindex(indexInterval)
	s.reindexFailed = err != nil && !verified
	s.mu.Lock()
	defer s.mu.Unlock()
	if verified && before.Timestamp > s.maxTime.Timestamp {
		s.maxTime = before
	}
	return unknown, err
}

func (s *Segment) reindex(indexInterval int) (unknown []*UnknownRange, err error) {
	f, err := s.Log.Acquire()
	if err != nil {
		return nil, err
	}
	defer s.Log.Release()
	x := indexer{seg: s, interval: int64(indexInterval), recoveryPoint: math.MaxInt64, renamed: true}
	batches, err := x.begin(f)
	if err != nil {
		return nil, err
	}
	defer batches.Close()
	for err == nil {
		var b *Batch
		b, err = batches.Next()
		if u, ok := errors.AsType[*UnknownRange](err); ok {
			unknown, err = append(unknown, u), x.pass(u)
		} else if err == nil {
			err = x.add(b)
		}
	}
	if err == io.EOF {
		return unknown, nil
	}
	return unknown, fmt.Errorf("read %s: %w", s.Log.Path(), err)
}
