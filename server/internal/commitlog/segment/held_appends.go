package segment

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/millrace-io/millrace/server/internal/budget"
	"github.com/millrace-io/millrace/server/internal/invariants"
)

// Holding lets the files of a directory keep their tails in memory, so that a small batch needs no write or read of its own. It is for
// logs that are durable by other means than their files: the journal of package logdir.
//
//	file    ┌──────────────────────────────┐
//	        │ written                      │
//	        └──────────────────────────────┘
//	tail                                   ┌──────┬──────┬───┬ ─ ┐
//	                                       │ page │ page │ ..│       up to maxTailBytes
//	                                       └──────┴──────┴───┴ ─ ┘
//
// A View reads both. A tail is written, with one call, and freed
//
//   - by an append that finds it full, gets no memory, or is not held;
//   - by Acquire, and so by a sync and a truncation. An acquired file holds nothing;
//   - by a sweep, when it is old, when the directory has become quiet, or when memory is short.
type Holding struct {
	// Budget pays for the memory. Without one nothing is held.
	Budget *budget.Budget
	// Limit is how many bytes all files of the directory hold together, at most, until LimitHeld changes it.
	Limit int64
	// AtLimit is called by a sweep if appends have met the limit since the last one. It may be nil.
	AtLimit func()
	// WithReserve runs a rename, a cut, or a write for which there was space when its bytes were accepted, and makes space for it if it
	// can. With nil the call runs once.
	WithReserve func(write func() error) error
	// Later runs f once, after a delay, unless the directory closes before.
	Later func(delay time.Duration, f func())
}

const (
	// maxTailBytes is the largest tail. maxHeldAppendBytes is the largest append that is held: for a larger one the system call is not the main cost.
	maxTailBytes       = 128 << 10
	maxHeldAppendBytes = 32 << 10

	sweepEvery = 200 * time.Millisecond
	// A tail is written after oldSweeps. All are written quietSweeps after the last held append of the directory.
	oldSweeps   = 25
	quietSweeps = 3
)

// Budget returns the memory budget of the directory, or nil.
func (hs *Handles) Budget() *budget.Budget { return hs.holder.Budget }

// ErrHeld is wrapped by the error for a file whose tail could not be written because the disk is full. The bytes stay in memory.
var ErrHeld = errors.New("the disk has no space for bytes that are held in memory")

// tailManager is the part of Handles that manages the tails.
type tailManager struct {
	Holding
	bytes, limit atomic.Int64 // of all pages
	tails        atomic.Int64 // each pins a descriptor; together at most half of the limit of Handles
	metLimit     atomic.Bool  // since the last sweep
	// sweeps counts the sweeps, and is the clock of the tails. lastHeld is its value at the last held append.
	sweeps, lastHeld atomic.Int64

	mu       sync.Mutex
	listed   []*Handle // each file with a tail, once, and some whose tail was written since
	sweeping bool      // a sweep is scheduled
}

// SetHolding is called before the first file is used.
func (hs *Handles) SetHolding(h Holding) {
	hs.holder.Holding = h
	hs.LimitHeld(h.Limit)
}

// LimitHeld changes Holding.Limit. If more is held, the next sweep writes it.
func (hs *Handles) LimitHeld(bytes int64) { hs.holder.limit.Store(bytes) }

// Held returns how many bytes of memory the files hold. They need at most as much space on the disk.
func (hs *Handles) Held() int64 { return hs.holder.bytes.Load() }

func (hs *Handles) withReserve(write func() error) error {
	if reserve := hs.holder.WithReserve; reserve != nil {
		return reserve(write)
	}
	return write()
}

// reserve pays for n bytes of pages, unless they exceed the limit or requests need the memory.
func (o *tailManager) reserve(n int64) bool {
	switch {
	case n == 0:
		return true
	case o.bytes.Add(n) > o.limit.Load():
		o.metLimit.Store(true)
	case o.Budget.Ample() && o.Budget.TryAcquire(n):
		return true
	}
	o.bytes.Add(-n)
	return false
}

func (o *tailManager) release(n int64) {
	o.bytes.Add(-n)
	o.Budget.Release(n)
}

// note puts a file on the list of the sweeps.
func (o *tailManager) note(h *Handle) {
	o.mu.Lock()
	first := !o.sweeping
	o.sweeping = true
	if !h.listed {
		h.listed = true
		o.listed = append(o.listed, h)
	}
	o.mu.Unlock()
	if first && o.Later != nil {
		o.Later(sweepEvery, o.sweep)
	}
}

// sweep writes the tails that are due. One that cannot be written stays, and the next sync of its file gets the error.
func (o *tailManager) sweep() {
	if o.metLimit.Swap(false) && o.AtLimit != nil {
		o.AtLimit()
	}
	now := o.sweeps.Add(1)
	quiet := now-o.lastHeld.Load() >= quietSweeps
	o.mu.Lock()
	listed := o.listed
	o.mu.Unlock()
	all := quiet || !o.Budget.Ample()
	for _, h := range listed {
		t := h.tail.Load()
		due := t != nil && (all || now-t.since >= oldSweeps || o.bytes.Load() > o.limit.Load())
		// A file that is in use may hang, which must not delay the others.
		if due && h.openMu.TryLock() {
			h.writeLocked()
			h.openMu.Unlock()
		}
	}
	if o.unlistWritten() {
		o.Later(sweepEvery, o.sweep)
	}
}

// unlistWritten ends a sweep, and reports whether another one must follow.
func (o *tailManager) unlistWritten() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	var still []*Handle
	for _, h := range o.listed {
		h.listed = h.tail.Load() != nil
		if h.listed {
			still = append(still, h)
		}
	}
	o.listed, o.sweeping = still, len(still) > 0
	return o.sweeping
}

// Hold keeps b in memory for position at, the end of the file. It returns false if b must be written now. An error means that the
// earlier tail could not be written, and b was not taken.
func (h *Handle) Hold(b []byte, at int64) (bool, error) {
	o := &h.cache.holder
	if o.Budget == nil || len(b) > maxHeldAppendBytes {
		return false, nil
	}
	h.openMu.Lock()
	defer h.openMu.Unlock()
	h.cache.mu.Lock()
	err := h.err
	h.cache.mu.Unlock()
	if err != nil {
		return false, err
	}
	t, end := h.tail.Load(), at+int64(len(b))
	if t == nil || end-t.at > int64(invariants.Threshold(maxTailBytes, 256)) || !o.reserve(t.bytesNeeded(end)) {
		// b begins the next tail instead of being written with this one, since the journal and the readers have yet to copy it.
		if err := h.writeLocked(); err != nil {
			return false, err
		}
		if t = h.beginTail(at, end); t == nil {
			return false, nil
		}
	}
	t.put(b, at)
	o.lastHeld.Store(o.sweeps.Load())
	return true, nil
}

// beginTail gives the file a tail that is paid for up to end. It returns nil without memory or a descriptor, or if the file is acquired.
func (h *Handle) beginTail(at, end int64) *tail {
	o := &h.cache.holder
	t := &tail{at: at, since: o.sweeps.Load()}
	if !o.reserve(t.bytesNeeded(end)) {
		return nil
	}
	if o.tails.Add(1) > int64(h.cache.limit/2) || !h.attach(t) {
		o.tails.Add(-1)
		o.release(t.bytesNeeded(end))
		return nil
	}
	o.note(h)
	return t
}

// attach makes t the tail, unless the file is acquired or cannot be opened. The write that follows then reports the error.
func (h *Handle) attach(t *tail) bool {
	var err error
	if t.view, err = h.asView(h.pinOrOpen(openExisting)); err != nil {
		return false
	}
	h.cache.mu.Lock()
	acquired := h.pins > h.views.Load()
	if !acquired {
		h.tail.Store(t)
	}
	h.cache.mu.Unlock()
	if acquired {
		t.view.Release()
	}
	return !acquired
}

// WriteHeld writes the tail.
func (h *Handle) WriteHeld() error {
	h.openMu.Lock()
	defer h.openMu.Unlock()
	return h.writeLocked()
}

// writeLocked is WriteHeld for a caller that has locked opening.
func (h *Handle) writeLocked() error {
	if h.tail.Load() == nil {
		return nil
	}
	_, err := h.acquireLocked(openExisting)
	if err == nil {
		h.Release()
	}
	return err
}

// wholeTails are buffers in which the pages of a tail are joined for their write.
var wholeTails = sync.Pool{New: func() any { return new([maxTailBytes]byte) }}

// writeTail writes the tail into the file, which the caller has pinned, with opening locked.
func (h *Handle) writeTail() error {
	hs, t := h.cache, h.tail.Load()
	if t == nil {
		return nil
	}
	whole := wholeTails.Get().(*[maxTailBytes]byte)
	defer wholeTails.Put(whole)
	if invariants.Enabled {
		defer invariants.Poison(whole[:t.n])
	}
	t.read(whole[:t.n], t.at)
	h.MarkDirty()
	err := hs.withReserve(func() error {
		_, err := h.file.WriteAt(whole[:t.n], t.at)
		return err
	})
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return fmt.Errorf("%w: %w", ErrHeld, err)
	}
	if err != nil {
		hs.mu.Lock()
		h.err = err // it is unknown how much of it reached the file
		hs.mu.Unlock()
		return err
	}
	h.endTail()
	return nil
}

// endTail frees the tail, written or not. The caller has opening locked.
func (h *Handle) endTail() {
	if t := h.tail.Swap(nil); t != nil {
		h.cache.holder.release(t.end())
		h.cache.holder.tails.Add(-1)
		t.view.Release()
	}
}
