package logdir

import (
	"errors"
	"io/fs"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Under load, a log buffers small appends in memory, as the tail of its active segment. These appends are durable in the journal
// (the directory's write-ahead log) and are acknowledged, so the disk must have space for them, whatever other programs write. The
// reserve file (log.reserve.bytes) occupies space that is released when the disk is full, and half of it is meant for them. That is
// too little for hundreds of busy logs. So when the buffers reach that limit, the directory reserves more space in a second file,
// provided that the disk has plenty. The second file is deleted together with the reserve, at a shutdown, and before a start replays
// the journal.

const (
	bufferReserveFile = "millrace-reserve.tails"
	// The buffers of a directory take at most maxBufferedBytes, and at most 1/bufferMemoryDivisor of the directory's part of the memory
	// budget.
	maxBufferedBytes    = 32 << 20
	bufferMemoryDivisor = 8
)

// bufferMemoryLimit returns how many bytes the memory budget lets the logs of the directory buffer.
func (r *spaceMonitor) bufferMemoryLimit() int64 {
	return min(maxBufferedBytes, r.dir.memoryBudgetBytes/bufferMemoryDivisor)
}

// updateBufferLimit lets the logs buffer only as many bytes as there is disk space reserved for. The caller holds mu.
func (r *spaceMonitor) updateBufferLimit() {
	reserved := r.dir.config.ReserveBytes/2 + r.bufferReserveBytes
	if r.reserveReleased {
		reserved = 0
	}
	r.dir.handles.SetAppendBufferLimit(min(reserved, r.bufferMemoryLimit()))
}

// createBufferReserve creates a file that reserves disk space for the appends that logs buffer in memory, and then lets the logs buffer
// that much more. After a failure the limit stays as it is.
func (r *spaceMonitor) createBufferReserve() {
	r.mu.Lock()
	defer r.mu.Unlock()
	d := r.dir
	size := r.bufferMemoryLimit() - d.config.ReserveBytes/2
	if size <= r.bufferReserveBytes || r.reserveReleased || !r.hasSpaceForOptionalFile(size) {
		return
	}
	if vfs.Reserve(d.fs, d.File(bufferReserveFile), size) == nil {
		r.bufferReserveBytes = size
		r.allowance.Add(-size)
		r.updateBufferLimit()
	}
}

// releaseBufferReserve deletes the file that reserves additional disk space for buffered appends. The caller holds mu.
func (r *spaceMonitor) releaseBufferReserve() error {
	r.bufferReserveBytes = 0
	r.updateBufferLimit()
	if err := r.dir.fs.Remove(r.dir.File(bufferReserveFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// close deletes, at a shutdown, the file that reserves additional disk space for buffered appends. Call it after the logs have
// written their buffers for the last time.
func (r *spaceMonitor) close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.bufferReserveBytes == 0 {
		return nil
	}
	return r.releaseBufferReserve()
}
