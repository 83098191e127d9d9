package logdir

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Set is the log directories of a broker. Its methods run the startup: Load finds the logs on the disks, Claim matches them with the
// replicas in the first metadata image, and Start renames the logs that are left over as stray logs, which stay on the disk for the
// operator. They are called from one goroutine.
type Set []*Dir

// startup is what Load found in a directory.
type startup struct {
	// clean is true if the last stop was clean, and cleanEpoch is then the broker epoch in its marker.
	clean      bool
	cleanEpoch int64
	// fromManifest is true if the logs were loaded from their summaries in the manifest, without opening their files.
	fromManifest bool
	// neverUsed is true if no broker has run on the directory before.
	neverUsed bool
	// startOffsetsSavedBeforeDeletion is true if log start offsets were always saved before segments were deleted, for as long as the
	// directory was in use. Only then does a log that begins above its saved start offset prove that segments were lost.
	startOffsetsSavedBeforeDeletion bool
	// mayLackTail has the replicas that had a cache mark at an unclean shutdown. They may have lost records that were acknowledged
	// from the page cache (cache_mark.go).
	mayLackTail []kafka.TopicIDPartition
	// partialCopies has the incomplete future logs that the last listing of the directory found.
	partialCopies []partialCopy

	// The remaining fields are used until Start. found has the logs that no replica has claimed yet. missing has the logs that have
	// no directory, each with its durable floor (the offset up to which it was fsynced). loadedStartOffsets has the saved log start offsets.
	found              map[kafka.TopicPartition]*Log
	missing            map[kafka.TopicIDPartition]int64
	loadedStartOffsets LogStartOffsets
	// startOffsetFilesCurrent is false if Load must write the log start offsets even if none has changed.
	startOffsetFilesCurrent bool
}

// Load opens all directories in parallel, and recovers from an unclean stop. report may be nil; it is called from several
// goroutines with the number of logs done and found so far. A directory that fails goes offline. Load returns an error if another
// process has locked a directory, if none is online, or if ctx ends.
func (s Set) Load(ctx context.Context, report func(done, total int)) error {
	p := &loadProgress{report: report}
	errs := make([]error, len(s))
	states := make([]*loadState, len(s))
	var all sync.WaitGroup
	for i, d := range s {
		d.memoryBudgetBytes /= int64(len(s))
		all.Go(func() { states[i], errs[i] = d.readLoadState() })
	}
	all.Wait()
	for i, d := range s {
		if errs[i] == nil {
			errs[i] = d.adoptMovedLogs(states[i], s, states)
		}
	}
	for i, d := range s {
		if errs[i] == nil {
			all.Go(func() { d.found, errs[i] = d.load(ctx, states[i], p) })
		} else if states[i] != nil {
			states[i].journal.close()
		}
	}
	all.Wait()
	online := 0
	for i, d := range s {
		switch err := errs[i]; {
		case err == nil:
			online++
		case errors.Is(err, vfs.ErrLocked):
			return fmt.Errorf("log directory %s is in use by another broker: stop it, or give this one a directory of its own: %w", d.Path, err)
		case ctx.Err() != nil:
			return ctx.Err()
		case vfs.IsOutOfFiles(err):
			return fmt.Errorf("the files of log directory %s cannot be opened, since the process has too many open: raise the limit (ulimit -n) and start again: %w", d.Path, err)
		default:
			d.Fail(err)
		}
		for tp, older := range d.found {
			newer := s[:i].find(tp, older.id)
			if newer == nil {
				continue
			}
			if older.isNewer(newer) {
				older, newer = newer, older
			}
			// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps
			// a copy.
			d.log.Warn("a partition has a log in two directories; the one that is damaged, or else has the newer records, is kept. The "+
				"other is renamed as a stray log, and may be the only intact copy; delete it only when all replicas are in sync",
				logged.LogInTwoDirectories, "partition", tp, "kept", newer.dir.Path, "set_aside", older.dir.Path)
			older.renameAsStray()
		}
	}
	if online == 0 && len(s) > 0 {
		return errors.Join(append([]error{errors.New("no log directory could be opened")}, errs...)...)
	}
	s.cleanUpPartialCopies()
	return nil
}

// cleanUpPartialCopies deletes the incomplete future logs that Load has found. If the original log could not be opened, it keeps the
// future log as a stray log instead.
func (s Set) cleanUpPartialCopies() {
	for _, d := range s {
		for _, c := range d.partialCopies {
			if original := s.find(c.partition, kafka.TopicID{}); original != nil && original.log != nil {
				d.host.Discard(d.File(c.name), 0)
				continue
			}
			to := d.File(commitlog.StrayDirName(c.partition))
			if err := d.fs.Rename(d.File(c.name), to); err != nil {
				// Verdict: harmless.
				d.log.Warn("the incomplete future log of a replica could not be renamed after an interrupted move between log "+
					"directories; the next start tries again. Check the disk", logged.StrayDirectory, "dir", d.File(c.name), "err", err)
				continue
			}
			// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps
			// a copy.
			d.log.Warn(keptCopyWarning, logged.StrayDirectory, "partition", c.partition, "dir", to)
		}
		d.partialCopies = nil
	}
}

// find returns the unclaimed log of a partition, or nil. It skips a log with another topic id, because a disk that was out of use may
// bring back the log of a deleted topic. The zero id matches any id.
func (s Set) find(tp kafka.TopicPartition, id kafka.TopicID) *Log {
	for _, d := range s {
		if l := d.found[tp]; l != nil && (l.id == id || l.id.IsZero() || id.IsZero()) {
			return l
		}
	}
	return nil
}

// isNewer compares two logs of one partition, which a crash during a move can leave. A log that could not be opened counts as
// newer, so that it is not given up without the operator.
func (l *Log) isNewer(than *Log) bool {
	if l.log == nil || than.log == nil {
		return l.log == nil && than.log != nil
	}
	return cmp.Or(cmp.Compare(l.log.LastEpoch(), than.log.LastEpoch()), cmp.Compare(l.log.EndOffset(), than.log.EndOffset())) > 0
}

// PreviousBrokerEpoch returns the broker epoch in the clean-shutdown markers, or -1 unless all directories were stopped cleanly in
// the same epoch.
func (s Set) PreviousBrokerEpoch() int64 {
	epoch := int64(-1)
	for i, d := range s {
		if !d.clean || i > 0 && d.cleanEpoch != epoch {
			return -1
		}
		epoch = d.cleanEpoch
	}
	return epoch
}

// StoppedCleanly reports whether all directories were shut down cleanly, except those that were added since. Use it only for
// messages. The controller gets the stricter PreviousBrokerEpoch, because a directory that was emptied looks like a new one.
func (s Set) StoppedCleanly() bool {
	return slices.DeleteFunc(slices.Clone(s), func(d *Dir) bool { return d.neverUsed }).PreviousBrokerEpoch() >= 0
}

// MayLackTail returns the replicas that may lack acknowledged records. They have acknowledged records from the page cache
// (durability=cache), in a directory that was not shut down cleanly.
func (s Set) MayLackTail() (all []kafka.TopicIDPartition) {
	for _, d := range s {
		all = append(all, d.mayLackTail...)
	}
	return all
}

// Claim returns the log that Load found for a replica, or nil if the replica never had one here. damaged is true if the log lacks
// acknowledged records. A log whose directory has vanished is returned offline, so that the replica does not silently start empty.
func (s Set) Claim(tp kafka.TopicPartition, id kafka.TopicID, config commitlog.Config) (l *Log, damaged bool) {
	key := kafka.TopicIDPartition{TopicID: id, Partition: tp.Partition}
	if l = s.find(tp, id); l != nil && l.id.IsZero() && !l.unreadableID {
		// The log has lost records together with its partition.metadata if it ends below its durable floor.
		if floor := l.dir.missing[key]; l.log != nil && floor > l.log.EndOffset() {
			delete(l.dir.found, tp)
			return l.dir.offlineMissingLog(tp, id, floor), true
		}
		l.assignTopicID(id)
	}
	if l == nil || l.id != id { // a log of another incarnation of the topic becomes a stray
		for _, d := range s {
			if floor, known := d.missing[key]; known {
				return d.offlineMissingLog(tp, id, floor), true
			}
		}
		return nil, false
	}
	for _, d := range s {
		// The operator has moved the log after an unclean stop, and its last records were only in the journal that stayed behind.
		if floor := d.missing[key]; d != l.dir && l.log != nil && floor > l.log.EndOffset() {
			return d.offlineMissingLog(tp, id, floor), true
		}
	}
	delete(l.dir.found, tp)
	for _, d := range s {
		if _, known := d.missing[key]; known { // the log had no id, or the operator moved it to another directory
			delete(d.missing, key)
			if d != l.dir {
				d.sync.requestEndMarker(key, nil)
			}
		}
	}
	return l, l.configure(config)
}

// assignTopicID gives a topic id to a log that has none: it is from before topic ids (KIP-516), or a crash tore its partition.metadata
// before anything was acknowledged. If the id cannot be written, the log stays without one.
func (l *Log) assignTopicID(id kafka.TopicID) {
	d := l.dir
	if l.log == nil {
		floor := d.forgetUnopened(l.key())
		l.id = id
		d.noteUnopened(l.key(), max(floor, d.missing[l.key()]))
		return
	}
	write := func() error { return commitlog.WritePartitionMetadata(d.fs, l.log.Dir(), id) }
	if err := d.RetryOnFDLimit(func() error { return d.WithReserve(write) }); err != nil {
		// Verdict: harmless.
		d.log.Error("cannot write the topic id to partition.metadata; check the disk and its free space",
			logged.TopicIDNotWritten, "partition", l.name, "err", err)
		return
	}
	l.id = id
}

// offlineMissingLog returns an offline log for a replica whose files were removed while the node was down, and logs the loss.
func (d *Dir) offlineMissingLog(tp kafka.TopicPartition, id kafka.TopicID, floor int64) *Log {
	if other := d.found[tp]; other != nil { // first, since the rename drops the saved start offset of that name
		if other.log == nil {
			d.forgetUnopened(other.key())
		}
		other.id = kafka.TopicID{} // the id may be a live replica's, whose durable floor must not be cancelled
		other.renameAsStray()
	}
	l := d.NewLog(tp, id)
	l.restoreCompactionBasis()
	delete(d.missing, l.key())
	d.noteUnopened(l.key(), floor)
	if start, known := d.loadedStartOffsets.Of(tp, id); known {
		d.logStarts.keep(tp, id, start)
	}
	d.CountDamage()
	// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a copy.
	d.log.Error(lostAdvice, logged.HasOwnFinding, "partition", tp, "dir", d.File(tp.String()), "acknowledged_to", floor)
	return l
}

// configure gives a claimed log the settings of its topic, and finishes the checks that depend on them.
func (l *Log) configure(config commitlog.Config) (damaged bool) {
	d := l.dir
	if l.log != nil {
		l.log.SetConfig(config)
		l.log.DropEpochsBelowStartUnlessTiered()
		l.validateGaps()
	}
	l.restoreCompactionBasis()
	l.hasCacheMark.Store(d.durableFloors != nil && d.durableFloors.hasCacheMark(l.key()))
	if l.log == nil {
		d.highWatermarks.keep(l.name, l.id, l.savedHighWatermark)
		return true
	}
	if damaged = l.log.RefuseReadsOfHoles(); damaged {
		d.CountDamage()
	}
	l.savedHighWatermark = min(max(l.savedHighWatermark, l.log.StartOffset()), l.log.EndOffset())
	return damaged
}

// validateGaps decides whether gaps between offsets mean lost records, now that it is known whether the topic is compacted.
func (l *Log) validateGaps() {
	d := l.dir
	if !l.log.HasUnresolvedGap() {
		return
	}
	err := l.log.ResolveGap()
	if errors.Is(err, commitlog.ErrDamaged) {
		d.CountDamage()
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		d.log.Error(damageAdvice, logged.HasOwnFinding, "partition", l.name, "dir", l.log.Dir(), "floor", l.log.Flushed(), "err", err)
		d.noteUnopened(l.key(), l.log.Flushed())
		if start := l.log.StartOffset(); start > 0 {
			d.logStarts.keep(l.name, l.id, start)
		}
		l.log = nil
		return
	}
	if err == nil {
		err = d.RetryOnFDLimit(func() error { return flushOne(l.log) })
	}
	if err != nil {
		d.Fail(err)
	}
}

// skippedStartupWorkDelay is the delay of runSkippedStartupWork, after a start that has loaded the logs from the manifest without opening
// them.
const skippedStartupWorkDelay = 5 * time.Second

// Start ends the startup after the last Claim, and starts the timers. It renames the unclaimed logs as stray logs, and forgets the
// missing logs that no replica has claimed. Their replicas were deleted or reassigned while the node was down.
func (s Set) Start() {
	for _, d := range s {
		for _, l := range d.found {
			l.requestStrayEndMarker() // for all logs first, so that they share one group commit
		}
		for _, l := range d.found {
			l.renameAsStray()
		}
		for _, key := range sortedKeys(d.missing) {
			d.sync.requestEndMarker(key, nil)
		}
		d.found, d.missing, d.loadedStartOffsets = nil, nil, nil
		if d.Offline() {
			continue
		}
		if d.fromManifest {
			d.After(skippedStartupWorkDelay, d.runSkippedStartupWork)
		}
		if every := d.config.FlushSchedulerInterval; every < never {
			d.After(every, d.enforceFlushMs)
		}
	}
}

// never is the shortest interval that turns a timer off. A longer delay would overflow.
const never = 100 * 365 * 24 * time.Hour

// runSkippedStartupWork does the work that a start from the manifest has skipped. It deletes the directories that an earlier process left
// to be deleted, and compares the segment files of each log with the manifest.
func (d *Dir) runSkippedStartupWork() {
	if _, err := d.list(); err != nil {
		// Verdict: harmless.
		d.log.Warn("the log directory could not be listed; check the disk and the directory's permissions",
			logged.LogDirectoryNotListed, "dir", d.Path, "err", err)
	}
	for _, c := range d.partialCopies { // an interrupted move leaves no manifest, so these moves had ended
		d.host.Discard(d.File(c.name), 0)
	}
	d.compareSegments()
}

// requestStrayEndMarker prepares a log that no replica has claimed for its rename. It makes the next group commit cancel the entries of
// that log in the file of durable floors and in the journal (the write-ahead log). Further calls do nothing.
func (l *Log) requestStrayEndMarker() {
	if l.log == nil {
		l.dir.forgetUnopened(l.key())
	}
	if !l.id.IsZero() && !l.removed.Swap(true) {
		l.dir.sync.requestEndMarker(l.key(), l)
	}
}

// renameAsStray renames the directory of an unclaimed log as a stray log. The log is not deleted, because only the operator knows
// whether it is needed. As in Rename, its entries in the durable floor and the journal are durably cancelled first.
func (l *Log) renameAsStray() {
	d := l.dir
	delete(d.found, l.name)
	if d.Offline() {
		return
	}
	l.requestStrayEndMarker()
	if l.Removed() && !l.endMarkerHandled.Load() {
		l.awaitEndMarker()
	}
	if d.Offline() {
		return
	}
	if l.log != nil {
		if _, err := l.log.Close(time.Now()); err != nil {
			// Verdict: harmless.
			d.log.Warn("a stray log did not close cleanly. The broker does not serve this log, and still renames its directory as a "+
				"stray directory. Check the disk", "partition", l.name, "err", err)
		}
	}
	from, to := d.File(l.name.String()), d.File(commitlog.StrayDirName(l.name))
	err := d.WithReserve(func() error { return d.fs.Rename(from, to) })
	if err != nil && !d.affectsOneLog(err) {
		d.Fail(fmt.Errorf("rename %s as a stray log: %w", from, err))
		return
	}
	d.dropFromCheckpoints(l.name)
	if err != nil {
		return // the directory was gone already
	}
	if !l.id.IsZero() {
		l.dropCompactionBasis(true)
	}
	d.sync.dirChanged()
	// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a copy.
	d.log.Warn("renamed a stray log, whose partition is not assigned to this broker; delete the directory when nothing in it is needed",
		logged.StrayDirectory, "partition", l.name, "topic_id", l.id, "dir", to)
}

// sortedKeys returns the keys of a map in a fixed order, for files and messages.
func sortedKeys[V any](logs map[kafka.TopicIDPartition]V) []kafka.TopicIDPartition {
	return slices.SortedFunc(maps.Keys(logs), func(a, b kafka.TopicIDPartition) int {
		return cmp.Or(bytes.Compare(a.TopicID[:], b.TopicID[:]), cmp.Compare(a.Partition, b.Partition))
	})
}
