package logdir

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// syncer flushes the logs of one directory by group commit. A round takes every log that became dirty during the previous round. Small
// appends go to the journal, which is synced once; the other logs are synced in parallel, and the durable floor is written. Only then are
// their owners notified; those of the journal's logs need not wait for that. There is no goroutine while nothing is dirty.
//
// A round hands over before it answers: if more logs are dirty, another goroutine starts the next round while this one sends its responses.
type syncer struct {
	dir *Dir

	mu sync.Mutex
	// dirty are the partitions to sync in the next round, each once (Log.dirty).
	dirty, spare []*Log
	// refused are the logs to retry.
	refused []*Log
	// gone are replicas to end in the next round.
	gone []goneReplica
	// settling are logs to settle before it.
	settling []settling
	// running is true while a goroutine runs rounds or is about to.
	running bool
	turns   int // counts the rounds that were handed to the simulator
	// floorDue asks for a round although no log is dirty, so that the last floor gets to the disk.
	floorDue bool
	closed   bool
	// active counts the goroutines that sync or still answer. ended is signalled when one exits.
	active int
	ended  sync.Cond

	// waits is true while dirty has logs for which no round was started. StartSync checks it first.
	waits atomic.Bool
	// dirDue is true when a partition's directory was made or renamed and the log directory not synced since.
	dirDue atomic.Bool
	// dirChanges counts those events. Purge has made the first purgeable-1 of them durable; 0 means that it has not synced yet.
	dirChanges, purgeable atomic.Int64

	// Only the goroutine that runs a round touches the rest. syncs is syncAll, except with Simulation.SkipSyncs.
	syncs   func([]syncItem) error
	items   []syncItem
	byTimer bool // the round was asked for by floorDue
	// What the helpers of a round share. The functions are stored values, so that starting a goroutine allocates nothing.
	runner, helper func()
	progress       func()
	helpers        sync.WaitGroup
	next           atomic.Int32
	journalNow     bool
	directNow      bool // some logs are synced by themselves
	floorDueNow    bool
	dirDueNow      bool
	journalErr     error
	floorErr       error
	dirErr         error

	heavy heavy

	idle *time.Timer
	// armed is true while idle is armed, and restDue while the journal's buffer is to be freed. Guarded by mu.
	armed, restDue bool
	// Counters, for metrics and tests.
	roundsDone, logsSynced atomic.Int64
	took                   latency // of the syncs of a round
}

// goneReplica is a replica that was deleted or moved away. log is nil if this process never used it.
type goneReplica struct {
	key kafka.TopicIDPartition
	log *Log
}

type syncItem struct {
	log   *Log
	flush commitlog.Flush
	err   error
	// chosen: the journal is to take it. journaled: it has, and the log's own files are synced later.
	chosen, journaled bool
	// postponed: the journal takes it in the next round.
	postponed bool
	// ended: its flush has ended before the round.
	ended bool
	// durable: the topic was of class disk when the flush began.
	durable bool
	// gone: the log was deleted while its files were synced, and their errors mean nothing.
	gone bool
	// lost: files of the log were removed, as err says. That affects only this log.
	lost bool
	// again: the disk had no space for the log's buffer, or no descriptor was left. The flush is retried.
	again bool
}

func (s *syncer) init(d *Dir) {
	s.dir, s.progress = d, d.stall.progress
	s.ended.L = &s.mu
	s.syncs, s.runner = s.syncAll, s.run
	s.helper = func() {
		defer s.helpers.Done()
		s.work()
	}
}

// syncsAtOnce limits the concurrent syncs in one directory, since a short sync blocks a thread.
const syncsAtOnce = 16

// floorSyncDelay is how long the last floor entries of a burst may stay unsynced.
const floorSyncDelay = 50 * time.Millisecond

// QueueSync puts the log on the list for the next round. Call StartSync after the last log of a request.
func (l *Log) QueueSync() {
	if l.dirty.Load() || l.dirty.Swap(true) {
		return
	}
	s := &l.dir.sync
	s.mu.Lock()
	s.dirty = append(s.dirty, l)
	s.mu.Unlock()
	s.waits.Store(true)
}

// SyncNow has a round flush the log, and waits for the end of that round. The log's flushed offset tells whether it has succeeded.
func (l *Log) SyncNow() {
	if !l.unflushed() {
		return
	}
	l.QueueSync()
	if l.dir.awaitRound() { // this round takes the log, and has ended when the next one begins
		l.dir.awaitRound()
	}
}

// SyncEventually has the next checkpoint flush the log, after an append whose acknowledgement does not wait for the disk.
func (l *Log) SyncEventually() { l.dir.pointMoved() }

// flushOld flushes the logs that have unflushed records and were last flushed more than flush.ms ago.
func (d *Dir) flushOld() {
	now := d.uptime().Milliseconds()
	for _, l := range d.Logs() {
		if now-l.flushedAt.Load() >= l.owner.LogConfig().FlushMs && l.unflushed() && !l.Lost() {
			l.QueueSync()
		}
	}
	d.StartSync()
	if every := d.config.FlushSchedulerInterval; every > 0 { // with 0 it runs once, as in Kafka
		d.After(every, d.flushOld)
	}
}

// again queues a log once more after a pause, when there may be space or a descriptor. All such logs share one timer, however many rounds
// fail meanwhile. nil asks for a round without a log.
func (s *syncer) again(l *Log) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refused = append(s.refused, l); len(s.refused) > 1 {
		return
	}
	s.dir.After(FullProbe, func() {
		s.mu.Lock()
		refused := s.refused
		s.refused = nil
		s.mu.Unlock()
		for _, l := range refused {
			if l != nil {
				l.QueueSync()
			}
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.floorDue = true
		s.start()
	})
}

// StartSync starts a round when something is dirty and none is running. A round that is running takes what was added
// meanwhile when it ends.
func (d *Dir) StartSync() {
	s := &d.sync
	if !s.waits.Load() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waits.Store(false)
	s.start()
}

// end makes the next round end a replica, so that its floor and journal entries do not apply to one that comes back under the same id. l may
// be nil.
func (s *syncer) end(log kafka.TopicIDPartition, l *Log) {
	if s.dir.Offline() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gone = append(s.gone, goneReplica{log, l})
	s.floorDue = true
	s.start()
}

// start starts a goroutine for the next round, unless there is one or nothing to do. The caller holds mu.
func (s *syncer) start() {
	if s.running || s.closed || len(s.dirty) == 0 && !s.floorDue {
		return
	}
	s.running = true
	s.active++
	if s.dir.tasks.crank != nil {
		s.crankLater()
		return
	}
	go s.runner()
}

// run runs one round, hands over to the next, and answers.
func (s *syncer) run() {
	s.mu.Lock()
	round, gone, settling := s.dirty, s.gone, s.settling
	s.gone, s.settling = nil, nil
	s.dirty, s.spare = s.spare[:0], nil
	s.byTimer, s.floorDue = s.floorDue, false
	s.waits.Store(false)
	s.mu.Unlock()

	notices := s.dir.host.Notices()
	if (len(gone) > 0 || s.dir.floor.ends.Load()) && !s.dir.Offline() {
		// This precedes any acknowledgement for a replica that has come back. Earlier rounds are done with the removed ones.
		s.dir.stall.start()
		err := s.dir.journal.end(gone)
		s.dir.stall.stop()
		if err != nil {
			s.dir.Fail(err)
		}
		s.afterEnds(gone)
	}
	s.dir.floor.forgetReleased()
	s.settleAll(settling)
	s.round(round, notices)
	clear(round)

	s.mu.Lock()
	s.spare = round[:0]
	s.running = false
	s.start()
	s.mu.Unlock()
	notices.Deliver()

	s.mu.Lock()
	s.active--
	s.ended.Broadcast()
	s.mu.Unlock()
}

// afterEnds lets the removed logs leave, and schedules another round if the disk had no space for their ends.
func (s *syncer) afterEnds(gone []goneReplica) {
	for _, g := range gone {
		if g.log != nil {
			g.log.ended.Store(true)
		}
	}
	if s.dir.floor.ends.Load() && !s.dir.Offline() {
		s.again(nil)
	}
}

// round makes the dirty logs durable, and everything else that their acknowledgements depend on.
func (s *syncer) round(round []*Log, notices Notices) {
	d := s.dir
	s.roundsDone.Add(1)
	d.stall.start()
	items := s.items[:0]
	for _, l := range round {
		// Cleared before the flush begins, so that a later append queues another round.
		l.dirty.Store(false)
		durable := l.owner.Durable()
		if l.Removed() {
			continue
		}
		if d.floor.isEnding(l.key()) { // the replica before it
			s.again(l)
			continue
		}
		if f, ok := l.log.BeginFlush(); ok {
			f.Progress = s.progress
			items = append(items, syncItem{log: l, flush: f, durable: durable})
		} else if durable && l.log.Flushed() == l.log.EndOffset() {
			if err := l.endCached(); err != nil {
				d.Fail(err)
			}
		}
	}
	d.journal.choose(items)
	items = s.postpone(items)
	s.logsSynced.Add(int64(len(items)))
	begun := time.Now()
	err := s.syncs(items)
	if len(items) > 0 {
		load := loadOf(items)
		took := d.syncTime(begun, load)
		s.took.observe(took)
		d.journal.cost.observe(load, took)
	}

	now := d.uptime().Milliseconds()
	// An error of one file means that the disk has failed, so no more of this round counts. A missing file says nothing about the disk.
	for i := range items {
		it := &items[i]
		if err != nil {
			it.err, it.lost, it.again = err, false, false
		}
		if !it.ended {
			it.log.log.EndFlush(it.flush, it.err)
		}
		if it.lost {
			it.log.lose(commitlog.DamageOf(it.err), notices)
		}
		if it.again {
			if commitlog.IsHeld(it.err) {
				d.room.ranFull(it.err)
			}
			s.again(it.log)
		}
		if it.err == nil && !it.gone {
			if it.journaled {
				it.log.queueFloor()
			} else {
				d.floor.add(it.log)
			}
			it.log.flushedAt.Store(now)
			it.log.usedSincePoints.Store(true)
			if it.durable {
				err = errors.Join(err, it.log.endCached())
			}
		}
	}
	if err == nil {
		err = d.floor.write() // a write can hang, too, and while the floor is rewritten it waits for a sync
	}
	d.stall.stop()
	if err != nil {
		d.Fail(err)
	} else if len(items) > 0 {
		d.assertRound(items)
		for i := range items {
			notices.Flushed(items[i].log)
		}
		d.pointMoved()
		s.later()
	}
	if len(items) == 0 {
		d.journal.rest()
	}
	clear(items)
	s.items = items[:0]
}

// postpone moves the items that exceed the journal's limit for one round to the front of the next round, and returns the others. To sync
// hundreds of small appends directly would take so long that the next round exceeds the limit again.
func (s *syncer) postpone(items []syncItem) []syncItem {
	var logs []*Log
	items = slices.DeleteFunc(items, func(it syncItem) bool {
		if it.postponed && !it.log.dirty.Swap(true) {
			logs = append(logs, it.log)
		}
		return it.postponed
	})
	if len(logs) > 0 {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.dirty = slices.Insert(s.dirty, 0, logs...)
	}
	return items
}

// syncAll issues the syncs of a round together: the journal, the logs that are not in it, the floor entries of the previous round, and the
// directory if partitions were created in it. It returns the first error.
func (s *syncer) syncAll(items []syncItem) error {
	d := s.dir
	chosen := 0
	for i := range items {
		if items[i].chosen {
			chosen++
		}
	}
	jobs := len(items) - chosen
	s.directNow = jobs > 0
	s.journalErr, s.floorErr, s.dirErr = nil, nil, nil
	// The floor lags by one round, or by floorSyncDelay if the rounds only use the journal.
	if s.floorDueNow = (s.byTimer || jobs > 0) && d.floor.unsynced(); s.floorDueNow {
		jobs++
	}
	if s.journalNow = chosen > 0; s.journalNow {
		jobs++
	}
	if s.dirDueNow = s.dirDue.Swap(false); s.dirDueNow {
		jobs++
	}
	s.items = items
	if len(items)-chosen > syncsAtOnce { // start the write-back of the logs that have to wait for their turn
		for i := range items {
			if it := &items[i]; !it.chosen {
				it.flush.WriteBack()
			}
		}
	}
	s.next.Store(0)
	for range min(jobs, d.tasks.atOnce(syncsAtOnce)) - 1 {
		s.helpers.Add(1)
		go s.helper()
	}
	s.work()
	s.helpers.Wait()
	if vfs.IsOutOfFiles(s.dirErr) { // a new log syncs its own name
		s.dirErr = nil
		s.dirChanged()
	}
	if s.dirErr != nil {
		s.dirDue.Store(true)
	}
	for i := range items {
		it := &items[i]
		if it.err == nil {
			continue
		}
		switch {
		case it.log.Removed():
			it.err, it.gone = nil, true
		case d.isOfOneLog(it.err):
			it.lost = true
		case commitlog.IsHeld(it.err), vfs.IsOutOfFiles(it.err):
			it.again = true
		default:
			return it.err
		}
	}
	for _, err := range []error{s.journalErr, s.floorErr} {
		if err != nil {
			return err
		}
	}
	return s.dirErr
}

// work does jobs of the round until there are none: the journal first, since it takes longest, then the floor, the
// directory, and the logs.
func (s *syncer) work() {
	d := s.dir
	for {
		d.stall.progress()
		i := int(s.next.Add(1)) - 1
		if s.journalNow {
			if i == 0 {
				s.writeJournal()
				continue
			}
			i--
		}
		if s.floorDueNow {
			if i == 0 {
				s.floorErr = d.floor.sync()
				continue
			}
			i--
		}
		if s.dirDueNow {
			if i == 0 {
				s.dirErr = d.fs.SyncDir(d.Path)
				continue
			}
			i--
		}
		if i >= len(s.items) {
			return
		}
		if it := &s.items[i]; !it.chosen {
			it.err = it.flush.Sync()
		}
	}
}

// writeJournal writes what was chosen for the journal, and syncs by itself what the journal could not take.
func (s *syncer) writeJournal() {
	s.journalErr = s.dir.journal.write(s.items)
	// A start finds the logs of the journal by their names, so after a rename they wait for the sync of the directory.
	if s.journalErr == nil && s.directNow && !s.dirDueNow {
		s.answerJournaled()
	}
	for i := range s.items {
		if it := &s.items[i]; it.chosen && !it.journaled && s.journalErr == nil {
			it.err = it.flush.Sync()
		}
	}
}

// answerJournaled ends the flushes that the journal has made durable, while the round syncs other logs. Their owners are notified beside
// the round, which must not wait for them. The end of the round notifies them once more, which covers a directory that is stopping.
func (s *syncer) answerJournaled() {
	var logs []*Log
	for i := range s.items {
		if it := &s.items[i]; it.journaled {
			it.log.log.EndFlush(it.flush, nil)
			it.ended = true
			logs = append(logs, it.log)
		}
	}
	s.dir.Go(func() {
		notices := s.dir.host.Notices()
		for _, l := range logs {
			notices.Flushed(l)
		}
		notices.Deliver()
	})
}

// later schedules a sync of the floor entries just written, in case no other round follows, and the release of the journal's buffer.
func (s *syncer) later() {
	atRest := s.dir.journal.atRest()
	if atRest && !s.dir.floor.unsynced() && !s.dirDue.Load() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.restDue = s.restDue || !atRest
	s.arm()
}

// arm sets the timer for overdue. The caller holds mu.
func (s *syncer) arm() {
	if s.closed || s.armed {
		return
	}
	s.armed = true
	if after := s.dir.tasks.crank; after != nil {
		after(floorSyncDelay, s.overdue)
		return
	}
	if s.idle == nil {
		s.idle = time.AfterFunc(floorSyncDelay, s.overdue)
		return
	}
	s.idle.Reset(floorSyncDelay)
}

// dirChanged notes that a partition's directory was made or renamed.
func (s *syncer) dirChanged() {
	s.dirDue.Store(true)
	s.dirChanges.Add(1)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.arm()
}

// overdue starts a round for the postponed work.
func (s *syncer) overdue() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.armed = false
	if s.dir.floor.unsynced() || s.dirDue.Load() || s.restDue {
		s.floorDue, s.restDue = true, false
		s.start()
	}
}

// close runs a last round for what is dirty, and waits for it.
func (s *syncer) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.floorDue = true
	s.start()
	for s.active > 0 || s.running {
		s.ended.Wait()
	}
	s.closed = true
	if s.idle != nil {
		s.idle.Stop()
	}
}
