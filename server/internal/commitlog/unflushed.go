package commitlog

import (
	"slices"

	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A power loss may lose the end of one segment and keep the next, or undo the removal of some segments and not of others. The
// resulting hole looks like a gap that Apache Kafka's compaction leaves between segments, and a follower that kept it would never
// fetch those records again. Millrace's own appends and compaction leave no gap between segments.
//
// So before a change that a power loss could turn into a hole, the log durably creates an empty file <offset>.unflushed. If recovery
// finds a gap between segments at or above that offset, and above the durable floor (the offset up to which the log is known to be
// fsynced), it truncates the log there, whatever the topic's cleanup.policy is. The file is removed when the log is closed or becomes
// cold, so it does not outlast a clean shutdown. A log without the file may have been written by Apache Kafka, and keeps its gaps.
const unflushedSuffix = ".unflushed"

// markedUnflushed reports whether an .unflushed file says that a gap between segments at offset may be the result of a power loss.
// The caller holds Log.mu, or is opening the log.
func (h *hotState) markedUnflushed(offset int64) bool {
	return slices.ContainsFunc(h.unflushed, func(from int64) bool { return from <= offset })
}

// markUnflushed records durably, in an .unflushed file, that a gap between segments at or above the offset from is the result of a
// power loss, and not of compaction. The caller holds mu.
func (l *Log) markUnflushed(h *hotState, from int64) error {
	if h.markedUnflushed(from) {
		return nil
	}
	name := l.path(segment.FileName(from, unflushedSuffix))
	err := vfs.WriteFile(l.fs(), name, nil)
	if err == nil {
		err = l.syncDirNow(h)
	}
	if err != nil {
		l.fs().Remove(name) // a leftover file is harmless
		return err
	}
	l.unmarkUnflushed(h)
	h.unflushed = []int64{from}
	return nil
}

// unmarkUnflushed removes the .unflushed files. The removal need not be durable, because what such a file says stays true. The caller
// holds mu.
func (l *Log) unmarkUnflushed(h *hotState) {
	for _, from := range h.unflushed {
		l.fs().Remove(l.path(segment.FileName(from, unflushedSuffix)))
	}
	h.unflushed = nil
}

// syncDirNow fsyncs the log's directory. The caller holds mu.
func (l *Log) syncDirNow(h *hotState) error {
	l.viewMu.Lock()
	seq := h.dirSeq
	l.viewMu.Unlock()
	if err := l.fs().SyncDir(l.Dir()); err != nil {
		return err
	}
	l.viewMu.Lock()
	h.dirSynced = max(h.dirSynced, seq)
	l.viewMu.Unlock()
	return nil
}
