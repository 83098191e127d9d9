package smallfile

import (
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

const (
	// settleTime is how long a changed file must stay as it is before it is read. The first half of a file can be valid, too.
	settleTime = 300 * time.Millisecond
	// retryInterval is how often a file that was refused is tried again: a certificate may become valid later.
	retryInterval = time.Second
)

// Version identifies the contents of some files. It has nil for a file that is missing, and for a pipe, which can be read only once.
type Version []os.FileInfo

// VersionOf returns the present version of files.
func VersionOf(paths ...string) Version {
	v := make(Version, len(paths))
	for i, path := range paths {
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
			v[i] = info
		}
	}
	return v
}

// Equal reports whether no file has changed between two versions.
func (v Version) Equal(other Version) bool {
	return slices.EqualFunc(v, other, func(a, b os.FileInfo) bool {
		if a == nil || b == nil {
			return a == b
		}
		return os.SameFile(a, b) && a.Size() == b.Size() && a.Mode() == b.Mode() && a.ModTime().Equal(b.ModTime())
	})
}

// ReadSettled calls read once the files have been left alone for a moment, and reports whether they were still the same afterwards. If
// not, the caller discards what was read. It waits for at most 300 ms.
func ReadSettled(read func(), paths ...string) (_ Version, unchanged bool) {
	before, wait := VersionOf(paths...), time.Duration(0)
	for _, info := range before {
		if info != nil {
			wait = max(wait, settleTime-time.Since(info.ModTime()).Abs())
		}
	}
	time.Sleep(wait)
	read()
	return before, before.Equal(VersionOf(paths...))
}

// Watched is a value that is made from files, and made again when they change. It needs no goroutine: each use compares the files.
// Many goroutines may use it.
type Watched[T any] struct {
	paths []string
	read  func(former T) (T, error)

	state   atomic.Pointer[watchedState[T]]
	reading atomic.Bool // one caller reads the files, and the others continue with the former value
}

type watchedState[T any] struct {
	value     T
	version   Version // of value
	refused   Version // the last one that could not be used, or nil
	refusedAt time.Time
}

// Watch reads files for the first time. read gets the value in use, so that it can refuse a worse one; at first that is the zero value.
func Watch[T any](read func(former T) (T, error), paths ...string) (*Watched[T], error) {
	var none T
	version := VersionOf(paths...)
	value, err := read(none)
	if err != nil {
		return nil, err
	}
	w := &Watched[T]{paths: paths, read: read}
	w.state.Store(&watchedState[T]{value: value, version: version})
	return w, nil
}

// WatchFile is Watch for one file whose content needs no comparison with the former.
func WatchFile[T any](path string, read func(path string) (T, error)) (*Watched[T], error) {
	return Watch(func(T) (T, error) { return read(path) }, path)
}

// WatchLater is WatchFile for a file that another program may write only after this one has started. The function that it returns fails
// until the file has been valid once.
func WatchLater[T any](path string, read func(path string) (T, error)) func() (T, error) {
	var watched atomic.Pointer[Watched[T]]
	return func() (none T, _ error) {
		if watched.Load() == nil {
			w, err := WatchFile(path, read)
			if err != nil {
				return none, err
			}
			watched.CompareAndSwap(nil, w)
		}
		return watched.Load().Current(nil), nil
	}
}

// Current returns the value. While the files are missing, invalid or being written, the former value stays. Each change is logged
// once; a nil log stands for the default logger.
func (w *Watched[T]) Current(log *slog.Logger) T {
	s, now := w.state.Load(), VersionOf(w.paths...)
	if now.Equal(s.version) || now.Equal(s.refused) && time.Since(s.refusedAt) < retryInterval || !w.reading.CompareAndSwap(false, true) {
		return s.value
	}
	defer w.reading.Store(false)
	if latest := w.state.Load(); latest != s {
		return latest.value
	}
	var next T
	var err error
	version, unchanged := ReadSettled(func() { next, err = w.read(s.value) }, w.paths...)
	if !unchanged {
		return s.value
	}
	if log == nil {
		log = slog.Default()
	}
	files := strings.Join(w.paths, ", ")
	if err != nil {
		if !version.Equal(s.refused) {
			// Verdict: harmless.
			log.Error("a changed file cannot be used; its last valid content still applies until you correct it", "file", files, "err", err)
		}
		w.state.Store(&watchedState[T]{value: s.value, version: s.version, refused: version, refusedAt: time.Now()})
		return s.value
	}
	log.Info("a changed file was read again, and its content now applies", "file", files)
	w.state.Store(&watchedState[T]{value: next, version: version})
	return next
}
