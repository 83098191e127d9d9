package segment

import (
	"fmt"
	"path"
	"strings"
)

// A partial time index looks like a complete one with an earlier greatest timestamp, and only VerifyMaxTime could tell them apart.
// The file therefore has a temporary name while it is rebuilt. After a crash the time index is missing, and is rebuilt again.
// A partial offset index only makes lookups slower.

// BeginIndexRebuild durably renames the time index to its temporary name. Readers are not affected. After an error it may be repeated.
func (s *Segment) BeginIndexRebuild() error {
	h := s.Times.h
	if err := h.renameIfExists(strings.TrimSuffix(h.Path(), temporarySuffix) + temporarySuffix); err != nil {
		return err
	}
	return h.cache.fsys.SyncDir(path.Dir(h.Path()))
}

// CommitIndexRebuild makes the time index durable, and gives it its name back. If space or a file descriptor is lacking for the
// entries, they stay in memory and the name stays temporary, so that retention can still free space. So it does if
// the index is incomplete.
func (s *Segment) CommitIndexRebuild() error {
	if s.TimesIncomplete() {
		return nil
	}
	h := s.Times.h
	err := s.Times.store()
	if isOutOfSpaceOrFiles(err) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := h.Sync(); err != nil && !isNotExist(err) {
		return fmt.Errorf("sync %s: %w", h.Path(), err)
	}
	if err := h.renameIfExists(strings.TrimSuffix(h.Path(), temporarySuffix)); !isOutOfSpaceOrFiles(err) {
		return err
	}
	return nil
}

// markTimesIncomplete records that the time index lacks the timestamps of an unknown range.
func (s *Segment) markTimesIncomplete() error {
	s.mu.Lock()
	s.timesIncomplete = true
	s.mu.Unlock()
	if s.RebuildingIndexes() {
		return nil
	}
	return s.BeginIndexRebuild()
}

// RebuildingIndexes reports whether the time index still has the temporary name that it gets while the indexes are rebuilt.
func (s *Segment) RebuildingIndexes() bool {
	return strings.HasSuffix(s.Times.h.Path(), temporarySuffix)
}

// renameIfExists renames a file that may not have been created yet. A missing file gets the new path when it is created.
func (h *Handle) renameIfExists(newPath string) error {
	if newPath == h.Path() {
		return nil
	}
	err := h.Rename(newPath)
	if isNotExist(err) {
		h.Moved(newPath)
		return nil
	}
	return err
}
