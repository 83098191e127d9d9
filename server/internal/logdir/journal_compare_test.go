package logdir

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/budget"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// plantStale returns a crashed disk on which t-0 reaches its floor, with stale batches in the place of some that the journal has.
func plantStale(t *testing.T, seed uint64) (disk *vfs.Mem, values []string) {
	random, mem := rand.New(rand.NewPCG(seed, 0)), vfs.NewMem()
	n := newNode(t, mem, nil)
	defer n.close()
	n.host("t", idT, 2)
	values = rounds(3 + random.IntN(5))
	for i, value := range values {
		n.appendAll(2, value)
		if i == 0 && seed%4 == 0 { // the journal then fits its segment, and the stale batches end the one before
			check(t, "roll", n.log(0).log.Roll(time.Now()), nil)
		}
	}
	disk = killed(mem)
	from := 1 + random.IntN(len(values)-1)
	var good, stale []byte
	for i, value := range values[:from] {
		good = append(good, batchAt(int64(i), value+"/0")...)
	}
	for i := range len(values) - from + random.IntN(2) {
		stale = append(stale, batchAt(int64(from+i), strings.Repeat("s", random.IntN(9)))...)
	}
	if seed%3 == 0 {
		stale = append(stale, "the rest of an overwritten batch"...)
	}
	if seed%2 == 0 {
		check(t, "plant", vfs.WriteFile(disk, firstSegment, slices.Concat(good, stale)), nil)
	} else { // as a failed roll might leave them
		next := "d1/t-0/" + segment.FileName(int64(from), segment.LogSuffix)
		check(t, "plant", errors.Join(vfs.WriteFile(disk, firstSegment, good), vfs.WriteFile(disk, next, stale)), nil)
	}
	return disk, values
}

// segmentSizes returns those of t-0, by name.
func segmentSizes(t *testing.T, disk vfs.FS) map[string]int64 {
	entries, err := disk.ReadDir("d1/t-0")
	check(t, "list", err, nil)
	sizes := map[string]int64{}
	for _, e := range entries {
		if info, err := e.Info(); err == nil && strings.HasSuffix(e.Name(), segment.LogSuffix) {
			sizes[e.Name()] = info.Size()
		}
	}
	return sizes
}

// wantNothingCut checks the promise of damageAdvice.
func wantNothingCut(t *testing.T, disk vfs.FS, before map[string]int64) {
	t.Helper()
	after := segmentSizes(t, disk)
	for name, size := range before {
		if after[name] < size {
			t.Errorf("%s had %d bytes and has %d", name, size, after[name])
		}
	}
}

// TestStaleBatchesThatReachTheFloor do not replace the next segment, whether or not the journal has records of it.
func TestStaleBatchesThatReachTheFloor(t *testing.T) {
	for name, values := range map[string][]string{"synced directly": {"b"}, "in the journal": {"b", "c"}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem := vfs.NewMem()
				n := newNode(t, mem, nil)
				n.host("t", idT, 2)
				n.appendAll(2, "a")
				check(t, "roll", n.log(0).log.Roll(time.Now()), nil)
				for _, value := range values {
					n.appendAll(2, value)
				}
				disk, good := killed(mem), batchAt(0, "a/0")
				n.close()
				check(t, "plant", vfs.WriteFile(disk, firstSegment, slices.Concat(good, batchAt(1, "stale"), batchAt(2, "stale"))), nil)
				startWithALogOffline(t, disk)
				check(t, "repair", vfs.WriteFile(disk, firstSegment, good), nil)
				startWhole(t, disk, append([]string{"a"}, values...))
			})
		})
	}
}

// TestAStaleBatchIsNeverServed: the log is damaged at every start, until it is restored.
func TestAStaleBatchIsNeverServed(t *testing.T) {
	for seed := range uint64(20) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk, values := plantStale(t, seed)
				before := segmentSizes(t, disk)
				for start := range 3 {
					n := newNode(t, disk, nil)
					n.host("t", idT, 2)
					served, _ := n.read(0)
					check(t, "served", served, []string{})
					check(t, "advice", strings.Contains(n.logs.String(), damageAdvice), true)
					wantNothingCut(t, disk, before)
					check(t, "records of the other", len(n.values(1)), len(values))
					if start == 0 {
						disk = killed(disk)
					}
					n.close()
				}
				check(t, "remove", disk.RemoveAll("d1/t-0"), nil)
				restoreCopy(t, disk, values, 1<<20)
				startWhole(t, disk, values)
			})
		})
	}
}

// TestAStaleBatchOnAFullDisk: the journal stays if its entries cannot be kept. Only the operator gives them up.
func TestAStaleBatchOnAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, _ := plantStale(t, 2)
		fail := vfs.NewFail(disk)
		fail.Add(&vfs.Rule{Ops: vfs.OpWrite, Path: preservedFilePrefix + "*", Err: syscall.ENOSPC})
		d := New(Options{
			Path: "d1", Handles: segment.NewHandles(fail, 16), Host: &node{}, Log: slog.New(slog.DiscardHandler),
			Budget: budget.New(16 << 20), Config: testConfig(),
		})
		notes, err := d.readLoadState()
		check(t, "survey", err, nil)
		_, err = d.load(t.Context(), notes, &loadProgress{})
		check(t, "refused", isFull(err), true)
		d.Stop()
		disk = killed(disk)
		startWithALogOffline(t, disk)
		kept, _ := listPreservedFiles(disk, "d1")
		check(t, "give up", disk.Remove("d1/"+kept[0]), nil)
		n := newNode(t, disk, nil)
		defer n.close()
		n.host("t", idT, 2)
		check(t, "online", n.log(0).Online(), true)
	})
}

func TestWhatContradictsTheJournal(t *testing.T) {
	batch := func(epoch int32, values string) record.Batch { // compaction has removed each "-"
		builder := record.NewBuilder(record.NewBuilderOptions())
		for i, value := range []byte(values) {
			if value != '-' {
				builder.AppendAt(record.Record{OffsetDelta: int32(i), Value: []byte{value}})
			}
		}
		b := record.Batch(builder.Build(nil))
		b.SetLeaderEpoch(epoch)
		return b
	}
	withHorizon := batch(1, "abc")
	binary.BigEndian.PutUint16(withHorizon[batchChecksumAt+4:], 1<<6)
	later := slices.Clone(withHorizon)
	later.SetMaxTimestamp(1, false)
	for name, c := range map[string]struct {
		have record.Batch
		want bool
	}{
		"the same":               {batch(1, "abc"), false},
		"a later epoch":          {batch(2, "x"), false},
		"compacted away":         {record.Emptied(nil, &record.Header{BaseOffset: 2}), false},
		"compacted":              {batch(1, "a-c"), false},
		"a delete horizon":       {withHorizon, false},
		"another with a horizon": {later, true},
		"other records":          {batch(1, "abx"), true},
		"fewer offsets":          {batch(1, "ab"), true},
		"an earlier epoch":       {batch(0, "xyz"), true},
		"another one, compacted": {batch(0, "x-z"), true},
	} {
		check(t, name, contradicts(c.have, batch(1, "abc")), c.want)
	}
}
