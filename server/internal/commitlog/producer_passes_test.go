package commitlog

import (
	"errors"
	"os"
	"path"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// manyProducers fill several steps of a pass.
const manyProducers = 5 * spillStepPages * spillPageSlots

func writeEntries(fsys vfs.FS, name string, entries ...SnapshotEntry) error {
	f, err := fsys.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o644)
	if err != nil {
		return err
	}
	defer f.Close()
	w := newSnapshotWriter(len(entries))
	for _, e := range entries {
		w.add(e)
	}
	return errors.Join(w.finish(f), f.Sync())
}

// coldLogOf returns a cold log whose second segment begins with a snapshot of the ids. Producer i last wrote i ms after t0.
func coldLogOf(t testing.TB, o Options, ids []int64) *Log {
	t.Helper()
	l, err := Create(o)
	if err != nil {
		t.Fatal(err)
	}
	mustAppend(t, l, at(0, "x"), 1, t0)
	rollNow(t, l)
	summary := mustClose(t, l)
	entries := make([]SnapshotEntry, len(ids))
	for i, id := range ids {
		entries[i] = SnapshotEntry{ProducerID: id, Timestamp: t0.UnixMilli() + id, TxnFirstOffset: -1}
	}
	if err := writeEntries(o.Handles.FS(), l.snapshotPath(1), entries...); err != nil {
		t.Fatal(err)
	}
	return OpenCold(o, summary)
}

func logOfManyProducers(t *testing.T, disk vfs.FS) *Log {
	t.Helper()
	if err := errors.Join(disk.MkdirAll("/data", 0o755), disk.SyncDir("/")); err != nil {
		t.Fatal(err)
	}
	l := coldLogOf(t, testOptions(disk, testConfig()), idsInOrder(manyProducers, idOrders["ascending"]))
	mustAppend(t, l, idem(manyProducers-1, 0, 1, "x"), 1, t0)
	return l
}

func rollNow(t testing.TB, l *Log) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.roll(l.hot, t0); err != nil {
		t.Fatal(err)
	}
}

func sortedProducers(l *Log) []ProducerInfo {
	return slices.SortedFunc(slices.Values(l.Producers()), func(a, b ProducerInfo) int { return int(a.ProducerID - b.ProducerID) })
}

// Whatever happens while a snapshot is pending, its file has the producers of its offset, and the log opens with the right ones.
func TestAPendingSnapshotHasTheProducersOfItsOffset(t *testing.T) {
	testrun.NeedsWhole(t)
	for name, then := range map[string]func(t *testing.T, l *Log, disk *vfs.Fail) error{
		"appends": func(t *testing.T, l *Log, _ *vfs.Fail) error {
			for id := range int64(10) {
				mustAppend(t, l, idem(manyProducers+id, 0, 0, "x"), 1, t0)
			}
			return nil
		},
		"a checkpoint": func(_ *testing.T, l *Log, _ *vfs.Fail) error { return l.checkpoint() },
		"another roll": func(t *testing.T, l *Log, _ *vfs.Fail) error { rollNow(t, l); return nil },
		"a truncation": func(_ *testing.T, l *Log, _ *vfs.Fail) error { return l.TruncateTo(l.EndOffset() - 1) },
		"a deletion":   func(_ *testing.T, l *Log, _ *vfs.Fail) error { return l.AdvanceStart(l.EndOffset()) },
		"expiry": func(_ *testing.T, l *Log, _ *vfs.Fail) error {
			return errors.Join(l.ExpireProducers(t0.Add(48*time.Hour)), l.checkpoint())
		},
		"an opened record": func(_ *testing.T, l *Log, _ *vfs.Fail) error {
			_, err := l.AppendFollower(record.AppendOpened(nil, l.EndOffset(), 2, kafka.NewUUID().String(), 1, t0.UnixMilli()), t0)
			return err
		},
		"a full disk": func(t *testing.T, l *Log, disk *vfs.Fail) error {
			disk.Add(&vfs.Rule{Ops: vfs.OpWrite, Path: pendingFile, Err: syscall.ENOSPC, Short: true})
			mustAppend(t, l, idem(manyProducers-3, 0, 1, "x"), 1, t0)
			if err := l.checkpoint(); !IsFull(err) || l.RecoveryPoint() > 1 {
				t.Fatalf("the checkpoint is at %d: %v", l.RecoveryPoint(), err)
			}
			disk.Clear()
			return l.checkpoint()
		},
	} {
		t.Run(name, func(t *testing.T) {
			disk := vfs.NewFail(vfs.NewMem())
			l := logOfManyProducers(t, disk)
			want, offset := sortedProducers(l), l.EndOffset()
			rollNow(t, l)
			mustAppend(t, l, idem(manyProducers-2, 0, 1, "ahead of the walk"), 1, t0)
			mustFlush(t, l)
			if l.hot.pendingSnapshot == nil {
				t.Fatal("one append wrote the whole snapshot")
			}
			if err := then(t, l, disk); err != nil {
				t.Fatal(err)
			}
			n := 0
			err := l.readSnapshot(offset, func(e SnapshotEntry) error {
				if p := want[e.ProducerID]; e.LastSequence != p.LastSequence || e.Timestamp != p.LastTimestamp {
					t.Errorf("the snapshot has %+v, want %+v", e, p)
				}
				n++
				return nil
			})
			if err != nil || n != len(want) {
				t.Fatalf("the snapshot has %d of %d producers: %v", n, len(want), err)
			}
			want = sortedProducers(l)
			l = OpenCold(testOptions(disk, testConfig()), mustClose(t, l))
			if got := sortedProducers(l); !slices.Equal(got, want) {
				t.Errorf("the log opens with %d producers that differ from its %d", len(got), len(want))
			}
		})
	}
}

func TestAPendingSnapshotIsLostWithoutHarm(t *testing.T) {
	disk := vfs.NewMem()
	l := logOfManyProducers(t, disk)
	rollNow(t, l)
	mustAppend(t, l, idem(manyProducers-2, 0, 1, "x"), 1, t0)
	mustFlush(t, l)
	for name, after := range map[string]*vfs.Mem{"a power cut": disk.CrashClone(vfs.CrashOptions{}), "a kill": disk.Kill()} {
		o := testOptions(after, testConfig())
		o.RecoveryPoint, o.DurableFloor = l.RecoveryPoint(), l.Flushed()
		again, err := Open(o, t0)
		if err != nil {
			t.Fatal(err)
		}
		if info := mustAppend(t, again, idem(manyProducers-2, 0, 1, "x"), 1, t0); !info.Duplicate {
			t.Errorf("after %s a batch is written twice", name)
		}
		if ids, _ := again.ProducerIDs(); ids != manyProducers {
			t.Errorf("after %s the log has %d producers", name, ids)
		}
		mustClose(t, again)
		checkClean(t, after)
	}
}

// No append reads more than one step of the table, and a waiting append runs before a pass ends.
func TestNoAppendWaitsForAllProducers(t *testing.T) {
	for name, pass := range map[string]func(l *Log){
		"a list":       func(l *Log) { l.Producers() },
		"expiry":       func(l *Log) { l.ExpireProducers(t0.Add(48 * time.Hour)) },
		"retention":    func(l *Log) { l.Retain(t0.Add(48*time.Hour), 0) },
		"a checkpoint": func(l *Log) { rollNow(t, l); l.checkpoint() },
		"cooling":      func(l *Log) { l.Cool() },
	} {
		disk := vfs.NewFail(vfs.NewMem())
		l := logOfManyProducers(t, disk)
		mustFlush(t, l)
		l.LastStable(l.EndOffset())
		// With one processor a goroutine that is ready runs when the pass yields, and finds the lock free only then.
		processors := runtime.GOMAXPROCS(1)
		reads := &vfs.Rule{Ops: vfs.OpRead, Path: spillFile}
		disk.Add(reads)
		longest, stop := 0, make(chan struct{})
		var other sync.WaitGroup
		other.Go(func() {
			for last, stopped := 0, false; !stopped; runtime.Gosched() {
				select {
				case <-stop:
					stopped = true
				default:
				}
				l.mu.Lock()
				now := disk.Hits(reads)
				l.mu.Unlock()
				longest, last = max(longest, now-last), now
			}
		})
		pass(l)
		close(stop)
		other.Wait()
		runtime.GOMAXPROCS(processors)
		if all := disk.Hits(reads); all < 4*spillStepPages || longest > all*2/3 {
			t.Errorf("%s reads %d pages, %d of them without a pause", name, all, longest)
		}
	}
	reads := &vfs.Rule{Ops: vfs.OpRead, Path: spillFile}
	disk := vfs.NewFail(vfs.NewMem(), reads)
	l := logOfManyProducers(t, disk)
	l.SetConfig(testConfig(func(c *Config) { c.SegmentBytes = 2000 }))
	for id := range int64(100) {
		before := disk.Hits(reads)
		mustAppend(t, l, idem(manyProducers+id, 0, 0, "x"), 1, t0)
		if took := disk.Hits(reads) - before; took > spillStepPages+3 {
			t.Fatalf("an append read %d pages", took)
		}
	}
	if l.NumSegments() < 4 {
		t.Error("the appends did not roll the log")
	}
}

func TestLargeAppendsCompleteASnapshotBeforeTheNextRoll(t *testing.T) {
	l := logOfManyProducers(t, vfs.NewMem())
	rollNow(t, l)
	for range 2 {
		mustAppend(t, l, at(0, strings.Repeat("x", int(l.Config().SegmentBytes/4))), 1, t0)
	}
	if l.hot.pendingSnapshot != nil {
		t.Error("the segment is half full, and its snapshot is pending")
	}
}

func TestTheSpillShrinksAsProducersExpire(t *testing.T) {
	disk := vfs.NewMem()
	l := coldLogOf(t, testOptions(disk, testConfig()), idsInOrder(manyProducers, idOrders["shuffled"]))
	for _, left := range []int{manyProducers, manyProducers / 2, manyProducers / 10, 0} {
		l.LastStable(0)
		if err := l.ExpireProducers(t0.Add(24*time.Hour + time.Duration(manyProducers-left-1)*time.Millisecond)); err != nil {
			t.Fatal(err)
		}
		size := int64(0)
		if file, err := disk.Stat(path.Join(testDir, spillFile)); err == nil {
			size = file.Size()
		}
		ids, bytes := l.ProducerIDs()
		if ids != left || size > bytes || size <= bytes-spillPageBytes || size > int64(2*left*spillSlotBytes) {
			t.Errorf("with %d producers the file has %d bytes, and the log reports %d and %d", left, size, ids, bytes)
		}
	}
}

// The producers that wrote last are in memory after a start, so their batches in flight are found again (producer_history.go).
func TestBatchesInFlightAreDuplicatesAmongManyProducers(t *testing.T) {
	disk := vfs.NewMem()
	l := logOfManyProducers(t, disk)
	for sequence := range int32(3) {
		mustAppend(t, l, idem(manyProducers, 0, sequence, "x"), 1, t0)
	}
	l = OpenCold(testOptions(disk, testConfig()), mustClose(t, l))
	if info := mustAppend(t, l, idem(manyProducers, 0, 0, "x"), 1, t0); !info.Duplicate {
		t.Error("the batch is written twice")
	}
}

// BenchmarkAMillionProducers reports the CPU time of opening a log on the real disk, and the most that one append takes while the
// table grows by a fifth and the log rolls. It fails above 5 s and 50 ms.
func BenchmarkAMillionProducers(b *testing.B) {
	const million = 1_000_000
	for name, order := range idOrders {
		b.Run(name, func(b *testing.B) {
			var opening, longest, pause time.Duration
			for range b.N {
				o := Options{Dir: b.TempDir(), Partition: testPartition, Config: testConfig(), Handles: segment.NewHandles(vfs.OS, 64)}
				l := coldLogOf(b, o, idsInOrder(million, order))
				runtime.GC()
				began := testrun.CPU()
				l.LastStable(0)
				opening = max(opening, testrun.CPU()-began)
				for id := range int64(million / 5) {
					batch := idem(million+id, 0, 0, "x").batch()
					began := testrun.CPU()
					if _, err := l.Append(batch, AppendOptions{LeaderEpoch: 1, ProduceVersion: 12}, t0); err != nil {
						b.Fatal(err)
					}
					longest = max(longest, testrun.CPU()-began)
				}
				for from, done := int64(0), false; !done; {
					began := testrun.CPU()
					from, done, _ = l.hot.producers.expire(from, t0.UnixMilli()+million/2)
					pause = max(pause, testrun.CPU()-began)
				}
				l.Delete(t0)
			}
			b.ReportMetric(opening.Seconds(), "open-cpu-s")
			b.ReportMetric(longest.Seconds()*1000, "longest-append-cpu-ms")
			b.ReportMetric(pause.Seconds()*1000, "longest-expiry-step-cpu-ms")
			if opening > 5*time.Second || max(longest, pause) > 50*time.Millisecond {
				b.Errorf("opening took %v, an append %v, and a step of expiry %v", opening, longest, pause)
			}
		})
	}
}
