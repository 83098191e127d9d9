package tier

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/millrace-io/millrace/internal/kafka/record"
)

// chunkBytes is about how many bytes are fetched at once. A larger batch is one chunk.
const chunkBytes = 1 << 20

// survey reads a segment from its beginning to its end, checks it, and makes its index. newest is its greatest timestamp, -1 when it has none;
// the index gets the leader epochs that begin in the segment. visit, which may be nil, sees every batch.
func survey(ctx context.Context, s *Segment, chunkBytes int64, visit func(batch []byte) error) (x *index, newest int64, err error) {
	x = &index{base: s.Base, end: s.End, size: s.Size, aborted: s.Aborted}
	newest = -1
	next := s.Base
	buf, want := []byte(nil), chunkBytes
	for at := int64(0); at < s.Size; {
		if err := ctx.Err(); err != nil {
			return nil, 0, err
		}
		if want = min(want, s.Size-at); int64(cap(buf)) < want {
			buf = make([]byte, want)
		}
		buf = buf[:want]
		if n, err := s.Log.ReadAt(buf, at); n < len(buf) {
			if err == nil || err == io.EOF {
				err = io.ErrUnexpectedEOF
			}
			return nil, 0, fmt.Errorf("read the segment at position %d: %w", at, err)
		}
		before, rest := at, buf
		for len(rest) > 0 {
			h, after, err := record.SplitChecked(rest)
			if errors.Is(err, record.ErrTorn) && at+int64(len(rest)) < s.Size {
				break
			}
			if err == nil && (h.BaseOffset < next || h.LastOffset() >= s.End) {
				err = fmt.Errorf("%v cannot follow offset %d", &h, next-1)
			}
			if err != nil {
				return nil, 0, fmt.Errorf("%w: position %d: %w", ErrDamaged, at, err)
			}
			if visit != nil {
				if err := visit(rest[:len(rest)-len(after)]); err != nil {
					return nil, 0, err
				}
			}
			if n := len(x.chunks); n == 0 || at+int64(h.Length)-x.chunks[n-1].position > chunkBytes {
				x.chunks = append(x.chunks, chunkEntry{next, at, -1})
			}
			last := &x.chunks[len(x.chunks)-1]
			last.newest = max(last.newest, h.MaxTimestamp)
			newest = max(newest, h.MaxTimestamp)
			if n := len(x.epochs); h.LeaderEpoch >= 0 && (n == 0 || h.LeaderEpoch > x.epochs[n-1].Epoch) {
				x.epochs = append(x.epochs, Epoch{h.LeaderEpoch, h.BaseOffset})
			}
			next = h.NextOffset()
			at += int64(h.Length)
			rest = after
		}
		if want = chunkBytes; at == before { // the batch is larger
			want = 2 * int64(len(buf))
		}
	}
	return x, newest, nil
}

// chunk is whole batches as they came from the store. Their CRCs are right.
type chunk struct {
	bytes  []byte // up to the first batch that is damaged
	bounds []bound
	damage error // what is wrong with the batch behind bytes; nil where there is nothing
}

// bound is where a batch ends.
type bound struct {
	next int64 // the offset behind it
	at   int   // the position behind it
}

const boundLen = 16 // bytes of memory

// parseChunk checks what the store gave for a chunk.
func parseChunk(b []byte, size int64, offset, end int64) *chunk {
	c := &chunk{}
	if int64(len(b)) < size {
		c.damage = fmt.Errorf("%w: the object ends after %d of %d bytes", ErrDamaged, len(b), size)
	}
	for rest := b; len(rest) > 0; {
		h, after, err := record.SplitChecked(rest)
		if err == nil && (h.BaseOffset < offset || h.LastOffset() >= end) {
			err = fmt.Errorf("%v cannot follow offset %d", &h, offset-1)
		}
		if err != nil {
			c.damage = fmt.Errorf("%w: %w", ErrDamaged, err)
			break
		}
		offset, rest = h.NextOffset(), after
		c.bytes = b[:len(b)-len(rest)]
		c.bounds = append(c.bounds, bound{offset, len(c.bytes)})
	}
	return c
}

// start returns the position of a batch.
func (c *chunk) start(n int) int {
	if n == 0 {
		return 0
	}
	return c.bounds[n-1].at
}
