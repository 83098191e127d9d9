package logdir

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// checksumSuffix ends the name of the file that has the checksum of a text checkpoint. With one wrong digit, such a checkpoint is still
// well formed, but exposes uncommitted records, skips a part of log recovery, or lets compaction bring deleted keys back.
//
// Apache Kafka, earlier releases and operators write the checkpoints too. So a checksum applies only while its checkpoint has the
// modification time that it names: another writer changes that time, whereas corruption on the disk does not. A checksum that is
// missing, corrupt or outdated means "unknown", so it needs no fsync. All numbers are big-endian:
//
//	0                   8                   12                  16
//	+-------------------+-------------------+-------------------+
//	| modification time | CRC-32C of the    | CRC-32C of the    |
//	| in nanoseconds    | checkpoint        | first 12 bytes    |
//	+-------------------+-------------------+-------------------+
const checksumSuffix = ".checksum"

const checksumBytes = 16

var errChecksum = errors.New("the file does not match its checksum")

// checksumPath returns the name of the file with the checksum of a checkpoint.
func checksumPath(name string) string {
	dir, file := path.Split(name)
	return dir + "millrace-" + strings.TrimPrefix(file, "millrace-") + checksumSuffix
}

func formatChecksum(modified time.Time, text []byte) []byte {
	b := binary.BigEndian.AppendUint64(nil, uint64(modified.UnixNano()))
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(text, castagnoli))
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// writeCheckedFile durably replaces a checkpoint, and then writes its checksum if there are space and a file descriptor for it.
func writeCheckedFile(fsys vfs.FS, name string, text []byte) error {
	var checksum []byte
	err := vfs.WriteFileAtomicAfter(fsys, name, text, func(tmp string) error {
		next, err := fsys.Stat(tmp)
		if err != nil {
			return err
		}
		if previous, err := fsys.Stat(name); err == nil && previous.ModTime().Before(next.ModTime()) || errors.Is(err, fs.ErrNotExist) {
			checksum = formatChecksum(next.ModTime(), text)
			return nil
		}
		// The clock has not advanced, so after a crash the checksum of an earlier version could seem to be that of this one.
		if err := fsys.Remove(checksumPath(name)); errors.Is(err, fs.ErrNotExist) {
			return nil
		} else if err != nil {
			return err
		}
		return fsys.SyncDir(path.Dir(name))
	})
	if err != nil || checksum == nil {
		return err
	}
	if err := vfs.WriteFile(fsys, checksumPath(name), checksum); !isFull(err) && !vfs.IsOutOfFiles(err) {
		return err
	}
	return nil
}

// readCheckedFile reads a checkpoint. It returns an errChecksum if the disk has corrupted it.
func readCheckedFile(fsys vfs.FS, name string) ([]byte, error) {
	text, err := vfs.ReadFile(fsys, name)
	if err != nil {
		return nil, err
	}
	info, err := fsys.Stat(name)
	if err != nil {
		return nil, err
	}
	saved, _ := vfs.ReadFile(fsys, checksumPath(name)) // the checkpoint can be used without this file
	found := formatChecksum(info.ModTime(), text)
	intact := len(saved) == checksumBytes && binary.BigEndian.Uint32(saved[12:]) == crc32.Checksum(saved[:12], castagnoli)
	if intact && bytes.Equal(saved[:8], found[:8]) && !bytes.Equal(saved, found) {
		return nil, fmt.Errorf("%s: %w", name, errChecksum)
	}
	return text, nil
}

// writeOffsets durably replaces an offset checkpoint.
func writeOffsets(fsys vfs.FS, name string, entries []commitlog.CheckpointEntry) error {
	return commitlog.Classify(writeCheckedFile(fsys, name, commitlog.FormatCheckpoint(entries)))
}

// readOffsets reads an offset checkpoint. A missing file has no entries. Only an error of the file system wraps commitlog.ErrIO.
func readOffsets(fsys vfs.FS, name string) (map[kafka.TopicPartition]int64, error) {
	offsets := map[kafka.TopicPartition]int64{}
	text, err := readCheckedFile(fsys, name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return offsets, nil
	case errors.Is(err, errChecksum):
		return offsets, err
	case err != nil:
		return offsets, commitlog.Classify(err)
	}
	entries, err := commitlog.ParseCheckpoint(name, text)
	for _, e := range entries {
		offsets[e.Partition] = e.Offset
	}
	return offsets, err
}
