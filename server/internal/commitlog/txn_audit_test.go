package commitlog

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// indexHarms change the bytes of a transaction index, mostly so that it stays well formed. nil removes the file.
var indexHarms = map[string]func(dice *rand.Rand, index []byte) []byte{
	"producer":           flipField(0),
	"first offset":       flipField(1),
	"last offset":        flipField(2),
	"last stable offset": flipField(3),
	"lost":               func(*rand.Rand, []byte) []byte { return nil },
	"cut short":          func(_ *rand.Rand, index []byte) []byte { return index[:len(index)-segment.TxnEntryBytes] },
}

// flipField flips a low bit in one of the four numbers of an entry.
func flipField(field int) func(*rand.Rand, []byte) []byte {
	return func(dice *rand.Rand, index []byte) []byte {
		entry := dice.IntN(len(index) / segment.TxnEntryBytes)
		index[entry*segment.TxnEntryBytes+9+8*field] ^= 1 << dice.IntN(8)
		return index
	}
}

// transact writes interleaved transactions, and ends them all.
func (h *history) transact() {
	for range 8 {
		id := 10 + h.dice.Int64N(2)
		h.send(id)
		h.step()
		h.step()
		h.end(id, h.dice.IntN(2) == 0)
	}
	h.send(10)
	h.end(10, false)
	h.end(11, true)
}

// txnIndexes lists the transaction indexes that have an entry.
func (h *history) txnIndexes() (paths []string) {
	entries, err := h.fs.ReadDir(testDir)
	h.must(err)
	for _, e := range entries {
		if info, _ := e.Info(); strings.HasSuffix(e.Name(), segment.TxnIndexSuffix) && info.Size() > 0 {
			paths = append(paths, h.log.path(e.Name()))
		}
	}
	return paths
}

func (h *history) must(err error) {
	h.Helper()
	if err != nil {
		h.Fatal(err)
	}
}

// harmIndex changes one transaction index while the log is closed. It also removes the checksums, so that only an audit finds the harm.
func (h *history) harmIndex(harm func(*rand.Rand, []byte) []byte) {
	mustClose(h, h.log)
	h.must(h.fs.Remove(txnChecksumPath))
	paths := h.txnIndexes()
	name := paths[h.dice.IntN(len(paths))]
	index, err := vfs.ReadFile(h.fs, name)
	h.must(err)
	if index = harm(h.dice, index); index == nil {
		h.must(h.fs.Remove(name))
	} else {
		h.must(vfs.WriteFile(h.fs, name, index))
	}
	h.log = h.openClean(h.moves)
}

func (h *history) openClean(disk vfs.FS) *Log {
	o := testOptions(disk, h.config)
	o.Clean, o.StartOffset = true, h.log.StartOffset()
	l, err := Open(o, h.now)
	h.must(err)
	return l
}

// checkAborts is check, and also asks as a reader does that fetches one record at a time.
func (h *history) checkAborts(l *Log) {
	h.Helper()
	h.check(l, h.firstDirty, h.firstDirty)
	for _, s := range h.read(l) {
		listed, err := l.AbortedTxns(s.offset, s.offset+1)
		h.must(err)
		w := h.written[s.offset]
		hidden := slices.ContainsFunc(listed, func(t AbortedTxn) bool { return t.ProducerID == w.producer })
		if hidden != (w.state == aborted) {
			h.Fatalf("a reader of %+v at offset %d is given %+v", w, s.offset, listed)
		}
	}
}

func auditSeeds() uint64 {
	if testrun.Long() {
		return 200
	}
	return testrun.Size[uint64](4, 20)
}

// eachHarmedIndex calls fn with logs in which one transaction index is wrong. Half of them are compacted in part.
func eachHarmedIndex(t *testing.T, fn func(*history)) {
	testrun.Sequential(t)
	for name, harm := range indexHarms {
		for seed := range auditSeeds() {
			t.Run(fmt.Sprint(name, " ", seed), func(t *testing.T) {
				h := newHistory(t, seed)
				h.transact()
				if seed%2 == 1 {
					h.clean()
					h.transact()
				}
				h.harmIndex(harm)
				fn(h)
			})
		}
	}
}

func TestAScrubRebuildsAWrongTransactionIndex(t *testing.T) {
	testrun.NeedsWhole(t)
	eachHarmedIndex(t, func(h *history) {
		h.must(h.log.Scrub(h.Context(), unlimited{}))
		h.checkAborts(h.log)
		h.transact()
		mustClose(h, h.log)
		h.checkAborts(h.openClean(h.fs.CrashClone(vfs.CrashOptions{})))
	})
}

func TestCompactionLosesNothingToAWrongTransactionIndex(t *testing.T) {
	testrun.NeedsWhole(t)
	eachHarmedIndex(t, func(h *history) {
		h.must(h.log.Roll(h.now))
		mustFlush(h, h.log)
		h.compactToTheEnd(unlimited{})
		h.checkAborts(h.log)
	})
}

func TestARightTransactionIndexIsNotRebuilt(t *testing.T) {
	testrun.NeedsWhole(t)
	testrun.Sequential(t)
	for seed := range auditSeeds() {
		h := newHistory(t, seed)
		var warnings strings.Builder
		h.log.logger = slog.New(slog.NewTextHandler(&warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))
		moves := []func(){h.transact, h.step, h.clean, func() { h.log.Cool() }, func() { mustFlush(t, h.log) }}
		for range 20 {
			moves[h.dice.IntN(len(moves))]()
			h.must(h.log.Scrub(t.Context(), &onWait{do: moves[h.dice.IntN(len(moves))]}))
		}
		if warnings.Len() > 0 {
			t.Fatalf("seed %d: %s", seed, &warnings)
		}
	}
}

// Each call of a rebuild fails in turn, and the power fails before each.
func TestAnInterruptedRebuildLeavesTheOldOrTheNewTransactionIndex(t *testing.T) {
	testrun.Sequential(t)
	const changes = vfs.OpTruncate | vfs.OpWrite | vfs.OpSync
	for failing := range 6 {
		h := newHistory(t, 1)
		listed := func(l *Log) []AbortedTxn {
			all, err := l.AbortedTxns(0, l.EndOffset())
			h.must(err)
			return all
		}
		h.transact()
		batchEpochs := listed(h.log)
		h.harmIndex(indexHarms["producer"])
		wrong := listed(h.log)
		var disks []*vfs.Mem
		crash := func(vfs.Op, string) {
			for range 8 {
				disks = append(disks, h.fs.CrashClone(vfs.CrashOptions{Rand: h.dice}))
			}
		}
		h.moves.Add(&vfs.Rule{Ops: changes, Path: "*.txnindex", Hook: crash})
		h.moves.Add(&vfs.Rule{Ops: changes, Path: "*.txnindex", Skip: failing, Err: syscall.ENOSPC})
		h.must(h.log.Scrub(t.Context(), unlimited{}))
		if len(disks) == 0 {
			t.Fatal("the index was not rebuilt")
		}
		crash(0, "")
		for _, disk := range disks {
			if got := listed(h.openClean(disk)); !slices.Equal(got, batchEpochs) && !slices.Equal(got, wrong) {
				t.Fatalf("call %d fails: a start has %v, want %v or %v", failing, got, batchEpochs, wrong)
			}
		}
	}
}
