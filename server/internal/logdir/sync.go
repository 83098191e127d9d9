package logdir

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/logdir/backlog"
)

// syncer schedules the group commits of one directory, which are called rounds (sync_round.go). A round takes every log that became
// dirty during the previous round. It writes the small appends to the journal, the directory's write-ahead log. It passes the other
// logs to a direct sync, which fsyncs their segment files (sync_direct.go). One round and one direct sync can run at the same time,
// so small appends do not wait for the fsyncs of large ones. There is no goroutine while nothing is dirty.
//
// A full round is one that begins while no direct sync runs. Only a full round can start a direct sync, or cancel a removed log's
// entries in the journal and in the durable floors, which record how far each log is fsynced (durable_floor.go).
//
// Rounds and direct syncs both let the next round start before they send responses. If more logs are dirty, another goroutine runs
// that round meanwhile.
type syncer struct {
	dir *Dir

	mu sync.Mutex
	// dirty has the logs to flush in the next round, each once (Log.dirty). spare is an empty slice that dirty reuses.
	dirty, spare []*Log
	// awaitingDirectSync has the dirty logs that wait for the running fsync of segment files (the direct sync) to end. The work in
	// the fields removed, tasks and fullRoundRequested also waits for that.
	awaitingDirectSync []*Log
	// awaitingResources has the logs whose flush is retried after a pause, because disk space or a file descriptor was lacking
	// (retryAfterShortage).
	awaitingResources []*Log
	// removed has the replicas whose entries in the journal and the durable floor the next full round cancels.
	removed []removedReplica
	// tasks has the functions that the next full round runs before it flushes any log (betweenRounds).
	tasks []syncerTask
	// requested is true if a round was requested for the logs in dirty. It is false while a leader delays their commit.
	requested bool
	// running is true while a goroutine runs rounds or is about to.
	running         bool
	simulatedRounds int // counts the rounds that were handed to the simulator
	// fullRoundRequested requests a group commit even if no log is dirty. That round does the work in the fields removed and tasks,
	// and fsyncs the last entries in the file of durable floors.
	fullRoundRequested bool
	closed             bool
	// active counts the goroutines that are running a round or a direct sync, or are still sending its responses. goroutineExited is
	// signalled when one of them exits.
	active          int
	goroutineExited sync.Cond

	// hasQueuedLogs is true while dirty has logs for which no round was started. StartSync checks it first.
	hasQueuedLogs atomic.Bool
	// dirSyncPending is true if a partition's directory was created or renamed, and the log directory has not been fsynced since.
	dirSyncPending atomic.Bool
	// dirChanges counts those creations and renames. purgeable is 1 more than the number of them that Purge has made durable, or 0 if
	// Purge has not fsynced the directory yet.
	dirChanges, purgeable atomic.Int64

	direct directSync
	// backlog makes writers wait while the next full round has enough to fsync. backlogFull requests that round, even if no log is
	// dirty or a leader delays the commit; it is guarded by mu.
	backlog     *backlog.Backlog
	backlogFull bool
	// cacheBacklog and cacheBacklogFull are the same for the appends that queue no fsync, as with durability=cache. Without them:
	// 1. producers write faster than the disk, 2. a checkpoint fsyncs all of that at once, 3. the disk is taken for hung.
	cacheBacklog     *backlog.Backlog
	cacheBacklogFull bool

	// Only the goroutine that runs a round touches these.
	items     []syncItem
	runner    func() // run as a stored value, so that starting a goroutine allocates nothing
	skipSyncs bool   // Simulation.SkipSyncs

	load loadDetector

	idleTimer *time.Timer
	// armed is true while idleTimer is set. bufferReleasePending is true while the journal's write buffer waits to be freed. Guarded by mu.
	armed, bufferReleasePending bool
	// Counters, for metrics and tests.
	roundsDone, logsSynced atomic.Int64
	syncLatency            latency // Stats.Syncs
}

// removedReplica is a replica that was deleted or moved away. log is nil if this process never used its log.
type removedReplica struct {
	key kafka.TopicIDPartition
	log *Log
}

func (s *syncer) init(d *Dir) {
	s.dir = d
	s.goroutineExited.L = &s.mu
	s.runner = s.run
	s.direct.init(d)
	target := d.config.SyncStallTimeout / fullSyncsPerStallTimeout
	s.backlog = backlog.New(target, func() { s.drain(&s.backlogFull) })
	s.cacheBacklog = backlog.New(target, s.drainCache)
}

// fullSyncsPerStallTimeout is the factor by which a disk may slow down before the fsync of a full backlog counts as hanging.
const fullSyncsPerStallTimeout = 8

// Backlog returns the bound on the bytes that wait for an fsync. queued says whether the writer calls QueueSync after its append. The
// result is nil in the simulator, in which nothing may block.
func (d *Dir) Backlog(queued bool) *backlog.Backlog {
	switch {
	case d.tasks.simAfter != nil:
		return nil
	case queued:
		return d.sync.backlog
	}
	return d.sync.cacheBacklog
}

// drain marks a backlog as full and requests a full round, because writers wait for it to begin.
func (s *syncer) drain(full *bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	*full = true
	s.start()
}

// drainCache requests a round that flushes every log, unless cacheBacklog has too few bytes for that many fsyncs.
func (s *syncer) drainCache() {
	logs := 0
	for _, l := range s.dir.Logs() {
		if l.unflushed() && !l.owner.Durable() {
			logs++
		}
	}
	if s.cacheBacklog.Spread(logs) {
		s.drain(&s.cacheBacklogFull)
	}
}

// adaptBacklogs tells both backlogs how fast the disk has written.
func (s *syncer) adaptBacklogs(bytes int64, took time.Duration) {
	s.backlog.Observe(bytes, took)
	s.cacheBacklog.Observe(bytes, took)
}

// durableFloorSyncDelay is how long durable floor entries wait for their fsync, so that they share it.
const durableFloorSyncDelay = 50 * time.Millisecond

// QueueSync queues the log for the next round of group commit. Call StartSync after the last log of a request.
func (l *Log) QueueSync() {
	if l.dirty.Load() || l.dirty.Swap(true) {
		return
	}
	s := &l.dir.sync
	s.mu.Lock()
	s.dirty = append(s.dirty, l)
	s.mu.Unlock()
	s.hasQueuedLogs.Store(true)
}

// SyncNow has a round of group commit flush the log, and waits for that. The log's flushed offset tells whether the flush
// has succeeded.
func (l *Log) SyncNow() {
	if !l.unflushed() {
		return
	}
	l.QueueSync()
	if l.dir.awaitRound() { // this round takes the log, and has ended when the next one begins
		l.dir.awaitRound()
	}
}

// SyncEventually makes the next Dir.Checkpoint flush the log. Call it after an append whose acknowledgement does not wait for the
// disk.
func (l *Log) SyncEventually() { l.dir.recoveryPointMoved() }

// enforceFlushMs flushes the logs that have unflushed records and were last flushed more than flush.ms ago.
func (d *Dir) enforceFlushMs() {
	now := d.uptime().Milliseconds()
	for _, l := range d.Logs() {
		if now-l.flushedAt.Load() >= l.owner.LogConfig().FlushMs && l.unflushed() && !l.FilesLost() {
			l.QueueSync()
		}
	}
	d.StartSync()
	if every := d.config.FlushSchedulerInterval; every > 0 { // with 0 it runs once, as in Kafka
		d.After(every, d.enforceFlushMs)
	}
}

// retryAfterShortage queues a log for a round again after a pause, when disk space or a file descriptor may be available. All such logs
// share one timer, however many rounds fail meanwhile. A nil log just requests a round.
func (s *syncer) retryAfterShortage(l *Log) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.awaitingResources = append(s.awaitingResources, l); len(s.awaitingResources) > 1 {
		return
	}
	s.dir.After(DiskFullRetryInterval, func() {
		s.mu.Lock()
		refused := s.awaitingResources
		s.awaitingResources = nil
		s.mu.Unlock()
		for _, l := range refused {
			if l != nil {
				l.QueueSync()
			}
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.fullRoundRequested = true
		s.start()
	})
}

// StartSync starts a round of group commit if logs are queued and no round is running. If one is running, it starts the
// next round when it ends.
func (d *Dir) StartSync() {
	s := &d.sync
	if !s.hasQueuedLogs.Load() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hasQueuedLogs.Store(false)
	s.requested = true
	s.start()
}

// requestEndMarker makes the next full round write the end marker of a removed replica. The marker cancels its entries in the durable
// floor and the journal, so that they do not apply to a replica that comes back under the same topic id. l may be nil.
func (s *syncer) requestEndMarker(log kafka.TopicIDPartition, l *Log) {
	if s.dir.Offline() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.removed = append(s.removed, removedReplica{log, l})
	s.fullRoundRequested = true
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
	dirty := s.requested && len(s.dirty) > 0
	if s.direct.state == directRunning {
		return dirty && len(s.removed) == 0
	}
	return dirty || len(s.awaitingDirectSync) > 0 || s.fullRoundRequested || s.backlogFull || s.cacheBacklogFull
}

// nextRound removes the queued work from the syncer, and returns it as the next group commit. During a direct sync it takes only the
// dirty logs.
func (s *syncer) nextRound() (r round) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hasQueuedLogs.Store(false)
	if s.direct.state == directRunning {
		r.kind = journalOnly
	} else {
		r.removed, s.removed = s.removed, nil
		r.tasks, s.tasks = s.tasks, nil
		s.backlogFull = false
		r.drainsCache, s.cacheBacklogFull = s.cacheBacklogFull, false
		r.syncDurableFloors, s.fullRoundRequested = s.fullRoundRequested, false
		s.dirty = slices.Insert(s.dirty, 0, s.awaitingDirectSync...)
		s.awaitingDirectSync = slices.Delete(s.awaitingDirectSync, 0, len(s.awaitingDirectSync))
	}
	if len(s.removed) == 0 { // an end marker must precede any acknowledgement for a replica that has come back
		r.logs = s.dirty
		s.dirty, s.spare = s.spare, nil
	}
	s.requested = len(s.dirty) > 0
	return r
}

// run runs one round, starts the next one if there is more work, and then sends the responses.
func (s *syncer) run() {
	r := s.nextRound()
	notices := s.dir.host.Notices()
	if r.kind == fullRound { // no flush is in progress
		s.writeEndMarkers(r.removed)
		s.dir.durableFloors.dropReleasedRewriteLimits()
		s.runTasks(r.tasks)
	}
	if r.drainsCache {
		r.logs = s.dir.appendUnflushed(r.logs)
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

// appendUnflushed adds the logs that have unflushed records to those of a round, unless they are queued already.
func (d *Dir) appendUnflushed(logs []*Log) []*Log {
	for _, l := range d.Logs() {
		if l.unflushed() && !l.FilesLost() && !l.dirty.Swap(true) {
			logs = append(logs, l)
		}
	}
	return logs
}

// respondAndExit sends the responses of a round or a direct sync. It is the last step of each goroutine that syncer.active counts.
func (s *syncer) respondAndExit(notices Notices) {
	notices.Deliver()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.active--
	s.goroutineExited.Broadcast()
}

// writeEndMarkers writes the end markers of the removed replicas, after which their directories may be renamed. It schedules another
// round if the disk had no space for the markers.
func (s *syncer) writeEndMarkers(removed []removedReplica) {
	if len(removed) == 0 && !s.dir.durableFloors.hasPendingEndMarkers.Load() || s.dir.Offline() {
		return
	}
	s.dir.stall.round.start()
	err := s.dir.journal.writeRemovalEndMarkers(removed)
	s.dir.stall.round.stop()
	if err != nil {
		s.dir.Fail(err)
	}
	for _, g := range removed {
		if g.log != nil {
			g.log.endMarkerHandled.Store(true)
		}
	}
	if s.dir.durableFloors.hasPendingEndMarkers.Load() && !s.dir.Offline() {
		s.retryAfterShortage(nil)
	}
}

// syncFloorLater schedules an fsync of the durable floor entries that were just written.
func (s *syncer) syncFloorLater() {
	if !s.dir.durableFloors.unsynced() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.armIdleTimer()
}

// releaseBufferLater schedules a round that frees the journal's large write buffer, if the directory is idle by then.
func (s *syncer) releaseBufferLater() {
	if s.dir.journal.hasSmallBuffer() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.bufferReleasePending = true
	s.armIdleTimer()
}

// armIdleTimer schedules a call of onIdleTimer after durableFloorSyncDelay, unless one is scheduled. The caller holds mu.
func (s *syncer) armIdleTimer() {
	if s.closed || s.armed {
		return
	}
	s.armed = true
	if after := s.dir.tasks.simAfter; after != nil {
		after(durableFloorSyncDelay, s.onIdleTimer)
		return
	}
	if s.idleTimer == nil {
		s.idleTimer = time.AfterFunc(durableFloorSyncDelay, s.onIdleTimer)
		return
	}
	s.idleTimer.Reset(durableFloorSyncDelay)
}

// dirChanged records that a partition's directory was created or renamed, and schedules an fsync of the log directory.
func (s *syncer) dirChanged() {
	s.dirSyncPending.Store(true)
	s.dirChanges.Add(1)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.armIdleTimer()
}

// onIdleTimer starts a round if work is still waiting: an fsync of the durable floors or of the log directory, or freeing the
// journal's buffer.
func (s *syncer) onIdleTimer() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.armed = false
	if s.dir.durableFloors.unsynced() || s.dirSyncPending.Load() || s.bufferReleasePending {
		s.fullRoundRequested, s.bufferReleasePending = true, false
		s.start()
	}
}

// close runs a last round of group commit for the dirty logs, and waits for it.
func (s *syncer) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fullRoundRequested = true
	s.start()
	for s.active > 0 || s.running {
		s.goroutineExited.Wait()
	}
	s.closed = true
	if s.idleTimer != nil {
		s.idleTimer.Stop()
	}
}
