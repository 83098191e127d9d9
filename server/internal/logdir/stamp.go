package logdir

import (
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

// stampFile has one line, a time in milliseconds. It is written whenever high watermarks have moved and are saved, and only rises. The
// broker reports it to the controller, which can then tell the directory from an older copy of it: both have the same id.
const stampFile = "millrace-stamp"

// stamp is the content of that file.
type stamp struct {
	mu sync.Mutex // held while the file is written
	// saved is durable, or 0. A stamp that a crash could take back would make the directory itself look like a copy.
	saved atomic.Int64
	now   func() time.Time
}

// Stamp returns the stamp of the directory, or 0 if it has none.
func (d *Dir) Stamp() int64 { return d.stamp.saved.Load() }

// loadStamp reads the stamp. A malformed one counts as the oldest, so the replicas here are not taken for complete.
func (d *Dir) loadStamp() error {
	text, err := vfs.ReadFile(d.fs, d.File(stampFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", d.File(stampFile), err)
	}
	ms, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	if err != nil || ms < 0 {
		d.log.Warn("the timestamp file of a log directory is corrupt. The broker cannot rule out that the directory was restored from "+
			"an older disk snapshot. Its replicas must catch up before they rejoin the ISR. Check the disk", "file", d.File(stampFile))
		return nil
	}
	d.stamp.saved.Store(ms)
	return nil
}

// RaiseStamp writes a new stamp durably. After a failure the old one stays.
func (d *Dir) RaiseStamp() {
	s := &d.stamp
	s.mu.Lock()
	defer s.mu.Unlock()
	if d.Offline() {
		return
	}
	next := max(s.saved.Load()+1, s.now().UnixMilli()) // the clock may have been set back
	err := d.WithReserve(func() error { return vfs.WriteFileAtomic(d.fs, d.File(stampFile), fmt.Appendln(nil, next)) })
	switch {
	case err == nil:
		s.saved.Store(next)
	case !isFull(err) && !vfs.IsOutOfFiles(err):
		d.Fail(fmt.Errorf("write %s: %w", d.File(stampFile), err))
	}
}
