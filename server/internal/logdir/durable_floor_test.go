package logdir

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestDeletionOnAFullDisk: a topic that is deleted because the disk is full has more entries in the floor than its last page has
// room for. That takes nothing offline, with the reserve and without it, and writing resumes.
func TestDeletionOnAFullDisk(t *testing.T) {
	for name, reserve := range map[string]int64{"with a reserve": 256 << 10, "without": 0} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem := vfs.NewMem()
				n := newNode(t, mem, func(o *Options) { o.Config.ReserveBytes = reserve })
				n.host("t", idT, 1)
				n.host("u", idU, 300)
				check(t, "append", n.append("t", 0, "a"), nil)
				synctest.Wait()
				usage, err := mem.Usage("d1")
				if err != nil {
					t.Fatal(err)
				}
				mem.SetCapacity(usage.Total - usage.Free) // somebody else took all that was left
				n.remove("u")
				synctest.Wait()
				check(t, "the directory is offline", n.d.Stats().Offline, false)
				check(t, "read", n.values(0), []string{"a"})

				mem.SetCapacity(0)
				time.Sleep(5 * time.Second)
				check(t, "append with room again", n.append("t", 0, "b"), nil)
				// As long as a start finds floors of the topic, its logs are missed; nobody asks for them.
				disk := killed(mem)
				n.close()
				n = newNode(t, disk, nil)
				defer n.close()
				n.host("t", idT, 1)
				check(t, "after a kill", n.values(0), []string{"a", "b"})
				check(t, "damage", n.d.Stats().Damage, 0)
			})
		})
	}
}

// The name of a deleted log is longer, and may need another block of the directory. If even the reserve does not help, the log is deleted
// in place.
func TestDeletionWithoutSpaceForAName(t *testing.T) {
	for _, failures := range []int{1, 0} {
		synctest.Test(t, func(t *testing.T) {
			fail := vfs.NewFail(vfs.NewMem())
			n := newNode(t, fail, nil)
			defer n.close()
			n.host("t", idT, 1)
			n.host("u", idU, 1)
			check(t, "append", n.append("t", 0, "a"), nil)
			fail.Add(&vfs.Rule{Ops: vfs.OpRename, Path: "u-0", Times: failures, Err: syscall.ENOSPC})
			n.remove("u")
			check(t, "read", n.values(0), []string{"a"})
			_, err := fail.Stat("d1/u-0")
			check(t, "the log is gone", err != nil, true)
		})
	}
}

// TestReturnOnAFullDisk: a replica that comes back under its id acknowledges nothing before the end of the one before it is durable, so
// that a power cut leaves nothing of that one.
func TestReturnOnAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		fail := vfs.NewFail(mem)
		n := newNode(t, fail, func(o *Options) { o.Config.ReserveBytes = 0 })
		n.host("t", idT, 1)
		for i := range 3 {
			check(t, "append", n.append("t", 0, fmt.Sprint("old ", i)), nil)
		}
		time.Sleep(time.Second)
		fail.Add(&vfs.Rule{Ops: vfs.OpWrite, Path: "d1/" + durableFloorFile + "*", Err: syscall.ENOSPC})
		n.remove("t")
		synctest.Wait()
		n.host("t", idT, 1)
		synctest.Wait()
		n.d.SpaceFreed() // appends are taken again, until the next write of the end fails
		answer := n.appendAsync("t", 0, "new")
		time.Sleep(3 * DiskFullRetryInterval)
		select {
		case err := <-answer:
			t.Fatalf("answered with %v while the old end is not durable", err)
		default:
		}
		fail.Clear()
		check(t, "append with room", <-answer, nil)
		disk := mem.CrashClone(vfs.CrashOptions{})
		n.close()
		n = newNode(t, disk, nil)
		defer n.close()
		n.host("t", idT, 1)
		got, err := n.read(0)
		check(t, "after a power cut", fmt.Sprint(got, err), "[new] <nil>")
		check(t, "damage", n.d.Stats().Damage, 0)
	})
}

// TestAFullDiskIsTriedOnceASecond: each append to a log that cannot be flushed has a round try, but no round goes on trying for itself.
func TestAFullDiskIsTriedOnceASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fail := vfs.NewFail(vfs.NewMem())
		n := newNode(t, fail, nil)
		defer n.close()
		n.host("t", idT, 1)
		check(t, "append", n.append("t", 0, "old"), nil)
		fail.Add(&vfs.Rule{Ops: vfs.OpWrite, Path: "d1/" + durableFloorFile + "*", Err: syscall.ENOSPC})
		n.remove("t")
		synctest.Wait()
		n.host("t", idT, 1)
		for i := range 8 {
			time.Sleep(2*DiskFullRetryInterval + 50*time.Millisecond)
			n.appendAsync("t", 0, fmt.Sprint("new ", i))
		}
		time.Sleep(DiskFullRetryInterval)
		rounds := &n.d.sync.roundsDone
		before := rounds.Load()
		time.Sleep(10 * DiskFullRetryInterval)
		if took := rounds.Load() - before; took > 12 {
			t.Errorf("%d rounds in ten seconds", took)
		}
		fail.Clear()
	})
}

// TestCreationOnAFullDisk: the reserve is there for all who find no room at the same time, not only for who gives it up.
func TestCreationOnAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fail := vfs.NewFail(vfs.NewMem())
		n := newNode(t, fail, func(o *Options) { o.Config.ReserveBytes = 256 << 10 })
		defer n.close()
		const partitions = 8 // made two at a time
		fail.Add(&vfs.Rule{Ops: vfs.OpMkdir, Path: "d1/t-*", Times: 2, Err: syscall.ENOSPC, Hook: delay(time.Second)})
		n.host("t", idT, partitions)
		time.Sleep(5 * time.Second)
		for p := range int32(partitions) {
			check(t, fmt.Sprint("append to ", p), n.append("t", p, "a"), nil)
		}
	})
}

// TestFloorsThatComeLate: an entry that was noted before a greater one was written takes nothing back, until the replica ends.
func TestFloorsThatComeLate(t *testing.T) {
	data := appendFloorHeader(nil)
	for _, c := range []struct{ flushed, want int64 }{{100, 100}, {200, 200}, {100, 200}, {-1, 0}, {50, 50}, {-8, 0}, {10, 10}} {
		data = appendDurableFloor(data, idT, 0, c.flushed)
		floors, bad, err := parseFloors(data)
		check(t, "bad", fmt.Sprint(bad, err), "0 <nil>")
		check(t, fmt.Sprint("after ", c.flushed), floors[kafka.TopicIDPartition{TopicID: idT}], c.want)
	}
}

// TestFlushSchedulerWithoutAnInterval: 0 is no interval, and is Apache Kafka's way to look once.
func TestFlushSchedulerWithoutAnInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, vfs.NewMem(), func(o *Options) { o.Config.FlushSchedulerInterval = 0 })
		defer n.close()
		n.host("t", idT, 1)
		time.Sleep(time.Second) // it would not pass
	})
}

func FuzzFloor(f *testing.F) {
	f.Add(appendDurableFloor(appendDurableFloor(appendFloorHeader(nil), idT, 1, 5), idU, 2, 9))
	f.Add(appendDurableFloor(appendFloorHeader(nil), idT, 1, -1-9))
	f.Add(appendDurableFloor(appendFloorHeader(nil), idT, -1-3, 0))
	f.Fuzz(func(t *testing.T, data []byte) {
		parseFloors(data)
		for log := range parseCacheMarks(data) {
			if log.Partition < 0 {
				t.Errorf("%v is marked", log)
			}
		}
		for log, run := range parseEndMarkers(data) {
			if run == 0 {
				t.Errorf("%v is ended by no run", log)
			}
		}
	})
}

// TestFloorEntries: the last good entry of a log holds; a bad one costs itself alone.
func TestFloorEntries(t *testing.T) {
	b := appendFloorHeader(nil)
	b = appendDurableFloor(b, idT, 0, 5)
	b = appendDurableFloor(b, idT, 1, 6)
	b = appendDurableFloor(b, idT, 0, 7)
	b = appendDurableFloor(b, idU, 0, 8)
	t0, t1, u0 := kafka.TopicIDPartition{TopicID: idT}, kafka.TopicIDPartition{TopicID: idT, Partition: 1}, kafka.TopicIDPartition{TopicID: idU}
	floors, bad, err := parseFloors(b)
	check(t, "whole", fmt.Sprint(floors[t0], floors[t1], floors[u0], bad, err), "7 6 8 0 <nil>")
	floors, bad, _ = parseFloors(b[:len(b)-3])
	_, known := floors[u0]
	check(t, "torn at the end", fmt.Sprint(floors[t0], known, bad), "7 false 0")
	b[floorHeaderSize+3*floorEntrySize+25] ^= 1
	floors, bad, _ = parseFloors(b)
	_, known = floors[u0]
	check(t, "the last one as a power loss leaves it", fmt.Sprint(floors[t0], known, bad), "7 false 0")
	b[floorHeaderSize+3*floorEntrySize+25] ^= 1
	b[floorHeaderSize+2*floorEntrySize+25] ^= 1
	floors, bad, _ = parseFloors(b)
	check(t, "a flipped bit", fmt.Sprint(floors[t0], floors[t1], floors[u0], bad), "5 6 8 1")
	b = appendDurableFloor(b, idT, 0, -1-9)
	floors, _, _ = parseFloors(b)
	_, known = floors[t0]
	check(t, "ended", fmt.Sprint(known, parseEndMarkers(b)[t0], len(parseEndMarkers(b))), "false 9 1")
	b = appendDurableFloor(b, idT, 0, 2)
	floors, _, _ = parseFloors(b)
	check(t, "back again", fmt.Sprint(floors[t0], parseEndMarkers(b)[t0]), "2 9")
	b[9]++
	binary.BigEndian.PutUint32(b[28:], crc32.Checksum(b[:28], castagnoli))
	if _, _, err = parseFloors(b); err == nil {
		t.Error("an unknown version was read")
	}
}

// TestAFlippedBitInTheHeaderOfTheFloor keeps no directory offline.
func TestAFlippedBitInTheHeaderOfTheFloor(t *testing.T) {
	for bit := range 8 * floorHeaderSize {
		data := appendDurableFloor(appendFloorHeader(nil), idT, 0, 7)
		data[bit/8] ^= 1 << (bit % 8)
		floors, _, err := parseFloors(data)
		check(t, fmt.Sprint("bit ", bit), fmt.Sprint(floors[kafka.TopicIDPartition{TopicID: idT}], err), "7 <nil>")
	}
}

// TestFloorsOfManyJournaledLogs come at a bounded rate.
func TestFloorsOfManyJournaledLogs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const logs = maxFloorsPerWrite + 3
		mem := vfs.NewMem()
		n := newNode(t, mem, nil)
		defer n.close()
		n.host("t", idT, logs)
		n.appendAll(logs, "synced with the new files")
		n.appendAll(logs, "journaled")
		for _, want := range []int{0, maxFloorsPerWrite, logs} {
			synctest.Wait()
			floors, err := ReadDurableFloors(mem.CrashClone(vfs.CrashOptions{}), "d1")
			check(t, "read", err, nil)
			maps.DeleteFunc(floors, func(_ kafka.TopicIDPartition, floor int64) bool { return floor < 2 })
			check(t, "logs with a floor", len(floors), want)
			time.Sleep(durableFloorSyncDelay)
		}
	})
}

// TestFloorIsRewrittenWithoutADescriptor: later entries must not go to the file that was replaced.
func TestFloorIsRewrittenWithoutADescriptor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		fail := vfs.NewFail(mem)
		n := nodeWithAStart(t, fail)
		defer n.close()
		check(t, "sync", n.log(0).log.SyncFiles(), nil)
		time.Sleep(time.Second) // only the floor is left to sync the directory
		fail.Add(&vfs.Rule{Ops: vfs.OpSyncDir, Times: 5, Err: syscall.EMFILE})
		rewritten := make(chan error)
		go func() { rewritten <- n.d.RewriteDurableFloorFile() }()
		defer func() { check(t, "rewrite", <-rewritten, nil) }()
		synctest.Wait()
		if !n.d.durableFloors.mu.TryLock() {
			t.Fatal("the rewrite holds the mutex while it waits")
		}
		n.d.durableFloors.mu.Unlock()
		release, err := n.log(0).PrepareRewrite(3)
		check(t, "settle", err, nil)
		defer release()
		for _, disk := range []*vfs.Mem{killed(mem), mem.CrashClone(vfs.CrashOptions{})} {
			floors, _ := ReadDurableFloors(disk, "d1")
			check(t, "floor", floors[n.log(0).key()], 3)
		}
	})
}

// TestDurableEntryAfterAnUnfinishedRewrite: an entry is durable only once the name of the new file is.
func TestDurableEntryAfterAnUnfinishedRewrite(t *testing.T) {
	for name, write := range map[string]func(*durableFloor, *Log) error{
		"mark":   func(f *durableFloor, l *Log) error { return f.setCacheMark(l.key()) },
		"settle": func(f *durableFloor, l *Log) error { return f.beginRewrite(l, 3, 0) },
		"end":    func(f *durableFloor, l *Log) error { return f.writeEndMarkers([]endedReplica{{log: l.key()}}) },
	} {
		for _, shortage := range []error{syscall.EMFILE, syscall.ENOSPC} {
			t.Run(name+"/"+shortage.Error(), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					mem := vfs.NewMem()
					fail := vfs.NewFail(mem)
					n := nodeWithAStart(t, fail)
					defer n.close()
					time.Sleep(time.Second) // only the floor is left to sync the directory
					f := n.d.durableFloors
					fail.Add(&vfs.Rule{Ops: vfs.OpSyncDir, Err: shortage})
					f.replace(func(b []byte) []byte { return b }) // a checkpoint survives both errors
					fail.Clear()
					check(t, name, write(f, n.log(0)), nil)
					written, _ := vfs.ReadFile(mem, f.path)
					durable, err := vfs.ReadFile(mem.CrashClone(vfs.CrashOptions{}), f.path)
					check(t, "read", err, nil)
					check(t, "durable", string(durable) == string(written), true)
				})
			})
		}
	}
}

// TestQueuedFloorOfAChangedLog: the timer does not bring back a floor that was lowered or ended.
func TestQueuedFloorOfAChangedLog(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*node)
		want   int64
	}{
		"unchanged":  {func(*node) {}, 5},
		"truncation": {func(n *node) { n.log(0).PrepareRewrite(3) }, 3},
		"reset":      {func(n *node) { n.log(0).PrepareRewrite(-1) }, 0},
		"removal":    {func(n *node) { n.remove("t") }, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			mem := vfs.NewMem()
			n := nodeWithAStart(t, mem)
			defer n.close()
			l := n.log(0)
			check(t, "queued", l.durableFloorQueued.Load(), true)
			c.change(n)
			time.Sleep(2 * durableFloorSyncDelay)
			floors, _ := ReadDurableFloors(mem, "d1")
			check(t, name, floors[l.key()], c.want)
		})
	}
}

// TestAPowerLossCorruptsNoFloor: the entries since the last fsync can reach the disk in any order of their pages, which is no damage.
func TestAPowerLossCorruptsNoFloor(t *testing.T) {
	const synced, unsynced = 100, 400 // together they fill four pages
	mem := vfs.NewMem()
	f := &durableFloor{fs: mem, path: durableFloorFile}
	check(t, "rewrite", f.rewrite(func(b []byte) []byte { return b }), nil)
	defer f.close()
	for flushed := range int64(synced + unsynced) {
		check(t, "append", f.append(func(b []byte) []byte { return appendDurableFloor(b, idT, 0, flushed) }), nil)
		if flushed == synced {
			check(t, "sync", f.sync(), nil)
		}
	}
	for seed := range uint64(100) {
		disk := mem.CrashClone(vfs.CrashOptions{Rand: rand.New(rand.NewPCG(seed, 0))})
		_, floors, bad, err := readDurableFloorFile(disk, ".")
		if floor := floors[kafka.TopicIDPartition{TopicID: idT}]; floor < synced || bad != 0 || err != nil {
			t.Errorf("seed %d: the durable floor is %d, %d entries are corrupt, and the error is %v", seed, floor, bad, err)
		}
	}
}
