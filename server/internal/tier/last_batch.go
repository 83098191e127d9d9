package tier

import (
	"bytes"
	"context"

	"github.com/millrace-io/millrace/internal/kafka/record"
)

// checkLastBatch compares the row's last batch with the local log, and truncates the row at the start of the local log if their bytes differ.
// Leader epochs do not always reveal such a difference: a node that starts on an older copy of its disk reuses them, and a cluster link's copy
// has the epochs of its source, which may send different records the second time.
func (p *Partition) checkLastBatch(ctx context.Context, row []piece, local Local) ([]piece, error) {
	first := find(row, local.Start)
	if first == len(row) || row[len(row)-1].to > local.End {
		return row, nil
	}
	start, last := max(local.Start, row[first].from), row[len(row)-1].to-1
	ours, at, err := local.soundBatch(start, last)
	if ours == nil {
		return row, err
	}
	in := row[find(row, at)]
	switch same, err := p.hasBatch(ctx, in, at, ours); {
	case same || err != nil && !unreadable(err):
		return row, err
	case at < last && (err != nil || at < in.from): // nothing contradicts the row, and it has the only sound bytes of the last batch
		return row, nil
	}
	return truncateAt(row, first, start, local), nil
}

// soundBatch returns the batch at the offset last or, if that is damaged, an earlier one from start on, with an offset in it. The steps
// double, since a damaged batch does not say where it begins.
func (l Local) soundBatch(start, last int64) (batch []byte, at int64, err error) {
	for back := int64(0); ; back = max(1, 2*back) {
		at = max(start, last-back)
		if batch, err = l.BatchAt(at); batch != nil {
			return batch, min(last, max(at, record.Batch(batch).BaseOffset())), err // it may follow a gap
		}
		if err != nil || at == start {
			return nil, at, err
		}
	}
}

// hasBatch reports whether the chunk with an offset of a piece has a batch.
func (p *Partition) hasBatch(ctx context.Context, in piece, offset int64, batch []byte) (bool, error) {
	held, err := p.t.indexes.await(ctx, fetchRequest{itemKey: itemKey{in.segment, indexChunk}, size: in.indexSize})
	if err != nil {
		return false, err
	}
	defer held.release()
	x := held.value.(*index)
	if len(x.chunks) == 0 {
		return false, nil
	}
	it, err := p.t.chunks.await(ctx, x.want(in.segment, x.find(offset)))
	if err != nil {
		return false, err
	}
	defer it.release()
	return bytes.Contains(it.value.(*chunk).bytes, batch), nil
}
