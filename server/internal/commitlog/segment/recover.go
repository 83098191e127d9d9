package segment

import (
	"errors"
	"fmt"
	"io"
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

// Recover scans the segment and rebuilds its indexes. The batches below recoveryPoint are known to be durable with their index
// entries, so of them only those from the last index entry on are read. check is called for every batch that is read, and an error
// for which IsBadBatch is true ends the scan before that batch. Recover changes only index files. The caller decides whether to truncate
// the bad part.
func (s *Segment) Recover(recoveryPoint int64, indexInterval int, check func(b *Batch, bytes func() ([]byte, error)) error) (Recovery, error) {
	f, err := s.Log.Acquire()
	if err != nil {
		return Recovery{}, err
	}
	defer s.Log.Release()
	fileSize, err := f.Size()
	if err != nil {
		return Recovery{}, err
	}
	from, err := s.trustIndex(f, recoveryPoint, fileSize)
	if err != nil {
		return Recovery{}, err
	}
	s.mu.Lock()
	s.sinceEntry, s.firstTimeKnown = 0, false
	s.mu.Unlock()

	r := Recovery{Size: from.Position, Next: s.Base, FileSize: fileSize}
	sc := NewScanner(f, from.Position, fileSize, BatchWindow)
	defer sc.Close()
	rebuilding := false
	for {
		b, err := sc.Next()
		if err == io.EOF {
			break
		}
		if err == nil {
			err = check(&b, sc.Bytes)
		}
		if err != nil {
			if !IsBadBatch(err) {
				return r, fmt.Errorf("read %s: %w", s.Log.Path(), err)
			}
			r.Bad = err
			break
		}
		// Both indexes are being rebuilt, and this batch may get an offset index entry below the recovery point. After another crash,
		// recovery would trust the time index up to that entry although it may be incomplete. So it gets its temporary name first.
		if !rebuilding && from.Position == 0 && b.Position > int64(indexInterval) && b.LastOffset() < recoveryPoint {
			if err := s.BeginIndexRebuild(); err != nil {
				return r, err
			}
			rebuilding = true
		}
		if b.Position > from.Position || from.Position == 0 { // the index has the batch at from already
			if err := s.index(&b, int64(indexInterval)); err != nil {
				return r, err
			}
		} else {
			s.mu.Lock()
			s.sinceEntry = int64(b.Length)
			s.mu.Unlock()
		}
		r.Size, r.Next = b.End(), b.LastOffset()+1
	}
	s.mu.Lock()
	s.size = r.Size
	s.synced, s.journalable = 0, false // its bytes, and a truncation by the last process, may be only in the page cache
	s.mu.Unlock()
	if rebuilding {
		return r, s.CommitIndexRebuild()
	}
	return r, nil
}

// trustIndex keeps the index entries of batches that end below recoveryPoint, and returns the last of them; the scan begins at its
// batch. If the offset index does not match the log, or the time index is missing, incomplete or out of order, all entries of both are
// discarded.
func (s *Segment) trustIndex(f io.ReaderAt, recoveryPoint, size int64) (OffsetEntry, error) {
	none := OffsetEntry{Offset: s.Base}
	forget := func() (OffsetEntry, error) {
		s.mu.Lock()
		s.maxTime, s.timeKnown, s.timeUnverifiedBytes = TimeEntry{Timestamp: -1, Offset: s.Base}, true, 0
		s.mu.Unlock()
		if err := s.Offsets.reset(); err != nil {
			return none, err
		}
		return none, s.Times.reset()
	}
	if recoveryPoint <= s.Base {
		return forget()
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
		return forget()
	}
	b, err := NewScanner(f, last.Position, size, HeaderWindow).Next()
	if err != nil || b.LastOffset() != last.Offset {
		return forget()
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
		return forget()
	}
	greatest, err := s.scanMaxTime(f, prev, b.End())
	if err != nil {
		return none, err
	}
	if greatest != prev || errors.Is(s.verifyTime(prev), ErrIndexCorrupt) {
		return forget()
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

// Reindex rebuilds the indexes from the batches that check accepts. The size and the synced position do not change, and there must be
// no append meanwhile. An error means a bad batch or an I/O error. A greatest timestamp that was verified before stays known after
// either, so that retention can still free a full disk.
func (s *Segment) Reindex(indexInterval int, check func(b *Batch, bytes func() ([]byte, error)) error) error {
	s.reindexMu.Lock()
	defer s.reindexMu.Unlock()
	s.mu.Lock()
	size, synced, journalable := s.size, s.synced, s.journalable
	before, verified := s.maxTime, s.timeKnown && s.timeUnverifiedBytes == 0 && !s.reindexFailed
	s.mu.Unlock()
	r, err := s.Recover(0, indexInterval, check)
	s.reindexFailed = err != nil && !verified
	s.mu.Lock()
	if verified && before.Timestamp > s.maxTime.Timestamp {
		s.maxTime = before
	}
	s.size, s.synced, s.journalable = size, synced, journalable
	s.mu.Unlock()
	if err == nil && r.Size < size {
		err = fmt.Errorf("%s: position %d: %w", s.Log.Path(), r.Size, r.Bad)
	}
	return err
}
