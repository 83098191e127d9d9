package quorum

import (
	"io/fs"
	"syscall"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// roomWith returns a prepared room on a disk with so many bytes free beside the reserve.
func roomWith(t *testing.T, free int64, rules ...*vfs.Rule) (*diskReserve, *vfs.Mem, *logbook) {
	disk, log := vfs.NewMem(), &logbook{}
	check(t, disk.MkdirAll("/meta", 0o755))
	r := &diskReserve{fs: disk, dir: "/meta", log: log.logger()}
	check(t, r.prepare())
	fill(t, disk, free)
	r.fs = vfs.NewFail(disk, rules...)
	return r, disk, log
}

func TestTheReserveIsReleasedOnceAndRestoredWithFreeSpace(t *testing.T) {
	r, disk, log := roomWith(t, 0)
	check(t, r.admit(100))
	expectError(t, "growth into the reserve", r.admitGrowth(), kafka.KafkaStorageError)
	for range 2 {
		expectError(t, "more than the reserve", r.admit(2*reserveLen), kafka.KafkaStorageError)
	}
	log.expect(t, "level=ERROR", 1)
	log.expect(t, "the metadata log refuses changes", 1)
	disk.SetCapacity(0)
	r.restoreIfPossible()
	r.restoreIfPossible()
	log.expect(t, "reserve is restored", 1)
	check(t, errorOf(disk.Stat(r.filePath())))
}

func TestAStartOnAFullDiskReleasesTheReserve(t *testing.T) {
	r, disk, _ := roomWith(t, 0, &vfs.Rule{Ops: vfs.OpRemove, Times: 1, Err: errInjected})
	expectError(t, "the removal fails", r.prepare(), errInjected)
	check(t, r.prepare())
	expectError(t, "the reserve", errorOf(disk.Stat(r.filePath())), fs.ErrNotExist)
}

func TestAWriteThatMayNotWaitFailsOnAFullDisk(t *testing.T) {
	r, _, log := roomWith(t, 0, &vfs.Rule{Ops: vfs.OpRemove, Err: errInjected})
	attempts := 0
	err := r.retryWrite(nil, func() error {
		if attempts++; attempts > 1 {
			t.Fatal("the write is repeated although no space was released")
		}
		return syscall.ENOSPC
	})
	expectError(t, "the write", err, syscall.ENOSPC)
	log.expect(t, "cannot release", 1)
	log.expect(t, "disk full", 1)
}

func TestUnknownFreeSpaceRefusesNothing(t *testing.T) {
	r, _, _ := roomWith(t, 0, &vfs.Rule{Ops: vfs.OpUsage, Err: errInjected})
	check(t, r.admit(100))
	check(t, r.admitGrowth())
}
