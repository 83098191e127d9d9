package quorum

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// diskReserve keeps the node running when the disk of the metadata log is full. It rejects proposals before a write
// would fail. It also maintains a reserve file, which only occupies space. That file is deleted to make space for
// records that must still be written: those that a node needs to start, and those that delete a topic to free space.
// The file is created again once there is enough space.
type diskReserve struct {
	fs  vfs.FS
	dir string
	log *slog.Logger

	mu       sync.Mutex
	released bool // the reserve file has been deleted, or could not be created
	full     bool // the full disk has been logged; reset when the reserve is restored
}

const (
	reserveFile = "millrace-quorum-reserve"
	reserveLen  = 1 << 20
	// minFreeBytes must stay free in addition to a proposal, for the proposals in flight and for the file system's own needs.
	minFreeBytes = 128 << 10
	// minFreeForGrowth must be free, not counting the reserve, for changes that use more disk space: new topics and partitions.
	minFreeForGrowth = 512 << 10
	// fullDiskRetry is the interval at which a write is retried that has failed on a full disk although it was admitted.
	fullDiskRetry = 100 * time.Millisecond
)

// prepare creates the reserve file at startup. If the disk is full, it deletes the file instead, because a starting
// node has to write.
func (r *diskReserve) prepare() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	usage, err := r.fs.Usage(r.dir)
	if err != nil {
		return err
	}
	if usage.Free < 2*minFreeBytes {
		r.released = true
		if err := r.fs.Remove(r.filePath()); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		// Verdict: harmless.
		r.log.Warn("the disk of the metadata log is full; releasing its reserved space so that the node can start",
			"dir", r.dir, "free", usage.Free)
		return nil
	}
	if err := r.allocate(); err != nil && !commitlog.IsFull(err) {
		return fmt.Errorf("reserve disk space: %w", err)
	}
	return nil
}

func (r *diskReserve) filePath() string { return path.Join(r.dir, reserveFile) }

// allocate creates the reserve file, which is cheap if the file exists. The caller holds r.mu.
func (r *diskReserve) allocate() error {
	err := vfs.Reserve(r.fs, r.filePath(), reserveLen)
	r.released = err != nil
	return err
}

// release deletes the reserve file. It returns false if the file was already released or cannot be deleted. The caller holds r.mu.
func (r *diskReserve) release() bool {
	if r.released {
		return false
	}
	r.released = true
	if err := r.fs.Remove(r.filePath()); err != nil {
		// Verdict: harmless.
		r.log.Error("cannot release the reserved disk space of the metadata log: the disk is full, and the node cannot delete the "+
			"placeholder file that reserves space for this case. Free some space on that disk",
			logged.DiskReserveNotReleased, "dir", r.dir, "err", err)
		return false
	}
	// Verdict: harmless.
	r.log.Warn("the disk of the metadata log is full. The node now writes metadata to the space that it had reserved for this case. "+
		"Free some space on that disk", "dir", r.dir)
	return true
}

// admit checks that there is space for records of the given size, and releases the reserve if that is needed. It may block on the
// disk. The error carries KAFKA_STORAGE_ERROR.
func (r *diskReserve) admit(bytes int) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	need := int64(bytes) + minFreeBytes
	for {
		usage, err := r.fs.Usage(r.dir)
		if err != nil {
			return nil // if the disk has failed, the write will report it
		}
		if usage.Free >= need {
			r.restore(usage.Free - need)
			return nil
		}
		if r.release() {
			continue
		}
		if !r.full {
			r.full = true
			// Verdict: harmless.
			r.log.Error("disk full: the metadata log refuses changes, such as new topics, until you free some space", logged.HasOwnFinding,
				"dir", r.dir, "free", usage.Free)
		}
		return r.diskFullError(usage.Free)
	}
}

// restoreIfPossible creates the reserve file again if it was released and the disk has enough free space.
func (r *diskReserve) restoreIfPossible() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if usage, err := r.fs.Usage(r.dir); err == nil {
		r.restore(usage.Free - minFreeBytes)
	}
}

// restore creates a released reserve file again, if free covers both the file and minFreeForGrowth. The caller holds r.mu.
func (r *diskReserve) restore(free int64) {
	if !r.released || free < reserveLen+minFreeForGrowth || r.allocate() != nil {
		return
	}
	r.full = false
	r.log.Info("the disk of the metadata log has free space again. The node has again reserved space for the next time that the disk "+
		"fills up (the reserve is restored)", "dir", r.dir, "free", free)
}

// admitGrowth checks that there is space for new topics and partitions. The error carries KAFKA_STORAGE_ERROR.
func (r *diskReserve) admitGrowth() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	usage, err := r.fs.Usage(r.dir)
	if err != nil {
		return nil
	}
	free := usage.Free
	if r.released {
		free -= reserveLen // the released space is only for the records that a start or a deletion needs
	}
	if free < minFreeForGrowth {
		return r.diskFullError(usage.Free)
	}
	return nil
}

func (r *diskReserve) diskFullError(free int64) error {
	return kafka.KafkaStorageError.Errorf("the disk of the metadata log in %s is full, with %d bytes free: free some space or delete a topic", r.dir, free)
}

// releaseForWrite releases the reserve for a write that has failed on a full disk. It returns false if there was nothing to release.
func (r *diskReserve) releaseForWrite(err error) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	released := r.release()
	if !released && !r.full {
		r.full = true
		// Verdict: harmless.
		r.log.Error("disk full: a write to the metadata log waits until you free some space", logged.HasOwnFinding, "dir", r.dir, "err", err)
	}
	return released
}

// retryWrite runs a write that was admitted earlier, and retries it if other writers have filled the disk since. It first releases
// the reserve. If that is not enough and wait is not nil, it retries until the write succeeds or wait is closed. It waits for a
// free file descriptor in the same way.
func (r *diskReserve) retryWrite(wait <-chan struct{}, write func() error) error {
	for {
		err := write()
		switch {
		case vfs.IsOutOfFiles(err): // segment.Handles logs the shortage
		case !commitlog.IsFull(err):
			return err
		case r.releaseForWrite(err):
			continue
		}
		if wait == nil {
			return err
		}
		timer := time.NewTimer(fullDiskRetry)
		select {
		case <-timer.C:
		case <-wait:
			timer.Stop()
			return err
		}
	}
}
