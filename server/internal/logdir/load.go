package logdir

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// This file has the start of one directory (Set.Load). After a clean shutdown, the manifest summarizes all logs, so that their files
// need not be opened. After a crash, the journal (the write-ahead log) is replayed first, and each log is then recovered. A log is
// damaged if it does not reach its durable floor, which is the offset up to which it is known to have been fsynced.

// lockFile is the file that keeps two brokers out of one directory.
const lockFile = ".lock"

// loadProgress counts the logs that a start has found and opened, over all directories.
type loadProgress struct {
	done, total atomic.Int64
	report      func(done, total int)
}

func (p *loadProgress) found(n int) {
	p.total.Add(int64(n))
	p.notify()
}

func (p *loadProgress) step() {
	p.done.Add(1)
	p.notify()
}

func (p *loadProgress) notify() {
	if p.report != nil {
		p.report(int(p.done.Load()), int(p.total.Load()))
	}
}

// readLoadState is the first phase of a start. It locks the directory, reads the files that describe its logs, and replays the
// journal after an unclean shutdown. It opens none of the logs. After a success, the caller must close loadState.journal.
func (d *Dir) readLoadState() (*loadState, error) {
	if !d.locked {
		lock, err := d.fs.Lock(d.File(lockFile))
		if err != nil {
			return nil, err
		}
		d.lock = lock
	}
	if err := d.space.prepare(); err != nil {
		return nil, err
	}
	if err := d.loadLastUsedTimestamp(); err != nil {
		return nil, err
	}
	floor, floors, bad, err := readDurableFloorFile(d.fs, d.Path)
	if err != nil {
		return nil, fmt.Errorf("read the flushed-offset checkpoint of %s: %w", d.Path, err)
	}
	if bad > 0 {
		d.damageCount.Add(int64(bad))
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		d.log.Warn("ignoring corrupt entries of the flushed-offset checkpoint, so log recovery may mistake corruption in those logs for "+
			"an incomplete write; check the disk, and run `millrace cluster verify`", "dir", d.Path, "entries", bad)
	}
	if floor.torn > 0 {
		d.log.Info("ignoring incomplete entries of the flushed-offset checkpoint, which are expected after a power loss",
			"dir", d.Path, "entries", floor.torn)
	}
	floor.retryOnFDLimit = d.RetryOnFDLimit
	d.startOffsetsSavedBeforeDeletion = floor.savesStarts
	d.neverUsed = !HasDurableFloorFile(d.fs, d.Path) && !FromKafka(d.fs, d.Path)
	n := &loadState{durableFloorFile: floor, durableFloors: floors, journal: &replay{}}
	if err := d.readCheckpoints(n); err != nil {
		n.journal.close()
		return nil, err
	}
	return n, nil
}

// load is the second phase of a start. It opens the logs, rewrites the file of durable floors (the offsets up to which the logs are
// fsynced), and deletes the journal.
func (d *Dir) load(ctx context.Context, n *loadState, p *loadProgress) (map[kafka.TopicPartition]*Log, error) {
	floor, floors := n.durableFloorFile, n.durableFloors
	found, err := d.openLogs(ctx, n, p)
	n.journal.close()
	if err != nil {
		return nil, err
	}
	if d.clean {
		clear(floor.cacheMarks)
	}
	d.mayLackTail = sortedKeys(floor.cacheMarks)
	d.noteMissing(floors, found)
	if err := d.journal.preserveEntriesOfOfflineLogs(); err != nil {
		return nil, err
	}
	// This must precede the new durable floors. A log from Apache Kafka may begin above its saved start offset, which counts as
	// damage once the log has a durable floor.
	if err := d.saveFoundStarts(found, n.logStartOffsets); err != nil {
		return nil, err
	}
	// The new file lists the logs that were found, and those that are missing. Logs without a topic id get no entry, since they would
	// all share the same one.
	err = d.WithReserve(func() error {
		return floor.rewrite(func(b []byte) []byte {
			b = appendFound(b, found, floors)
			for log, floor := range d.missing {
				b = appendDurableFloor(b, log.TopicID, log.Partition, floor)
			}
			return d.appendUnopened(b)
		})
	})
	if err == nil {
		err = removeJournal(d.fs, d.Path) // its records are now in the logs, or in the files of journal_preserved.go
	}
	if err != nil {
		return nil, err
	}
	for _, run := range floor.cancelledJournalRuns {
		d.journal.lastEarlierRun = max(d.journal.lastEarlierRun, run)
	}
	floor.cancelledJournalRuns = nil // the journal whose entries they cancel is deleted
	floor.withReserve = d.WithReserve
	d.durableFloors = floor
	return found, nil
}

// appendFound appends the durable floor entries of the open logs. If two logs have the same topic id and partition, one of them has a
// wrong id, so the durable floor keeps its previous value.
func appendFound(b []byte, found map[kafka.TopicPartition]*Log, before map[kafka.TopicIDPartition]int64) []byte {
	holders := make(map[kafka.TopicIDPartition]int, len(found))
	for _, l := range found {
		holders[l.key()]++
	}
	for tp, l := range found {
		switch {
		case l.log == nil, l.id.IsZero():
		case holders[l.key()] > 1:
			b = appendDurableFloor(b, l.id, tp.Partition, before[l.key()])
		case l.log.Flushed() > l.log.StartOffset():
			b = appendDurableFloor(b, l.id, tp.Partition, l.log.Flushed())
		}
	}
	return b
}

// noteMissing records the logs that have a durable floor, and so once had flushed records, but no directory.
func (d *Dir) noteMissing(floors map[kafka.TopicIDPartition]int64, found map[kafka.TopicPartition]*Log) {
	d.missing = map[kafka.TopicIDPartition]int64{}
	for log, floor := range floors {
		if floor > 0 && !log.TopicID.IsZero() {
			d.missing[log] = floor
		}
	}
	for _, l := range found {
		delete(d.missing, l.key())
	}
}

// replay writes the journal (the write-ahead log) into the logs, and raises their durable floors to the offsets that the journal
// confirms. The caller closes the result.
func (d *Dir) replay(floors map[kafka.TopicIDPartition]int64) (r *replay, err error) {
	err = d.WithReserve(func() (err error) {
		var bad int
		if r, bad, err = replayJournal(d.fs, d.Path, d.Path, d.log); err != nil {
			return err
		}
		d.damageCount.Add(int64(bad))
		for log, end := range r.logEndOffsets {
			floors[log] = max(floors[log], end)
		}
		return nil
	})
	return r, err
}

// readCheckpoints reads the manifest or replays the journal, reads the checkpoint files, and lists the directory.
func (d *Dir) readCheckpoints(n *loadState) (err error) {
	if n.inManifest, err = d.takeManifest(); err != nil {
		return err
	}
	if n.highWatermarks, err = d.readCheckpoint(highWatermarkFile, "high watermarks begin at the start of their logs and rise with what is flushed"); err != nil {
		return err
	}
	if d.cleanerOffsets.offsets, err = d.readCheckpoint(compactedFile, "gaps in the logs of a topic that is no longer compacted will be reported as damage"); err != nil {
		return err
	}
	if err := d.loadCompactionBases(); err != nil {
		return err
	}
	if n.inManifest != nil {
		d.fromManifest = true
		n.recoveryPoints = map[kafka.TopicPartition]int64{}
		n.logStartOffsets, d.startOffsetFilesCurrent, _ = readStarts(d.fs, d.Path) // saveFoundStarts corrects them from the manifest
		return d.compareManifest(n)
	}
	if !d.clean {
		journal, err := d.replay(n.durableFloors)
		if err != nil {
			return err
		}
		n.journal = journal
	}
	if n.recoveryPoints, err = d.readCheckpoint(recoveryPointFile, "the logs of the directory are read from their beginning"); err != nil {
		return err
	}
	// An unreadable log-start-offset-checkpoint is an error, because only this file says which records that are still in a segment
	// were deleted by DeleteRecords. Without it clients would read them again, although they may have been deleted for legal reasons.
	// Kafka lets them come back; here the directory stays offline until the operator decides.
	if n.logStartOffsets, d.startOffsetFilesCurrent, err = readStarts(d.fs, d.Path); err != nil {
		return err
	}
	if _, err := d.fs.Stat(d.File(startOffsetFile)); err != nil {
		d.startOffsetsSavedBeforeDeletion = false // the operator has removed it
	}
	n.notInManifest, err = d.list()
	return err
}

// openLogs opens the logs of the directory: those of the manifest without touching their files, and the others one by one.
func (d *Dir) openLogs(ctx context.Context, n *loadState, p *loadProgress) (map[kafka.TopicPartition]*Log, error) {
	p.found(len(n.inManifest) + len(n.notInManifest))
	found := d.openFromManifest(n.inManifest, p)
	if err := d.openEach(ctx, n, found, p); err != nil {
		return nil, err
	}
	for tp, l := range found {
		l.savedHighWatermark = n.highWatermarks[tp]
	}
	for _, tp := range slices.AppendSeq(slices.Collect(maps.Keys(n.recoveryPoints)), maps.Keys(n.logStartOffsets)) {
		if _, there := found[tp]; !there {
			d.dropFromCheckpoints(tp)
		}
	}
	d.loadedStartOffsets = n.logStartOffsets
	return found, flushRecovered(found)
}

// takeManifest finds out whether the last shutdown was clean, and returns the entries of its manifest, or nil if there is no valid
// one. It removes the manifest and the clean-shutdown marker, so the next shutdown counts as unclean unless Close completes.
func (d *Dir) takeManifest() (entries []manifestEntry, err error) {
	d.cleanEpoch, d.clean, err = commitlog.ReadCleanShutdown(d.fs, d.Path)
	if err != nil {
		return nil, err
	}
	if d.clean {
		if entries, err = readManifest(d.fs, d.Path, d.cleanEpoch); err != nil {
			d.log.Info("this start opens every log and takes longer, because the summary file from the last clean shutdown is missing "+
				"or invalid. No action is needed", "dir", d.Path, "why", err)
			entries = nil
		}
	}
	err = d.fs.Remove(d.File(manifestFile))
	if err == nil && !d.clean {
		// A manifest without its marker means that another program, Apache Kafka, has run since the clean shutdown that wrote it.
		d.startOffsetsSavedBeforeDeletion = false
		err = d.fs.SyncDir(d.Path)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if d.clean {
		return entries, commitlog.RemoveCleanShutdown(d.fs, d.Path)
	}
	return nil, nil
}

// loadState is what the files of a directory say about its logs, before the logs are opened.
type loadState struct {
	durableFloors    map[kafka.TopicIDPartition]int64 // the durable floors, raised by the journal's entries
	recoveryPoints   map[kafka.TopicPartition]int64   // recovery points
	logStartOffsets  LogStartOffsets
	highWatermarks   map[kafka.TopicPartition]int64
	durableFloorFile *durableFloor
	journal          *replay // empty after a clean stop

	// inManifest has the logs that the manifest, the summary of the last clean shutdown, describes. notInManifest has the other logs
	// that have a directory, which must be opened one by one.
	inManifest    []manifestEntry
	notInManifest []kafka.TopicPartition
	// withoutDirectory are the entries of the manifest that have no directory.
	withoutDirectory map[kafka.TopicPartition]manifestEntry
}

// openEach opens the logs of n.notInManifest, and adds them to the map found. It opens several at a time, and stops at the first
// disk error.
func (d *Dir) openEach(ctx context.Context, n *loadState, found map[kafka.TopicPartition]*Log, p *loadProgress) error {
	tps := n.notInManifest
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	var mu sync.Mutex
	inParallel(len(tps), max(1, d.config.RecoveryThreads), func(i int) {
		if ctx.Err() != nil {
			return
		}
		tp := tps[i]
		l, err := d.openLog(tp, n)
		if err != nil {
			end(err)
		}
		mu.Lock()
		defer mu.Unlock()
		found[tp] = l
		if l.log == nil {
			d.noteUnopened(l.key(), n.durableFloors[l.key()])
			if point, known := n.recoveryPoints[tp]; known { // it has no checksum, so it must not become the durable floor
				d.recoveryPoints.keep(tp, l.id, point)
			}
			if start, known := n.logStartOffsets[tp]; known {
				d.logStarts.keep(tp, start.id, start.offset)
			}
		}
		p.step()
	})
	return context.Cause(ctx)
}

// flushRecovered fsyncs the records that log recovery has read, because they may have come from the page cache. The high watermark
// counts flushed records, and must not start below the value that consumers saw before the restart.
func flushRecovered(found map[kafka.TopicPartition]*Log) error {
	var logs []*commitlog.Log
	for _, l := range found {
		if l.log != nil && l.log.Flushed() < l.log.EndOffset() && !l.log.HasUnresolvedGap() { // an unresolved gap may still be truncated
			logs = append(logs, l.log)
		}
	}
	errs := make([]error, len(logs))
	inParallel(len(logs), syncsAtOnce, func(i int) { errs[i] = flushOne(logs[i]) })
	return errors.Join(errs...)
}

func flushOne(l *commitlog.Log) error {
	f, ok := l.BeginFlush()
	if !ok {
		return nil
	}
	err := f.Sync()
	l.EndFlush(f, err)
	return err
}

// openFromManifest creates the Log values from the summaries that the last clean shutdown has saved, without opening any of their files.
func (d *Dir) openFromManifest(entries []manifestEntry, p *loadProgress) map[kafka.TopicPartition]*Log {
	found := make(map[kafka.TopicPartition]*Log, len(entries))
	for i := range entries {
		e := &entries[i]
		tp := e.partition
		o := d.options(tp, e.id)
		d.inferCompacted(&o, e.summary.EndOffset)
		log := commitlog.OpenCold(o, e.summary)
		found[tp] = &Log{dir: d, name: tp, id: e.id, log: log}
	}
	p.done.Add(int64(len(entries)))
	p.notify()
	return found
}

// options returns the options for a log in this directory.
func (d *Dir) options(tp kafka.TopicPartition, id kafka.TopicID) commitlog.Options {
	return commitlog.Options{
		FS: d.fs, Dir: d.File(tp.String()), Partition: tp, TopicID: id, Config: d.host.DefaultLogConfig(),
		Handles: d.handles, Log: d.log, Compacted: d.cleanerOffsets.of(tp), StartOffset: -1, SavesStart: true, Clean: d.clean,
		ProducerIDExpiration: d.producerExpiration, Uptime: d.uptime,
	}
}

// openLog opens one log. It returns an error only if the disk fails. A damaged log stays closed and offline, and the broker logs what to
// do.
func (d *Dir) openLog(tp kafka.TopicPartition, n *loadState) (*Log, error) {
	defer d.recovery.begin(tp)()
	l := &Log{dir: d, name: tp}
	id, err := commitlog.ReadPartitionMetadata(d.fs, d.File(tp.String()))
	if errors.Is(err, commitlog.ErrIO) && !errors.Is(err, fs.ErrNotExist) {
		return l, err
	}
	if l.id = id; err != nil && !errors.Is(err, fs.ErrNotExist) && !d.tornMetadata(tp) {
		l.unreadableID = true
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		d.log.Error("the topic id of a log cannot be read from partition.metadata, so its directory will be renamed as a stray log; "+
			"check the disk", logged.TopicIDUnreadable, "partition", tp, "err", err)
	}
	o := d.options(tp, id)
	o.RecoveryPoint, o.PolicyUnknown = n.recoveryPoints[tp], true
	o.Progress = d.recovery.scanned
	floor, ours := n.durableFloors[kafka.TopicIDPartition{TopicID: id, Partition: tp.Partition}]
	o.DurableFloor, o.StartSaved = max(floor, o.RecoveryPoint), ours && d.startOffsetsSavedBeforeDeletion
	d.inferCompacted(&o, o.DurableFloor)
	if start, ok := n.logStartOffsets.Of(tp, id); ok {
		o.StartOffset = start
	}
	if err = n.journal.compareWithLog(tp); err == nil { // first, since recovery truncates what follows a stale batch
		err = d.WithReserve(func() (err error) {
			l.log, err = commitlog.Open(o, time.Now())
			return err
		})
	}
	switch {
	case err == nil:
		return l, nil
	case errors.Is(err, commitlog.ErrDamaged):
		l.log = nil
		d.damageCount.Add(1)
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		d.log.Error(damageAdvice, logged.HasOwnFinding, "partition", tp, "dir", o.Dir, "floor", o.DurableFloor, "err", err)
		return l, nil
	}
	l.log = nil
	return l, fmt.Errorf("open %s: %w", o.Dir, err)
}

// tornMetadata reports whether partition.metadata is too short. That means a crash came before the file was durable, and so before anything
// in the log was acknowledged as durable. The log is then identified by its name, like logs from before topic ids.
func (d *Dir) tornMetadata(tp kafka.TopicPartition) bool {
	const whole = len("version: 0\ntopic_id: ") + 22
	data, err := vfs.ReadFile(d.fs, d.File(tp.String()+"/"+commitlog.PartitionMetadataFile))
	return err == nil && len(bytes.TrimRight(data, "\x00")) < whole
}

// isLogDir reports whether an entry can be the directory of a log. An operator may have left a symbolic link in its place.
func isLogDir(e fs.DirEntry) bool { return e.IsDir() || e.Type()&fs.ModeSymlink != 0 }

// list returns the partitions that have a directory here. It schedules the removal of deleted logs, and adds the future logs of
// interrupted moves (KIP-113) to partialCopies.
func (d *Dir) list() ([]kafka.TopicPartition, error) {
	entries, err := d.fs.ReadDir(d.Path)
	if err != nil {
		return nil, err
	}
	var tps []kafka.TopicPartition
	for _, e := range entries {
		name := e.Name()
		if !isLogDir(e) {
			continue
		}
		switch tp, ok := commitlog.ParseDirName(name); {
		case strings.HasSuffix(name, commitlog.DeleteDirSuffix):
			d.host.Discard(d.File(name), 0)
		case strings.HasSuffix(name, commitlog.FutureDirSuffix):
			if tp, ok := commitlog.ParseFutureDirName(name); ok && d.futureLogs.interrupt(name, tp) {
				d.partialCopies = append(d.partialCopies, partialCopy{name, tp})
			}
		case ok && tp.Topic != kafka.MetadataTopic:
			tps = append(tps, tp)
		}
	}
	return tps, nil
}

// noteUnopened remembers a log that could not be opened, with its durable floor, so that later rewrites of the file keep that entry.
func (d *Dir) noteUnopened(log kafka.TopicIDPartition, floor int64) {
	d.unopenedMu.Lock()
	defer d.unopenedMu.Unlock()
	if d.unopened == nil {
		d.unopened = map[kafka.TopicIDPartition]int64{}
	}
	d.unopened[log] = floor
}

// forgetUnopened undoes noteUnopened, and returns the log's durable floor.
func (d *Dir) forgetUnopened(log kafka.TopicIDPartition) (floor int64) {
	d.unopenedMu.Lock()
	defer d.unopenedMu.Unlock()
	floor = d.unopened[log]
	delete(d.unopened, log)
	return floor
}

func (d *Dir) countUnopened() int {
	d.unopenedMu.Lock()
	defer d.unopenedMu.Unlock()
	return len(d.unopened)
}

// appendUnopened appends to b the durable floor entries of the logs that could not be opened, so that the next start still knows how
// far they must reach.
func (d *Dir) appendUnopened(b []byte) []byte {
	d.unopenedMu.Lock()
	defer d.unopenedMu.Unlock()
	for log, floor := range d.unopened {
		b = appendDurableFloor(b, log.TopicID, log.Partition, floor)
	}
	return b
}
