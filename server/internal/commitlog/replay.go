package commitlog

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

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

// epochChanges has the batches at which the leader epoch rises.
type epochChanges []epochChange

// epochChange is the first batch of an epoch. The previous batch ended at the offset after.
type epochChange struct {
	EpochEntry
	after int64
}

// note adds b if it begins an epoch, and reports whether it does.
func (c *epochChanges) note(b *segment.Batch, after int64) bool {
	if n := len(*c); b.LeaderEpoch < 0 || n > 0 && b.LeaderEpoch <= (*c)[n-1].Epoch {
		return false
	}
	*c = append(*c, epochChange{EpochEntry{b.LeaderEpoch, b.BaseOffset}, after})
	return true
}

// scanEpochs finds the epochs of the batches below an offset. An unknown range is an error if an epoch may begin in it.
func (l *Log) scanEpochs(h *hotState, below int64) (found epochChanges, err error) {
	var unknown error // the range before the next batch
	scan := batchScan{to: below, offsetsOnly: true, onUnknown: func(u *segment.UnknownRange) error {
		unknown = l.damageOf(u)
		return nil
	}}
	next := h.segs[0].Base
	for _, seg := range h.segs {
		err := scan.each(seg, func(b *segment.Batch, _ func() ([]byte, error)) error {
			if found.note(b, next) && unknown != nil {
				return unknown
			}
			next, unknown = b.NextOffset(), nil
			return nil
		})
		if err != nil {
			return nil, ioError(fmt.Errorf("%s: %w", l.tp, err))
		}
	}
	if len(found) == 0 { // the legacy formats have no epochs
		return nil, nil
	}
	return found, unknown
}

// loadEpochs adds the epochs of the batches above the recovery point, or of all batches if there was no usable file.
func (l *Log) loadEpochs(h *hotState, file []EpochEntry, clean bool) error {
	from, end, usable := l.recoveryPoint.Load(), l.end.Load(), file != nil
	changes := h.recoveredEpochs
	h.recoveredEpochs = nil
	if !usable && h.segs[0].Base < from {
		durable, err := l.scanEpochs(h, from)
		if err != nil {
			return err
		}
		from, changes = h.segs[0].Base, append(durable, changes...)
	}
	if from < end {
		h.epochs.truncateEnd(from)
	}
	if len(changes) > 0 { // retention may have deleted the batches from the recovery point up to the first one that was read
		changes[0].after = from
	}
	for _, c := range changes {
		if c.Epoch > h.epochs.latest() && c.Start < end {
			h.epochs.assignInGap(file, max(c.after, from), c.Start, c.Epoch)
			h.epochs.assign(c.Epoch, c.Start)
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
		err := batchScan{from: start, to: math.MaxInt64, offsetsOnly: true, onUnknown: skipUnknown}.each(h.segs[i], func(b *segment.Batch, _ func() ([]byte, error)) error {
			if b.BaseOffset >= known.Start {
				return io.EOF
			}
			if b.LeaderEpoch > first.latest() && b.LeaderEpoch <= known.Epoch {
				first.assign(b.LeaderEpoch, b.BaseOffset)
			}
			return nil
		})
		if err != nil && err != io.EOF {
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
	// A log that was closed cleanly without a snapshot had no producers, unless an operator has deleted the snapshot.
	expectsNone := s.clean && !known
	if err := l.replay(h, from, end, validUpTo, expectsNone); err != nil {
		return err
	}
	if len(h.unknownProducers) > 0 && expectsNone && h.producers.count() == 0 {
		err := h.unknownProducers[0].damage
		l.viewMu.Lock()
		h.unknownProducers = nil
		l.viewMu.Unlock()
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		l.logger.Warn("a log has no producer snapshot, and some batches are unreadable, so its producer state may be incomplete and "+
			"retried batches may be duplicated; check the log with `millrace log check`",
			logged.ProducerSnapshotMissing, "partition", l.tp, "err", err)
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
	h.lostIndexes = lost
	defer func() { h.lostIndexes = nil }()
	for _, seg := range lost {
		seg.Txns.SetUnchecked(true)
	}
	for _, seg := range lost {
		if !seg.Txns.Unchecked() { // an earlier rebuild has passed it
			continue
		}
		// After an unknown range the index stays unchecked, so only the reads that need it fail.
		if err := h.txnRebuilder.rebuild(l, h, seg, below); err != nil && !segment.IsBadBatch(err) {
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
			if err = h.txnRebuilder.rebuild(l, h, seg, below); wellFormed && segment.IsBadBatch(err) {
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

// replay applies the batches in [from, to) to the producer state. Aborted transactions whose marker lies at or above firstUnindexed
// are added to the transaction indexes. With expectsNone, only the batches that claim to have a producer are read whole.
func (l *Log) replay(h *hotState, from, to, firstUnindexed int64, expectsNone bool) error {
	l.viewMu.Lock()
	h.unknownProducers = nil
	h.completedTxns = slices.DeleteFunc(h.completedTxns, func(t txn) bool { return t.last >= from })
	l.viewMu.Unlock()
	noteUnknown := func(d *Damage) {
		r := unknownReplay{damage: d, stableBelow: d.From}
		if first := h.producers.firstOngoing(); first >= 0 {
			r.stableBelow = min(first, d.From)
		}
		l.viewMu.Lock()
		h.unknownProducers = append(h.unknownProducers, r)
		l.viewMu.Unlock()
	}
	scan := batchScan{from: from, to: to, offsetsOnly: expectsNone, onUnknown: func(u *segment.UnknownRange) error {
		noteUnknown(l.damageOf(u))
		l.addDamage(l.damageOf(u), h.segs)
		return nil
	}}
	for i := find(h.segs, from); i < len(h.segs) && from < to; i++ {
		seg := h.segs[i]
		for _, d := range l.deletedSegments() {
			if d.To == seg.Base && d.To > from {
				noteUnknown(d)
			}
		}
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
		err := scan.each(seg, func(b *segment.Batch, bytes func() ([]byte, error)) error {
			if !affectsProducers(&b.Header) {
				return nil
			}
			raw, err := bytes()
			if err != nil {
				return err
			}
			return l.applyProducerBatch(h, seg, &b.Header, raw, firstUnindexed)
		})
		if len(h.unknownProducers) > 0 && h.nextBase(i, to) > firstUnindexed { // the new entries may be wrong
			seg.Txns.SetUnchecked(true)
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
