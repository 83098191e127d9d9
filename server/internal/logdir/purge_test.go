package logdir

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

// The janitor's timer may fire while its last pass still deletes. No removal may then pass the sync that the other pass has begun.
func TestOverlappingPurgesWaitForTheSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewFail(vfs.NewMem())
		d := unloadedNode(t, disk, nil).d
		paths := []string{d.File("t-0.a-delete"), d.File("t-1.b-delete")}
		for _, path := range paths {
			check(t, "make a directory", disk.MkdirAll(path, 0o755), nil)
		}
		var synced atomic.Bool
		disk.Add(&vfs.Rule{Ops: vfs.OpSyncDir, Hook: func(vfs.Op, string) {
			time.Sleep(time.Second)
			synced.Store(true)
		}})
		disk.Add(&vfs.Rule{Ops: vfs.OpRemove, Hook: func(_ vfs.Op, name string) {
			check(t, "the rename is durable before the removal of "+name, synced.Load(), true)
		}})
		var passes sync.WaitGroup
		for _, path := range paths {
			passes.Go(func() { check(t, "purge", d.Purge(path), nil) })
		}
		passes.Wait()
	})
}
