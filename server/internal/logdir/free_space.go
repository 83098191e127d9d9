package logdir

import (
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// reserveFile is the name of the reserve: a file that only occupies space, so that deleting it frees space on a full disk.
const reserveFile = "millrace-reserve"

// spaceMonitor watches the free space of a directory's disk.
//
// It measures the disk after a share of the free space has been written, not for each request. When less than a margin is free,
// writes are refused, while reads and deletion continue. Another program may still fill the disk. The reserve file is deleted only
// then, when there is no space for a checkpoint, a deletion, a start, or the appends that logs have buffered in memory. Those appends
// always fit (buffer_reserve.go). Once there is space again, the reserve is recreated and writing resumes.
type spaceMonitor struct {
	dir *Dir

	// allowance is how many bytes may be written before the next measurement.
	allowance  atomic.Int64
	full       atomic.Bool
	nearlyFull atomic.Bool
	free       atomic.Int64 // at the last measurement

	mu sync.Mutex
	// reserveReleased is true while the reserve file is deleted.
	reserveReleased bool
	// bufferReserveBytes is the size of bufferReserveFile.
	bufferReserveBytes int64
	// probing is true while the timer for probe is armed.
	probing bool
}

const (
	// DiskFullRetryInterval is how often a full disk is checked for space.
	DiskFullRetryInterval = time.Second
	// minFreeBytes is the minimum space that stays free, even without a reserve.
	minFreeBytes = 1 << 20
	// maxUnmeasuredBytes is the maximum number of bytes that are written between two measurements of the free space.
	maxUnmeasuredBytes = 64 << 20
	// nearlyFullPercent is the usage from which a disk counts as nearly full. The balancer then moves replicas away from it.
	nearlyFullPercent = 85
	// A file that only improves performance may take 1/optionalFileDivisor of the free space.
	optionalFileDivisor = 16
)

// isFull reports whether an error says that the disk is full, or that the disk quota is exhausted.
func isFull(err error) bool { return commitlog.IsFull(err) }

// CheckFreeSpace must precede a write of n bytes. It returns KAFKA_STORAGE_ERROR while the disk is full.
func (d *Dir) CheckFreeSpace(n int) error {
	r := &d.space
	if r.full.Load() {
		return d.fullError()
	}
	if r.allowance.Add(-int64(n)) >= 0 {
		return nil
	}
	r.measure()
	if r.full.Load() {
		return d.fullError()
	}
	return nil
}

// Full reports whether writes are refused for lack of space.
func (d *Dir) Full() bool { return d.space.full.Load() }

// NearlyFull reports whether the disk was nearly full when a write last measured it.
func (d *Dir) NearlyFull() bool { return d.space.nearlyFull.Load() }

func (d *Dir) fullError() error {
	return kafka.KafkaStorageError.Errorf("the disk of log directory %s is full: free some space or shorten the retention of a "+
		"topic; writing then resumes by itself", d.Path)
}

func (r *spaceMonitor) margin() int64 { return max(minFreeBytes, r.dir.config.ReserveBytes) }

// measure queries the free space, and either grants the next allowance of bytes to write or declares the disk full.
func (r *spaceMonitor) measure() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.allowance.Load() >= 0 || r.full.Load() {
		return // another goroutine has just measured
	}
	usage, err := r.dir.fs.Usage(r.dir.Path)
	if err != nil {
		r.allowance.Store(maxUnmeasuredBytes)
		return
	}
	if left := usage.Free - r.margin() - r.dir.handles.BufferedBytes(); left > 0 {
		r.grant(usage, left)
		return
	}
	r.declareFull(usage.Free, nil)
}

// grant sets how many bytes may be written until the next measurement: half of the argument left, and at most a hundredth of the
// disk. That argument is the free space beyond the margin.
func (r *spaceMonitor) grant(usage vfs.Usage, left int64) {
	hundredth := (usage.Total - usage.Reserved) / 100
	r.allowance.Store(min(left/2, max(hundredth, minFreeBytes), maxUnmeasuredBytes))
	r.nearlyFull.Store(usage.Free < (100-nearlyFullPercent)*hundredth)
	r.free.Store(usage.Free)
}

// hasSpaceForOptionalFile reports whether the disk has enough free space for an optional file of that size, which only improves
// performance.
func (r *spaceMonitor) hasSpaceForOptionalFile(size int64) bool {
	return !r.full.Load() && size <= r.free.Load()/optionalFileDivisor
}

// markFull records that a write found no space, whatever the last measurement said.
func (r *spaceMonitor) markFull(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.declareFull(0, err)
}

// declareFull refuses writes from now on, and starts probing for space. The caller holds mu.
func (r *spaceMonitor) declareFull(free int64, err error) {
	if r.full.Swap(true) {
		return
	}
	d := r.dir
	// Verdict: harmless.
	d.log.Error("disk full: writes to this log directory are refused until space is free; reads and deletion continue", logged.HasOwnFinding,
		"dir", d.Path, "free", free, "margin", r.margin(), "err", err)
	r.probeLater()
	d.host.SkipDelays()
	d.host.SpaceChanged()
}

// probeLater arms the timer for probe. The caller holds mu.
func (r *spaceMonitor) probeLater() {
	if !r.probing {
		r.probing = true
		r.dir.After(DiskFullRetryInterval, r.probe)
	}
}

// probe resumes writing when twice the margin is free. With a single margin, writing would stop again at once.
func (r *spaceMonitor) probe() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.probing = false
	if !r.resume() {
		r.probeLater()
	}
}

// SpaceFreed reports that files were deleted, so that writing may resume.
func (d *Dir) SpaceFreed() {
	r := &d.space
	r.mu.Lock()
	defer r.mu.Unlock()
	r.resume()
}

// resume recreates the reserve and allows writes again if there is enough free space. It returns false if space is still
// short. The caller holds mu.
func (r *spaceMonitor) resume() bool {
	d := r.dir
	if d.Offline() || !r.full.Load() && !r.reserveReleased {
		return true
	}
	usage, err := d.fs.Usage(d.Path)
	needed := 2*r.margin() + d.handles.BufferedBytes()
	if r.reserveReleased {
		needed += d.config.ReserveBytes
	}
	if err != nil || usage.Free < needed {
		return false
	}
	if r.reserveReleased {
		if err := r.createReserve(); err != nil {
			return false
		}
	}
	r.grant(usage, usage.Free-r.margin())
	if r.full.Swap(false) {
		d.log.Info("the disk has free space again; writing resumes", "dir", d.Path, "free", usage.Free)
		d.host.SpaceChanged()
	}
	return true
}

// prepare creates the reserve at a start. If the disk is already full it deletes the reserve instead, so that the start can write.
func (r *spaceMonitor) prepare() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	d := r.dir
	usage, err := d.fs.Usage(d.Path)
	if err != nil {
		return err
	}
	if usage.Free < r.margin() {
		if err := r.releaseReserve(); err != nil {
			return err
		}
		r.declareFull(usage.Free, nil)
		return nil
	}
	if err := r.releaseBufferReserve(); err != nil {
		return err
	}
	r.grant(usage, usage.Free-r.margin())
	if err := r.createReserve(); err != nil && !isFull(err) {
		return fmt.Errorf("reserve disk space in the log directory %s: %w", d.Path, err)
	}
	return nil
}

// createReserve creates the reserve file. If the file exists already this is cheap, because its blocks are allocated. The
// caller holds mu.
func (r *spaceMonitor) createReserve() error {
	d := r.dir
	size := d.config.ReserveBytes
	if size == 0 {
		return nil
	}
	err := vfs.Reserve(d.fs, d.File(reserveFile), size)
	r.reserveReleased = err != nil
	r.updateBufferLimit()
	return err
}

// releaseReserve deletes both reserve files, to free their space. The caller holds mu.
func (r *spaceMonitor) releaseReserve() error {
	d := r.dir
	err := d.fs.Remove(d.File(reserveFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	r.reserveReleased = true
	return r.releaseBufferReserve()
}

// WithReserve runs a write that must work on a full disk. If f finds no space, the reserve file, which only occupies space, is
// deleted and f runs once more.
func (d *Dir) WithReserve(f func() error) error {
	r := &d.space
	err := f()
	if !isFull(err) {
		return err
	}
	r.mu.Lock()
	r.declareFull(0, err)
	if !r.reserveReleased {
		if giveErr := r.releaseReserve(); giveErr == nil {
			// Verdict: harmless.
			r.dir.log.Warn("a full log directory is using its reserved space (log.reserve.bytes); free some space", "dir", r.dir.Path)
		}
		r.probeLater()
	}
	r.mu.Unlock()
	return f() // even if the reserve was deleted already: that may have happened after f failed
}
