package logdir

import (
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestAFailedRollLeavesNoSegment: a smaller batch still fits the old segment, so an empty one would begin below the log's end.
func TestAFailedRollLeavesNoSegment(t *testing.T) {
	for name, rule := range map[string]*vfs.Rule{
		"no space":      {Ops: vfs.OpPreallocate, Path: "*1.log", Err: syscall.ENOSPC},
		"no descriptor": {Ops: vfs.OpOpen, Path: "*1.index", Err: syscall.EMFILE},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem := vfs.NewMem()
				fail := vfs.NewFail(mem)
				n := newNode(t, fail, nil)
				n.host("t", idT, 1, "segment.bytes", "1048576", "preallocate", "true")
				n.appendAll(1, "a")
				rule.Hook = func(vfs.Op, string) { check(t, "sync", mem.SyncDir("d1/t-0"), nil) }
				fail.Add(rule)
				_, err := n.log(0).log.AppendFollower(batchAt(1, strings.Repeat("x", 1<<20-100)), time.Now())
				check(t, "refused", isFull(err) || vfs.IsOutOfFiles(err), true)
				n.appendAll(1, "b")
				n.d.Checkpoint()
				n.d.Checkpoint() // the log is idle now, so its recovery point moves
				crashed := mem.CrashClone(vfs.CrashOptions{})
				n.close()
				startWhole(t, mem, []string{"a", "b"})
				startWhole(t, crashed, []string{"a", "b"})
			})
		})
	}
}
