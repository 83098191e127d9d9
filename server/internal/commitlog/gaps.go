package commitlog

import (
	"math"
	"path"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Batches that come from another log may have gaps between their offsets, because that log was compacted. In a topic that is not compacted
// here, or not any more, such a gap would count as damage. So the log first makes an empty file <offset>.gaps durable: below that offset,
// gaps inside a segment are no damage. Gaps between segments still are, since a copy begins each segment where the last one ended.
//
// This is not the offset up to which the log is compacted: records before a gap may have been copied before the source compacted them,
// and the cleaner has yet to go through those. Apache Kafka ignores the file.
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
func (l *Log) allowGaps(h *hot, c *Config, below int64) error {
	was := l.sparse.Load()
	if below <= was || c.Compact && !c.Linked {
		return nil
	}
	if c.Compact && below < math.MaxInt64/2 { // more will come, and the policy allows them anyway: save the syncs
		below *= 2
	}
	err := vfs.WriteFile(l.fs(), l.path(segment.FileName(below, gapsSuffix)), nil)
	if err == nil {
		err = l.fs().SyncDir(l.Dir())
	}
	l.view.Lock()
	created := h.created
	l.view.Unlock()
	if err == nil && created { // the journal could bring the batches back without the directory's other files
		err = l.fs().SyncDir(path.Dir(l.Dir()))
	}
	if err != nil {
		return l.fail("note gaps", err)
	}
	l.sparse.Store(below)
	if was > 0 {
		l.fs().Remove(l.path(segment.FileName(was, gapsSuffix))) // one that stays does no harm
	}
	return nil
}
