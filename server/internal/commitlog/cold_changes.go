package commitlog

import (
	"fmt"
	"time"

	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// A cold log has only a Summary in memory, and has no open files. Its files may have been deleted or replaced from outside since it
// was last in use. The functions here detect that by comparing the number, total size and end offset of the segments with the
// summary.

// OpenIfChanged loads a cold log (one whose state is not in memory) if its segment files differ in number or total size from its
// Summary, so that the log finds out which records are missing. For any other log it opens no file.
func (l *Log) OpenIfChanged() error {
	if l.end.Load() == 0 || !l.isColdAndUsable() || l.filesMatchSummary() {
		return nil
	}
	_, err := l.ensureLoadedWithRetry()
	return err
}

func (l *Log) filesMatchSummary() bool {
	entries, err := l.fs().ReadDir(l.Dir())
	if err != nil {
		return false
	}
	segments, size := 0, int64(0)
	for _, e := range entries {
		if _, kind, state, ok := segment.ParseFileName(e.Name()); !ok || kind != segment.LogSuffix || state != "" {
			continue
		}
		info, err := e.Info()
		if err != nil {
			return false
		}
		segments++
		size += info.Size()
	}
	return segments == l.NumSegments() && size == l.Size()
}

// segmentsMatchSummary reports whether segs has the number of segments and the total size that the summary of the cold log records.
func (l *Log) segmentsMatchSummary(segs []*segment.Segment) bool {
	return len(segs) == l.NumSegments() && sizeOf(segs) == l.Size()
}

// reopenSegments opens the segments of a cold log, and checks that they end at the log end offset in its summary. If they end
// earlier, as after the restore of an older copy, the log becomes read-only: it serves the records that it has, and assigns no offset
// a second time. If they end later, or not above the log start offset, the error is a *Damage. The caller holds mu.
func (l *Log) reopenSegments(h *hotState, dir *dirContents, s recoveryScope) error {
	end := l.end.Load()
	found, err := l.openSegments(h, dir, s, nil, time.Time{})
	if err != nil || found == end {
		return err
	}
	d := &Damage{Partition: l.tp, From: min(end, found), To: end, File: h.active().Log.Path(), Position: h.active().Size(),
		Cause: fmt.Errorf("the log ends at offset %d where it ended at %d", found, end)}
	if found > end || found <= l.start.Load() {
		for _, seg := range h.segs {
			seg.Close()
		}
		return d
	}
	h.missingEnd = d
	return nil
}

// IsMissingLastRecords reports whether the log is read-only because its last records are missing.
func (l *Log) IsMissingLastRecords() bool {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return l.hot != nil && l.hot.missingEnd != nil
}

// deletedSegments returns the gaps between the segments of a compacted log that has shrunk while it was cold (not in use). Millrace's
// compaction leaves no gap between segments. Apache Kafka's does, and the files do not say which of the two wrote them. So the loss
// of size is the only evidence that a segment was deleted, and scrubs and the summary must preserve that evidence.
func (l *Log) deletedSegments() (gaps []*Damage) {
	known := l.damages.Load()
	if known == nil {
		return nil
	}
	for i := range *known {
		if d := &(*known)[i]; d.lostBytes > 0 && d.To > l.start.Load() {
			gaps = append(gaps, d)
		}
	}
	return gaps
}
