package quorum

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

func TestASnapshotKeepsItsHead(t *testing.T) {
	want := SnapshotHead{Timestamp: 7, Electors: []int32{1, 2}, EpochStarts: []EpochStart{{Epoch: 1, Timestamp: 5}}}
	content, err := parseSnapshot(snapshotFile(t, snapshotAt(9, 1), want))
	check(t, err)
	expect(t, "head", content.head(), want)
}

func TestATruncatedOrUndecodableSnapshotIsRefused(t *testing.T) {
	file := snapshotFile(t, snapshotAt(9, 1), SnapshotHead{})
	for size := range file {
		if _, err := parseSnapshot(file[:size]); !errors.Is(err, errIncomplete) && !errors.Is(err, record.ErrTorn) {
			t.Fatalf("%d of %d bytes: %v", size, len(file), err)
		}
	}
	header, rest, err := record.Next(file)
	check(t, err)
	for e, text := range undecodable() {
		expectErrorText(t, errorOf(parseSnapshot(slices.Concat(header, e.Batch, rest))), text)
	}
	expectError(t, "a flipped bit", errorOf(parseSnapshot(slices.Concat(header, withBadChecksum(dataAt(1, 1)).Batch, rest))), record.ErrCorrupt)
}

func TestTheAgeOfASnapshotNeedsASoundHeader(t *testing.T) {
	header := func() Entry {
		return controlAt(0, record.ControlSnapshotHeader, (&wire.SnapshotHeaderRecord{}).AppendTo(nil, 0))
	}
	for text, first := range map[string]Entry{
		record.ErrCorrupt.Error(): withBadChecksum(header()),
		record.ErrRecord.Error():  withBadRecord(header()),
		"SnapshotHeader":          controlAt(0, record.ControlSnapshotHeader, []byte{0, 0}),
		"does not begin with":     dataAt(0, 1),
	} {
		disk := vfs.NewMem()
		check(t, vfs.WriteFile(disk, "/snapshot", first.Batch))
		expectErrorText(t, errorOf(snapshotTime(disk, "/snapshot")), text)
	}
}

func TestALargeSnapshotIsWrittenWhileItsRecordsAreProduced(t *testing.T) {
	writes := &vfs.Rule{Ops: vfs.OpWrite}
	disk := vfs.NewFail(vfs.NewMem(), writes)
	check(t, writeSnapshot(disk, "/", SnapshotPosition{}, SnapshotHead{}, func(yield func([]byte) bool) {
		yield(make([]byte, snapshotBatchBytes))
		expect(t, "writes after a full batch", disk.Hits(writes), 1)
	}))
}

func TestAStateMachineMayStopReadingASnapshot(t *testing.T) {
	calls := 0
	(&snapshotContent{records: [][]byte{{1}, {2}}}).each()(func([]byte, error) bool {
		calls++
		return false
	})
	expect(t, "records yielded", calls, 1)
}

func TestReadSnapshotRefusesWithKafkasErrorCodes(t *testing.T) {
	n := &Node{store: storeWith(t, vfs.NewMem())}
	_, _, err := n.ReadSnapshot(SnapshotOf(9, 1), 0, 10)
	expectError(t, "an unknown snapshot", err, kafka.SnapshotNotFound)
	for _, position := range []int64{-1, 1 << 20} {
		_, _, err = n.ReadSnapshot(SnapshotID{}, position, 10)
		expectError(t, fmt.Sprint("position ", position), err, kafka.PositionOutOfRange)
	}
}

func TestAFailedSnapshotFetchNamesItsCause(t *testing.T) {
	for text, ask := range map[string]CallFunc{
		errInjected.Error():                      responding(nil, errInjected),
		kafka.InconsistentClusterID.Error():      responding(&wire.FetchSnapshotResponse{ErrorCode: kafka.InconsistentClusterID}, nil),
		kafka.SnapshotNotFound.Error():           responding(pieceResponse(wire.FetchSnapshotResponsePartitions{ErrorCode: kafka.SnapshotNotFound}), nil),
		"lacks the __cluster_metadata partition": responding(&wire.FetchSnapshotResponse{}, nil),
		"no snapshot data at position 0":         responding(pieceResponse(wire.FetchSnapshotResponsePartitions{Size: 9}), nil),
		"cannot fetch the snapshot":              nil,
	} {
		n := openNode(t, formatted(t, 1), func(o *Options) { o.Call = ask })
		expectErrorText(t, errorOf(n.fetchSnapshot(SnapshotInstall{2, SnapshotOf(9, 1)})), text)
		expect(t, "partial files", files(t, n.o.FS, ".part"), nil)
	}
}

func TestANodeReportsItsNewestSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startNode(t, formatted(t, 1), func(o *Options) { o.Config.SnapshotMaxInterval = time.Second })
		propose(t, n.Node, 0, 2)
		elapse(time.Second)
		id := SnapshotOf(3, 1)
		file, err := n.store.Snapshot(id)
		check(t, err)
		_, size := n.SnapshotStats()
		expect(t, "size", size, int64(len(file)))
		expect(t, "index of the newest", n.IndexOf(id), indexAt(2))
		expect(t, "index of an older one", n.IndexOf(SnapshotID{}), 0)
		content, err := parseSnapshot(file)
		check(t, err)
		expect(t, "kraft.version", content.kraft, 1)
		expect(t, "voters", describe(content.voters), describe(voterSet(1)))
	})
}

func TestSnapshotsAreWrittenOneAtATimeAndOnlyForNewRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := slow{&machine{}, make(chan struct{})}
		defer close(m.written)
		n := startNode(t, formatted(t, 1), func(o *Options) { o.StateMachine, o.Config.SnapshotMaxBytes = m, 1 })
		expect(t, "snapshots in progress after the election", files(t, n.o.FS, ".part"), nil)
		for i := range 2 {
			propose(t, n.Node, i, i+1)
			synctest.Wait()
			expect(t, "snapshots in progress", len(files(t, n.o.FS, ".part")), 1)
		}
	})
}

func TestAnOpenTransactionPostponesASnapshotThatIsDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &midTransaction{}
		m.open.Store(true)
		n := startNode(t, formatted(t, 1), func(o *Options) { o.StateMachine, o.Config.SnapshotMaxBytes = m, 1 })
		propose(t, n.Node, 0, 1)
		synctest.Wait()
		expect(t, "snapshots in the transaction", files(t, n.o.FS, snapshotSuffix), []string{SnapshotID{}.String()})
		m.open.Store(false)
		propose(t, n.Node, 1, 2)
		synctest.Wait()
		expect(t, "snapshots after it", files(t, n.o.FS, snapshotSuffix), []string{SnapshotOf(3, 1).String()})
	})
}

// midTransaction is a machine whose state lags one record behind its log while a transaction is open.
type midTransaction struct {
	machine
	open atomic.Bool
}

func (m *midTransaction) Snapshot() (int64, iter.Seq[[]byte]) {
	last, records := m.machine.Snapshot()
	if m.open.Load() {
		last--
	}
	return last, records
}
