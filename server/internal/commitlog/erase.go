package commitlog

import (
	"path"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// Erase is Delete for a disk that has no space for another name: it closes the log, and removes its directory in place.
func (l *Log) Erase() error {
	l.mu.Lock()
	l.viewMu.Lock()
	l.generation++
	l.closed = true
	if l.hot != nil {
		l.makeCold(l.hot)
	}
	l.viewMu.Unlock()
	l.mu.Unlock()
	return EraseDir(l.handles, l.Dir())
}

// EraseDir removes the directory of a log that is not open, and needs no space for that. The snapshots go first. The segments follow
// from the highest down, each durably, so a crash leaves a log that is shorter and has no hole.
func EraseDir(handles *segment.Handles, dir string) error {
	fsys := handles.FS()
	err := handles.RetryOnFDLimit(func() error {
		entries, err := fsys.ReadDir(dir)
		if isMissing(err) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := fsys.SyncDir(dir); err != nil { // an earlier attempt may have ended after a removal
			return err
		}
		for _, suffix := range []string{segment.SnapshotSuffix, segment.LogSuffix} {
			for _, e := range slices.Backward(entries) {
				if !strings.HasSuffix(e.Name(), suffix) {
					continue
				}
				if err := fsys.Remove(path.Join(dir, e.Name())); err != nil {
					return err
				}
				if err := fsys.SyncDir(dir); err != nil {
					return err
				}
			}
		}
		return fsys.RemoveAll(dir)
	})
	if err == nil { // a directory that came back without its segments would count as damaged
		err = handles.RetryOnFDLimit(func() error { return fsys.SyncDir(path.Dir(dir)) })
	}
	return ioError(err)
}
