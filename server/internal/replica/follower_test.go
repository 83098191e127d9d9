package replica

import (
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestAHungWriteKeepsNoOtherDirectoryFromFollowing: a write of a follower hangs in one directory. What it follows in another one from the
// same leader stays in sync.
func TestAHungWriteKeepsNoOtherDirectoryFromFollowing(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	disks := map[int32]*vfs.Fail{}
	c := cliqueOf(t, 3, func(o *Options) {
		disks[o.NodeID] = vfs.NewFail(o.FS)
		o.FS, o.Budget, o.Dirs = disks[o.NodeID], nil, []Dir{dir1, dir2}
		if err := o.FS.MkdirAll(dir2.Path, 0o755); err != nil {
			t.Fatal(err)
		}
	})
	defer c.close()
	c.apply(topicRecords("t", idT, 0, "min.insync.replicas", "2")...)
	c.apply(partitionRecord(idT, 0, 0, 1, 2, 3), partitionRecord(idT, 1, 0, 1, 2, 3))
	for p := range int32(2) {
		check(t, "append", c.nodes[1].append("t", p, -1, "a").Err, nil)
	}
	met, goOn := make(chan struct{}, 10), make(chan struct{})
	disks[2].Add(&vfs.Rule{Ops: vfs.OpWrite, Path: "d2/t-*/*.log", Hook: func(vfs.Op, string) {
		met <- struct{}{}
		<-goOn
	}})
	for p := range int32(2) {
		check(t, "append with acks=1", c.nodes[1].append("t", p, 1, "b").Err, nil)
	}
	<-met
	for range 5 {
		for p := range int32(2) {
			check(t, "append", c.nodes[1].append("t", p, -1, "c").Err, nil)
		}
	}
	in := 0
	for p := range int32(2) {
		if len(c.isr("t", p)) == 3 {
			in++
		}
	}
	check(t, "partitions with a full ISR", in, 1)
	close(goOn)
	until(t, "full ISRs", func() bool { return len(c.isr("t", 0)) == 3 && len(c.isr("t", 1)) == 3 })
}
