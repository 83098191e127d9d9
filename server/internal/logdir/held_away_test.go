package logdir

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestTailsWithFewDescriptors: a file whose directory was moved away cannot be opened again. Put back, it must be whole.
func TestTailsWithFewDescriptors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const logs, descriptors = 12, 4
		mem := vfs.NewMem()
		n := newNode(t, mem, func(o *Options) { o.Handles = segment.NewHandles(mem, descriptors) })
		n.host("t", idT, logs)
		for _, value := range rounds(3) {
			n.appendAll(logs, value)
		}
		synctest.Wait()
		check(t, "tails within the limit", n.d.Stats().BufferedBytes > 0 && n.d.handles.NumOpen() <= descriptors, true)
		for p := range logs {
			check(t, "move", mem.Rename(fmt.Sprint("d1/t-", p), fmt.Sprint("d1/away", p)), nil)
		}
		n.close()
		check(t, "open files", n.d.handles.NumOpen(), 0)
		for p := range logs {
			check(t, "put back", mem.Rename(fmt.Sprint("d1/away", p), fmt.Sprint("d1/t-", p)), nil)
		}
		n = newNode(t, mem, nil)
		defer n.close()
		n.host("t", idT, logs)
		n.wantAll(logs, rounds(3)...)
	})
}

// killedWithALogAway returns a disk on which t-0 lacks its tail, and was moved to d1/away after the kill.
func killedWithALogAway(t *testing.T, values []string) *vfs.Mem {
	mem := vfs.NewMem()
	n := newNode(t, mem, nil)
	defer n.close()
	n.host("t", idT, 2)
	for _, value := range values {
		n.appendAll(2, value)
	}
	disk := killed(mem)
	check(t, "move", errors.Join(disk.Rename("d1/t-0", "d1/away"), disk.SyncDir("d1")), nil)
	return disk
}

// TestALogThatIsAwayAtTheStart gets its tail when it is put back, wherever the starts in between were cut short.
func TestALogThatIsAwayAtTheStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		values := append(rounds(3), slices.Repeat([]string{strings.Repeat("x", 20000)}, 9)...) // more than a frame
		disk := killedWithALogAway(t, values)
		disks := make(chan *vfs.Mem, 1000)
		disk.SetSyncHook(func(string) { disks <- disk.CrashClone(vfs.CrashOptions{}) })
		for range 2 {
			n := newNode(t, disk, nil)
			n.host("t", idT, 2)
			check(t, "online", n.log(0).Online(), false)
			n.close()
		}
		disks <- killed(disk)
		close(disks)
		for disk := range disks {
			check(t, "put back", disk.Rename("d1/away", "d1/t-0"), nil)
			n := newNode(t, disk, nil)
			n.host("t", idT, 2)
			n.wantAll(2, values...)
			n.close()
			entries, _ := disk.ReadDir("d1")
			for _, e := range entries {
				check(t, e.Name()+" is of the journal", strings.Contains(e.Name(), "journal"), false)
			}
		}
	})
}

// TestALogThatIsAwayIsGivenUp: its tail must not reach the replica that takes its place.
func TestALogThatIsAwayIsGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := killedWithALogAway(t, rounds(3))
		n := newNode(t, disk, nil)
		defer n.close()
		n.host("t", idT, 1)
		n.remove("t")
		n.host("t", idT, 1)
		large := strings.Repeat("x", journalBytesPerLog)
		for range 3 {
			n.appendAll(1, large)
		}
		after := newNode(t, killed(disk), nil)
		defer after.close()
		after.host("t", idT, 1)
		after.wantAll(1, large, large, large)
	})
}

// TestALogThatIsAwayOnAFullDisk: the start is refused, since only the journal has the tail.
func TestALogThatIsAwayOnAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := killedWithALogAway(t, rounds(3))
		fail := vfs.NewFail(disk)
		fail.Add(&vfs.Rule{Ops: vfs.OpWrite, Path: "millrace-journal.*", Err: syscall.ENOSPC})
		n, err := loadNode(t, fail, nil)
		check(t, "refused", isFull(err), true)
		n.close()
		check(t, "put back", disk.Rename("d1/away", "d1/t-0"), nil)
		n = newNode(t, disk, nil)
		defer n.close()
		n.host("t", idT, 2)
		n.wantAll(2, rounds(3)...)
	})
}
