package commitlog

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// Retention deletes a segment in three steps. It raises the log start offset. Once the log's owner (package logdir) has saved that
// offset durably, the segment is retired: it leaves the log, and its files are renamed to .deleted. They are unlinked after
// file.delete.delay.ms.

// Retain applies retention.ms and retention.bytes. It deletes whole segments, the oldest first, and only below the high watermark.
// Their files are renamed now, and are unlinked by the first Retain after file.delete.delay.ms; NextRetention says when that is. With
// Options.SavesStart, Retain only raises the log start offset, and MarkStartOffsetSaved removes the segments. freed is the size of
// the segments that this call has removed from the log. Retain also expires idle producers, and forgets the completed transactions
// that the high watermark has passed.
//
// A cold log, whose state is not in memory, is loaded only if its summary shows that a segment may have to be deleted.
func (l *Log) Retain(now time.Time, highWatermark int64) (freed int64, err error) {
	c := l.Config()
	if !l.Hot() && !l.retentionDue(&c, now) {
		return 0, nil
	}
	h, err := l.ensureLoaded()
	if err == nil {
		err = l.ExpireProducers(now)
	}
	if err == nil {
		err = l.syncDirIfChanged()
	}
	if err != nil {
		return 0, err
	}
	if c.Delete && c.RetentionMs >= 0 {
		l.verifyTimesBefore(h, now.UnixMilli()-c.RetentionMs)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	h, err = l.writable()
	if err == nil {
		err = l.checkActiveExists(h)
	}
	if err != nil {
		return 0, err
	}
	l.viewMu.Lock()
	h.forgetCompletedTxns(highWatermark)
	l.viewMu.Unlock()
	if err := l.unlinkExpiredDeletes(h, now, c.FileDeleteDelay); err != nil {
		return 0, err
	}
	n, err := l.countDeletableSegments(h, &c, now, highWatermark)
	if err != nil || n == 0 {
		return 0, err
	}
	if n == len(h.segs) {
		if err := l.roll(h, now); err != nil {
			return 0, err
		}
		if n == len(h.segs) {
			return 0, nil
		}
	}
	base := h.segs[n].Base
	l.viewMu.Lock()
	if base > l.start.Load() {
		l.moveStart(h, base, &c)
	}
	l.viewMu.Unlock()
	return l.retireSegments(h, min(n, l.segmentsBelowSavedStart(h)), now.UnixMilli()+c.FileDeleteDelay.Milliseconds())
}

// MarkStartOffsetSaved tells the log that its owner (package logdir) has durably saved start as its log start offset. The segments wholly
// below it are now deleted, as by Retain. If they were deleted before the save, a crash would leave a log that seems to have lost its
// first segments.
func (l *Log) MarkStartOffsetSaved(start int64, now time.Time) (freed int64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if start <= l.savedStart.Load() {
		return 0, nil
	}
	l.savedStart.Store(start)
	h := l.hot
	if h == nil || l.isClosed() || l.Err() != nil {
		return 0, nil
	}
	return l.retireSegments(h, l.segmentsBelowSavedStart(h), now.UnixMilli()+l.Config().FileDeleteDelay.Milliseconds())
}

// HasUnsavedStartOffset reports whether the log start offset has advanced since it was last saved durably (MarkStartOffsetSaved).
func (l *Log) HasUnsavedStartOffset() bool { return l.start.Load() > l.savedStart.Load() }

// SavedStart returns the log start offset that the log would have after a crash.
func (l *Log) SavedStart() int64 { return min(l.start.Load(), l.savedStart.Load()) }

// segmentsBelowStart counts the segments that lie wholly below the log start offset.
func (l *Log) segmentsBelowStart(h *hotState) int { return h.segmentsBelow(l.start.Load()) }

// segmentsBelowSavedStart counts the segments that can be deleted: they lie below both the current and the saved log start offset, so
// they are not needed even after a crash.
func (l *Log) segmentsBelowSavedStart(h *hotState) int { return h.segmentsBelow(l.SavedStart()) }

// segmentsBelow counts the segments that lie wholly below offset. The active segment never counts.
func (h *hotState) segmentsBelow(offset int64) (n int) {
	for n+1 < len(h.segs) && h.segs[n+1].Base <= offset {
		n++
	}
	return n
}

// retentionDue reports whether a segment may have to be deleted. It uses only the summary, so that a cold log need not be loaded.
func (l *Log) retentionDue(c *Config, now time.Time) bool {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	if !c.Delete || l.size == 0 {
		return false
	}
	if c.RetentionMs >= 0 && (now.UnixMilli()-l.oldestTime > c.RetentionMs || c.Tiered && l.oldestTime > now.UnixMilli()) {
		return true
	}
	return c.RetentionBytes >= 0 && l.size > c.RetentionBytes && (l.segments.Load() > 1 || c.RetentionBytes == 0)
}

// verifyTimesBefore checks the time indexes of the oldest segments, as far as they seem to be older than thresholdMs. That can read most
// of a segment, so it is done before Retain takes mu, for which appends wait. Each segment keeps its result. After an error,
// isOlderThan repeats the check, and handles the error.
func (l *Log) verifyTimesBefore(h *hotState, thresholdMs int64) {
	l.viewMu.Lock()
	segs := h.segs
	l.viewMu.Unlock()
	for _, seg := range segs {
		if indexed, err := readTimes(seg); err != nil || indexed.largest >= thresholdMs {
			return
		}
		if _, err := l.timesOf(seg); err != nil {
			return
		}
	}
}

// isOlderThan reports whether the time from which retention counts the age of a segment lies before thresholdMs. For a tiered log that
// is at most the time of its last write: object storage keeps the records, so a timestamp in the future need not keep this segment and
// all later ones on the local disk. The time index alone can show that a segment is not older, but only its batches show that it is.
// The caller holds mu.
func (l *Log) isOlderThan(h *hotState, seg *segment.Segment, thresholdMs int64, tiered bool) (bool, error) {
	times, err := l.indexedTimesLocked(h, seg)
	if err != nil {
		return false, err
	}
	if tiered && seg.Modified().UnixMilli() < thresholdMs {
		return true, nil
	}
	if times.max.Timestamp >= thresholdMs {
		return false, nil
	}
	times, err = l.timesOfLocked(h, seg)
	return err == nil && times.largest < thresholdMs, err
}

// countDeletableSegments returns how many of the oldest segments retention may delete.
func (l *Log) countDeletableSegments(h *hotState, c *Config, now time.Time, highWatermark int64) (int, error) {
	excess := l.Size() - c.RetentionBytes
	start, end := l.start.Load(), l.end.Load()
	for i, seg := range h.segs {
		size, last := seg.Size(), i == len(h.segs)-1
		next := h.nextBase(i, end)
		if next > highWatermark || last && size == 0 {
			return i, nil
		}
		due := !last && next <= start
		if c.Delete && !due && c.RetentionMs >= 0 {
			var err error
			if due, err = l.isOlderThan(h, seg, now.UnixMilli()-c.RetentionMs, c.Tiered); err != nil {
				return 0, l.fail("look for what retention.ms deletes", err)
			}
		}
		if c.Delete && !due && c.RetentionBytes >= 0 {
			due = excess-size >= 0
		}
		if !due {
			return i, nil
		}
		excess -= size
	}
	return len(h.segs), nil
}

// retireSegments removes the first n segments from the log, and renames their files to .deleted. The parameter at is the time in ms from
// which the files may be unlinked; if it is 0, the next Retain sets that time. The caller holds mu.
func (l *Log) retireSegments(h *hotState, n int, at int64) (freed int64, err error) {
	if n == 0 {
		return 0, nil
	}
	l.assertStartSaved(h.segs[n].Base)
	old := h.segs[:n]
	// The segments leave the list before their files are renamed, so that no reader opens a file by its old name.
	for _, seg := range old {
		freed += seg.Size()
	}
	oldest, err := l.indexedTimesLocked(h, h.segs[n])
	if err != nil {
		return 0, l.fail("retire a segment", err)
	}
	if err := l.syncSnapshotsUpTo(h, h.segs[n].Base); err != nil {
		return 0, l.fail("make a producer snapshot durable", err)
	}
	l.viewMu.Lock()
	h.segs = slices.Clone(h.segs[n:])
	l.size -= freed
	l.oldestTime = oldest.largest
	h.dirty = slices.DeleteFunc(slices.Clone(h.dirty), func(s *segment.Segment) bool { return slices.Contains(old, s) })
	h.dirSeq++
	seq := h.dirSeq
	l.viewMu.Unlock()
	h.unsyncedIndexes = slices.DeleteFunc(h.unsyncedIndexes, func(s *segment.Segment) bool { return slices.Contains(old, s) })
	l.segments.Store(int32(len(h.segs)))
	return freed, l.scheduleDelete(h, old, seq, at)
}

// scheduleDelete renames the files of segments that have left the log to .deleted, and lists them for unlinkExpiredDeletes. If the disk
// is too full for the rename, it unlinks them now. If they kept their names, a later truncation or compaction would miss them, and the
// next startup would take them for a part of the log. The caller holds mu.
func (l *Log) scheduleDelete(h *hotState, segs []*segment.Segment, seq uint32, at int64) error {
	for _, seg := range segs {
		err := seg.RenameToDeleted()
		switch {
		case err == nil:
			h.pendingDeletes = append(h.pendingDeletes, pendingDelete{seg, seq, at})
		case IsFull(err):
			err = seg.Remove()
		}
		if err != nil {
			return l.failPermanently("retire a segment", err)
		}
	}
	return nil
}

// syncSnapshotsUpTo makes the producer snapshots up to base durable, which is about to become the base offset of the first segment.
// Once the earlier batches are deleted, the producer state cannot be replayed from them. Usually a checkpoint has fsynced the
// snapshots long ago. All of them are kept until the segments' files are unlinked, since a power loss may undo some of the deletions.
func (l *Log) syncSnapshotsUpTo(h *hotState, base int64) error {
	if !slices.ContainsFunc(h.unsyncedSnapshots, func(o int64) bool { return o <= base }) {
		return nil
	}
	if h.pendingSnapshot != nil && h.pendingSnapshot.offset <= base {
		if err := l.completeSnapshot(h); err != nil {
			return err
		}
	}
	for _, o := range h.unsyncedSnapshots {
		if o > base {
			continue
		}
		if err := l.syncSnapshot(h, l.Dir(), o); err != nil {
			return err
		}
	}
	if err := l.fs().SyncDir(l.Dir()); err != nil {
		return err
	}
	h.unsyncedSnapshots = slices.DeleteFunc(h.unsyncedSnapshots, func(o int64) bool { return o <= base })
	return nil
}

// syncDirIfChanged fsyncs the log's directory if its entries have changed since the last fsync.
func (l *Log) syncDirIfChanged() error {
	l.viewMu.Lock()
	h, dir := l.hot, l.dir
	if h == nil || h.dirSeq == h.dirSynced || l.failed != nil {
		l.viewMu.Unlock()
		return nil
	}
	seq := h.dirSeq
	l.viewMu.Unlock()
	if err := l.fs().SyncDir(dir); err != nil {
		if l.isClosed() {
			return nil // it was deleted meanwhile
		}
		return l.fail("sync the directory", err)
	}
	l.viewMu.Lock()
	h.dirSynced = max(h.dirSynced, seq)
	l.viewMu.Unlock()
	return nil
}

// UnlinkRetired unlinks the files of deleted segments now, without waiting for file.delete.delay.ms. It is for a full disk.
func (l *Log) UnlinkRetired() error {
	if !l.Hot() {
		return nil
	}
	if err := l.syncDirIfChanged(); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.hot == nil || l.isClosed() || l.Err() != nil {
		return nil
	}
	return l.unlinkExpiredDeletes(l.hot, farFuture, 0)
}

// unlinkExpiredDeletes unlinks the files of deleted segments whose delay has passed, and whose rename to .deleted is durable. The caller
// holds mu.
func (l *Log) unlinkExpiredDeletes(h *hotState, now time.Time, delay time.Duration) error {
	l.viewMu.Lock()
	synced := h.dirSynced
	l.viewMu.Unlock()
	kept := h.pendingDeletes[:0]
	for _, d := range h.pendingDeletes {
		if due := now.Add(delay).UnixMilli(); d.at == 0 || d.at > due { // the time is not set yet, or the clock was set back
			d.at = due
		}
		if d.at > now.UnixMilli() || d.seq > synced {
			kept = append(kept, d)
			continue
		}
		if err := d.seg.Remove(); err != nil {
			return l.fail("unlink a deleted segment", err)
		}
	}
	clear(h.pendingDeletes[len(kept):])
	if h.pendingDeletes = kept; len(kept) == 0 {
		l.dropOldSnapshots(h)
	}
	return nil
}

// dropOldSnapshots removes the producer snapshots that no replay can begin with any more. Of those at or below the base offset of the
// first segment, only the newest is needed.
func (l *Log) dropOldSnapshots(h *hotState) {
	base, newest := h.segs[0].Base, int64(-1)
	for _, o := range h.snapshots {
		if o <= base {
			newest = max(newest, o)
		}
	}
	l.dropSnapshots(h, func(o int64) bool { return o < newest })
}

// NextRetention returns the earliest time at which the files of a deleted segment may be unlinked. ok is false if no files wait. The
// zero time means that the next Retain sets the time.
func (l *Log) NextRetention() (at time.Time, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.hot == nil {
		return time.Time{}, false
	}
	for _, d := range l.hot.pendingDeletes {
		t := time.Time{}
		if d.at != 0 {
			t = time.UnixMilli(d.at)
		}
		if !ok || t.Before(at) {
			at, ok = t, true
		}
	}
	return at, ok
}

// AssignEpoch records that a leader epoch begins at the offset start. An epoch that is known already changes nothing.
func (l *Log) AssignEpoch(epoch int32, start int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	h, err := l.writable()
	if err != nil {
		return err
	}
	if epoch < 0 || start < 0 {
		return fmt.Errorf("epoch %d at offset %d of %s: %w", epoch, start, l.tp, kafka.InvalidRequest)
	}
	l.assignEpoch(h, epoch, start)
	return nil
}

// EpochAt returns the leader epoch of the record at offset; at the log end offset that is the latest epoch. It returns -1 if the
// offset precedes all known epochs.
func (l *Log) EpochAt(offset int64) (int32, error) {
	h, err := l.ensureLoadedWithRetry()
	if err != nil {
		return -1, err
	}
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return epochAt(h.epochs.entries, offset), nil
}
