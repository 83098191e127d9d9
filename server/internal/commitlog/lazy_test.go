package commitlog

import (
	"fmt"
	"math"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A closedLog has segments of four offsets: a transaction of one record, its abort marker, and two more records. The segment with the
// index i has timestamps up to newestIn(i).
type closedLog struct {
	disk    *vfs.Mem
	fail    *vfs.Fail
	config  Config
	summary Summary
}

const offsetsPerSegment = 4

func baseOf(i int) int64   { return int64(i) * offsetsPerSegment }
func newestIn(i int) int64 { return t0.UnixMilli() + int64(i+1)*1000 }

func fileOf(i int, suffix string) string {
	return path.Join(testDir, segment.FileName(baseOf(i), suffix))
}

func newClosedLog(t *testing.T, segments int) *closedLog {
	c := &closedLog{disk: vfs.NewMem(), config: testConfig(func(c *Config) { c.IndexIntervalBytes = 1 })}
	c.fail = vfs.NewFail(c.disk)
	l := newTestLog(t, c.disk, c.config)
	for i := range segments {
		if err := l.Roll(t0); err != nil {
			t.Fatal(err)
		}
		txn := idem(7, 0, int32(i), "aborted")
		txn.txn = true
		mustAppend(t, l, txn, 1, t0)
		if _, err := l.Append(marker(7, 0, false, 1), AppendOptions{LeaderEpoch: 1, Origin: Coordinator, ProduceVersion: 12}, t0); err != nil {
			t.Fatal(err)
		}
		mustAppend(t, l, plain(newestIn(i)-1, "a"), 1, t0)
		mustAppend(t, l, plain(newestIn(i), "b"), 1, t0)
	}
	c.summary = mustClose(t, l)
	return c
}

func (c *closedLog) cold() *Log { return OpenCold(testOptions(c.fail, c.config), c.summary) }

// flipLast inverts the lowest bit of the byte that lies that far before the end of a file.
func (c *closedLog) flipLast(t *testing.T, name string, back int) {
	info, err := c.disk.Stat(name)
	if err != nil {
		t.Fatal(err)
	}
	flip(t, c.disk, name, 8*(int(info.Size())-back))
}

// readsOf counts the reads of any file during f.
func (c *closedLog) readsOf(f func()) int {
	reads := &vfs.Rule{Ops: vfs.OpRead}
	c.fail.Add(reads)
	f()
	return c.fail.Hits(reads)
}

func TestReadsDoNotGrowWithTheSegmentsThatARequestLeavesAlone(t *testing.T) {
	for name, request := range map[string]func(*testing.T, *closedLog){
		"the first append": func(t *testing.T, c *closedLog) { mustAppend(t, c.cold(), plain(t0.UnixMilli(), "c"), 1, t0) },
		"the first read":   func(t *testing.T, c *closedLog) { readAll(t, c.cold(), c.summary.EndOffset-1) },
		"a clean start without a summary": func(t *testing.T, c *closedLog) {
			o := testOptions(c.fail, c.config)
			o.Clean = true
			if _, err := Open(o, t0); err != nil {
				t.Fatal(err)
			}
		},
		"a truncation": func(t *testing.T, c *closedLog) {
			if err := c.cold().TruncateTo(c.summary.EndOffset - offsetsPerSegment - 1); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			reads := func(segments int) int {
				c := newClosedLog(t, segments)
				return c.readsOf(func() { request(t, c) })
			}
			if few, many := reads(5), reads(50); few == 0 || many > few {
				t.Errorf("%d reads with 5 segments, and %d with 50", few, many)
			}
		})
	}
}

// usesOfTimestamps has each request that needs the greatest timestamp of an old segment. The log has ten segments.
var usesOfTimestamps = map[string]func(l *Log) (got, want int64, err error){
	"retention by time": func(l *Log) (int64, int64, error) {
		c := l.Config()
		c.RetentionMs = 1
		l.SetConfig(c)
		_, err := l.Retain(time.UnixMilli(newestIn(7)), l.EndOffset())
		return l.StartOffset(), baseOf(7), err
	},
	"a new log start": func(l *Log) (int64, int64, error) {
		err := l.AdvanceStart(baseOf(3))
		return l.summary().OldestTimestamp, newestIn(3), err
	},
	"a truncation inside a segment": func(l *Log) (int64, int64, error) {
		err := l.TruncateTo(baseOf(4) - 1)
		return l.summary().MaxTimestamp, newestIn(3) - 1, err
	},
	"a truncation, and the roll of an idle segment": func(l *Log) (int64, int64, error) {
		err := l.TruncateTo(baseOf(4) - 1)
		if err == nil {
			err = l.RollIfOlderThan(newestIn(3), l.EndOffset(), t0)
		}
		return int64(l.NumSegments()), 5, err
	},
	"a search by timestamp": func(l *Log) (int64, int64, error) {
		at, _, err := l.OffsetForTimestamp(newestIn(8), l.EndOffset())
		return at.Offset, baseOf(9) - 1, err
	},
	"a search for the greatest timestamp": func(l *Log) (int64, int64, error) {
		at, _, err := l.MaxTimestampOffset(baseOf(9))
		return at.Timestamp, newestIn(8), err
	},
	"the list for tiered storage": func(l *Log) (int64, int64, error) {
		closed, err := l.ClosedSegmentsFrom(0)
		if err != nil {
			return 0, 0, err
		}
		return closed[3].Newest, newestIn(3), nil
	},
	"min.compaction.lag.ms": func(l *Log) (int64, int64, error) {
		c := l.Config()
		c.MinCompactionLagMs = 1
		l.SetConfig(c)
		cleanable, err := l.Cleanable(0, l.EndOffset(), time.UnixMilli(newestIn(7)))
		return cleanable.Bound, baseOf(7), err
	},
}

func TestEveryUseOfATimestampRebuildsACorruptIndex(t *testing.T) {
	timeEntry := func(t *testing.T, c *closedLog, i int) { c.flipLast(t, fileOf(i, segment.TimeIndexSuffix), 7) }
	for corruption, corrupt := range map[string]func(t *testing.T, c *closedLog, i int){
		"the last time entry":   timeEntry,
		"the last offset entry": func(t *testing.T, c *closedLog, i int) { c.flipLast(t, fileOf(i, segment.IndexSuffix), 3) },
	} {
		for name, use := range usesOfTimestamps {
			t.Run(corruption+"/"+name, func(t *testing.T) {
				c := newClosedLog(t, 10)
				for i := 1; i < 9; i++ {
					corrupt(t, c, i)
				}
				l := c.cold()
				if got, want, err := use(l); err != nil || got != want {
					t.Fatalf("got %d (%v), want %d", got, err, want)
				}
				mustAppend(t, l, plain(t0.UnixMilli(), "c"), 1, t0)
				mustClose(t, l)
			})
		}
	}
}

// With timestamps that do not ascend, the check of a time index reads most of its segment. Appends wait for Log.mu.
func TestRetentionChecksTimeIndexesWithoutBlockingAppends(t *testing.T) {
	const batches = 400
	c := &closedLog{disk: vfs.NewMem(), config: testConfig(func(c *Config) { c.SegmentBytes, c.RetentionMs = 1<<30, 1 })}
	c.fail = vfs.NewFail(c.disk)
	l := newTestLog(t, c.disk, c.config)
	for i := range int64(batches) {
		mustAppend(t, l, plain(t0.UnixMilli()-i, strings.Repeat("x", 10_000)), 1, t0)
	}
	if err := l.Roll(t0); err != nil {
		t.Fatal(err)
	}
	c.summary = mustClose(t, l)

	l, blocking := c.cold(), 0
	c.fail.Add(&vfs.Rule{Ops: vfs.OpRead, Path: fileOf(0, segment.LogSuffix), Hook: func(vfs.Op, string) {
		if l.mu.TryLock() {
			l.mu.Unlock()
		} else {
			blocking++
		}
	}})
	if _, err := l.Retain(t0.Add(time.Hour), batches); err != nil || l.StartOffset() != batches {
		t.Fatalf("the log starts at %d (%v), want %d", l.StartOffset(), err, batches)
	}
	if blocking > 2 {
		t.Errorf("%d reads of the segment have blocked appends", blocking)
	}
}

// Retention is what frees a full disk, so it must not depend on writing the rebuilt index.
func TestRetentionPassesACorruptIndexOnAFullDisk(t *testing.T) {
	c := newClosedLog(t, 10)
	c.flipLast(t, fileOf(3, segment.TimeIndexSuffix), 7)
	c.fail.Add(&vfs.Rule{Ops: vfs.OpWrite, Err: syscall.ENOSPC})
	if got, want, err := usesOfTimestamps["retention by time"](c.cold()); err != nil || got != want {
		t.Errorf("the log starts at %d (%v), want %d", got, err, want)
	}
}

func TestNoReaderSeesTheTimestampOfAPartlyRebuiltIndex(t *testing.T) {
	c := newClosedLog(t, 3)
	l := c.cold()
	segs, err := l.segmentsFrom(baseOf(1))
	if err != nil {
		t.Fatal(err)
	}
	var readers sync.WaitGroup
	must(t, segs[0].BeginIndexRebuild())
	c.fail.Add(&vfs.Rule{Ops: vfs.OpRead, Path: fileOf(1, segment.LogSuffix), Hook: func(vfs.Op, string) {
		done := make(chan struct{})
		readers.Go(func() {
			defer close(done)
			if times, err := l.timesOf(segs[0]); err != nil || times.largest != newestIn(1) {
				t.Errorf("a reader got %+v (%v), want %d", times, err, newestIn(1))
			}
		})
		select { // a reader that does not wait for the rebuild gets its chance
		case <-done:
		case <-time.After(5 * time.Millisecond):
		}
	}})
	_, err = segs[0].Reindex(1)
	readers.Wait()
	if err != nil {
		t.Fatal(err)
	}
}

func TestACorruptTransactionIndexIsRebuiltAtItsFirstUse(t *testing.T) {
	for name, truncate := range map[string]int64{"a read": math.MaxInt64, "a truncation": baseOf(4) - 1} {
		for entry, bit := range map[string]int{"its version": 0, "the sign of its last offset": 8*(segment.TxnEntryBytes-16) + 7} {
			t.Run(name+"/"+entry, func(t *testing.T) {
				c := newClosedLog(t, 10)
				want, err := c.cold().AbortedTxns(0, c.summary.EndOffset)
				if err != nil || len(want) != 10 {
					t.Fatal(want, err)
				}
				for i := 1; i < 9; i++ {
					flip(t, c.disk, fileOf(i, segment.TxnIndexSuffix), bit)
				}
				l := c.cold()
				if err := l.TruncateTo(truncate); err != nil {
					t.Fatal(err)
				}
				want = slices.DeleteFunc(want, func(a AbortedTxn) bool { return a.LastOffset >= truncate })
				if got, err := l.AbortedTxns(0, l.EndOffset()); err != nil || !slices.Equal(got, want) {
					t.Errorf("got %v (%v), want %v", got, err, want)
				}
				mustClose(t, l)
				checkClean(t, c.disk)
			})
		}
	}
}

// A caller that asked the segment itself would take a corrupt index for a failure of the log.
func TestTimestampsOfSegmentsAreReadInOnePlace(t *testing.T) {
	names, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	call := regexp.MustCompile(`\.(MaxTime|LargestTimestamp)\(\)`)
	var found []string
	for _, name := range names {
		source, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if n := len(call.FindAll(source, -1)); n > 0 && !strings.HasSuffix(name, "_test.go") {
			found = append(found, fmt.Sprintf("%s: %d", name, n))
		}
	}
	if want := []string{"index_rebuild.go: 2"}; !slices.Equal(found, want) {
		t.Errorf("the calls are in %v, want %v; use Log.timesOf or Log.timesOfLocked", found, want)
	}
}
