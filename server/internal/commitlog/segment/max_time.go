package segment

import (
	"errors"
	"fmt"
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
	greatest, _, err := s.scanMaxTime(indexed, size, size)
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
// Before the position unindexed, a header that agrees with the time index is not verified, and a corrupt batch does not disprove the
// index. From there on, a corrupt batch makes the result incomplete.
func (s *Segment) scanMaxTime(last TimeEntry, unindexed, size int64) (greatest TimeEntry, incomplete bool, err error) {
	greatest = last
	err = s.walk(Walk{From: last.Offset, OffsetsOnly: true}, func(batches *Batches) error {
		for position := int64(0); position < size; {
			b, err := batches.Next()
			if err == nil && (b.MaxTimestamp > greatest.Timestamp || b.Position >= unindexed) {
				_, err = batches.Bytes()
			}
			switch u, unknown := errors.AsType[*UnknownRange](err); {
			case unknown:
				position, incomplete = u.End, incomplete || u.End > unindexed
			case errors.Is(err, ErrIndexCorrupt): // the walk has begun at an earlier entry
			case err != nil:
				return err
			case b.MaxTimestamp > greatest.Timestamp:
				position, greatest = b.End(), TimeEntry{Timestamp: b.MaxTimestamp, Offset: b.LastOffset()}
			default:
				position = b.End()
			}
		}
		return nil
	})
	return greatest, incomplete, err
}

// rescanTime finds the greatest timestamp of a segment that was truncated to size bytes. The indexes must be truncated already.
func (s *Segment) rescanTime(size int64) error {
	last, ok, err := s.Times.Last()
	if err != nil {
		return err
	}
	if ok && errors.Is(s.verifyTime(last), ErrIndexCorrupt) {
		last = TimeEntry{Timestamp: -1, Offset: s.Base}
	}
	at, _, err := s.Offsets.Last()
	if err != nil {
		return err
	}
	greatest, incomplete, err := s.scanMaxTime(last, at.Position, size)
	if err == nil && incomplete {
		err = s.markTimesIncomplete()
	}
	if err != nil {
		return err
	}
	s.mu.Lock()
	s.maxTime, s.timeKnown, s.timeUnverifiedBytes = greatest, true, 0
	s.sinceEntry = size - at.Position
	s.mu.Unlock()
	return nil
}
