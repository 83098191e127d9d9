package commitlog

import (
	"fmt"
	"time"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// What tiered storage needs of a log: the segments that are not appended to any more, as files.

// ClosedSegment is a segment that is not appended to any more.
type ClosedSegment struct {
	Base, End  int64 // End is the base of the next one
	Size       int64 // bytes
	NewerBytes int64 // bytes of the log in newer segments
	// Newest is the greatest timestamp in ms, or when the segment was last written to where its records have none.
	Newest int64

	seg         *segment.Segment
	truncations uint32
	listed      fileLayout
}

// ClosedFrom lists the closed segments in order, from the one that an offset belongs to on.
func (l *Log) ClosedFrom(offset int64) (closed []ClosedSegment, err error) {
	err = l.readConsistently(offset, func() (err error) {
		closed, err = l.closedFrom(offset)
		return err
	})
	return closed, ioError(err)
}

func (l *Log) closedFrom(offset int64) ([]ClosedSegment, error) {
	listed, truncations := l.layout(), l.segmentTruncations.Load()
	segs, err := l.segmentsFrom(offset)
	if err != nil {
		return nil, err
	}
	closed := make([]ClosedSegment, len(segs)-1)
	newerBytes := segs[len(segs)-1].Size()
	for i := len(closed) - 1; i >= 0; i-- {
		times, err := l.timesOf(segs[i])
		if err != nil {
			return nil, err
		}
		closed[i] = ClosedSegment{Base: segs[i].Base, End: segs[i+1].Base, Size: segs[i].Size(), NewerBytes: newerBytes, Newest: times.largest,
			seg: segs[i], truncations: truncations, listed: listed}
		newerBytes += closed[i].Size
	}
	return closed, nil
}

// OpenClosed returns the bytes of a closed segment, to be released, and its aborted transactions. The bytes stay readable when retention
// deletes the segment; after a truncation inside the log reads of them fail. After ErrReplaced the caller lists the segments again.
func (l *Log) OpenClosed(c *ClosedSegment) (wire.Range, []AbortedTxn, error) {
	var s Slice
	var aborted []AbortedTxn
	f, err := c.seg.Log.View()
	if err == nil {
		s.Range = &fileRange{log: l, seg: c.seg, truncations: c.truncations, file: f, length: int(c.Size)}
		aborted, err = l.AbortedTxns(c.Base, c.End)
	}
	switch {
	case l.changedSince(c.listed, c.End-1) || c.End <= c.listed.start:
		err = ErrReplaced
	case err != nil:
		err = ioError(fmt.Errorf("open the segment %d of %s: %w", c.Base, l.tp, err))
	default:
		return s.Range, aborted, nil
	}
	s.Release()
	return nil, nil, err
}

// SizeFrom is how many bytes of the log lie in the segment that an offset belongs to, and in newer ones.
func (l *Log) SizeFrom(offset int64) (int64, error) {
	segs, err := l.segmentsFrom(offset)
	if err != nil {
		return 0, ioError(err)
	}
	return sizeOf(segs), nil
}

// CloseOlder closes the active segment when its youngest record is older than a time in ms, and committed. A log that nothing is
// appended to would otherwise keep its last segment for ever, since only closed segments are copied and deleted.
func (l *Log) CloseOlder(than, highWatermark int64, now time.Time) error {
	l.viewMu.Lock()
	idle := l.size == 0 || l.hot == nil && l.maxTime >= than && l.maxTime <= now.UnixMilli()
	l.viewMu.Unlock()
	if idle || l.end.Load() > highWatermark {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	h, err := l.writable()
	if err != nil {
		return err
	}
	active := h.active()
	if active.Size() == 0 || l.end.Load() > highWatermark {
		return nil
	}
	newest, err := l.retainedSince(h, active, true)
	if err != nil {
		return l.fail("look for the age of the active segment", err)
	}
	if newest >= than {
		return nil
	}
	return l.roll(h, now)
}
