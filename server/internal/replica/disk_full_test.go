package replica

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Node 1 leads a busy and an idle partition when disks fill up.
func TestReplicasOnFullDisksGiveWayIfEnoughOthersCanWrite(t *testing.T) {
	for _, row := range []struct {
		minISR    int
		full, isr []int32
		leader    int32
	}{
		{2, []int32{3}, []int32{1, 2}, 1},
		{2, []int32{1}, []int32{2, 3}, 2},
		{1, []int32{2, 1}, []int32{3}, 3},
		{2, []int32{3, 1}, []int32{1, 2, 3}, 1},
		{3, []int32{1}, []int32{1, 2, 3}, 1},
		{2, []int32{1, 2, 3}, []int32{1, 2, 3}, 2},
	} {
		t.Run(fmt.Sprint(row.full, " of min ", row.minISR), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, disks := cliqueOf(t, 0, nil), map[int32]*vfs.Mem{}
				defer c.close()
				for id := int32(1); id <= 3; id++ {
					disks[id] = vfs.NewMem()
					c.start(id, disks[id], nil)
				}
				c.apply(topicRecords("t", idT, 0, "min.insync.replicas", fmt.Sprint(row.minISR))...)
				c.apply(partitionRecord(idT, 0, 0, 1, 2, 3), partitionRecord(idT, 1, 0, 1, 2, 3))
				check(t, "append", c.nodes[1].append("t", 0, -1, "a", "b").Err, nil)
				for _, id := range row.full {
					usage, _ := disks[id].Usage("d1")
					disks[id].SetCapacity(usage.Total - usage.Free + 512<<10)
					check(t, "full", c.nodes[id].m.dirs[0].CheckFreeSpace(1<<30) != nil, true)
					time.Sleep(2 * time.Second)
				}
				leader := c.nodes[row.leader]
				for p := range int32(2) {
					check(t, "ISR", c.isr("t", p), row.isr)
					check(t, "leader", leader.m.image.Load().Topic("t").Partition(p).Leader, row.leader)
				}
				want := []string{"b"}
				if !slices.Contains(row.full, row.leader) {
					check(t, "append", leader.append("t", 0, -1, "c").Err, nil)
					want = append(want, "c")
				}
				deleted := make(chan error, 1)
				leader.m.DeleteRecords("t", 0, 1, time.Minute, func(_ int64, err error) { deleted <- err })
				check(t, "DeleteRecords", <-deleted, nil)
				epoch := leader.m.image.Load().Topic("t").Partition(1).PartitionEpoch
				time.Sleep(10 * time.Second)
				check(t, "the ISR is stable", leader.m.image.Load().Topic("t").Partition(1).PartitionEpoch, epoch)
				for id, n := range c.nodes {
					check(t, "log start", n.m.topics.byID(idT).partition(0).log.StartOffset(), 1)
					check(t, "warnings", strings.Count(n.logs.String(), "cannot append"), 0)
					disks[id].SetCapacity(1 << 30)
				}
				time.Sleep(3 * time.Second)
				check(t, "the ISRs with space", slices.Concat(c.isr("t", 0), c.isr("t", 1)), "[1 2 3 1 2 3]")
				for _, n := range c.nodes {
					check(t, "records", n.stored("t", 0)[1:], want) // the first batch begins below the log start
				}
			})
		})
	}
}
