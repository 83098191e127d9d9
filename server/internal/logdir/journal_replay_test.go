package logdir

import (
	"errors"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestAReplayNeedsLittleMemory, even for the smallest batches: a node that dies of its replay never starts again.
func TestAReplayNeedsLittleMemory(t *testing.T) {
	const logs, size = 32, 8 << 20
	mem := vfs.NewMem()
	n := newNode(t, mem, nil)
	n.host("t", idT, logs)
	n.appendAll(logs, "a")
	n.appendAll(logs, "b")
	disk, name, frame := n.crashed(mem)
	first, length, _ := parseFrame(frame)
	var journal []byte
	for i := uint32(0); len(journal) < size; i++ {
		sealFrame(frame[:length], first.run, i, uint32(len(first.entries)))
		journal = append(journal, frame[:sectors(int64(length))]...)
	}
	check(t, "write", vfs.WriteFile(disk, name, journal), nil)

	live := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	var during atomic.Int64
	fail := vfs.NewFail(disk)
	fail.Add(&vfs.Rule{Ops: vfs.OpWrite, Path: "*.log", Times: 1, Hook: func(vfs.Op, string) { during.Store(live()) }})
	live() // empties the pools
	before := live()
	check(t, "replay", ReplayJournal(fail, "d1", "d1"), nil)
	if used := during.Load() - before; during.Load() == 0 || used > size*3/4 {
		t.Errorf("a journal of %d bytes took %d bytes of memory", size, used)
	}
}

// TestAReplayOfFullFrames restores all of them, and takes no failed read for the end of the journal.
func TestAReplayOfFullFrames(t *testing.T) {
	const logs, reads = 40, 8
	mem := vfs.NewMem()
	n := newNode(t, mem, nil)
	n.host("t", idT, logs)
	values := []string{"a", strings.Repeat("b", 30000), "c", strings.Repeat("d", 31000)}
	for _, value := range values {
		n.appendAll(logs, value)
	}
	disk, name, _ := n.crashed(mem)
	for skip := range reads {
		fail := vfs.NewFail(killed(disk))
		fail.Add(&vfs.Rule{Ops: vfs.OpRead, Path: name, Skip: skip, Times: 1, Err: syscall.EIO})
		check(t, "a failed read is an error", errors.Is(ReplayJournal(fail, "d1", "d1"), syscall.EIO), true)
	}
	n = newNode(t, disk, nil)
	defer n.close()
	n.host("t", idT, logs)
	n.wantAll(logs, values...)
}
