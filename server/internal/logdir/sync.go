package logdir

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/kafka"
)

// syncer schedules the group commit of one directory. A round (sync_round.go) takes every log that became dirty during the previous round.
// It writes the small appends to the journal, and hands the other logs to a direct sync (sync_direct.go). One round and one direct sync
// can run at a time, so small appends do not wait for the fsyncs of large ones. There is no goroutine while nothing is dirty.
//
// Both hand over before they answer: if more logs are dirty, another goroutine starts the next round while this one sends its responses.
type syncer struct {
	dir *Dir

	mu sync.Mutex
	// dirty are the partitions to sync in the next round, each once (Log.dirty).
	dirty, spare []*Log
	// deferred are dirty logs that wait for the end of the direct sync. So do gone, settling and floorDue.
	deferred []*Log
	// retries are the logs to retry.
	retries []*Log
	// removed are replicas to end in the next round.
	removed []removedReplica
	// tasks are logs to settle before it.
	tasks []syncerTask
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

	direct directSync

	// Only the goroutine that runs a round touches these.
	items     []syncItem
	runner    func() // run as a stored value, so that starting a goroutine allocates nothing
	skipSyncs bool   // Simulation.SkipSyncs

	load loadDetector

	idle *time.Timer
	// armed is true while idle is armed, and releaseDue while the journal's buffer is to be freed. Guarded by mu.
	armed, releaseDue bool
	// Counters, for metrics and tests.
	roundsDone, logsSynced atomic.Int64
	took                   latency // Stats.Syncs
}

// removedReplica is a replica that was deleted or moved away. log is nil if this process never used it.
type removedReplica struct {
	key kafka.TopicIDPartition
	log *Log
}

func (s *syncer) init(d *Dir) {
	s.dir = d
	s.ended.L = &s.mu
	s.runner = s.run
	s.direct.init(d)
}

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

// SyncNow has a round flush the log, and waits for the end of that flush. The log's flushed offset tells whether it has succeeded.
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
func (l *Log) SyncEventually() { l.dir.recoveryPointMoved() }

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

// retryLater queues a log once more after a pause, when there may be space or a descriptor. All such logs share one timer, however many rounds
// fail meanwhile. nil asks for a round without a log.
func (s *syncer) retryLater(l *Log) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.retries = append(s.retries, l); len(s.retries) > 1 {
		return
	}
	s.dir.After(FullProbe, func() {
		s.mu.Lock()
		refused := s.retries
		s.retries = nil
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
	s.removed = append(s.removed, removedReplica{log, l})
	s.floorDue = true
	s.start()
}

// start starts a goroutine for the next round, unless there is one or nothing to do. The caller holds mu.
func (s *syncer) start() {
	if s.running || s.closed || !s.hasWork() {
		return
	}
	s.running = true
	s.active++
	if s.dir.tasks.simAfter != nil {
		s.scheduleSimulated()
		return
	}
	go s.runner()
}

// hasWork reports whether a round could do anything now. The caller holds mu.
func (s *syncer) hasWork() bool {
	if s.direct.state == directRunning {
		return len(s.dirty) > 0 && len(s.removed) == 0
	}
	return len(s.dirty) > 0 || len(s.deferred) > 0 || s.floorDue
}

// nextRound takes the work of a round.
func (s *syncer) nextRound() (r round) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waits.Store(false)
	if s.direct.state == directRunning {
		r.kind = journalOnly
	} else {
		r.removed, s.removed = s.removed, nil
		r.tasks, s.tasks = s.tasks, nil
		r.floorDue, s.floorDue = s.floorDue, false
		s.dirty = slices.Insert(s.dirty, 0, s.deferred...)
		s.deferred = slices.Delete(s.deferred, 0, len(s.deferred))
	}
	if len(s.removed) == 0 { // the end of a replica precedes any acknowledgement for one that has come back
		r.logs = s.dirty
		s.dirty, s.spare = s.spare, nil
	}
	return r
}

// run runs one round, hands over to the next, and answers.
func (s *syncer) run() {
	r := s.nextRound()
	notices := s.dir.host.Notices()
	if r.kind == fullRound { // no flush is in progress
		s.endAll(r.removed)
		s.dir.floor.forgetReleased()
		s.runTasks(r.tasks)
	}
	s.flush(r, notices)
	clear(r.logs)

	s.mu.Lock()
	s.spare = r.logs[:0]
	s.running = false
	s.start()
	s.mu.Unlock()
	s.respondAndExit(notices)
}

// respondAndExit is the last step of each goroutine that active counts.
func (s *syncer) respondAndExit(notices Notices) {
	notices.Deliver()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.active--
	s.ended.Broadcast()
}

// endAll ends the removed replicas and lets their logs leave. It schedules another round if the disk had no space for their ends.
func (s *syncer) endAll(removed []removedReplica) {
	if len(removed) == 0 && !s.dir.floor.hasPendingEnds.Load() || s.dir.Offline() {
		return
	}
	s.dir.stall.round.start()
	err := s.dir.journal.end(removed)
	s.dir.stall.round.stop()
	if err != nil {
		s.dir.Fail(err)
	}
	for _, g := range removed {
		if g.log != nil {
			g.log.ended.Store(true)
		}
	}
	if s.dir.floor.hasPendingEnds.Load() && !s.dir.Offline() {
		s.retryLater(nil)
	}
}

// syncFloorLater schedules a sync of the floor entries just written, in case no direct sync follows.
func (s *syncer) syncFloorLater() {
	if !s.dir.floor.unsynced() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.arm()
}

// releaseBufferLater schedules the release of the journal's buffer.
func (s *syncer) releaseBufferLater() {
	if s.dir.journal.hasSmallBuffer() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.releaseDue = true
	s.arm()
}

// arm sets the timer for overdue. The caller holds mu.
func (s *syncer) arm() {
	if s.closed || s.armed {
		return
	}
	s.armed = true
	if after := s.dir.tasks.simAfter; after != nil {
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
	if s.dir.floor.unsynced() || s.dirDue.Load() || s.releaseDue {
		s.floorDue, s.releaseDue = true, false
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
