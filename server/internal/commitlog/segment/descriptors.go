package segment

import (
	"io/fs"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

// reclaimingFS wraps the file system of a log directory, whose files may use up all file descriptors of the process. When none is
// left, it closes idle files and retries. If that does not help, the operation fails with an error that is not a failure of the disk
// (vfs.IsOutOfFiles). It never waits, because its callers hold locks. Work that can be restarted waits outside of the locks
// (Handles.RetryOnFDLimit); other work opens its files before it begins (Segment.WithOpenFiles).
type reclaimingFS struct {
	vfs.FS
	handles *Handles
}

func (f reclaimingFS) OpenFile(name string, flag int, perm fs.FileMode) (file vfs.File, err error) {
	err = f.handles.withDescriptor(func() (err error) {
		file, err = f.FS.OpenFile(name, flag, perm)
		return err
	})
	return file, err
}

func (f reclaimingFS) ReadDir(name string) (entries []fs.DirEntry, err error) {
	err = f.handles.withDescriptor(func() (err error) {
		entries, err = f.FS.ReadDir(name)
		return err
	})
	return entries, err
}

func (f reclaimingFS) SyncDir(name string) error {
	return f.handles.withDescriptor(func() error { return f.FS.SyncDir(name) })
}

func (f reclaimingFS) RemoveAll(name string) error {
	return f.handles.withDescriptor(func() error { return f.FS.RemoveAll(name) })
}

const (
	// idleFilesToClose is how many idle files are closed when no descriptor is left. It is more than one because other code needs
	// descriptors too.
	idleFilesToClose = 16
	// descriptorRetryInterval is how long RetryOnFDLimit waits between two attempts.
	descriptorRetryInterval = 100 * time.Millisecond
	// shortageReportInterval is the minimum time between two reports of a lack of descriptors.
	shortageReportInterval = time.Minute
)

// OnDescriptorShortage sets the function that reports a lack of descriptors, at most once a minute. Call it before the first file is used.
func (hs *Handles) OnDescriptorShortage(f func(err error)) { hs.shortage.report = f }

// shortageReporter rate-limits the reports that no file descriptor is free.
type shortageReporter struct {
	report func(err error)
	last   atomic.Pointer[time.Time]
}

func (s *shortageReporter) note(err error) {
	now, last := time.Now(), s.last.Load()
	if s.report != nil && (last == nil || now.Sub(*last) >= shortageReportInterval) && s.last.CompareAndSwap(last, &now) {
		s.report(err)
	}
}

// RetryOnFDLimit runs f, and repeats it after a pause for as long as it fails for lack of a file descriptor. f must be restartable,
// and the caller must hold no lock that others wait for.
func (hs *Handles) RetryOnFDLimit(f func() error) error {
	for {
		err := f()
		if !vfs.IsOutOfFiles(err) {
			return err
		}
		time.Sleep(descriptorRetryInterval)
	}
}

// withDescriptor runs an operation that needs a descriptor, and retries as long as there are idle files to close.
func (hs *Handles) withDescriptor(open func() error) error {
	for {
		err := open()
		if !vfs.IsOutOfFiles(err) {
			return err
		}
		if hs.closeIdle(max(hs.NumOpen()-idleFilesToClose, 0)) > 0 {
			continue
		}
		hs.shortage.note(err)
		return err
	}
}
