package segment

import (
	"strings"
	"time"
)

// CreateCleaned makes a segment to be filled by compaction. Its files end in .cleaned. The caller removes it after an error too.
func CreateCleaned(handles *Handles, dir string, base int64) (*Segment, error) {
	s := New(handles, dir, base)
	for _, h := range s.handles() {
		h.Moved(h.Path() + CleanedSuffix)
	}
	f, err := s.Log.AcquireOrCreate()
	if err != nil {
		return s, err
	}
	defer s.Log.Release()
	if err := f.Truncate(0); err != nil { // of a file that an earlier attempt left
		return s, err
	}
	s.timeKnown = true
	for _, reset := range []func() error{s.Offsets.reset, s.Times.reset, s.Txns.Reset} {
		if err := reset(); err != nil {
			return s, err
		}
	}
	return s, nil
}

// Finish seals a segment that compaction has filled, and fsyncs its files, but not their directory. modified is the time at which its
// records were originally written.
func (s *Segment) Finish(modified time.Time) error {
	if err := s.Seal(); err != nil {
		return err
	}
	size := s.Size()
	if err := s.Log.Sync(); err != nil {
		return err
	}
	s.MarkSynced(size)
	s.mu.Lock()
	s.modified = modified.UnixMilli()
	s.mu.Unlock()
	return s.SyncIndexes()
}

// Modified returns the time of the last write to the segment.
func (s *Segment) Modified() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.UnixMilli(s.modified)
}

// ChangeSuffix renames the files of a segment from one transient suffix to another: from CleanedSuffix to SwapSuffix, or from that to
// "". The .log file is renamed last, because recovery decides by its name.
func (s *Segment) ChangeSuffix(from, to string) error {
	handles := s.handles()
	for i := range handles {
		h := handles[len(handles)-1-i]
		path := strings.TrimSuffix(h.Path(), from) + to
		err := h.Rename(path)
		if isNotExist(err) && h != s.Log { // an index without entries
			h.Moved(path)
			continue
		}
		if err != nil {
			return err
		}
	}
	return nil
}
