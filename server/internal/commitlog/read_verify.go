package commitlog

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/logged"
)

// A fetch of recent appends sends the bytes of a file without inspecting them. Batches that were neither written nor verified within
// segment.TrustPeriod may have been corrupted on the disk since, and most consumers check no CRC. So those batches are verified before
// they are served. Reads of a range that is found corrupt are refused from then on.

// VerifyReadsAt makes every read that begins at offset verify its batches, even those that have just been written. The leader calls
// it for a follower that makes no progress. It replaces the offset of an earlier call.
func (l *Log) VerifyReadsAt(offset int64) { l.verifyAt.Store(offset + 1) }

// segmentRead is the part of a read that finds where its batches end, in the segment in which they begin.
type segmentRead struct {
	seg           *segment.Segment
	offset, limit int64 // as requested
	// position is where the first batch begins, and first the offset at which it is expected.
	position, first int64
	size, maxBytes  int64
	minOne          bool
	// stop is the position after the last batch below limit, and next the offset there. stop is -1 if that is not known.
	stop, next int64
}

// readEnd is where a read ends. The zero value is that of a read without batches.
type readEnd struct {
	position, next int64
	hitMaxBytes    bool
}

func (r *segmentRead) maxPosition() int64 { return r.position + min(r.maxBytes, r.size-r.position) }

// trustedEnd finds the end of a read without verifying batches. ok is false unless all bytes on which the result rests were written or
// verified a moment ago.
func (r *segmentRead) trustedEnd(closed bool, now time.Duration) (end readEnd, ok bool, err error) {
	if r.seg.HasUnverifiedBytes(r.position, r.position+1, now) {
		return end, false, nil
	}
	// A consumer that received a malformed header could not name its offset. Only reads of closed segments look for one, so that reading
	// the end of a log needs no system call besides sending it.
	known := r.stop >= 0 && r.stop <= r.maxPosition()
	if known && !closed {
		return readEnd{position: r.stop, next: r.next}, !r.seg.HasUnverifiedBytes(r.position, r.stop, now), nil
	}
	maxPosition := r.maxPosition()
	if known {
		maxPosition = r.position // only the first header is read
	}
	stop, next, first, err := r.seg.FindReadEnd(r.position, maxPosition, r.size, r.limit)
	switch {
	case segment.IsBadBatch(err), errors.Is(err, segment.ErrIndexCorrupt):
		return end, false, nil
	case err != nil:
		return end, false, err
	case known:
		stop, next = r.stop, r.next
	case next < 0: // the first batch is larger than maxBytes, or reaches limit
		if shown := first.Length > 0 && first.LastOffset() < r.limit; !r.minOne || !shown {
			return readEnd{hitMaxBytes: shown}, true, nil
		}
		stop, next = first.End(), first.NextOffset()
	}
	return readEnd{stop, next, !known && next < r.limit && stop < r.size}, !r.seg.HasUnverifiedBytes(r.position, stop, now), nil
}

// verifiedEnd finds the end of a read by verifying its batches. The read ends before a bad batch. If that is the first, the error is a
// *segment.UnknownRange.
func (r *segmentRead) verifiedEnd(f io.ReaderAt, v *readVerifier, now time.Duration) (end readEnd, err error) {
	maxPosition := r.maxPosition()
	if r.stop >= 0 {
		maxPosition = min(maxPosition, r.stop)
	}
	batches, err := r.seg.Batches(f, segment.Walk{From: r.first, Position: r.position, MaxPosition: max(maxPosition, 1), MinOne: r.minOne, BadSectors: true})
	if err != nil {
		return end, err
	}
	defer batches.Close()
	transactional := false
	for next := r.offset; next < r.limit; next = end.next {
		b, err := batches.Next()
		if err == nil && b.LastOffset() < r.limit {
			err = v.check(r.seg, b, next)
		}
		if err == nil && b.LastOffset() < r.limit {
			end.position, end.next, transactional = b.End(), b.NextOffset(), transactional || b.Transactional()
			continue
		}
		u, unknown := errors.AsType[*segment.UnknownRange](err)
		if unknown && end.position == 0 && !u.Overlaps(next, segment.UnknownEnd) { // stray bytes that can hold no record
			r.position, end.next = u.End, next
			continue
		}
		if err != nil && err != io.EOF && (!unknown || end.position == 0) {
			return readEnd{}, err
		}
		end.hitMaxBytes = err != nil && max(end.position, r.position) < r.size && end.position != r.stop
		break
	}
	if end.position == r.stop && end.next < r.next && v.allowsGapAt(end.next) {
		end.next = r.next
	}
	if transactional { // before other reads can skip these batches
		r.seg.Txns.NoteTransactional()
	}
	if end.position > r.position {
		r.seg.MarkChecked(r.position, end.position, now)
	}
	return end, nil
}

// readVerifier checks what segment.Batches cannot know: where the log may have gaps, and which leader epochs its batches have.
type readVerifier struct {
	gapsBelow int64 // gaps that begin below this offset are allowed
	chain     batchChain
}

func (l *Log) newReadVerifier(h *hotState, segs []*segment.Segment) *readVerifier {
	v := &readVerifier{gapsBelow: max(l.compactedBelow.Load(), l.copiedGapsBelow.Load()), chain: l.epochChain(h, segs)}
	if l.Config().Compact {
		v.gapsBelow = math.MaxInt64
	}
	return v
}

func (v *readVerifier) allowsGapAt(offset int64) bool { return offset < v.gapsBelow }

// epochChain returns a batchChain that only compares the leader epochs of batches with the log's epoch cache. The batches may lie
// anywhere in the log.
func (l *Log) epochChain(h *hotState, segs []*segment.Segment) batchChain {
	flushed := l.flushed.Load() // read before the epochs, so that they cover every batch below it
	l.viewMu.Lock()
	generation, known, start := l.truncationGeneration, h.epochs.entries, l.start.Load()
	l.viewMu.Unlock()
	return batchChain{epoch: record.NoLeaderEpoch, epochs: known, epochsValidBelow: math.MaxInt64, resolveEpochMismatch: l.epochMismatchResolver(h, generation, segs, known, start, flushed)}
}

// check checks a good batch that should have the offset next. The error is a *segment.UnknownRange.
func (v *readVerifier) check(seg *segment.Segment, b *segment.Batch, next int64) error {
	if b.Magic < 2 {
		return nil
	}
	from, to, problem := b.BaseOffset, b.NextOffset(), ""
	if b.BaseOffset > next && !v.allowsGapAt(next) {
		from, to, problem = next, b.BaseOffset, fmt.Sprintf("base offset %d where %d must follow", b.BaseOffset, next)
	} else if problem = v.chain.wrongEpoch(b); problem == "" {
		return nil
	}
	cause := &record.CorruptError{Offset: b.BaseOffset, Reason: problem}
	return &segment.UnknownRange{From: from, To: to, File: seg.Log.Path(), Position: b.Position, End: b.End(), Cause: cause}
}

// unknownRangeError is the error of a read or a search whose result depends on an unknown range.
type unknownRangeError struct{ *Damage }

func (e *unknownRangeError) Unwrap() error { return e.Damage }

// reportUnknown records the damage if err is about an unknown range, and then returns an *unknownRangeError. The caller must have made
// sure that the log has not changed during the read.
func (l *Log) reportUnknown(err error) error {
	u, ok := errors.AsType[*segment.UnknownRange](err)
	if !ok {
		return err
	}
	d := l.damageOf(u)
	l.addDamage(d, nil) // the segments of a loaded log know their ends
	return &unknownRangeError{d}
}

// addDamage adds d to the known damage, so that reads of its offsets fail, and logs it. It ignores deleted records.
func (l *Log) addDamage(d *Damage, segs []*segment.Segment) {
	if 0 <= d.To && d.To <= max(d.From, l.start.Load()) || !l.mergeDamage([]error{d}, segs) {
		return
	}
	// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a copy.
	l.logger.Error("a log segment is corrupt: fetches of the affected offsets fail with CORRUPT_MESSAGE, and the rest of the partition "+
		"is served. Check the disk, and run `millrace doctor`", logged.HasOwnFinding, "partition", l.tp, "err", d)
}

// mergeDamage adds the *Damage errors in found to the known damage, and reports whether any of them is new.
func (l *Log) mergeDamage(found []error, segs []*segment.Segment) (added bool) {
	for {
		known, all := l.damages.Load(), []Damage(nil)
		if known != nil {
			all = slices.Clone(*known)
		}
		n := len(all)
		for _, d := range boundDamage(found, segs) {
			if !slices.ContainsFunc(all, func(k Damage) bool { return k.From <= d.From && d.To <= k.To && k.lostBytes >= d.lostBytes }) {
				all = append(all, d)
			}
		}
		if len(all) == n {
			return false
		}
		slices.SortStableFunc(all, func(a, b Damage) int { return cmp.Compare(a.From, b.From) })
		if l.damages.CompareAndSwap(known, &all) {
			return true
		}
	}
}

// Damaged reports whether a part of the log is known to be corrupt or missing, so that reads of it are refused.
func (l *Log) Damaged() bool { return l.damages.Load() != nil }

// KnownDamage returns the first such range as a *Damage, or nil.
func (l *Log) KnownDamage() error {
	if known := l.damages.Load(); known != nil {
		return new((*known)[0])
	}
	return nil
}
