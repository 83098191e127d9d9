package commitlog

import (
	"errors"
	"io/fs"

	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Kafka's index files have no checksum. So each entry that is used is compared with the batch that it points to, and a mismatch is a
// segment.ErrIndexCorrupt. The functions here rebuild such an index from its segment while the log is in use, so that the operation
// can be retried.

// shouldRetryRead reports whether to retry a read that has failed with err: its segment was removed or truncated during the read, or
// a corrupt index has now been rebuilt. attempt counts from 0, and there are at most three retries.
func (l *Log) shouldRetryRead(attempt int, err error) bool {
	return attempt < 3 && (errors.Is(err, fs.ErrNotExist) || errors.Is(err, errTruncated) || l.rebuildCorruptIndex(err))
}

// rebuildCorruptIndex rebuilds the indexes of the segment that err names as corrupt, and reports whether the caller should try again.
// For any other error it returns false. The caller must not hold mu.
func (l *Log) rebuildCorruptIndex(err error) bool {
	if !errors.Is(err, segment.ErrIndexCorrupt) {
		return false
	}
	rebuilt := false
	l.withRepairLock(func(h *hotState) (transient error) {
		rebuilt, transient = l.rebuildCorruptIndexLocked(h, err)
		return transient
	})
	return rebuilt
}

// rebuildCorruptIndexLocked rebuilds the indexes of the segment that err names as corrupt, and reports whether it has. transient is
// an error if no file descriptor or no disk space was free; the call may then be repeated. The caller holds mu.
func (l *Log) rebuildCorruptIndexLocked(h *hotState, err error) (rebuilt bool, transient error) {
	var corrupt *segment.CorruptIndexError
	if !errors.As(err, &corrupt) {
		return false, nil
	}
	seg := h.segs[find(h.segs, corrupt.Base)]
	if seg.Base != corrupt.Base {
		return false, nil
	}
	err = l.rebuildIndexes(h, seg, err)
	if vfs.IsOutOfFiles(err) || IsDiskFullForBuffered(err) {
		return false, err
	}
	return err == nil, nil
}

// rebuildIndexes rebuilds the offset index and the time index of a segment. They cover the good batches, and the unknown
// ranges between those are recorded as damage. The caller holds mu.
func (l *Log) rebuildIndexes(h *hotState, seg *segment.Segment, cause error) error {
	// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a copy.
	l.logger.Warn("an index does not match its segment; rebuilding it", "partition", l.tp, "segment", seg.Base, "err", cause)
	err := l.reindex(seg, h.segs)
	if vfs.IsOutOfFiles(err) || IsDiskFullForBuffered(err) {
		return err
	}
	h.noteUnsyncedIndexes(seg)
	if err != nil {
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		l.logger.Error("cannot rebuild the index of a segment; check the disk",
			logged.IndexNotRebuilt, "partition", l.tp, "segment", seg.Base, "err", err)
	}
	return err
}

// reindex rebuilds the offset index and the time index of one of the log's segments.
func (l *Log) reindex(seg *segment.Segment, segs []*segment.Segment) error {
	if err := seg.BeginIndexRebuild(); err != nil {
		return err
	}
	return seg.WithOpenFiles(func() error { // a lack of file descriptors must not stop the rebuild halfway
		unknown, err := seg.Reindex(l.Config().IndexIntervalBytes)
		for _, u := range unknown {
			l.addDamage(l.damageOf(u), segs)
		}
		if err != nil {
			return err
		}
		return finishIndexRebuild(seg, seg == segs[len(segs)-1])
	})
}

// finishIndexRebuild writes rebuilt indexes, and renames the time index back from the temporary name that it has during a rebuild. On
// a full disk the entries stay in memory, so that retention can still free space.
func finishIndexRebuild(seg *segment.Segment, active bool) error {
	if !active {
		if err := seg.Seal(); err != nil && !IsFull(err) {
			return err
		}
	}
	return seg.CommitIndexRebuild()
}

// segmentTimes has the greatest timestamp of a segment in two forms. max has it with its offset, and is -1 if the records have no
// timestamps. largest is what retention uses: the same timestamp, or else the time of the last write.
type segmentTimes struct {
	max     segment.TimeEntry
	largest int64
	// incomplete says that max and the time index lack the timestamps of an unknown range.
	incomplete bool
}

func readTimes(seg *segment.Segment) (times segmentTimes, err error) {
	if times.max, err = seg.MaxTime(); err == nil {
		times.largest, err = seg.LargestTimestamp()
		times.incomplete = seg.TimesIncomplete()
	}
	return times, err
}

// timesOf returns the greatest timestamp of a segment, as its batches confirm it. That may be the first use of its indexes, so it
// rebuilds corrupt ones. The caller must not hold mu. If the segment has left the log meanwhile, the result may describe the segment
// that has replaced it.
func (l *Log) timesOf(seg *segment.Segment) (segmentTimes, error) {
	times, err := readTimes(seg)
	if err == nil {
		if err := seg.VerifyMaxTime(); errors.Is(err, segment.ErrIndexCorrupt) {
			l.rebuildCorruptIndex(err) // the timestamp is known even if this fails
		} else if err != nil {
			return times, err
		}
		times, err = readTimes(seg)
	}
	if !errors.Is(err, segment.ErrIndexCorrupt) {
		return times, err
	}
	err = l.withRepairLock(func(h *hotState) (err error) {
		times, err = l.timesOfLocked(h, h.segs[find(h.segs, seg.Base)])
		return err
	})
	return times, err
}

// timesOfLocked is timesOf for a caller that holds mu.
func (l *Log) timesOfLocked(h *hotState, seg *segment.Segment) (segmentTimes, error) {
	times, err := l.indexedTimesLocked(h, seg)
	if err != nil {
		return times, err
	}
	if err := seg.VerifyMaxTime(); errors.Is(err, segment.ErrIndexCorrupt) {
		l.rebuildIndexes(h, seg, err) // the timestamp is known even if this fails
	} else if err != nil {
		return times, err
	}
	return readTimes(seg)
}

// indexedTimesLocked returns the greatest timestamp in the time index of a segment, and first rebuilds the indexes if that entry is
// wrong. The index may be incomplete, so the result may only decide when to look at the segment again. The caller holds mu.
func (l *Log) indexedTimesLocked(h *hotState, seg *segment.Segment) (segmentTimes, error) {
	times, err := readTimes(seg)
	if !errors.Is(err, segment.ErrIndexCorrupt) {
		return times, err
	}
	if err := l.rebuildIndexes(h, seg, err); err != nil {
		return times, err
	}
	return readTimes(seg)
}

// withRepairLock runs repair with mu held, on behalf of a reader. If no file descriptor is free, it releases mu, waits and retries.
func (l *Log) withRepairLock(repair func(*hotState) error) error {
	return l.handles.RetryOnFDLimit(func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		h, err := l.writable()
		if err != nil {
			return err
		}
		return repair(h)
	})
}
