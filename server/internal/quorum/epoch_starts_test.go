package quorum

import (
	"context"
	"errors"
	"path"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

func TestASnapshotIsComparedByItsEpochs(t *testing.T) {
	first, second := EpochStart{Epoch: 1, Timestamp: 100}, EpochStart{Epoch: 2, Offset: 10, Timestamp: 200}
	both := []EpochStart{first, second}
	third := func(offset int64) EpochStart { return EpochStart{Epoch: 3, Offset: offset, Timestamp: 300} }
	for name, c := range map[string]struct {
		mine, theirs []EpochStart
		id           SnapshotID
		departs      bool
	}{
		"the same epoch":                      {both, both, SnapshotID{50, 2}, false},
		"an election at this log's end":       {both, []EpochStart{first, second, third(20)}, SnapshotID{50, 3}, false},
		"an election before this log's end":   {both, []EpochStart{first, second, third(19)}, SnapshotID{50, 3}, true},
		"an epoch that was used twice":        {both, []EpochStart{first, {Epoch: 2, Offset: 10, Timestamp: 201}}, SnapshotID{50, 2}, true},
		"an earlier snapshot":                 {both, both[:1], SnapshotID{10, 1}, false},
		"a list that begins behind this log":  {both, []EpochStart{third(30)}, SnapshotID{50, 3}, false},
		"a snapshot of an earlier release":    {both, nil, SnapshotID{50, 2}, false},
		"the same, with an epoch that is old": {both, nil, SnapshotID{50, 1}, true},
		"a node without a list":               {nil, both, SnapshotID{50, 2}, false},
		"the same, behind another election":   {nil, []EpochStart{third(19)}, SnapshotID{50, 3}, true},
		"the same, and an earlier snapshot":   {nil, both[:1], SnapshotID{10, 1}, false},
	} {
		s := Step{starts: c.mine, committed: 20, lastCommitted: batchMark{term: 2}}
		if err := s.ValidateSnapshot(SnapshotInstall{From: 1, ID: c.id}, SnapshotHead{EpochStarts: c.theirs}); (err != nil) != c.departs {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestTheEpochsOfASnapshotFitIntoItsHeader(t *testing.T) {
	var s Step
	for i := range int32(3 * maxEpochStarts) {
		s.noteCommitted(uint64(i+2), record.AppendControl(nil, int64(i), i+1, record.ControlLeaderChange, nil, 1))
	}
	disk, id := vfs.NewMem(), SnapshotID{s.committed, int32(s.lastCommitted.term)}
	head := SnapshotHead{EpochStarts: s.EpochStarts(id.end)}
	if err := writeSnapshot(disk, "/", SnapshotPosition{id, s.lastCommitted.index}, head, slices.Values([][]byte{{1}})); err != nil {
		t.Fatal(err)
	}
	if _, err := snapshotTime(disk, path.Join("/", id.String())); err != nil || len(head.EpochStarts) != maxEpochStarts {
		t.Errorf("%d epochs: %v", len(head.EpochStarts), err)
	}
}

// A broker is offered the snapshot of voters that were restored to a time before its last batch. The file does not stay, since the next
// start would take it, and it is fetched only once.
func TestAnObserverRefusesTheSnapshotOfAFork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		id, other := SnapshotID{end: 50, epoch: 1}, vfs.NewMem()
		head := SnapshotHead{Timestamp: 300, EpochStarts: []EpochStart{{Epoch: 1, Timestamp: 200}}}
		if err := writeSnapshot(other, "/", SnapshotPosition{id, 51}, head, slices.Values([][]byte{[]byte("theirs")})); err != nil {
			t.Fatal(err)
		}
		file, err := vfs.ReadFile(other, path.Join("/", id.String()))
		if err != nil {
			t.Fatal(err)
		}
		disk, downloads := vfs.NewMem(), 0
		format(t, disk)
		n, err := Open(Options{FS: disk, Dir: "/meta", NodeID: 9, Observer: true, StateMachine: &machine{},
			Call: func(_ context.Context, _ int32, m wire.Message) (wire.Message, error) {
				if _, ok := m.(*wire.FetchSnapshotRequest); ok {
					downloads++
					piece := wire.FetchSnapshotResponsePartitions{Size: int64(len(file)), UnalignedRecords: file}
					return &wire.FetchSnapshotResponse{Topics: []wire.FetchSnapshotResponseTopics{
						{Partitions: []wire.FetchSnapshotResponsePartitions{piece}},
					}}, nil
				}
				offer := wire.NewFetchResponsePartitions()
				offer.SnapshotID.EndOffset, offer.SnapshotID.Epoch = id.end, id.epoch
				offer.CurrentLeader.LeaderID, offer.CurrentLeader.LeaderEpoch = 1, 1
				return &wire.FetchResponse{Responses: []wire.FetchResponseResponses{{Partitions: []wire.FetchResponsePartitions{offer}}}}, nil
			}})
		if err != nil {
			t.Fatal(err)
		}
		n.step.noteCommitted(2, record.AppendControl(nil, 0, 1, record.ControlLeaderChange, nil, 100))
		for range 2 {
			if err := n.fetch(1); !errors.As(err, new(historyError)) {
				t.Errorf("the fetch ends with %v", err)
			}
		}
		if ids, err := listSnapshots(disk, n.store.dir); err != nil || slices.Contains(ids, id) || downloads != 1 {
			t.Errorf("the snapshots are %v after %d downloads: %v", ids, downloads, err)
		}
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
}

// The list goes from one snapshot to the next, across starts.
func TestASnapshotListsTheEpochsOfEarlierStarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		format(t, disk)
		for range 3 {
			n, _ := start(t, disk, func(o *Options) { o.Config.SnapshotMaxBytes = 1 })
			synctest.Wait()
			propose(t, n, 0, 1)
			synctest.Wait()
			if err := n.Close(); err != nil {
				t.Fatal(err)
			}
		}
		content, err := newestSnapshot(disk, "/meta")
		if err != nil || len(content.starts) != 3 || content.starts[2].Epoch != content.id.epoch {
			t.Errorf("%+v, %v", content, err)
		}
	})
}
