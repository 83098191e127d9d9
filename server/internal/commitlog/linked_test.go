package commitlog

import (
	"errors"
	"math"
	"os"
	"slices"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// placed gives a batch its offset, in leader epoch 0.
func placed(offset int64, batch []byte) []byte {
	record.Batch(batch).SetBaseOffset(offset)
	record.Batch(batch).SetLeaderEpoch(0)
	return batch
}

func mustCopy(t *testing.T, l *Log, batches ...[]byte) {
	t.Helper()
	if _, err := l.LinkWriter(0).Append(slices.Concat(batches...), t0); err != nil {
		t.Fatal(err)
	}
}

// restarted closes a log and opens it again.
func restarted(t *testing.T, fsys vfs.FS, l *Log) *Log {
	return OpenCold(testOptions(fsys, l.Config()), mustClose(t, l))
}

// openedLog has two batches of producer 1 and an open transaction of producer 2, then its marker and the opened record at offset 4.
func openedLog(t *testing.T, fsys vfs.FS) *Log {
	l, open := newTestLog(t, fsys, testConfig()), idem(2, 0, 0, "t")
	open.txn = true
	mustCopy(t, l, placed(0, idem(1, 0, 0, "a").batch()), placed(1, idem(1, 0, 1, "b").batch()), placed(2, open.batch()))
	for _, want := range []int{1, 0} { // the second call appends nothing
		if aborted, end, err := l.PromoteLinked(9, "source", 0, t0); aborted != want || end != 5 || err != nil {
			t.Fatalf("open: %d aborted, end %d, %v", aborted, end, err)
		}
	}
	return l
}

func TestProducersBeforeAnOpenedRecordAreNoHistory(t *testing.T) {
	fsys := vfs.NewMem()
	l := openedLog(t, fsys)
	mustAppend(t, l, idem(1, 0, 0, "x"), 9, t0)
	l = restarted(t, fsys, l) // from a snapshot, and the batches before it
	if info := mustAppend(t, l, idem(1, 0, 1, "y"), 9, t0); info.Duplicate || info.FirstOffset != 6 {
		t.Errorf("a batch with the id and sequence of one of the source: %+v", info)
	}
}

func TestAFollowerForgetsItsProducersAtAnOpenedRecord(t *testing.T) {
	l := newTestLog(t, vfs.NewMem(), testConfig())
	mustCopy(t, l, placed(0, idem(1, 0, 0, "a").batch()))
	mustCopy(t, l, record.AppendOpened(nil, 1, 9, "source", 0, t0.UnixMilli()))
	if all := l.Producers(); len(all) != 0 {
		t.Errorf("it knows %v", all)
	}
}

func TestCuttingAnOpenedRecordBringsTheProducersBack(t *testing.T) {
	for _, restart := range []bool{false, true} {
		fsys := vfs.NewMem()
		l := openedLog(t, fsys)
		if restart {
			l = restarted(t, fsys, l)
		}
		if n := len(l.Producers()); n != 0 {
			t.Fatalf("restart %v: %d producers after the opened record", restart, n)
		}
		if err := l.TruncateTo(3); err != nil {
			t.Fatal(err)
		}
		if first, open := noError2(l.FirstUnstable()); first != 2 || !open {
			t.Errorf("restart %v: the open transaction begins at %d, %v", restart, first, open)
		}
	}
}

func TestAnOpenedRecordEmptiesTheFileOfProducers(t *testing.T) {
	l := newTestLog(t, vfs.NewMem(), testConfig())
	for id := range int64(producersInMemory + 10) {
		s := idem(id, 0, 0, "a")
		s.txn = id < 5
		mustCopy(t, l, placed(id, s.batch()))
	}
	if aborted, _, err := l.PromoteLinked(9, "", 0, t0); aborted != 5 || err != nil {
		t.Fatalf("%d aborted, %v", aborted, err)
	}
	if info := mustAppend(t, l, idem(7, 0, 0, "x"), 9, t0); info.Duplicate || len(l.Producers()) != 1 {
		t.Errorf("%+v, %d producers", info, len(l.Producers()))
	}
}

func TestCompactionKeepsAnOpenedRecord(t *testing.T) {
	l := openedLog(t, vfs.NewMem())
	l.SetConfig(testConfig(func(c *Config) { c.Compact, c.TombstoneRetention = true, 0 }))
	for round := range 3 {
		mustAppend(t, l, plain(t0.UnixMilli(), "x"), 9, t0)
		err := l.Roll(t0)
		if mustFlush(t, l); err == nil {
			_, err = l.Clean(t.Context(), CleanOptions{Limit: l.EndOffset(), Now: t0.AddDate(0, 0, round)})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if all := readAll(t, l, 0); len(all) != 2 || all[0].offset != 4 {
		t.Errorf("compaction has left %v", all)
	}
}

func TestCopiedGaps(t *testing.T) {
	batch := func(offset int64) []byte { return placed(offset, plain(t0.UnixMilli(), "v").batch()) }
	recovered := func(fsys *vfs.Mem, floor int64) (*Log, error) {
		o := testOptions(fsys.CrashClone(vfs.CrashOptions{}), testConfig())
		o.DurableFloor = floor
		return Open(o, t0)
	}
	t.Run("outlast cleanup.policy=compact", func(t *testing.T) {
		fsys := vfs.NewMem()
		l := newTestLog(t, fsys, testConfig(func(c *Config) { c.Compact = true }))
		mustCopy(t, l, batch(3))
		mustCopy(t, l, batch(4), batch(90))
		mustFlush(t, l)
		l, err := recovered(fsys, 91)
		if err != nil {
			t.Fatal(err)
		}
		if all := readAll(t, l, 0); len(all) != 3 {
			t.Errorf("read %v", all)
		}
	})
	t.Run("are no damage in a follower whose topic is no longer compacted", func(t *testing.T) {
		l := newTestLog(t, vfs.NewMem(), testConfig(func(c *Config) { c.Compact = true }))
		if _, err := l.AppendFollower(slices.Concat(batch(0), batch(7)), t0); err != nil {
			t.Fatal(err)
		}
		l.SetConfig(testConfig())
		l.VerifyReadsAt(0)
		if all := readAll(t, l, 0); len(all) != 2 || l.Damaged() {
			t.Errorf("read %v; damaged: %t", all, l.Damaged())
		}
	})
	t.Run("do not excuse a lost segment", func(t *testing.T) {
		fsys := vfs.NewMem()
		l := newTestLog(t, fsys, testConfig())
		for _, offset := range []int64{3, 7, 11} {
			mustCopy(t, l, batch(offset))
			l.Roll(t0)
		}
		mustFlush(t, l)
		if err := errors.Join(fsys.Remove(l.path(segment.FileName(4, segment.LogSuffix))), fsys.SyncDir(testDir)); err != nil {
			t.Fatal(err)
		}
		if _, err := recovered(fsys, 12); !errors.Is(err, ErrDamaged) {
			t.Errorf("open: %v", err)
		}
	})
	t.Run("leave no file in a log without them", func(t *testing.T) {
		fsys := vfs.NewMem()
		l := newTestLog(t, fsys, testConfig())
		mustCopy(t, l, batch(0), batch(1))
		if _, err := fsys.Stat(l.path(segment.FileName(2, gapsSuffix))); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("stat: %v", err)
		}
	})
	t.Run("may span more offsets than a segment", func(t *testing.T) {
		fsys := vfs.NewMem()
		l := newTestLog(t, fsys, testConfig())
		mustCopy(t, l, batch(0), batch(math.MaxInt32), batch(math.MaxInt32+9))
		if all := readAll(t, l, 0); len(all) != 3 || l.NumSegments() != 2 {
			t.Errorf("read %v from %d segments", all, l.NumSegments())
		}
		mustClose(t, l)
		checkClean(t, fsys)
	})
}
