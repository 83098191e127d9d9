package logdir

import (
	"errors"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/planted"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// round is the work of one round of group commit.
type round struct {
	kind roundKind
	logs []*Log
	// Only a full round has the rest.
	removed  []removedReplica
	tasks    []syncerTask
	floorDue bool
}

type roundKind uint8

const (
	// A fullRound begins while no flush is in progress. It may start a direct sync.
	fullRound roundKind = iota
	// A journalOnly round begins during a direct sync. It defers the logs of that sync, and those that need the next one.
	journalOnly
)

// syncItem is the flush of one log. A log has at most one at a time.
type syncItem struct {
	log   *Log
	flush commitlog.Flush
	err   error
	// chosen: the journal is to take it. journaled: it has, and the log's own files are synced later.
	chosen, journaled bool
	// postponed: the journal takes it in the next round.
	postponed bool
	// durable: the topic was of class disk when the flush began.
	durable bool
	// removed: the log was deleted while its files were synced, and their errors mean nothing.
	removed bool
	// lost: files of the log were removed, as err says. That affects only this log.
	lost bool
	// retry: the disk had no space for the log's buffer, or no descriptor was left. The flush is retried.
	retry bool
}

// flush makes the small appends of a round durable, and passes the others on.
func (s *syncer) flush(r round, notices Notices) {
	d := s.dir
	d.stall.round.start()
	items := s.beginFlushes(r)
	if len(items) == 0 && r.kind == fullRound {
		d.journal.releaseBuffer()
	}
	d.journal.choose(items)
	items = s.postpone(items, r.kind)
	if len(items) > 0 || r.kind == fullRound {
		s.roundsDone.Add(1)
	}
	err := s.syncNames()
	if err == nil && !(planted.Enabled && s.skipSyncs) {
		if r.kind == fullRound {
			s.direct.start(items, r.floorDue)
		}
		items = slices.DeleteFunc(items, func(it syncItem) bool { return !it.chosen })
		err = s.writeJournal(items)
	}
	err = s.endFlushes(items, err, notices)
	d.stall.round.stop()
	s.notify(items, err, notices)
	s.releaseBufferLater()
	clear(items)
	s.items = items[:0]
}

// beginFlushes returns an item for each log that can be flushed now.
func (s *syncer) beginFlushes(r round) []syncItem {
	d, items := s.dir, s.items[:0]
	for _, l := range r.logs {
		if r.kind == journalOnly && l.directSync == s.direct.number {
			s.deferLog(l)
			continue
		}
		// Cleared before the flush begins, so that a later append queues another round.
		l.dirty.Store(false)
		durable := l.owner.Durable()
		if l.Removed() {
			continue
		}
		if d.floor.isEnding(l.key()) { // the replica before it
			s.retryLater(l)
			continue
		}
		if f, ok := l.log.BeginFlush(); ok {
			items = append(items, syncItem{log: l, flush: f, durable: durable})
		} else if durable && l.log.Flushed() == l.log.EndOffset() {
			if err := l.endCached(); err != nil {
				d.Fail(err)
			}
		}
	}
	return items
}

// deferLog leaves a dirty log to the next full round.
func (s *syncer) deferLog(l *Log) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deferred = append(s.deferred, l)
}

// postpone queues the items that must wait for a later round, and returns the others. Those that exceed the journal's limit for one round
// go to the front of the next. To sync hundreds of small appends directly would take so long that their logs exceed the limit again.
func (s *syncer) postpone(items []syncItem, kind roundKind) []syncItem {
	var next []*Log
	items = slices.DeleteFunc(items, func(it syncItem) bool {
		switch {
		case it.chosen, kind == fullRound && !it.postponed:
			return false
		case it.log.dirty.Swap(true): // an append has queued it again
		case it.postponed:
			next = append(next, it.log)
		default:
			s.deferLog(it.log)
		}
		return true
	})
	if len(next) > 0 {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.dirty = slices.Insert(s.dirty, 0, next...)
	}
	return items
}

// syncNames syncs the log directory if a partition was created or renamed in it, because a start finds the logs by their names.
func (s *syncer) syncNames() error {
	if !s.dirDue.Swap(false) {
		return nil
	}
	err := s.dir.fs.SyncDir(s.dir.Path)
	s.dir.stall.round.progress()
	if vfs.IsOutOfFiles(err) { // a new log syncs its own name
		s.dirChanged()
		return nil
	}
	if err != nil {
		s.dirDue.Store(true)
	}
	return err
}

// writeJournal writes the items to the journal, and syncs those that it could not take.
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
	s.observeJournal(items, begun)
	return d.classifyErrors(items)
}

// observeJournal is observe without the time that a direct sync accounts for.
func (s *syncer) observeJournal(items []syncItem, begun time.Time) {
	s.mu.Lock()
	state, ended := s.direct.state, s.direct.ended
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

// observe records how long the volume was busy with the items. The cost model and the finding disk.saturated add these times up.
func (s *syncer) observe(items []syncItem, begun time.Time) {
	load := loadOf(items)
	took := s.dir.syncTime(begun, load)
	s.took.observe(took)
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
		case commitlog.IsHeld(it.err), vfs.IsOutOfFiles(it.err):
			it.retry = true
		default:
			return it.err
		}
	}
	return nil
}

// endFlushes publishes the results of the items, and writes their floors. err is a failure of the disk, after which none of them counts.
func (s *syncer) endFlushes(items []syncItem, err error, notices Notices) error {
	d := s.dir
	now := d.uptime().Milliseconds()
	s.logsSynced.Add(int64(len(items)))
	for i := range items {
		it := &items[i]
		if err != nil {
			it.err, it.lost, it.retry = err, false, false
		}
		it.log.log.EndFlush(it.flush, it.err)
		if it.lost {
			it.log.lose(commitlog.DamageOf(it.err), notices)
		}
		if it.retry {
			if commitlog.IsHeld(it.err) {
				d.space.markFull(it.err)
			}
			s.retryLater(it.log)
		}
		if it.err != nil || it.removed {
			continue
		}
		if it.journaled {
			it.log.queueFloor()
		}
		it.log.flushedAt.Store(now)
		it.log.usedSincePoints.Store(true)
		if it.durable {
			err = errors.Join(err, it.log.endCached())
		}
	}
	if err != nil {
		return err
	}
	return d.floor.write(items) // a write can hang, too, and while the floor is rewritten it waits for a sync
}

// syncedDirectly reports whether an ended flush has made the log's own files durable.
func (it syncItem) syncedDirectly() bool { return it.err == nil && !it.removed && !it.journaled }

// notify tells the owners about the ended flushes, or takes the directory offline.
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
