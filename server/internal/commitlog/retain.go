package commitlog

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// Retain deletes what the configuration does not keep: whole segments, the oldest first, that lie below the high
// watermark and are too old or too many bytes. Their files are renamed now and unlinked by the first Retain after
// file.delete.delay.ms. It also forgets producers that were idle for too long, and transactions that the high watermark
// has passed. freed is the bytes of log that were taken out now. NextRetention says when files wait to be unlinked.
// With Options.SavesStart only the log's start moves, and StartSaved takes the segments out.
//
// A cold log in which nothing can be due is not touched.
func (l *Log) Retain(now time.Time, highWatermark int64) (freed int64, err error) {
	c := l.Config()
	if !l.Hot() && !l.retentionDue(&c, now) {
		return 0, nil
	}
	_, err = l.wake()
	if err == nil {
		err = l.ExpireProducers(now)
	}
	if err == nil {
		err = l.syncDirIfChanged()
	}
	if err != nil {
		return 0, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	h, err := l.writable()
	if err == nil {
		err = l.checkActiveExists(h)
	}
	if err != nil {
		return 0, err
	}
	l.viewMu.Lock()
	h.forgetCompletedTxns(highWatermark)
	l.viewMu.Unlock()
	if err := l.unlinkDue(h, now, c.FileDeleteDelay); err != nil {
		return 0, err
	}
	n, err := l.deletable(h, &c, now, highWatermark)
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
	return l.retire(h, min(n, l.segmentsBelowSavedStart(h)), now.UnixMilli()+c.FileDeleteDelay.Milliseconds())
}

// StartSaved says that a start of the log was saved durably: the segments that lie wholly below it go now, as with Retain.
// Had they gone earlier, a log that comes back from a crash would look as if it had lost its first segments.
func (l *Log) StartSaved(start int64, now time.Time) (freed int64, err error) {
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
	return l.retire(h, l.segmentsBelowSavedStart(h), now.UnixMilli()+l.Config().FileDeleteDelay.Milliseconds())
}

// StartUnsaved reports whether the log's start is above the one that was saved last.
func (l *Log) StartUnsaved() bool { return l.start.Load() > l.savedStart.Load() }

// SavedStart is the start that the log would have after a crash.
func (l *Log) SavedStart() int64 { return min(l.start.Load(), l.savedStart.Load()) }

// segmentsBelowStart counts the segments that lie wholly below the log's start.
func (l *Log) segmentsBelowStart(h *hotState) int { return h.segmentsBelow(l.start.Load()) }

// segmentsBelowSavedStart counts the segments that can be deleted: they lie below the log's start and below the start that was saved last, so they
// are not needed even after a crash.
func (l *Log) segmentsBelowSavedStart(h *hotState) int { return h.segmentsBelow(l.SavedStart()) }

// segmentsBelow counts the segments that lie wholly below an offset; the last one never does.
func (h *hotState) segmentsBelow(offset int64) (n int) {
	for n+1 < len(h.segs) && h.segs[n+1].Base <= offset {
		n++
	}
	return n
}

// retentionDue uses the few numbers that a cold log keeps to report whether a segment may have to be deleted.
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

// retainedSince returns the time in ms from which retention counts the age of a segment. For a tiered log that is at most its last write:
// object storage keeps the records, so a timestamp in the future need not hold this segment and all later ones on the disk. mu is held.
func (l *Log) retainedSince(h *hotState, seg *segment.Segment, tiered bool) (int64, error) {
	times, err := l.timesOfLocked(h, seg)
	if tiered {
		return min(times.largest, seg.Modified().UnixMilli()), err
	}
	return times.largest, err
}

// deletable counts the segments from the oldest on that may go.
func (l *Log) deletable(h *hotState, c *Config, now time.Time, highWatermark int64) (int, error) {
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
			largest, err := l.retainedSince(h, seg, c.Tiered)
			if err != nil {
				return 0, l.fail("look for what retention.ms deletes", err)
			}
			due = now.UnixMilli()-largest > c.RetentionMs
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

// retire takes the first n segments out of the log. at is when their files may be unlinked, in ms; 0 leaves that to
// the next Retain. mu is held.
func (l *Log) retire(h *hotState, n int, at int64) (freed int64, err error) {
	if n == 0 {
		return 0, nil
	}
	l.assertStartSaved(h.segs[n].Base)
	old := h.segs[:n]
	// Readers see them go first, so that none finds a file by a name that it has no more.
	for _, seg := range old {
		freed += seg.Size()
	}
	oldest, err := l.timesOfLocked(h, h.segs[n])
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

// scheduleDelete renames the files of segments that have left the log, and lists them for unlinkDue. If the disk has no space for a name, it unlinks
// them now: a later truncation or compaction would miss them, and a start would take them for a part of the log. mu is held.
func (l *Log) scheduleDelete(h *hotState, segs []*segment.Segment, seq uint32, at int64) error {
	for _, seg := range segs {
		err := seg.Retire()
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

// syncSnapshotsUpTo makes the snapshots up to the segment that is going to be the first durable: the batches below, which
// could be replayed instead, are about to go. A checkpoint has mostly done so long ago. Until the files are unlinked
// all those snapshots stay, since a power loss may bring back some of the segments.
func (l *Log) syncSnapshotsUpTo(h *hotState, base int64) error {
	if !slices.ContainsFunc(h.unsyncedSnapshots, func(o int64) bool { return o <= base }) {
		return nil
	}
	if h.pending != nil && h.pending.offset <= base {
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

// syncDirIfChanged makes the names of the files in the directory durable.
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

// UnlinkRetired removes the files of retired segments now, whatever file.delete.delay.ms says: the disk is full.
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
	return l.unlinkDue(l.hot, farFuture, 0)
}

// unlinkDue removes the files of segments that were taken out long enough ago, if that is durable. mu is held.
func (l *Log) unlinkDue(h *hotState, now time.Time, delay time.Duration) error {
	l.viewMu.Lock()
	synced := h.dirSynced
	l.viewMu.Unlock()
	kept := h.pendingDeletes[:0]
	for _, d := range h.pendingDeletes {
		if due := now.Add(delay).UnixMilli(); d.at == 0 || d.at > due { // the clock was set back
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

// dropOldSnapshots removes the snapshots that no replay begins with any more. Of those up to the first segment the newest
// is wanted.
func (l *Log) dropOldSnapshots(h *hotState) {
	base, newest := h.segs[0].Base, int64(-1)
	for _, o := range h.snapshots {
		if o <= base {
			newest = max(newest, o)
		}
	}
	l.dropSnapshots(h, func(o int64) bool { return o < newest })
}

// NextRetention is when files that wait to be unlinked may be; ok is false when none waits. The zero time means that
// the next Retain sets it.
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

// AssignEpoch notes that a leader epoch begins at an offset. An epoch that is known already changes nothing.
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

// EndOffsetForEpoch returns the largest epoch known that is not above the one asked for, and the offset where it
// ended; for the latest epoch that is the log's end. -1 and -1 when it is not known.
func (l *Log) EndOffsetForEpoch(epoch int32) (foundEpoch int32, end int64) {
	h, err := l.wakeWithRetry()
	if err != nil {
		return -1, -1
	}
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return h.epochs.endOf(epoch, l.end.Load())
}

// EpochAt returns the leader epoch of the record at an offset, or that the next record would have; -1 when it is
// older than all we know.
func (l *Log) EpochAt(offset int64) int32 {
	h, err := l.wakeWithRetry()
	if err != nil {
		return -1
	}
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return epochAt(h.epochs.entries, offset)
}
