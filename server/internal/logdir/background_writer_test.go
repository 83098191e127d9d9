package logdir

import (
	"io/fs"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

// writeBacks counts the calls of WriteBack on all files.
type writeBacks struct {
	vfs.FS
	calls atomic.Int64
}

type countedFile struct {
	vfs.File
	calls *atomic.Int64
}

func (w *writeBacks) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := w.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return countedFile{f, &w.calls}, nil
}

func (f countedFile) WriteBack() { f.calls.Add(1) }

// TestTheBackgroundWriterHasNoBursts, although all logs become due in the same round.
func TestTheBackgroundWriterHasNoBursts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const logs = 16
		disk := &writeBacks{FS: vfs.NewMem()}
		n := newNode(t, disk, nil)
		defer n.close()
		n.host("t", idT, logs)
		n.appendAll(logs, "new files")
		check(t, "write-backs before the direct fsyncs", disk.calls.Swap(0), logs)
		var total, most int64
		for range 2 * logs {
			n.appendAll(logs, strings.Repeat("x", writeBackBytesPerLog/logs))
			time.Sleep(2 * backgroundWriterDelay)
			calls := disk.calls.Swap(0)
			total += calls
			most = max(most, calls)
		}
		if total < logs || most > backgroundWriterSpeed+1 {
			t.Errorf("%d write-backs, and up to %d of them at once", total, most)
		}
	})
}

func TestBackgroundFsyncsAreSpread(t *testing.T) {
	const logs, fsync = 4 * drainStep, time.Millisecond
	drain := func(filled int64) func(*Dir) {
		return func(d *Dir) {
			h := &d.journal.halves[d.journal.current]
			d.journal.currentHalfBytes.Store(filled)
			check(t, "drain", d.syncJournaled(h.logs, d.journal.pacer(h)), nil)
		}
	}
	for name, c := range map[string]struct {
		run  func(*Dir)
		want time.Duration
	}{
		"a drain":                {drain(0), 4*fsync + 3*9*fsync},
		"a drain that is behind": {drain(journalHalfBytes), 4 * fsync},
		"a checkpoint":           {(*Dir).Checkpoint, logs * 10 * fsync},
	} {
		synctest.Test(t, func(t *testing.T) {
			fail := vfs.NewFail(vfs.NewMem())
			n := newNode(t, fail, nil)
			defer n.close()
			n.host("t", idT, logs)
			n.appendAll(logs, "new files")
			n.appendAll(logs, "journaled")
			time.Sleep(time.Second)
			n.d.Checkpoint() // the next one finds the logs idle
			fail.Add(&vfs.Rule{Ops: vfs.OpSync, Path: "*.log", Hook: delay(fsync)})
			begun := time.Now()
			c.run(n.d)
			check(t, name, time.Since(begun), c.want)
		})
	}
}
