package logdir

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace-io/millrace/internal/kafka"
)

// This file has the methods with which monitoring reads the state of a directory. None of them touches the disk, so they
// also work while the disk hangs.

// Hang names a kind of disk operation that is taking longer than log.sync.stall.timeout.ms.
type Hang string

// The operations that are watched.
const (
	NoHang    Hang = ""
	SyncHang  Hang = "sync"
	WriteHang Hang = "write"
)

// Hang returns what hangs on the disk now.
func (d *Dir) Hang() Hang {
	w := &d.stall
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.round.state == watchHanging, w.direct.state == watchHanging:
		return SyncHang
	case w.writes.reported:
		return WriteHang
	}
	return NoHang
}

// Failure returns why the directory is offline, or nil.
func (d *Dir) Failure() error {
	if cause := d.failure.Load(); cause != nil {
		return *cause
	}
	return nil
}

// Damage returns how often corrupt or missing records were found in the directory (Stats.Damage).
func (d *Dir) Damage() int64 { return d.damageCount.Load() }

// Syncs returns the histogram of fsync durations (Stats.Syncs).
func (d *Dir) Syncs() Latency { return d.sync.syncLatency.read() }

// Jobs reports whether jobs of Queue are pending or running. position is a progress counter, which rises with each
// finished job and each created log.
func (d *Dir) Jobs() (position int64, busy bool) {
	f := &d.fileJobs
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.progress.Load(), f.running
}

// recovery is the progress of a start that opens the logs one by one.
type recovery struct {
	steps atomic.Int64 // segments that were scanned

	mu      sync.Mutex
	opening map[kafka.TopicPartition]struct{}
}

func (r *recovery) begin(tp kafka.TopicPartition) (end func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.opening == nil {
		r.opening = map[kafka.TopicPartition]struct{}{}
	}
	r.opening[tp] = struct{}{}
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.opening, tp)
	}
}

func (r *recovery) scanned(_, _ int64) { r.steps.Add(1) }

// Recovering returns the logs that Load opens now, in order. position rises with each segment that was scanned.
func (d *Dir) Recovering() (logs []kafka.TopicPartition, position int64) {
	r := &d.recovery
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.SortedFunc(maps.Keys(r.opening), compareNames), r.steps.Load()
}
