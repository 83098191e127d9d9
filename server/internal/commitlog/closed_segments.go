package commitlog

import (
	"fmt"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// This file gives tiered storage access to the closed segments of a log, so that it can copy them to object storage.

// ClosedSegment is a segment that is not appended to any more.
type ClosedSegment struct {
	Base, End  int64 // End is the base offset of the next segment
	Size       int64 // bytes
	NewerBytes int64 // the total size of all newer segments
	// Newest is the greatest record timestamp in ms. If the records have no timestamps, it is the time of the last write.
	Newest int64

	seg         *segment.Segment
	truncations uint32
	listed      fileLayout
}

// ClosedSegmentsFrom lists the closed segments in order, beginning with the one that contains offset.
func (l *Log) ClosedSegmentsFrom(offset int64) (closed []ClosedSegment, err error) {
	err = l.readConsistently(offset, func() (err error) {
		closed, err = l.closedSegmentsFrom(offset)
		return err
	})
	return closed, ioError(err)
}

func (l *Log) closedSegmentsFrom(offset int64) ([]ClosedSegment, error) {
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

// OpenClosedSegment returns the bytes of a closed segment, which the caller must release, and its aborted transactions. The bytes stay
// readable when retention deletes the segment, but reads fail after a truncation inside any segment of the log. After ErrSegmentsChanged
// the caller must list the segments again.
func (l *Log) OpenClosedSegment(c *ClosedSegment) (wire.Range, []AbortedTxn, error) {
	var s Slice
	var aborted []AbortedTxn
	f, err := c.seg.Log.View()
	if err == nil {
		s.Range = &fileRange{log: l, seg: c.seg, truncations: c.truncations, file: f, length: int(c.Size)}
		aborted, err = l.AbortedTxns(c.Base, c.End)
	}
	switch {
	case l.changedSince(c.listed, c.End-1) || c.End <= c.listed.start:
		err = ErrSegmentsChanged
	case err != nil:
		err = ioError(fmt.Errorf("open the segment %d of %s: %w", c.Base, l.tp, err))
	default:
		return s.Range, aborted, nil
	}
	s.Release()
	return nil, nil, err
}

// SizeFrom returns the total size of the segment that contains offset and of all newer segments.
func (l *Log) SizeFrom(offset int64) (int64, error) {
	segs, err := l.segmentsFrom(offset)
	if err != nil {
		return 0, ioError(err)
	}
	return sizeOf(segs), nil
}

// RollIfOlderThan rolls the active segment if all its records are below the high watermark, and its newest record is older than the time
// thresholdMs. An idle log would otherwise keep its last segment forever, since only closed segments are copied and deleted.
func (l *Log) RollIfOlderThan(thresholdMs, highWatermark int64, now time.Time) error {
	l.viewMu.Lock()
	idle := l.size == 0 || l.hot == nil && l.maxTime >= thresholdMs && l.maxTime <= now.UnixMilli()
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
	older, err := l.isOlderThan(h, active, thresholdMs, true)
	if err != nil {
		return l.fail("look for the age of the active segment", err)
	}
	if !older {
		return nil
	}
	return l.roll(h, now)
}
