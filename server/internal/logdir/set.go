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

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Set is the log directories of a broker. Its methods take the broker from what the disks have to what the first metadata image
// says. They are called from one goroutine.
type Set []*Dir

// startup is what Load found in a directory.
type startup struct {
	// clean is true if the last stop was clean, and cleanEpoch is then the broker epoch in its marker.
	clean      bool
	cleanEpoch int64
	// fromManifest is true if the logs came from the manifest.
	fromManifest bool
	// unused is true if no broker has run on the directory before.
	unused bool
	// startsSaved is true if log starts were always saved before segments were deleted, for as long as the directory was in use.
	startsSaved bool
	// mayLackTail are the replicas that were marked at an unclean stop (cache_mark.go).
	mayLackTail []kafka.TopicIDPartition
	// partialCopies are those that the last listing found.
	partialCopies []partialCopy

	// The rest lasts until Start. found are the logs that no replica has claimed yet. missing are the logs that have a floor and no
	// directory. startsFound are the saved log starts.
	found       map[kafka.TopicPartition]*Log
	missing     map[kafka.TopicIDPartition]int64
	startsFound Starts
	// startsCurrent is false if Load must write the log starts even if none has changed.
	startsCurrent bool
}

// Load opens all directories in parallel, and recovers from an unclean stop. report may be nil; it is called from several
// goroutines with the number of logs done and found so far. A directory that fails goes offline. Load returns an error if another
// process has locked a directory, if none is online, or if ctx ends.
func (s Set) Load(ctx context.Context, report func(done, total int)) error {
	p := &loadProgress{report: report}
	errs := make([]error, len(s))
	notes := make([]*loadState, len(s))
	var all sync.WaitGroup
	for i, d := range s {
		d.memory /= int64(len(s))
		all.Go(func() { notes[i], errs[i] = d.readLoadState() })
	}
	all.Wait()
	for i, d := range s {
		if errs[i] == nil {
			errs[i] = d.takeMoved(notes[i], s, notes)
		}
	}
	for i, d := range s {
		if errs[i] == nil {
			all.Go(func() { d.found, errs[i] = d.load(ctx, notes[i], p) })
		} else if notes[i] != nil {
			notes[i].journal.close()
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
			d.log.Warn("a partition has a log in two directories; the one that is damaged, or else has the newer records, is kept. The "+
				"other is renamed as a stray log, and may be the only intact copy; delete it only when all replicas are in sync",
				"partition", tp, "kept", newer.dir.Path, "set_aside", older.dir.Path)
			older.renameAsStray()
		}
	}
	if online == 0 && len(s) > 0 {
		return errors.Join(append([]error{errors.New("no log directory could be opened")}, errs...)...)
	}
	s.cleanUpPartialCopies()
	return nil
}

// cleanUpPartialCopies deletes the partial copies that Load found, and sets those aside whose original it could not open.
func (s Set) cleanUpPartialCopies() {
	for _, d := range s {
		for _, c := range d.partialCopies {
			if original := s.find(c.partition, kafka.TopicID{}); original != nil && original.log != nil {
				d.host.Discard(d.File(c.name), 0)
				continue
			}
			to := d.File(commitlog.StrayDirName(c.partition))
			if err := d.fs.Rename(d.File(c.name), to); err != nil {
				d.log.Warn("the incomplete future log of a replica could not be renamed after an interrupted move between log "+
					"directories; the next start tries again. Check the disk", "dir", d.File(c.name), "err", err)
				continue
			}
			d.log.Warn(keptCopyWarning, "partition", c.partition, "dir", to)
		}
		d.partialCopies = nil
	}
}

// find returns the unclaimed log of a partition, or nil. It passes over a log with another topic id: a disk that was out of use may
// bring back that of a deleted topic. The zero id matches any.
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

// StoppedCleanly reports whether all directories were stopped cleanly, except those that were added since. It is for messages. The
// controller gets PreviousBrokerEpoch, because a directory that was emptied looks like a new one.
func (s Set) StoppedCleanly() bool {
	return slices.DeleteFunc(slices.Clone(s), func(d *Dir) bool { return d.unused }).PreviousBrokerEpoch() >= 0
}

// MayLackTail returns the replicas that may lack acknowledged records: those of class cache in directories that were not stopped cleanly.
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
		if floor := l.dir.missing[key]; l.log != nil && floor > l.log.EndOffset() { // its records went with its partition.metadata
			delete(l.dir.found, tp)
			return l.dir.offlineMissingLog(tp, id, floor), true
		}
		l.takeID(id)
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
				d.sync.end(key, nil)
			}
		}
	}
	return l, l.configure(config)
}

// takeID gives a topic id to a log that has none: it is from before topic ids (KIP-516), or a crash tore its partition.metadata
// before anything was acknowledged. If the id cannot be written, the log stays without one.
func (l *Log) takeID(id kafka.TopicID) {
	d := l.dir
	if l.log == nil {
		floor := d.forgetUnopened(l.key())
		l.id = id
		d.noteUnopened(l.key(), max(floor, d.missing[l.key()]))
		return
	}
	write := func() error { return commitlog.WritePartitionMetadata(d.fs, l.log.Dir(), id) }
	if err := d.RetryOnFDLimit(func() error { return d.WithReserve(write) }); err != nil {
		d.log.Error("cannot write the topic id to partition.metadata; check the disk and its free space", "partition", l.name, "err", err)
		return
	}
	l.id = id
}

// offlineMissingLog returns an offline log in the place of one that was removed while the node was down.
func (d *Dir) offlineMissingLog(tp kafka.TopicPartition, id kafka.TopicID, floor int64) *Log {
	if other := d.found[tp]; other != nil { // first, since that forgets the start of the name
		if other.log == nil {
			d.forgetUnopened(other.key())
		}
		other.id = kafka.TopicID{} // it may be that of a live replica, whose floor must not end
		other.renameAsStray()
	}
	l := d.NewLog(tp, id)
	l.claimBasis()
	delete(d.missing, l.key())
	d.noteUnopened(l.key(), floor)
	if start, known := d.startsFound.Of(tp, id); known {
		d.logStarts.keep(tp, id, start)
	}
	d.CountDamage()
	d.log.Error(lostAdvice, "partition", tp, "dir", d.File(tp.String()), "acknowledged_to", floor)
	return l
}

// configure gives a claimed log the settings of its topic, and finishes the checks that depend on them.
func (l *Log) configure(config commitlog.Config) (damaged bool) {
	d := l.dir
	if l.log != nil {
		l.log.SetConfig(config)
		l.log.DropUntieredPast()
		l.validateGaps()
	}
	l.claimBasis()
	l.cached.Store(d.floor != nil && d.floor.isMarked(l.key()))
	if l.log == nil {
		d.highWatermarks.keep(l.name, l.id, l.savedHigh)
		return true
	}
	if damaged = l.log.RefuseHoles(); damaged {
		d.CountDamage()
	}
	l.savedHigh = min(max(l.savedHigh, l.log.StartOffset()), l.log.EndOffset())
	return damaged
}

// validateGaps decides whether gaps between offsets are damage, now that it is known whether the topic is compacted.
func (l *Log) validateGaps() {
	d := l.dir
	if !l.log.HasUnresolvedGap() {
		return
	}
	err := l.log.ResolveGap()
	if errors.Is(err, commitlog.ErrDamaged) {
		d.CountDamage()
		d.log.Error(damageAdvice, "partition", l.name, "dir", l.log.Dir(), "floor", l.log.Flushed(), "err", err)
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

// sweepAfter is when a directory that started from its manifest looks for what an earlier run left to be deleted, and at the segments.
const sweepAfter = 5 * time.Second

// Start ends the claims and arms the timers. Unclaimed logs are set aside as strays, and missing ones are forgotten: their replicas
// were deleted or reassigned while the node was down.
func (s Set) Start() {
	for _, d := range s {
		for _, l := range d.found {
			l.endStray() // all first, so that they share a round
		}
		for _, l := range d.found {
			l.renameAsStray()
		}
		for _, key := range sortedKeys(d.missing) {
			d.sync.end(key, nil)
		}
		d.found, d.missing, d.startsFound = nil, nil, nil
		if d.Offline() {
			continue
		}
		if d.fromManifest {
			d.After(sweepAfter, d.sweep)
		}
		if every := d.config.FlushSchedulerInterval; every < never {
			d.After(every, d.flushOld)
		}
	}
}

// never is the shortest interval that turns a timer off. A longer delay would overflow.
const never = 100 * 365 * 24 * time.Hour

func (d *Dir) sweep() {
	if _, err := d.list(); err != nil {
		d.log.Warn("the log directory could not be listed; check the disk and the directory's permissions", "dir", d.Path, "err", err)
	}
	for _, c := range d.partialCopies { // a stop that interrupts a move writes no manifest, so these are of moves that had ended
		d.host.Discard(d.File(c.name), 0)
	}
	d.compareSegments()
}

// endStray has the next round end an unclaimed log, once.
func (l *Log) endStray() {
	if l.log == nil {
		l.dir.forgetUnopened(l.key())
	}
	if !l.id.IsZero() && !l.removed.Swap(true) {
		l.dir.sync.end(l.key(), l)
	}
}

// renameAsStray renames the directory of an unclaimed log to that of a stray. It is kept: only the operator knows whether it is needed. As in
// Rename, the end of the log is durable first.
func (l *Log) renameAsStray() {
	d := l.dir
	delete(d.found, l.name)
	if d.Offline() {
		return
	}
	l.endStray()
	if l.Removed() && !l.ended.Load() {
		l.awaitEnd()
	}
	if d.Offline() {
		return
	}
	if l.log != nil {
		if _, err := l.log.Close(time.Now()); err != nil {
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
	d.forgetName(l.name)
	if err != nil {
		return // the directory was gone already
	}
	if !l.id.IsZero() {
		l.forgetBasis(true)
	}
	d.sync.dirChanged()
	d.log.Warn("renamed a stray log, whose partition is not assigned to this broker; delete the directory when nothing in it is needed",
		"partition", l.name, "topic_id", l.id, "dir", to)
}

// sortedKeys returns the keys of a map in a fixed order, for files and messages.
func sortedKeys[V any](logs map[kafka.TopicIDPartition]V) []kafka.TopicIDPartition {
	return slices.SortedFunc(maps.Keys(logs), func(a, b kafka.TopicIDPartition) int {
		return cmp.Or(bytes.Compare(a.TopicID[:], b.TopicID[:]), cmp.Compare(a.Partition, b.Partition))
	})
}
