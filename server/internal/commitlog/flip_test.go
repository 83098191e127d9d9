package commitlog

import (
	"context"
	"errors"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// unlimited lets a scrub read as fast as it can.
type unlimited struct{}

func (unlimited) Wait(context.Context, int) error { return nil }

// flipLog is a small log of which everything is durable: two segments, three epochs, producers, an aborted transaction.
// The recovery point lies in the last segment when low is false, else at 0.
func flipLog(t *testing.T) (disk *vfs.Mem, c Config, want []got, s Summary) {
	disk = vfs.NewMem()
	c = testConfig(func(c *Config) { c.SegmentBytes, c.IndexIntervalBytes = 520, 1 })
	l := newTestLog(t, disk, c)
	fillFlipLog(func(b []byte, o AppendOptions) {
		if _, err := l.Append(b, o, t0); err != nil {
			t.Fatal(err)
		}
	})
	mustFlush(t, l)
	if n := l.NumSegments(); n != 2 {
		t.Fatalf("%d segments", n)
	}
	want = readAll(t, l, 0)
	s = mustClose(t, l)
	checkClean(t, disk)
	return disk, c, want, s
}

// fillFlipLog appends the batches of that log.
func fillFlipLog(appendOne func([]byte, AppendOptions)) {
	appendAll := func(epoch int32, batches ...[]byte) {
		for _, b := range batches {
			o := AppendOptions{LeaderEpoch: epoch, Origin: Client, ProduceVersion: 12}
			if record.Batch(b).Control() {
				o.Origin = Coordinator
			}
			appendOne(b, o)
		}
	}
	txn := idem(7, 0, 0, "aborted")
	txn.txn = true
	packed := plain(t0.UnixMilli()+50, "packed", "packed too", "and this")
	packed.codec = record.CodecLz4
	appendAll(1, plain(t0.UnixMilli(), "a", "b").batch(), txn.batch())
	appendAll(3, packed.batch(), marker(7, 0, false, 1), idem(8, 0, 0, "x", "y").batch())
	appendAll(4, plain(t0.UnixMilli()+90, "c").batch(), idem(8, 0, 2, "z").batch(), plain(t0.UnixMilli()+70, "d", "e").batch())
}

// flip turns one bit of a file.
func flip(t *testing.T, disk *vfs.Mem, name string, bit int) {
	t.Helper()
	f, err := disk.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var b [1]byte
	if _, err := f.ReadAt(b[:], int64(bit/8)); err != nil {
		t.Fatal(err)
	}
	b[0] ^= 1 << (bit % 8)
	if _, err := f.WriteAt(b[:], int64(bit/8)); err != nil {
		t.Fatal(err)
	}
}

// eachFlip calls fn with a disk for every bit of every file that has the suffix. Outside CI it draws a sample.
func eachFlip(t *testing.T, disk *vfs.Mem, suffix string, fn func(t *testing.T, disk *vfs.Mem)) {
	t.Helper()
	entries, err := disk.ReadDir(testDir)
	if err != nil {
		t.Fatal(err)
	}
	flips, drawn := 0, testrun.Sample(t, 4)
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), suffix) {
			continue
		}
		info, err := e.Info()
		if err != nil {
			t.Fatal(err)
		}
		for bit := range int(info.Size()) * 8 {
			if !drawn() {
				continue
			}
			flips++
			turned := disk.CrashClone(vfs.CrashOptions{})
			flip(t, turned, path.Join(testDir, e.Name()), bit)
			fn(t, turned)
			if t.Failed() {
				t.Fatalf("%s: bit %d of byte %d", e.Name(), bit%8, bit/8)
			}
		}
	}
	if flips == 0 {
		t.Fatalf("no file %s", suffix)
	}
}

// serves compares everything that a log answers with what it should.
func serves(t *testing.T, l *Log, want []got) {
	t.Helper()
	if have := readAll(t, l, l.StartOffset()); !slices.Equal(have, want) {
		t.Errorf("it serves %v, want %v", have, want)
	}
	for _, w := range want {
		first, start := -1, w.offset
		for i, r := range want {
			if r.ts >= w.ts && first < 0 {
				first = i
			}
		}
		at, found, err := l.OffsetForTimestamp(w.ts, l.EndOffset())
		if err != nil || !found || at.Offset != want[first].offset {
			t.Errorf("timestamp %d is at %+v (%v, %v), want %d", w.ts, at, found, err, want[first].offset)
		}
		if s, err := l.Read(start, 1, l.EndOffset(), true); err != nil {
			t.Errorf("read at %d: %v", start, err)
		} else if rs := readSlice(t, s); rs[0].offset > start || rs[len(rs)-1].offset < start {
			t.Errorf("read at %d gave %s", start, offsets(rs))
		}
	}
	if at, found, err := l.MaxTimestampOffset(l.EndOffset()); err != nil || !found || at.Timestamp != t0.UnixMilli()+90 {
		t.Errorf("the greatest timestamp is %+v (%v, %v)", at, found, err)
	}
	aborted, err := l.AbortedTxns(0, l.EndOffset())
	if err != nil || len(aborted) != 1 || aborted[0].ProducerID != 7 || aborted[0].FirstOffset != 2 || aborted[0].LastOffset != 6 {
		t.Errorf("aborted transactions: %+v, %v", aborted, err)
	}
	for epoch, end := range map[int32]int64{1: 3, 3: 9, 4: int64(len(want))} {
		if found, at := noError2(l.EndOffsetForEpoch(epoch)); found != epoch || at != end {
			t.Errorf("epoch %d ends at %d (as %d), want %d", epoch, at, found, end)
		}
	}
	again := mustAppend(t, l, idem(8, 0, 2, "z"), 4, t0)
	if !again.Duplicate || again.FirstOffset != 10 {
		t.Errorf("a repeated batch gave %+v", again)
	}
}

// Every bit of a .log is checked: by Check, by the scrubber, and by recovery, which calls it damage below the floor.
func TestFlippedBitInLog(t *testing.T) {
	testrun.NeedsWhole(t)
	testrun.Sequential(t)
	disk, c, want, _ := flipLog(t)
	end := int64(len(want))
	eachFlip(t, disk, segment.LogSuffix, func(t *testing.T, disk *vfs.Mem) {
		if r := Check(disk, testDir, CheckOptions{}); !slices.ContainsFunc(r.Findings, func(f Finding) bool { return f.Severity >= SeverityTorn }) {
			t.Errorf("Check finds nothing: %+v", r)
		}
		o := testOptions(disk, c)
		o.DurableFloor = end
		if l, err := Open(o, t0); err != nil || !l.Damaged() || l.EndOffset() != end {
			t.Errorf("recovery refuses the log, takes it for good or truncates it: %v", err)
		}
		o = testOptions(disk, c)
		o.Clean = true
		l, err := Open(o, t0)
		if err == nil {
			err = l.Scrub(context.Background(), unlimited{})
		}
		if !errors.Is(err, ErrDamaged) {
			t.Errorf("the scrubber finds nothing: %v", err)
		}
		if _, err := disk.Stat(path.Join(testDir, segment.FileName(0, segment.LogSuffix))); err != nil {
			t.Error(err)
		}
	})
}

// Above the floor a flipped bit is a torn write: the log ends before it, and what is left is right.
func TestFlippedBitAboveFloor(t *testing.T) {
	testrun.Sequential(t)
	disk, c, want, _ := flipLog(t)
	eachFlip(t, disk, segment.LogSuffix, func(t *testing.T, disk *vfs.Mem) {
		l, err := Open(testOptions(disk, c), t0)
		if err != nil {
			t.Fatal(err)
		}
		have := readAll(t, l, 0)
		if slices.Equal(have, want) {
			t.Error("it is taken for good")
		}
		for i, r := range have {
			// An epoch that was turned up shows by the next batch, which is what is cut; down, by the one before it.
			if r.epoch = want[i].epoch; r != want[i] {
				t.Errorf("record %+v, want %+v", r, want[i])
			}
		}
	})
}

// An index that is believed, after a clean stop or below the recovery point, has its entries compared with their batches
// when they are used: the log answers rightly, and the index is made anew.
func TestFlippedBitInTrustedIndex(t *testing.T) {
	testrun.Sequential(t)
	for _, suffix := range []string{segment.IndexSuffix, segment.TimeIndexSuffix} {
		for how, believe := range map[string]func(o *Options, end int64){
			"clean":   func(o *Options, _ int64) { o.Clean = true },
			"unclean": func(o *Options, end int64) { o.RecoveryPoint = end },
		} {
			t.Run(suffix+" "+how, func(t *testing.T) {
				disk, c, want, _ := flipLog(t)
				eachFlip(t, disk, suffix, func(t *testing.T, disk *vfs.Mem) {
					o := testOptions(disk, c)
					believe(&o, int64(len(want)))
					l, err := Open(o, t0)
					if err != nil {
						t.Fatal(err)
					}
					serves(t, l, want)
				})
			})
		}
	}
}

// A flipped bit in a file beside the .log is found by Check. Recovery makes those files anew: the log answers rightly, or
// says that its epoch file and its batches do not agree.
func TestFlippedBitBesideLog(t *testing.T) {
	testrun.NeedsWhole(t)
	testrun.Sequential(t)
	for _, suffix := range []string{segment.IndexSuffix, segment.TimeIndexSuffix, segment.TxnIndexSuffix, segment.SnapshotSuffix, EpochFile} {
		t.Run(suffix, func(t *testing.T) {
			disk, c, want, _ := flipLog(t)
			eachFlip(t, disk, suffix, func(t *testing.T, disk *vfs.Mem) {
				if r := Check(disk, testDir, CheckOptions{}); len(r.Findings) == 0 && !firstEpochLater(t, disk) {
					t.Error("Check finds nothing")
				}
				o := testOptions(disk, c)
				o.DurableFloor = int64(len(want))
				l, err := Open(o, t0)
				if err == nil {
					err = l.KnownDamage()
				}
				if errors.Is(err, ErrDamaged) && suffix == EpochFile {
					return
				}
				if err != nil {
					t.Fatal(err)
				}
				serves(t, l, want)
			})
		})
	}
}

// TestFlippedBitInEpochFile: whichever bit of the epoch file has changed, the log is opened and served, and its scrubber finds no
// damage: the batches outvote the file, which is made anew. (With epochs and batches of other lengths a changed digit can move
// an epoch by just one batch. Then that batch may as well be what has changed, and counts as damaged.)
func TestFlippedBitInEpochFile(t *testing.T) {
	disk := vfs.NewMem()
	c := testConfig(func(c *Config) { c.SegmentBytes = 400 })
	l := newTestLog(t, disk, c)
	for epoch := range int32(3) {
		for range 3 {
			mustAppend(t, l, plain(t0.UnixMilli(), "a", "b", "c"), 3*epoch, t0)
		}
	}
	mustFlush(t, l)
	want, end := readAll(t, l, 0), l.EndOffset()
	mustClose(t, l)
	batchEpochs, err := ReadEpochs(disk, path.Join(testDir, EpochFile))
	if err != nil || len(batchEpochs) != 3 {
		t.Fatal(batchEpochs, err)
	}
	eachFlip(t, disk, EpochFile, func(t *testing.T, disk *vfs.Mem) {
		later := firstEpochLater(t, disk)
		r := Check(disk, testDir, CheckOptions{})
		if r.Err != nil || len(r.Findings) == 0 && !later || slices.ContainsFunc(r.Findings, func(f Finding) bool { return f.Severity != SeverityRebuildable }) {
			t.Errorf("Check: %+v", r)
		}
		for _, clean := range []bool{true, false} {
			for i, e := range batchEpochs { // each on a log that nothing has read yet
				o := testOptions(disk.CrashClone(vfs.CrashOptions{All: true}), c)
				o.Clean, o.DurableFloor = clean, end
				fresh, err := Open(o, t0)
				if err != nil {
					t.Fatalf("clean %v: %v", clean, err)
				}
				if epoch, end := noError2(fresh.EndOffsetForEpoch(e.Epoch)); !later && (epoch != e.Epoch || end != int64(9*(i+1))) {
					t.Errorf("clean %v: a follower in epoch %d is told that epoch %d ends at %d", clean, e.Epoch, epoch, end)
				}
				mustClose(t, fresh)
			}
			disk := disk.CrashClone(vfs.CrashOptions{All: true})
			o := testOptions(disk, c)
			o.Clean, o.DurableFloor = clean, end
			l, err := Open(o, t0)
			if err != nil {
				t.Fatalf("clean %v: %v", clean, err)
			}
			if err := l.Scrub(t.Context(), unlimited{}); err != nil {
				t.Errorf("clean %v: the scrubber: %v", clean, err)
			}
			if got := readAll(t, l, 0); !slices.Equal(got, want) {
				t.Errorf("clean %v: it serves %v", clean, got)
			}
			mustAppend(t, l, plain(t0.UnixMilli(), "c"), 6, t0)
			mustFlush(t, l)
			mustClose(t, l)
			if saved, err := ReadEpochs(disk, path.Join(testDir, EpochFile)); err != nil || !later && !slices.Equal(saved, batchEpochs) {
				t.Errorf("clean %v: the file has %v (%v), want %v", clean, saved, err, batchEpochs)
			}
		}
	})
}

// firstEpochLater reports whether the first epoch in the file begins behind the first batch, as it does when records were
// deleted up to there: that cannot be told from a flipped bit.
func firstEpochLater(t *testing.T, disk *vfs.Mem) bool {
	known, err := ReadEpochs(disk, path.Join(testDir, EpochFile))
	return err == nil && len(known) > 0 && known[0].Start > 0
}

// A snapshot that does not check is not believed after a clean stop either: older ones and the batches say the same.
func TestFlippedBitInSnapshotOfCleanStop(t *testing.T) {
	testrun.Sequential(t)
	disk, c, want, _ := flipLog(t)
	eachFlip(t, disk, segment.SnapshotSuffix, func(t *testing.T, disk *vfs.Mem) {
		o := testOptions(disk, c)
		o.Clean = true
		l, err := Open(o, t0)
		if err != nil {
			t.Fatal(err)
		}
		serves(t, l, want)
	})
}

// TestATruncationNoticesAFlippedBaseOffset: no checksum covers a base offset. A truncation must neither cut the log at a wrong batch, nor
// forget a transaction when it replays the producers.
func TestATruncationNoticesAFlippedBaseOffset(t *testing.T) {
	const batches, transactional, kept = 6, 2, 5
	for _, indexInterval := range []int{1, 4096} {
		for bit := range kept * 64 {
			disk := vfs.NewMem()
			l := newTestLog(t, disk, testConfig(func(c *Config) { c.IndexIntervalBytes = indexInterval }))
			var positions []int64
			for offset := range batches {
				positions = append(positions, l.Size())
				b := plain(t0.UnixMilli(), "a")
				if offset == transactional {
					b = idem(7, 0, 0, "open")
					b.txn = true
				}
				mustAppend(t, l, b, 1, t0)
			}
			mustFlush(t, l)
			flip(t, disk, l.hot.segs[0].Log.Path(), 8*int(positions[bit/64])+bit%64)
			err := l.TruncateTo(kept)
			if right := err == nil && l.Size() == positions[kept] && l.firstOpenTxn.Load() == transactional; !right && !errors.Is(err, ErrDamaged) {
				t.Errorf("index interval %d, batch %d, bit %d: %d bytes, a transaction at offset %d, and the error %v",
					indexInterval, bit/64, bit%64, l.Size(), l.firstOpenTxn.Load(), err)
			}
		}
	}
}

// TestFlippedBitInTheFirstBatch: the age of a segment counts from its first batch. Where that cannot be read any more, the log
// is written to all the same.
func TestFlippedBitInTheFirstBatch(t *testing.T) {
	disk := vfs.NewMem()
	c := testConfig(func(c *Config) { c.IndexIntervalBytes = 0 })
	l := newTestLog(t, disk, c)
	for range 5 {
		mustAppend(t, l, plain(t0.UnixMilli(), "a"), 1, t0)
	}
	name := l.hot.segs[0].Log.Path()
	s := mustClose(t, l)
	data, err := vfs.ReadFile(disk, name)
	if err != nil {
		t.Fatal(err)
	}
	data[16] ^= 0x40 // its magic
	if err := vfs.WriteFile(disk, name, data); err != nil {
		t.Fatal(err)
	}
	l = OpenCold(testOptions(disk, c), s)
	mustAppend(t, l, plain(t0.UnixMilli(), "b"), 1, t0)
	mustFlush(t, l)
	if got := readAll(t, l, 1); len(got) != 5 {
		t.Errorf("%d records behind it, want 5", len(got))
	}
}

// TestFlippedBitTakesNoMoreThanItsSegment: whichever bit of a sealed segment, or of its indexes, has changed, and however the node
// was stopped: the segments behind it are read, and the log is written to.
func TestFlippedBitTakesNoMoreThanItsSegment(t *testing.T) {
	testrun.NeedsWhole(t)
	testrun.Sequential(t)
	disk := vfs.NewMem()
	c := testConfig(func(c *Config) { c.SegmentBytes, c.IndexIntervalBytes = 300, 0 })
	l := newTestLog(t, disk, c)
	for i := range int64(12) {
		mustAppend(t, l, plain(t0.UnixMilli()+i, "a"), 1, t0)
	}
	next := l.hot.segs[1].Base
	s := mustClose(t, l)
	for _, suffix := range []string{segment.LogSuffix, segment.IndexSuffix, segment.TimeIndexSuffix} {
		name := path.Join(testDir, segment.FileName(0, suffix))
		data, err := vfs.ReadFile(disk, name)
		if err != nil || len(data) == 0 {
			t.Fatal(name, err)
		}
		for bit := range len(data) * 8 {
			for _, stop := range []string{"with a manifest", "clean", "unclean"} {
				disk := disk.CrashClone(vfs.CrashOptions{All: true})
				flipped := slices.Clone(data)
				flipped[bit/8] ^= 1 << (bit % 8)
				err := vfs.WriteFile(disk, name, flipped)
				o := testOptions(disk, c)
				var l *Log
				switch stop {
				case "with a manifest":
					l = OpenCold(o, s)
				case "clean":
					o.Clean = true
					l, err = Open(o, t0)
				case "unclean":
					o.RecoveryPoint, o.DurableFloor = s.EndOffset, s.EndOffset
					l, err = Open(o, t0)
				}
				if err == nil {
					var behind Slice
					if behind, err = l.Read(next, 1000, s.EndOffset, true); err == nil {
						readSlice(t, behind)
					}
				}
				if err == nil {
					_, err = l.Append(plain(t0.UnixMilli(), "b").batch(), AppendOptions{LeaderEpoch: 1, ProduceVersion: 12}, t0)
				}
				if err != nil {
					t.Fatalf("%s, bit %d, a stop %s: %v", name, bit, stop, err)
				}
			}
		}
	}
}

// TestRecordsBehindDamageThatWasDeleted: who lets the records go that are damaged, as the log of the broker advises, can read
// those behind them, and hears no more of it.
func TestRecordsBehindDamageThatWasDeleted(t *testing.T) {
	for name, at := range map[string]int{"magic": 16, "CRC": 17} {
		t.Run(name, func(t *testing.T) {
			disk := vfs.NewMem()
			c := testConfig(func(c *Config) { c.IndexIntervalBytes = 0 })
			l := newTestLog(t, disk, c)
			for range 6 {
				mustAppend(t, l, plain(t0.UnixMilli(), "a"), 1, t0)
			}
			mustFlush(t, l)
			seg := l.hot.segs[0]
			data, err := vfs.ReadFile(disk, seg.Log.Path())
			if err != nil {
				t.Fatal(err)
			}
			data[len(data)/6+at] ^= 0x40 // of the second batch
			if err := vfs.WriteFile(disk, seg.Log.Path(), data); err != nil {
				t.Fatal(err)
			}
			if err := l.Scrub(t.Context(), unlimited{}); !errors.Is(err, ErrDamaged) {
				t.Fatalf("the scrubber: %v", err)
			}
			if _, err := l.Read(1, 1000, 6, true); kafka.CodeOf(err) != kafka.CorruptMessage {
				t.Errorf("a read of it: %v", err)
			}
			if err := l.AdvanceStart(3); err != nil {
				t.Fatal(err)
			}
			for _, when := range []string{"at once", "after a scrub"} {
				if got := readAll(t, l, 3); len(got) != 3 {
					t.Errorf("%s: %d records", when, len(got))
				}
				if err := l.Scrub(t.Context(), unlimited{}); err != nil {
					t.Errorf("%s: %v", when, err)
				}
			}
		})
	}
}
