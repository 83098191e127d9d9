// Package cleaner decides which logs of topics with cleanup.policy=compact to compact and when, the dirtiest first. commitlog does the
// compaction itself.
//
// Each directory scans its compacted logs every log.cleaner.backoff.ms. A log that has not changed since the last scan costs a few
// comparisons. The threads are goroutines that end when there is nothing to do; all directories share them, their memory and their rate.
package cleaner

import (
	"context"
	"errors"
	"iter"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/quota"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Options are the arguments of New.
type Options struct {
	// Config returns the current settings.
	Config func() *Config
	// Logs yields the open logs of compacted topics in all directories, each with its Slot.
	Logs iter.Seq2[*logdir.Log, *Slot]
	// Now is a monotonic clock, for pauses.
	Now func() time.Duration
	// Wall is the wall clock, for the ages of records.
	Wall func() time.Time
	// ExtraTombstoneRetention returns how long a log's tombstones and transaction markers are kept beyond their delete horizon, so that
	// lagging replicas can still fetch them.
	ExtraTombstoneRetention func(*logdir.Log) time.Duration
	// Paused reports whether no pass over a log may begin. Once it is true and Slot.Busy is false, the log stays as it is. May be nil.
	Paused func(*logdir.Log) bool
}

// Cleaner compacts the logs of a broker.
type Cleaner struct {
	o        Options
	threads  atomic.Int32 // how many threads are working
	progress atomic.Int64 // bytes that all passes have processed
	throttle quota.Throttle

	mu    sync.Mutex
	stats Stats // only the fields that describe passes
	// waiting has the directories that found no free thread, and run when one becomes free. Otherwise a directory could starve: if
	// two directories scan at the same moment, as they do after a request for compaction, one gets the only thread. The other would
	// wait for its next scan, at which the same can happen again.
	waiting []*logdir.Dir
}

// New returns a cleaner. Start it for each directory.
func New(o Options) *Cleaner { return &Cleaner{o: o} }

// Slot is where the owner of a log keeps the cleaner's state for it. It is one word, and stays empty unless there is something to compact.
type Slot struct{ job atomic.Pointer[job] }

// State returns the result of the last scan, or nil if there was nothing to compact.
func (s *Slot) State() *State {
	if j := s.job.Load(); j != nil {
		return j.state.Load()
	}
	return nil
}

// Reset forgets the state, when the topic is no longer compacted.
func (s *Slot) Reset() {
	if j := s.job.Load(); j != nil {
		j.state.Store(nil)
	}
}

// Busy reports whether a thread scans or compacts the log.
func (s *Slot) Busy() bool {
	j := s.job.Load()
	return j != nil && j.busy.Load()
}

// Percent returns the progress of the running pass, or -1 if there is none.
func (s *Slot) Percent() int8 {
	if j := s.job.Load(); j != nil {
		if total := j.total.Load(); total > 0 {
			return int8(min(99, j.done.Load()*100/total))
		}
	}
	return -1
}

// State is the result of scanning a log: how far it is compacted, and whether that has failed.
type State struct {
	commitlog.Cleanable
	// SatisfiedRequest is the last value of compaction.requested.ms for which the log was compacted completely, or 0.
	SatisfiedRequest int64
	// StarvedRequest is the last value of compaction.requested.ms for which the disk had too little space, or 0.
	StarvedRequest int64
	// Err is why the log cannot be compacted, and FailedAt since when. Err is nil if it can.
	Err      error
	FailedAt time.Time
	// due is true if the log should be compacted now.
	due bool
}

// job is the cleaner's work on one log.
type job struct {
	cleaner *Cleaner
	log     *logdir.Log
	state   atomic.Pointer[State]
	// done and total are the bytes of the running pass. total is 0 between passes.
	done, total atomic.Int64
	// progress rises with each scan, and with each byte that a pass processes.
	progress atomic.Int64

	// busy is set by the thread that scans or compacts the log. That thread owns the fields below.
	busy      atomic.Bool
	replacing replacementBound
	// endOffset, highWatermark and config are the log end offset, the high watermark and the settings at the last scan. rescanAt is
	// when to scan again even if they have not changed.
	endOffset, highWatermark int64
	config                   *commitlog.Config
	rescanAt                 time.Duration
	// satisfiedRequest is the last value of compaction.requested.ms that was satisfied. pendingRequest is the value being worked on,
	// which is satisfied once the records below the offset target are compacted.
	satisfiedRequest, pendingRequest, target int64
}

const (
	// firstScan is the longest delay before the first scan.
	firstScan = 5 * time.Second
	// maxClosedLogsPerScan is how many idle logs, whose files are closed, one scan may open.
	maxClosedLogsPerScan = 16
	// retryFailed is the pause after a failure. retryAging is the pause for a log whose records are not old enough yet, or whose
	// disk is full.
	retryFailed = 10 * time.Minute
	retryAging  = time.Minute
	// loggedBytes is the size of a pass from which it is logged at level INFO.
	loggedBytes = 64 << 20
)

// Start scans a directory periodically, until it stops.
func (c *Cleaner) Start(d *logdir.Dir) {
	var tick func()
	tick = func() {
		d.After(max(c.o.Config().Backoff, 100*time.Millisecond), tick)
		c.Run(d)
	}
	d.After(min(firstScan, c.o.Config().Backoff), tick)
}

// Run compacts logs of a directory until none needs compaction. While several need it, it starts more threads, up to the limit.
func (c *Cleaner) Run(d *logdir.Dir) {
	var t thread
	for {
		if t.config = *c.o.Config(); !t.config.Enabled {
			return
		}
		if !c.takeThread(d, t.config.Threads) {
			return
		}
		j, more := c.dirtiest(d, c.o.Wall())
		if more {
			d.Go(func() { c.Run(d) })
		}
		if j != nil {
			t.clean(j)
			j.busy.Store(false)
		}
		c.threads.Add(-1)
		if j == nil || !d.Active() {
			c.runWaiting()
			return
		}
	}
}

// takeThread reserves one of limit cleaner threads for a directory. If none is free, it lists the directory as waiting and returns
// false.
func (c *Cleaner) takeThread(d *logdir.Dir, limit int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waiting = slices.DeleteFunc(c.waiting, func(other *logdir.Dir) bool { return other == d })
	if int(c.threads.Load()) >= limit {
		c.waiting = append(c.waiting, d)
		return false
	}
	c.threads.Add(1)
	return true
}

func (c *Cleaner) runWaiting() {
	c.mu.Lock()
	waiting := c.waiting
	c.waiting = nil
	c.mu.Unlock()
	for _, d := range waiting {
		d.Go(func() { c.Run(d) })
	}
}

// dirtiest returns the job of the log with the highest dirty ratio among those that need compaction, or nil. It marks that job as
// busy. The result more reports whether other logs need compaction too.
func (c *Cleaner) dirtiest(d *logdir.Dir, now time.Time) (best *job, more bool) {
	ratio, cold := -1.0, maxClosedLogsPerScan
	for l, slot := range c.o.Logs {
		if !d.Active() {
			return nil, false
		}
		if l.Dir() != d {
			continue
		}
		j := slot.job.Load()
		if j == nil {
			if l.Owner().LogConfig().CompactionRequested == 0 && l.Records().NumSegments() == 1 { // the active segment is never compacted
				continue
			}
			slot.job.CompareAndSwap(nil, &job{cleaner: c, log: l})
			j = slot.job.Load()
		}
		s := j.scan(now, &cold)
		if s == nil || !s.due || j.paused() {
			continue
		}
		if more = best != nil; s.Ratio() > ratio {
			best, ratio = j, s.Ratio()
		}
	}
	if best == nil || !best.busy.CompareAndSwap(false, true) { // another thread may have taken it
		return nil, false
	}
	return best, more
}

func (j *job) paused() bool { return j.cleaner.o.Paused != nil && j.cleaner.o.Paused(j.log) }

// scan returns the state of the log, or nil if the log is offline or another thread is working on it. opensLeft is how many logs
// with closed files this scan may still open.
func (j *job) scan(now time.Time, opensLeft *int) *State {
	l, log := j.log, j.log.Records()
	config, end, high := l.Owner().LogConfig(), log.EndOffset(), l.Owner().HighWatermark()
	if !j.busy.CompareAndSwap(false, true) {
		return nil
	}
	defer j.busy.Store(false)
	j.progress.Add(1)
	if known := j.state.Load(); known != nil && j.config == config && j.endOffset == end && j.highWatermark == high && j.cleaner.o.Now() < j.rescanAt {
		return known
	}
	if !l.Online() || l.Removed() {
		return nil
	}
	closed := !log.Hot()
	if closed && config.CompactionRequested == j.satisfiedRequest {
		if *opensLeft == 0 {
			return nil
		}
		*opensLeft--
	}
	outdated := log.Config().MinCompactionLagMs != config.MinCompactionLagMs // a log gets new settings a moment after its topic
	s := j.measure(config, now)
	if outdated {
		j.rescanAt = 0
	}
	j.config, j.endOffset, j.highWatermark = config, end, high
	j.state.Store(s)
	if closed && !s.due {
		log.Cool()
	}
	return s
}

// measure decides by Kafka's rules whether the log needs compaction: enough of it is dirty, or a record has been dirty for too long.
func (j *job) measure(config *commitlog.Config, now time.Time) *State {
	l, log := j.log, j.log.Records()
	s := &State{SatisfiedRequest: j.satisfiedRequest}
	if old := j.state.Load(); old != nil {
		s.Err, s.FailedAt, s.StarvedRequest = old.Err, old.FailedAt, old.StarvedRequest
	}
	requested := config.CompactionRequested != 0 && config.CompactionRequested != j.satisfiedRequest
	var err error
	if requested && j.pendingRequest != config.CompactionRequested {
		if err = log.Roll(now); err == nil {
			j.pendingRequest, j.target = config.CompactionRequested, log.EndOffset()
			l.SyncNow() // only flushed segments are compacted, and durability=cache flushes late
		}
	}
	var stable int64
	if err == nil {
		stable, err = log.LastStable(l.Owner().HighWatermark())
	}
	if err == nil {
		s.Cleanable, err = log.Cleanable(l.FirstDirty(), stable, now)
	}
	j.rescanAt = math.MaxInt64
	if config.MinCompactionLagMs > 0 || config.MaxCompactionLagMs < math.MaxInt64 || requested {
		j.rescanAt = j.cleaner.o.Now() + retryAging
	}
	if err != nil {
		j.failed(s, err, now)
		return s
	}
	switch {
	case requested && s.Dirty == 0 && min(l.Owner().HighWatermark(), log.Flushed()) >= j.target:
		j.satisfiedRequest = config.CompactionRequested
		s.SatisfiedRequest = j.satisfiedRequest
	case requested && s.Dirty == 0 && l.Dir().Full(): // the remaining records cannot be flushed or replicated
		s.StarvedRequest = config.CompactionRequested
	case s.Dirty == 0:
	case requested, s.Ratio() > config.MinCleanableRatio:
		s.due = true
	default:
		s.due = s.Since >= 0 && config.MaxCompactionLagMs < math.MaxInt64 && now.UnixMilli()-s.Since > config.MaxCompactionLagMs
	}
	return s
}

const uncleanableAdvice = "a log cannot be compacted and grows; other logs are not affected. Run `millrace log check` on its directory; compaction will be retried"

// failed handles an error of a scan or a pass, and decides when to retry. The error affects only this log, unless a write
// to the disk has failed.
func (j *job) failed(s *State, err error, now time.Time) {
	l, log, d := j.log, j.log.Records(), j.log.Dir()
	s.due = false
	switch {
	case errors.Is(err, context.Canceled) || l.Removed() || log.Err() == nil && d.Context().Err() != nil:
	case errors.Is(err, commitlog.ErrSegmentsChanged):
		j.rescanAt = 0
	case logdir.IsDiskFailure(err) && log.Err() != nil:
		d.Fail(err)
	case commitlog.IsFull(err) || vfs.IsOutOfFiles(err) || d.Full():
		j.rescanAt = j.cleaner.o.Now() + retryAging
		if !vfs.IsOutOfFiles(err) {
			s.StarvedRequest = l.Owner().LogConfig().CompactionRequested
		}
		// Verdict: harmless.
		d.Logger().Warn("compaction of a log is postponed for lack of disk space or file descriptors; will retry. Free some space, or "+
			"raise ulimit -n", logged.CompactionPostponed, "partition", l.Name(), "err", err)
	default:
		j.rescanAt = j.cleaner.o.Now() + retryFailed
		if s.Err == nil {
			s.FailedAt = now
		}
		if s.Err == nil || s.Err.Error() != err.Error() {
			// Verdict: harmless.
			d.Logger().Error(uncleanableAdvice, logged.HasOwnFinding, "partition", l.Name(), "dir", log.Dir(), "err", err)
		}
		s.Err = err
	}
}
