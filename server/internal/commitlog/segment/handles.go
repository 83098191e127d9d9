package segment

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"

	"github.com/millrace-io/millrace/server/internal/codecs"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Handles keeps the files of one log directory open that are in use or were used last, so that a node with a
// million files needs no million descriptors. At most limit files stay open while some of them can be closed:
//
//   - a pinned one (between Acquire and Release) is never closed;
//   - a dirty one (written to, not yet synced) is closed only after it was synced, and only when no clean one is
//     left to close;
//   - of the others, the least recently used goes first.
//
// When every open file is pinned, the limit is exceeded instead of failing a request. Open shows by how much.
type Handles struct {
	fsys   vfs.FS
	limit  int
	holder tailManager

	shortage shortage
	rebuilds chan struct{} // a semaphore (client_limits.go)

	mu            sync.Mutex
	open          int
	responseFiles int // files with loans
	// Rings of the open, unpinned handles, most recently used first. A pinned handle is on neither.
	clean, dirty Handle
}

// NewHandles makes an empty cache that keeps about limit files open.
func NewHandles(fsys vfs.FS, limit int) *Handles {
	hs := &Handles{limit: max(limit, 1), rebuilds: make(chan struct{}, 2*codecs.Limit())}
	hs.fsys = reclaimingFS{fsys, hs}
	hs.clean.prev, hs.clean.next = &hs.clean, &hs.clean
	hs.dirty.prev, hs.dirty.next = &hs.dirty, &hs.dirty
	return hs
}

// FS is the file system that the files are on.
func (hs *Handles) FS() vfs.FS { return hs.fsys }

// Open returns how many files are open now.
func (hs *Handles) Open() int {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	return hs.open
}

// Limit returns how many files are kept open when none of them is pinned.
func (hs *Handles) Limit() int { return hs.limit }

// Handle represents one file, open or not. It costs no descriptor until Acquire.
type Handle struct {
	cache *Handles

	// openMu is locked while the file is opened, so that it is opened once, and while its tail is extended or written.
	openMu sync.Mutex
	listed bool // by the holder, whose mu guards it
	// views counts the pins that are views. It rises after pins and falls before it.
	views atomic.Int32
	// tail is nil while the file is acquired. Changing it needs opening, and beginning one also cache.mu.
	tail atomic.Pointer[tail]

	// Guarded by cache.mu.
	path           string
	file           vfs.File // nil while closed
	pins           int32
	responsePins   int32 // the pins of responses
	isDirty        bool
	writes         uint32 // how often MarkDirty was called, so that a sync can detect later writes
	closeOnRelease bool   // close the file when the last pin is released
	err            error  // from a sync that failed when the file was evicted; it is final
	prev, next     *Handle
}

// NewHandle returns the handle of a file, which is not touched.
func (hs *Handles) NewHandle(path string) *Handle { return &Handle{cache: hs, path: path} }

// Path is where the file is now.
func (h *Handle) Path() string {
	h.cache.mu.Lock()
	defer h.cache.mu.Unlock()
	return h.path
}

func (h *Handle) unlink() {
	if h.next != nil {
		h.prev.next, h.next.prev = h.next, h.prev
		h.prev, h.next = nil, nil
	}
}

func (h *Handle) pushTo(ring *Handle) {
	h.prev, h.next = ring, ring.next
	ring.next.prev = h
	ring.next = h
}

// Flags to open a file with.
const (
	openExisting = os.O_RDWR
	openOrCreate = os.O_RDWR | os.O_CREATE
)

// Acquire opens the file if necessary, for reading and writing, and pins it until Release. A missing file is fs.ErrNotExist and is not
// recreated, because an empty file would hide the loss.
func (h *Handle) Acquire() (vfs.File, error) { return h.acquire(openExisting) }

// AcquireOrCreate is Acquire for a file that may not be there yet.
func (h *Handle) AcquireOrCreate() (vfs.File, error) { return h.acquire(openOrCreate) }

func (h *Handle) acquire(flag int) (vfs.File, error) {
	if f, err := h.pin(false); f != nil || err != nil {
		return f, err
	}
	h.openMu.Lock()
	defer h.openMu.Unlock()
	return h.acquireLocked(flag)
}

// acquireLocked is acquire for a caller that has locked opening.
func (h *Handle) acquireLocked(flag int) (vfs.File, error) {
	f, err := h.pinOrOpen(flag)
	if err != nil {
		return nil, err
	}
	if err := h.writeTail(); err != nil {
		h.Release()
		return nil, err
	}
	return f, nil
}

// pinOrOpen pins the file, and leaves its tail in memory. The caller has opening locked.
func (h *Handle) pinOrOpen(flag int) (vfs.File, error) {
	if f, err := h.pin(true); f != nil || err != nil {
		return f, err
	}
	hs := h.cache
	hs.closeIdle(hs.limit - 1)
	f, err := hs.fsys.OpenFile(h.Path(), flag, 0o644)
	if err != nil {
		return nil, err
	}
	hs.mu.Lock()
	h.file, h.pins = f, 1
	hs.open++
	hs.mu.Unlock()
	return f, nil
}

// pin pins the file if it is open and has no tail, or if the caller will write or read the tail.
func (h *Handle) pin(withTail bool) (vfs.File, error) {
	hs := h.cache
	hs.mu.Lock()
	defer hs.mu.Unlock()
	if h.err != nil {
		return nil, h.err
	}
	if h.file == nil || h.tail.Load() != nil && !withTail {
		return nil, nil
	}
	if h.pins == 0 {
		h.unlink()
	}
	h.pins++
	return h.file, nil
}

// Release gives a pin back.
func (h *Handle) Release() {
	hs := h.cache
	hs.mu.Lock()
	h.pins--
	if h.pins < 0 {
		hs.mu.Unlock()
		panic("segment: a handle was released more often than acquired")
	}
	var closing vfs.File
	if h.pins == 0 {
		switch {
		case h.closeOnRelease:
			closing, h.file, h.closeOnRelease = h.file, nil, false
			hs.open--
		case h.isDirty:
			h.pushTo(&hs.dirty)
		default:
			h.pushTo(&hs.clean)
		}
	}
	over := hs.open > hs.limit
	hs.mu.Unlock()
	if closing != nil {
		closing.Close()
	}
	if over {
		hs.closeIdle(hs.limit - 1)
	}
}

// MarkDirty says that the file was written to. The caller has it pinned.
func (h *Handle) MarkDirty() {
	h.cache.mu.Lock()
	h.isDirty = true
	h.writes++
	h.cache.mu.Unlock()
}

// MarkClean says that all that was written is synced.
func (h *Handle) MarkClean() {
	hs := h.cache
	hs.mu.Lock()
	h.isDirty = false
	if h.pins == 0 && h.file != nil {
		h.unlink()
		h.pushTo(&hs.clean)
	}
	hs.mu.Unlock()
}

// WriteBack writes the tail, and starts the write-back of the file if it is open.
func (h *Handle) WriteBack() {
	h.WriteHeld() // Sync will return the same error
	if f, _ := h.pin(false); f != nil {
		defer h.Release()
		f.WriteBack()
	}
}

// Sync makes what was written durable. A failed sync is final for the handle.
func (h *Handle) Sync() error {
	f, err := h.Acquire()
	if err != nil {
		return err
	}
	defer h.Release()
	if err := f.Sync(); err != nil {
		h.cache.mu.Lock()
		h.err = err
		h.cache.mu.Unlock()
		return err
	}
	return nil
}

// Rename moves the file. Existing pins stay valid.
func (h *Handle) Rename(path string) error {
	h.openMu.Lock()
	defer h.openMu.Unlock()
	if err := h.cache.withReserve(func() error { return h.cache.fsys.Rename(h.Path(), path) }); err != nil {
		return err
	}
	h.Moved(path)
	return nil
}

// truncate shortens the pinned file. That takes space on a file system that copies on write.
func (h *Handle) truncate(f vfs.File, size int64) error {
	return h.cache.withReserve(func() error { return f.Truncate(size) })
}

// Moved says that the file has another path now, because its directory was renamed.
func (h *Handle) Moved(path string) {
	h.cache.mu.Lock()
	h.path = path
	h.cache.mu.Unlock()
}

// Remove unlinks the file. Readers that have pinned it can continue. A missing file is not an error.
func (h *Handle) Remove() error {
	if h.views.Load() > 1 { // one is that of the tail
		h.WriteHeld() // if it fails, so do their reads
	}
	err := h.cache.fsys.Remove(h.Path())
	if isNotExist(err) {
		err = nil
	}
	h.Close()
	return err
}

// Close closes the descriptor, now or when the last pin is released, and drops the tail; sync first to keep that. The handle stays usable.
func (h *Handle) Close() {
	hs := h.cache
	if h.tail.Load() != nil {
		h.openMu.Lock()
		h.endTail()
		h.openMu.Unlock()
	}
	hs.mu.Lock()
	var closing vfs.File
	switch {
	case h.file == nil:
	case h.pins > 0:
		h.closeOnRelease = true
	default:
		h.unlink()
		closing, h.file = h.file, nil
		hs.open--
	}
	h.isDirty = false
	hs.mu.Unlock()
	if closing != nil {
		closing.Close()
	}
}

// closeIdle closes unpinned files until at most that many files are open, and returns how many it closed. The error of a sync stays with its
// handle.
func (hs *Handles) closeIdle(maxOpen int) (closed int) {
	for {
		hs.mu.Lock()
		if hs.open <= maxOpen {
			hs.mu.Unlock()
			return closed
		}
		if h := hs.clean.prev; h != &hs.clean {
			h.unlink()
			f := h.file
			h.file = nil
			hs.open--
			hs.mu.Unlock()
			f.Close()
			closed++
			continue
		}
		h := hs.dirty.prev
		if h == &hs.dirty {
			hs.mu.Unlock()
			return closed
		}
		h.unlink()
		h.pins++
		f, writes := h.file, h.writes
		hs.mu.Unlock()
		err := f.Sync()
		hs.mu.Lock()
		if err != nil {
			h.err = fmt.Errorf("sync %s: %w", h.path, err)
		}
		h.pins--
		if h.pins > 0 || h.writes != writes && err == nil { // in use again: it is not the one to close
			if h.pins == 0 {
				h.pushTo(&hs.dirty)
			}
			hs.mu.Unlock()
			continue
		}
		h.file = nil
		h.isDirty = false
		hs.open--
		hs.mu.Unlock()
		f.Close()
		closed++
	}
}

func isNotExist(err error) bool { return errors.Is(err, fs.ErrNotExist) }
