package commitlog

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A producer that was not answered sends all that it had under way again. Each of those batches is told to be the
// duplicate that it is, wherever a snapshot was taken between them: by a roll, a recovery point, a stop or a log
// that cooled.
func TestDuplicatesBeforeASnapshot(t *testing.T) {
	between := map[string]func(t *testing.T, l *Log){
		"nothing": func(*testing.T, *Log) {},
		"a roll": func(t *testing.T, l *Log) {
			l.mu.Lock()
			defer l.mu.Unlock()
			h, err := l.writable()
			if err == nil {
				err = l.roll(h, t0)
			}
			if err != nil {
				t.Fatal(err)
			}
		},
		"a recovery point": func(t *testing.T, l *Log) {
			mustFlush(t, l)
			if _, err := l.PrepareCheckpoint(); err != nil {
				t.Fatal(err)
			}
		},
		"a log that cooled": func(t *testing.T, l *Log) {
			mustFlush(t, l)
			if l.Cool(); l.Hot() {
				t.Fatal("the log is still hot")
			}
		},
	}
	stops := map[string]func(t *testing.T, disk *vfs.Mem, l *Log) *Log{
		"a crash": func(t *testing.T, disk *vfs.Mem, l *Log) *Log {
			mustFlush(t, l)
			o := testOptions(disk.CrashClone(vfs.CrashOptions{Rand: rand.New(rand.NewPCG(1, 1))}), testConfig())
			o.RecoveryPoint, o.DurableFloor = l.RecoveryPoint(), l.Flushed()
			return reopened(t, o)
		},
		"a clean stop": func(t *testing.T, disk *vfs.Mem, l *Log) *Log {
			o := testOptions(disk, testConfig())
			o.Clean = true
			mustClose(t, l)
			return reopened(t, o)
		},
	}
	for what, does := range between {
		for how, stop := range stops {
			for place := range 6 {
				t.Run(fmt.Sprintf("%s after %d batches, then %s", what, place, how), func(t *testing.T) {
					disk := vfs.NewMem()
					l := newTestLog(t, disk, testConfig())
					mustAppend(t, l, idem(7, 0, 0, "answered", "long ago"), 0, t0)
					for _, dir := range []string{"/", "/data"} {
						if err := disk.SyncDir(dir); err != nil {
							t.Fatal(err)
						}
					}
					for i := range 5 {
						if i == place {
							does(t, l)
						}
						mustAppend(t, l, idem(7, 0, int32(2+2*i), "a", "b"), 0, t0)
						mustAppend(t, l, idem(8, 3, int32(i), "another's"), 0, t0)
					}
					if place == 5 {
						does(t, l)
					}
					end := l.EndOffset()
					l = stop(t, disk, l)
					for i := range 5 {
						info := mustAppend(t, l, idem(7, 0, int32(2+2*i), "a", "b"), 0, t0)
						if want := int64(2 + 3*i); !info.Duplicate || info.FirstOffset != want {
							t.Errorf("batch %d again: duplicate %v of offset %d, want of %d", i, info.Duplicate, info.FirstOffset, want)
						}
					}
					if _, err := l.Append(idem(7, 0, 0, "answered", "long ago").batch(), AppendOptions{ProduceVersion: 12}, t0); !errors.Is(err, kafka.OutOfOrderSequenceNumber) {
						t.Errorf("the sixth batch from the end again: %v", err)
					}
					if info := mustAppend(t, l, idem(7, 0, 12, "new"), 0, t0); info.Duplicate || info.FirstOffset != end {
						t.Errorf("a new batch: duplicate %v, offset %d, want %d", info.Duplicate, info.FirstOffset, end)
					}
				})
			}
		}
	}
}

func reopened(t *testing.T, o Options) *Log {
	t.Helper()
	l, err := Open(o, t0.Add(time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func TestEarlierBatchesAreReadOnlyWhenOneIsResent(t *testing.T) {
	disk, c := vfs.NewFail(vfs.NewMem()), testConfig(func(c *Config) { c.SegmentBytes = 1 << 30 })
	l := newTestLog(t, disk, c)
	const between = 30
	for sequence := range int32(4) {
		mustAppend(t, l, idem(7, 0, 1+sequence, "v"), 0, t0)
		for range between {
			mustAppend(t, l, plain(t0.UnixMilli(), strings.Repeat("x", 8<<10)), 0, t0)
		}
	}
	l = OpenCold(testOptions(disk, c), mustClose(t, l))
	reads := &vfs.Rule{Ops: vfs.OpRead, Path: "*.log"}
	disk.Add(reads)
	end := mustAppend(t, l, idem(8, 0, 0, "new"), 0, t0).Position
	if n := disk.Hits(reads); n == 0 || n > 6 {
		t.Errorf("the first append made %d reads of the segment", n)
	}

	mustAppend(t, l, idem(7, 0, 5, "truncated"), 0, t0)
	if err := l.TruncateTo(end); err != nil {
		t.Fatal(err)
	}
	mustAppend(t, l, idem(8, 0, 1, "new"), 0, t0)
	for sequence := range int32(4) {
		info := mustAppend(t, l, idem(7, 0, 1+sequence, "v"), 0, t0)
		if want := int64(sequence) * (between + 1); !info.Duplicate || info.FirstOffset != want {
			t.Errorf("batch %d again: duplicate %t of offset %d, want of %d", sequence, info.Duplicate, info.FirstOffset, want)
		}
	}
}

func TestAFailedSearchForEarlierBatchesIsNotRepeated(t *testing.T) {
	disk := vfs.NewFail(vfs.NewMem())
	l := newTestLog(t, disk, testConfig())
	mustAppend(t, l, idem(8, 0, 0, "v"), 0, t0)
	mustAppend(t, l, idem(7, 0, 1, "v"), 0, t0)
	reads := &vfs.Rule{Ops: vfs.OpRead, Path: "*.log"}
	disk.Add(reads)
	for attempt := range 2 {
		before := disk.Hits(reads)
		_, err := l.Append(idem(7, 0, 0, "v").batch(), AppendOptions{ProduceVersion: 12}, t0)
		if searched := disk.Hits(reads) > before; !errors.Is(err, kafka.OutOfOrderSequenceNumber) || searched != (attempt == 0) {
			t.Errorf("attempt %d: searched %t, %v", attempt, searched, err)
		}
	}
}

// A Java producer that learns of a new leader writes to it while its requests to the previous one are still open. It resends those later.
func TestBatchesInFlightAtAnElectionStayDuplicates(t *testing.T) {
	l := newTestLog(t, vfs.NewMem(), testConfig())
	const first, inherited, later = 1, 7, 20
	for sequence := range int32(inherited) {
		mustAppend(t, l, idem(7, 0, first+sequence, "v"), 0, t0)
		mustAppend(t, l, idem(8, 0, sequence, "another's"), 0, t0)
	}
	for sequence := range int32(later) {
		mustAppend(t, l, idem(7, 0, first+inherited+sequence, "v"), 1, t0)
	}
	end := l.EndOffset()
	for sequence := int32(inherited - keptBatches); sequence < inherited; sequence++ {
		if info := mustAppend(t, l, idem(7, 0, first+sequence, "v"), 1, t0); !info.Duplicate || info.FirstOffset != 2*int64(sequence) {
			t.Errorf("batch %d again: duplicate %v of offset %d", sequence, info.Duplicate, info.FirstOffset)
		}
	}
	for what, batch := range map[string]sent{
		"a batch that was never stored":         idem(7, 0, 0, "v"),
		"other records with a stored sequence":  idem(7, 0, first+inherited-2, "v", "w"),
		"the sixth from the end of that leader": idem(7, 0, first+inherited-keptBatches-1, "v"),
		"an old batch of this leader":           idem(7, 0, first+inherited, "v"),
	} {
		if _, err := l.Append(batch.batch(), AppendOptions{ProduceVersion: 12, LeaderEpoch: 1}, t0); !errors.Is(err, kafka.OutOfOrderSequenceNumber) {
			t.Errorf("%s: %v", what, err)
		}
	}
	if l.EndOffset() != end {
		t.Errorf("the log ends at %d instead of %d", l.EndOffset(), end)
	}
}

// writeInTurns lets each producer write keptBatches batches, with a gap of some bytes after each turn, and restarts the log.
// It returns the offsets of the producers' first batches.
func writeInTurns(t *testing.T, disk vfs.FS, producers, gap int) (*Log, []int64) {
	config := testConfig(func(c *Config) { c.SegmentBytes = 1 << 20 })
	l := newTestLog(t, disk, config)
	var offsets []int64
	for sequence := range int32(keptBatches) {
		for id := range int64(producers) {
			offsets = append(offsets, mustAppend(t, l, resentBatch(id, sequence), 0, t0).FirstOffset)
		}
		for range gap >> 16 {
			mustAppend(t, l, plain(t0.UnixMilli(), strings.Repeat("x", 1<<16)), 0, t0)
		}
	}
	l = OpenCold(testOptions(disk, config), mustClose(t, l))
	mustAppend(t, l, plain(t0.UnixMilli(), "opens the log"), 0, t0)
	return l, offsets[:producers]
}

func resentBatch(id int64, sequence int32) sent {
	return idem(id, 0, 1+sequence, strings.Repeat("v", 1000))
}

func TestBatchesInFlightStayDuplicatesAcrossTwoElections(t *testing.T) {
	l := newTestLog(t, vfs.NewMem(), testConfig())
	for sequence := range int32(3 * keptBatches) {
		mustAppend(t, l, idem(7, 0, sequence, "v"), sequence/keptBatches, t0)
	}
	for sequence := range int32(keptBatches) {
		if info := mustAppend(t, l, idem(7, 0, sequence, "v"), 2, t0); !info.Duplicate || info.FirstOffset != int64(sequence) {
			t.Errorf("batch %d again: duplicate %v of offset %d", sequence, info.Duplicate, info.FirstOffset)
		}
	}
}

func TestProducersThatResendTogetherShareTheSearch(t *testing.T) {
	const producers = 200
	for name, c := range map[string]struct {
		gap  int
		want error
	}{
		"adjacent turns":                 {0, nil},
		"each turn within the window":    {maxHistoryBytes / 2, nil},
		"turns beyond the widest window": {maxHistoryBytes + 1<<20, kafka.OutOfOrderSequenceNumber},
	} {
		t.Run(name, func(t *testing.T) {
			disk := vfs.NewFail(vfs.NewMem())
			l, offsets := writeInTurns(t, disk, producers, c.gap)
			reads := &vfs.Rule{Ops: vfs.OpRead, Path: "*.log"}
			disk.Add(reads)
			var firstSearch int
			for i, id := range rand.New(rand.NewPCG(1, 1)).Perm(producers) {
				info, err := l.Append(resentBatch(int64(id), 0).batch(), AppendOptions{ProduceVersion: 12}, t0)
				if !errors.Is(err, c.want) || err == nil && (!info.Duplicate || info.FirstOffset != offsets[id]) {
					t.Fatalf("producer %d: duplicate %t of offset %d, %v; want %d, %v", id, info.Duplicate, info.FirstOffset, err, offsets[id], c.want)
				}
				if i == 0 {
					firstSearch = int(disk.Hits(reads))
				}
			}
			if all := int(disk.Hits(reads)); all > 10*firstSearch {
				t.Errorf("one producer caused %d reads, and %d producers %d", firstSearch, producers, all)
			}
		})
	}
}

// The search for one producer must not give another one batches that its next ones would match.
func TestBatchesBeforeAnExpiryAreNotRecalled(t *testing.T) {
	disk := vfs.NewMem()
	l := newTestLog(t, disk, testConfig())
	for sequence := range int32(3) {
		mustAppend(t, l, idem(8, 0, sequence, "before"), 0, t0)
	}
	later := t0.Add(48 * time.Hour)
	if err := l.ExpireProducers(later); err != nil {
		t.Fatal(err)
	}
	for _, batch := range []sent{idem(8, 0, 0, "after"), idem(7, 0, 0, "v"), idem(7, 0, 1, "v")} {
		if mustAppend(t, l, batch, 0, later).Duplicate {
			t.Fatal("the producer has not expired")
		}
	}
	l = OpenCold(testOptions(disk, testConfig()), mustClose(t, l))
	if !mustAppend(t, l, idem(7, 0, 0, "v"), 0, t0).Duplicate {
		t.Error("a resent batch was stored again")
	}
	if mustAppend(t, l, idem(8, 0, 1, "after"), 0, t0).Duplicate {
		t.Error("a new batch was dropped")
	}
}

func TestBatchesBeforeAPromotionAreNotRecalled(t *testing.T) {
	disk := vfs.NewMem()
	l := newTestLog(t, disk, testConfig())
	mustAppend(t, l, idem(8, 0, 1, "of the source"), 0, t0)
	mustCopy(t, l, record.AppendOpened(nil, 1, 9, "source", 0, t0.UnixMilli()))
	for _, batch := range []sent{idem(8, 0, 2, "of the target"), idem(7, 0, 0, "v"), idem(7, 0, 1, "v")} {
		mustAppend(t, l, batch, 9, t0)
	}
	l = OpenCold(testOptions(disk, testConfig()), mustClose(t, l))
	if !mustAppend(t, l, idem(7, 0, 0, "v"), 9, t0).Duplicate {
		t.Error("a resent batch was stored again")
	}
	if batches := l.hot.producers.resident[8]; batches.numBatches != 1 {
		t.Errorf("the target's producer has the batches %v", batches.batches[:batches.numBatches])
	}
}

func TestSearchesAreLimitedInEachLeaderEpoch(t *testing.T) {
	const producers, left = 2 * producersInMemory, 32 << 20
	disk := vfs.NewFail(vfs.NewMem())
	l, _ := writeInTurns(t, disk, producers, 0)
	mustAppend(t, l, plain(t0.UnixMilli(), "begins the epoch"), 1, t0)
	l.hot.historySearchCost = searchCost{leaderEpoch: 1, bytes: maxSearchedBytes - left}
	reads := &vfs.Rule{Ops: vfs.OpRead, Path: "*.log"}
	disk.Add(reads)
	var refused []int64
	for id := range int64(producers) {
		info, err := l.Append(resentBatch(id, 0).batch(), AppendOptions{ProduceVersion: 12, LeaderEpoch: 1}, t0)
		if errors.Is(err, kafka.OutOfOrderSequenceNumber) {
			refused = append(refused, id)
		} else if err != nil || !info.Duplicate {
			t.Fatalf("producer %d: duplicate %t, %v", id, info.Duplicate, err)
		}
	}
	if read := int(disk.Hits(reads)) * segment.HeaderWindow; read > 2*left || len(refused) == 0 {
		t.Fatalf("the searches have read %d bytes, and %d resends were refused", read, len(refused))
	}
	if !mustAppend(t, l, resentBatch(refused[0], 0), 2, t0).Duplicate {
		t.Error("the next leader epoch has stored a resent batch again")
	}
}
