package commitlog

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestFlushWhileEpochsAreSaved: a batch is not durable before the epoch file has its epoch, also when it is a checkpoint that
// is writing the file. After a power loss the batch would contradict the file, and be taken for damaged.
func TestFlushWhileEpochsAreSaved(t *testing.T) {
	fail := vfs.NewFail(vfs.NewMem())
	l := newTestLog(t, fail, testConfig())
	mustAppend(t, l, plain(t0.UnixMilli(), "a"), 0, t0)
	mustFlush(t, l)
	if err := l.AssignEpoch(1, l.EndOffset()); err != nil {
		t.Fatal(err)
	}
	saved := &vfs.Rule{Ops: vfs.OpSync, Path: EpochFile + "*", Times: 1, Hook: func(vfs.Op, string) {
		mustAppend(t, l, plain(t0.UnixMilli(), "b"), 1, t0)
		if _, ok := journaled(t, l); ok {
			t.Error("a journal would do for a batch whose epoch no file has")
		}
	}}
	fail.Add(saved)
	if _, err := l.PrepareCheckpoint(); err != nil {
		t.Fatal(err)
	}
	if fail.Hits(saved) == 0 {
		t.Fatal("the epoch file was not written")
	}
	if _, ok := journaled(t, l); !ok {
		t.Error("with the epoch in its file a journal does not do")
	}
}

// TestRetentionUnderAFlush: a segment that retention takes out and unlinks before a flush comes to it is missed by nobody.
func TestRetentionUnderAFlush(t *testing.T) {
	l := newTestLog(t, vfs.NewMem(), testConfig(func(c *Config) { c.SegmentBytes, c.FileDeleteDelay = 100, 0 }))
	for range 3 {
		mustAppend(t, l, plain(t0.UnixMilli(), "a"), 0, t0)
	}
	f, _ := l.BeginFlush()
	if err := l.AdvanceStart(2); err != nil {
		t.Fatal(err)
	}
	for range 2 { // the first one finds the new names, the second one unlinks
		if _, err := l.Retain(t0.Add(time.Second), 3); err != nil {
			t.Fatal(err)
		}
	}
	if _, waits := l.NextRetention(); waits {
		t.Fatal("the segments are still there")
	}
	err := f.Sync()
	if l.EndFlush(f, err); err != nil || l.Flushed() != 3 {
		t.Errorf("flushed to %d, %v", l.Flushed(), err)
	}
	mustAppend(t, l, plain(t0.UnixMilli(), "a"), 0, t0)
	mustFlush(t, l)
}

// TestFlushOfALogThatCooled: a flush that ends after the log has cooled and was woken says nothing of the log as it is now:
// what it knows of the directory's entries is of other ones.
func TestFlushOfALogThatCooled(t *testing.T) {
	l := newTestLog(t, vfs.NewMem(), testConfig(func(c *Config) { c.SegmentBytes = 100 }))
	for range 4 {
		mustAppend(t, l, plain(t0.UnixMilli(), "a"), 0, t0)
	}
	late, _ := l.BeginFlush()
	mustFlush(t, l)
	if !l.Cool() {
		t.Fatal("the log does not cool")
	}
	readAll(t, l, 0)
	l.EndFlush(late, late.Sync())
	mustAppend(t, l, plain(t0.UnixMilli(), "a"), 0, t0)
	for range 4 { // a new segment each time
		f, _ := l.BeginFlush()
		if !f.syncDir {
			t.Error("a flush leaves out the name of a new segment")
		}
		l.EndFlush(f, f.Sync())
		mustAppend(t, l, plain(t0.UnixMilli(), "a"), 0, t0)
	}
	mustFlush(t, l)
	if !l.Cool() {
		t.Error("the log does not cool any more")
	}
}

// TestRollWritesWhatIsHeld: a kill leaves no hole between a segment and the next one, which a compacted log would take for what
// compaction left.
func TestRollWritesWhatIsHeld(t *testing.T) {
	disk := vfs.NewMem()
	l := newTestLog(t, disk, testConfig(func(c *Config) { c.SegmentBytes = 200 }))
	for l.NumSegments() < 2 {
		if _, err := l.Append(plain(t0.UnixMilli(), "a").batch(), AppendOptions{ProduceVersion: 12, MayBuffer: true}, t0); err != nil {
			t.Fatal(err)
		}
	}
	first := l.hot.segs[0]
	info, err := disk.Stat(first.Log.Path())
	if err != nil || info.Size() != first.Size() {
		t.Errorf("the file of the first segment has %d bytes of %d, %v", info.Size(), first.Size(), err)
	}
}

// TestSnapshotsOnAThinVolume: on a volume that finds out at a sync that it is full, a second sync of the same file succeeds and
// brings nothing to the disk. A producer is known after a power loss all the same, when the batches that its snapshot stands for
// are deleted.
func TestSnapshotsOnAThinVolume(t *testing.T) {
	mem := vfs.NewMem()
	fail := vfs.NewFail(mem)
	c := testConfig(func(c *Config) { c.SegmentBytes, c.RetentionBytes, c.FileDeleteDelay = 200, 200, 0 })
	l := newTestLog(t, fail, c)
	fail.Add(&vfs.Rule{Ops: vfs.OpSync, Path: testDir + "/*.snapshot", Times: 1, Err: syscall.ENOSPC})
	fail.Add(&vfs.Rule{Ops: vfs.OpSync, Path: testDir + "/*.snapshot", Lie: true})
	last := idem(7, 0, 0, "the last batch of the producer")
	mustAppend(t, l, last, 1, t0)
	for range 8 {
		mustAppend(t, l, plain(t0.UnixMilli(), strings.Repeat("x", 60)), 1, t0)
		mustFlush(t, l)
		l.PrepareCheckpoint()
	}
	for range 3 {
		if _, err := l.Retain(t0, l.EndOffset()); err != nil && !IsFull(err) {
			t.Fatal(err)
		}
		l.PrepareCheckpoint()
	}
	if l.StartOffset() == 0 {
		t.Fatal("nothing was deleted")
	}
	o := testOptions(mem.CrashClone(vfs.CrashOptions{}), c)
	o.DurableFloor, o.RecoveryPoint, o.StartOffset = l.Flushed(), l.RecoveryPoint(), l.StartOffset()
	l, err := Open(o, t0)
	if err != nil {
		t.Fatal(err)
	}
	if again := mustAppend(t, l, last, 1, t0); !again.Duplicate {
		t.Errorf("the producer's last batch was appended a second time: %+v", again)
	}
}
