package commitlog

import (
	"errors"
	"io/fs"
	"path"

	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Trim deletes files from the directory of a log that is not open: the segments that lie wholly below the offset start, except for
// their producer snapshots, and all files that were renamed to .deleted.
func Trim(fsys vfs.FS, dir string, start int64) error {
	entries, err := fsys.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	first := int64(0) // the base of the first segment that stays
	for _, e := range entries {
		if base, kind, state, ok := segment.ParseFileName(e.Name()); ok && kind == segment.LogSuffix && state == "" && base <= start {
			first = max(first, base)
		}
	}
	for _, e := range entries {
		base, kind, state, ok := segment.ParseFileName(e.Name())
		if ok && err == nil && (state == segment.DeletedSuffix || base < first && state == "" && kind != segment.SnapshotSuffix) {
			err = fsys.Remove(path.Join(dir, e.Name()))
		}
	}
	return err
}
