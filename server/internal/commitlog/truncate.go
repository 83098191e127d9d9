package commitlog

import (
	"math"
	"os"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// Readers and flushes run without Log.mu, so every truncation increments Log.truncationGeneration. Work that began at an earlier
// generation notices that, and is repeated or has no effect.

// TruncateTo truncates the log so that it ends with the last batch that lies wholly below offset. The producer state and the leader
// epochs return to their state at that point. A flush that is in progress has no effect. An offset at or above the log end offset
// removes no record, but still removes the epochs that begin at or after it.
func (l *Log) TruncateTo(offset int64) error {
	return l.handles.RetryOnFDLimit(func() error { return l.truncateTo(offset, anyWriter) })
}

func (l *Log) truncateTo(offset int64, w writerRole) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer l.setActivity(Truncating)()
	if err := l.mayWrite(w); err != nil {
		return err
	}
	h, err := l.writable()
	if err != nil {
		return err
	}
	if offset >= l.end.Load() {
		l.viewMu.Lock()
		h.epochs.truncateEnd(offset)
		l.lastEpoch.Store(h.epochs.latest())
		l.viewMu.Unlock()
		return nil
	}
	if offset < h.segs[0].Base {
		return l.restartAt(h, offset)
	}
	i := find(h.segs, offset)
	seg := h.segs[i]
	// The segment becomes the active one, and its indexes may not have been used yet.
	times, err := l.indexedTimesLocked(h, seg)
	if err == nil {
		err = l.rebuildCorruptTxnIndex(h, seg)
	}
	if err != nil {
		return l.fail("truncate", err)
	}
	end, b, ok, err := l.findTruncationPoint(h, seg, offset)
	if err != nil {
		return err
	}
	removed, begun := h.segs[i+1:], false
	if len(removed) > 0 {
		if err := l.markUnflushed(h, min(seg.Base, l.flushed.Load())); err != nil {
			return l.fail("truncate", err)
		}
	}
	l.assertNotJournaled(h.segs)
	defer l.beginRemoval()()
	err = seg.WithOpenFiles(func() (err error) {
		begun = true
		// Remove the newest segment first, so that a kill in between leaves a log without a hole.
		for j := len(removed) - 1; j >= 0; j-- {
			if err := removed[j].Remove(); err != nil {
				return err
			}
		}
		if ok {
			l.segmentTruncations.Add(1) // before the bytes are removed, so that a reader that gets other bytes notices
			if err := seg.TruncateToPosition(b.Position, end); err != nil {
				return err
			}
			// Fsync now. A power loss that undid the truncation and kept a later segment would join the old records to the new ones
			// undetectably.
			if err := seg.Log.Sync(); err != nil {
				return err
			}
		}
		times, err = l.timesOfLocked(h, seg)
		return err
	})
	if err != nil && !begun {
		return l.fail("truncate", err)
	}
	if err != nil {
		return l.failPermanently("truncate", err)
	}

	size := sizeOf(h.segs[:i+1])
	l.viewMu.Lock()
	h.segs = slices.Clone(h.segs[:i+1])
	h.epochs.truncateEnd(end)
	l.setTruncatedEnd(h, end)
	l.start.Store(min(l.start.Load(), end))
	l.size, l.maxTime = size, times.max.Timestamp
	if i == 0 {
		l.oldestTime = times.largest
	}
	h.dirty = slices.DeleteFunc(slices.Clone(h.dirty), func(s *segment.Segment) bool { return slices.Contains(removed, s) })
	if ok {
		l.segmentTruncations.Add(1) // again, since a reader may have found positions meanwhile that no longer exist
		h.noteDirty(seg)
	}
	h.producersStale = h.producers.mayNeedReload() || len(h.unknownProducers) > 0 || slices.ContainsFunc(h.snapshots, func(o int64) bool { return o > end })
	l.viewMu.Unlock()
	h.unsyncedIndexes = slices.DeleteFunc(h.unsyncedIndexes, func(s *segment.Segment) bool { return slices.Contains(removed, s) })
	h.noteUnsyncedIndexes(seg)
	l.segments.Store(int32(len(h.segs)))

	if err := l.reloadStaleProducers(h); err != nil {
		return err
	}
	return h.unknownProducers.from(l.start.Load()).err()
}

// EndAfterTruncation returns the log end offset that TruncateTo(offset) would leave. That is below offset if a batch or a gap spans it.
func (l *Log) EndAfterTruncation(offset int64) (end int64, err error) {
	err = l.handles.RetryOnFDLimit(func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		h, err := l.writable()
		if err != nil {
			return err
		}
		end = min(offset, l.end.Load())
		if h.segs[0].Base < offset && offset < l.end.Load() {
			end, _, _, err = l.findTruncationPoint(h, h.segs[find(h.segs, offset)], offset)
		}
		return err
	})
	return end, err
}

// findTruncationPoint returns the log end offset after a truncation at offset, which lies in seg. b is the first batch to be removed
// from seg, if ok is true. The caller holds mu.
//
// The log never ends inside a gap that compaction has left, because no file would record that offset. The next load would find an earlier
// end than the durable floor, the recovery point or the summary, and take the difference for damage.
func (l *Log) findTruncationPoint(h *hotState, seg *segment.Segment, offset int64) (end int64, b segment.Batch, ok bool, err error) {
	b, ok, err = seg.Find(offset)
	if err != nil {
		rebuilt, transient := l.rebuildCorruptIndexLocked(h, err)
		if transient != nil {
			return 0, b, false, ioError(transient)
		}
		if rebuilt {
			b, ok, err = seg.Find(offset)
		}
	}
	first := offset
	if err == nil && ok {
		first, err = firstOffset(seg, &b)
	}
	if err == nil {
		end, err = seg.EndBelow(min(offset, first))
	}
	if err != nil {
		return 0, b, false, l.fail("truncate", err)
	}
	return end, b, ok, nil
}

// setTruncatedEnd updates the in-memory state that every kind of truncation changes, for the new log end offset end. The caller holds
// mu and viewMu.
func (l *Log) setTruncatedEnd(h *hotState, end int64) {
	l.truncationGeneration++
	l.end.Store(end)
	l.bufferedEnd.Store(min(l.bufferedEnd.Load(), end))
	l.flushed.Store(min(l.flushed.Load(), end))
	l.recoveryPoint.Store(min(l.recoveryPoint.Load(), end))
	if l.savedStart.Load() != math.MaxInt64 { // a saved start above the new end must not allow the deletion of new segments
		l.savedStart.Store(min(l.savedStart.Load(), end))
	}
	l.lastEpoch.Store(h.epochs.latest())
	h.boundaries.clear()
	h.txnRebuilder.forget()
	h.dirSeq++
	kept := h.completedTxns[:0]
	for _, t := range h.completedTxns {
		if t.last < end {
			kept = append(kept, t)
		}
	}
	h.completedTxns = kept
}

// reloadStaleProducers reloads the producer state if a truncation has made it stale. After an error it may be called again. The
// caller holds mu.
func (l *Log) reloadStaleProducers(h *hotState) error {
	if !h.producersStale {
		return nil
	}
	if err := l.reloadProducers(h, l.end.Load()); err != nil {
		return err
	}
	l.viewMu.Lock()
	h.producersStale = false
	l.viewMu.Unlock()
	return nil
}

// reloadProducers restores the producer state as it was at end, the new log end offset. The caller holds mu.
func (l *Log) reloadProducers(h *hotState, end int64) error {
	afterEnd := func(o int64) bool { return o > end }
	if h.interimSnapshot > end {
		h.interimSnapshot = -1
	}
	if err := l.dropSnapshots(h, afterEnd); err != nil {
		return l.fail("remove a producer snapshot", err)
	}
	if err := l.completeSnapshot(h); err != nil {
		return l.fail("write a producer snapshot", err)
	}
	h.producers.close()
	h.producers = l.newProducers()
	// Trust the transaction indexes up to end instead of rebuilding them from the snapshot on. That snapshot may lie below the
	// recovery point, and the index entries there must stay durable.
	if err := l.loadProducers(h, h.snapshots, recoveryScope{recoveryPoint: end, clean: len(h.snapshots) > 0}, time.Time{}); err != nil {
		return err
	}
	l.firstOpenTxn.Store(h.producers.firstOngoing())
	return nil
}

// TruncateFullyAndStartAt removes all records. The log is then empty, and begins at offset.
func (l *Log) TruncateFullyAndStartAt(offset int64) error { return l.truncateFully(offset, anyWriter) }

func (l *Log) truncateFully(offset int64, w writerRole) error {
	return l.handles.RetryOnFDLimit(func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		defer l.setActivity(Truncating)()
		if err := l.mayWrite(w); err != nil {
			return err
		}
		h, err := l.writable()
		if err != nil {
			return err
		}
		return l.restartAt(h, offset)
	})
}

// restartAt empties the log, and makes it begin at offset. It creates the new segment's file before it removes the old ones, since no
// file descriptor may be free afterwards. The caller holds mu.
func (l *Log) restartAt(h *hotState, offset int64) error {
	c, emptyFile := l.Config(), l.path(restartFile)
	if err := l.markUnflushed(h, 0); err != nil {
		return l.fail("truncate", err)
	}
	if err := l.makeFile(emptyFile, &c); err != nil {
		return l.fail("truncate", err)
	}
	l.assertNotJournaled(h.segs)
	defer l.beginRemoval()()
	if err := l.replaceAll(h, emptyFile, offset); err != nil {
		return l.failPermanently("truncate", err)
	}
	seg := segment.New(l.handles, l.Dir(), offset)
	seg.Open(0, time.Time{}, time.Time{})
	seg.Jitter = l.jitter(offset, &c)
	h.producers.close()
	h.producers = l.newProducers()
	l.firstOpenTxn.Store(-1)

	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	h.segs, h.dirty, h.unsyncedIndexes, h.interimSnapshot = []*segment.Segment{seg}, nil, nil, -1
	if len(h.epochs.entries) > 0 {
		h.epochs.entries, h.epochs.changed = nil, true
	}
	h.epochs.dropBelowStart()
	l.setTruncatedEnd(h, offset)
	for _, o := range []interface{ Store(int64) }{&l.start, &l.flushed, &l.recoveryPoint} {
		o.Store(offset)
	}
	h.completedTxns, h.unknownProducers = nil, nil
	l.size, l.maxTime, l.oldestTime = 0, record.NoTimestamp, record.NoTimestamp
	l.segments.Store(1)
	return nil
}

// replaceAll removes all segments, and renames the file emptyFile so that it becomes the only segment, which begins at offset. The
// order protects against a power loss. The first segment is removed last, and the new one is durable before it has a successor: a log
// that kept only later segments would seem to begin there, as if retention had deleted the rest. The producer snapshots are also
// removed before the first segment, or a transaction in one of them would stay open in the new log forever. The change cannot be
// abandoned halfway, so both fsyncs wait for a free file descriptor. The caller holds mu.
func (l *Log) replaceAll(h *hotState, emptyFile string, offset int64) error {
	syncDir := func() error { return l.fs().SyncDir(l.Dir()) }
	for j, seg := range slices.Backward(h.segs) {
		if j == 0 && (len(h.segs) > 1 || len(h.snapshots) > 0) {
			if err := l.dropSnapshots(h, func(int64) bool { return true }); err != nil {
				return err
			}
			if err := l.handles.RetryOnFDLimit(syncDir); err != nil {
				return err
			}
		}
		if err := seg.Remove(); err != nil {
			return err
		}
	}
	if err := l.handles.NewHandle(emptyFile).Rename(l.path(segment.FileName(offset, segment.LogSuffix))); err != nil {
		return err
	}
	return l.handles.RetryOnFDLimit(syncDir)
}

// restartFile is the temporary name of the empty segment that replaces all others in a full truncation. The next startup removes one
// that a crash has left.
const restartFile = "restart.tmp"

func (l *Log) makeFile(name string, c *Config) error {
	f, err := l.fs().OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o644)
	if err != nil {
		return err
	}
	defer f.Close()
	if !c.Preallocate {
		return nil
	}
	return f.Preallocate(0, c.SegmentBytes)
}

// AdvanceStart raises the log start offset, as for DeleteRecords. The records below offset cannot be read any more, and the segments
// wholly below it are deleted; with Options.SavesStart that happens once the owner has saved the offset. An offset above the log end
// offset is OFFSET_OUT_OF_RANGE, and one below the current start does nothing.
func (l *Log) AdvanceStart(offset int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	h, err := l.writable()
	if err != nil {
		return err
	}
	if end := l.end.Load(); offset > end {
		return kafka.OffsetOutOfRange.Errorf("the records of %s below offset %d cannot be deleted: the log ends at %d", l.tp, offset, end)
	}
	if offset <= l.start.Load() {
		return nil
	}
	c := l.Config()
	l.viewMu.Lock()
	l.moveStart(h, offset, &c)
	l.viewMu.Unlock()
	_, err = l.retireSegments(h, l.segmentsBelowSavedStart(h), 0)
	return err
}
