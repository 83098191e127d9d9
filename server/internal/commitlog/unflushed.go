package commitlog

import (
	"slices"

	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A power cut may lose the end of one segment and keep the next, or undo the removal of some segments and not of others. The hole
// looks like a gap that Apache Kafka's compaction leaves between segments, and a follower that kept it would never fetch those
// records again. Our own appends and compaction leave no gap between segments.
//
// So before a change that a power cut could turn into a hole, the log makes an empty file <offset>.unflushed durable. From that
// offset on, a gap between segments above the floor is the end of the log, whatever the topic's policy is. The file is removed
// when the log is closed or cools, so it does not outlast a clean stop. A log without it may come from elsewhere, and keeps its
// gaps.
const unflushedSuffix = ".unflushed"

// markedUnflushed reports whether such a file covers an offset. mu is held, or the log is being opened.
func (h *hotState) markedUnflushed(offset int64) bool {
	return slices.ContainsFunc(h.unflushed, func(from int64) bool { return from <= offset })
}

// markUnflushed makes sure that a durable file covers the offsets from one on. mu is held.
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
		l.fs().Remove(name) // one that stays does no harm
		return err
	}
	l.unmarkUnflushed(h)
	h.unflushed = []int64{from}
	return nil
}

// unmarkUnflushed removes the file. That need not be durable: what the file says stays true. mu is held.
func (l *Log) unmarkUnflushed(h *hotState) {
	for _, from := range h.unflushed {
		l.fs().Remove(l.path(segment.FileName(from, unflushedSuffix)))
	}
	h.unflushed = nil
}

// syncDirNow makes the names in the log's directory durable. mu is held.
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
