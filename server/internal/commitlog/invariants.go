package commitlog

import (
	"fmt"

	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/invariants"
)

// CheckFlushed returns an error unless the log's offsets are in order, and the bytes below the flushed offset are durable in their files or
// in a journal. It is for builds with the tag "invariants".
func (l *Log) CheckFlushed() error {
	l.view.Lock()
	defer l.view.Unlock()
	h := l.hot
	if h == nil {
		return nil
	}
	start, recovery, flushed, end := l.start.Load(), l.recovery.Load(), l.flushed.Load(), l.end.Load()
	if recovery > flushed || flushed > end || start > end {
		return fmt.Errorf("%s has the start %d, the recovery point %d, the flushed offset %d and the end %d", l.tp, start, recovery, flushed, end)
	}
	at, _ := h.marks.find(flushed)
	for i, seg := range h.segs {
		needed, durable, settled := seg.Loose()
		if seg == at.seg {
			needed = at.position
		} else if i+1 == len(h.segs) || h.segs[i+1].Base > flushed {
			continue
		}
		if !settled { // a cut is recorded as one byte that is not synced
			needed--
		}
		if durable < needed {
			return fmt.Errorf("%s is flushed up to %d, but only %d of %d bytes of the segment %d are durable",
				l.tp, flushed, durable, needed, seg.Base)
		}
	}
	return nil
}

// assertSettled runs before segments are cut or replaced. After a crash, a journal would write their old bytes over the new ones.
func (l *Log) assertSettled(segs []*segment.Segment) {
	if !invariants.Enabled {
		return
	}
	for _, seg := range segs {
		if seg.NeedsJournal() {
			invariants.Check(fmt.Errorf("the segment %d of %s is cut or replaced while it depends on the journal", seg.Base, l.tp))
		}
	}
}

// assertStartSaved runs before the segments below an offset are deleted. After a crash they would otherwise count as lost.
func (l *Log) assertStartSaved(below int64) {
	if invariants.Enabled && below > l.SavedStart() {
		invariants.Check(fmt.Errorf("the segments of %s below %d are deleted while its saved start is %d", l.tp, below, l.SavedStart()))
	}
}
