package commitlog

import (
	"fmt"
	"io"
	"math"

	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// EndOffsetForEpoch returns the largest known epoch that is not above the requested one, and its end offset. For the latest epoch
// that is the log end offset. It returns -1 and -1 if that is not known.
//
// The answer decides where a follower truncates, and the epoch file has no checksum. So an answer that rests on the file is first compared
// with the batches on both sides of that offset. The answer to a follower that has the whole log needs no read.
func (l *Log) EndOffsetForEpoch(epoch int32) (foundEpoch int32, end int64, err error) {
	h, err := l.ensureLoadedWithRetry()
	if err != nil {
		return -1, -1, err
	}
	layout := l.layout()
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	foundEpoch, end = h.epochs.endOf(epoch, l.end.Load())
	loadedEnd := min(h.endAtLoad, l.end.Load())
	boundary := loadedEnd
	if 0 <= end && end < loadedEnd {
		boundary = end
	}
	hasWholeLog := foundEpoch == epoch && boundary == loadedEnd && !h.epochBeyondEnd
	if hasWholeLog || epoch < 0 || loadedEnd <= l.start.Load() || h.checkedEpochEnds[boundary] {
		return foundEpoch, end, nil
	}
	segs := h.segs
	l.viewMu.Unlock()
	err = l.handles.RetryOnFDLimit(func() error { return l.checkEpochsAround(h, segs, boundary, loadedEnd) })
	changed := err != nil && l.changedSince(layout, 0)
	l.viewMu.Lock()
	if err != nil && !changed {
		return -1, -1, ioError(fmt.Errorf("%s: compare the leader epochs with the batches: %w", l.tp, err))
	}
	if h.checkedEpochEnds == nil {
		h.checkedEpochEnds = map[int64]bool{}
	}
	h.checkedEpochEnds[boundary] = err == nil
	foundEpoch, end = h.epochs.endOf(epoch, l.end.Load())
	return foundEpoch, end, nil
}

// checkEpochsAround compares the leader epochs of the batches before and at an offset with the epoch cache, which is corrected if the file
// was wrong. It ignores the batches from the offset limit on, and corrupt ones, which do not disprove the file.
func (l *Log) checkEpochsAround(h *hotState, segs []*segment.Segment, offset, limit int64) error {
	chain := l.epochChain(h, segs)
	from := max(offset-1, l.start.Load())
	for _, seg := range segs[find(segs, from):] {
		err := batchScan{from: from, to: math.MaxInt64, offsetsOnly: true, onUnknown: skipUnknown}.each(seg, func(b *segment.Batch, _ func() ([]byte, error)) error {
			if b.Magic == 2 && b.BaseOffset < limit {
				chain.wrongEpoch(b) // a wrong batch is reported when it is read or scrubbed
			}
			if b.LastOffset() >= min(offset, limit-1) {
				return io.EOF
			}
			return nil
		})
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}
