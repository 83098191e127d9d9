package quorum

import (
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Blank reports whether a metadata.log.dir contains no more than formatting creates: no snapshot beyond offset 0, and no records.
// This is not the opposite of HasMetadata, which requires a snapshot. A broker of Apache Kafka may have records without a snapshot,
// and then both report false.
func Blank(fsys vfs.FS, metadataLogDir string) (bool, error) {
	dir := Dir(metadataLogDir)
	ids, err := listSnapshots(fsys, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return true, nil
	}
	if err != nil || slices.ContainsFunc(ids, func(id SnapshotID) bool { return id.end > 0 }) {
		return false, err
	}
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return false, err
	}
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), ".log") {
			continue
		}
		if info, err := fsys.Stat(path.Join(dir, e.Name())); err != nil || info.Size() > 0 {
			return false, err
		}
	}
	return true, nil
}
