package commitlog

import (
	"context"
	"errors"
	"fmt"
	"math"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// removeFiles deletes the files of the test log whose names end with one of the suffixes.
func removeFiles(t *testing.T, disk vfs.FS, suffixes ...string) {
	t.Helper()
	entries, err := disk.ReadDir(testDir)
	for _, e := range entries {
		if slices.ContainsFunc(suffixes, func(s string) bool { return strings.HasSuffix(e.Name(), s) }) {
			err = errors.Join(err, disk.Remove(path.Join(testDir, e.Name())))
		}
	}
	if err != nil {
		t.Fatal(err)
	}
}

// salvaged repairs the test log. After any kind of start it must have exactly the records that were not reported as lost.
func salvaged(t *testing.T, disk *vfs.Mem, c Config, had []got, end int64) []Offsets {
	t.Helper()
	options := CheckOptions{DurableFloor: end, TopicID: testTopicID}
	s, err := PlanSalvage(disk, testDir, 0, options)
	if err == nil {
		err = s.Rewrite("/data/aside")
	}
	if err != nil {
		t.Fatal(err)
	}
	if again, err := PlanSalvage(disk, testDir, 0, options); err != nil || again.Needed() {
		t.Fatalf("a second plan: %+v, %v", again, err)
	}
	want := slices.DeleteFunc(slices.Clone(had), func(r got) bool {
		return slices.ContainsFunc(s.Lost, func(o Offsets) bool { return o.From <= r.offset && r.offset < o.To })
	})
	for _, clean := range []bool{true, false} {
		o := testOptions(disk.CrashClone(vfs.CrashOptions{}), c)
		o.Clean, o.DurableFloor = clean, end
		l, err := Open(o, t0)
		if err == nil {
			err = l.Scrub(context.Background(), unlimited{})
		}
		if err != nil {
			t.Fatal(err)
		}
		if have := readAll(t, l, 0); !slices.Equal(have, want) {
			t.Fatalf("lost %v, and the log has %s; want %s", s.Lost, offsets(have), offsets(want))
		}
		if next := mustAppend(t, l, plain(t0.UnixMilli(), "next"), 9, t0).FirstOffset; next != end {
			t.Fatalf("the next record gets offset %d; want %d", next, end)
		}
	}
	return s.Lost
}

func TestSalvageOfAFlippedBitLosesOneBatch(t *testing.T) {
	testrun.Sequential(t)
	disk, c, want, summary := flipLog(t)
	eachFlip(t, disk, ".log", func(t *testing.T, disk *vfs.Mem) {
		const largestBatch = 3
		if lost := salvaged(t, disk, c, want, summary.EndOffset); len(lost) != 1 || lost[0].To-lost[0].From > largestBatch {
			t.Errorf("lost %v", lost)
		}
	})
}

func TestSalvageOfMissingFiles(t *testing.T) {
	for _, row := range []struct {
		name, removed string
		end           int64
		lost          string
	}{
		{"the first segment", "00.log", 13, "[{0 10}]"},
		{"the last segment", "10.log", 13, "[{10 13}]"},
		{"all files", "", 13, "[{0 13}]"},
		{"an older copy", "nothing", 20, "[{13 20}]"},
		{"more offsets than a segment has", "nothing", 5e9, "[{13 5000000000}]"},
	} {
		t.Run(row.name, func(t *testing.T) {
			disk, c, want, _ := flipLog(t)
			removeFiles(t, disk, row.removed)
			if lost := fmt.Sprint(salvaged(t, disk, c, want, row.end)); lost != row.lost {
				t.Errorf("lost %s; want %s", lost, row.lost)
			}
		})
	}
}

func TestDeletedDerivedFilesAreRebuilt(t *testing.T) {
	for _, suffixes := range [][]string{{".snapshot"}, {"index"}, {".snapshot", "index", EpochFile}} {
		for _, start := range []string{"from the manifest", "clean", "after a crash"} {
			t.Run(fmt.Sprint(suffixes, " ", start), func(t *testing.T) {
				disk, c, _, summary := flipLog(t)
				l, open := OpenCold(testOptions(disk, c), summary), idem(9, 0, 0, "undecided")
				open.txn = true
				stable := mustAppend(t, l, open, 4, t0).FirstOffset
				summary = mustClose(t, l)
				removeFiles(t, disk, suffixes...)

				o := testOptions(disk, c)
				o.Clean, o.RecoveryPoint = start == "clean", summary.EndOffset
				l = OpenCold(o, summary)
				if start != "from the manifest" {
					var err error
					if l, err = Open(o, t0); err != nil {
						t.Fatal(err)
					}
				}
				if got := noError(l.LastStable(summary.EndOffset)); got != stable {
					t.Errorf("the last stable offset is %d; want %d", got, stable)
				}
				if aborted, err := l.AbortedTxns(0, stable); len(aborted) != 1 || err != nil {
					t.Errorf("aborted: %v, %v", aborted, err)
				}
				if !mustAppend(t, l, idem(8, 0, 2, "z"), 4, t0).Duplicate {
					t.Error("a retry is stored twice")
				}
			})
		}
	}
}

// Once a scrub has reported a false base offset in a compacted log, no read returns that batch, and none skips it silently.
func TestAMisnumberedBatchOfACompactedLogIsRefused(t *testing.T) {
	bases, reported := []int64{0, 1, 6, 7, 12, 20, 21, 29}, 0
	size := len(plain(1, "00").batch())
	for i := range len(bases) * 6 {
		disk := vfs.NewMem()
		l := newTestLog(t, disk, testConfig(func(c *Config) { c.Compact = true }))
		for _, base := range bases {
			b := record.Batch(plain(1, fmt.Sprintf("%02d", base)).batch())
			b.SetBaseOffset(base)
			b.SetLeaderEpoch(0)
			if _, err := l.AppendFollower(b, t0); err != nil {
				t.Fatal(err)
			}
		}
		mustFlush(t, l)
		written := readAll(t, l, 0)
		flip(t, disk, path.Join(testDir, segment.FileName(0, segment.LogSuffix)), (i/6*size+7)*8+i%6)
		if l.Scrub(context.Background(), unlimited{}) == nil {
			continue // it has moved within a gap
		}
		reported++
		for offset := range l.EndOffset() {
			s, err := l.Read(offset, 1<<20, math.MaxInt64, true)
			if err != nil {
				continue
			}
			first, _ := slices.BinarySearch(bases, offset)
			if have := readSlice(t, s); len(have) == 0 || !slices.Equal(have, written[first:min(first+len(have), len(written))]) {
				t.Errorf("bit %d of base offset %d: a read at %d gives %v", i%6, bases[i/6], offset, have)
			}
		}
	}
	if reported < 30 {
		t.Errorf("only %d flips were reported", reported)
	}
}
