package replica

import (
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestDeletingALargeTopicDoesNotWaitForTheDisk: Apply returns, and applies later images, while the first of many renames is still
// under way. A topic that is created under the same name meanwhile starts empty.
func TestDeletingALargeTopicDoesNotWaitForTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 300
		fail := vfs.NewFail(vfs.NewMem())
		n := newNode(t, fail, nil).load()
		defer n.close()
		n.apply(topicRecords("t", idT, partitions)...)
		check(t, "append", n.append("t", partitions-1, -1, "old").Err, nil)
		var renamed atomic.Int32
		fail.Add(&vfs.Rule{Ops: vfs.OpRename, Path: "d1/t-*", Hook: func(vfs.Op, string) {
			time.Sleep(time.Millisecond)
			renamed.Add(1)
		}})
		n.apply(removeTopic(idT))
		n.apply(topicRecords("t", idU, partitions)...)
		check(t, "renames that Apply waited for", renamed.Load(), 0)
		n.m.AwaitIdle()
		check(t, "renames", renamed.Load() >= partitions, true)
		check(t, "first offset of the new topic", n.append("t", partitions-1, -1, "new").BaseOffset, 0)
	})
}

// TestDeletionCostsTheSameForEachPartition counts allocated bytes, which grow with every copy of a topic's table of partitions.
func TestDeletionCostsTheSameForEachPartition(t *testing.T) {
	each := func(partitions int) uint64 {
		n := newNode(t, vfs.NewMem(), nil).load()
		defer n.close()
		n.apply(topicRecords("t", idT, partitions)...)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		n.apply(removeTopic(idT))
		n.m.AwaitIdle()
		runtime.ReadMemStats(&after)
		return (after.TotalAlloc - before.TotalAlloc) / uint64(partitions)
	}
	if few, many := each(200), each(2000); many > 2*few {
		t.Errorf("deleting a partition allocates %d bytes in a topic of 200, and %d in a topic of 2000", few, many)
	}
}

// BenchmarkDelete measures how long metadata stands still while a topic with 20,000 partitions is deleted.
func BenchmarkDelete(b *testing.B) {
	for range b.N {
		b.StopTimer()
		n := newNode(b, vfs.NewMem(), nil).load()
		n.apply(topicRecords("t", idT, 20_000)...)
		b.StartTimer()
		n.apply(removeTopic(idT))
		b.StopTimer()
		n.close()
	}
}
