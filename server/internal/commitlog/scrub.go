package commitlog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"slices"
	"sort"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/logged"
)

// A scrub reads a whole log in the background to find corruption before a consumer or a follower needs the records. Each range that
// is corrupt or missing becomes a Damage. Reads of those offsets then fail with CORRUPT_MESSAGE, and the rest of the log is served.

// Limiter throttles the I/O of a scrub or of compaction.
type Limiter interface {
	// Wait returns when that many more bytes may be read, or with the context's error.
	Wait(ctx context.Context, bytes int) error
}

// maxFindings is the number of damaged places after which a scrub stops reading a log.
const maxFindings = 16

// batchChain checks that each batch continues the one before it. The first 17 bytes of a batch (base offset, length, leader epoch,
// magic) lie outside of its CRC, so these checks are their only protection: a length must lead to the next batch, offsets must be
// consecutive, and epochs must match the epoch file.
type batchChain struct {
	next        int64 // the expected base offset of the next batch
	gapsAllowed bool  // gaps between offsets are allowed, as in a compacted log
	// compactedBelow is the offset below which gaps are always allowed, since the log was once compacted up to there.
	compactedBelow int64
	// copiedGapsBelow is the offset below which gaps inside a segment are allowed, since the batches were copied with gaps (gaps.go).
	copiedGapsBelow  int64
	epoch            int32        // the highest leader epoch of the batches so far
	epochs           []EpochEntry // the entries of the epoch file
	epochsValidBelow int64        // epochs can be trusted below this offset
	// resolveEpochMismatch, if not nil, is called the first time that a batch contradicts epochs. It returns the epochs according to all
	// batches, and whether the file is wrong rather than the batch (compareEpochFileWithBatches).
	resolveEpochMismatch func() (epochs []EpochEntry, fileIsWrong bool)
}

// mayGap reports whether compaction may have removed the next expected offset, so that a gap there is allowed.
func (c *batchChain) mayGap() bool { return c.gapsAllowed || c.next < c.compactedBelow }

// mayGapInside reports whether a gap inside a segment is allowed at the next expected offset: the log was compacted there, or its
// batches were replicated from a log that was.
func (c *batchChain) mayGapInside() bool { return c.mayGap() || c.next < c.copiedGapsBelow }

// check calls report for every problem of a batch, and advances the chain past it. If bytes is nil, the CRC is not checked.
func (c *batchChain) check(b *segment.Batch, bytes []byte, report func(string)) {
	if bytes != nil {
		if err := segment.CheckCRC(bytes); err != nil {
			report(err.Error())
		}
	}
	gaps := c.mayGapInside()
	switch {
	case b.BaseOffset < c.next:
		report(fmt.Sprintf("base offset %d where %d must follow", b.BaseOffset, c.next))
	case b.BaseOffset > c.next && !gaps && b.Magic == 2:
		report(fmt.Sprintf("base offset %d where %d must follow: %d offsets are missing", b.BaseOffset, c.next, b.BaseOffset-c.next))
	}
	if b.Magic == 2 { // the old formats have no epochs
		if problem := c.wrongEpoch(b); problem != "" {
			report(problem)
		} else {
			c.epoch = max(c.epoch, b.LeaderEpoch)
		}
	}
	if b.Magic == 2 && !gaps && b.Count > 0 && b.LastOffsetDelta+1 != b.Count {
		report(fmt.Sprintf("%d records for %d offsets", b.Count, b.LastOffsetDelta+1))
	}
	c.next = b.NextOffset()
}

// wrongEpoch describes what is wrong with the leader epoch of a batch. It returns "" if the epoch is right.
func (c *batchChain) wrongEpoch(b *segment.Batch) string {
	known := epochAt(c.epochs, b.BaseOffset)
	if c.resolveEpochMismatch != nil && known >= 0 && b.LastOffset() < c.epochsValidBelow && (known != b.LeaderEpoch || known != epochAt(c.epochs, b.LastOffset())) {
		batchEpochs, fileIsWrong := c.resolveEpochMismatch()
		if c.resolveEpochMismatch = nil; fileIsWrong {
			c.epochs, known = batchEpochs, b.LeaderEpoch
		}
	}
	if known != b.LeaderEpoch && known >= 0 {
		if b.BaseOffset < c.epochsValidBelow {
			return fmt.Sprintf("leader epoch %d where the epoch file has %d", b.LeaderEpoch, known)
		}
		c.epoch = max(c.epoch, known)
	}
	if b.LeaderEpoch < c.epoch {
		return fmt.Sprintf("leader epoch %d behind epoch %d", b.LeaderEpoch, c.epoch)
	}
	return ""
}

// Scrub reads all flushed batches and checks their CRCs, offsets, lengths and epochs. It rebuilds a wrong transaction or time index,
// and makes reads of damaged offsets fail from then on. It returns the damage as one or several *Damage (use errors.As), or the context's
// error. The log can be used meanwhile. A log that was cold (not loaded in memory) is cold again afterwards.
func (l *Log) Scrub(ctx context.Context, limiter Limiter) error {
	return l.ScrubEach(ctx, limiter, func(*record.Header) {})
}

// ScrubEach verifies the log as Scrub does, and also calls visit with the header of each batch, in order. The first batch may begin
// below the log start offset.
func (l *Log) ScrubEach(ctx context.Context, limiter Limiter, visit func(*record.Header)) error {
	if !l.Hot() {
		defer l.Cool()
	}
	l.activeScans.Add(1)
	defer l.activeScans.Add(-1)
	h, err := l.ensureLoaded()
	if err != nil {
		return err
	}
	generation := l.TruncationGeneration()
	view, ok := l.scrubView(generation)
	if !ok {
		return nil
	}
	segs, start, flushed := view.segs, view.start, view.flushed
	ch := batchChain{next: segs[0].Base, gapsAllowed: l.Config().Compact, epoch: record.NoLeaderEpoch, epochsValidBelow: math.MaxInt64, resolveEpochMismatch: view.resolveEpochMismatch}
	var found []error
	if hole := l.missingBeforeSegment(start, segs[0]); hole != nil {
		found = append(found, hole)
	}
	var audit *txnAudit
	// Compaction and retention continue meanwhile, so each step looks up the segment that has the next offset now.
	for at := segs[0].Base; at < flushed && len(found) < maxFindings; {
		if view, ok = l.scrubView(generation); !ok {
			return nil
		}
		segs = view.segs
		i := find(segs, at)
		seg, next := segs[i], nextBase(segs, i, flushed)
		switch {
		case seg.Base != at: // compaction has merged the segment with earlier ones, or retention has deleted it
			ch.epoch = record.NoLeaderEpoch
		case ch.next > at || ch.next < at && !ch.mayGap():
			cause := fmt.Errorf("the segment before it ends at offset %d", ch.next)
			found = append(found, &Damage{Partition: l.tp, From: min(ch.next, at), To: max(ch.next, at), File: seg.Log.Path(), Cause: cause, missing: true})
		}
		ch.next, ch.epochs, ch.compactedBelow, ch.copiedGapsBelow = seg.Base, view.epochs, l.compactedBelow.Load(), l.copiedGapsBelow.Load()
		if ch.resolveEpochMismatch != nil { // a scrub compares the epoch file with all batches at most once
			ch.resolveEpochMismatch = view.resolveEpochMismatch
		}
		// The audit of the transaction indexes must begin at the first segment to know which transactions are open. If compaction or
		// a rebuild changes the log after that, the audit is stale, and rebuilds no index.
		if i == 0 {
			audit = l.newTxnAudit(view.version, segs, max(start, seg.Base), flushed)
		}
		audit.beginSegment(segs, i)
		more, err := l.scrubSegment(ctx, limiter, seg, &ch, audit, min(start, next), flushed, func(h *record.Header) {
			if h.LastOffset() >= at {
				visit(h)
			}
		})
		switch {
		case errors.Is(err, fs.ErrNotExist) && !l.containsSegment(seg):
			continue
		case errors.Is(err, fs.ErrNotExist):
			more = []error{&Damage{Partition: l.tp, From: ch.next, To: next, File: seg.Log.Path(), Cause: err}}
			ch.next = next
		case err != nil:
			return err
		}
		at, found = next, append(found, more...)
		if len(found) > 0 { // damaged batches prove nothing about an index
			continue
		}
		l.timesOf(seg) // this rebuilds a time index that lacks the greatest timestamp; a failure is left to its next use
		if err := audit.endScrubbedSegment(next); err != nil && !errors.Is(err, ErrSegmentsChanged) {
			if l.Err() != nil {
				return err
			}
			// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps
			// a copy.
			l.logger.Error("a transaction index cannot be checked or rebuilt, so read_committed consumers may get wrong results; fix "+
				"the cause, and run `millrace cluster verify`",
				logged.TransactionIndexUnchecked, "partition", l.tp, "segment", seg.Base, "err", err)
		}
	}
	if _, ok := l.scrubView(generation); !ok {
		return nil // the log was truncated or closed; the next scrub checks what is left
	}
	if h.missingEnd != nil {
		found = append(found, h.missingEnd)
	}
	for _, gap := range l.deletedSegments() {
		found = append(found, gap)
	}
	l.setDamage(found, segs)
	return errors.Join(found...)
}

// scrubView is a consistent snapshot of the log's state for one step of a scrub.
type scrubView struct {
	segs                 []*segment.Segment
	epochs               []EpochEntry
	resolveEpochMismatch func() ([]EpochEntry, bool)
	start, flushed       int64
	version              logVersion
}

// scrubView returns the current segments, epochs and offsets of a log that is loaded in memory. ok is false if the log was closed, or
// was truncated since TruncationGeneration returned generation.
func (l *Log) scrubView(generation uint32) (v scrubView, ok bool) {
	l.mu.Lock() // wait for a running truncation, which removes files before it increments the generation
	defer l.mu.Unlock()
	v.version = l.version()
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	h := l.hot
	if h == nil || l.closed || l.truncationGeneration != generation {
		return v, false
	}
	v.segs, v.epochs, v.start, v.flushed = h.segs, h.epochs.entries, l.start.Load(), l.flushed.Load()
	v.resolveEpochMismatch = l.epochMismatchResolver(h, generation, v.segs, v.epochs, v.start, v.flushed)
	return v, true
}

// checkSegmentFileExists returns an fs.ErrNotExist if the file of a segment was unlinked while it is open, or if the segment has left the
// log. Its name may then belong to another file.
func (l *Log) checkSegmentFileExists(seg *segment.Segment) error {
	l.mu.Lock() // compaction may be renaming it
	defer l.mu.Unlock()
	if !l.containsSegment(seg) {
		return fs.ErrNotExist
	}
	_, err := l.fs().Stat(seg.Log.Path())
	return err
}

// containsSegment reports whether a segment is currently in the log's segment list.
func (l *Log) containsSegment(seg *segment.Segment) bool {
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return l.hot != nil && slices.Contains(l.hot.segs, seg)
}

// setDamage replaces the known damage by the *Damage errors in found. Reads of exactly those offsets fail from now on.
func (l *Log) setDamage(found []error, segs []*segment.Segment) {
	if len(found) == 0 {
		l.damages.Store(nil)
		return
	}
	l.damages.Store(new(boundDamage(found, segs)))
}

// boundDamage returns the *Damage errors in found, sorted by offset, each with a known end.
func boundDamage(found []error, segs []*segment.Segment) (all []Damage) {
	for _, err := range found {
		var d *Damage
		if !errors.As(err, &d) {
			continue
		}
		known := *d
		if known.To < 0 { // the end is not known, so refuse reads up to the next segment
			known.To, known.endUnknown = math.MaxInt64, true
			for _, seg := range segs {
				if seg.Base > known.From {
					known.To = seg.Base
					break
				}
			}
		}
		known.To = max(known.To, known.From+1)
		all = append(all, known)
	}
	sort.Slice(all, func(i, j int) bool { return all[i].From < all[j].From })
	return all
}

// damagedReadError is the error of a read at an offset that is known to be damaged. A retry does not help.
type damagedReadError struct{ error }

func (u damagedReadError) Unwrap() error { return u.error }

// readError returns the error for a read at an offset within the damage.
func (d *Damage) readError(offset int64) error {
	return damagedReadError{kafka.CorruptMessage.Errorf("offset %d of %s is damaged (%s, position %d: %v) and is not served; the log of the broker "+
		"says what to do", offset, d.Partition, d.File, d.Position, d.Cause)}
}

// readableLimit lowers limit so that a read from offset ends before the next known damage. If offset itself is damaged, it returns a
// CORRUPT_MESSAGE error.
func (l *Log) readableLimit(offset, limit int64) (int64, error) {
	known, start := l.damages.Load(), l.start.Load()
	if known == nil || offset < start { // deleted records get OFFSET_OUT_OF_RANGE as usual, so the reader can reset
		return limit, nil
	}
	for i := range *known {
		switch d := &(*known)[i]; {
		// The read begins after the damage, or the damaged records were deleted. Whoever deleted them chose where the log continues.
		case offset >= d.To, d.endUnknown && start > d.From:
		case offset >= d.From:
			return 0, d.readError(offset)
		default:
			return min(limit, d.From), nil
		}
	}
	return limit, nil
}

// missingIn returns the damage of a missing segment with some of the offsets [from, to), or nil.
func (l *Log) missingIn(from, to int64) error {
	if known := l.damages.Load(); known != nil {
		for i := range *known {
			if d := &(*known)[i]; d.missing && max(d.From, from) < min(d.To, to) {
				return d
			}
		}
	}
	return nil
}

// damageBelow returns the error of a read of the first known damage in [offset, limit), or nil.
func (l *Log) damageBelow(offset, limit int64) error {
	first, err := l.readableLimit(offset, limit)
	if err == nil && first < limit {
		_, err = l.readableLimit(first, limit)
	}
	return err
}

// scrubSegment checks the batches of one segment between the log start offset start and the offset flushed. It ignores damage below
// start, since those records are deleted.
func (l *Log) scrubSegment(ctx context.Context, limiter Limiter, seg *segment.Segment, ch *batchChain, audit *txnAudit, start, flushed int64,
	visit func(*record.Header)) (found []error, err error) {
	f, err := seg.Log.Acquire()
	if err != nil {
		return nil, err
	}
	defer seg.Log.Release()
	if err := l.checkSegmentFileExists(seg); err != nil {
		return nil, err
	}
	batches, err := seg.Batches(f, segment.Walk{From: start, BadSectors: true})
	if err != nil {
		return nil, ioError(err)
	}
	defer batches.Close()
	ch.next = max(ch.next, start)
	var shown record.Header // escapes to the heap, so it is shared by all batches
	for ch.next < flushed && len(found) < maxFindings {
		b, err := batches.Next()
		var bytes []byte
		if err == nil {
			bytes, err = batches.Bytes()
		}
		switch u, unknown := errors.AsType[*segment.UnknownRange](err); {
		case err == io.EOF:
			return found, nil
		case unknown:
			found, ch.next = append(found, l.damageOf(u)), u.To
			continue
		case errors.Is(err, segment.ErrIndexCorrupt): // a wrong index entry is left to the next reader
			continue
		case err != nil:
			return found, ioError(fmt.Errorf("%s: scrub %s: %w", l.tp, seg.Log.Path(), err))
		}
		if err := limiter.Wait(ctx, b.Length); err != nil {
			return found, err
		}
		ch.next = min(ch.next, b.BaseOffset) // the log may start inside the batch
		from, to := b.BaseOffset, b.NextOffset()
		if from > ch.next && !ch.mayGapInside() && b.Magic == 2 {
			from, to = ch.next, b.BaseOffset
		}
		ch.check(b, nil, func(problem string) {
			found = append(found, &Damage{Partition: l.tp, From: from, To: to, File: seg.Log.Path(), Position: b.Position, Cause: errors.New(problem)})
		})
		if len(found) == 0 {
			audit.step(b, bytes)
		}
		shown = b.Header
		visit(&shown)
	}
	return found, nil
}
