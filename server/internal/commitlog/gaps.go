package commitlog

import (
	"fmt"
	"math"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Batches that are copied from another log may have gaps between their offsets, because that log was compacted. If the topic is not
// compacted here, or not any more, such a gap would count as damage (lost records). So before it appends them, the log durably
// creates an empty file <offset>.gaps. Below that offset, gaps inside a segment are not damage. Gaps between segments still are,
// since a copy begins each segment where the previous one ended.
//
// The offset in the name is not one up to which the log is compacted: records before a gap may have been copied before the source
// compacted them, and the local cleaner has yet to process those. Apache Kafka ignores the file.
//
// Release 0.6.0 writes no such file for a compacted topic. The owner passes what it knows of those gaps in Options.CopiedGaps.
const gapsSuffix = ".gaps"

// gapsFileOffset returns the offset in the name of a .gaps file, and 0 for any other name.
func gapsFileOffset(name string) int64 {
	offset, _ := offsetInName(name, gapsSuffix)
	return offset
}

// offsetInName parses a file name that consists of an offset and the given suffix.
func offsetInName(name, suffix string) (offset int64, ok bool) {
	digits, found := strings.CutSuffix(name, suffix)
	if offset, err := strconv.ParseInt(digits, 10, 64); found && err == nil {
		return offset, true
	}
	return 0, false
}

// allowGaps records durably, in a .gaps file, that gaps between the offsets below the given one are not lost records. It must precede
// the append of batches with gaps. The caller holds mu.
func (l *Log) allowGaps(h *hotState, c *Config, below int64) error {
	was := l.copiedGapsBelow.Load()
	if below <= was {
		return nil
	}
	if c.Compact && below < math.MaxInt64/2 { // the policy allows gaps anyway, so cover future ones too, which saves fsyncs
		below *= 2
	}
	err := vfs.WriteFile(l.fs(), l.path(segment.FileName(below, gapsSuffix)), nil)
	if err == nil {
		err = l.fs().SyncDir(l.Dir())
	}
	l.viewMu.Lock()
	created := h.newDirUnsynced
	l.viewMu.Unlock()
	// A file in a new directory is durable only once the directory's own entry in its parent is.
	if err == nil && created {
		err = l.fs().SyncDir(path.Dir(l.Dir()))
	}
	if err != nil {
		return l.fail("note gaps", err)
	}
	l.copiedGapsBelow.Store(below)
	if was > 0 {
		l.fs().Remove(l.path(segment.FileName(was, gapsSuffix))) // a leftover file is harmless
	}
	return nil
}

// maxBridgedGap is the widest gap that bridgeGap fills. It limits the number of segments that one batch can create, because no
// checksum covers the batch's base offset.
const maxBridgedGap = 1024 * segment.MaxRelativeOffset

// bridgeGap handles a gap before the copied batch next that is wider than a segment's range of offsets (segment.MaxRelativeOffset). It
// appends empty batches until a segment that begins at the log end offset can hold that batch. The caller holds mu.
func (l *Log) bridgeGap(h *hotState, c *Config, next *record.Header, now time.Time) error {
	for end := l.end.Load(); next.LastOffset()-end > segment.MaxRelativeOffset; end = l.end.Load() {
		if next.BaseOffset-end > maxBridgedGap {
			return fmt.Errorf("%w: the leader of %s sent offset %d, too far beyond the log end %d", ErrUnexpectedOffset, l.tp, next.BaseOffset, end)
		}
		last := min(end+segment.MaxRelativeOffset, next.BaseOffset-1)
		if err := l.write(h, c, emptyBatch(last, h.epochs.latest()), last, record.NoTimestamp, false, false, now); err != nil {
			return err
		}
	}
	return nil
}

// emptyBatch returns a batch without records or a producer. Its purpose is to extend a segment up to offset.
func emptyBatch(offset int64, epoch int32) []byte {
	return record.Emptied(nil, &record.Header{
		BaseOffset: offset, LeaderEpoch: epoch, MaxTimestamp: record.NoTimestamp,
		ProducerID: record.NoProducerID, ProducerEpoch: record.NoProducerEpoch, BaseSequence: record.NoSequence,
	})
}
