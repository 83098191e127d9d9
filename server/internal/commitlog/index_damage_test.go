package commitlog

import (
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// An indexedLog is a closed log with transactions and with timestamps out of order, which was truncated once and has grown again.
type indexedLog struct {
	dice    *rand.Rand
	disk    *vfs.Mem
	earlier []*vfs.Mem // copies of the disk from earlier checkpoints, some from before the truncation
	config  Config
	summary Summary
	records []got // by offset
	aborted []AbortedTxn
	bases   []int64
}

func newIndexedLog(t *testing.T, seed uint64) *indexedLog {
	x := &indexedLog{dice: rand.New(rand.NewPCG(seed, 0)), disk: vfs.NewMem()}
	x.config = testConfig(func(c *Config) { c.SegmentBytes, c.IndexIntervalBytes = 1500, 100 })
	l := newTestLog(t, x.disk, x.config)
	producer, newest := int64(0), t0.UnixMilli()
	grow := func(steps int) {
		for range steps {
			newest += 10
			mustAppend(t, l, plain(newest-x.dice.Int64N(2)*x.dice.Int64N(100), "v"), 1, t0)
			if x.dice.IntN(3) == 0 {
				producer++
				txn := idem(producer, 0, 0, "in a transaction")
				txn.txn = true
				mustAppend(t, l, txn, 1, t0)
				end := marker(producer, 0, x.dice.IntN(3) == 0, 1)
				_, err := l.Append(end, AppendOptions{LeaderEpoch: 1, Origin: Coordinator, ProduceVersion: 12}, t0)
				must(t, err)
			}
			if x.dice.IntN(4) == 0 {
				mustFlush(t, l)
				must(t, l.checkpoint())
				x.earlier = append(x.earlier, x.disk.CrashClone(vfs.CrashOptions{All: true}))
			}
		}
	}
	grow(30)
	must(t, l.TruncateTo(l.EndOffset()-12))
	grow(20)
	var err error
	x.records = readAll(t, l, 0)
	x.aborted, err = l.AbortedTxns(0, l.EndOffset())
	must(t, err)
	for _, seg := range l.hot.segs {
		x.bases = append(x.bases, seg.Base)
	}
	x.summary = mustClose(t, l)
	return x
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// indexKinds has the width of an entry for each kind of index.
var indexKinds = map[string]int{segment.IndexSuffix: 8, segment.TimeIndexSuffix: 12, segment.TxnIndexSuffix: segment.TxnEntryBytes}

// indexDamages return what becomes of the file name, whose content is data. at is the position of one of its entries. nil removes it.
var indexDamages = map[string]func(x *indexedLog, name string, data []byte, at, width int) []byte{
	"zeroed": func(_ *indexedLog, _ string, data []byte, _, _ int) []byte { return make([]byte, len(data)) },
	"zeroed at its end": func(_ *indexedLog, _ string, data []byte, at, _ int) []byte {
		clear(data[at:])
		return data
	},
	"zeroed in its middle": func(_ *indexedLog, _ string, data []byte, at, width int) []byte {
		clear(data[at:min(at+2*width, len(data))])
		return data
	},
	"emptied":             func(*indexedLog, string, []byte, int, int) []byte { return []byte{} },
	"cut at an entry":     func(_ *indexedLog, _ string, data []byte, at, _ int) []byte { return data[:at] },
	"cut inside an entry": func(_ *indexedLog, _ string, data []byte, at, width int) []byte { return data[:at+width/2] },
	"missing":             func(*indexedLog, string, []byte, int, int) []byte { return nil },
	"stale": func(x *indexedLog, name string, data []byte, _, _ int) []byte {
		for _, i := range x.dice.Perm(len(x.earlier)) {
			if old, err := vfs.ReadFile(x.earlier[i], name); err == nil && !slices.Equal(old, data) {
				return old
			}
		}
		return data
	},
}

// waysToOpen has each way in which a log is loaded from its files.
var waysToOpen = map[string]func(x *indexedLog, o Options) (*Log, error){
	"from its summary": func(x *indexedLog, o Options) (*Log, error) { return OpenCold(o, x.summary), nil },
	"after a clean shutdown": func(_ *indexedLog, o Options) (*Log, error) {
		o.Clean = true
		return Open(o, t0)
	},
	"after a crash": func(x *indexedLog, o Options) (*Log, error) {
		o.RecoveryPoint = x.summary.EndOffset
		return Open(o, t0)
	},
}

// indexUses check one use of the indexes against the records of the log. Each runs on a log of its own, so that it cannot profit from
// a rebuild by another. segment is the index of the damaged segment.
var indexUses = map[string]func(t *testing.T, x *indexedLog, l *Log, segment int){
	"retention":      checkOnlyExpiredRecordsAreDeleted,
	"read_committed": func(t *testing.T, x *indexedLog, l *Log, _ int) { checkCommittedReads(t, x, l) },
	"searches":       func(t *testing.T, x *indexedLog, l *Log, _ int) { checkSearches(t, l, x.records) },
	"the list for tiered storage": func(t *testing.T, x *indexedLog, l *Log, _ int) {
		closed, err := l.ClosedSegmentsFrom(0)
		must(t, err)
		for _, c := range closed {
			if want := newestOf(x.records[c.Base:c.End]).ts; c.Newest != want {
				t.Errorf("the segment %d has the timestamp %d, want %d", c.Base, c.Newest, want)
			}
		}
	},
	"appends, and searches after a restart": func(t *testing.T, x *indexedLog, l *Log, _ int) {
		checkSearchesAfterAppends(t, x, l, x.records)
	},
	"a truncation, and searches after a restart": func(t *testing.T, x *indexedLog, l *Log, i int) {
		end := x.endOf(i) - 1
		must(t, l.TruncateTo(end))
		checkSearchesAfterAppends(t, x, l, x.records[:end])
	},
}

func (x *indexedLog) endOf(i int) int64 {
	if i+1 < len(x.bases) {
		return x.bases[i+1]
	}
	return x.summary.EndOffset
}

// newestOf returns the first record with the greatest timestamp.
func newestOf(records []got) got {
	return slices.MaxFunc(records, func(a, b got) int { return int(a.ts - b.ts) })
}

// checkOnlyExpiredRecordsAreDeleted lets all records expire that are older than the newest one of a segment.
func checkOnlyExpiredRecordsAreDeleted(t *testing.T, x *indexedLog, l *Log, i int) {
	oldestKept := newestOf(x.records[x.bases[i]:x.endOf(i)]).ts
	c := l.Config()
	c.RetentionMs = 1
	l.SetConfig(c)
	l.Wake()
	_, err := l.Retain(time.UnixMilli(oldestKept+c.RetentionMs), l.EndOffset())
	must(t, err)
	first := slices.IndexFunc(x.records, func(r got) bool { return r.ts >= oldestKept })
	next, _ := slices.BinarySearch(x.bases, int64(first)+1)
	if want := x.bases[next-1]; l.StartOffset() != want {
		t.Errorf("retention has deleted up to offset %d, want %d", l.StartOffset(), want)
	}
}

func checkCommittedReads(t *testing.T, x *indexedLog, l *Log) {
	for _, r := range x.records {
		s, aborted, err := l.ReadIsolated(r.offset, 1, l.EndOffset(), true, kafka.ReadCommitted)
		must(t, err)
		want := slices.DeleteFunc(slices.Clone(x.aborted), func(a AbortedTxn) bool { return a.FirstOffset > r.offset || a.LastOffset < r.offset })
		if read := readSlice(t, s); !slices.Equal(read, []got{r}) || !slices.Equal(aborted, want) {
			t.Fatalf("a read returns %v and the aborted transactions %v, want %v and %v", read, aborted, r, want)
		}
	}
}

func checkSearches(t *testing.T, l *Log, records []got) {
	at, _, err := l.MaxTimestampOffset(l.EndOffset())
	if want := newestOf(records); err != nil || at.Offset != want.offset {
		t.Errorf("the greatest timestamp is at offset %d (%v), want %d", at.Offset, err, want.offset)
	}
	for _, r := range records {
		want := slices.IndexFunc(records, func(o got) bool { return o.ts >= r.ts })
		if at, found, err := l.OffsetForTimestamp(r.ts, l.EndOffset()); err != nil || !found || at.Offset != int64(want) {
			t.Fatalf("the timestamp %d is at offset %d (%t, %v), want %d", r.ts, at.Offset, found, err, want)
		}
	}
}

// checkSearchesAfterAppends appends records just below the newest one. In an incomplete time index, their entries would hide the gap.
func checkSearchesAfterAppends(t *testing.T, x *indexedLog, l *Log, records []got) {
	c := l.Config()
	c.SegmentBytes *= 2
	l.SetConfig(c)
	ts := newestOf(records).ts - 1
	for range 3 {
		records = append(slices.Clip(records), got{offset: l.EndOffset(), ts: ts})
		mustAppend(t, l, plain(ts, "late"), 1, t0)
	}
	summary := mustClose(t, l)
	checkSearches(t, OpenCold(testOptions(l.fs(), x.config), summary), records)
}

// Whichever index is damaged in whichever way, no unexpired record is deleted, no aborted record is served, and searches stay right.
func TestNoDeletionOrAnswerRestsOnADamagedIndex(t *testing.T) {
	testrun.Sequential(t)
	for seed := range testrun.Size[uint64](1, 4) {
		for suffix, width := range indexKinds {
			for how, damage := range indexDamages {
				x := newIndexedLog(t, seed)
				for i, base := range x.bases {
					name := path.Join(testDir, segment.FileName(base, suffix))
					data, _ := vfs.ReadFile(x.disk, name)
					if len(data) == 0 {
						continue
					}
					damaged := x.disk.CrashClone(vfs.CrashOptions{All: true})
					if data = damage(x, name, data, width*x.dice.IntN(len(data)/width), width); data == nil {
						must(t, damaged.Remove(name))
					} else {
						must(t, vfs.WriteFile(damaged, name, data))
					}
					t.Run(fmt.Sprintf("seed %d/%d%s/%s", seed, base, suffix, how), func(t *testing.T) { x.checkEveryUse(t, damaged, i) })
				}
			}
		}
	}
}

func (x *indexedLog) checkEveryUse(t *testing.T, damaged *vfs.Mem, segment int) {
	for _, f := range Check(damaged, testDir, CheckOptions{}).Findings {
		if f.Severity != SeverityRebuildable || strings.Contains(f.Problem, "unless") {
			t.Errorf("Check reports %v", f)
		}
	}
	for way, open := range waysToOpen {
		for use, check := range indexUses {
			t.Run(way+"/"+use, func(t *testing.T) {
				l, err := open(x, testOptions(damaged.CrashClone(vfs.CrashOptions{All: true}), x.config))
				must(t, err)
				check(t, x, l, segment)
			})
		}
	}
}

// cutTimeIndex leaves the time index of a segment only its first entry.
func (c *closedLog) cutTimeIndex(t *testing.T, i int) {
	data, err := vfs.ReadFile(c.disk, fileOf(i, segment.TimeIndexSuffix))
	must(t, err)
	must(t, vfs.WriteFile(c.disk, fileOf(i, segment.TimeIndexSuffix), data[:indexKinds[segment.TimeIndexSuffix]]))
}

func TestCheckReportsAndAScrubRebuildsAnIncompleteTimeIndex(t *testing.T) {
	c := newClosedLog(t, 3)
	c.cutTimeIndex(t, 1)
	if r := Check(c.disk, testDir, CheckOptions{}); len(r.Findings) != 1 || !strings.Contains(r.Findings[0].Problem, "ends before") {
		t.Errorf("Check reports %v", r.Findings)
	}
	must(t, c.cold().Scrub(t.Context(), unlimited{}))
	checkClean(t, c.disk)
}

func TestRetentionNeedsNoRebuildOfAnIncompleteTimeIndex(t *testing.T) {
	for _, failing := range []vfs.Op{vfs.OpWrite, vfs.OpTruncate, vfs.OpRename} {
		c := newClosedLog(t, 10)
		c.cutTimeIndex(t, 3)
		c.cutTimeIndex(t, 7)
		c.fail.Add(&vfs.Rule{Ops: failing, Path: "*index*", Err: syscall.ENOSPC})
		if got, want, err := usesOfTimestamps["retention by time"](c.cold()); err != nil || got != want {
			t.Errorf("%v fails: the log starts at %d (%v), want %d", failing, got, err, want)
		}
	}
}

// The batches after the greatest timestamp may be the whole segment, so neither a load nor a retention check may read them.
func TestTimestampsOutOfOrderCostNoScanUntilTheSegmentExpires(t *testing.T) {
	reads := func(batches int) int {
		c := &closedLog{disk: vfs.NewMem(), config: testConfig()}
		c.fail = vfs.NewFail(c.disk)
		l := newTestLog(t, c.disk, c.config)
		for i := range batches {
			mustAppend(t, l, plain(t0.UnixMilli()-int64(i), strings.Repeat("v", 5000)), 1, t0)
		}
		c.summary = mustClose(t, l)
		return c.readsOf(func() {
			l := c.cold()
			l.Wake()
			_, err := l.Retain(t0, l.EndOffset())
			must(t, err)
		})
	}
	if few, many := reads(60), reads(180); few == 0 || many > few {
		t.Errorf("%d reads with 60 batches, and %d with 180", few, many)
	}
}
