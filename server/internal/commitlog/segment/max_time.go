package segment

import (
	"errors"
	"fmt"
	"io"
)

// A time index that has lost its last entries looks like a complete one with an earlier greatest timestamp. Only the batches after
// its last entry can show the difference. If timestamps ascend, there are none. Otherwise they may be most of the segment, so they are
// read only for a decision that depends on them.

// VerifyMaxTime makes sure that no batch has a greater timestamp than MaxTime returns. It reads the batches once, and writes nothing.
// If the time index has lacked that timestamp, the first call returns a *CorruptIndexError, and MaxTime is right from then on even
// without a rebuild. Call MaxTime first, and rebuild the indexes if it fails.
func (s *Segment) VerifyMaxTime() error {
	s.reindexMu.RLock()
	defer s.reindexMu.RUnlock()
	s.mu.Lock()
	indexed, size := s.maxTime, s.timeUnverifiedBytes
	s.mu.Unlock()
	if size == 0 {
		return nil
	}
	f, err := s.Log.View()
	if err != nil {
		return err
	}
	defer f.Release()
	greatest, err := s.scanMaxTime(f, indexed, size)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.timeUnverifiedBytes == 0 { // a truncation or another call has found the timestamp meanwhile
		return nil
	}
	s.timeUnverifiedBytes = 0
	if greatest.Timestamp <= s.maxTime.Timestamp {
		return nil
	}
	s.maxTime = greatest
	reason := fmt.Sprintf("the time index ends before the timestamp %d at offset %d", greatest.Timestamp, greatest.Offset)
	return &CorruptIndexError{Base: s.Base, Reason: reason}
}

// scanMaxTime returns the greatest timestamp of the time index entry last and of the batches that follow it, up to the position size.
// A corrupt batch proves nothing, and is left to the scrubber or a reader: one with a wrong CRC is skipped, and an unreadable header
// ends the scan.
func (s *Segment) scanMaxTime(f io.ReaderAt, last TimeEntry, size int64) (TimeEntry, error) {
	from, err := s.Offsets.Lookup(last.Offset)
	if err != nil {
		return last, err
	}
	sc := s.Scan(f, from, size, HeaderWindow)
	defer sc.Close()
	for greatest := last; ; {
		b, err := sc.Next()
		switch {
		case errors.Is(err, ErrIndexCorrupt): // the offset index entry is wrong, so scan from the beginning
			sc.pos = 0
			continue
		case err == io.EOF, IsBadBatch(err):
			return greatest, nil
		case err == nil && b.MaxTimestamp > greatest.Timestamp:
			var bytes []byte
			if bytes, err = sc.Bytes(); err == nil && CheckCRC(bytes) == nil {
				greatest = TimeEntry{Timestamp: b.MaxTimestamp, Offset: b.LastOffset()}
			}
		}
		if err != nil && !IsBadBatch(err) {
			return last, fmt.Errorf("%s: position %d: %w", s.Log.Path(), sc.Position(), err)
		}
	}
}

// rescanTime finds the greatest timestamp of a segment that was truncated to size bytes. The indexes must be truncated already.
func (s *Segment) rescanTime(f io.ReaderAt, size int64) error {
	last, ok, err := s.Times.Last()
	if err != nil {
		return err
	}
	if ok && s.verifyTime(last) != nil {
		last = TimeEntry{Timestamp: -1, Offset: s.Base}
	}
	greatest, err := s.scanMaxTime(f, last, size)
	if err != nil {
		return err
	}
	at, _, err := s.Offsets.Last()
	if err != nil {
		return err
	}
	s.mu.Lock()
	s.maxTime, s.timeKnown, s.timeUnverifiedBytes = greatest, true, 0
	s.sinceEntry = size - at.Position
	s.mu.Unlock()
	return nil
}
