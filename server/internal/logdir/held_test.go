package logdir

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestHeldAppends: what is acknowledged stands in the journal, and in the log's file after a while.
func TestHeldAppends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		n := newNode(t, mem, nil)
		defer n.close()
		n.host("t", idT, 2)
		size := func(partition int) int64 {
			info, err := mem.Stat(fmt.Sprintf("d1/t-%d/00000000000000000000.log", partition))
			if err != nil {
				t.Fatal(err)
			}
			return info.Size()
		}
		one := int64(len(batchOf("x")))
		for range 3 {
			for p := range int32(2) {
				check(t, "append", n.append("t", p, "x"), nil)
			}
		}
		check(t, "written of a new log", size(0), one)
		check(t, "held in memory", n.d.Stats().BufferedBytes > 4*one, true)
		check(t, "read", n.values(0), []string{"x", "x", "x"})
		check(t, "written once it was read", size(0), one)
		check(t, "written of the other", size(1), one)
		time.Sleep(2 * time.Second)
		check(t, "written after a while", size(1), 3*one)
		check(t, "held in memory after a while", n.d.Stats().BufferedBytes, int64(0))
	})
}

// TestHeldUnderLoadAlone: the files of a node with little to do are whole at once; those of a busy one lack what is held.
func TestHeldUnderLoadAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		n := newNode(t, mem, nil)
		defer n.close()
		n.d.sync.load.always = false
		n.host("t", idT, 1)
		lacks := func(value string, times int) int64 {
			for range times {
				check(t, "append", n.append("t", 0, value), nil)
			}
			info, err := mem.Stat("d1/t-0/00000000000000000000.log")
			if err != nil {
				t.Fatal(err)
			}
			return n.log(0).log.Size() - info.Size()
		}
		check(t, "little to do", lacks("x", 50), int64(0))
		if lacks(strings.Repeat("x", loadBytes/64), 70) == 0 {
			t.Error("nothing is held under load")
		}
		time.Sleep(2 * loadWindow)
		check(t, "after the load", lacks("x", 1), int64(0))
	})
}

// TestHeldAppendsOnAFullDisk: a disk that has no room for what is held, although it was promised, costs nothing that was
// acknowledged, and takes nothing offline: neither when a log is synced nor when a half of the journal is to be given free.
// Both go on once there is room.
func TestHeldAppendsOnAFullDisk(t *testing.T) {
	for _, first := range []string{"a sync", "a drain"} {
		t.Run(first, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fail := vfs.NewFail(vfs.NewMem())
				n := newNode(t, fail, nil)
				defer n.close()
				n.host("t", idT, 3)
				d := n.d
				d.Simulate(Simulation{JournalBytes: 64 << 10})
				acked := 0
				for ; acked < 2; acked++ {
					check(t, "append", n.append("t", 0, "x"), nil)
					check(t, "append", n.append("t", 1, "x"), nil)
				}
				fail.Add(&vfs.Rule{Ops: vfs.OpWrite, Path: "d1/t-*/*.log", Err: syscall.ENOSPC})
				// A look at a disk that were full would find no room, either, and not take the directory for one that has some.
				fail.Add(&vfs.Rule{Ops: vfs.OpUsage, Err: syscall.ENOSPC})
				var waits <-chan error
				if first == "a sync" {
					waits = n.appendAsync("t", 2, "x") // a new log is synced itself
				} else {
					var refused error
					for ; refused == nil && acked < 1000; acked++ { // until the half is full
						answer := n.appendAsync("t", 1, "x")
						select {
						case refused = <-answer:
						case <-time.After(time.Second): // the drain found the disk full before the append that began it was synced
							waits = answer
						}
						synctest.Wait()
					}
					acked--
					check(t, "append on a full disk", kafka.CodeOf(refused), kafka.KafkaStorageError)
					check(t, "the half is kept", d.journal.halves[0].draining.Load() || d.journal.halves[1].draining.Load(), true)
				}
				check(t, "a read of what cannot be written", n.values(0), "[x x]")
				time.Sleep(5 * time.Second)
				synctest.Wait()
				check(t, "the directory is", fmt.Sprint(n.d.Stats().Offline, n.d.Stats().Full), "false true")
				select {
				case err := <-waits:
					t.Fatalf("answered on a full disk: %v", err)
				default:
				}

				fail.Clear()
				if waits != nil {
					check(t, "answered once there is room", <-waits, nil)
				}
				time.Sleep(5 * time.Second)
				synctest.Wait()
				check(t, "the directory is", fmt.Sprint(n.d.Stats().Offline, n.d.Stats().Full), "false false")
				check(t, "a half that is not free", d.journal.halves[0].draining.Load() || d.journal.halves[1].draining.Load(), false)
				check(t, "records of the one", len(n.values(0)), 2)
				check(t, "records of the other", len(n.values(1)), acked)
			})
		})
	}
}

// TestSmallBatchesNeedNoCallOfTheirOwn: the journal and the readers of leaders and followers copy from the tails.
func TestSmallBatchesNeedNoCallOfTheirOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fail := vfs.NewFail(vfs.NewMem())
		n := newNode(t, fail, nil)
		defer n.close()
		n.host("t", idT, 2)
		n.appendAll(2, "new files")
		reads, writes := &vfs.Rule{Ops: vfs.OpRead, Path: "*.log"}, &vfs.Rule{Ops: vfs.OpWrite, Path: "*.log"}
		fail.Add(reads)
		fail.Add(writes)
		value := strings.Repeat("x", 1000)
		for offset := int64(1); offset <= 200; offset++ {
			check(t, "follow", n.topics["t"][1].follow(value), nil)
			check(t, "append", n.append("t", 0, value), nil)
			synctest.Wait()
			for p := range 2 {
				s, err := n.log(p).log.Read(offset, 1<<20, offset+1, true)
				check(t, "read", err, nil)
				defer s.Range.Release()
				_, err = s.Range.ReadAt(make([]byte, s.Range.Len()), 0)
				check(t, "copy", err, nil)
			}
		}
		if fail.Hits(reads) > 0 || fail.Hits(writes) > 8 {
			t.Errorf("400 batches took %d reads and %d writes", fail.Hits(reads), fail.Hits(writes))
		}
	})
}

// TestTailsHaveTheirSpaceReserved: logs hold more than half of the reserve only with a second one. It takes their tails when another
// program fills the disk, also after a kill.
func TestTailsHaveTheirSpaceReserved(t *testing.T) {
	for _, then := range []string{"a stop", "a full disk", "a kill", "a kill on a full disk", "a small disk"} {
		t.Run(then, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const partitions = 30
				mem := vfs.NewMem()
				if then == "a small disk" {
					mem.SetCapacity(16 << 20)
				}
				n := newNode(t, mem, nil)
				n.host("t", idT, partitions)
				values := slices.Repeat([]string{strings.Repeat("x", 8000)}, 8)
				for _, value := range values {
					n.appendAll(partitions, value)
					time.Sleep(110 * time.Millisecond)
				}
				check(t, "more is held than the reserve", n.d.Stats().BufferedBytes > 2*n.d.config.ReserveBytes, then != "a small disk")
				if strings.Contains(then, "kill") {
					mem = killedWithReserves(t, mem)
				}
				if strings.Contains(then, "full") {
					usage, _ := mem.Usage("d1")
					mem.SetCapacity(usage.Total - usage.Free)
				}
				if strings.Contains(then, "kill") {
					n.close()
					n = newNode(t, mem, nil)
					n.host("t", idT, partitions)
				}
				time.Sleep(time.Second)
				check(t, "held", n.d.Stats().BufferedBytes, 0)
				n.wantAll(partitions, values...)
				n.close()
				_, err := mem.Stat("d1/" + bufferReserveFile)
				check(t, "the second reserve is gone", err != nil, true)
			})
		})
	}
}

// killedWithReserves is killed, with the blocks of the reserves, which a clone does not keep.
func killedWithReserves(t *testing.T, mem *vfs.Mem) *vfs.Mem {
	disk := killed(mem)
	for _, name := range []string{"d1/" + reserveFile, "d1/" + bufferReserveFile} {
		f, err := mem.OpenFile(name, os.O_RDONLY, 0)
		if err != nil {
			t.Fatal(err)
		}
		size, err := f.Allocated()
		check(t, name, errors.Join(err, f.Close(), vfs.Reserve(disk, name, size)), nil)
	}
	return disk
}

// TestALogThatIsKeptHasItsTail: the journal forgets a removed log, so its files must be durable, whichever comes first.
func TestALogThatIsKeptHasItsTail(t *testing.T) {
	for dir, leave := range map[string]func(l *Log){
		"t-0":  func(l *Log) { l.Remove(func() {}) },
		"kept": func(l *Log) { l.Rename("kept") },
	} {
		synctest.Test(t, func(t *testing.T) {
			mem := vfs.NewMem()
			n := newNode(t, mem, nil)
			defer n.close()
			n.host("t", idT, 1)
			for range 3 {
				check(t, "append", n.append("t", 0, "x"), nil)
			}
			leave(n.log(0))
			synctest.Wait()
			check(t, "sync", mem.SyncDir("d1"), nil)
			data, _ := vfs.ReadFile(mem.CrashClone(vfs.CrashOptions{}), "d1/"+dir+"/00000000000000000000.log")
			check(t, dir, len(data), 3*len(batchOf("x")))
		})
	}
}
