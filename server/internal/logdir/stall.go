package logdir

import (
	"sync"
	"sync/atomic"
	"time"
)

// stallWatch detects a sync that hangs, and through writeWatch a write that hangs. A round hangs when none of its syncs returns for the
// whole timeout, however long they take together.
type stallWatch struct {
	dir   *Dir
	begun time.Time
	// moved is when the round last made progress, counted from Dir.begun.
	moved atomic.Int64

	mu              sync.Mutex
	timer           *time.Timer
	under, reported bool
	writes          writeWatch
}

// start begins to watch a round.
func (w *stallWatch) start() {
	w.begun = time.Now()
	w.progress()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.under, w.reported = true, false
	limit := w.dir.config.SyncStallTimeout
	if w.timer == nil {
		w.timer = time.AfterFunc(limit, w.report)
	} else {
		w.timer.Reset(limit)
	}
}

// progress records that the disk has finished a part of the round.
func (w *stallWatch) progress() { w.moved.Store(int64(time.Since(w.dir.begun))) }

func (w *stallWatch) report() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.under || w.reported {
		return // it returned just now
	}
	d, limit := w.dir, w.dir.config.SyncStallTimeout
	if still := time.Since(d.begun) - time.Duration(w.moved.Load()); still < limit {
		w.timer.Reset(limit - still)
		return
	}
	w.reported = true
	d.log.Error("a sync of the disk hangs; nothing in this directory is acknowledged until it returns", "dir", d.Path, "limit", limit)
	if !w.writes.reported {
		d.host.Stalled(limit)
	}
}

// stop ends the watch of a round.
func (w *stallWatch) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer.Stop()
	reported := w.reported
	w.under, w.reported = false, false
	if reported {
		d, took := w.dir, time.Since(w.begun)
		d.log.Warn("the sync that hung has returned", "dir", d.Path, "took", took)
		if !w.writes.reported {
			d.host.Resumed(took)
		}
	}
}

// writeWatch detects a write to a log that hangs. A healthy page cache takes a write at once; a hung write blocks its partition without any
// sync showing it. An append pays one atomic load here and two counts in its log. While there are appends, the logs are checked twice in
// each timeout. An idle directory has no timer.
type writeWatch struct {
	looks atomic.Bool // a look is arranged
	// look is held during a check, and guards seen. reported is guarded by stallWatch.mu.
	look     sync.Mutex
	seen     map[*Log]writeSeen
	reported bool
	since    time.Time
}

// writeSeen is a write that a check found in progress, and when it was first found.
type writeSeen struct {
	which uint32
	since time.Time
}

// watchWrites is called before a write. It schedules a check unless one is scheduled.
func (w *stallWatch) watchWrites() {
	if x := &w.writes; !x.looks.Load() && x.looks.CompareAndSwap(false, true) {
		w.dir.After(w.dir.config.SyncStallTimeout/2, w.lookAtWrites)
	}
}

// lookAtWrites compares the writes in progress with those of the last check.
func (w *stallWatch) lookAtWrites() {
	d, x, now := w.dir, &w.writes, time.Now()
	x.look.Lock()
	defer x.look.Unlock()
	x.looks.Store(false) // before the check: an append that it misses schedules another
	var seen map[*Log]writeSeen
	var oldest *Log
	for _, l := range d.Logs() {
		which, under := l.log.Writing()
		if !under {
			continue
		}
		s := x.seen[l]
		if s.which != which {
			s = writeSeen{which, now}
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
	if oldest != nil {
		w.watchWrites()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	limit := d.config.SyncStallTimeout
	stalled := oldest != nil && now.Sub(seen[oldest].since) >= limit
	switch {
	case stalled && !x.reported:
		x.reported, x.since = true, seen[oldest].since
		d.log.Error("a write to a log hangs; the partition takes nothing, and what it took is not acknowledged, until it returns", "partition", oldest.name, "dir", d.Path, "limit", limit)
		if !w.reported {
			d.host.Stalled(limit)
		}
	case !stalled && x.reported:
		x.reported = false
		d.log.Warn("the write that hung has returned", "dir", d.Path, "took", now.Sub(x.since))
		if !w.reported {
			d.host.Resumed(now.Sub(x.since))
		}
	}
}
