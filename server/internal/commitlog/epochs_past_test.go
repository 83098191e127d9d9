package commitlog

import (
	"fmt"
	"testing"
	"time"

	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

func TestATieredLogKeepsTheEpochsBelowItsStart(t *testing.T) {
	for tiered, want := range map[bool]string{true: "[{1 0} {3 2} {6 4}]", false: "[{6 4}]"} {
		disk, c, now := vfs.NewMem(), testConfig(func(c *Config) { c.Tiered = tiered }), time.Now()
		l := newTestLog(t, disk, c)
		check := func(when, want string) {
			t.Helper()
			if got, err := l.EpochHistory(); fmt.Sprint(got) != want || err != nil {
				t.Errorf("tiered=%t, %s: %v, %v, want %s", tiered, when, got, err, want)
			}
		}
		mustAppend(t, l, plain(1, "a", "b"), 1, now)
		mustAppend(t, l, plain(1, "c", "d"), 3, now)
		if err := l.AdvanceStart(4); err != nil {
			t.Fatal(err)
		}
		mustAppend(t, l, plain(1, "e"), 6, now)
		check("at first", want)
		if epoch := noError(l.EpochAt(3)); epoch != -1 {
			t.Errorf("followers would be told of epoch %d below the start", epoch)
		}
		mustClose(t, l)
		o := testOptions(disk, c)
		o.StartOffset, o.RecoveryPoint = 4, 5
		var err error
		l, err = Open(o, now)
		if err != nil {
			t.Fatal(err)
		}
		check("after a restart", want)
		l.DropEpochsBelowStartUnlessTiered()
		check("once its settings are known", want)
		if tiered {
			c.Tiered = false
			l.SetConfig(c)
			l.DropEpochsBelowStartUnlessTiered()
			check("with settings that keep no past", "[{6 4}]")
		}
		if err := l.TruncateFullyAndStartAt(9); err != nil {
			t.Fatal(err)
		}
		check("after it has begun anew", "[]")
		mustClose(t, l)
	}
}

func TestAnEpochFileThatIsOlderThanTheStartTellsNoPast(t *testing.T) {
	for records, want := range map[bool]string{true: "[{6 9}]", false: "[{1 9}]"} {
		disk, c, now := vfs.NewMem(), testConfig(func(c *Config) { c.Tiered = true }), time.Now()
		l := newTestLog(t, disk, c)
		if err := l.TruncateFullyAndStartAt(9); err != nil {
			t.Fatal(err)
		}
		if records {
			mustAppend(t, l, plain(1, "a"), 6, now)
		}
		mustClose(t, l)
		// A crash has left the file of before the log began anew. Other epochs may lie between 1 and 6.
		if err := vfs.WriteFileAtomic(disk, l.path(EpochFile), appendEpochs(nil, []EpochEntry{{1, 0}})); err != nil {
			t.Fatal(err)
		}
		o := testOptions(disk, c)
		o.StartOffset, o.RecoveryPoint = 9, 9
		l, err := Open(o, now)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := l.EpochHistory(); fmt.Sprint(got) != want || err != nil {
			t.Errorf("records=%t: %v, %v, want %s", records, got, err, want)
		}
		mustClose(t, l)
	}
}

// Local retention can pass the saved recovery point. Only the epoch file then has the epochs between the two, without which the
// segments in object storage would seem to be of another branch.
func TestACrashKeepsTheEpochsOfDeletedSegmentsAboveTheRecoveryPoint(t *testing.T) {
	const want = "[{1 0} {3 2} {4 4} {6 6}]"
	for recoveryPoint := range int64(9) {
		for start := range int64(8) {
			disk, c := vfs.NewMem(), testConfig(func(c *Config) { c.Tiered = true })
			l := newTestLog(t, disk, c)
			for _, epoch := range []int32{1, 1, 3, 3, 4, 4, 6, 6} {
				must(t, l.Roll(t0))
				mustAppend(t, l, plain(t0.UnixMilli(), "v"), epoch, t0)
			}
			mustFlush(t, l)
			must(t, l.AdvanceStart(start))
			o := testOptions(disk, c)
			o.StartOffset, o.RecoveryPoint, o.DurableFloor = start, recoveryPoint, l.EndOffset()
			if got := fmt.Sprint(noError(noError(Open(o, t0)).EpochHistory())); got != want {
				t.Errorf("with the recovery point %d and the start %d, the epochs are %s, want %s", recoveryPoint, start, got, want)
			}
		}
	}
}

// A crash can undo the deletion of some segments and keep that of later ones.
func TestACrashKeepsTheEpochsOfAGapBelowTheStart(t *testing.T) {
	const want, start = "[{1 0} {3 2} {4 4} {6 6}]", 7
	for recoveryPoint := range int64(9) {
		for deleted := range 1 << start {
			disk, c := vfs.NewMem(), testConfig(func(c *Config) { c.Tiered = true })
			l := newTestLog(t, disk, c)
			for _, epoch := range []int32{1, 1, 3, 3, 4, 4, 6, 6} {
				must(t, l.Roll(t0))
				mustAppend(t, l, plain(t0.UnixMilli(), "v"), epoch, t0)
			}
			mustFlush(t, l)
			for base := range int64(start) {
				if deleted>>base&1 == 1 {
					must(t, disk.Remove(l.path(segment.FileName(base, segment.LogSuffix))))
				}
			}
			o := testOptions(disk, c)
			o.StartOffset, o.RecoveryPoint, o.DurableFloor = start, recoveryPoint, l.EndOffset()
			if got := fmt.Sprint(noError(noError(Open(o, t0)).EpochHistory())); got != want {
				t.Fatalf("with the recovery point %d and the deleted segments %07b, the epochs are %s, want %s", recoveryPoint, deleted, got, want)
			}
		}
	}
}
