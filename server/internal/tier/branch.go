package tier

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sort"

	"github.com/millrace-io/millrace/internal/record"
)

// An unclean election makes the log branch, and the store may hold segments of several branches for the same offsets. Leader epochs
// tell them apart: two logs that have the same epoch at an offset are equal up to that offset.

// floorOf returns the offset below which the starts in the store have deleted the records of a local log. A start of a dropped branch
// does not apply to the local records, which reuse its offsets.
func (p *Partition) floorOf(ctx context.Context, found listing, local Local) (floor int64, err error) {
	for _, start := range found.starts {
		applies := local.End == 0 || start <= local.Start
		for _, s := range found.segments {
			if !applies && s.base < start && start <= s.end {
				to, err := p.agreed(ctx, piece{s, s.base, start}, local)
				if err != nil {
					return 0, err
				}
				applies = to == start && start <= local.End
			}
		}
		if !applies {
			start = local.Start
		}
		floor = max(floor, start)
	}
	return floor, nil
}

// align returns the row that the leader of a local log serves from floor on, and the epochs up to its end.
func (p *Partition) align(ctx context.Context, segments []*segment, floor int64, local Local) ([]piece, []Epoch, error) {
	row, err := p.ownBranch(ctx, segments, local)
	if err != nil {
		return nil, nil, err
	}
	row = from(row, floor)
	for i, piece := range row {
		to, err := p.agreed(ctx, piece, local)
		if err != nil {
			return nil, nil, err
		}
		if to < piece.to {
			row = cutAt(row, i, to, local)
			break
		}
	}
	return p.checkEnd(ctx, row, local)
}

// cutAt ends a row within its piece i, at the first offset that contradicts the local log. The rest is copied again, also where it
// agrees, so that the latest copy is of this branch.
func cutAt(row []piece, i int, offset int64, local Local) []piece {
	if offset == row[i].from && offset < local.End && i > 0 && row[i-1].end > offset {
		// The other branch's segment may begin within a batch of this branch.
		i--
		offset = min(offset, max(row[i].from, local.Start))
	}
	if offset == row[i].from {
		return row[:i]
	}
	row[i].to = offset
	return row[:i+1]
}

// ownBranch makes a row of all segments. Below the local log it prefers those that lead up to the local log. Where these are deleted,
// another branch fills in, because a hole would make all older records unreadable.
func (p *Partition) ownBranch(ctx context.Context, segments []*segment, local Local) ([]piece, error) {
	row := resolve(segments)
	if len(row) == 0 {
		return nil, nil
	}
	segments = byLeader(segments)
	start, epoch := local.Start, int32(-1)
	if local.End == 0 {
		var err error
		if row, err = p.latestBranch(ctx, row, segments[len(segments)-1]); err != nil {
			return nil, err
		}
		start = row[len(row)-1].to
	} else if start > 0 {
		epoch = local.EpochAt(start)
	}
	epochs, err := p.epochsBefore(ctx, segments, start, epoch)
	if err != nil || len(epochs) == 0 {
		return row, err
	}
	branch := Local{End: start, EpochAt: func(offset int64) int32 { return epochAt(epochs, offset) }}
	var own []piece
	foreign := false
	for _, s := range segments {
		if s.base >= start {
			continue
		}
		below := piece{s, s.base, min(s.end, start)}
		to, err := p.agreed(ctx, below, branch)
		if err != nil {
			return nil, err
		}
		if foreign = foreign || to < below.to; to > s.base {
			own = append(own, piece{s, s.base, to})
		}
	}
	if foreign {
		for _, piece := range own {
			row = overlay(row, piece)
		}
	}
	return row, nil
}

// latestBranch ends a row with the branch of the latest copy. Earlier leaders may have copied more, of a branch that was dropped.
func (p *Partition) latestBranch(ctx context.Context, row []piece, latest *segment) ([]piece, error) {
	for i := find(row, latest.end); i < len(row); i++ {
		before := row[i-1]
		if row[i].copied >= before.copied {
			continue
		}
		epochs, err := p.epochsOf(ctx, row[i].segment)
		if err != nil && !unreadable(err) {
			return nil, err
		}
		if epoch := epochAt(epochs, before.to-1); row[i].from > before.to || epoch >= 0 && epoch != before.epoch {
			return row[:i], nil
		}
	}
	return row, nil
}

// epochsBefore returns the epochs of a log that begins at start with the given epoch (-1 if unknown), from the index of a segment that
// reaches start. A segment with that epoch is certainly of the same branch. Without one, the latest copy that can precede it counts.
func (p *Partition) epochsBefore(ctx context.Context, byLeader []*segment, start int64, epoch int32) ([]Epoch, error) {
	var possible []Epoch
	for _, s := range slices.Backward(byLeader) {
		if start == 0 || s.base > start || s.end < start {
			continue
		}
		epochs, err := p.epochsOf(ctx, s)
		if unreadable(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if epoch >= 0 && epochAt(epochs, start) == epoch {
			return epochs, nil
		}
		if possible == nil && s.base < start && (epoch < 0 || epochAt(epochs, start-1) <= epoch) {
			possible = epochs
		}
	}
	return possible, nil
}

// agreed returns the offset up to which a piece holds what a log holds. It reads the index only if the segment's name leaves a doubt.
func (p *Partition) agreed(ctx context.Context, part piece, log Local) (int64, error) {
	if log.End == 0 || part.to <= log.Start {
		return part.to, nil
	}
	if part.end <= log.End {
		if epoch := log.EpochAt(part.end - 1); epoch < 0 || epoch == part.epoch {
			return part.to, nil
		}
	}
	epochs, err := p.epochsOf(ctx, part.segment)
	if unreadable(err) { // a read reports it
		return part.to, nil
	}
	return agreedBy(part, epochs, log), err
}

// agreedBy is agreed for a piece whose epochs are known. Where there is nothing to compare, the piece is right.
func agreedBy(p piece, epochs []Epoch, local Local) int64 {
	if local.End == 0 || p.to <= local.Start {
		return p.to
	}
	if local.End <= p.from {
		return p.from
	}
	low, high := max(p.from, local.Start), min(p.to, local.End)
	n := sort.Search(int(high-low), func(i int) bool {
		here := local.EpochAt(low + int64(i))
		return here >= 0 && here != epochAt(epochs, low+int64(i))
	})
	return low + int64(n)
}

// checkEnd cuts the end of a row where it contradicts the local log, and returns the epochs up to there.
func (p *Partition) checkEnd(ctx context.Context, row []piece, local Local) ([]piece, []Epoch, error) {
	end := len(row)
	for n := len(row); n > 0; n-- {
		last := &row[n-1]
		epochs, err := p.epochsOf(ctx, last.segment)
		if unreadable(err) {
			p.t.options.Log.Error("the index of a tiered segment cannot be read", "partition", p.tp, "object", last.key(indexSuffix), "error", err)
			if local.Start <= last.from && last.to <= local.End {
				end = n - 1 // the local log has it still: it is copied again
			}
			continue
		}
		if err != nil {
			return nil, nil, err
		}
		to := agreedBy(*last, epochs, local)
		if to <= last.from {
			end = n - 1
			continue
		}
		if to < last.to {
			last.to, end = to, n
		}
		return row[:end], epochs[:len(epochs)-countFrom(epochs, last.to)], nil
	}
	return row[:end], nil, nil
}

// checkLastBatch ends a row where the local log begins if that log has other bytes for the row's last batch. The epochs of a copy are its
// source's, so an unclean election here begins no new one, and the source may have sent other records the second time.
func (p *Partition) checkLastBatch(ctx context.Context, row []piece, epochs []Epoch, local Local) ([]piece, []Epoch, error) {
	first := find(row, local.Start)
	if first == len(row) || row[len(row)-1].to > local.End {
		return row, epochs, nil
	}
	start, last := max(local.Start, row[first].from), row[len(row)-1].to-1
	ours, at, err := local.soundBatch(start, last)
	if ours == nil {
		return row, epochs, err
	}
	in := row[find(row, at)]
	switch same, err := p.hasBatch(ctx, in, at, ours); {
	case same || err != nil && !unreadable(err):
		return row, epochs, err
	case at < last && (err != nil || at < in.from): // nothing contradicts the row, and it has the only sound bytes of the last batch
		return row, epochs, nil
	}
	return p.checkEnd(ctx, cutAt(row, first, start, local), local)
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
	held, err := p.t.indexes.await(ctx, want{place: place{in.segment, indexPlace}, size: in.indexSize})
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

// epochsOf reads the epochs of a segment's log, up to its end, from its index.
func (p *Partition) epochsOf(ctx context.Context, s *segment) ([]Epoch, error) {
	x, err := p.t.indexes.await(ctx, want{place: place{s, indexPlace}, size: s.indexSize})
	if err != nil {
		return nil, err
	}
	defer x.release()
	return x.value.(*index).epochs, nil
}

// unreadable reports whether asking for an object again will not help.
func unreadable(err error) bool { return errors.Is(err, ErrDamaged) || errors.Is(err, ErrMissing) }

// countFrom counts the epochs that begin at an offset or behind it.
func countFrom(epochs []Epoch, offset int64) (n int) {
	for n < len(epochs) && epochs[len(epochs)-1-n].Start >= offset {
		n++
	}
	return n
}
