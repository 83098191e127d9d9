package logdir

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

func batchAt(offset int64, value string) []byte {
	batch := record.Batch(batchOf(value))
	batch.SetBaseOffset(offset)
	batch.SetLeaderEpoch(0)
	return batch
}

// TestACutIsDurableBeforeTheJournalTakesItsPlace: a batch that a power cut brought back would make the segment look like another copy.
// Each case leaves the records a and b, and behind them a batch that is on the disk and was cut without a sync.
func TestACutIsDurableBeforeTheJournalTakesItsPlace(t *testing.T) {
	for name, cut := range map[string]func(*testing.T) (*node, *vfs.Mem){
		"of an append that fails during a flush": cutDuringAFlush,
		"of an append before the log cools":      cutBeforeCooling,
		"of the first append to a segment":       cutToNothing,
		"by a process that is killed":            cutBeforeAKill,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, mem := cut(t)
				n.appendAll(1, "c")
				disk := mem.CrashClone(vfs.CrashOptions{})
				n.close()
				startWhole(t, disk, []string{"a", "b", "c"})
			})
		})
	}
}

func cutDuringAFlush(t *testing.T) (*node, *vfs.Mem) {
	return cutOfAnAppend(t, func(l *commitlog.Log, refuse func()) {
		flush, _ := l.BeginFlush()
		check(t, "sync", flush.Sync(), nil)
		refuse()
		l.EndFlush(flush, nil)
	})
}

func cutBeforeCooling(t *testing.T) (*node, *vfs.Mem) {
	return cutOfAnAppend(t, func(l *commitlog.Log, refuse func()) {
		check(t, "sync", l.SyncFiles(), nil)
		refuse()
		l.Cool()
	})
}

func cutToNothing(t *testing.T) (*node, *vfs.Mem) {
	return cutOfAnAppend(t, func(l *commitlog.Log, refuse func()) {
		flush, _ := l.BeginFlush()
		check(t, "roll", errors.Join(flush.Sync(), l.Roll(time.Now())), nil)
		refuse()
		l.EndFlush(flush, nil)
		l.Cool()
	})
}

// cutOfAnAppend lets the disk fill in an append of two batches. The first one reaches the disk before it is cut off.
func cutOfAnAppend(t *testing.T, around func(l *commitlog.Log, refuse func())) (*node, *vfs.Mem) {
	mem := vfs.NewMem()
	fail := vfs.NewFail(mem)
	n := newNode(t, fail, nil)
	n.host("t", idT, 1)
	n.appendAll(1, "a")
	n.appendAll(1, "b")
	l, stale := n.log(0).log, batchAt(2, "refused")
	sync := func(_ vfs.Op, name string) {
		f, err := mem.OpenFile(name, os.O_RDWR, 0)
		check(t, "open", err, nil)
		check(t, "sync", errors.Join(f.Sync(), f.Close()), nil)
	}
	around(l, func() {
		fail.Add(&vfs.Rule{Ops: vfs.OpWrite, Path: "*.log", Bytes: int64(len(stale)), Times: 1, Err: syscall.ENOSPC})
		fail.Add(&vfs.Rule{Ops: vfs.OpTruncate, Path: "*.log", Times: 1, Hook: sync})
		_, err := l.AppendFollower(slices.Concat(stale, batchAt(3, "refused")), time.Now())
		check(t, "refused", isFull(err), true)
	})
	return n, mem
}

func cutBeforeAKill(t *testing.T) (*node, *vfs.Mem) {
	mem := vfs.NewMem()
	n := newNode(t, mem, nil)
	n.host("t", idT, 1)
	n.appendAll(1, "a")
	n.appendAll(1, "b")
	restart := func(between func()) {
		mem = killed(mem)
		n.close()
		between()
		n = newNode(t, mem, nil)
		n.host("t", idT, 1)
	}
	restart(func() {}) // a replay would sync the file
	restart(func() {
		f, err := mem.OpenFile(firstSegment, os.O_RDWR, 0)
		check(t, "open", err, nil)
		size, _ := f.Size()
		_, err = f.WriteAt(batchAt(2, "cut"), size)
		check(t, "cut", errors.Join(err, f.Sync(), f.Truncate(size), f.Close()), nil)
	})
	n.d.Checkpoint()
	return n, mem
}

// TestACutOfAWholeLogBeforeAKill: the start takes the log for a new one, and a checkpoint leaves its first flush only the batch.
func TestACutOfAWholeLogBeforeAKill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		n := newNode(t, mem, nil)
		n.host("t", idT, 1)
		mem = killed(mem)
		n.close()
		f, err := mem.OpenFile(firstSegment, os.O_RDWR|os.O_CREATE, 0o644)
		check(t, "open", err, nil)
		_, err = f.WriteAt(batchAt(0, "cut"), 0)
		check(t, "cut", errors.Join(err, f.Sync(), f.Truncate(0), f.Close()), nil)
		n = newNode(t, mem, nil)
		n.host("t", idT, 1)
		done := n.topics["t"][0].write("a/0")
		_, err = n.log(0).log.PrepareCheckpoint()
		n.d.StartSync()
		check(t, "append", errors.Join(err, <-done), nil)
		disk := mem.CrashClone(vfs.CrashOptions{})
		n.close()
		startWhole(t, disk, []string{"a"})
	})
}

// TestAnIdleLogCoolsAfterACrash: its last segment needs a sync, which no append asks for.
func TestAnIdleLogCoolsAfterACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := cutBeforeAKill(t)
		defer n.close()
		check(t, "cold", n.log(0).log.Cool(), true)
	})
}

// TestAFlippedBitMakesNoOtherCopy: the journal still fits its segment, wherever the bit is.
func TestAFlippedBitMakesNoOtherCopy(t *testing.T) {
	mem := vfs.NewMem()
	n := newNode(t, mem, nil)
	n.host("t", idT, 1)
	for _, value := range rounds(3) {
		n.appendAll(1, value)
	}
	check(t, "write", n.log(0).log.WriteBuffered(), nil)
	disk := killed(mem)
	n.close()
	whole, _ := vfs.ReadFile(disk, firstSegment)
	r, _, err := readJournal(disk, "d1", "d1")
	check(t, "read", err, nil)
	defer r.close()
	for bit := range 8 * len(whole) {
		flipped := slices.Clone(whole)
		flipped[bit/8] ^= 1 << (bit % 8)
		check(t, "flip", vfs.WriteFile(disk, firstSegment, flipped), nil)
		f, err := r.open(r.files[0], os.O_RDONLY)
		if f == nil {
			t.Fatalf("bit %d: the segment is skipped: %v", bit, err)
		}
		f.Close()
	}
}

// TestAFlippedLengthTakesNoMemory: a node that dies of its start never starts again.
func TestAFlippedLengthTakesNoMemory(t *testing.T) {
	const claimed = 32 << 20
	want, data := batchAt(0, "a"), make([]byte, claimed+1<<10)
	copy(data, want)
	data[batchLengthEnd-4] ^= claimed >> 24
	walk := batchWalk{file: bytes.NewReader(data), size: int64(len(data))}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	other, err := walk.hasOther(want, 0)
	runtime.ReadMemStats(&after)
	check(t, "another batch", fmt.Sprint(other, err), "false <nil>")
	check(t, "little memory", after.TotalAlloc-before.TotalAlloc < claimed/2, true)

	data = batchAt(0, string(data))
	walk = batchWalk{file: bytes.NewReader(data), size: int64(len(data))}
	other, err = walk.hasOther(want, 0)
	check(t, "an intact batch of that size", fmt.Sprint(other, err), "true <nil>")
}
