package quorum

import (
	"context"
	"iter"
	"path"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A node that fetches a snapshot by itself may be offered the same one by a new leader. Neither spoils the file of the other.
func TestOneSnapshotIsFetchedTwiceAtOnce(t *testing.T) {
	id, other := SnapshotID{end: 9, epoch: 1}, vfs.NewMem()
	if err := other.MkdirAll("/", 0o755); err != nil {
		t.Fatal(err)
	}
	if err := writeSnapshot(other, "/", SnapshotPosition{id, 9}, SnapshotHead{}, slices.Values([][]byte{[]byte("one"), []byte("two")})); err != nil {
		t.Fatal(err)
	}
	file, err := vfs.ReadFile(other, path.Join("/", id.String()))
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		format(t, disk)
		n, err := Open(Options{FS: disk, Dir: "/meta", NodeID: 1, DirectoryID: directory, StateMachine: &machine{}, Call: func(_ context.Context, _ int32, m wire.Message) (wire.Message, error) {
			time.Sleep(time.Second)
			at := m.(*wire.FetchSnapshotRequest).Topics[0].Partitions[0].Position
			answer := wire.NewFetchSnapshotResponse()
			answer.Topics = []wire.FetchSnapshotResponseTopics{{Partitions: []wire.FetchSnapshotResponsePartitions{{Size: int64(len(file)), Position: at, UnalignedRecords: file[at:min(int(at)+100, len(file))]}}}}
			return answer, nil
		}})
		if err != nil {
			t.Fatal(err)
		}
		var fetches sync.WaitGroup
		for i := range 2 {
			fetches.Go(func() {
				time.Sleep(time.Duration(i) * 1500 * time.Millisecond)
				if _, err := n.fetchSnapshot(SnapshotInstall{From: 2, ID: id}); err != nil {
					t.Errorf("fetch %d: %v", i, err)
				}
			})
		}
		fetches.Wait()
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
}

// A voter that hangs sends no piece of its snapshot. It is given up in time for another one to be asked.
func TestASnapshotOfAHungVoterIsGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun, disk := time.Now(), vfs.NewMem()
		if err := disk.MkdirAll("/", 0o755); err != nil {
			t.Fatal(err)
		}
		_, _, err := fetchSnapshot(t.Context(), disk, "/", func(ctx context.Context, _ int32, _ wire.Message) (wire.Message, error) {
			select {
			case <-ctx.Done():
				return nil, ctx.Err()
			case <-time.After(time.Hour):
				return wire.NewFetchSnapshotResponse(), nil
			}
		}, 1, SnapshotInstall{From: 2, ID: SnapshotID{end: 9, epoch: 1}}, acceptAnySnapshot)
		if took := time.Since(begun); err == nil || took > 10*time.Second {
			t.Errorf("%v after %v", err, took)
		}
	})
}

// slow is a machine whose snapshots take until written is closed.
type slow struct {
	*machine
	written chan struct{}
}

func (s slow) Snapshot() (int64, iter.Seq[[]byte]) {
	last, records := s.machine.Snapshot()
	return last, func(yield func([]byte) bool) {
		<-s.written
		records(yield)
	}
}

// Observers are sent to the newest snapshot. One that was being written while a later one came from the leader is not that: the log
// begins behind the later one, and an observer would never get there.
func TestASnapshotThatIsLateIsNotTheNewest(t *testing.T) {
	disk, m := vfs.NewMem(), slow{&machine{}, make(chan struct{})}
	format(t, disk)
	n, err := Open(Options{FS: disk, Dir: "/meta", NodeID: 1, DirectoryID: directory, StateMachine: m})
	if err != nil {
		t.Fatal(err)
	}
	var d record.Decompressor
	o := record.NewBuilderOptions()
	o.BaseOffset, o.LeaderEpoch = n.applied.end, 1
	b := record.NewBuilder(o)
	b.Append(record.Record{Value: []byte("one")})
	entry := Entry{n.applied.index + 1, b.Build(nil)}
	if err := n.step.memory.Append([]*pb.Entry{{Index: &entry.Index, Term: ptr(uint64(1)), Data: entry.Batch}}); err != nil {
		t.Fatal(err)
	}
	if err := n.handleEvent(applierEvent{entry: entry}, &d); err != nil {
		t.Fatal(err)
	}
	n.takeSnapshot()
	later := SnapshotPosition{SnapshotID{end: 100, epoch: 1}, 50}
	if err := writeSnapshot(disk, n.store.dir, later, SnapshotHead{}, slices.Values([][]byte{[]byte("two")})); err != nil {
		t.Fatal(err)
	}
	if err := n.handleEvent(applierEvent{restore: &later}, &d); err != nil {
		t.Fatal(err)
	}
	close(m.written)
	n.writing.Wait()
	if n.newestSnapshot != later {
		t.Errorf("the newest snapshot is %v, not %v", n.newestSnapshot, later)
	}
	if err := n.Close(); err != nil {
		t.Error(err)
	}
}
