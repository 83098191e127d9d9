package commitlog

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// This file loads a log from its files: at startup (open), and when a cold log, whose state is not in memory, is used again
// (loadCold). After an unclean shutdown it validates every batch above the recovery point. The durable floor, the offset up to which
// the log is known to have been fsynced, decides what a bad batch means. Above it, the batch is a write that the crash has torn, and
// the log is truncated there. Below it, the batch is damage: nothing is truncated, and the log is loaded around the unknown range.

// recoveryScope says which parts of a log can be trusted when it is loaded from its files.
type recoveryScope struct {
	start         int64 // the log start offset from the checkpoint; -1 if it has none
	startSaved    bool  // no records at or above start were deleted on purpose (Options.StartSaved)
	recoveryPoint int64 // the recovery point: everything below is durable with its indexes
	durableFloor  int64 // the durable floor: everything below was fsynced. Invariant: recoveryPoint <= durableFloor
	clean         bool  // the log was closed cleanly, so everything is durable
	policyUnknown bool  // it is not known whether the topic is compacted
	cold          bool  // the log was cold, so its segments can be compared with its Summary
}

// open reads the log from its files.
func (l *Log) open(o *Options, now time.Time) error {
	dir, err := l.listAndCleanDir()
	if err != nil {
		return ioError(fmt.Errorf("%s: %w", l.tp, err))
	}
	h := &hotState{interimSnapshot: -1, producers: l.newProducers(), dirSeq: 1}
	s := recoveryScope{start: o.StartOffset, recoveryPoint: o.RecoveryPoint, durableFloor: max(o.DurableFloor, o.RecoveryPoint), clean: o.Clean, policyUnknown: o.PolicyUnknown}
	if o.StartSaved && !o.Clean {
		s.start, s.startSaved = max(s.start, 0), true
	}
	epochFile, err := l.readEpochs(h, s)
	if err != nil {
		return err
	}
	if len(dir.logs) == 0 {
		err = l.openEmpty(h, s, now)
	} else {
		var found int64
		found, err = l.openSegments(h, &dir, s, o.Progress, now)
		l.end.Store(found)
	}
	if err != nil {
		return err
	}
	end := l.end.Load()
	start := max(s.start, h.segs[0].Base)
	if s.startSaved {
		if start = s.start; h.segs[0].Base > start {
			h.holes = append([]error{l.missingBeforeSegment(start, h.segs[0])}, h.holes...)
		}
	}
	if start > end {
		if s.durableFloor > end {
			return &Damage{Partition: l.tp, From: end, To: s.durableFloor, File: h.active().Log.Path(), Position: h.active().Size(), Cause: errors.New("the log ends below its start offset")}
		}
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		l.logger.Warn("the log end offset is below the log start offset; truncating the log fully to its start offset",
			"partition", l.tp, "start", start, "end", end)
		h.snapshots = dir.snapshots // remove them too: the marker of an open transaction in one may lie in the skipped offsets
		l.hot = h
		return l.TruncateFullyAndStartAt(start)
	}
	l.start.Store(start)
	switch {
	case s.clean:
		l.flushed.Store(end)
		l.recoveryPoint.Store(end)
		h.dirSynced = h.dirSeq
	case len(dir.logs) == 0:
		l.flushed.Store(end)
		l.recoveryPoint.Store(end)
	default:
		l.flushed.Store(min(end, s.durableFloor))
		l.recoveryPoint.Store(min(end, s.recoveryPoint))
		h.newDirUnsynced = s.recoveryPoint <= h.segs[0].Base // no checkpoint has made the directory itself durable, as far as is known
	}
	lost, err := l.lostSegments(h, &dir)
	if err != nil {
		return err
	}
	l.refuseReadsOfHoles(h, lost)
	if err := l.loadEpochs(h, epochFile, s.clean); err != nil {
		return err
	}
	if err := l.loadTxnChecksums(h, &dir); err != nil {
		return err
	}
	if err := l.loadProducers(h, dir.snapshots, s, now); err != nil {
		return err
	}
	if err := l.restoreMetadata(h); err != nil {
		return err
	}
	if err := l.publish(h); err != nil {
		return err
	}
	if l.isUnusedSinceCreation(h, &dir) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.viewMu.Lock()
		defer l.viewMu.Unlock()
		l.makeCold(h)
	}
	return nil
}

// isUnusedSinceCreation reports whether an opened log is still in the state that Create leaves. It can then be cold (not loaded in
// memory), like a new one: after an unclean shutdown, the many logs that were never used must not take memory or be fsynced.
func (l *Log) isUnusedSinceCreation(h *hotState, dir *dirContents) bool {
	c := l.Config()
	return l.end.Load() == 0 && !c.Preallocate && len(h.segs) == 1 && h.active().Size() == 0 && len(dir.snapshots) == 0 &&
		len(h.epochs.entries) == 0 && !h.epochs.changed && len(h.pendingDeletes) == 0
}

// openEmpty creates the first segment in a directory that has none, because a crash came before the log's first flush.
func (l *Log) openEmpty(h *hotState, s recoveryScope, now time.Time) error {
	base := max(s.start, 0)
	if s.durableFloor > base {
		return &Damage{Partition: l.tp, From: base, To: s.durableFloor, File: l.Dir(), Cause: errors.New("the directory holds no segment")}
	}
	seg, err := l.createSegment(base, now)
	if err != nil {
		return l.fail("begin a segment", err)
	}
	h.segs, h.newDirUnsynced = []*segment.Segment{seg}, true
	l.end.Store(base)
	return nil
}

// restoreMetadata writes a partition.metadata that is missing or empty because the crash came before the first flush. The caller
// checks the topic id.
func (l *Log) restoreMetadata(h *hotState) error {
	if l.topicID.IsZero() {
		return nil
	}
	_, err := ReadPartitionMetadata(l.fs(), l.Dir())
	if err == nil || errors.Is(err, ErrIO) {
		return err
	}
	if err := vfs.WriteFile(l.fs(), l.path(PartitionMetadataFile), partitionMetadata(l.topicID)); err != nil {
		return l.fail("write "+PartitionMetadataFile, err)
	}
	h.newDirUnsynced, h.dirSynced = true, h.dirSeq-1
	return nil
}

// loadCold loads the state of a cold log into memory. Its files should be unchanged since it became cold or was closed cleanly. A log
// that never had a record may have lost its files, because a clean shutdown does not fsync unused logs. The caller holds mu.
func (l *Log) loadCold() (*hotState, error) {
	defer l.setActivity(Waking)()
	end := l.end.Load()
	if end == 0 {
		if err := l.fs().MkdirAll(l.Dir(), 0o755); err != nil {
			return nil, ioError(fmt.Errorf("%s: %w", l.tp, err))
		}
	}
	dir, err := l.listAndCleanDir()
	if isMissing(err) {
		return nil, &Damage{Partition: l.tp, From: l.start.Load(), To: end, File: l.Dir(), Cause: err}
	}
	if err != nil {
		return nil, ioError(fmt.Errorf("%s: %w", l.tp, err))
	}
	if id, err := ReadPartitionMetadata(l.fs(), l.Dir()); err == nil && !l.topicID.IsZero() && id != l.topicID {
		cause := fmt.Errorf("the log belongs to topic id %s, not to %s", id, l.topicID)
		return nil, &Damage{Partition: l.tp, From: l.start.Load(), To: end, File: l.path(PartitionMetadataFile), Cause: cause}
	}
	h := &hotState{interimSnapshot: -1, producers: l.newProducers(), dirSeq: 1, dirSynced: 1}
	if end == 0 { // an unused log may never have been fsynced
		h.newDirUnsynced, h.dirSynced = true, 0
	}
	s := recoveryScope{start: l.start.Load(), clean: true, cold: true} // no durable floor: reopenSegments checks the end
	now := time.Time{}                                                 // ages count from the files' times; no producer expires
	epochFile, err := l.readEpochs(h, s)
	if err != nil {
		return nil, err
	}
	if len(dir.logs) == 0 && end == 0 {
		if err = l.openEmpty(h, s, now); err == nil {
			err = l.restoreMetadata(h)
		}
	} else if len(dir.logs) == 0 {
		err = &Damage{Partition: l.tp, From: l.start.Load(), To: end, File: l.Dir(), Cause: errors.New("the directory holds no segment")}
	} else {
		err = l.reopenSegments(h, &dir, s)
	}
	l.end.Store(end)
	if err == nil && end > 0 {
		err = l.detectHoles(h, &dir)
	}
	if err == nil {
		err = l.loadEpochs(h, epochFile, true)
	}
	if err == nil {
		err = l.loadTxnChecksums(h, &dir)
	}
	if err == nil {
		err = l.loadProducers(h, dir.snapshots, s, now)
	}
	if err == nil {
		err = l.publish(h)
	}
	if err != nil {
		h.producers.close()
		return nil, ioError(err)
	}
	return h, nil
}

// detectHoles searches a cold log for missing offsets if its segments have changed since it was last in use. Reads of those offsets
// are refused, and the rest of the log is served. The caller holds mu.
func (l *Log) detectHoles(h *hotState, dir *dirContents) error {
	if l.segmentsMatchSummary(h.segs) && h.missingEnd == nil {
		return nil
	}
	size := sizeOf(h.segs)
	found, err := l.lostSegments(h, dir)
	if err != nil {
		return err
	}
	unexplained := l.Size() - size // the bytes that the log has lost besides the recorded segments
	for _, lost := range found {
		unexplained -= lost.(*Damage).lostBytes
	}
	if hole := l.missingBeforeSegment(l.start.Load(), h.segs[0]); hole != nil {
		found = append(found, hole)
	}
	compacted := l.Config().Compact
	for i, seg := range h.segs[1:] {
		next, err := h.segs[i].EndOffset()
		var d *Damage
		switch u, unknown := errors.AsType[*segment.UnknownRange](err); {
		case unknown:
			found = append(found, l.damageOf(u))
		case err != nil:
			return err
		case !compacted && next >= l.compactedBelow.Load():
			if hole := l.missingBeforeSegment(max(next, l.start.Load()), seg); hole != nil {
				found = append(found, hole)
			}
		case unexplained > 0:
			if errors.As(l.missingBeforeSegment(max(next, l.start.Load()), seg), &d) {
				d.lostBytes = l.Size() - size
				found = append(found, d)
			}
		}
	}
	if h.missingEnd != nil {
		found = append(found, h.missingEnd)
	}
	l.refuseReadsOfHoles(h, found)
	return nil
}

// RefuseReadsOfHoles makes reads fail for the offsets that were missing between segments when the log was opened, and reports whether
// opening it has found any damage. The caller must have set the topic's real configuration, because in a compacted topic such gaps are
// normal.
func (l *Log) RefuseReadsOfHoles() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	h := l.hot
	if h == nil {
		return false
	}
	if !l.Config().Compact {
		l.refuseReadsOfHoles(h, h.holes)
		h.holes = nil
	}
	return l.Damaged()
}

// refuseReadsOfHoles makes reads of the missing offsets in found fail, and logs an error. The caller holds mu.
func (l *Log) refuseReadsOfHoles(h *hotState, found []error) {
	if l.mergeDamage(found, h.segs) {
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		l.logger.Error("log segments are missing: fetches of their offsets fail with CORRUPT_MESSAGE, and the rest of the partition is "+
			"served. "+DamageAdvice, logged.HasOwnFinding,
			"partition", l.tp, "dir", l.Dir(), "err", errors.Join(found...))
	}
}

// missingBeforeSegment returns a *Damage if seg begins after next, the offset at which the log should continue. Otherwise it returns nil.
func (l *Log) missingBeforeSegment(next int64, seg *segment.Segment) error {
	if seg.Base <= next {
		return nil
	}
	return &Damage{Partition: l.tp, From: next, To: seg.Base, File: seg.Log.Path(), missing: true, Cause: fmt.Errorf("the log continues at offset %d; expected offset %d", seg.Base, next)}
}

// publish makes h, the state that was loaded from the files, visible to readers and writers. The log is hot from then on.
func (l *Log) publish(h *hotState) error {
	size := sizeOf(h.segs)
	// Appends would add entries to an incomplete time index, and so hide what it lacks. The summary of a cold log can confirm the index
	// without a scan of the batches.
	newest, err := l.indexedTimesLocked(h, h.active())
	l.viewMu.Lock()
	confirmed := l.size == size && l.maxTime == newest.max.Timestamp
	l.viewMu.Unlock()
	if err == nil && !confirmed {
		newest, err = l.timesOfLocked(h, h.active())
	}
	if err != nil {
		return ioError(err)
	}
	oldest, err := l.indexedTimesLocked(h, h.segs[0])
	if err != nil {
		return ioError(err)
	}
	l.lastEpoch.Store(max(l.lastEpoch.Load(), h.epochs.latest()))
	l.segments.Store(int32(len(h.segs)))
	l.firstOpenTxn.Store(h.producers.firstOngoing())
	l.viewMu.Lock()
	l.size, l.maxTime, l.oldestTime = size, newest.max.Timestamp, oldest.largest
	h.boundaries.add(batchBoundary{offset: l.end.Load(), seg: h.active(), position: h.active().Size()})
	if l.dropTieredEpochsOnLoad {
		h.epochs.dropBelowStart()
		l.dropTieredEpochsOnLoad = false
	}
	l.hot = h
	l.viewMu.Unlock()
	return nil
}

// openSegments opens the segments, and returns the offset at which they end. It scans the batches above the recovery point.
func (l *Log) openSegments(h *hotState, dir *dirContents, s recoveryScope, progress func(scanned, total int64), now time.Time) (int64, error) {
	c := l.Config()
	sc := &recoveryScan{log: l, h: h, recoveryScope: s, config: &c, indexes: dir.indexes, retired: dir.retired, progress: progress}
	sc.policyUnknown = s.policyUnknown && !c.Compact
	l.copiedGapsBelow.Store(max(l.copiedGapsBelow.Load(), dir.copiedGapsBelow))
	sc.chain = batchChain{epoch: record.NoLeaderEpoch, epochs: h.epochs.entries, epochsValidBelow: s.epochsValidBelow(), resolveEpochMismatch: sc.resolveEpochMismatch, copiedGapsBelow: l.copiedGapsBelow.Load()}
	h.unflushed = dir.unflushed
	err := sc.open(dir.logs, now)
	if err == nil {
		sc.skipSealedIndexes = s.clean && (!s.cold || l.segmentsMatchSummary(sc.segs))
		err = sc.run()
	}
	if err == nil {
		sc.segs[len(sc.segs)-1].SetEnd(sc.end)
		err = sc.finish()
	}
	if err != nil {
		for _, seg := range sc.segs {
			seg.Close()
		}
	}
	return sc.end, err
}

// epochsValidBelow returns the offset below which the epoch file can be trusted. The file is made durable together with the batches,
// so that is the durable floor (the offset up to which the log is known to be fsynced), or every offset after a clean shutdown.
func (s recoveryScope) epochsValidBelow() int64 {
	if s.clean {
		return math.MaxInt64
	}
	return s.durableFloor
}

// recoveryScan reads the segments of a log that is being opened. Those that end below the recovery point are accepted as they are,
// and the others are validated batch by batch.
type recoveryScan struct {
	recoveryScope
	log             *Log
	h               *hotState
	config          *Config
	indexes         map[int64]bool
	retired         []int64
	segs            []*segment.Segment
	unresolvedGap   *unresolvedGap
	jump            *offsetJump // the last valid batch that follows a gap
	firstToValidate int         // the index of the first segment that is validated
	end             int64       // the offset after the segments that were processed so far
	chain           batchChain
	scanned, total  int64
	progress        func(scanned, total int64)
	// skipSealedIndexes says that the indexes of sealed segments are not read. It is true only for a cleanly closed log, and not for a
	// cold one whose files have changed, since detectHoles then uses every index.
	skipSealedIndexes bool
}

// open opens the segments with the sizes that the file system reports, and determines which of them must be validated.
func (sc *recoveryScan) open(bases []int64, now time.Time) error {
	l := sc.log
	sc.firstToValidate, sc.end = len(bases), bases[0]
	for i, base := range bases {
		seg := segment.New(l.handles, l.Dir(), base)
		seg.Jitter = l.jitter(base, sc.config)
		info, err := l.fs().Stat(seg.Log.Path())
		if err != nil {
			return ioError(err)
		}
		seg.Open(info.Size(), info.ModTime(), now)
		switch {
		case i+1 < len(bases):
			seg.SetEnd(bases[i+1])
		case sc.cold:
			seg.SetDurableEnd(l.end.Load())
		default:
			seg.SetDurableEnd(sc.durableFloor)
		}
		sc.segs = append(sc.segs, seg)
		// A segment that ends exactly at the recovery point is validated too, because it may have been sealed after the checkpoint.
		if !sc.clean && (i == len(bases)-1 || bases[i+1] >= sc.recoveryPoint) {
			sc.firstToValidate = min(sc.firstToValidate, i)
			sc.total += info.Size()
		}
	}
	return nil
}

// run processes the segments in order, and truncates the log at the first write that a crash has torn.
func (sc *recoveryScan) run() error {
	gapsBelow := int64(math.MinInt64)
	switch {
	case sc.policyUnknown:
		gapsBelow = math.MaxInt64 // accept all gaps for now; ResolveGap classifies the first one
	case sc.config.Compact:
		gapsBelow = sc.durableFloor // the records above the durable floor were never compacted
	}
	gapsBelow = max(gapsBelow, sc.log.compactedBelow.Load())
	for i := 0; i < len(sc.segs); i++ {
		if i < sc.firstToValidate {
			if err := sc.acceptTrusted(i); err != nil {
				return err
			}
			if i+1 < len(sc.segs) && sc.segs[i+1].Base != sc.end {
				if err := sc.removeBefore(i + 1); err != nil {
					return err
				}
				i = -1
			}
			continue
		}
		seg := sc.segs[i]
		if hole := seg.Base != sc.end; i > sc.firstToValidate && hole {
			switch {
			case seg.Base > sc.end && seg.Base <= sc.start:
				if err := sc.removeBefore(i); err != nil {
					return err
				}
				i = 0
			case seg.Base > sc.end && sc.end < gapsBelow && !sc.isTornGap():
				// Compaction removed the offsets in between.
				sc.noteUnresolvedGap(seg, sc.end, 0, fmt.Sprintf("the log continues at offset %d; expected offset %d", seg.Base, sc.end))
			default:
				cause := fmt.Errorf("the next segment begins at offset %d", seg.Base)
				return sc.truncateTail(i-1, segment.Recovery{Size: sc.segs[i-1].Size(), Next: sc.end, Bad: cause, FileSize: sc.segs[i-1].Size()})
			}
		}
		if !sc.indexes[seg.Base] && seg.Base < sc.recoveryPoint {
			sc.h.lostIndexes = append(sc.h.lostIndexes, seg)
		}
		r, err := sc.read(seg, gapsBelow)
		if err != nil {
			return err
		}
		if sc.end = r.Next; r.Bad != nil {
			return sc.truncateTail(i, r)
		}
		sc.h.dirty = append(sc.h.dirty, seg)
		sc.h.noteUnsyncedIndexes(seg)
		seg.MarkIndexesUnsynced()
	}
	// No successor contradicts a last batch whose base offset was raised, but the durable floor is always the end of a batch.
	if j := sc.jump; j != nil && j.next == sc.end && j.from < sc.durableFloor && sc.durableFloor < j.next {
		return sc.damage(j.from, sc.durableFloor, j.seg, j.position, fmt.Errorf("a batch has the base offset %d, but %d was expected", j.base, j.from))
	}
	return sc.checkReachesDurableFloor()
}

// isTornGap reports whether a gap after the segments processed so far was left by a power loss, and not by compaction (unflushed.go).
func (sc *recoveryScan) isTornGap() bool {
	return sc.h.markedUnflushed(sc.end) && sc.end >= max(sc.durableFloor, sc.log.compactedBelow.Load())
}

// acceptTrusted accepts the segment with index i without validating its batches. If its indexes are missing or invalid, it reads the
// segment to rebuild them.
func (sc *recoveryScan) acceptTrusted(i int) error {
	seg, last := sc.segs[i], i == len(sc.segs)-1
	above := !last && sc.segs[i+1].Base > sc.start
	usable, err := sc.log.indexFilesUsable(seg, sc.indexes)
	if err == nil && usable && !(sc.skipSealedIndexes && above) {
		usable, err = lastEntriesUsable(seg)
	}
	if err == nil && usable {
		if above && sc.clean {
			sc.end = sc.segs[i+1].Base
			return nil
		}
		err = sc.findEnd(i, above)
	}
	if err == nil && usable || err != nil && !errors.Is(err, segment.ErrIndexCorrupt) {
		return ioError(err)
	}
	sc.log.logger.Info("rebuilding the missing or invalid index of a segment", "partition", sc.log.tp, "segment", seg.Base)
	if !sc.indexes[seg.Base] {
		sc.h.lostIndexes = append(sc.h.lostIndexes, seg)
	}
	if err := sc.log.reindex(seg, sc.segs); err != nil {
		return ioError(err)
	}
	sc.h.noteUnsyncedIndexes(seg)
	sc.noteProgress(seg.Size())
	return ioError(sc.findEnd(i, above))
}

// findEnd advances the scan over the segment with index i, whose batches are not validated. above says that another segment follows it
// above the log start offset.
func (sc *recoveryScan) findEnd(i int, above bool) error {
	end, err := sc.segs[i].EndOffset()
	switch u, unknown := errors.AsType[*segment.UnknownRange](err); {
	case unknown && u.To == segment.UnknownEnd:
		return sc.log.damageOf(u)
	case unknown:
		end = u.To
		sc.log.addDamage(sc.log.damageOf(u), sc.segs)
	case err != nil:
		return err
	}
	if sc.end = end; above {
		sc.noteHole(i + 1)
	}
	return nil
}

// noteHole advances the scan to the segment with index i. After an unclean shutdown it records a gap before that segment as missing
// records, unless the gap lies below the log start offset or in the part of the log that was compacted.
//
// A gap is also accepted if a .deleted file shows that retention was deleting a segment there: the crash may have undone only the
// deletion of the earlier segments. That exception does not apply with startSaved, where retention deletes nothing above the saved
// log start offset.
func (sc *recoveryScan) noteHole(i int) {
	seg := sc.segs[i]
	hole := sc.log.missingBeforeSegment(max(sc.end, sc.start), seg)
	if sc.end < sc.log.compactedBelow.Load() {
		hole = nil
	}
	retired := func(base int64) bool { return base >= sc.end && base < seg.Base }
	if hole != nil && !sc.clean && (sc.startSaved || !slices.ContainsFunc(sc.retired, retired)) {
		sc.h.holes = append(sc.h.holes, hole)
	}
	sc.end = seg.Base
}

// read validates the batches of a segment from the recovery point on, and rebuilds their index entries. Gaps between offsets below
// gapsBelow are accepted as the result of compaction.
func (sc *recoveryScan) read(seg *segment.Segment, gapsBelow int64) (segment.Recovery, error) {
	size := seg.Size()
	v := &segmentValidator{recoveryScan: sc, seg: seg, gapsBelow: gapsBelow}
	r, err := seg.Recover(sc.recoveryPoint, sc.durableFloor, sc.config.IndexIntervalBytes, v)
	if err != nil {
		return r, ioError(fmt.Errorf("%s: recover: %w", sc.log.tp, err))
	}
	sc.noteProgress(size)
	return r, nil
}

func (sc *recoveryScan) noteProgress(bytes int64) {
	if sc.scanned += bytes; sc.progress != nil {
		sc.total = max(sc.total, sc.scanned)
		sc.progress(sc.scanned, sc.total)
	}
}

// segmentValidator implements segment.Validator: it checks that each batch of a segment continues the previous one.
type segmentValidator struct {
	*recoveryScan
	seg       *segment.Segment
	gapsBelow int64
	begun     bool
}

// Unknown takes the epochs of the range from the epoch file. Above the recovery point they would otherwise come from its batches.
func (v *segmentValidator) Unknown(u *segment.UnknownRange) error {
	if u.To > v.recoveryPoint && epochAt(v.chain.epochs, u.To-1) < 0 {
		return u
	}
	for _, e := range v.chain.epochs {
		if max(u.From, v.recoveryPoint) <= e.Start && e.Start < u.To {
			v.h.recoveredEpochs = append(v.h.recoveredEpochs, epochChange{e, u.From})
		}
	}
	v.begun, v.chain.next = true, u.To
	v.log.addDamage(v.log.damageOf(u), v.segs)
	return nil
}

// Durable goes by the epoch file where a batch contradicts it, since that file is complete below the durable floor. Below the recovery
// point, it leaves the batch to the read or the scrub that meets it.
func (v *segmentValidator) Durable(b *segment.Batch) error {
	checked, problem := *b, ""
	if b.Magic == 2 {
		problem = v.chain.wrongEpoch(b)
	}
	known := epochAt(v.chain.epochs, b.BaseOffset)
	if b.LastOffset() < v.recoveryPoint {
		if problem != "" {
			checked.LeaderEpoch = max(v.chain.epoch, known)
		}
		_, err := v.check(&checked)
		return err
	}
	if problem != "" && known >= 0 {
		checked.LeaderEpoch = known
		u := &segment.UnknownRange{From: b.BaseOffset, To: b.NextOffset(), File: v.seg.Log.Path(), Position: b.Position, Cause: errors.New(problem)}
		v.log.addDamage(v.log.damageOf(u), v.segs)
	}
	return v.Recent(&checked, nil)
}

func (v *segmentValidator) Recent(b *segment.Batch, _ []byte) error {
	after, err := v.check(b)
	if err == nil {
		if b.Position == 0 { // a gap may lie between the segments
			after = min(after, v.end)
		}
		v.h.recoveredEpochs.note(b, after)
	}
	return err
}

// check advances the chain over b, and returns the offset at which b was expected.
func (v *segmentValidator) check(b *segment.Batch) (expected int64, bad error) {
	if !v.begun {
		v.begun, v.chain.next = true, v.seg.Base
		if b.Position > 0 { // the scan began at an index entry, which confirms this batch's offset
			v.chain.next = b.BaseOffset
		}
	}
	expected = v.chain.next
	v.chain.gapsAllowed = expected < v.gapsBelow
	if b.Magic == 2 && expected >= v.chain.copiedGapsBelow {
		switch {
		case b.BaseOffset > expected:
			v.noteUnresolvedGap(v.seg, expected, b.Position, fmt.Sprintf("base offset %d where %d must follow", b.BaseOffset, expected))
		case b.Count > 0 && b.LastOffsetDelta+1 != b.Count:
			v.noteUnresolvedGap(v.seg, b.BaseOffset, b.Position, fmt.Sprintf("%d records for %d offsets", b.Count, b.LastOffsetDelta+1))
		}
	}
	v.chain.check(b, nil, func(problem string) {
		if bad == nil {
			bad = &record.CorruptError{Offset: b.BaseOffset, Reason: problem}
		}
	})
	if bad == nil && b.Magic == 2 && b.BaseOffset > expected {
		v.jump = &offsetJump{seg: v.seg, position: b.Position, from: expected, base: b.BaseOffset, next: b.NextOffset()}
	}
	return expected, bad
}

// resolveEpochMismatch is called when a batch contradicts the epoch file. It compares the file with all batches that are known to be
// fsynced to decide which is wrong (compareEpochFileWithBatches), and replaces the log's epochs if the file is wrong.
func (sc *recoveryScan) resolveEpochMismatch() ([]EpochEntry, bool) {
	batchEpochs, fileIsWrong := compareEpochFileWithBatches(sc.segs, sc.h.epochs.entries, sc.start, sc.epochsValidBelow())
	if fileIsWrong {
		sc.h.epochs = epochCache{entries: batchEpochs, changed: true, saved: -1}
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		sc.log.logger.Warn("the leader epoch checkpoint does not match the log; rebuilding it", "partition", sc.log.tp, "dir", sc.log.Dir())
	}
	return batchEpochs, fileIsWrong
}

// truncateTail truncates the log where its valid batches end, which r locates in the segment with index i, and removes all later
// segments. If that point is below the durable floor (the offset up to which the log is known to have been fsynced), or the log was
// closed cleanly, it truncates nothing and returns a *Damage.
func (sc *recoveryScan) truncateTail(i int, r segment.Recovery) error {
	l, seg := sc.log, sc.segs[i]
	if sc.clean {
		return sc.damage(r.Next, -1, seg, r.Size, r.Bad)
	}
	if r.Next < sc.durableFloor {
		return sc.damage(r.Next, sc.durableFloor, seg, r.Size, r.Bad)
	}
	if j := sc.jump; j != nil && j.seg == seg && j.next == r.Next && sc.isBadJump(j, i, &r) {
		if j.from < sc.durableFloor {
			return sc.damage(j.from, sc.durableFloor, seg, j.position, fmt.Errorf("a batch has the base offset %d, but %d was expected",
				j.base, j.from))
		}
		if sc.unresolvedGap != nil && sc.unresolvedGap.from >= j.from {
			sc.unresolvedGap = nil
		}
		sc.end, r.Next, r.Size = j.from, j.from, j.position
	}
	for _, later := range sc.segs[i+1:] {
		if err := sc.checkRemovable(later); err != nil {
			return err
		}
	}
	// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a copy.
	l.logger.Warn("log recovery truncated incomplete writes at the end of a log, as is expected after a crash or a power loss; no "+
		"action is needed", "partition", l.tp, "offset", r.Next,
		"file", seg.Log.Path(), "position", r.Size, "bytes", r.FileSize-r.Size, "segments_behind", len(sc.segs)-1-i, "why", r.Bad)
	for j := len(sc.segs) - 1; j > i; j-- {
		if err := sc.segs[j].Remove(); err != nil {
			return l.fail("remove a segment behind a torn one", err)
		}
	}
	sc.segs = sc.segs[:i+1]
	if err := seg.TruncateToPosition(r.Size, r.Next); err != nil {
		return l.fail("cut a torn tail", err)
	}
	sc.h.noteDirty(seg)
	sc.h.noteUnsyncedIndexes(seg)
	seg.MarkIndexesUnsynced()
	return nil
}

// checkRemovable returns a *Damage if seg, which follows the truncation point, has a batch below the durable floor (the offset up to
// which the log is known to have been fsynced). The segments before the truncation point have those offsets too, and either copy may
// be the one that was acknowledged.
func (sc *recoveryScan) checkRemovable(seg *segment.Segment) error {
	if seg.Base >= sc.durableFloor {
		return nil
	}
	found := false
	err := batchScan{from: seg.Base, to: sc.durableFloor}.each(seg, func(*segment.Batch, func() ([]byte, error)) error {
		found = true
		return io.EOF
	})
	switch {
	case found:
		return sc.damage(seg.Base, sc.durableFloor, seg, 0, errors.New("an earlier segment has these offsets too"))
	case segment.IsBadBatch(err):
		return nil
	}
	return ioError(err)
}

// removeBefore removes the segments before the one with index i. They lie below the log start offset and are followed by a gap:
// retention had deleted all of them, and the crash has undone some of the deletions.
func (sc *recoveryScan) removeBefore(i int) error {
	for _, seg := range sc.segs[:i] {
		if err := seg.Remove(); err != nil {
			return sc.log.fail("remove a segment below the log's start", err)
		}
	}
	gone := func(seg *segment.Segment) bool { return slices.Contains(sc.segs[:i], seg) }
	sc.h.dirty = slices.DeleteFunc(sc.h.dirty, gone)
	sc.h.unsyncedIndexes = slices.DeleteFunc(sc.h.unsyncedIndexes, gone)
	sc.segs, sc.firstToValidate, sc.unresolvedGap = sc.segs[i:], max(sc.firstToValidate-i, 0), nil
	return nil
}

// checkReachesDurableFloor returns a *Damage if the log ends below its durable floor, the offset up to which it is known to have been
// fsynced.
func (sc *recoveryScan) checkReachesDurableFloor() error {
	if sc.end >= sc.durableFloor {
		return nil
	}
	seg := sc.segs[len(sc.segs)-1]
	return sc.damage(sc.end, sc.durableFloor, seg, seg.Size(), errors.New("the log ends early"))
}

func (sc *recoveryScan) damage(from, to int64, seg *segment.Segment, position int64, cause error) error {
	return &Damage{Partition: sc.log.tp, From: from, To: to, File: seg.Log.Path(), Position: position, Cause: cause}
}

// finish moves the recovered segments into the log's state. It removes the empty ones in the middle, and seals the closed ones whose
// indexes were rebuilt.
func (sc *recoveryScan) finish() error {
	l, h := sc.log, sc.h
	for i, seg := range sc.segs {
		if seg.Size() > 0 || i == 0 || i == len(sc.segs)-1 {
			h.segs = append(h.segs, seg)
			continue
		}
		if err := seg.Remove(); err != nil { // nothing was appended to it, or compaction left nothing
			return l.fail("remove an empty segment", err)
		}
		gone := func(s *segment.Segment) bool { return s == seg }
		h.dirty, h.unsyncedIndexes = slices.DeleteFunc(h.dirty, gone), slices.DeleteFunc(h.unsyncedIndexes, gone)
	}
	for _, seg := range h.segs[:len(h.segs)-1] {
		if slices.Contains(h.unsyncedIndexes, seg) {
			if err := seg.Seal(); err != nil && !(IsFull(err) && seg.RebuildingIndexes()) {
				return l.fail("seal a segment", err)
			}
		}
	}
	h.unresolvedGap = sc.unresolvedGap
	return nil
}

// unresolvedGap is the first place above the recovery point where offsets are missing, in a log that was opened without knowing its
// cleanup.policy. In a compacted topic such a gap is normal. In any other topic it is damage if it lies below the durable floor, and
// otherwise the point at which a crash has ended the log. ResolveGap decides.
type unresolvedGap struct {
	seg            *segment.Segment
	from, position int64
	durableFloor   int64
	cause          error
}

// noteUnresolvedGap records a gap at the offset from, if it is the first one whose meaning depends on the unknown cleanup.policy.
func (sc *recoveryScan) noteUnresolvedGap(seg *segment.Segment, from, position int64, cause string) {
	if sc.policyUnknown && sc.unresolvedGap == nil && from >= sc.log.compactedBelow.Load() {
		sc.unresolvedGap = &unresolvedGap{seg: seg, from: from, position: position, durableFloor: sc.durableFloor, cause: errors.New(cause)}
	}
}

// offsetJump is a batch with the offsets [base, next) that follows a gap: the previous batch ended at from. Either compaction has
// removed the offsets in between, or a bit has flipped in the batch's base offset, which no CRC covers.
type offsetJump struct {
	seg              *segment.Segment
	position         int64
	from, base, next int64
}

// isBadJump reports whether j, the last valid batch in the segment with index i, has a corrupt base offset. The base offset is
// corrupt if one of two offsets lies strictly between j.from and j.next: the durable floor (the offset up to which the log was
// fsynced, always the end of a batch), or the base offset of the batch or segment that follows.
func (sc *recoveryScan) isBadJump(j *offsetJump, i int, r *segment.Recovery) bool {
	follows := int64(-1)
	if r.Size == r.FileSize && i+1 < len(sc.segs) {
		follows = sc.segs[i+1].Base
	} else if bad, ok := errors.AsType[*record.CorruptError](r.Bad); ok {
		follows = bad.Offset
	}
	return j.from < sc.durableFloor && sc.durableFloor < j.next || j.from < follows && follows < j.next
}

// HasUnresolvedGap reports whether Open has found a gap between offsets whose meaning depends on the topic's cleanup.policy, which it
// did not know. ResolveGap must then be called before the log is flushed or used.
func (l *Log) HasUnresolvedGap() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.hot != nil && l.hot.unresolvedGap != nil
}

// ResolveGap classifies the gap that Open has found without knowing the cleanup.policy (Options.PolicyUnknown). The caller must have
// set the topic's configuration. A compacted log keeps the gap, and any other log is truncated there. If the gap lies below the
// durable floor (the offset up to which the log is known to have been fsynced), such a log is closed instead, and the error is an
// ErrDamaged.
func (l *Log) ResolveGap() error {
	l.mu.Lock()
	h := l.hot
	if h == nil || h.unresolvedGap == nil {
		l.mu.Unlock()
		return nil
	}
	d := h.unresolvedGap
	h.unresolvedGap = nil
	compacted := l.Config().Compact
	if !compacted && d.from < d.durableFloor {
		l.abandon(h)
		l.mu.Unlock()
		return &Damage{Partition: l.tp, From: d.from, To: d.durableFloor, File: d.seg.Log.Path(), Position: d.position, Cause: d.cause}
	}
	l.mu.Unlock()
	if compacted {
		return nil
	}
	// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a copy.
	l.logger.Warn("log recovery truncated incomplete writes at the end of a log, as is expected after a crash or a power loss; no "+
		"action is needed", "partition", l.tp, "offset", d.from,
		"file", d.seg.Log.Path(), "position", d.position, "why", d.cause)
	return l.TruncateTo(d.from)
}

// indexFilesUsable reports whether the index files of a segment exist, and have a whole number of entries. It does not read them.
func (l *Log) indexFilesUsable(seg *segment.Segment, indexes map[int64]bool) (bool, error) {
	if !indexes[seg.Base] {
		return seg.Size() == 0, nil
	}
	for suffix, width := range map[string]int64{segment.IndexSuffix: 8, segment.TimeIndexSuffix: 12} {
		info, err := l.fs().Stat(l.path(segment.FileName(seg.Base, suffix)))
		if errors.Is(err, fs.ErrNotExist) || err == nil && info.Size()%width != 0 {
			return false, nil
		}
		if err != nil {
			return false, err
		}
	}
	return true, nil
}

// lastEntriesUsable checks the last entries of a segment's indexes. Other entries are checked when they are used (index_rebuild.go).
func lastEntriesUsable(seg *segment.Segment) (bool, error) {
	last, ok, err := seg.Offsets.Last()
	if err != nil || ok && last.Position >= seg.Size() {
		return false, err
	}
	_, err = readTimes(seg)
	return err == nil, err
}
