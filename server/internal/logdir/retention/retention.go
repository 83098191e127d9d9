// Package retention deletes what a log directory no longer needs: segments whose retention has expired, and the
// directories of deleted logs.
//
// Segments are deleted in three steps. First the log start offset advances in memory. Then one durable write saves the start offsets
// of all logs in the directory, and only after that are the segments below them renamed. Finally they are unlinked after
// file.delete.delay.ms. A full disk shortens that delay.
package retention

import (
	"container/heap"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/logthrottle"
)

// Replicas is what retention needs from the owners of the logs.
type Replicas interface {
	// Retainable returns the offset below which retention may delete segments of a log. It may roll the log first.
	Retainable(l *logdir.Log, now time.Time) (int64, error)
	// Trimmed reports that retention has advanced the start offset of a log.
	Trimmed(l *logdir.Log)
}

// Janitor applies retention to the logs of one directory, and deletes their files after a delay. It implements the directory's
// logdir.Trash. Between its passes it has timers but no goroutine, and it keeps no state for a log that has no files to unlink.
type Janitor struct {
	dir      *logdir.Dir
	replicas Replicas
	now      func() time.Time
	routine  *logthrottle.Digest

	visited atomic.Int64              // how many logs all passes have processed
	passAt  atomic.Pointer[time.Time] // when the next pass is due, or the running one was; nil before Start

	mu      sync.Mutex
	pending queue
	// next is when the timer for the head of the queue fires, or zero.
	next time.Time
}

// firstPass is the longest delay before the first pass: a full disk should not wait for log.retention.check.interval.ms.
const firstPass = 30 * time.Second

// New returns the janitor of a directory. now is the clock of the directory's timers; the ages of segments follow the system clock.
// The janitor writes its log messages about deleted logs to the digest routine, which the caller flushes.
func New(dir *logdir.Dir, replicas Replicas, now func() time.Time, routine *logthrottle.Digest) *Janitor {
	return &Janitor{dir: dir, replicas: replicas, now: now, routine: routine}
}

// Start runs a Pass at an interval, until the directory stops or fails.
func (j *Janitor) Start(interval time.Duration) {
	var tick func()
	tick = func() {
		if j.Pass(); j.dir.Active() {
			j.plan(interval, tick)
		}
	}
	j.plan(min(firstPass, interval), tick)
}

func (j *Janitor) plan(delay time.Duration, pass func()) {
	j.passAt.Store(new(time.Now().Add(delay)))
	j.dir.After(delay, pass)
}

// Progress reports whether a pass should be running. position rises with each log that a pass has finished.
func (j *Janitor) Progress() (position int64, due bool) {
	at := j.passAt.Load()
	return j.visited.Load(), at != nil && j.dir.Active() && !time.Now().Before(*at)
}

// Pass applies retention to every log of the directory, and closes the logs that were idle since the last pass.
func (j *Janitor) Pass() {
	d, now, moved := j.dir, time.Now(), false
	for _, l := range d.Logs() {
		if !d.Active() {
			return
		}
		moved = j.retain(l, now) || moved
		j.visited.Add(1)
	}
	j.visited.Add(1) // a directory may have no logs
	if moved {
		if freed, _ := d.SaveLogStartOffsets(); freed > 0 { // SaveLogStartOffsets handles its errors
			d.Logger().Info("retention has deleted old segments of a log directory", "dir", d.Path, "bytes", freed)
		}
	}
}

// retain applies retention to one log, and reports whether its start has moved.
func (j *Janitor) retain(l *logdir.Log, now time.Time) (moved bool) {
	if l.Removed() || l.FilesLost() {
		return false
	}
	log := l.Records()
	start := log.StartOffset()
	limit, err := j.replicas.Retainable(l, now)
	if err == nil && (limit > start || log.Hot()) {
		_, err = log.Retain(now, limit)
	}
	if err == nil && j.dir.Full() {
		err = log.UnlinkRetired()
	}
	j.UnlinkLater(l)
	l.UnloadIfIdle()
	if moved = log.StartOffset() != start; moved {
		j.replicas.Trimmed(l)
	}
	l.RetentionFailed(err)
	return moved
}

// UnlinkLater implements logdir.Trash. It queues the log for the time at which the files of its dropped segments may be unlinked.
func (j *Janitor) UnlinkLater(l *logdir.Log) {
	if at, waits := l.Records().NextRetention(); waits {
		delay := max(time.Until(at), 0) // a log that has no time yet sets it when it is checked next
		j.add(pendingDeletion{target{log: l}, j.now().Add(delay)})
	}
}

// Discard implements logdir.Trash. It queues a directory for deletion after the delay.
func (j *Janitor) Discard(path string, delay time.Duration) {
	j.add(pendingDeletion{target{path: path}, j.now().Add(delay)})
}

// SkipDelays implements logdir.Trash. It makes all pending deletions due, because the disk is full. Responses that are still being
// sent keep their files open, so they are not affected.
func (j *Janitor) SkipDelays() {
	j.mu.Lock()
	defer j.mu.Unlock()
	for i := range j.pending.items {
		j.pending.items[i].skipDelay(j.now())
	}
	heap.Init(&j.pending)
	j.arm()
}

// skipDelay makes the deletion due now. The segments of a log keep a short delay, because the log may have to fsync its directory
// before it can unlink them, and it is queued again if that fails.
func (x *pendingDeletion) skipDelay(now time.Time) {
	if x.log != nil {
		now = now.Add(logdir.DiskFullRetryInterval)
	}
	if x.at.After(now) {
		x.at = now
	}
}

func (j *Janitor) add(x pendingDeletion) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.dir.Full() { // read under the lock: if the disk fills up right after, SkipDelays finds x
		x.skipDelay(j.now())
	}
	j.pending.add(x)
	j.arm()
}

// arm sets the timer for the head of the queue. The caller holds mu.
func (j *Janitor) arm() {
	next, waits := j.pending.first()
	if !waits || !j.next.IsZero() && !next.Before(j.next) {
		return
	}
	j.next = next
	j.dir.After(next.Sub(j.now()), j.DeleteDue)
}

// DeleteDue deletes the directories and segment files whose delay is over.
func (j *Janitor) DeleteDue() {
	d, now := j.dir, time.Now()
	j.mu.Lock()
	j.next = time.Time{}
	due := j.pending.takeDue(j.now())
	j.mu.Unlock()
	moved := false
	for _, x := range due {
		if !d.Active() {
			return // the next start finds the rest
		}
		if x.log != nil {
			moved = j.retain(x.log, now) || moved
			continue
		}
		if err := d.Purge(x.path); err != nil {
			// Verdict: harmless.
			d.Logger().Warn("a deleted log's directory could not be removed; the next start tries again",
				logged.StrayDirectory, "dir", x.path, "err", err)
			continue
		}
		j.routine.Log(d.Logger(), "deleted the files of a log that was scheduled for deletion", partitionName(x.path), "dir", x.path)
	}
	if moved {
		d.SaveLogStartOffsets() // it handles its errors
	}
	d.SpaceFreed()
	j.mu.Lock()
	j.arm()
	j.mu.Unlock()
}

// partitionName returns orders-0 for the directory orders-0.ID-delete.
func partitionName(dir string) string { return strings.TrimSuffix(path.Base(dir), path.Ext(dir)) }
