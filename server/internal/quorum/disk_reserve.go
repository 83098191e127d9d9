package quorum

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path"
	"sync"
	"time"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// diskReserve keeps the node running when its disk is full. It refuses metadata before a write would fail. A reserve file, which only takes
// up space, is deleted for what must still be written: the records of a start, and those that delete a topic to free space. The
// reserve is created again once there is space.
type diskReserve struct {
	fs  vfs.FS
	dir string
	log *slog.Logger

	mu       sync.Mutex
	released bool // the reserve is given up, or could not be made
	full     bool // something was refused, and that was logged
}

const (
	reserveFile = "millrace-quorum-reserve"
	reserveLen  = 1 << 20
	// minFreeBytes must stay free beyond a proposal: for the proposals under way, and for the file system's own needs.
	minFreeBytes = 128 << 10
	// minFreeForGrowth must be free, not counting the reserve, for records that use more disk space: new topics and partitions.
	minFreeForGrowth = 512 << 10
	// fullDiskRetry is how often a write that found no room all the same is tried again.
	fullDiskRetry = 100 * time.Millisecond
)

// prepare creates the reserve or, if the disk is full, deletes the existing one: a start has to write.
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

// allocate creates the reserve file; that is cheap if it exists. mu is held.
func (r *diskReserve) allocate() error {
	err := vfs.Reserve(r.fs, r.filePath(), reserveLen)
	r.released = err != nil
	return err
}

// release gives the reserve up; false when that was done before. mu is held.
func (r *diskReserve) release() bool {
	if r.released {
		return false
	}
	r.released = true
	if err := r.fs.Remove(r.filePath()); err != nil {
		r.log.Error("cannot release the reserved disk space of the metadata log: the disk is full, and the node cannot delete the "+
			"placeholder file that reserves space for this case. Free some space on that disk", "dir", r.dir, "err", err)
		return false
	}
	r.log.Warn("the disk of the metadata log is full. The node now writes metadata to the space that it had reserved for this case. "+
		"Free some space on that disk", "dir", r.dir)
	return true
}

// admit checks that there is space for records of this size. It may block on the disk. The error carries KAFKA_STORAGE_ERROR.
func (r *diskReserve) admit(bytes int) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	need := int64(bytes) + minFreeBytes
	for {
		usage, err := r.fs.Usage(r.dir)
		if err != nil {
			return nil // then the write will say what is wrong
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
			r.log.Error("disk full: the metadata log refuses changes, such as new topics, until you free some space",
				"dir", r.dir, "free", usage.Free)
		}
		return r.diskFullError(usage.Free)
	}
}

// restoreIfPossible makes the reserve again when there is room for it.
func (r *diskReserve) restoreIfPossible() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if usage, err := r.fs.Usage(r.dir); err == nil {
		r.restore(usage.Free - minFreeBytes)
	}
}

// restore ends the refusals, and with them the time without a reserve, when more is free than it takes. mu is held.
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
		free -= reserveLen // what was set free is for the remedies
	}
	if free < minFreeForGrowth {
		return r.diskFullError(usage.Free)
	}
	return nil
}

func (r *diskReserve) diskFullError(free int64) error {
	return kafka.KafkaStorageError.Errorf("the disk of the metadata log in %s is full, with %d bytes free: free some space or delete a topic", r.dir, free)
}

// releaseForWrite gives the reserve up for a write that found no room; false when that was done before.
func (r *diskReserve) releaseForWrite(err error) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	released := r.release()
	if !released && !r.full {
		r.full = true
		r.log.Error("disk full: a write to the metadata log waits until you free some space", "dir", r.dir, "err", err)
	}
	return released
}

// retryWrite runs a write for which there was room when it was accepted. Where others took it since, the reserve is given
// up, and then, once wait is not nil, room is waited for until wait is closed. So is a file descriptor.
func (r *diskReserve) retryWrite(wait <-chan struct{}, write func() error) error {
	for {
		err := write()
		switch {
		case vfs.IsOutOfFiles(err): // the handles of the log report it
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
