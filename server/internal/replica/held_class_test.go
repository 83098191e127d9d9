package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestHeldAppendWhenTheClassBecomesCache: the change must not acknowledge a record that is only in the memory of the process.
func TestHeldAppendWhenTheClassBecomesCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		fail := vfs.NewFail(mem)
		n := newNode(t, fail, nil).load()
		defer n.close()
		n.apply(topicRecords("t", idT, 1)...)
		check(t, "append", n.append("t", 0, -1, "a").Err, nil)
		fail.Add(&vfs.Rule{Ops: vfs.OpSync, Path: appendedFiles, Hook: delay(100 * time.Millisecond)})
		n.appendAsync("t", 0, -1, batchOf("b"))
		synctest.Wait()
		waits := n.appendAsync("t", 0, -1, batchOf("c"))
		n.apply(topicRecords("t", idT, 0, "durability", "cache")[1:]...)
		check(t, "answer", (<-waits).Err, nil)

		after := newNode(t, mem.CrashClone(vfs.CrashOptions{All: true}), nil).load()
		defer after.close()
		after.apply(topicRecords("t", idT, 1)...)
		check(t, "after a kill", values(t, &after.fetch(fetchOf("t", 0)).Responses[0]), []string{"a", "b", "c"})
	})
}
