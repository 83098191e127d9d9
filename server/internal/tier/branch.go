package tier

import (
	"context"
	"errors"
	"math"
	"slices"
	"sort"

	"github.com/millrace-io/millrace/server/internal/logged"
)

// An unclean election makes the log branch, and the store may hold segments of several branches for the same offsets. Leader epochs tell them
// apart: two logs that have the same epoch at an offset are equal up to that offset. A leader reads only its own branch. The segments of other
// branches stay until the log start offset passes them, because a replica of such a branch may lead again.

// rowBelow returns the row of tiered segments (row.go) that precedes the local log. It walks back from the local log's start offset: the index of
// a segment that reaches an offset has the epochs before it, and those say which segments belong to the branch. Usually the first index covers
// everything.
func (l *loader) rowBelow(ctx context.Context) ([]piece, error) {
	var stretches [][]piece
	at, known, connected := l.local.Start, l.local.Epochs, true
	for at > 0 {
		s, epochs, err := l.witness(ctx, at, known)
		if err != nil {
			return nil, err
		}
		switch {
		case s == nil && epochAt(known, at-1) < 0:
			at, known = l.likelyEndBelow(at, known)
			connected = false
		case s == nil:
			if at, err = l.ownEndBelow(ctx, at, known); err != nil {
				return nil, err
			}
		case epochAt(epochs, at-1) < 0: // an old format
			if s.complete() {
				stretches = append(stretches, []piece{{s, s.base, at}})
			}
			at = s.base
		default:
			stretch, err := l.ownPieces(ctx, Local{Start: epochs[0].Start, End: at, Epochs: epochs})
			if err != nil {
				return nil, err
			}
			stretches, known, at = append(stretches, stretch), extended(known, epochs, at), epochs[0].Start
			if connected {
				l.local.Epochs = known
			}
		}
	}
	slices.Reverse(stretches)
	row := slices.Concat(stretches...)
	if l.t.broken(FillsFromOtherBranches) {
		unfit := func(s *segment) bool { return !s.complete() || s.end > l.local.Start }
		others := resolve(slices.DeleteFunc(slices.Clone(l.indexed), unfit))
		for _, own := range row {
			others = overlay(others, own)
		}
		row = others
	}
	return row, nil
}

// extended returns the known epochs, with those before them that lead up to an offset.
func extended(known, earlier []Epoch, at int64) []Epoch {
	if len(known) > 0 {
		at = min(at, known[0].Start)
	}
	return joined(earlier, at, known)
}

// latestBefore returns the latest epoch that a record before the known ones can have.
func latestBefore(known []Epoch) int32 {
	if len(known) == 0 {
		return math.MaxInt32
	}
	return known[0].Epoch
}

// witness returns a segment of the branch that reaches an offset, with the epochs of its index, or nil.
//
// A replica that began its log at this offset knows no epoch before it. If an epoch begins there too, several branches may fit. The latest
// copy then counts, unless a later leader has marked another branch.
func (l *loader) witness(ctx context.Context, at int64, known []Epoch) (*segment, []Epoch, error) {
	want, next, marked := epochAt(known, at-1), epochAt(known, at), l.branchAt(at)
	var likely *segment
	var likelyEpochs []Epoch
	fitting := make(map[int32]bool) // the branches, by their epochs before the offset
	for _, s := range slices.Backward(l.indexed) {
		if s.base > at || s.end < at {
			continue
		}
		epochs, err := l.epochsOf(ctx, s)
		if unreadable(err) {
			continue
		}
		if err != nil {
			return nil, nil, err
		}
		last := epochAt(epochs, at-1)
		switch {
		case last < 0 && s.base == at:
		case last >= 0 && (last == want || last == next), next >= 0 && s.end > at && epochAt(epochs, at) == next:
			return s, epochs, nil
		case want >= 0 || s.base == at || last > latestBefore(known):
		case likely == nil, last == marked.epoch && marked.leader > likely.copied && epochAt(likelyEpochs, at-1) != last:
			likely, likelyEpochs = s, epochs
			fallthrough
		default:
			fitting[last] = true
		}
	}
	if len(fitting) > 1 && l.before == nil {
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		l.t.options.Log.Warn("object storage has divergent histories of a partition after unclean elections: different leaders "+
			"uploaded different records for the same offsets. Consumers get the tiered segments of the history with the latest leader "+
			"epoch", logged.TieredHistoriesDiverge,
			"partition", l.tp, "below", at, "epoch", epochAt(likelyEpochs, at-1), "branches", len(fitting))
	}
	return likely, likelyEpochs, nil
}

// branchAt returns the mark of a branch at an offset. Without one, its leader is -1.
func (l *loader) branchAt(offset int64) mark {
	none := undecidedMark(branchSuffix, offset)
	if i := slices.IndexFunc(l.found.marks, none.sameObject); i >= 0 {
		return l.found.marks[i]
	}
	return none
}

// markBranch says which branch leads up to the local log, if a follower that begins its log there would choose another one when it leads.
func (l *loader) markBranch(ctx context.Context, v *view) error {
	at := l.local.Start
	i := find(v.row, at-1)
	if i == len(v.row) || v.row[i].from >= at {
		return nil
	}
	own := mark{suffix: branchSuffix, offset: at, leader: l.local.LeaderEpoch, epoch: epochAt(l.local.Epochs, at-1)}
	marked := l.branchAt(at)
	ours, theirs := v.row[i].copied, marked.leader
	if marked.epoch == own.epoch {
		ours, theirs = max(ours, marked.leader), -1
	}
	for _, s := range l.indexed {
		if s.base < at && at <= s.end && s.complete() {
			theirs = max(theirs, s.copied)
		}
	}
	if theirs <= ours || theirs > own.leader {
		return nil
	}
	l.found.marks = append(slices.DeleteFunc(l.found.marks, own.sameObject), own)
	return l.writeMark(ctx, own)
}

// ownPieces returns the row of all segments that agree with a stretch of a log.
func (l *loader) ownPieces(ctx context.Context, log Local) (row []piece, err error) {
	for _, s := range l.indexed {
		part := piece{s, max(s.base, log.Start), min(s.end, log.End)}
		if !s.complete() || part.from >= part.to {
			continue
		}
		if part.to, err = l.agreed(ctx, part, log); err != nil {
			return nil, err
		}
		if part.from < part.to {
			row = overlay(row, part)
		}
	}
	return row, nil
}

// ownEndBelow returns where the store has the branch again, below a hole that ends at an offset. If the known epochs do not reach that
// far, it returns where they begin.
func (l *loader) ownEndBelow(ctx context.Context, at int64, known []Epoch) (int64, error) {
	log := Local{Start: known[0].Start, End: at, Epochs: known}
	end := log.Start
	for _, s := range l.indexed {
		if s.base >= at || s.end <= end {
			continue
		}
		to, err := l.agreed(ctx, piece{s, s.base, min(s.end, at)}, log)
		if err != nil {
			return 0, err
		}
		if s.base < to && to < at {
			end = max(end, to)
		}
	}
	return end, nil
}

// likelyEndBelow returns the end of a segment below a hole whose epochs nothing tells, with the epoch of its last record; 0 if there
// is none. A segment with the first known epoch is certainly of the branch. Without one, the latest copy that can precede it counts.
func (l *loader) likelyEndBelow(at int64, known []Epoch) (int64, []Epoch) {
	var likely *segment
	for _, s := range l.indexed {
		if s.end >= at || s.epoch > latestBefore(known) {
			continue
		}
		if likely == nil || likely.epoch != latestBefore(known) || s.epoch == likely.epoch && s.end > likely.end {
			likely = s
		}
	}
	if likely == nil {
		return 0, nil
	}
	return likely.end, []Epoch{{likely.epoch, likely.end - 1}}
}

// adoptLatestBranch takes an empty log for one that continues the branch of the latest copy, as far as the store has it. Earlier
// leaders may have copied more, of a branch that was dropped.
func (l *loader) adoptLatestBranch(ctx context.Context) error {
	end, epoch, copied := int64(0), int32(-1), int32(-1)
	if all := byLeader(l.found.segments); len(all) > 0 { // also one that lacks an object: its offsets must not be used again
		latest := all[len(all)-1]
		end, epoch, copied = latest.end, latest.epoch, latest.copied
	}
	for _, m := range l.found.marks {
		current := m.suffix == startSuffix || m.suffix == floorSuffix
		if current && m.offset > end && (m.leader == unsigned || m.leader >= max(0, copied)) {
			end, epoch = m.offset, m.epoch
		}
	}
	for grown := true; grown; {
		grown = false
		for _, s := range slices.Backward(l.indexed) {
			if s.base > end || s.end <= end {
				continue
			}
			epochs, err := l.epochsOf(ctx, s)
			if err != nil && !unreadable(err) {
				return err
			}
			if theirs := epochAt(epochs, end-1); theirs < 0 || epoch < 0 || theirs == epoch {
				end, epoch, grown = s.end, s.epoch, true
				break
			}
		}
	}
	l.local.Start, l.local.End, l.local.Epochs = end, end, nil
	if epoch >= 0 {
		l.local.Epochs = []Epoch{{epoch, end - 1}}
	}
	return nil
}

// truncateAt ends a row within its piece i, at the first offset that contradicts the local log.
func truncateAt(row []piece, i int, offset int64, local Local) []piece {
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

// contradicts reports whether the name of a segment shows that it does not end on the branch with these epochs.
func contradicts(s *segment, epochs []Epoch) bool {
	epoch := epochAt(epochs, s.end-1)
	return epoch >= 0 && epoch != s.epoch
}

// agreed returns the offset up to which a piece holds what a log holds. It reads the index only if the segment's name is ambiguous.
func (p *Partition) agreed(ctx context.Context, part piece, log Local) (int64, error) {
	if part.end <= log.End && !contradicts(part.segment, log.Epochs) {
		return part.to, nil
	}
	epochs, err := p.epochsOf(ctx, part.segment)
	if unreadable(err) {
		return part.from, nil
	}
	return agreedBy(part, epochs, log), err
}

// agreedBy is agreed for a piece whose epochs are known. Where there is nothing to compare, the piece is right.
func agreedBy(p piece, epochs []Epoch, local Local) int64 {
	if p.to <= local.Start {
		return p.to
	}
	if local.End <= p.from {
		return p.from
	}
	low, high := max(p.from, local.Start), min(p.to, local.End)
	n := sort.Search(int(high-low), func(i int) bool {
		here := epochAt(local.Epochs, low+int64(i))
		return here >= 0 && here != epochAt(epochs, low+int64(i))
	})
	return low + int64(n)
}

// epochsOf reads the epochs of a segment's log, up to its end, from its index.
func (p *Partition) epochsOf(ctx context.Context, s *segment) ([]Epoch, error) {
	x, err := p.t.indexes.await(ctx, fetchRequest{itemKey: itemKey{s, indexChunk}, size: s.indexSize})
	if err != nil {
		return nil, p.defects.ofIndex(s, err)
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
