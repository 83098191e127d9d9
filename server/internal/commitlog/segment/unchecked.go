package segment

// A segment tracks which of its bytes an earlier process wrote and no read has verified yet. The log checks the CRCs of those batches
// before it serves them for the first time.

// HasUnverifiedBytes reports whether some of the bytes between two positions were in the file when it was opened, and have not been
// verified since. The disk may have damaged them meanwhile.
func (s *Segment) HasUnverifiedBytes(from, to int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return from < s.uncheckedTo && to > s.uncheckedFrom
}

// MarkChecked records that the batches between two positions have been verified. The unchecked bytes are kept as a single range, so
// only a range at its beginning or its end is remembered; a range in the middle is checked again at its next read.
func (s *Segment) MarkChecked(from, to int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if from <= s.uncheckedFrom {
		s.uncheckedFrom = max(s.uncheckedFrom, to)
	}
	if to >= s.uncheckedTo {
		s.uncheckedTo = min(s.uncheckedTo, from)
	}
}
