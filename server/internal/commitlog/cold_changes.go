package commitlog

import (
	"fmt"
	"time"

	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// The files of a cold log may have been deleted or replaced since it was last in use.

// OpenIfChanged opens a cold log whose segments differ in number or size from its summary, so that it finds out what it lacks. For any
// other log it opens no file.
func (l *Log) OpenIfChanged() error {
	if l.end.Load() == 0 || !l.isColdAndUsable() || l.filesMatchSummary() {
		return nil
	}
	_, err := l.wakeWithRetry()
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

// segmentsMatchSummary reports whether the summary of a cold log has the number and the size of these segments.
func (l *Log) segmentsMatchSummary(segs []*segment.Segment) bool {
	return len(segs) == l.NumSegments() && sizeOf(segs) == l.Size()
}

// reopenSegments opens the segments of a cold log, which must reach its end. An older copy becomes read-only: it serves the records that
// it has, and gives out no offset a second time. mu is held.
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

// EndsEarly reports whether the log is read-only because its last records are missing.
func (l *Log) EndsEarly() bool {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return l.hot != nil && l.hot.missingEnd != nil
}

// deletedSegments returns the gaps between the segments of a compacted log that has shrunk while it was cold. Only Apache Kafka leaves such
// gaps when it compacts, but the files do not say who wrote them. So the size is the only proof, and scrubs and the summary preserve it.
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
