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

// lastUsedTimestampFile records when the directory was last in use: one line with a time in milliseconds, which only rises. It is written
// whenever changed high watermarks are saved. The broker reports the timestamp to the controller, which can then detect that the
// directory was restored from an older copy, such as a disk snapshot. The directory id cannot show that, because the copy has the
// same id.
const lastUsedTimestampFile = "millrace-stamp"

// lastUsedTimestamp is the content of lastUsedTimestampFile.
type lastUsedTimestamp struct {
	mu sync.Mutex // held while the file is written
	// saved is the timestamp that is durable on the disk, or 0. Only this value is reported: if a crash could undo a reported
	// timestamp, the directory itself would look like an older copy.
	saved atomic.Int64
	now   func() time.Time
}

// LastUsedTimestamp returns the last timestamp that was saved in the directory, or 0 if it has none. The controller uses it to detect an
// older copy of the directory.
func (d *Dir) LastUsedTimestamp() int64 { return d.lastUsed.saved.Load() }

// loadLastUsedTimestamp reads lastUsedTimestampFile. A malformed timestamp counts as 0, the oldest, so that the controller does not
// assume that the replicas here are complete.
func (d *Dir) loadLastUsedTimestamp() error {
	text, err := vfs.ReadFile(d.fs, d.File(lastUsedTimestampFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", d.File(lastUsedTimestampFile), err)
	}
	ms, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	if err != nil || ms < 0 {
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		d.log.Warn("the timestamp file of a log directory is corrupt. The broker cannot rule out that the directory was restored from "+
			"an older disk snapshot. Its replicas must catch up before they rejoin the ISR. Check the disk", "file", d.File(lastUsedTimestampFile))
		return nil
	}
	d.lastUsed.saved.Store(ms)
	return nil
}

// AdvanceLastUsedTimestamp durably saves a higher timestamp in the directory, so that it differs from all copies made so far. After a
// failure the old one stays.
func (d *Dir) AdvanceLastUsedTimestamp() {
	s := &d.lastUsed
	s.mu.Lock()
	defer s.mu.Unlock()
	if d.Offline() {
		return
	}
	next := max(s.saved.Load()+1, s.now().UnixMilli()) // the clock may have been set back
	err := d.WithReserve(func() error { return vfs.WriteFileAtomic(d.fs, d.File(lastUsedTimestampFile), fmt.Appendln(nil, next)) })
	switch {
	case err == nil:
		s.saved.Store(next)
	case !isFull(err) && !vfs.IsOutOfFiles(err):
		d.Fail(fmt.Errorf("write %s: %w", d.File(lastUsedTimestampFile), err))
	}
}
