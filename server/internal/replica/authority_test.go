package replica

import (
	"path"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A disk that was out of use while its topic was deleted and created again brings back a log with higher leader epochs.
func TestALogOfADeletedTopicDoesNotDisplaceTheCurrentOne(t *testing.T) {
	for _, dirs := range [][]Dir{{dir1, dir2}, {dir2, dir1}} {
		mem, deleted := vfs.NewMem(), kafka.TopicID{15: 99}
		n := newNode(t, mem, nil, dir1).load()
		n.apply(&wire.TopicRecord{Name: "t", TopicID: deleted}, partitionRecord(deleted, 0, 5, 1))
		n.append("t", 0, -1, "deleted")
		n.close()
		n = newNode(t, mem, nil, dir2).load()
		n.apply(topicRecords("t", idT, 1)...)
		n.append("t", 0, -1, "current")
		n.close()
		n = newNode(t, mem, nil, dirs...).load()
		n.apply(topicRecords("t", idT, 1)...)
		check(t, "records", n.readAll("t", 0), []string{"current"})
		check(t, "strays", len(straysIn(mem, "d1")), 1)
		n.close()
	}
}

// The end of a log may be in the journal of its directory alone. A log that is moved by hand after a kill arrives without it.
func TestALogThatWasMovedWithoutItsJournalIsDamaged(t *testing.T) {
	mem := vfs.NewMem()
	n := newNode(t, mem, nil, dir1, dir2).load()
	n.apply(topicRecords("t", idT, 1)...)
	for _, value := range []string{"a", "b", "c"} {
		n.append("t", 0, -1, value)
	}
	check(t, "directory", n.dirOf("t", 0), "d1")
	killed := mem.CrashClone(vfs.CrashOptions{})
	n.close()
	check(t, "move by hand", killed.Rename("d1/t-0", "d2/t-0"), nil)
	for range 2 {
		n = newNode(t, killed, nil, dir1, dir2).load()
		n.apply(topicRecords("t", idT, 1)...)
		if e := n.append("t", 0, -1, "d"); e.Err == nil {
			t.Errorf("a log that lacks acknowledged records takes more; it has %v", n.readAll("t", 0))
		}
		n.close()
	}
}

// An operator moves a replica away from a disk that is failing. What was copied may be all that is left of it.
func TestACopyOutlivesTheDiskOfItsOriginal(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	broken := func() *vfs.Rule { return &vfs.Rule{Path: "d1/*/*", Err: syscall.EIO} }
	for name, then := range map[string]func(n *node, disk *vfs.Fail){
		"during the move": func(n *node, disk *vfs.Fail) {
			disk.Add(broken())
			n.m.throttles.set(Rates{NoRate, NoRate, NoRate}, NoRate)
			until(t, "the move ends", func() bool { return n.m.moves.moveOf(n.m.topics.byID(idT).partition(0)) == nil })
			n.m.Close(t.Context())
		},
		"before the next start": func(n *node, disk *vfs.Fail) {
			n.close()
			disk.Add(&vfs.Rule{Path: "d1/*", Err: syscall.EIO})
		},
	} {
		mem := vfs.NewMem()
		disk := vfs.NewFail(mem)
		n := newNode(t, disk, nil, dir1, dir2).load()
		n.apply(topicRecords("t", idT, 1)...)
		for range 30 {
			n.append("t", 0, -1, strings.Repeat("x", 100_000))
		}
		n.m.throttles.set(Rates{NoRate, NoRate, 1_000_000}, NoRate)
		check(t, "move", n.m.MoveReplica("t", 0, "d2"), nil)
		until(t, "a copy has records", func() bool {
			c := n.m.moves.moveOf(n.m.topics.byID(idT).partition(0)).copy.Load()
			return c != nil && c.Records().EndOffset() > 0
		})
		then(n, disk)
		n = newNode(t, disk, nil, dir1, dir2).load()
		n.apply(topicRecords("t", idT, 1)...)
		n.m.Close(t.Context())
		kept := int64(0)
		for _, stray := range straysIn(mem, "d2") {
			if file, err := mem.Stat(path.Join(stray, "00000000000000000000.log")); err == nil {
				kept += file.Size()
			}
		}
		if kept < 100_000 {
			t.Errorf("the disk fails %s, and %d bytes of the copy are kept", name, kept)
		}
	}
}

func straysIn(disk vfs.FS, dir string) (strays []string) {
	entries, _ := disk.ReadDir(dir)
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), commitlog.StrayDirSuffix) {
			strays = append(strays, path.Join(dir, e.Name()))
		}
	}
	return strays
}
