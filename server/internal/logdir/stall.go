package logdir

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/logged"
)

// stallWatch detects an fsync or a write that hangs for longer than log.sync.stall.timeout.ms, and tells the Host.
type stallWatch struct {
	dir *Dir

	mu sync.Mutex
	// hanging counts the watches that have reported a hang that has not ended.
	hanging       int
	round, direct syncWatch
	writes        writeWatch
}

func (w *stallWatch) init(d *Dir) {
	w.dir = d
	w.round.stall = w
	w.direct.stall = w
}

// hangBegan tells the host about the first of overlapping hangs. The caller holds mu.
func (w *stallWatch) hangBegan() {
	w.hanging++
	if w.hanging == 1 {
		w.dir.host.Stalled(w.dir.config.SyncStallTimeout)
	}
}

// hangEnded tells the host when nothing hangs any more. The caller holds mu.
func (w *stallWatch) hangEnded(took time.Duration) {
	w.hanging--
	if w.hanging == 0 {
		w.dir.host.Resumed(took)
	}
}

// syncWatch watches either the rounds of group commit or the direct syncs of segment files. Such an operation counts as hanging when
// none of its fsyncs returns for the whole of log.sync.stall.timeout.ms. Its total duration does not matter.
type syncWatch struct {
	stall *stallWatch
	begun time.Time
	// lastProgress is the time of the last progress, counted from Dir.createdAt.
	lastProgress atomic.Int64
	// longestGap is the longest time between two reports of progress of the watched operation.
	longestGap atomic.Int64

	// Guarded by stallWatch.mu.
	timer *time.Timer
	state watchState
}

type watchState uint8

const (
	watchIdle watchState = iota
	watchRunning
	watchHanging
)

// start begins to watch one group commit or one direct sync. The caller calls stop when that operation has ended.
func (w *syncWatch) start() {
	w.begun = time.Now()
	w.progress()
	w.longestGap.Store(0)
	w.stall.mu.Lock()
	defer w.stall.mu.Unlock()
	w.state = watchRunning
	limit := w.stall.dir.config.SyncStallTimeout
	if w.timer == nil {
		w.timer = time.AfterFunc(limit, w.report)
	} else {
		w.timer.Reset(limit)
	}
}

// progress records that a write or an fsync of the watched operation has returned, which restarts the stall timeout.
func (w *syncWatch) progress() {
	now := int64(time.Since(w.stall.dir.createdAt))
	gap := now - w.lastProgress.Swap(now)
	for longest := w.longestGap.Load(); gap > longest && !w.longestGap.CompareAndSwap(longest, gap); {
		longest = w.longestGap.Load()
	}
}

// longestWait returns the longest time for which the watched operation has made no progress.
func (w *syncWatch) longestWait() time.Duration {
	sinceProgress := time.Since(w.stall.dir.createdAt) - time.Duration(w.lastProgress.Load())
	return max(time.Duration(w.longestGap.Load()), sinceProgress)
}

// report runs when the timer fires. It reports a hang if there was no progress for the whole timeout, and otherwise sets the timer
// again.
func (w *syncWatch) report() {
	w.stall.mu.Lock()
	defer w.stall.mu.Unlock()
	if w.state != watchRunning {
		return // the watched operation has just ended
	}
	d := w.stall.dir
	limit := d.config.SyncStallTimeout
	if still := time.Since(d.createdAt) - time.Duration(w.lastProgress.Load()); still < limit {
		w.timer.Reset(limit - still)
		return
	}
	w.state = watchHanging
	// Verdict: harmless.
	d.log.Error("a sync of the disk hangs: produce requests are not acknowledged until fsync returns; check the disk", logged.HasOwnFinding,
		"dir", d.Path, "limit", limit)
	w.stall.hangBegan()
}

func (w *syncWatch) stop() {
	w.stall.mu.Lock()
	defer w.stall.mu.Unlock()
	w.timer.Stop()
	if w.state == watchHanging {
		d, took := w.stall.dir, time.Since(w.begun)
		// Verdict: harmless.
		d.log.Warn("the sync that hung has returned: fsync works again, and the log directory accepts writes", "dir", d.Path, "took", took)
		w.stall.hangEnded(took)
	}
	w.state = watchIdle
}

// writeWatch detects a write to a log that hangs. A healthy page cache accepts a write at once. A hung write blocks its partition,
// and no fsync would reveal it. For each append, the watch costs one atomic load in watchWrites, and two counter updates in the
// commit log. While there are appends, the logs are checked writeChecks times in each timeout. An idle directory has no timer.
type writeWatch struct {
	state atomic.Int32 // one of the constants below
	// checkMu is held during a check, and guards seen. reported is guarded by stallWatch.mu.
	checkMu   sync.Mutex
	seen      map[*Log]writeSeen
	reported  bool
	since     time.Time
	partition kafka.TopicPartition // of the reported write
}

// The states of a writeWatch. A timer for checkWrites is set unless it is writesIdle.
const (
	writesIdle int32 = iota
	// writesQuiet means that no write was announced since the last check.
	writesQuiet
	// writesAnnounced keeps the checks going for another interval. Without it: 1. an append announces its write, 2. a check finds
	// no write in progress, and schedules no other check, 3. the write begins and hangs, and nothing notices.
	writesAnnounced
)

// writeChecks is the number of checks in each stall timeout. A hang counts from the first check that finds the write, so this
// determines how late it can be reported.
const writeChecks = 5

// writeSeen is a write that a check found in progress, and when it was first found.
type writeSeen struct {
	sequence uint32
	since    time.Time
}

// watchWrites announces a write. It schedules a check unless one is scheduled.
func (w *stallWatch) watchWrites() {
	state := &w.writes.state
	if state.Load() != writesAnnounced && state.Swap(writesAnnounced) == writesIdle {
		w.scheduleCheck()
	}
}

func (w *stallWatch) scheduleCheck() {
	w.dir.After(w.dir.config.SyncStallTimeout/writeChecks, w.checkWrites)
}

// checkWrites compares the writes in progress with those at the last check, and reports one that has lasted for the whole timeout.
func (w *stallWatch) checkWrites() {
	d, x, now := w.dir, &w.writes, time.Now()
	x.checkMu.Lock()
	defer x.checkMu.Unlock()
	var seen map[*Log]writeSeen
	var oldest *Log
	for _, l := range d.Logs() {
		sequence, inProgress := l.log.Writing()
		if !inProgress {
			continue
		}
		s := x.seen[l]
		if s.sequence != sequence {
			s = writeSeen{sequence, now}
		}
		if seen == nil {
			seen = map[*Log]writeSeen{}
		}
		seen[l] = s
		if oldest == nil || s.since.Before(seen[oldest].since) {
			oldest = l
		}
	}
	x.seen = seen
	if oldest != nil || !x.state.CompareAndSwap(writesQuiet, writesIdle) {
		x.state.Store(writesQuiet)
		w.scheduleCheck()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	limit := d.config.SyncStallTimeout
	stalled := oldest != nil && now.Sub(seen[oldest].since) >= limit
	switch {
	case stalled && !x.reported:
		x.reported, x.since = true, seen[oldest].since
		x.partition = oldest.name
		// Verdict: harmless.
		d.log.Error("a write to a log hangs: the partition accepts and acknowledges no records until it returns; check the disk",
			logged.HasOwnFinding, "partition", oldest.name, "dir", d.Path, "limit", limit)
		w.hangBegan()
	case !stalled && x.reported:
		x.reported = false
		// Verdict: harmless.
		d.log.Warn("the write that hung has returned, and the partition accepts records again",
			"partition", x.partition, "dir", d.Path, "took", now.Sub(x.since))
		w.hangEnded(now.Sub(x.since))
	}
}
