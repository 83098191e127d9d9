package commitlog

import (
	"fmt"
	"math"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Batches that come from another log may have gaps between their offsets, because that log was compacted. In a topic that is not compacted
// here, or not any more, such a gap would count as damage. So the log first makes an empty file <offset>.gaps durable: below that offset,
// gaps inside a segment are no damage. Gaps between segments still are, since a copy begins each segment where the last one ended.
//
// This is not the offset up to which the log is compacted: records before a gap may have been copied before the source compacted them,
// and the cleaner has yet to go through those. Apache Kafka ignores the file.
//
// Release 0.6.0 writes no such file for a compacted topic. The owner passes what it knows of those gaps in Options.CopiedGaps.
const gapsSuffix = ".gaps"

// gapsFileOffset returns the offset in the name of such a file, and 0 for any other name.
func gapsFileOffset(name string) int64 {
	offset, _ := offsetInName(name, gapsSuffix)
	return offset
}

// offsetInName parses a name that is an offset and a suffix.
func offsetInName(name, suffix string) (offset int64, ok bool) {
	digits, found := strings.CutSuffix(name, suffix)
	if offset, err := strconv.ParseInt(digits, 10, 64); found && err == nil {
		return offset, true
	}
	return 0, false
}

// allowGaps prepares for batches with gaps that end at an offset. mu is held.
func (l *Log) allowGaps(h *hotState, c *Config, below int64) error {
	was := l.copiedGapsBelow.Load()
	if below <= was {
		return nil
	}
	if c.Compact && below < math.MaxInt64/2 { // more will come, and the policy allows them anyway: save the syncs
		below *= 2
	}
	err := vfs.WriteFile(l.fs(), l.path(segment.FileName(below, gapsSuffix)), nil)
	if err == nil {
		err = l.fs().SyncDir(l.Dir())
	}
	l.viewMu.Lock()
	created := h.created
	l.viewMu.Unlock()
	if err == nil && created { // the journal could bring the batches back without the directory's other files
		err = l.fs().SyncDir(path.Dir(l.Dir()))
	}
	if err != nil {
		return l.fail("note gaps", err)
	}
	l.copiedGapsBelow.Store(below)
	if was > 0 {
		l.fs().Remove(l.path(segment.FileName(was, gapsSuffix))) // one that stays does no harm
	}
	return nil
}

// maxBridgedGap bounds the segments that one batch can cause. No checksum covers its base offset.
const maxBridgedGap = 1024 * segment.MaxSpan

// bridgeGap appends empty batches until a segment that begins at the log's end can hold a copied batch. mu is held.
func (l *Log) bridgeGap(h *hotState, c *Config, next *record.Header, now time.Time) error {
	for end := l.end.Load(); next.LastOffset()-end > segment.MaxSpan; end = l.end.Load() {
		if next.BaseOffset-end > maxBridgedGap {
			return fmt.Errorf("%w: the leader of %s sent offset %d, too far beyond the log end %d", ErrUnexpectedOffset, l.tp, next.BaseOffset, end)
		}
		last := min(end+segment.MaxSpan, next.BaseOffset-1)
		if err := l.write(h, c, emptyBatch(last, h.epochs.latest()), last, record.NoTimestamp, false, false, now); err != nil {
			return err
		}
	}
	return nil
}

// emptyBatch is a batch without records or a producer, which makes its segment reach an offset.
func emptyBatch(offset int64, epoch int32) []byte {
	return record.Emptied(nil, &record.Header{
		BaseOffset: offset, LeaderEpoch: epoch, MaxTimestamp: record.NoTimestamp,
		ProducerID: record.NoProducerID, ProducerEpoch: record.NoProducerEpoch, BaseSequence: record.NoSequence,
	})
}
