package logdir

import (
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"path"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// commitlog.Salvage recovers the intact records of a corrupt log. This file has what it needs from the log directory of a
// stopped node.

// HasJournal reports whether the directory has a journal (the write-ahead log). A stopped node has one only if it has crashed, and
// has not been started since.
func HasJournal(fsys vfs.FS, dir string) bool {
	return slices.ContainsFunc(journalFiles[:], func(name string) bool {
		_, err := fsys.Stat(path.Join(dir, name))
		return !errors.Is(err, fs.ErrNotExist)
	})
}

// PreservedJournalFile returns the path of the file that preserves the journal entries of a damaged or missing log
// (journal_preserved.go), or "" if there is none.
func PreservedJournalFile(fsys vfs.FS, dir string, log kafka.TopicIDPartition) string {
	name := path.Join(dir, preservedFileName(log))
	if _, err := fsys.Stat(name); err != nil {
		return ""
	}
	return name
}

// RemoveFromManifest removes a log from the manifest, the summary of all logs at the last clean shutdown, so that the next start reads the
// log's files.
func RemoveFromManifest(fsys vfs.FS, dir string, tp kafka.TopicPartition) error {
	epoch, clean, err := commitlog.ReadCleanShutdown(fsys, dir)
	if err != nil || !clean {
		return err
	}
	entries, err := readManifest(fsys, dir, epoch)
	if err != nil {
		return nil // a start ignores such a manifest too
	}
	entries = slices.DeleteFunc(entries, func(e manifestEntry) bool { return e.partition == tp })
	return vfs.WriteFileAtomic(fsys, path.Join(dir, manifestFile), appendManifest(nil, epoch, entries))
}

// ReadSizes returns the size in bytes that each log had at the last clean shutdown. It returns nil without a valid manifest.
func ReadSizes(fsys vfs.FS, dir string) map[kafka.TopicPartition]int64 {
	epoch, clean, _ := commitlog.ReadCleanShutdown(fsys, dir)
	entries, err := readManifest(fsys, dir, epoch)
	if err != nil || !clean {
		return nil
	}
	sizes := make(map[kafka.TopicPartition]int64, len(entries))
	for _, e := range entries {
		sizes[e.partition] = e.summary.Size
	}
	return sizes
}

// SetLogStartOffset replaces the saved log start offset of a log.
func SetLogStartOffset(fsys vfs.FS, dir string, tp kafka.TopicPartition, id kafka.TopicID, offset int64) error {
	starts, _, err := readStarts(fsys, dir)
	if err != nil {
		return err
	}
	delete(starts, tp)
	entries := slices.AppendSeq([]savedOffset{{tp, id, offset}}, maps.Values(starts))
	slices.SortFunc(entries, func(a, b savedOffset) int { return compareNames(a.name, b.name) })
	d := &Dir{Path: dir, fs: fsys, log: slog.New(slog.DiscardHandler)}
	return d.writeStarts(entries)
}
