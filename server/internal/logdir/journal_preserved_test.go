package logdir

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

const firstSegment = "d1/t-0/00000000000000000000.log"

// restoreCopy puts the directory of another replica, which has these records, in the place of t-0. A new leader wrote "B".
func restoreCopy(t *testing.T, disk vfs.FS, values []string, segmentBytes int) {
	other := vfs.NewMem()
	n := newNode(t, other, nil)
	n.host("t", idT, 1, "segment.bytes", fmt.Sprint(segmentBytes))
	for _, value := range values {
		if r := n.topics["t"][0]; value == "B" {
			r.epoch++
			r.log.SetWriter(r.epoch, true)
		}
		n.appendAll(1, value)
	}
	n.close()
	entries, err := other.ReadDir("d1/t-0")
	check(t, "directory", errors.Join(err, disk.MkdirAll("d1/t-0", 0o755)), nil)
	for _, e := range entries {
		data, err := vfs.ReadFile(other, "d1/t-0/"+e.Name())
		check(t, "read", err, nil)
		f, err := disk.OpenFile("d1/t-0/"+e.Name(), os.O_WRONLY|os.O_CREATE, 0o644)
		check(t, "create", err, nil)
		_, err = f.WriteAt(data, 0)
		check(t, "write", errors.Join(err, f.Close()), nil)
	}
}

func startWithALogOffline(t *testing.T, disk vfs.FS) {
	n := newNode(t, disk, nil)
	defer n.close()
	n.host("t", idT, 2)
	check(t, "online", n.log(0).Online(), false)
}

func startWhole(t *testing.T, disk vfs.FS, values []string) {
	n := newNode(t, disk, nil)
	defer n.close()
	n.host("t", idT, 2)
	n.wantAll(1, values...)
	kept, _ := listPreservedFiles(disk, "d1")
	check(t, "kept files", len(kept), 0)
}

func putBack(t *testing.T, disk vfs.FS) {
	check(t, "put back", errors.Join(disk.RemoveAll("d1/t-0"), disk.Rename("d1/away", "d1/t-0")), nil)
}

// TestAReplayChangesNoOtherCopy: the broker's advice for a missing log is to restore it from a copy.
func TestAReplayChangesNoOtherCopy(t *testing.T) {
	few, many := []string{"a", "b", "c"}, slices.Repeat([]string{strings.Repeat("x", 20000)}, 60)
	for name, c := range map[string]struct{ own, copied []string }{
		"newer records":   {few, []string{"a", "B", "C", "D"}},
		"other positions": {few, []string{"a longer one", "b", "c"}},
		"an earlier roll": {many, many},
		"too old":         {few, nil},
	} {
		for earlier := range 2 {
			t.Run(fmt.Sprint(name, " at start ", earlier), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					disk := killedWithALogAway(t, c.own)
					for range earlier {
						startWithALogOffline(t, disk)
					}
					restoreCopy(t, disk, c.copied, 1<<20)
					before, _ := vfs.ReadFile(disk, firstSegment)
					if c.copied == nil {
						startWithALogOffline(t, disk)
					} else {
						startWhole(t, disk, c.copied)
					}
					after, _ := vfs.ReadFile(disk, firstSegment)
					check(t, "the segment is unchanged", bytes.Equal(before, after), true)
				})
			})
		}
	}
}

// TestKeptBytesOutlastAWrongDirectory: only a log that reaches its floor makes them needless.
func TestKeptBytesOutlastAWrongDirectory(t *testing.T) {
	for name, wrong := range map[string]func(*testing.T, vfs.FS){
		"empty":       func(t *testing.T, disk vfs.FS) { check(t, "mkdir", disk.MkdirAll("d1/t-0", 0o755), nil) },
		"an old copy": func(t *testing.T, disk vfs.FS) { restoreCopy(t, disk, nil, 1<<20) },
		"another topic id": func(t *testing.T, disk vfs.FS) {
			restoreCopy(t, disk, rounds(1), 1<<20)
			check(t, "id", commitlog.WritePartitionMetadata(disk, "d1/t-0", idU), nil)
		},
		"no segment": func(t *testing.T, disk vfs.FS) {
			restoreCopy(t, disk, rounds(1), 1<<20)
			check(t, "remove", disk.Remove(firstSegment), nil)
		},
	} {
		for earlier := range 2 {
			t.Run(fmt.Sprint(name, " at start ", earlier), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					disk := killedWithALogAway(t, rounds(3))
					for range earlier {
						startWithALogOffline(t, disk)
					}
					wrong(t, disk)
					startWithALogOffline(t, disk)
					putBack(t, disk)
					startWhole(t, disk, rounds(3))
				})
			})
		}
	}
}

func TestKeptBytesUseTheReserve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := killedWithALogAway(t, rounds(3))
		fail := vfs.NewFail(disk)
		fail.Add(&vfs.Rule{Ops: vfs.OpWrite, Path: preservedFilePrefix + "*", Err: syscall.ENOSPC, Times: 1})
		startWithALogOffline(t, fail)
		putBack(t, disk)
		startWhole(t, disk, rounds(3))
	})
}
