package commitlog

import (
	"errors"
	"io/fs"
	"math"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// dirContents lists the files in a partition's directory, by the offsets in their names.
type dirContents struct {
	logs             []int64        // base offsets, ascending
	indexes          map[int64]bool // whether the segment with that base offset has an offset index
	snapshots        []int64        // ascending
	retired          []int64        // base offsets of segments that were being deleted
	copiedGapsBelow  int64          // the highest offset in the name of a .gaps file (gaps.go)
	unflushed        []int64        // the offsets in the names of .unflushed files (unflushed.go)
	hasTxnChecksums  bool           // TxnChecksumFile exists
	hasSegmentRecord bool           // SegmentRecordFile exists
}

// listAndCleanDir lists the directory, and finishes the work that a shutdown or a crash has interrupted. It removes temporary files,
// files that were being deleted and incomplete compaction output. Complete compaction output replaces the segments that it covers.
func (l *Log) listAndCleanDir() (dirContents, error) {
	c := dirContents{indexes: map[int64]bool{}}
	entries, err := l.fs().ReadDir(l.Dir())
	if err != nil {
		return c, err
	}
	minCleaned := int64(math.MaxInt64)
	var swaps []int64
	var drop, indexFiles []string
	for _, e := range entries {
		name := e.Name()
		offset, kind, state, ok := segment.ParseFileName(name)
		switch {
		case strings.HasPrefix(name, spillFile) || strings.HasSuffix(name, ".tmp"):
			drop = append(drop, name)
		case name == TxnChecksumFile:
			c.hasTxnChecksums = true
		case name == SegmentRecordFile:
			c.hasSegmentRecord = true
		case !ok:
			c.copiedGapsBelow = max(c.copiedGapsBelow, gapsFileOffset(name))
			if from, ok := offsetInName(name, unflushedSuffix); ok {
				c.unflushed = append(c.unflushed, from)
			}
		case state == segment.DeletedSuffix:
			if kind == segment.LogSuffix {
				c.retired = append(c.retired, offset)
			}
			drop = append(drop, name)
		case state == segment.CleanedSuffix:
			minCleaned = min(minCleaned, offset)
			drop = append(drop, name)
		case state == segment.SwapSuffix && kind == segment.LogSuffix:
			swaps = append(swaps, offset)
		case state == segment.SwapSuffix:
			drop = append(drop, name) // the index is rebuilt from its segment
		case kind == segment.LogSuffix:
			c.logs = append(c.logs, offset)
		case kind == segment.SnapshotSuffix:
			c.snapshots = append(c.snapshots, offset)
		default:
			c.indexes[offset] = c.indexes[offset] || kind == segment.IndexSuffix
			indexFiles = append(indexFiles, name)
		}
	}
	// A segment may have been in the middle of a split into several. If some parts are incomplete (.cleaned), the original still
	// exists. The complete parts (.swap) are removed first, and durably: without the .cleaned files they would look like a finished
	// split.
	var partial []string
	swaps = slices.DeleteFunc(swaps, func(base int64) bool {
		if base >= minCleaned {
			partial = append(partial, segment.FileName(base, segment.LogSuffix)+segment.SwapSuffix)
		}
		return base >= minCleaned
	})
	if len(partial) > 0 {
		if err := errors.Join(l.remove(partial...), l.fs().SyncDir(l.Dir())); err != nil {
			return c, err
		}
	}
	if err := l.remove(drop...); err != nil {
		return c, err
	}
	for _, base := range swaps {
		if err := l.swapIn(&c, base); err != nil {
			return c, err
		}
	}
	slices.Sort(c.logs)
	slices.Sort(c.snapshots)
	return c, l.remove(slices.DeleteFunc(indexFiles, func(name string) bool { // orphaned indexes, which a crash can leave
		offset, _, _, _ := segment.ParseFileName(name)
		_, found := slices.BinarySearch(c.logs, offset)
		return found
	})...)
}

// swapIn completes an interrupted compaction: it deletes the segments whose offsets the .swap file at base covers, and renames that
// file.
func (l *Log) swapIn(c *dirContents, base int64) error {
	name := segment.FileName(base, segment.LogSuffix)
	next, err := l.endOfSwapFile(base)
	if err != nil {
		return err
	}
	kept := c.logs[:0]
	for _, old := range c.logs {
		if old < base || old >= next && old != base {
			kept = append(kept, old)
			continue
		}
		for _, suffix := range []string{segment.LogSuffix, segment.IndexSuffix, segment.TimeIndexSuffix, segment.TxnIndexSuffix} {
			if err := l.remove(segment.FileName(old, suffix)); err != nil {
				return err
			}
		}
		delete(c.indexes, old)
	}
	c.logs = append(kept, base)
	// The old segment with the same base offset may be deleted already, while its indexes still exist.
	for _, suffix := range []string{segment.IndexSuffix, segment.TimeIndexSuffix, segment.TxnIndexSuffix} {
		if err := l.remove(segment.FileName(base, suffix)); err != nil {
			return err
		}
	}
	delete(c.indexes, base)
	// Make the removals durable first, so that no old segment can reappear next to the new one after a crash.
	if err := l.fs().SyncDir(l.Dir()); err != nil {
		return err
	}
	if err := l.fs().Rename(l.path(name+segment.SwapSuffix), l.path(name)); err != nil {
		return err
	}
	l.logger.Info("log recovery has completed an interrupted compaction of a segment", "partition", l.tp, "segment", base)
	return nil
}

// remove removes files from the log's directory. A missing file is not an error.
func (l *Log) remove(names ...string) error {
	for _, name := range names {
		if err := l.fs().Remove(l.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// endOfSwapFile returns the offset after the last good batch of the .swap file with a base offset, or that offset if it has none.
func (l *Log) endOfSwapFile(base int64) (next int64, err error) {
	seg := segment.New(l.handles, l.Dir(), base)
	defer seg.Close()
	seg.Log.Moved(seg.Log.Path() + segment.SwapSuffix)
	info, err := l.fs().Stat(seg.Log.Path())
	if err != nil {
		return 0, err
	}
	seg.Open(info.Size(), info.ModTime(), info.ModTime())
	next = base
	err = batchScan{from: base, to: math.MaxInt64, onUnknown: skipUnknown}.each(seg, func(b *segment.Batch, _ func() ([]byte, error)) error {
		next = b.NextOffset()
		return nil
	})
	return next, err
}
