package logdir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logged"
)

// jobQueue runs the jobs that create, rename and delete the directories of logs. They run in order on a background goroutine, so that
// a hung disk does not stop the broker from applying metadata. The goroutine exists only while there are jobs.
type jobQueue struct {
	dir *Dir

	mu      sync.Mutex
	jobs    []*Job
	urgent  []func() // see QueueUrgent
	running bool
	// progress counts finished jobs and created logs. If it does not move, the disk hangs.
	progress atomic.Int64
	// hungAt is progress+1 at the time when Await last timed out, so that Await does not wait again until there is
	// progress. Only Await uses it.
	hungAt int64
	// removals counts the unfinished jobs of Remove.
	removals atomic.Int32
}

// Job is a function that Queue has accepted.
type Job struct {
	queue *jobQueue
	do    func()
	done  chan struct{}
}

// Wait waits until the job has run or was dropped.
func (j *Job) Wait() { <-j.done }

// Queue runs the function do after all jobs that were queued before. Once the directory is stopping, it drops the job.
func (d *Dir) Queue(do func()) *Job {
	f := &d.fileJobs
	j := &Job{queue: f, do: do, done: make(chan struct{})}
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.running {
		if !d.tasks.begin() {
			close(j.done)
			return j
		}
		f.running = true
		go f.run()
	}
	f.jobs = append(f.jobs, j)
	return j
}

// QueueUrgent runs the function do ahead of the jobs that wait, and between the logs of a job that creates many. Urgent functions
// may overlap.
func (d *Dir) QueueUrgent(do func()) {
	if d.tasks.simAfter != nil { // the simulator blocks the queue with a job, which nothing may overtake
		d.Queue(do)
		return
	}
	f := &d.fileJobs
	f.mu.Lock()
	f.urgent = append(f.urgent, do)
	first := len(f.urgent) == 1
	f.mu.Unlock()
	if first {
		d.Queue(f.runUrgent)
	}
}

func (f *jobQueue) runUrgent() {
	f.mu.Lock()
	urgent := f.urgent
	f.urgent = nil
	f.mu.Unlock()
	for _, do := range urgent {
		do()
		f.progress.Add(1)
	}
}

func (f *jobQueue) run() {
	defer f.dir.tasks.running.Done()
	for {
		f.mu.Lock()
		if len(f.jobs) == 0 {
			f.jobs, f.running = nil, false
			f.mu.Unlock()
			return
		}
		j := f.jobs[0]
		f.jobs = f.jobs[1:]
		f.mu.Unlock()
		f.runUrgent()
		j.do()
		f.progress.Add(1)
		close(j.done)
	}
}

const (
	// jobStallTimeout is how long Await waits for a directory that makes no progress.
	jobStallTimeout = 500 * time.Millisecond
	// maxAwaitedRemovals is how many removals may be pending in a directory before Await stops waiting for that directory's jobs.
	maxAwaitedRemovals = 128
)

// Await waits for jobs of Dir.Queue, except those in a directory that seems to hang or that has many logs to remove. It ignores nil
// jobs, and changes the slice. It returns early when ctx ends. Calls must not overlap.
func Await(ctx context.Context, jobs []*Job) {
	for _, j := range slices.DeleteFunc(jobs, func(j *Job) bool { return j == nil || j.queue.removals.Load() > maxAwaitedRemovals }) {
		j.await(ctx)
	}
}

func (j *Job) await(ctx context.Context) {
	f := j.queue
	for seen := f.progress.Load(); f.hungAt != seen+1; seen = f.progress.Load() {
		select {
		case <-j.done:
			return
		case <-ctx.Done():
			return
		case <-time.After(jobStallTimeout):
			f.hungAt = seen + 1
		}
	}
}

// createConcurrency is how many logs are created at a time.
const createConcurrency = 4

// Create creates new logs on the disk. A log that cannot be created stays offline. Once the function stop returns true, Create skips
// the remaining logs, and returns how many these are.
func (d *Dir) Create(logs []*Log, config commitlog.Config, stop func() bool) (skipped int) {
	if stop() {
		return len(logs)
	}
	if err := d.RetryOnFDLimit(func() error { return d.prepareNamesForReuse(logs) }); err != nil {
		for _, l := range logs {
			l.handleCreateError(err)
		}
		return 0
	}
	var left atomic.Int32
	inParallel(len(logs), min(createConcurrency, 1+len(logs)/8), func(i int) {
		if stop() {
			left.Add(1)
			return
		}
		d.fileJobs.runUrgent()
		if l := logs[i]; !d.Offline() {
			var err error
			if l.log, err = d.create(l, l.name.String(), config); err != nil {
				l.handleCreateError(err)
			}
		}
		d.fileJobs.progress.Add(1)
	})
	return int(left.Load())
}

// create makes an empty commit log for the replica of l, in the named subdirectory.
func (d *Dir) create(l *Log, subdirectory string, config commitlog.Config) (log *commitlog.Log, err error) {
	o := d.options(l.name, l.id)
	o.Dir, o.Config, o.Clean, o.Compacted = d.File(subdirectory), config, false, 0
	err = d.RetryOnFDLimit(func() error {
		return d.WithReserve(func() (err error) {
			log, err = commitlog.Create(o)
			return err
		})
	})
	if err != nil {
		return nil, err
	}
	return log, nil
}

// handleCreateError logs that the log could not be created. Unless the disk is just full, it also takes the directory offline.
func (l *Log) handleCreateError(err error) {
	d := l.dir
	// Verdict: harmless.
	d.log.Error("a replica could not be created and is offline; check the disk and the free space of its log directory", logged.HasOwnFinding,
		"partition", l.name, "dir", d.Path, "err", err)
	if !isFull(err) {
		d.Fail(fmt.Errorf("create %s: %w", d.File(l.name.String()), err))
	}
}

// Remove takes a log out of service. The checkpoints, the durable floor (the record of how far it was fsynced) and the journal all
// drop the log, so that a replica with the same name or topic id can be created later. Remove queues the function dispose, which
// must call Delete or Rename. In an offline directory it queues nothing and returns nil.
func (l *Log) Remove(dispose func()) *Job {
	d := l.dir
	d.logsMu.Lock()
	l.removed.Store(true)
	d.logsChanged = true
	d.logsMu.Unlock()
	if d.Offline() {
		return nil
	}
	d.dropFromCheckpoints(l.name)
	d.sync.requestEndMarker(l.key(), l)
	d.fileJobs.removals.Add(1)
	return d.Queue(func() {
		dispose()
		l.dropCompactionBasis(false)
		d.fileJobs.removals.Add(-1)
	})
}

// Delete renames the directory of a removed log, and has it deleted after a delay.
func (l *Log) Delete(delay time.Duration) {
	if renamed, ok := l.Rename(commitlog.DeleteDirName(l.name)); ok {
		l.dir.host.Discard(renamed, delay)
	}
}

// Rename closes a removed log and gives its directory another name. It returns the new path, or false if there is no directory
// or the log directory has failed.
//
// Rename first waits until the log's end marker is durable. That marker cancels the log's entries in the journal (the write-ahead
// log) and in the durable floor, which says how far the log must reach. Otherwise a crash could leave those entries without the log,
// and a replica that comes back would be reported as damaged. Only if the disk has no space for the end marker does Rename continue
// without it, since the removal may be what frees space.
func (l *Log) Rename(name string) (renamed string, ok bool) {
	d := l.dir
	if !l.endMarkerHandled.Load() {
		l.awaitEndMarker()
	}
	if d.Offline() {
		return "", false
	}
	leave := func() (err error) {
		renamed, err = l.renameDir(name)
		return err
	}
	// The new name may need another block of the directory, and another program may use up even the reserved space. A log that is to
	// be deleted is then erased at once, and a log that is to be kept waits for space.
	err, kept := d.WithReserve(leave), !strings.HasSuffix(name, commitlog.DeleteDirSuffix)
	if isFull(err) && !kept {
		renamed, err = "", d.erase(l.log, l.name.String())
	}
	for isFull(err) && kept && d.Active() {
		time.Sleep(DiskFullRetryInterval)
		err = leave()
	}
	if err != nil {
		d.Fail(fmt.Errorf("delete %s: %w", l.name, err))
		return "", false
	}
	d.recoveryPointMoved()
	if renamed == "" {
		return "", false // the directory is gone
	}
	d.sync.dirChanged()
	return renamed, true
}

// Purge deletes a directory that was passed to Trash.Discard. Calls may overlap.
//
// It first makes the directory's rename durable. Otherwise a power failure could undo the rename but keep the removal of
// partition.metadata. A new topic of that name would then adopt the old log, because the log has no topic id.
func (d *Dir) Purge(path string) error {
	if changes := d.sync.dirChanges.Load(); d.sync.purgeable.Load() <= changes {
		if err := d.RetryOnFDLimit(func() error { return d.fs.SyncDir(d.Path) }); err != nil {
			d.Fail(err)
			return err
		}
		d.sync.purgeable.Store(changes + 1) // an overlapping call may lower it, which costs one more fsync
	}
	return d.RetryOnFDLimit(func() error { return d.fs.RemoveAll(path) })
}

// erase deletes a subdirectory in place, and closes its log unless that is nil.
func (d *Dir) erase(log *commitlog.Log, subdirectory string) error {
	defer d.SpaceFreed()
	if log != nil {
		return log.Erase()
	}
	return commitlog.EraseDir(d.handles, d.File(subdirectory))
}

// renameDir renames the directory of a log, and returns the new path. It returns "" if the log has no directory.
func (l *Log) renameDir(name string) (renamed string, err error) {
	if l.log != nil {
		return l.log.CloseAndRename(name)
	}
	d := l.dir
	d.forgetUnopened(l.key()) // damaged, or never created
	if err = d.fs.Rename(d.File(l.name.String()), d.File(name)); errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return d.File(name), err
}
