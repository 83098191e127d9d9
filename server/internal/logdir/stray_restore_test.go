package logdir

import (
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// After an error of RestoreStray the replica begins empty, so a floor without space for the end of the last log must only delay it.
func TestRecallWaitsForTheFloor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewFail(vfs.NewMem())
		n := newNode(t, disk, nil)
		defer n.close()
		n.host("t", idT, 1)
		check(t, "append", n.append("t", 0, "a"), nil)

		disk.Add(&vfs.Rule{Ops: vfs.OpWrite, Path: durableFloorFile + "*", Err: syscall.ENOSPC})
		time.AfterFunc(3*DiskFullRetryInterval, disk.Clear)
		old := n.log(0)
		name, next := commitlog.StrayDirName(old.name), n.d.NewLog(old.name, idT)
		var shelved StrayState
		old.Remove(func() {
			shelved, _ = old.CloseAsStray(0)
			old.Rename(name)
		})
		n.d.Queue(func() { check(t, "recall", next.RestoreStray(name, shelved, logConfig()), nil) }).Wait()
		values, _ := readValues(next)
		check(t, "records", values, []string{"a"})
	})
}
