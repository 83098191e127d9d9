package commitlog

import (
	"errors"
	"fmt"
	"io"
	"math"
	"syscall"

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

// verifyBatches verifies the batches between the file positions position and stop of a segment, for a read at offset. It returns the
// position at which the good batches end, and the offset after them. If the first batch is bad, it returns the error of a read at a
// damaged offset. Reads of bad batches are refused from then on, and Log.Damaged reports true.
func (l *Log) verifyBatches(h *hotState, seg *segment.Segment, f io.ReaderAt, position, stop, offset int64, truncations uint32,
	segs []*segment.Segment) (good, next int64, err error) {
	p := readVerifier{gapsAllowed: l.Config().Compact, next: offset, limit: l.end.Load(), chain: l.epochChain(h, segs)}
	p.compacted = max(l.compactedBelow.Load(), l.copiedGapsBelow.Load())
	if i := find(segs, seg.Base); i+1 < len(segs) {
		p.limit = segs[i+1].Base
	}
	sc := segment.NewScanner(f, position, stop, segment.BatchWindow)
	defer sc.Close()
	for {
		at := sc.Position()
		b, err := sc.Next()
		if err == io.EOF {
			seg.MarkChecked(position, stop, l.uptime())
			return stop, p.next, nil
		}
		headerParsed := err == nil
		if headerParsed {
			err = p.check(sc, &b)
		}
		if err == nil {
			continue
		}
		if l.removalsInProgress.Load() > 0 || l.segmentTruncations.Load() != truncations || !l.containsSegment(seg) { // the bytes may be from before and after a change
			return 0, 0, errTruncated
		}
		if !segment.IsBadBatch(err) && !errors.Is(err, syscall.EIO) {
			return 0, 0, err
		}
		d := Damage{Partition: l.tp, From: p.next, To: -1, File: seg.Log.Path(), Position: at, Cause: err}
		if p.wrongEpoch {
			d.To = b.LastOffset() + 1
		} else if b, more := sc.Next(); headerParsed && errors.Is(err, record.ErrCRC) && more == nil && b.BaseOffset > p.next && b.BaseOffset <= p.limit {
			d.To = b.BaseOffset
		} else if entry, _, ok := nextIndexedBatch(f, seg, at); ok {
			// Refuse everything up to the offset of the index entry. A read below that offset would begin at an earlier entry and
			// scan over the bad batch, whose wrong offset may be mistaken for that of another batch.
			d.To = entry.Offset
		}
		l.addDamage(&d, segs)
		if p.begun {
			return at, p.next, nil
		}
		if _, refused := l.readableLimit(offset, math.MaxInt64); refused != nil {
			return 0, 0, refused
		}
		return 0, 0, ioError(err) // the bad batch lies before the log's start, so no read is refused because of it
	}
}

// readVerifier has the conditions that the next batch of a read must meet.
type readVerifier struct {
	gapsAllowed bool       // the topic is compacted, so gaps between offsets are allowed
	compacted   int64      // gaps below this offset are allowed under any policy
	next        int64      // the next expected offset; the first batch may begin below it
	begun       bool       // at least one batch has passed
	limit       int64      // every batch must end before this offset
	chain       batchChain // checks the leader epochs
	wrongEpoch  bool       // the last batch that was checked has the wrong leader epoch, and nothing else is wrong with it
}

// epochChain returns a batchChain that only compares the leader epochs of batches with the log's epoch cache. The batches may lie
// anywhere in the log.
func (l *Log) epochChain(h *hotState, segs []*segment.Segment) batchChain {
	flushed := l.flushed.Load() // read before the epochs, so that they cover every batch below it
	l.viewMu.Lock()
	generation, known, start := l.truncationGeneration, h.epochs.entries, l.start.Load()
	l.viewMu.Unlock()
	return batchChain{epoch: record.NoLeaderEpoch, epochs: known, epochsValidBelow: math.MaxInt64, resolveEpochMismatch: l.epochMismatchResolver(h, generation, segs, known, start, flushed)}
}

// check checks one batch. The base offset and the leader epoch lie outside of its CRC, so they are compared with the neighbouring
// batches and with the epoch file.
func (p *readVerifier) check(sc *segment.Scanner, b *segment.Batch) error {
	bytes, err := sc.Bytes()
	if err != nil {
		return err
	}
	if err := segment.CheckCRC(bytes); err != nil {
		return err
	}
	missing := b.BaseOffset > p.next && b.Magic == 2 && !p.gapsAllowed && p.next >= p.compacted
	if missing || p.begun && b.BaseOffset < p.next || b.LastOffset() < p.next || b.LastOffset() >= p.limit {
		return &record.CorruptError{Offset: b.BaseOffset, Reason: fmt.Sprintf("base offset %d where %d must follow", b.BaseOffset, p.next)}
	}
	if b.Magic == 2 {
		if problem := p.chain.wrongEpoch(b); problem != "" {
			p.wrongEpoch = true
			return &record.CorruptError{Offset: b.BaseOffset, Reason: problem}
		}
	}
	p.begun, p.next = true, b.LastOffset()+1
	return nil
}

// addDamage adds d to the known damage, so that reads of its offsets fail, and logs it.
func (l *Log) addDamage(d *Damage, segs []*segment.Segment) {
	all := []error{d}
	if known := l.damages.Load(); known != nil {
		for i := range *known {
			all = append(all, &(*known)[i])
		}
	}
	l.setDamage(all, segs)
	// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a copy.
	l.logger.Error("a log segment is corrupt: fetches of the affected offsets fail with CORRUPT_MESSAGE, and the rest of the partition "+
		"is served. Check the disk, and run `millrace doctor`", logged.HasOwnFinding, "partition", l.tp, "err", d)
}

// Damaged reports whether a part of the log is known to be corrupt or missing, so that reads of it are refused.
func (l *Log) Damaged() bool { return l.damages.Load() != nil }
