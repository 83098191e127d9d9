package logdir

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// startsChecksumFile protects log-start-offset-checkpoint, where a wrong digit would delete records. It has, big-endian, that file's time
// of modification (int64, nanoseconds), its CRC-32C, and the CRC-32C of these 12 bytes.
//
// It applies only while the time is the same. Apache Kafka, an earlier release or an editor changes the time, and a bad disk does not.
const startsChecksumFile = "millrace-starts-checksum"

// startsChecksums returns the content of that file, and what it should be now. Each is nil if it cannot be read.
func startsChecksums(fsys vfs.FS, dir string) (saved, actual []byte) {
	saved, _ = vfs.ReadFile(fsys, path.Join(dir, startsChecksumFile))
	if len(saved) != 16 || crc32.Checksum(saved[:12], castagnoli) != binary.BigEndian.Uint32(saved[12:]) {
		saved = nil
	}
	info, statErr := fsys.Stat(path.Join(dir, startOffsetFile))
	text, err := vfs.ReadFile(fsys, path.Join(dir, startOffsetFile))
	if statErr != nil || err != nil {
		return saved, nil
	}
	actual = binary.BigEndian.AppendUint64(nil, uint64(info.ModTime().UnixNano()))
	actual = binary.BigEndian.AppendUint32(actual, crc32.Checksum(text, castagnoli))
	return saved, binary.BigEndian.AppendUint32(actual, crc32.Checksum(actual, castagnoli))
}

// readStarts reads and verifies the log starts.
func readStarts(fsys vfs.FS, dir string) (map[kafka.TopicPartition]int64, error) {
	name := path.Join(dir, startOffsetFile)
	starts, err := readOffsets(fsys, name)
	if err != nil {
		return nil, err
	}
	saved, actual := startsChecksums(fsys, dir)
	if saved != nil && bytes.HasPrefix(actual, saved[:8]) && !bytes.Equal(actual, saved) {
		return nil, fmt.Errorf("%s does not match %s", name, startsChecksumFile)
	}
	return starts, nil
}

// writeStarts replaces the log starts. The old checksum goes first, since two versions may get the same time.
func (d *Dir) writeStarts(entries []commitlog.CheckpointEntry) error {
	err := d.fs.Remove(d.File(startsChecksumFile))
	if err == nil {
		err = d.fs.SyncDir(d.Path)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := commitlog.WriteCheckpoint(d.fs, d.File(startOffsetFile), entries); err != nil {
		return err
	}
	return d.sumStarts(entries)
}

// sumStarts protects the saved starts, if there are any. A lack of space or descriptors is no error: retention must go on.
func (d *Dir) sumStarts(entries []commitlog.CheckpointEntry) error {
	if len(entries) == 0 {
		return nil
	}
	saved, actual := startsChecksums(d.fs, d.Path)
	if bytes.Equal(saved, actual) {
		return nil
	}
	err := vfs.WriteFileAtomic(d.fs, d.File(startsChecksumFile), actual)
	if isFull(err) || vfs.IsOutOfFiles(err) {
		d.log.Warn("the log starts have no checksum until they are saved again", "dir", d.Path, "err", err)
		return nil
	}
	return err
}
