package replica

import (
	"syscall"
	"testing"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestALeaderBeginsItsEpochWithoutDescriptors: when none is left as it becomes the leader it tries again. Nobody else would make it
// tell readers where an empty partition ends.
func TestALeaderBeginsItsEpochWithoutDescriptors(t *testing.T) {
	c := cliqueOf(t, 2, nil)
	defer c.close()
	disk := vfs.NewFail(c.nodes[1].fs)
	c.apply(topicRecords("t", idT, 0)...)
	c.apply(partitionRecord(idT, 0, 0, 1, 2))
	c.stop(1)
	shortage := &vfs.Rule{Ops: opensFile, Path: "d1/t-0*", Times: 1, Err: syscall.EMFILE}
	disk.Add(shortage)
	n := c.start(1, disk, nil)
	p, err := n.m.find("t", idT, 0)
	if err != nil {
		t.Fatal(err)
	}
	until(t, "a shortage", func() bool { return disk.Hits(shortage) == 1 })
	until(t, "the leader knows what is committed", p.highWatermarkKnown)
}
