package logdir

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Kafka's checkpoint files in a log directory. Each has lines of `topic partition offset`.
const (
	recoveryPointFile = "recovery-point-offset-checkpoint"
	highWatermarkFile = "replication-offset-checkpoint"
	startOffsetFile   = "log-start-offset-checkpoint"
	compactedFile     = "cleaner-offset-checkpoint"
)

// savedOffset is one line of a checkpoint file, together with the topic id of its log. The id is zero if it is unknown.
type savedOffset struct {
	name   kafka.TopicPartition
	id     kafka.TopicID
	offset int64
}

func withoutIDs(entries []savedOffset) []commitlog.CheckpointEntry {
	lines := make([]commitlog.CheckpointEntry, len(entries))
	for i, e := range entries {
		lines[i] = commitlog.CheckpointEntry{Partition: e.name, Offset: e.offset}
	}
	return lines
}

// checkpoint tracks one of Kafka's checkpoint files: whether it is out of date, and for how long it may stay so (interval).
type checkpoint struct {
	name     string
	interval time.Duration
	outdated atomic.Bool
	mu       sync.Mutex // held while the file is written
	// warned is set from a failed save until one succeeds, so that the warning is logged once. On a full disk, every
	// attempt to free space saves again.
	warned atomic.Bool
	// removed has the names of removed logs that the file may still list. A new topic with the same name must not inherit their
	// offsets: its log would start at the old offset and seem to lack records. Guarded by namesMu.
	namesMu sync.Mutex
	removed map[kafka.TopicPartition]struct{}
	// removing has the names of removed logs that the save in progress leaves out. The file lists them until that save has finished.
	// Guarded by namesMu.
	removing map[kafka.TopicPartition]struct{}
	// kept has the offsets that each save must list although their logs are not in Dir.Logs. Such a log is not attached yet, or could
	// not be opened and needs its offset when the operator restores it. Guarded by namesMu.
	kept map[kafka.TopicPartition]savedOffset
	// save writes the file. It is a stored value, because taking a method value for each append would allocate.
	save func()
}

// changed marks the file as out of date. The first change after a save starts the timer for the next save.
func (c *checkpoint) changed(d *Dir) {
	if !c.outdated.Load() && c.outdated.CompareAndSwap(false, true) {
		d.After(c.interval, c.save)
	}
}

// forget records that a log was removed, so that the next save leaves it out.
func (c *checkpoint) forget(tp kafka.TopicPartition) {
	c.namesMu.Lock()
	defer c.namesMu.Unlock()
	if c.removed == nil {
		c.removed = map[kafka.TopicPartition]struct{}{}
	}
	c.removed[tp] = struct{}{}
	delete(c.kept, tp)
}

// endSave finishes the save that beginSave started. If it has failed, the old file still lists the removed logs, so their
// names return to removed.
func (c *checkpoint) endSave(err error) {
	c.namesMu.Lock()
	defer c.namesMu.Unlock()
	for tp := range c.removing {
		if _, kept := c.kept[tp]; err != nil && !kept {
			c.removed[tp] = struct{}{}
		}
	}
	c.removing = nil
}

// keep makes later saves of the checkpoint list the offset of a log that is not in Dir.Logs, such as one that could not be opened.
func (c *checkpoint) keep(tp kafka.TopicPartition, id kafka.TopicID, offset int64) {
	c.namesMu.Lock()
	defer c.namesMu.Unlock()
	if c.kept == nil {
		c.kept = map[kafka.TopicPartition]savedOffset{}
	}
	c.kept[tp] = savedOffset{tp, id, offset}
	delete(c.removed, tp)
}

// release undoes keep, once the log is attached and saves take the offset from the log itself.
func (c *checkpoint) release(tp kafka.TopicPartition) {
	c.namesMu.Lock()
	defer c.namesMu.Unlock()
	delete(c.kept, tp)
}

// mayHave reports whether the file may still list a removed log of that name.
func (c *checkpoint) mayHave(tp kafka.TopicPartition) bool {
	c.namesMu.Lock()
	defer c.namesMu.Unlock()
	_, removed := c.removed[tp]
	_, removing := c.removing[tp]
	return removed || removing
}

// beginSave starts a save that leaves out the logs removed so far. It returns the offsets of the logs that are not in Dir.Logs
// (kept), which the save must add.
func (c *checkpoint) beginSave() []savedOffset {
	c.namesMu.Lock()
	defer c.namesMu.Unlock()
	c.removing = c.removed
	c.removed = map[kafka.TopicPartition]struct{}{}
	return slices.Collect(maps.Values(c.kept))
}

// dropFromCheckpoints records in the checkpoints of high watermarks, recovery points and log start offsets that the log of that name was
// removed.
func (d *Dir) dropFromCheckpoints(tp kafka.TopicPartition) {
	d.highWatermarks.forget(tp)
	d.recoveryPoints.forget(tp)
	d.logStarts.forget(tp)
}

// prepareNamesForReuse prepares the names of logs that are about to be created, so that they inherit nothing from older logs of the same
// names. It renames an older directory as a stray log, which stays for the operator, and rewrites the checkpoints that may still list an
// older log.
func (d *Dir) prepareNamesForReuse(logs []*Log) error {
	var points, starts bool
	for _, l := range logs {
		if older := d.found[l.name]; older != nil {
			older.renameAsStray()
		}
		l.dropCompactionBasis(true)
		points = points || d.recoveryPoints.mayHave(l.name)
		starts = starts || d.logStarts.mayHave(l.name)
	}
	err := d.forgetCompacted(logs)
	if err == nil && points {
		err = d.saveRecoveryPointsNow(d.unclaimed()...)
	}
	if err == nil && starts {
		err = d.saveStartsNow(d.unclaimed()...)
	}
	return err
}

// unclaimed returns the open logs that Load found and no replica has claimed yet.
func (d *Dir) unclaimed() (logs []*Log) {
	for _, l := range d.found {
		if l.log != nil {
			logs = append(logs, l)
		}
	}
	return logs
}

// HighWatermarkMoved schedules a save of the high watermarks.
func (d *Dir) HighWatermarkMoved() { d.highWatermarks.changed(d) }

// LogStartOffsetMoved schedules a save of the log start offsets.
func (d *Dir) LogStartOffsetMoved() { d.logStarts.changed(d) }

func (d *Dir) recoveryPointMoved() { d.recoveryPoints.changed(d) }

// saveHighWatermarks writes replication-offset-checkpoint, and then advances the timestamp that records when the directory was last
// in use (stamp.go).
func (d *Dir) saveHighWatermarks() {
	if err := d.saveHighWatermarksNow(); err != nil {
		d.handleSaveError(&d.highWatermarks, err)
		return
	}
	d.AdvanceLastUsedTimestamp()
}

func (d *Dir) saveHighWatermarksNow(also ...*Log) error {
	if err := d.saveCompactionBasesNow(); err != nil {
		return err
	}
	return d.save(&d.highWatermarks, also, func(l *Log) (int64, bool) { return l.highWatermark(), true })
}

// SaveLogStartOffsets saves the log start offsets durably. Only then does it drop the segments below them, and it returns their size.
// Because of this order, a log that begins above its saved start offset after a crash has always lost data. A save that fails for lack of
// space or file descriptors is retried later, and any other failure takes the directory offline.
func (d *Dir) SaveLogStartOffsets() (freed int64, err error) {
	if freed, err = d.saveStartsAndFree(); err != nil {
		d.handleSaveError(&d.logStarts, err)
	}
	return freed, err
}

// SaveLogStartOffsetsAsync runs SaveLogStartOffsets in the background, and then calls done with nil, or with an error that is suitable
// for a client. All calls that arrive before a save has begun share that save.
func (d *Dir) SaveLogStartOffsetsAsync(done func(error)) {
	d.startsMu.Lock()
	d.startWaiters = append(d.startWaiters, done)
	running := d.savingStarts
	d.savingStarts = true
	d.startsMu.Unlock()
	if !running && !d.Go(d.saveStartsForWaiters) {
		go d.saveStartsForWaiters() // the directory is stopping, so the waiters get an error
	}
}

// saveStartsForWaiters repeats SaveLogStartOffsets until no caller of SaveLogStartOffsetsAsync is waiting. One save runs at a time, since
// each writes the start offsets of all logs.
func (d *Dir) saveStartsForWaiters() {
	for {
		d.startsMu.Lock()
		waiters := d.startWaiters // taken before the save reads the offsets, so it includes theirs
		d.startWaiters, d.savingStarts = nil, len(waiters) > 0
		d.startsMu.Unlock()
		if len(waiters) == 0 {
			return
		}
		err, begun := error(kafka.NotLeaderOrFollower), d.tasks.begin()
		if begun {
			if _, err = d.SaveLogStartOffsets(); err != nil || d.Offline() { // an offline directory skips the save without an error
				err = kafka.KafkaStorageError.Errorf("the new log start offset could not be saved in %s", d.Path)
			}
		}
		for _, done := range waiters {
			done(err)
		}
		if begun {
			d.tasks.running.Done()
		}
	}
}

// dropSegmentsBelow drops the segments below a log start offset that has just been saved, and returns their size.
func (l *Log) dropSegmentsBelow(start int64) (freed int64) {
	if l.Removed() || !l.Online() { // an offline directory has not saved it
		return 0
	}
	freed, err := l.log.MarkStartOffsetSaved(start, time.Now())
	if l.owner != nil {
		l.UnlinkLater()
	}
	l.RetentionFailed(err)
	return freed
}

func (d *Dir) saveStartsNow(also ...*Log) error {
	_, err := d.saveStartsAndFree(also...)
	return err
}

// saveStartsAndFree writes log-start-offset-checkpoint durably, once for all logs. It then drops the segments below the start offsets
// that have advanced, and returns their size.
func (d *Dir) saveStartsAndFree(also ...*Log) (freed int64, err error) {
	type moved struct {
		log   *Log
		start int64
	}
	var advanced []moved
	err = d.save(&d.logStarts, also, func(l *Log) (int64, bool) {
		unsaved, start := l.log.HasUnsavedStartOffset(), l.log.StartOffset()
		if unsaved {
			advanced = append(advanced, moved{l, start})
		}
		return start, start > 0
	})
	if err != nil {
		return 0, err
	}
	for _, m := range advanced {
		freed += m.log.dropSegmentsBelow(m.start)
	}
	return freed, nil
}

// Checkpoint advances the recovery points and writes recovery-point-offset-checkpoint. It also flushes the dirty logs of topics with
// durability=cache. That is cheap, because the operating system has written most of their data by now, and it shortens log recovery.
// The next checkpoint records that flush.
func (d *Dir) Checkpoint() {
	again, err := d.prepareRecoveryPoints()
	if err != nil {
		d.handleSaveError(&d.recoveryPoints, err)
		return
	}
	if err := d.saveRecoveryPointsNow(); err != nil {
		d.handleSaveError(&d.recoveryPoints, err)
		return
	}
	if d.durableFloors.needsRewrite() && !d.shrinkDurableFloorFile() {
		return
	}
	for _, l := range d.Logs() {
		if l.unflushed() && !l.FilesLost() {
			l.QueueSync()
			again = true
		}
	}
	// The kernel has written an unknown part of these bytes, so their fsync says nothing about the speed of the disk.
	d.sync.cacheBacklog.SyncBegan()
	d.StartSync()
	if again {
		d.recoveryPointMoved()
	}
}

// shrinkDurableFloorFile rewrites the file of durable floors without its outdated entries (RewriteDurableFloorFile), also on a full disk,
// and handles the errors. It reports whether it has succeeded.
func (d *Dir) shrinkDurableFloorFile() bool {
	err := d.WithReserve(d.RewriteDurableFloorFile)
	if err != nil {
		d.handleSaveError(&d.recoveryPoints, err)
	}
	return err == nil
}

const (
	// recoveryPointBytes is how much an active log must grow before its recovery point is advanced. Advancing it costs three fsyncs,
	// whereas recovering a megabyte costs a millisecond.
	recoveryPointBytes = 4 << 20
	// maxIdleRecoveryPoints limits how many idle logs get their final recovery point in one checkpoint.
	maxIdleRecoveryPoints = 256
)

// prepareRecoveryPoints advances the recovery points of the logs that have grown enough or have become idle. The result again is
// true if any recovery point was behind its log, so that another checkpoint should follow.
func (d *Dir) prepareRecoveryPoints() (again bool, err error) {
	idle, logs := 0, d.Logs()
	for _, l := range logs {
		if d.Offline() {
			return false, nil
		}
		if l.log.RecoveryPoint() >= l.log.Flushed() || l.FilesLost() {
			continue
		}
		again = true
		size := l.log.Size()
		grown := size - l.sizeAtRecoveryPoint.Load()
		if inUse := l.flushedSinceCheckpoint.Swap(false); inUse && grown >= 0 && grown < recoveryPointBytes {
			continue
		} else if !inUse {
			if idle == maxIdleRecoveryPoints {
				continue
			}
			idle++
		}
		begun := time.Now()
		if _, err := l.log.PrepareCheckpoint(); err != nil {
			if l.Removed() {
				continue
			}
			if d.affectsOneLog(err) {
				l.markFilesLostAndNotify(err)
				continue
			}
			if errors.Is(err, commitlog.ErrDamaged) { // its producer state cannot be replayed after a truncation
				l.ReportDamage(err)
				continue
			}
			return again, err
		}
		l.sizeAtRecoveryPoint.Store(size)
		d.pauseAfter(begun, d.recoveryPoints.interval/time.Duration(2*len(logs)))
	}
	return again, nil
}

func (d *Dir) saveRecoveryPointsNow(also ...*Log) error {
	return d.save(&d.recoveryPoints, also, func(l *Log) (int64, bool) { return d.durableFloors.clampToRewriteLimit(l, l.log.RecoveryPoint()) })
}

// RewriteDurableFloorFile rewrites the file of durable floors (the offsets up to which the logs are fsynced) with one entry for each log.
func (d *Dir) RewriteDurableFloorFile() error {
	return d.durableFloors.rewrite(func(b []byte) []byte {
		for _, l := range d.Logs() {
			if flushed := l.log.Flushed(); flushed > l.log.StartOffset() {
				b = d.durableFloors.appendEntryOf(b, l, flushed)
			}
		}
		return d.appendUnopened(b)
	})
}

// save writes one checkpoint file. It lists the logs of Dir.Logs, those in extraLogs, and the entries in checkpoint.kept. The
// function value returns the offset of a log, and whether to list the log at all.
func (d *Dir) save(c *checkpoint, extraLogs []*Log, value func(l *Log) (offset int64, listed bool)) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if d.Offline() {
		return nil
	}
	c.outdated.Store(false) // a change from here on may be missed, and schedules another save
	entries := c.beginSave()
	list := func(l *Log) {
		if offset, listed := value(l); listed {
			entries = append(entries, savedOffset{l.name, l.id, offset})
		}
	}
	for _, l := range d.Logs() {
		list(l)
	}
	for _, l := range extraLogs {
		list(l)
	}
	err := d.writeCheckpoint(c.name, entries)
	c.endSave(err)
	if err == nil {
		c.warned.Store(false)
	}
	return err
}

// handleSaveError handles a checkpoint that could not be written. If disk space or a file descriptor was lacking, the old file stays
// and the save is retried. Any other error takes the directory offline.
func (d *Dir) handleSaveError(c *checkpoint, err error) {
	if isFull(err) || vfs.IsOutOfFiles(err) {
		if !c.warned.Swap(true) {
			// Verdict: harmless.
			d.log.Warn("a checkpoint could not be written; the old one stays, and the write will be retried. Check the disk and its "+
				"free space", logged.CheckpointNotWritten, "file", d.File(c.name), "err", err)
		}
		c.changed(d)
		return
	}
	d.Fail(fmt.Errorf("write %s: %w", d.File(c.name), err))
}

// readCheckpoint reads one checkpoint file. A missing file counts as empty. So does a corrupt file, with a warning that includes
// the argument consequence.
//
// That is safe for these files. Without recovery points, a start reads the logs from their beginning, and the durable floors still
// say how far each was fsynced. And a partition with a single replica does not need its saved high watermark, because that equals the
// flushed offset.
func (d *Dir) readCheckpoint(name, consequence string) (map[kafka.TopicPartition]int64, error) {
	offsets, err := readOffsets(d.fs, d.File(name))
	if err != nil && !errors.Is(err, commitlog.ErrIO) {
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		d.log.Warn("ignoring an unreadable checkpoint file, "+name+"; "+consequence, "dir", d.Path, "file", d.File(name), "err", err)
		return map[kafka.TopicPartition]int64{}, nil
	}
	return offsets, err
}

// saveFoundStarts makes sure that log-start-offset-checkpoint exists and has the start offsets of the loaded logs. Without that file,
// a start cannot recognize a log that has lost its first segments.
func (d *Dir) saveFoundStarts(found map[kafka.TopicPartition]*Log, recorded LogStartOffsets) error {
	starts := LogStartOffsets{}
	maps.Copy(starts, recorded)
	for tp, l := range found {
		// If the log with the recorded id is missing, this may be that log with a wrong partition.metadata.
		_, missing := d.missing[kafka.TopicIDPartition{TopicID: recorded[tp].id, Partition: tp.Partition}]
		if l.log != nil && (!missing || l.id.IsZero()) {
			starts[tp] = savedOffset{tp, l.id, l.log.StartOffset()}
		}
		if starts[tp].offset <= 0 {
			delete(starts, tp)
		}
	}
	if d.startOffsetFilesCurrent && maps.Equal(starts, recorded) {
		return nil
	}
	return d.writeCheckpoint(startOffsetFile, slices.Collect(maps.Values(starts)))
}

func (d *Dir) writeCheckpoint(name string, entries []savedOffset) error {
	if name == startOffsetFile {
		return d.WithReserve(func() error { return d.writeStarts(entries) })
	}
	return d.WithReserve(func() error { return writeOffsets(d.fs, d.File(name), withoutIDs(entries)) })
}
