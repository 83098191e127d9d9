package logdir

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// The functions in this file work on a log directory that is not in use. They serve command-line tools, and a start uses some of them
// too.

// ReadDurableFloors returns the durable floor of each log, by topic id. That is the offset up to which the log is known to be fsynced.
func ReadDurableFloors(fsys vfs.FS, dir string) (map[kafka.TopicIDPartition]int64, error) {
	_, floors, _, err := readDurableFloorFile(fsys, dir)
	return floors, err
}

// ReadRecoveryPoints returns the recovery point of each log, by topic name, as of the last checkpoint.
func ReadRecoveryPoints(fsys vfs.FS, dir string) (map[kafka.TopicPartition]int64, error) {
	return readOffsets(fsys, path.Join(dir, recoveryPointFile))
}

// ReadCheckpoint returns the entries of an offset checkpoint, for a copy of the directory. Like a start, it ignores a file that does not
// match its checksum, because the copy would have no checksum that reveals the corruption.
func ReadCheckpoint(fsys vfs.FS, name string) ([]commitlog.CheckpointEntry, error) {
	if _, err := readCheckedFile(fsys, name); errors.Is(err, errChecksum) {
		return nil, nil
	}
	return commitlog.ReadCheckpoint(fsys, name)
}

// ReadLogStartOffsets returns the log start offsets in log-start-offset-checkpoint. The result complete is true if the broker has always
// saved a new start offset before it deleted the segments below that offset. Only then does a log that begins above its saved start
// offset prove that segments were lost.
func ReadLogStartOffsets(fsys vfs.FS, dir string) (starts LogStartOffsets, complete bool, err error) {
	floor, _, _, err := readDurableFloorFile(fsys, dir)
	if err != nil {
		return nil, false, err
	}
	_, missing := fsys.Stat(path.Join(dir, startOffsetFile))
	starts, _, err = readStarts(fsys, dir)
	return starts, floor.savesStarts && missing == nil && err == nil && !hasOutdatedManifest(fsys, dir), err
}

// hasOutdatedManifest reports whether another program, Apache Kafka, seems to have run since a clean shutdown. A clean shutdown
// writes both a clean-shutdown marker and a manifest, which is a summary of all logs. Kafka changes the marker and ignores the
// manifest, so the two no longer match.
func hasOutdatedManifest(fsys vfs.FS, dir string) bool {
	epoch, clean, _ := commitlog.ReadCleanShutdown(fsys, dir)
	_, err := readManifest(fsys, dir, epoch)
	return !errors.Is(err, fs.ErrNotExist) && (err != nil || !clean)
}

// ReadCompacted returns how far each log was compacted, whatever the topic's policy is now. Below that offset, gaps are normal.
func ReadCompacted(fsys vfs.FS, dir string) (map[kafka.TopicPartition]int64, error) {
	return readOffsets(fsys, path.Join(dir, compactedFile))
}

// ReadCompactionBasis returns the compaction basis of a log, which records what compaction has removed. The result is zero if the log has
// none or the file cannot be read.
func ReadCompactionBasis(fsys vfs.FS, dir string, log kafka.TopicIDPartition) CompactionBasis {
	text, _ := vfs.ReadFile(fsys, path.Join(dir, basisFile))
	for line := range strings.Lines(string(text)) {
		if of, basis, ok := parseBasis(line); ok && of == log {
			return basis
		}
	}
	return CompactionBasis{}
}

// FromKafka reports whether a log directory was used by Apache Kafka and never by this program: it has Kafka's checkpoints, and lacks
// the file millrace-durable-floor.
func FromKafka(fsys vfs.FS, dir string) bool {
	_, err := fsys.Stat(path.Join(dir, recoveryPointFile))
	return err == nil && !HasDurableFloorFile(fsys, dir)
}

// HasDurableFloorFile reports whether a log directory has the file of durable floors, which only Millrace writes.
func HasDurableFloorFile(fsys vfs.FS, dir string) bool {
	_, err := fsys.Stat(path.Join(dir, durableFloorFile))
	return !errors.Is(err, fs.ErrNotExist)
}

// ReplayJournal completes logs that were copied from one log directory (the argument from) to another (the argument into). It adds
// the bytes that exist only in the source directory's journal (the write-ahead log). The logs are durable when it returns. Without a
// journal it does nothing.
func ReplayJournal(fsys vfs.FS, from, into string) error {
	r, _, err := replayJournal(fsys, from, into, slog.New(slog.DiscardHandler))
	if err == nil {
		r.close()
	}
	return err
}

// JournalState is what the next start will find in the journal, the directory's write-ahead log.
type JournalState struct {
	// BytesToReplay has, by file name, how many bytes the start will copy from the journal into each segment.
	BytesToReplay map[string]int64
	// OffsetsToReplay has, for each log, the range of offsets that the next startup will copy from the journal.
	OffsetsToReplay map[kafka.TopicPartition]commitlog.Offsets
	// MissingLogs has the logs that have journal entries but no directory. A log may be listed twice.
	MissingLogs []kafka.TopicPartition
	// Mismatched has the segment files that do not match their journal entries, or that are missing although they lie above the log
	// start offset. A start skips those entries.
	Mismatched []string
	// Contradicted has the logs whose records differ from the journal's at the same offset.
	Contradicted map[kafka.TopicPartition]*commitlog.Damage
	// RequiredEndOffsets has the offset that each log must reach.
	RequiredEndOffsets map[kafka.TopicIDPartition]int64
	// BadFrames counts the corrupt frames (blocks of entries). It omits those that a crash may have torn (journal_missing.go).
	BadFrames int
}

// InspectJournal reports what the next start would do with the journal of a directory. It changes no file.
func InspectJournal(fsys vfs.FS, dir string) (JournalState, error) {
	r, bad, err := readJournal(fsys, dir, dir)
	if err != nil {
		return JournalState{}, err
	}
	defer r.close()
	starts, _, _ := readStarts(fsys, dir) // without them nothing explains a missing segment
	bytesToReplay, offsetsToReplay := map[string]int64{}, map[kafka.TopicPartition]commitlog.Offsets{}
	var mismatched []string
	for i, file := range r.files {
		if r.isMissing(file.partition) {
			continue
		}
		f, err := r.open(file, os.O_RDONLY)
		if err != nil {
			return JournalState{}, err
		}
		if f == nil {
			id, _ := commitlog.ReadPartitionMetadata(fsys, path.Dir(r.name(file)))
			start, _ := starts.Of(file.partition, id)
			if _, err := fsys.Stat(r.name(file)); err == nil || r.segmentEndOffsets[file] > start {
				mismatched = append(mismatched, r.name(file))
			}
			continue
		}
		r.matched[i] = true
		n, err := r.forEachDifferingEntry(f, file, func(batches []byte, _ int64) error {
			offsets, known := offsetsToReplay[file.partition]
			if first, _, err := record.Split(batches); !known && err == nil {
				offsets.From = first.BaseOffset
			}
			offsets.To = max(offsets.To, r.segmentEndOffsets[file])
			offsetsToReplay[file.partition] = offsets
			return nil
		})
		f.Close()
		if err != nil {
			return JournalState{}, err
		}
		if n > 0 {
			bytesToReplay[r.name(file)] = n
		}
	}
	contradicted := map[kafka.TopicPartition]*commitlog.Damage{}
	for tp := range r.filesOf {
		err := r.compareWithLog(tp)
		if damage, ok := errors.AsType[*commitlog.Damage](err); ok {
			contradicted[tp] = damage
		} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return JournalState{}, err
		}
	}
	return JournalState{
		BytesToReplay: bytesToReplay, OffsetsToReplay: offsetsToReplay, MissingLogs: r.missingDirs, Mismatched: mismatched, Contradicted: contradicted, RequiredEndOffsets: r.logEndOffsets, BadFrames: bad,
	}, nil
}
