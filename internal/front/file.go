package front

import (
	"log/slog"
	"os"
	"sync"
	"time"
)

// settled is how long a changed file must be left alone before it is read: an editor may be writing it.
const settled = 300 * time.Millisecond

// File is the content of a file that may change while a server runs, such as its users.
type File[T any] struct {
	path string
	read func(path string) (T, error)

	mu      sync.Mutex
	seen    os.FileInfo // nil while the file is missing
	content T
}

// OpenFile reads a file for the first time.
func OpenFile[T any](path string, read func(path string) (T, error)) (*File[T], error) {
	f := &File[T]{path: path, read: read}
	var err error
	if f.seen, err = os.Stat(path); err != nil {
		return nil, err
	}
	if f.content, err = read(path); err != nil {
		return nil, err
	}
	return f, nil
}

// Current returns the content, and reads the file again if it has changed. If the file is missing or invalid, the last valid content stays,
// and the error is logged once. The log may be nil.
func (f *File[T]) Current(log *slog.Logger) T {
	f.mu.Lock()
	defer f.mu.Unlock()
	info, err := os.Stat(f.path)
	switch {
	case err != nil && f.seen == nil:
		return f.content
	case err == nil && (sameFile(info, f.seen) || time.Since(info.ModTime()).Abs() < settled):
		return f.content
	}
	var next T
	if f.seen = info; err == nil {
		next, err = f.read(f.path)
	}
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	if err != nil {
		log.Error("a changed file cannot be used as the list of users or roles; its last valid content still applies until you "+
			"correct it", "file", f.path, "err", err)
		return f.content
	}
	log.Info("a changed file was read again, and its users or roles now apply", "file", f.path)
	f.content = next
	return next
}

func sameFile(a, b os.FileInfo) bool {
	return b != nil && os.SameFile(a, b) && a.Size() == b.Size() && a.Mode() == b.Mode() && a.ModTime().Equal(b.ModTime())
}
