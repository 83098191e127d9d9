package commitlog

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// again reports whether to retry after an attempt, counted from 0, has failed: the segment was removed while it was read, or an index
// was rebuilt.
func (l *Log) again(attempt int, err error) bool {
	return attempt < 3 && (errors.Is(err, fs.ErrNotExist) || errors.Is(err, errCut) || l.heal(err))
}

// heal rebuilds the indexes of the segment that an error says are corrupt, and reports whether to try again. Kafka's
// indexes have no checksum: each entry that is used is compared with the batch that it leads to.
func (l *Log) heal(err error) bool {
	if !errors.Is(err, segment.ErrIndexCorrupt) {
		return false
	}
	healed := false
	l.handles.Patiently(func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		h, passing := l.writable()
		if passing == nil {
			healed, passing = l.healLocked(h, err)
		}
		return passing
	})
	return healed
}

// healLocked is heal for a caller that holds mu. An error means that a descriptor or space was lacking, and that nothing was changed.
func (l *Log) healLocked(h *hot, err error) (healed bool, passing error) {
	var corrupt *segment.CorruptIndexError
	if !errors.As(err, &corrupt) {
		return false, nil
	}
	for i, seg := range h.segs {
		if seg.Base != corrupt.Base {
			continue
		}
		c := l.Config()
		sealed := i < len(h.segs)-1
		l.logger.Warn("an index does not match its segment; rebuilding it", "partition", l.tp, "segment", seg.Base, "err", err)
		err := seg.Pinned(func() error {
			err := seg.Reindex(c.IndexIntervalBytes, checkBatch(seg))
			if err == nil && sealed {
				err = seg.Seal()
			}
			return err
		})
		if vfs.IsOutOfFiles(err) || IsHeld(err) {
			return false, err
		}
		h.noteUnindexed(seg)
		if err != nil {
			l.logger.Error("cannot rebuild the index of a segment; check the disk", "partition", l.tp, "segment", seg.Base, "err", err)
		}
		return err == nil, nil
	}
	return false, nil
}

// checkBatch checks the batches of one segment in isolation: their CRCs, and that offsets do not decrease.
func checkBatch(seg *segment.Segment) func(b *segment.Batch, bytes func() ([]byte, error)) error {
	next := seg.Base
	return func(b *segment.Batch, bytes func() ([]byte, error)) error {
		if b.BaseOffset < next {
			return &record.CorruptError{Offset: b.BaseOffset, Reason: fmt.Sprintf("base offset %d where %d must follow", b.BaseOffset, next)}
		}
		next = b.LastOffset() + 1
		raw, err := bytes()
		if err != nil {
			return err
		}
		return segment.CheckCRC(raw)
	}
}
