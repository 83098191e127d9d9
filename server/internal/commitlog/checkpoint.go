package commitlog

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// The names of Kafka's metadata files. The first two lie in a partition's directory, and the last one in the log directory.
const (
	PartitionMetadataFile = "partition.metadata"
	EpochFile             = "leader-epoch-checkpoint"
	CleanShutdownFile     = ".kafka_cleanshutdown"
)

// CheckpointEntry is a line of one of Kafka's offset checkpoints: recovery-point-offset-checkpoint,
// replication-offset-checkpoint, log-start-offset-checkpoint, cleaner-offset-checkpoint.
type CheckpointEntry struct {
	Partition kafka.TopicPartition
	Offset    int64
}

// An offset checkpoint is text: a version, the number of entries, the entries.
//
//	0
//	2
//	orders 0 4711
//	orders 1 4802

// ReadCheckpoint reads an offset checkpoint. A missing file has no entries.
func ReadCheckpoint(fsys vfs.FS, name string) ([]CheckpointEntry, error) {
	text, err := vfs.ReadFile(fsys, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, ioError(err)
	}
	return ParseCheckpoint(name, text)
}

// ParseCheckpoint reads the text of an offset checkpoint; name is for errors.
func ParseCheckpoint(name string, text []byte) ([]CheckpointEntry, error) {
	var entries []CheckpointEntry
	err := parseTextCheckpoint(name, text, func(line string) error {
		fields := strings.Fields(line)
		if len(fields) != 3 {
			return errors.New("want topic, partition and offset")
		}
		partition, err := strconv.ParseInt(fields[1], 10, 32)
		if err != nil || partition < 0 {
			return fmt.Errorf("%q is not a partition number", fields[1])
		}
		offset, err := strconv.ParseInt(fields[2], 10, 64)
		if err != nil {
			return fmt.Errorf("%q is not an offset", fields[2])
		}
		entries = append(entries, CheckpointEntry{kafka.TopicPartition{Topic: fields[0], Partition: int32(partition)}, offset})
		return nil
	})
	return entries, err
}

// WriteCheckpoint replaces an offset checkpoint; it returns when the new one is durable.
func WriteCheckpoint(fsys vfs.FS, name string, entries []CheckpointEntry) error {
	return ioError(vfs.WriteFileAtomic(fsys, name, FormatCheckpoint(entries)))
}

// FormatCheckpoint returns the text of an offset checkpoint.
func FormatCheckpoint(entries []CheckpointEntry) []byte {
	b := fmt.Appendf(nil, "0\n%d\n", len(entries))
	for _, e := range entries {
		b = append(b, e.Partition.Topic...)
		b = append(b, ' ')
		b = strconv.AppendInt(b, int64(e.Partition.Partition), 10)
		b = append(b, ' ')
		b = strconv.AppendInt(b, e.Offset, 10)
		b = append(b, '\n')
	}
	return b
}

// parseTextCheckpoint parses the layout that all of Kafka's text checkpoints share: the version, the number of entries, and one line
// for each entry, which it passes to entry.
func parseTextCheckpoint(name string, text []byte, entry func(line string) error) error {
	if len(text) == 0 {
		return nil // Kafka creates the file before it has anything to write
	}
	number, left := 0, 0
	torn := len(text) > 0 && text[len(text)-1] != '\n'
	for len(text) > 0 {
		var raw []byte
		raw, text, _ = bytes.Cut(text, []byte("\n"))
		line := strings.TrimSuffix(string(raw), "\r")
		number++
		bad := func(err error) error { return fmt.Errorf("%s, line %d (%.80q): %w", name, number, line, err) }
		switch {
		case number == 1:
			if line != "0" {
				return bad(errors.New("the version is not 0"))
			}
		case number == 2:
			n, err := strconv.Atoi(line)
			if err != nil || n < 0 {
				return bad(errors.New("want the number of entries"))
			}
			left = n
		case left == 0:
			if strings.TrimSpace(line) != "" {
				return bad(errors.New("more entries than the second line says"))
			}
		default:
			if err := entry(line); err != nil {
				return bad(err)
			}
			left--
		}
	}
	switch {
	case number < 2:
		return fmt.Errorf("%s: it ends before the number of entries", name)
	case left > 0:
		return fmt.Errorf("%s: %d entries are missing at its end", name, left)
	case torn:
		return fmt.Errorf("%s: its last line has no end", name)
	}
	return nil
}

// EpochEntry says that a leader epoch began at an offset.
type EpochEntry struct {
	Epoch int32
	Start int64
}

// ReadEpochs reads a leader-epoch-checkpoint, whose lines are `epoch start`. A missing file has no entries.
func ReadEpochs(fsys vfs.FS, name string) ([]EpochEntry, error) {
	text, err := vfs.ReadFile(fsys, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, ioError(err)
	}
	return ParseEpochs(name, text)
}

// ParseEpochs reads the text of a leader-epoch-checkpoint; name is for errors.
func ParseEpochs(name string, text []byte) ([]EpochEntry, error) {
	var entries []EpochEntry
	err := parseTextCheckpoint(name, text, func(line string) error {
		fields := strings.Fields(line)
		if len(fields) != 2 {
			return errors.New("want epoch and offset")
		}
		epoch, err := strconv.ParseInt(fields[0], 10, 32)
		if err != nil || epoch < 0 {
			return fmt.Errorf("%q is not a leader epoch", fields[0])
		}
		start, err := strconv.ParseInt(fields[1], 10, 64)
		if err != nil || start < 0 {
			return fmt.Errorf("%q is not an offset", fields[1])
		}
		if n := len(entries); n > 0 && (entries[n-1].Epoch >= int32(epoch) || entries[n-1].Start >= start) {
			return fmt.Errorf("it does not follow epoch %d at offset %d", entries[n-1].Epoch, entries[n-1].Start)
		}
		entries = append(entries, EpochEntry{int32(epoch), start})
		return nil
	})
	return entries, err
}

func appendEpochs(b []byte, entries []EpochEntry) []byte {
	b = fmt.Appendf(b, "0\n%d\n", len(entries))
	for _, e := range entries {
		b = fmt.Appendf(b, "%d %d\n", e.Epoch, e.Start)
	}
	return b
}

// ReadPartitionMetadata returns the topic id in the partition.metadata of a partition's directory. A missing file
// is fs.ErrNotExist.
func ReadPartitionMetadata(fsys vfs.FS, dir string) (kafka.TopicID, error) {
	name := path.Join(dir, PartitionMetadataFile)
	text, err := vfs.ReadFile(fsys, name)
	if errors.Is(err, fs.ErrNotExist) {
		return kafka.TopicID{}, err
	}
	if err != nil {
		return kafka.TopicID{}, ioError(err)
	}
	return ParsePartitionMetadata(name, text)
}

// ParsePartitionMetadata reads the text of a partition.metadata:
//
//	version: 0
//	topic_id: dPqRfkNTQF-q-K5p7WqYCg
func ParsePartitionMetadata(name string, text []byte) (kafka.TopicID, error) {
	var id kafka.TopicID
	var hasVersion, hasID bool
	for line := range strings.Lines(string(text)) {
		key, value, found := strings.Cut(strings.TrimSpace(line), ":")
		value = strings.TrimSpace(value)
		switch {
		case !found && key == "":
		case key == "version":
			if value != "0" {
				return id, fmt.Errorf("%s: version %q is not known; this is version 0's format", name, value)
			}
			hasVersion = true
		case key == "topic_id":
			var err error
			if id, err = kafka.ParseUUID(value); err != nil {
				return id, fmt.Errorf("%s: %w", name, err)
			}
			if id.IsZero() {
				return id, fmt.Errorf("%s: the topic id is zero", name)
			}
			hasID = true
		default:
			return id, fmt.Errorf("%s: %.80q is not understood", name, line)
		}
	}
	if !hasVersion || !hasID {
		return id, fmt.Errorf("%s: it lacks its version or topic_id", name)
	}
	return id, nil
}

// WritePartitionMetadata replaces the partition.metadata of a directory; it returns when it is durable.
func WritePartitionMetadata(fsys vfs.FS, dir string, id kafka.TopicID) error {
	return ioError(vfs.WriteFileAtomic(fsys, path.Join(dir, PartitionMetadataFile), partitionMetadata(id)))
}

func partitionMetadata(id kafka.TopicID) []byte {
	return []byte("version: 0\ntopic_id: " + id.String())
}

// cleanShutdown is the content of .kafka_cleanshutdown: {"version":0,"brokerEpoch":7}
type cleanShutdown struct {
	Version     int   `json:"version"`
	BrokerEpoch int64 `json:"brokerEpoch"`
}

// ReadCleanShutdown reads the marker file that a clean shutdown leaves in a log directory. brokerEpoch is -1 if the marker is
// missing, or if an old Kafka left it empty.
func ReadCleanShutdown(fsys vfs.FS, logDir string) (brokerEpoch int64, clean bool, err error) {
	name := path.Join(logDir, CleanShutdownFile)
	text, err := vfs.ReadFile(fsys, name)
	if errors.Is(err, fs.ErrNotExist) {
		return -1, false, nil
	}
	if err != nil {
		return -1, false, ioError(err)
	}
	c := cleanShutdown{BrokerEpoch: -1}
	if len(text) > 0 {
		if err := json.Unmarshal(text, &c); err != nil || c.Version != 0 {
			// The marker exists, so the shutdown was clean, but its broker epoch is unknown.
			return -1, true, nil
		}
	}
	return c.BrokerEpoch, true, nil
}

// WriteCleanShutdown writes the marker of a clean shutdown, and returns when it is durable. The caller must first have made the logs
// of the directory durable.
func WriteCleanShutdown(fsys vfs.FS, logDir string, brokerEpoch int64) error {
	text, err := json.Marshal(cleanShutdown{BrokerEpoch: brokerEpoch})
	if err != nil {
		return err
	}
	return ioError(vfs.WriteFileAtomic(fsys, path.Join(logDir, CleanShutdownFile), text))
}

// RemoveCleanShutdown durably removes the marker. Until it is written again, any shutdown counts as unclean.
func RemoveCleanShutdown(fsys vfs.FS, logDir string) error {
	err := fsys.Remove(path.Join(logDir, CleanShutdownFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = fsys.SyncDir(logDir)
	}
	return ioError(err)
}
