package digest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// walk checks and visits the batches that have offsets in a range. It reads as a consumer does, and continues at the log's start if
// that passes it.
func (s Source) walk(ctx context.Context, offsets verifyproto.Range, visit func(h *record.Header, batch []byte) error) error {
	var buf []byte
	var h record.Header
	for next := offsets.Low; next < offsets.High; {
		var behind int64
		var err error
		buf, behind, err = s.read(buf, next)
		if start := s.Log.StartOffset(); kafka.CodeOf(err) == kafka.OffsetOutOfRange && next < start {
			next = start
			continue
		}
		if err != nil || len(buf) == 0 {
			return err
		}
		if err := s.Limiter.Wait(ctx, len(buf)); err != nil {
			return err
		}
		for rest := buf; len(rest) > 0; {
			var after []byte
			if h, after, err = record.SplitChecked(rest); err != nil {
				return fmt.Errorf("read the batches from offset %d on: %w", next, err)
			}
			if h.BaseOffset >= offsets.High && !record.IsOld(rest) { // a compressed old message carries its last offset
				return nil
			}
			if err := visit(&h, rest[:len(rest)-len(after)]); err != nil {
				return err
			}
			rest = after
		}
		next = max(behind, next+1)
	}
	return nil
}

// read returns whole batches from an offset on, in the memory of buf, and the offset behind them.
func (s Source) read(buf []byte, offset int64) (batches []byte, next int64, err error) {
	slice, err := s.Log.Read(offset, segment.BatchWindow, s.Log.EndOffset(), true)
	if err != nil || slice.Range == nil {
		return buf[:0], offset, err
	}
	defer slice.Range.Release()
	size := slice.Range.Len()
	buf = slices.Grow(buf[:0], size)[:size]
	if n, err := slice.Range.ReadAt(buf, 0); n < size {
		return buf[:0], offset, errors.Join(io.ErrUnexpectedEOF, err)
	}
	return buf, slice.NextOffset, nil
}

// unpacker keeps the state of the decompressors from one batch to the next.
type unpacker struct{ decompressor record.Decompressor }

// each visits the records of a batch, or of an old message, that lie in a range.
func (u *unpacker) each(batch []byte, offsets verifyproto.Range, visit func(*record.Record)) error {
	all := record.Batch(batch).Records(&u.decompressor)
	if record.IsOld(batch) {
		all = record.Message(batch).Records(&u.decompressor)
	}
	var shown record.Record // escapes, so there is one for all records
	for r, err := range all {
		if err != nil {
			return err
		}
		if offsets.Has(r.Offset) {
			shown = r
			visit(&shown)
		}
	}
	return nil
}
