package logdir

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"math"
	"path"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// startsFile accompanies Kafka's log-start-offset-checkpoint, which has neither topic ids nor a checksum. It repeats the log start
// offsets with their topic ids, and lists the recent versions of the checkpoint that this program has written.
//
// The file applies while the checkpoint is one of those versions. Any other version was written by Apache Kafka, an earlier release
// or an editor, and its offsets then apply by partition name. All numbers are big-endian:
//
//	uint32    CRC-32C of the rest
//	uint8     number of versions
//	versions  oldest first: time of modification (int64, nanoseconds) and CRC-32C
//	text      of the last version, and a zero byte
//	ids       one for each entry of the text
const startsFile = "millrace-starts"

// startsVersion identifies one write of log-start-offset-checkpoint by its modification time and checksum. Another writer changes
// both, whereas corruption on the disk changes only the checksum.
type startsVersion struct {
	Time int64
	Sum  uint32
}

// LogStartOffsets are the saved log start offsets of a directory.
type LogStartOffsets map[kafka.TopicPartition]savedOffset

// Of returns the saved start offset of a log, but never one that was saved for another topic id. If either id is unknown,
// the name decides.
func (s LogStartOffsets) Of(tp kafka.TopicPartition, id kafka.TopicID) (start int64, known bool) {
	e, known := s[tp]
	if e.id != id && !e.id.IsZero() && !id.IsZero() {
		return 0, false
	}
	return e.offset, known
}

// readStarts reads and verifies the log start offsets. current is false if the files should be written again.
func readStarts(fsys vfs.FS, dir string) (starts LogStartOffsets, current bool, err error) {
	name := path.Join(dir, startOffsetFile)
	info, statErr := fsys.Stat(name)
	text, err := vfs.ReadFile(fsys, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, false, nil
	}
	if err != nil || statErr != nil {
		return nil, false, fmt.Errorf("%w: %w", commitlog.ErrIO, errors.Join(err, statErr))
	}
	entries, err := commitlog.ParseCheckpoint(name, text)
	if err != nil {
		return nil, false, fmt.Errorf("%w: %s", err, startsAdvice)
	}
	data, _ := vfs.ReadFile(fsys, path.Join(dir, startsFile)) // the checkpoint can be used without this file
	versions, bound := parseStarts(data)
	found := startsVersion{info.ModTime().UnixNano(), crc32.Checksum(text, castagnoli)}
	if slices.Contains(versions, found) {
		return bound, found == versions[len(versions)-1], nil
	}
	if slices.ContainsFunc(versions, func(v startsVersion) bool { return v.Time == found.Time }) {
		return nil, false, fmt.Errorf("%s does not match its checksum in %s: %s", name, startsFile, startsAdvice)
	}
	starts = make(LogStartOffsets, len(entries))
	for _, e := range entries {
		starts[e.Partition] = savedOffset{name: e.Partition, offset: e.Offset}
	}
	return starts, len(starts) == 0 && data == nil, nil
}

const startsAdvice = "it says which records were deleted; put a copy in its place, or remove the file to let records come back that " +
	"kafka-delete-records deleted and that are still in a segment"

// parseStarts parses the content of startsFile. It returns nil if that is corrupt.
func parseStarts(data []byte) ([]startsVersion, LogStartOffsets) {
	const header, idSize = 5, len(kafka.TopicID{})
	if len(data) < header || binary.BigEndian.Uint32(data) != crc32.Checksum(data[4:], castagnoli) {
		return nil, nil
	}
	versions := make([]startsVersion, data[4])
	n, err := binary.Decode(data[header:], binary.BigEndian, versions)
	if err != nil {
		return nil, nil
	}
	text, ids, _ := bytes.Cut(data[header+n:], []byte{0})
	entries, err := commitlog.ParseCheckpoint(startsFile, text)
	if err != nil || len(ids) != idSize*len(entries) {
		return nil, nil
	}
	starts := make(LogStartOffsets, len(entries))
	for i, e := range entries {
		starts[e.Partition] = savedOffset{e.Partition, kafka.TopicID(ids[i*idSize:]), e.Offset}
	}
	return versions, starts
}

func formatStarts(versions []startsVersion, text []byte, entries []savedOffset) []byte {
	versions = versions[max(0, len(versions)-math.MaxUint8):]
	b, _ := binary.Append([]byte{4: byte(len(versions))}, binary.BigEndian, versions) // the type has a fixed size
	b = append(append(b, text...), 0)
	for _, e := range entries {
		b = append(b, e.id[:]...)
	}
	binary.BigEndian.PutUint32(b, crc32.Checksum(b[4:], castagnoli))
	return b
}

// writeStarts replaces log-start-offset-checkpoint. The new version is listed in startsFile before it is renamed into place, because
// two versions may have the same modification time, and an unlisted one would then look corrupt.
func (d *Dir) writeStarts(entries []savedOffset) error {
	text := commitlog.FormatCheckpoint(withoutIDs(entries))
	err := vfs.WriteFileAtomicAfter(d.fs, d.File(startOffsetFile), text, func(tmp string) error {
		err := d.writeStartsFile(tmp, text, entries)
		if !isFull(err) && !vfs.IsOutOfFiles(err) {
			return err
		}
		// Retention must continue on a full disk, so the checkpoint is written without startsFile.
		// Verdict: harmless.
		d.log.Warn("cannot write the checksummed checkpoint of log start offsets; will retry. Check the disk and its free space",
			logged.LogStartOffsetsNotWritten, "dir", d.Path, "err", err)
		if err := d.fs.Remove(d.File(startsFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return d.fs.SyncDir(d.Path)
	})
	if err != nil {
		return fmt.Errorf("%w: %w", commitlog.ErrIO, err)
	}
	return nil
}

// writeStartsFile writes startsFile for the new checkpoint in the file tmp. A directory that never had a log start offset to
// save needs none.
func (d *Dir) writeStartsFile(tmp string, text []byte, entries []savedOffset) error {
	old, err := vfs.ReadFile(d.fs, d.File(startsFile))
	if errors.Is(err, fs.ErrNotExist) && len(entries) == 0 {
		return nil
	}
	info, err := d.fs.Stat(tmp)
	if err != nil {
		return err
	}
	versions, _ := parseStarts(old)
	now := info.ModTime().UnixNano()
	name := d.File(startOffsetFile)
	if before, err := d.fs.Stat(name); err == nil && before.ModTime().UnixNano() == now { // after a crash it must not look damaged
		replaced, err := vfs.ReadFile(d.fs, name)
		if err != nil {
			return err
		}
		versions = append(versions, startsVersion{now, crc32.Checksum(replaced, castagnoli)})
	}
	versions = slices.Compact(append(versions, startsVersion{now, crc32.Checksum(text, castagnoli)}))
	return vfs.WriteFileAtomic(d.fs, d.File(startsFile), formatStarts(versions, text, entries))
}
