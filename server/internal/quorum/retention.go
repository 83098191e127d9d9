package quorum

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// retainInterval is how often the age of snapshots is checked.
const retainInterval = time.Minute

// Retain enforces metadata.max.retention.bytes and metadata.max.retention.ms. While a limit is exceeded, it deletes the oldest
// snapshot and the log below the next snapshot. The newest snapshot and the log after it are always kept, so a restart finds a
// snapshot and every record since.
//
// The order of the steps makes a crash at any point harmless. Retain first verifies the snapshot that will become the
// oldest, then updates the Raft state file, then deletes the segments, and deletes the old snapshot last. It must run
// on the goroutine that writes the log.
func (s *Store) Retain(now time.Time) error {
	snapshots, err := s.storedSnapshots()
	if err != nil {
		// Verdict: harmless.
		s.log.Warn("cannot scan the metadata snapshots; old snapshots are not deleted yet. Check the disk",
			logged.MetadataSnapshotsNotScanned, "dir", s.dir, "err", err)
		return nil
	}
	for len(snapshots) >= 2 && s.expired(snapshots, now) {
		old, next := snapshots[0], snapshots[1]
		if _, err := readSnapshot(s.fs, s.dir, next.id.String()); err != nil {
			// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps
			// a copy.
			s.log.Error("a metadata snapshot is corrupt; the earlier snapshot and segments are retained. Check the disk",
				logged.MetadataSnapshotCorrupt, "file", next.id.String(), "err", err)
			return nil
		}
		if err := s.deleteBefore(next.id, now); err != nil {
			return err
		}
		if err := s.fs.Remove(path.Join(s.dir, old.id.String())); err != nil {
			// Verdict: harmless.
			s.log.Warn("removing an old snapshot of the metadata failed; the node retries",
				logged.MetadataSnapshotNotRemoved, "file", old.id.String(), "err", err)
			return nil
		}
		s.log.Info("deleted old snapshots and segments of the metadata log",
			"snapshot", old.id.String(), "log begins at", s.commitLog.StartOffset())
		snapshots = snapshots[1:]
	}
	return nil
}

// storedSnapshot is the id and the size of a snapshot file.
type storedSnapshot struct {
	id   SnapshotID
	size int64
}

// storedSnapshots returns the snapshots of the directory, the oldest first.
func (s *Store) storedSnapshots() ([]storedSnapshot, error) {
	ids, err := listSnapshots(s.fs, s.dir)
	if err != nil {
		return nil, err
	}
	slices.Reverse(ids)
	var all []storedSnapshot
	for _, id := range ids {
		info, err := s.fs.Stat(path.Join(s.dir, id.String()))
		if err != nil {
			return nil, err
		}
		all = append(all, storedSnapshot{id, info.Size()})
	}
	return all, nil
}

// expired reports whether the retention limits allow the oldest snapshot, snapshots[0], to be deleted.
func (s *Store) expired(snapshots []storedSnapshot, now time.Time) bool {
	total := s.commitLog.Size()
	for _, one := range snapshots {
		total += one.size
	}
	if limit := s.o.Config.RetentionBytes; limit >= 0 && total > limit {
		return true
	}
	if s.o.Config.RetentionTime < 0 {
		return false
	}
	stamp, err := snapshotTime(s.fs, path.Join(s.dir, snapshots[0].id.String()))
	if err != nil {
		// Verdict: harmless.
		s.log.Warn("cannot determine the age of a metadata snapshot; it is retained. Check the disk", logged.MetadataSnapshotAgeUnknown,
			"file", snapshots[0].id.String(), "err", err)
		return false
	}
	return now.Sub(stamp) > s.o.Config.RetentionTime
}

// deleteBefore deletes the segments that end at or before a snapshot's end offset. It first moves the mapping of offset to Raft
// index in the state file past them.
func (s *Store) deleteBefore(id SnapshotID, now time.Time) error {
	if id.end <= s.commitLog.StartOffset() || id.end > s.commitLog.EndOffset() {
		return nil
	}
	from, index := s.state.offset, s.state.index
	err := s.eachBatch(from, func(b record.Batch) error {
		if b.NextOffset() > id.end {
			return io.EOF
		}
		from, index = b.NextOffset(), index+1
		return nil
	})
	if err != nil && err != io.EOF {
		return err
	}
	s.state.offset, s.state.index = from, index
	if err := s.writeState(); err != nil {
		return err
	}
	if err := s.stateFile.Sync(); err != nil {
		return err
	}
	if err := s.commitLog.AdvanceStart(id.end); err != nil {
		return err
	}
	_, err = s.commitLog.Retain(now, s.commitLog.EndOffset()) // unlinks the files at once: they have no other readers
	return err
}

// snapshotTime reads the timestamp of the last record that a snapshot covers from the snapshot's header.
func snapshotTime(fsys vfs.FS, name string) (time.Time, error) {
	f, err := fsys.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return time.Time{}, err
	}
	defer f.Close()
	buf := make([]byte, 64<<10) // the header's batch also holds the voters
	n, err := f.ReadAt(buf, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return time.Time{}, err
	}
	b, _, err := record.Next(buf[:n])
	if err == nil {
		err = b.CheckCRC()
	}
	if err != nil {
		return time.Time{}, err
	}
	var d record.Decompressor
	for r, err := range b.Records(&d) {
		if err != nil {
			return time.Time{}, err
		}
		if t, err := record.ParseControlKey(r.Key); err != nil || t != record.ControlSnapshotHeader {
			break
		}
		var m wire.SnapshotHeaderRecord
		if err := wire.Decode(&m, 0, r.Value); err != nil {
			return time.Time{}, err
		}
		return time.UnixMilli(m.LastContainedLogTimestamp), nil
	}
	return time.Time{}, &fs.PathError{Op: "read", Path: name, Err: errors.New("it does not begin with a snapshot's header")}
}
