package logdir

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A start ignores a checkpoint in which the disk has changed a digit, and accepts the same change from another writer.
func TestAWellFormedButCorruptCheckpointIsIgnored(t *testing.T) {
	for file, c := range map[string]struct {
		text string
		used func(*node) bool
	}{
		highWatermarkFile: {"0\n1\nt 0 1\n", func(n *node) bool { return n.log(0).SavedHighWatermark() == 3 }},
		compactedFile:     {"0\n1\nt 0 1\n", func(n *node) bool { return n.log(0).FirstDirty() == 3 }},
		recoveryPointFile: {"0\n1\nt 0 1\n", func(n *node) bool { return !strings.Contains(n.logs.String(), "read from their beginning") }},
		basisFile:         {idT.String() + " 0 0 1 0 0 0\n", func(n *node) bool { return n.log(0).Basis().Offset == 3 }},
	} {
		for _, byDisk := range []bool{true, false} {
			synctest.Test(t, func(t *testing.T) {
				disk, name := vfs.NewMem(), "d1/"+file
				n := newNode(t, disk, nil)
				n.host("t", idT, 1)
				for _, value := range rounds(5) {
					n.appendAll(1, value)
				}
				disk = killed(disk)
				n.close()
				time.Sleep(time.Second)
				check(t, "write", writeCheckedFile(disk, name, []byte(c.text)), nil)
				time.Sleep(time.Second)
				if changed := strings.Replace(c.text, " 0 1", " 0 3", 1); byDisk {
					rot(t, disk, name, changed)
				} else {
					check(t, "edit", vfs.WriteFile(disk, name, []byte(changed)), nil)
				}
				n = newNode(t, disk, nil)
				defer n.close()
				n.host("t", idT, 1)
				check(t, file+" is used", c.used(n), !byDisk)
				check(t, file+" is reported", strings.Contains(n.logs.String(), errChecksum.Error()), byDisk)
				check(t, "records", len(n.values(0)), 5)
			})
		}
	}
}

func TestTheCheckpointsOfARunningNodeGetChecksums(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		n := nodeWithAStart(t, disk)
		time.Sleep(time.Second)
		check(t, "save", n.log(0).SaveFirstDirty(3, 0), nil)
		n.log(0).UpdateCompactionBasis(func(CompactionBasis) CompactionBasis { return CompactionBasis{Offset: 3} })
		check(t, "save", n.d.SaveCompactionBases(), nil)
		n.close()
		for _, file := range []string{highWatermarkFile, recoveryPointFile, compactedFile, basisFile} {
			rot(t, disk, "d1/"+file, "0\n0\n")
			_, err := readCheckedFile(disk, "d1/"+file)
			check(t, file, errors.Is(err, errChecksum), true)
		}
	})
}

// The power fails before each call, and the clock advances between some of the writes only.
func TestNoCrashMakesACheckpointLookCorrupt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, dice := vfs.NewMem(), rand.New(rand.NewPCG(1, 0))
		fail := vfs.NewFail(disk)
		fail.Add(&vfs.Rule{Ops: vfs.OpWrite | vfs.OpSync | vfs.OpRename | vfs.OpRemove, Hook: func(vfs.Op, string) {
			for range 8 {
				if _, err := readCheckedFile(disk.CrashClone(vfs.CrashOptions{Rand: dice}), "/c"); errors.Is(err, errChecksum) {
					t.Fatal(err)
				}
			}
		}})
		for i := range 30 {
			time.Sleep(time.Duration(dice.IntN(2)))
			check(t, "write", writeCheckedFile(fail, "/c", []byte{byte(i)}), nil)
		}
	})
}
