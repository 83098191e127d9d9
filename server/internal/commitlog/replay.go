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

// When a log is loaded, its leader epochs, producer state and transaction indexes are read from their files as far as those can be
// trusted. The rest is rebuilt by replaying the batches. The durable floor is the offset up to which the log is known to be fsynced.

// readEpochs loads the entries of the epoch file that can be trusted (recoveryScope.epochsValidBelow) into h; later entries may be
// from before a truncation. It returns all entries of the file, or nil if the file is missing or unreadable. The epochs must then
// come from the batches.
func (l *Log) readEpochs(h *hotState, s recoveryScope) (file []EpochEntry, err error) {
	entries, err := ReadEpochs(l.fs(), l.path(EpochFile))
	if errors.Is(err, ErrIO) {
		return nil, err
	}
	if err != nil {
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		l.logger.Warn("the leader epoch checkpoint cannot be read; rebuilding it", "partition", l.tp, "err", err)
		entries = nil
	}
	h.epochs = epochCache{entries: entries, changed: err != nil, saved: -1}
	h.epochs.truncateEnd(s.epochsValidBelow())
	h.epochs.saved = h.epochs.latest()
	if err != nil {
		return nil, nil
	}
	return entries, nil
}

// loadEpochs adds the epochs of the batches above the recovery point, or of all batches if there was no usable file.
func (l *Log) loadEpochs(h *hotState, file []EpochEntry, clean bool) error {
	from, end, usable := l.recoveryPoint.Load(), l.end.Load(), file != nil
	if !usable {
		from = h.segs[0].Base
	}
	if from < end {
		h.epochs.truncateEnd(from)
		next := from
		err := l.eachHeader(h, from, end, func(b *segment.Batch) {
			if b.LeaderEpoch > h.epochs.latest() {
				h.epochs.assignInGap(file, next, b.BaseOffset, b.LeaderEpoch)
				h.epochs.assign(b.LeaderEpoch, b.BaseOffset)
			}
			next = b.NextOffset()
		})
		if err != nil {
			return err
		}
	}
	h.epochs.truncateEnd(end)
	h.endAtLoad, h.epochBeyondEnd = end, len(file) > 0 && file[len(file)-1].Start > end
	if usable && !clean {
		if err := l.loadFirstEpochs(h); err != nil {
			return err
		}
	}
	start := l.start.Load()
	h.epochs.truncateStart(start)
	// The file may be older than the log start offset, and lack the last epochs below it. Its epochs below that offset are complete
	// only if the file has the epoch of the log's first record.
	if !clean && (start == end || epochAt(file, start) != epochAt(h.epochs.entries, start)) {
		h.epochs.dropBelowStart()
	}
	return nil
}

// loadFirstEpochs adds the epochs of the batches that precede the first entry of the epoch file. The file drops the epochs below the
// log start offset, and may be saved before that offset is. After a crash those records are part of the log again, and without their
// epochs no divergence among them would be found.
func (l *Log) loadFirstEpochs(h *hotState) error {
	start, known := l.start.Load(), EpochEntry{Epoch: math.MaxInt32, Start: l.end.Load()}
	if len(h.epochs.entries) > 0 {
		known = h.epochs.entries[0]
	}
	var first epochCache
	for i := find(h.segs, start); start < known.Start && i < len(h.segs) && h.segs[i].Base < known.Start; i++ {
		err := eachHeaderIn(h.segs[i], start, math.MaxInt64, func(b *segment.Batch, _ func() ([]byte, error)) error {
			if b.BaseOffset >= known.Start {
				return io.EOF
			}
			if b.LeaderEpoch > first.latest() && b.LeaderEpoch <= known.Epoch {
				first.assign(b.LeaderEpoch, b.BaseOffset)
			}
			return nil
		})
		if err != nil && err != io.EOF && !segment.IsBadBatch(err) { // the scrubber or a reader reports a bad batch
			return ioError(fmt.Errorf("%s: %w", l.tp, err))
		}
	}
	if len(first.entries) > 0 {
		for _, e := range h.epochs.entries {
			first.assign(e.Epoch, e.Start)
		}
		h.epochs.entries, h.epochs.changed = first.entries, true
	}
	return nil
}

// eachHeader calls fn with the header of each batch whose last offset is in [from, to).
func (l *Log) eachHeader(h *hotState, from, to int64, fn func(b *segment.Batch)) error {
	for i := find(h.segs, from); i < len(h.segs) && h.segs[i].Base < to; i++ {
		err := eachHeaderIn(h.segs[i], from, to, func(b *segment.Batch, _ func() ([]byte, error)) error {
			fn(b)
			return nil
		})
		if err != nil {
			return ioError(fmt.Errorf("%s: %w", l.tp, err))
		}
	}
	return nil
}

// eachHeaderIn calls fn with the header of each batch of a segment whose last offset is in [from, to). fn can call bytes to read the
// whole batch, and an error from fn ends the scan.
func eachHeaderIn(seg *segment.Segment, from, to int64, fn func(b *segment.Batch, bytes func() ([]byte, error)) error) error {
	at := segment.OffsetEntry{Offset: seg.Base}
	if from > seg.Base {
		var err error
		if at, err = seg.Offsets.Lookup(from); err != nil {
			return err
		}
	}
	f, err := seg.Log.View()
	if err != nil {
		return err
	}
	defer f.Release()
	sc := seg.Scan(f, at, seg.Size(), segment.HeaderWindow)
	defer func() { sc.Close() }()
	for {
		b, err := sc.Next()
		if errors.Is(err, segment.ErrIndexCorrupt) { // read from the beginning; the next lookup of a record rebuilds the index
			sc.Close()
			sc = segment.NewScanner(f, 0, seg.Size(), segment.HeaderWindow)
			continue
		}
		if err == io.EOF || err == nil && b.LastOffset() >= to {
			return nil
		}
		if err != nil {
			return fmt.Errorf("%s: position %d: %w", seg.Log.Path(), sc.Position(), err)
		}
		if b.LastOffset() < from {
			continue
		}
		if err := fn(&b, sc.Bytes); err != nil {
			return err
		}
	}
}

// eachAscendingHeaderIn is eachHeaderIn for a scan that must miss no batch. No checksum covers a base offset, and a corrupt one could
// pass for a batch outside [from, to). So it returns a bad batch unless the offsets ascend and stay below segmentEnd, up to the second
// batch beyond that range.
func eachAscendingHeaderIn(seg *segment.Segment, from, to, segmentEnd int64, fn func(b *segment.Batch, bytes func() ([]byte, error)) error) error {
	const unknown = -1
	size, lastOffset, nextPosition, ascends := seg.Size(), int64(unknown), int64(unknown), true
	if from <= seg.Base {
		nextPosition = 0
	}
	err := eachHeaderIn(seg, from, math.MaxInt64, func(b *segment.Batch, bytes func() ([]byte, error)) error {
		follows := b.LastOffset() > lastOffset && (b.Magic < 2 || b.BaseOffset > lastOffset)
		ascends = follows && b.LastOffset() < segmentEnd && (nextPosition == unknown || b.Position == nextPosition)
		if !ascends || lastOffset >= to {
			return io.EOF
		}
		if lastOffset, nextPosition = b.LastOffset(), b.End(); lastOffset >= to {
			return nil
		}
		return fn(b, bytes)
	})
	switch skippedLast := err == nil && nextPosition != unknown && nextPosition < size; {
	case !ascends || skippedLast:
		bad := &record.CorruptError{Offset: max(from, seg.Base), Reason: "the offsets of the batches do not ascend"}
		return fmt.Errorf("%s: near position %d: %w", seg.Log.Path(), max(nextPosition, 0), bad)
	case lastOffset >= to && (err == io.EOF || segment.IsBadBatch(err)):
		return nil
	}
	return err
}

// loadProducers loads the newest producer snapshot that can be trusted, and replays the batches after it. If a segment on the way has
// no snapshot at its base offset, it writes one, as a roll would have.
func (l *Log) loadProducers(h *hotState, snapshots []int64, s recoveryScope, now time.Time) error {
	end := l.end.Load()
	validUpTo := end
	if !s.clean {
		// A snapshot above the recovery point may be from before a truncation. The one at the base of the first segment can be
		// trusted anyway, because it was made durable before the earlier segments were deleted.
		validUpTo = min(end, max(s.recoveryPoint, h.segs[0].Base))
	}
	h.snapshots = snapshots
	if err := l.dropSnapshots(h, func(o int64) bool { return o > validUpTo }); err != nil {
		return l.fail("remove a producer snapshot", err)
	}
	if !s.clean { // a snapshot at the recovery point may have been written after the checkpoint
		h.unsyncedSnapshots = slices.DeleteFunc(slices.Clone(h.snapshots), func(o int64) bool { return o < s.recoveryPoint })
	}
	if err := l.recoverTxnIndexes(h, validUpTo, s.clean); err != nil {
		return err
	}
	known := len(h.snapshots) > 0
	from, err := l.restoreProducers(h, now)
	if err != nil {
		return err
	}
	if n := len(h.snapshots); n > 0 && h.snapshots[n-1] != h.segs[find(h.segs, h.snapshots[n-1])].Base {
		h.interimSnapshot = h.snapshots[n-1]
	}
	switch err := l.replay(h, from, end, validUpTo); {
	case s.clean && !known && isUnreadable(err): // the rest of the log is served, and a reader or the scrubber reports the batch
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		l.logger.Warn("a log has no producer snapshot, and some batches are unreadable, so its producer state may be incomplete and "+
			"retried batches may be duplicated; check the log with `millrace log check`",
			logged.ProducerSnapshotMissing, "partition", l.tp, "err", err)
	case err != nil:
		return err
	}
	h.producers.changed = false
	return h.producers.expireAll(now.UnixMilli() - l.expiration().Milliseconds())
}

// restoreProducers loads the newest readable snapshot, and returns the offset from which the batches must be replayed.
func (l *Log) restoreProducers(h *hotState, now time.Time) (from int64, err error) {
	limit := now.UnixMilli() - l.expiration().Milliseconds()
	for n := len(h.snapshots); n > 0; n = len(h.snapshots) {
		newest := h.snapshots[n-1]
		err := l.readSnapshot(newest, func(e SnapshotEntry) error {
			if e.TxnFirstOffset < 0 && e.Timestamp <= limit {
				return nil
			}
			return h.producers.restore(e)
		})
		if err == nil {
			h.producers.finishRestore()
			return max(h.segs[0].Base, newest), nil
		}
		if !errors.Is(err, ErrSnapshotCorrupt) {
			return 0, ioError(fmt.Errorf("%s: %w", l.tp, err))
		}
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		l.logger.Warn("deleting an invalid producer snapshot; the producer state is rebuilt from the log", "partition", l.tp, "err", err)
		h.producers.close()
		h.producers = l.newProducers()
		if err := l.dropSnapshots(h, func(o int64) bool { return o == newest }); err != nil {
			return 0, l.fail("remove a producer snapshot", err)
		}
	}
	return h.segs[0].Base, nil
}

func (l *Log) readSnapshot(offset int64, fn func(SnapshotEntry) error) error {
	return ReadSnapshot(l.fs(), l.snapshotPath(offset), fn)
}

// recoverTxnIndexes makes the transaction indexes complete below the given offset, and removes their entries from there on, which
// replay adds again. A corrupt index is rebuilt. So is a missing one if the segment's offset index is missing too, as in Kafka. After
// a clean shutdown, the entries of sealed segments are checked only when they are used (rebuildCorruptTxnIndex).
func (l *Log) recoverTxnIndexes(h *hotState, below int64, clean bool) error {
	lost := slices.DeleteFunc(h.lostIndexes, func(seg *segment.Segment) bool {
		_, err := l.fs().Stat(l.path(segment.FileName(seg.Base, segment.TxnIndexSuffix)))
		return !isMissing(err) || !slices.Contains(h.segs, seg)
	})
	h.lostIndexes = nil
	if len(lost) > 0 {
		if err := l.rebuildTxns(h, lost, below); err != nil && !isUnreadable(err) { // a reader or the scrubber reports a bad batch
			return ioError(fmt.Errorf("%s: transaction index: %w", l.tp, err))
		}
	}
	for i, seg := range h.segs {
		verify, complete := seg.Txns.Verify, h.nextBase(i, math.MaxInt64) <= below
		if clean && complete {
			verify = seg.Txns.VerifySize
		}
		err := verify()
		if errors.Is(err, segment.ErrIndexCorrupt) {
			wellFormed := errors.Is(err, segment.ErrTxnChecksum)
			if err = l.rebuildTxnIndex(h, seg, below, err); wellFormed && segment.IsBadBatch(err) {
				err = nil // the mismatch stays, so only the reads that need this index fail
			}
		}
		if err == nil && !complete {
			err = seg.Txns.TruncateTo(below)
		}
		if err != nil {
			return ioError(fmt.Errorf("%s: transaction index: %w", l.tp, err))
		}
	}
	return nil
}

// rebuildTxns rebuilds the transaction indexes of segs, which must be in order, from their batches below the given offset.
func (l *Log) rebuildTxns(h *hotState, segs []*segment.Segment, below int64) error {
	// Transactions may have begun before the first of segs. Take them from the newest readable snapshot, and from the batches after
	// it.
	open, from := openTxns{}, h.segs[0].Base
	for n := len(h.snapshots) - 1; n >= 0; n-- {
		if h.snapshots[n] > segs[0].Base || l.readSnapshot(h.snapshots[n], open.restore) != nil {
			clear(open)
			continue
		}
		from = max(from, h.snapshots[n])
		break
	}
	for _, s := range h.segs[find(h.segs, from) : find(h.segs, segs[len(segs)-1].Base)+1] {
		var all []AbortedTxn
		err := eachAscendingHeaderIn(s, from, below, h.nextBase(find(h.segs, s.Base), math.MaxInt64), func(b *segment.Batch, bytes func() ([]byte, error)) error {
			raw, err := controlBytes(b, bytes)
			if err != nil {
				return err
			}
			if aborted, ok := open.step(b, raw); ok && aborted.FirstOffset >= 0 {
				all = append(all, aborted)
			}
			return nil
		})
		if err == nil && slices.Contains(segs, s) && (len(all) > 0 || s.Txns.Verify() != nil) { // a segment without aborts needs no file
			h.noteUnsyncedIndexes(s)
			err = s.Txns.Replace(all)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// controlBytes reads and verifies a control batch, which may end a transaction or clear the producer state. It returns nil for a data batch,
// whose header suffices. A transactional batch without a sequence number is verified too, because it may be a marker that has lost its flag.
func controlBytes(b *segment.Batch, bytes func() ([]byte, error)) ([]byte, error) {
	if b.Control() || b.Transactional() && b.BaseSequence == record.NoSequence {
		return verifiedBytes(bytes)
	}
	return nil, nil
}

func verifiedBytes(bytes func() ([]byte, error)) ([]byte, error) {
	raw, err := bytes()
	if err == nil {
		err = segment.CheckCRC(raw)
	}
	return raw, err
}

// verifyOpenTxns verifies the first batch of each open transaction that begins in a segment, from an offset on. A corrupt header can open a
// transaction that no marker ends, and read_committed consumers would wait before that batch forever.
func verifyOpenTxns(h *hotState, seg *segment.Segment, from int64) error {
	for _, open := range h.producers.ongoing {
		if open.first < max(from, seg.Base) {
			continue
		}
		err := eachHeaderIn(seg, open.first, math.MaxInt64, func(_ *segment.Batch, bytes func() ([]byte, error)) error {
			_, err := verifiedBytes(bytes)
			return cmp.Or(err, io.EOF)
		})
		if err != io.EOF && err != nil {
			return err
		}
	}
	return nil
}

// isUnreadable reports whether a scan has ended at a header that cannot be followed. A wrong checksum does not count: it shows that the log
// has transactions, whose outcomes an incomplete scan would change.
func isUnreadable(err error) bool { return segment.IsBadBatch(err) && !errors.Is(err, record.ErrCRC) }

// replay applies the batches in [from, to) to the producer state. Aborted transactions whose marker lies at or above firstUnindexed
// are added to the transaction indexes.
func (l *Log) replay(h *hotState, from, to, firstUnindexed int64) error {
	l.viewMu.Lock()
	h.completedTxns = slices.DeleteFunc(h.completedTxns, func(t txn) bool { return t.last >= from })
	l.viewMu.Unlock()
	for i := find(h.segs, from); i < len(h.segs) && from < to; i++ {
		seg := h.segs[i]
		if n := len(h.snapshots); (seg.Base > from || i > 0 && seg.Base == from) && (n == 0 || h.snapshots[n-1] < seg.Base) {
			err := l.snapshotProducers(h, seg.Base)
			if err == nil {
				err = l.completeSnapshot(h)
			}
			if err != nil {
				l.dropSnapshots(h, func(o int64) bool { return o == seg.Base })
				return l.fail("write a producer snapshot", err)
			}
		}
		err := eachAscendingHeaderIn(seg, from, to, h.nextBase(i, to), func(b *segment.Batch, bytes func() ([]byte, error)) error {
			raw, err := controlBytes(b, bytes)
			if err != nil || !affectsProducers(&b.Header) {
				return err
			}
			return l.applyProducerBatch(h, seg, &b.Header, raw, firstUnindexed)
		})
		if err == nil {
			err = verifyOpenTxns(h, seg, from)
		}
		if err == nil {
			err = seg.Txns.Store()
		}
		if err != nil {
			return ioError(fmt.Errorf("%s: replay producers: %w", l.tp, err))
		}
	}
	return nil
}
