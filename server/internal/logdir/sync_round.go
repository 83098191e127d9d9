package logdir

import (
	"errors"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/system/planted"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// round is the work of one group commit. A round writes small appends to the journal, the directory's write-ahead log. For the other
// logs it starts a direct sync, which fsyncs their segment files in the background (sync_direct.go).
type round struct {
	kind roundKind
	logs []*Log
	// Only a full round has the remaining fields, which it takes from syncer.removed, syncer.tasks and syncer.fullRoundRequested.
	removed           []removedReplica
	tasks             []syncerTask
	syncDurableFloors bool
	// drainsCache makes the round flush every log, because syncer.cacheBacklog is full.
	drainsCache bool
}

type roundKind uint8

const (
	// A fullRound begins while no flush is in progress. It may start a direct sync.
	fullRound roundKind = iota
	// A journalOnly round begins during a direct sync, and only writes to the journal. The logs that are part of that direct sync,
	// and those that need a direct sync themselves, wait until it has ended.
	journalOnly
)

// syncItem is the flush of one log. A log has at most one at a time.
type syncItem struct {
	log   *Log
	flush commitlog.Flush
	err   error
	// chosenForJournal is true if the flush is to go through the journal (the write-ahead log). journaled is true once its bytes are
	// written there; the log's own files are fsynced later.
	chosenForJournal, journaled bool
	// overRoundLimit is true if the flush exceeds the journal's limit for this round, and waits for the next one.
	overRoundLimit bool
	// durable is true if the topic had durability=disk when the flush began.
	durable bool
	// avoidsJournal is true for a flush that only empties the page cache. Without it, a busy topic with durability=cache and many
	// partitions would write all its records twice.
	avoidsJournal bool
	// removed is true if the log was deleted while its files were being fsynced, so that the error of the fsync is ignored.
	removed bool
	// lost is true if err says that files of the log were removed from outside the broker. That affects only this log.
	lost bool
	// lacksResources is true if the disk had no space for the log's buffered appends, or no file descriptor was left. The flush is
	// retried later.
	lacksResources bool
}

// flush makes the small appends of a round durable in the journal, and passes the other logs to a direct sync or a later round.
func (s *syncer) flush(r round, notices Notices) {
	d := s.dir
	d.stall.round.start()
	items := s.beginFlushes(r)
	var backlogBytes int64
	if r.kind == fullRound {
		backlogBytes = s.backlog.SyncBegan()
	}
	if r.drainsCache {
		backlogBytes += s.cacheBacklog.SyncBegan()
	}
	if len(items) == 0 && r.kind == fullRound {
		d.journal.releaseBuffer()
	}
	d.journal.choose(items)
	items = s.requeueWaitingItems(items, r.kind)
	if len(items) > 0 || r.kind == fullRound {
		s.roundsDone.Add(1)
	}
	err := s.syncDirIfChanged()
	// skipSyncs is a deliberate bug, with which the simulator is tested (Simulation.SkipSyncs).
	if err == nil && !(planted.Enabled && s.skipSyncs) {
		if r.kind == fullRound {
			s.direct.start(items, backlogBytes, r.syncDurableFloors)
		}
		items = slices.DeleteFunc(items, func(it syncItem) bool { return !it.chosenForJournal })
		err = s.writeJournal(items)
	}
	err = s.endFlushes(items, err, notices)
	d.stall.round.stop()
	s.notify(items, err, notices)
	s.releaseBufferLater()
	clear(items)
	s.items = items[:0]
}

// beginFlushes begins a flush for each log of the round that can be flushed now, and returns these flushes.
func (s *syncer) beginFlushes(r round) []syncItem {
	d, items := s.dir, s.items[:0]
	for _, l := range r.logs {
		if r.kind == journalOnly && l.lastDirectSync == s.direct.number {
			s.queueAfterDirectSync(l)
			continue
		}
		// Cleared before the flush begins, so that a later append queues another round.
		l.dirty.Store(false)
		durable := l.owner.Durable()
		if l.Removed() {
			continue
		}
		if d.durableFloors.hasPendingEndMarker(l.key()) { // the end marker of the replica's previous log is not durable yet
			s.retryAfterShortage(l)
			continue
		}
		if f, ok := l.log.BeginFlush(); ok {
			items = append(items, syncItem{log: l, flush: f, durable: durable, avoidsJournal: r.drainsCache && !durable})
		} else if durable && l.log.Flushed() == l.log.EndOffset() {
			if err := l.clearCacheMark(); err != nil {
				d.Fail(err)
			}
		}
	}
	return items
}

// queueAfterDirectSync queues a dirty log for the first round after the running direct sync.
func (s *syncer) queueAfterDirectSync(l *Log) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.awaitingDirectSync = append(s.awaitingDirectSync, l)
}

// requeueWaitingItems queues the items that must wait for a later round, and returns the others. The items that exceed the journal's
// limit for one round go to the front of the next round. They are not fsynced directly, because hundreds of small fsyncs would take so
// long that their logs would exceed the limit again.
func (s *syncer) requeueWaitingItems(items []syncItem, kind roundKind) []syncItem {
	var next []*Log
	items = slices.DeleteFunc(items, func(it syncItem) bool {
		switch {
		case it.chosenForJournal, kind == fullRound && !it.overRoundLimit:
			return false
		case it.log.dirty.Swap(true): // an append has queued it again
		case it.overRoundLimit:
			next = append(next, it.log)
		default:
			s.queueAfterDirectSync(it.log)
		}
		return true
	})
	if len(next) > 0 {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.dirty = slices.Insert(s.dirty, 0, next...)
		s.requested = true
	}
	return items
}

// syncDirIfChanged fsyncs the log directory if a partition's directory was created or renamed in it, because a start finds the
// logs by their names.
func (s *syncer) syncDirIfChanged() error {
	if !s.dirSyncPending.Swap(false) {
		return nil
	}
	err := s.dir.fs.SyncDir(s.dir.Path)
	s.dir.stall.round.progress()
	if vfs.IsOutOfFiles(err) { // not an error, because a new log fsyncs its own name
		s.dirChanged()
		return nil
	}
	if err != nil {
		s.dirSyncPending.Store(true)
	}
	return err
}

// writeJournal writes the items to the journal. It directly fsyncs any item that could not be written there.
func (s *syncer) writeJournal(items []syncItem) error {
	if len(items) == 0 {
		return nil
	}
	d, begun := s.dir, time.Now()
	if err := d.journal.write(items); err != nil {
		return err
	}
	for i := range items {
		if it := &items[i]; !it.journaled {
			it.err = it.flush.Sync()
			d.stall.round.progress()
		}
	}
	s.adaptBacklogs(loadOf(items).journaledBytes, d.stall.round.longestWait())
	s.observeJournal(items, begun)
	return d.classifyErrors(items)
}

// observeJournal records the duration of a journal write like observe. It leaves out the time that overlapped a direct sync, which
// that direct sync records itself.
func (s *syncer) observeJournal(items []syncItem, begun time.Time) {
	s.mu.Lock()
	state, ended := s.direct.state, s.direct.endedAt
	s.mu.Unlock()
	switch {
	case state == directRunning:
		s.dir.journal.cost.observe(loadOf(items), 0)
	case ended.After(begun):
		s.observe(items, ended)
	default:
		s.observe(items, begun)
	}
}

// observe records how long the volume was busy with the items. The cost model (sync_cost.go) and the monitoring finding
// disk.saturated add these times up.
func (s *syncer) observe(items []syncItem, begun time.Time) {
	load := loadOf(items)
	took := s.dir.syncTime(begun, load)
	s.syncLatency.observe(took)
	s.dir.journal.cost.observe(load, took)
}

// classifyErrors marks the items whose errors affect only their logs. It returns the first error that means that the disk has failed.
func (d *Dir) classifyErrors(items []syncItem) error {
	for i := range items {
		switch it := &items[i]; {
		case it.err == nil:
		case it.log.Removed():
			it.err, it.removed = nil, true
		case d.affectsOneLog(it.err):
			it.lost = true
		case commitlog.IsDiskFullForBuffered(it.err), vfs.IsOutOfFiles(it.err): // no space for the buffered appends, or no file descriptor
			it.lacksResources = true
		default:
			return it.err
		}
	}
	return nil
}

// endFlushes publishes the new flushed offsets of the items, and writes or queues their durable floor entries, which record how far
// each log is fsynced. If err is not nil, the disk has failed, and all the flushes count as failed.
func (s *syncer) endFlushes(items []syncItem, err error, notices Notices) error {
	d := s.dir
	now := d.uptime().Milliseconds()
	s.logsSynced.Add(int64(len(items)))
	for i := range items {
		it := &items[i]
		if err != nil {
			it.err, it.lost, it.lacksResources = err, false, false
		}
		it.log.log.EndFlush(it.flush, it.err)
		if it.lost {
			it.log.markFilesLost(commitlog.DamageOf(it.err), notices)
		}
		if it.lacksResources {
			if commitlog.IsDiskFullForBuffered(it.err) {
				d.space.markFull(it.err)
			}
			s.retryAfterShortage(it.log)
		}
		if it.err != nil || it.removed {
			continue
		}
		if it.journaled {
			it.log.queueDurableFloor()
		}
		it.log.flushedAt.Store(now)
		it.log.flushedSinceCheckpoint.Store(true)
		if it.durable {
			err = errors.Join(err, it.log.clearCacheMark())
		}
	}
	if err != nil {
		return err
	}
	// This write can block like an fsync: the disk may hang, and if the file of durable floors is being rewritten, the write waits for
	// the fsync of the new file.
	return d.durableFloors.write(items)
}

// syncedDirectly reports whether an ended flush has made the log's own files durable.
func (it syncItem) syncedDirectly() bool { return it.err == nil && !it.removed && !it.journaled }

// notify tells the replicas that own the logs that their flushes have ended. If err is not nil, it takes the directory offline
// instead.
func (s *syncer) notify(items []syncItem, err error, notices Notices) {
	d := s.dir
	if err != nil {
		d.Fail(err)
		return
	}
	if len(items) == 0 {
		return
	}
	d.assertRound(items)
	for i := range items {
		notices.Flushed(items[i].log)
	}
	d.recoveryPointMoved()
	s.syncFloorLater()
}
