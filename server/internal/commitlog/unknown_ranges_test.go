package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

func TestOnlyToolsReadUncheckedHeaders(t *testing.T) {
	var found []string
	for _, name := range noError(filepath.Glob("*.go")) {
		source := string(noError(os.ReadFile(name)))
		if !strings.HasSuffix(name, "_test.go") && (strings.Contains(source, "segment.Inspect(") || strings.Contains(source, "ScanFile(")) {
			found = append(found, name)
		}
	}
	if want := []string{"check.go", "salvage.go", "scan.go"}; !slices.Equal(found, want) {
		t.Errorf("the calls are in %v, want %v; use batchScan or Segment.Batches", found, want)
	}
}

func TestAnUnknownRangeIsAsOldAsItsSegmentsLastWrite(t *testing.T) {
	c := newClosedLog(t, 10)
	written := time.UnixMilli(newestIn(5))
	c.flipLast(t, fileOf(3, segment.LogSuffix), 1)
	must(t, c.disk.Remove(fileOf(3, segment.TimeIndexSuffix)))
	must(t, c.disk.SetModTime(fileOf(3, segment.LogSuffix), written))
	c.config.RetentionMs = 1
	l := c.cold()
	for start := range 2 { // the rebuilt index must not pass for a complete one
		if _, _, err := l.OffsetForTimestamp(newestIn(4), l.EndOffset()); !errors.Is(err, ErrDamaged) {
			t.Errorf("start %d: a search has passed the range: %v", start, err)
		}
		if _, err := l.Retain(written, l.EndOffset()); err != nil || l.StartOffset() != baseOf(3) {
			t.Errorf("start %d: the log starts at %d (%v)", start, l.StartOffset(), err)
		}
		c.summary = mustClose(t, l)
		l = c.cold()
	}
	if _, err := l.Retain(time.UnixMilli(newestIn(7)), l.EndOffset()); err != nil || l.StartOffset() != baseOf(7) {
		t.Errorf("the log starts at %d (%v)", l.StartOffset(), err)
	}
	if at, _, err := l.OffsetForTimestamp(newestIn(8), l.EndOffset()); err != nil || at.Offset != baseOf(9)-1 {
		t.Errorf("once the range is deleted, a search finds %+v (%v)", at, err)
	}
}

func TestALogWithUnknownProducersRefusesOnlyWhatDependsOnThem(t *testing.T) {
	disk := vfs.NewMem()
	l := newTestLog(t, disk, testConfig())
	mustAppend(t, l, idem(7, 0, 0, "a"), 1, t0)
	position := int(l.Size())
	mustAppend(t, l, idem(7, 0, 1, "b"), 1, t0)
	mustAppend(t, l, plain(t0.UnixMilli(), "c"), 1, t0)
	must(t, l.flushAll())
	o := testOptions(disk, testConfig())
	o.RecoveryPoint = noError(l.PrepareCheckpoint())
	flip(t, disk, fileOf(0, segment.LogSuffix), 8*(position+49)) // the producer id
	for _, start := range []string{"after a crash", "after a clean stop"} {
		l = noError(Open(o, t0))
		if _, err := l.Append(idem(7, 0, 1, "b").batch(), AppendOptions{LeaderEpoch: 1, ProduceVersion: 12}, t0); !errors.Is(err, ErrDamaged) {
			t.Errorf("%s a retry gets %v", start, err)
		}
		if stable, err := l.LastStable(l.EndOffset()); stable != 1 || !errors.Is(err, ErrDamaged) || !l.Damaged() {
			t.Errorf("%s the last stable offset is %d (%v)", start, stable, err)
		}
		mustAppend(t, l, plain(t0.UnixMilli(), "d"), 1, t0)
		mustFlush(t, l)
		if got := readAll(t, l, 2); len(got) != int(l.EndOffset())-2 {
			t.Errorf("%s it serves %v", start, got)
		}
		o.Clean, o.RecoveryPoint = true, mustClose(t, l).EndOffset
	}
	l = noError(Open(o, t0))
	must(t, l.AdvanceStart(2))
	mustAppend(t, l, idem(8, 0, 0, "e"), 1, t0)
}

// crashedCompactedLog returns the options that open a compacted log after a kill. Its segments have the base offsets 0 to 4.
func crashedCompactedLog(t *testing.T) (*vfs.Mem, Options) {
	disk, c := vfs.NewMem(), testConfig(func(c *Config) { c.Compact = true })
	l := newTestLog(t, disk, c)
	for i := range int64(5) {
		must(t, l.Roll(t0))
		mustAppend(t, l, plain(t0.UnixMilli()+i, "v"), 1, t0)
	}
	mustFlush(t, l)
	o := testOptions(disk, c)
	o.RecoveryPoint = noError(l.PrepareCheckpoint())
	return disk, o
}

func TestALostSegmentOfACompactedLogIsNoticedAfterACrash(t *testing.T) {
	disk, o := crashedCompactedLog(t)
	removeFiles(t, disk, "02.log")
	for range 2 {
		l := noError(Open(o, t0))
		if _, err := l.Read(2, 1000, 5, true); !l.RefuseReadsOfHoles() || kafka.CodeOf(err) != kafka.CorruptMessage {
			t.Fatalf("a read of the lost offset: %v", err)
		}
		if _, _, err := l.OffsetForTimestamp(t0.UnixMilli()+2, 5); !errors.Is(err, ErrDamaged) {
			t.Errorf("a search: %v", err)
		}
		if _, err := l.Clean(t.Context(), CleanOptions{Limit: 5, Now: t0}); !errors.Is(err, ErrDamaged) {
			t.Errorf("the compaction: %v", err)
		}
		must(t, l.Roll(t0)) // must not replace the record
		mustFlush(t, l)
	}
	plan := noError(PlanSalvage(disk, testDir, 0, CheckOptions{Compacted: true, DurableFloor: 5, TopicID: testTopicID}))
	must(t, plan.Rewrite("/saved"))
	if l := noError(Open(o, t0)); fmt.Sprint(plan.Lost) != "[{2 3}]" || l.Damaged() || len(readAll(t, l, 0)) != 4 {
		t.Errorf("after the loss of %v was accepted, the log is damaged: %t", plan.Lost, l.Damaged())
	}
}

func TestTheGapsOfAnotherProgramsCompactionAreNoDamage(t *testing.T) {
	for name, change := range map[string]func(*vfs.Mem, *Options){
		"an imported log":    func(disk *vfs.Mem, _ *Options) { removeFiles(t, disk, SegmentRecordFile) },
		"a corrupt record":   func(disk *vfs.Mem, _ *Options) { flip(t, disk, path.Join(testDir, SegmentRecordFile), 200) },
		"a later compaction": func(_ *vfs.Mem, o *Options) { o.Compacted = 4 },
		"an unfinished compaction": func(disk *vfs.Mem, _ *Options) {
			must(t, vfs.WriteFile(disk, path.Join(testDir, segment.FileName(1, segment.LogSuffix)), emptyBatch(1, 1)))
		},
	} {
		disk, o := crashedCompactedLog(t)
		removeFiles(t, disk, "02.log")
		change(disk, &o)
		if l := noError(Open(o, t0)); l.RefuseReadsOfHoles() || l.Scrub(t.Context(), unlimited{}) != nil {
			t.Errorf("%s counts as damaged", name)
		}
	}
}

func TestSegmentRecordBytes(t *testing.T) {
	seg := segment.New(segment.NewHandles(vfs.NewMem(), 8), testDir, 7)
	seg.Open(300, t0, t0)
	const want = "0000 0000000000000009  0000000000000007 000000000000012c"
	if have := fmt.Sprintf("%x", formatSegmentRecord([]*segment.Segment{seg}, 9)[4:]); have != strings.ReplaceAll(want, " ", "") {
		t.Errorf("%s, want %s", have, want)
	}
}

func TestATransactionWhoseMarkerIsLostWithItsSegmentIsNotServed(t *testing.T) {
	h := scripted(t, "t:k=good + t:k=bad | - | a=1 |")
	h.lose(3, segment.LogSuffix)
	s, _, err := h.log.ReadIsolated(0, 1, math.MaxInt64, true, kafka.ReadCommitted)
	s.Release()
	must(t, err)
	if _, _, err := h.log.ReadIsolated(2, 1, math.MaxInt64, true, kafka.ReadCommitted); !errors.Is(err, ErrDamaged) {
		t.Errorf("a read of the transaction: %v", err)
	}
}

// meteredFS counts the bytes that are read from segments.
type meteredFS struct {
	vfs.FS
	bytes int64
}

type meteredFile struct {
	vfs.File
	bytes *int64
}

func (m *meteredFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := m.FS.OpenFile(name, flag, perm)
	if err != nil || !strings.HasSuffix(name, segment.LogSuffix) {
		return f, err
	}
	return meteredFile{f, &m.bytes}, nil
}

func (f meteredFile) ReadAt(p []byte, at int64) (int, error) {
	n, err := f.File.ReadAt(p, at)
	*f.bytes += int64(n)
	return n, err
}

// writeAborts fills a log with 20 segments, each with an aborted transaction and 64 further batches.
func writeAborts(t *testing.T, l *Log, valueBytes int) {
	for i := range 20 {
		must(t, l.Roll(t0))
		txn := idem(7, 0, int32(i), "aborted")
		txn.txn = true
		mustAppend(t, l, txn, 1, t0)
		noError(l.Append(marker(7, 0, false, 1), AppendOptions{LeaderEpoch: 1, Origin: Coordinator, ProduceVersion: 12}, t0))
		for j := range 64 {
			b := record.NewBuilder(record.NewBuilderOptions())
			b.Append(record.Record{Timestamp: t0.UnixMilli() + l.EndOffset(), Key: fmt.Append(nil, i, "-", j), Value: make([]byte, valueBytes)})
			noError(l.Append(b.Build(nil), AppendOptions{LeaderEpoch: 1, ProduceVersion: 12}, t0))
		}
	}
	mustFlush(t, l)
}

func TestAStartAfterAKillReadsALogAtMostTwice(t *testing.T) {
	compact := func(t *testing.T, l *Log, o *Options) {
		o.Compacted = noError(l.Clean(t.Context(), CleanOptions{Limit: l.EndOffset(), Now: t0})).FirstDirty
		o.RecoveryPoint = l.RecoveryPoint()
	}
	for name, c := range map[string]struct {
		passes     float64
		valueBytes int
		before     func(*testing.T, *Log, *Options)
	}{
		"small batches without a checkpoint": {2, 100, func(*testing.T, *Log, *Options) {}},
		"large batches without a checkpoint": {2, 10_000, func(*testing.T, *Log, *Options) {}},
		"a compaction":                       {0.3, 10_000, compact},
		"a compaction that has left the old checksums": {1.3, 10_000, func(t *testing.T, l *Log, o *Options) {
			noError(l.PrepareCheckpoint())
			outdated := noError(vfs.ReadFile(l.fs(), txnChecksumPath))
			compact(t, l, o)
			o.Compacted = noError(l.Clean(t.Context(), CleanOptions{Limit: l.EndOffset(), Now: t0})).FirstDirty // drops the entries
			must(t, vfs.WriteFile(l.fs(), txnChecksumPath, outdated))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			disk := &meteredFS{FS: vfs.NewMem()}
			config := testConfig(func(c *Config) { c.Compact = true })
			l, o := newTestLog(t, disk, config), testOptions(disk, config)
			writeAborts(t, l, c.valueBytes)
			c.before(t, l, &o)
			var warnings strings.Builder
			disk.bytes, o.Log = 0, slog.New(slog.NewTextHandler(&warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))
			l = noError(Open(o, t0))
			noError(l.AbortedTxns(0, l.EndOffset()))
			if lookups := int64(32 << 10); disk.bytes > int64(c.passes*float64(l.Size()))+lookups || warnings.Len() > 0 {
				t.Errorf("%d bytes were read from a log of %d, with the warnings %q", disk.bytes, l.Size(), &warnings)
			}
		})
	}
}

func TestATransactionIndexWithoutAChecksumIsCheckedAtItsFirstUse(t *testing.T) {
	disk, config := &meteredFS{FS: vfs.NewMem()}, testConfig()
	l := newTestLog(t, disk, config)
	writeAborts(t, l, 10_000)
	first := l.hot.segs[5].Base
	summary := mustClose(t, l)
	removeFiles(t, disk, TxnChecksumFile, segment.FileName(first, segment.TxnIndexSuffix))
	read := func(offset int64) (aborted []AbortedTxn, segments int64) {
		disk.bytes = 0
		l := OpenCold(testOptions(disk, config), summary)
		s, aborted, err := l.ReadIsolated(offset, 1, math.MaxInt64, true, kafka.ReadCommitted)
		s.Release()
		must(t, err)
		mustClose(t, l)
		return aborted, 20 * disk.bytes / summary.Size
	}
	if _, segments := read(first + 10); segments > 0 {
		t.Errorf("a read without transactions has scanned %d segments", segments)
	}
	for _, want := range []int64{1, 0} {
		if aborted, segments := read(first); len(aborted) != 1 || aborted[0].FirstOffset != first || segments != want {
			t.Errorf("a read gets %v after a scan of %d segments, want %d", aborted, segments, want)
		}
	}
}

// The recovery point, the durable floor and the summary all stand for the end of a batch, so a log must not end inside a gap.
func TestALogThatWasTruncatedInsideAGapIsNotDamaged(t *testing.T) {
	for _, offset := range []int64{5, 9} {
		for appends := range 3 {
			disk, c := vfs.NewMem(), testConfig(func(c *Config) { c.Compact = true })
			l := newTestLog(t, disk, c)
			mustAppend(t, l, plain(t0.UnixMilli(), "a"), 1, t0)
			noError(l.AppendFollower(emptyBatch(9, 1), t0))
			mustFlush(t, l)
			predicted := noError(l.EndAfterTruncation(offset))
			must(t, l.TruncateTo(offset))
			if l.EndOffset() != predicted {
				t.Errorf("the log ends at %d, and %d was predicted", l.EndOffset(), predicted)
			}
			mustFlush(t, l)
			o := testOptions(disk, c)
			o.RecoveryPoint = noError(l.PrepareCheckpoint())
			for range appends {
				mustAppend(t, l, plain(t0.UnixMilli(), "b"), 1, t0)
			}
			mustFlush(t, l)
			want := readAll(t, l, 0)
			o.Handles = testOptions(disk.CrashClone(vfs.CrashOptions{}), c).Handles
			crashed, err := Open(o, t0)
			if err != nil {
				t.Fatalf("truncated to %d, with %d appends: %v", offset, appends, err)
			}
			for _, reopened := range []*Log{crashed, OpenCold(testOptions(disk, c), mustClose(t, l))} {
				if have := readAll(t, reopened, 0); !slices.Equal(have, want) || reopened.Damaged() {
					t.Errorf("truncated to %d, with %d appends, it serves %v; damaged: %t", offset, appends, have, reopened.Damaged())
				}
			}
		}
	}
}
