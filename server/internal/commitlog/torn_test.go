package commitlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

func compacting(c *Config) { c.Compact = true }

// reopen opens a log as a start does, which learns the topic's policy afterwards.
func reopen(disk vfs.FS, floor int64, c Config) (*Log, error) {
	o := testOptions(disk, testConfig())
	o.PolicyUnknown, o.DurableFloor = true, floor
	l, err := Open(o, t0)
	if err != nil {
		return nil, err
	}
	l.SetConfig(c)
	return l, l.ResolveGap()
}

// appendSegments appends n records, and begins a new segment after each.
func appendSegments(t *testing.T, l *Log, n int) {
	t.Helper()
	for range n {
		mustAppend(t, l, plain(t0.UnixMilli(), "a"), 0, t0)
		if err := l.Roll(t0); err != nil {
			t.Fatal(err)
		}
	}
}

// The log has no floor, as a new or a restarted one. Whatever a power cut leaves of it has all offsets from 0 to its end.
func TestAPowerCutLeavesNoHoleInACompactedLog(t *testing.T) {
	for name, change := range map[string]func(*Log) error{
		"new":       nil,
		"truncated": func(l *Log) error { return l.TruncateTo(1) },
		"restarted": func(l *Log) error { return l.TruncateFullyAndStartAt(0) },
	} {
		t.Run(name, func(t *testing.T) {
			disk := vfs.NewMem()
			fail, dice := vfs.NewFail(disk), rand.New(rand.NewPCG(1, 2))
			l := newTestLog(t, fail, testConfig(compacting))
			if err := disk.SyncDir(path.Dir(testDir)); err != nil {
				t.Fatal(err)
			}
			if change != nil {
				appendSegments(t, l, 5)
				if mustFlush(t, l); !l.Cool() {
					t.Fatal("the log does not cool")
				}
			}
			var left []*vfs.Mem
			cutPower := func() {
				for range 30 {
					left = append(left, disk.CrashClone(vfs.CrashOptions{Rand: dice}))
				}
			}
			fail.Add(&vfs.Rule{Ops: vfs.OpSyncDir, Hook: func(vfs.Op, string) { cutPower() }})
			if change != nil {
				if err := change(l); err != nil {
					t.Fatal(err)
				}
				cutPower()
			}
			appendSegments(t, l, 3)
			cutPower()
			for _, disk := range left {
				l, err := reopen(disk, 0, testConfig(compacting))
				if err != nil {
					t.Fatal(err)
				}
				if got := len(readAll(t, l, l.StartOffset())); int64(got) != l.EndOffset() {
					t.Fatalf("the log has %d records from offset %d to %d", got, l.StartOffset(), l.EndOffset())
				}
			}
		})
	}
}

// The records that replace the truncated ones end at the same offset, so the next segment would fit behind either.
func TestAPowerCutDoesNotUndoATruncation(t *testing.T) {
	disk, dice := vfs.NewMem(), rand.New(rand.NewPCG(1, 2))
	l := newTestLog(t, disk, testConfig())
	mustAppend(t, l, plain(1, "kept"), 0, t0)
	mustAppend(t, l, plain(1, "diverged"), 0, t0)
	mustFlush(t, l)
	if err := l.TruncateTo(1); err != nil {
		t.Fatal(err)
	}
	mustAppend(t, l, plain(1, "new"), 1, t0)
	if err := l.Roll(t0); err != nil {
		t.Fatal(err)
	}
	mustAppend(t, l, plain(1, "next"), 1, t0)
	for range 100 {
		l, err := reopen(disk.CrashClone(vfs.CrashOptions{Rand: dice}), 0, testConfig())
		if err != nil {
			t.Fatal(err)
		}
		if left := fmt.Sprint(readAll(t, l, 0)); strings.Contains(left, "diverged") {
			t.Fatalf("the log has %s", left)
		}
	}
}

// Apache Kafka's compaction leaves gaps between segments, which no floor covers when the log was copied here.
func TestGapsFromElsewhereOutlastCrashes(t *testing.T) {
	disk := vfs.NewMem()
	l := newTestLog(t, disk, testConfig())
	appendSegments(t, l, 3)
	mustClose(t, l)
	entries, _ := disk.ReadDir(testDir)
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), unflushedSuffix) {
			t.Errorf("a clean stop leaves %s", e.Name())
		}
	}
	if err := disk.Remove(path.Join(testDir, segment.FileName(1, segment.LogSuffix))); err != nil {
		t.Fatal(err)
	}
	for end := int64(3); end < 6; end++ {
		l, err := reopen(disk, 0, testConfig(compacting))
		if err != nil || l.EndOffset() != end {
			t.Fatalf("the log does not open with its %d offsets: %v", end, err)
		}
		mustFlush(t, l)
		appendSegments(t, l, 1)
		disk = disk.CrashClone(vfs.CrashOptions{All: true})
	}
}

// The log has the offsets 4, 5, 8, 9, 10 and 11, and ends with a torn write.
func TestATornTailAfterGaps(t *testing.T) {
	offsets := []int64{4, 5, 8, 9, 10, 11}
	for _, c := range []struct {
		compact    bool
		floor      int64
		wrong, has int64 // the batch with that offset has another one; 0 for none
		end        int64 // -1: damaged
	}{
		{true, 10, 0, 0, 12},
		{true, 9, 0, 0, 12},
		{true, 12, 0, 0, 12},
		{true, 13, 0, 0, -1},
		{true, 11, 9, 1 << 40, -1},
		{true, 11, 9, 10, -1},
		{true, 12, 11, 1 << 40, -1},
		{true, 9, 9, 1 << 40, 9},
		{false, 10, 0, 0, -1},
	} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			disk := vfs.NewMem()
			l := newTestLog(t, disk, testConfig(compacting))
			for _, offset := range offsets {
				mustCopy(t, l, placed(offset, plain(t0.UnixMilli(), "v").batch()))
			}
			mustFlush(t, l)
			name := path.Join(testDir, segment.FileName(0, segment.LogSuffix))
			data, err := vfs.ReadFile(disk, name)
			if i := slices.Index(offsets, c.wrong); i >= 0 {
				binary.BigEndian.PutUint64(data[i*len(data)/len(offsets):], uint64(c.has))
			}
			data = append(data, make([]byte, 100)...)
			if err := errors.Join(err, vfs.WriteFile(disk, name, data)); err != nil {
				t.Fatal(err)
			}
			if !c.compact { // nothing may explain the gaps
				if err := disk.Remove(l.path(segment.FileName(l.copiedGapsBelow.Load(), gapsSuffix))); err != nil {
					t.Fatal(err)
				}
			}
			l, err = reopen(disk, c.floor, testConfig(func(config *Config) { config.Compact = c.compact }))
			if c.end >= 0 {
				if err != nil || l.EndOffset() != c.end {
					t.Fatalf("the log does not end at %d: %v", c.end, err)
				}
				return
			}
			if err == nil && l.EndOffset() == 12 {
				err = l.KnownDamage()
			}
			if after, _ := vfs.ReadFile(disk, name); !errors.Is(err, ErrDamaged) || len(after) < len(data)-100 {
				t.Errorf("%d of %d bytes are left: %v", len(after), len(data), err)
			}
		})
	}
}

// The epoch file was saved after the start had moved, and the start was not.
func TestRecordsThatACrashBringsBackKeepTheirEpochs(t *testing.T) {
	for start := int64(1); start <= 6; start++ {
		disk := vfs.NewMem()
		l := newTestLog(t, disk, testConfig())
		for epoch := range int32(3) {
			mustAppend(t, l, plain(t0.UnixMilli(), "a", "b"), epoch, t0)
		}
		mustFlush(t, l)
		l.savedStart.Store(0) // as with Options.SavesStart
		err := l.AdvanceStart(start)
		point, failed := l.PrepareCheckpoint()
		if err := errors.Join(err, failed); err != nil {
			t.Fatal(err)
		}
		o := testOptions(disk.CrashClone(vfs.CrashOptions{}), testConfig())
		o.RecoveryPoint = point
		if l, err = Open(o, t0); err != nil {
			t.Fatal(err)
		}
		for epoch := range int32(3) {
			if found, end := noError2(l.EndOffsetForEpoch(epoch)); found != epoch || end != 2*int64(epoch+1) {
				t.Errorf("after a start at %d, epoch %d is %d and ends at %d", start, epoch, found, end)
			}
		}
	}
}
