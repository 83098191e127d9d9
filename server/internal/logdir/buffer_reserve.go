package logdir

import (
	"errors"
	"io/fs"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

// The tails that logs hold in memory are acknowledged, so the disk must have space for them whatever other programs write. Half of the
// reserve is theirs. That is too little for hundreds of busy logs: a directory whose tails meet that limit reserves the rest in a second
// file, if its disk has much space. The file is deleted with the reserve, at a stop, and before a start replays the journal.

const (
	tailReserveFile = "millrace-reserve.tails"
	// The tails of a directory take at most maxHeldBytes bytes, and 1/heldShare of its part of the memory budget.
	maxHeldBytes = 32 << 20
	heldShare    = 8
)

// tailMemory is how much the memory budget lets the logs hold.
func (r *spaceMonitor) tailMemory() int64 { return min(maxHeldBytes, r.dir.memory/heldShare) }

// limitTails lets the logs hold as much as is reserved for them. The caller holds mu.
func (r *spaceMonitor) limitTails() {
	reserved := r.dir.config.ReserveBytes/2 + r.tailReserve
	if r.reserveReleased {
		reserved = 0
	}
	r.dir.handles.LimitHeld(min(reserved, r.tailMemory()))
}

// reserveForTails makes the second file. After a failure the limit stays as it is.
func (r *spaceMonitor) reserveForTails() {
	r.mu.Lock()
	defer r.mu.Unlock()
	d := r.dir
	size := r.tailMemory() - d.config.ReserveBytes/2
	if size <= r.tailReserve || r.reserveReleased || !r.affords(size) {
		return
	}
	if vfs.Reserve(d.fs, d.File(tailReserveFile), size) == nil {
		r.tailReserve = size
		r.allowance.Add(-size)
		r.limitTails()
	}
}

// releaseTailReserve deletes the second file. The caller holds mu.
func (r *spaceMonitor) releaseTailReserve() error {
	r.tailReserve = 0
	r.limitTails()
	if err := r.dir.fs.Remove(r.dir.File(tailReserveFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// close is called when the logs have written their tails for the last time.
func (r *spaceMonitor) close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.tailReserve == 0 {
		return nil
	}
	return r.releaseTailReserve()
}
