package segment

import (
	"io"
	"sync"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

// tail has the last appended bytes of a file, which are buffered in memory and not yet written (buffered_appends.go). A change needs both
// Handle.openMu and mu; a read needs one of them. mu is never held during I/O, so a write that hangs stops no reader.
type tail struct {
	at             int64 // the file position of its first byte
	createdAtSweep int64 // tailManager.sweeps when it was created
	view           View  // keeps the file open, since it could not be reopened if it were moved away

	mu    sync.Mutex
	n     int                // its length in bytes
	pages []*[pageBytes]byte // nil once the tail has ended
}

// bytesNeeded returns how many bytes of new pages the tail needs to reach the file position end.
func (t *tail) bytesNeeded(end int64) int64 {
	needed := (end - t.at + pageBytes - 1) / pageBytes
	return max(needed-int64(len(t.pages)), 0) * pageBytes
}

// put copies b into the tail at a file position, and ends the tail after it. The caller has reserved the memory for new pages.
func (t *tail) put(b []byte, position int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.n = int(position - t.at)
	for len(b) > 0 {
		if t.n == len(t.pages)*pageBytes {
			t.pages = append(t.pages, pages.Get().(*[pageBytes]byte))
		}
		n := copy(t.pages[t.n/pageBytes][t.n%pageBytes:], b)
		t.n += n
		b = b[n:]
	}
}

// read serves a read of p at a file position from the tail, as far as it can. It fills p[from:to]. The caller must read p[:from] from
// the file, and p[to:] lies beyond the end of the data. t may be nil.
func (t *tail) read(p []byte, position int64) (from, to int) {
	if t == nil || position+int64(len(p)) <= t.at {
		return len(p), len(p)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.pages == nil {
		return len(p), len(p)
	}
	from = int(max(t.at-position, 0))
	to = int(min(max(t.at+int64(t.n)-position, 0), int64(len(p))))
	for done := from; done < to; {
		i := int(position-t.at) + done
		done += copy(p[done:to], t.pages[i/pageBytes][i%pageBytes:])
	}
	return from, to
}

// end frees the pages, and returns their size.
func (t *tail) end() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	size := int64(len(t.pages)) * pageBytes
	for _, page := range t.pages {
		releasePage(page)
	}
	t.pages = nil
	return size
}

// View reads a file together with its in-memory tail. It keeps the file descriptor open, but pins no memory: each read copies from
// the tail what is there at that moment, and takes the rest from the file.
type View struct {
	handle *Handle
	file   vfs.File
}

// View opens and pins the file for a reader, until View.Release. Unlike Acquire it does not write the appends that are buffered in
// memory (the tail), and more can be buffered while the view is in use.
func (h *Handle) View() (View, error) {
	if f, err := h.pin(true); f != nil || err != nil {
		return h.asView(f, err)
	}
	h.openMu.Lock()
	defer h.openMu.Unlock()
	return h.asView(h.pinOrOpen(openExisting))
}

// asView wraps a file that was just pinned in a View.
func (h *Handle) asView(f vfs.File, err error) (View, error) {
	if err != nil {
		return View{}, err
	}
	h.views.Add(1)
	return View{h, f}, nil
}

// Release ends the view.
func (v View) Release() {
	v.handle.views.Add(-1)
	v.handle.Release()
}

// Path is where the file is now.
func (v View) Path() string { return v.handle.Path() }

// ReadAt implements io.ReaderAt.
func (v View) ReadAt(p []byte, position int64) (int, error) {
	from, to := v.handle.tail.Load().read(p, position)
	if from > 0 {
		if n, err := v.file.ReadAt(p[:from], position); err != nil {
			return n, err
		}
	}
	if to < len(p) {
		return to, io.EOF
	}
	return to, nil
}

// Fd returns a file descriptor from which the bytes before the position end can be sent. If some of them are still in the tail, it
// writes the tail first.
func (v View) Fd(end int64) (fd uintptr, ok bool) {
	if t := v.handle.tail.Load(); t != nil && t.at < end && v.handle.WriteBuffered() != nil {
		return 0, false
	}
	return v.file.Fd()
}

// ReadAt fills p from a position of the file. It needs no file descriptor if all of those bytes are still buffered in memory.
func (h *Handle) ReadAt(p []byte, position int64) error {
	from, to := h.tail.Load().read(p, position)
	if to < len(p) {
		return io.EOF
	}
	if from == 0 {
		return nil
	}
	v, err := h.View()
	if err != nil {
		return err
	}
	defer v.Release()
	_, err = v.ReadAt(p[:from], position)
	return err
}
