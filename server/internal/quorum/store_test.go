package quorum

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A snapshot of the leader empties the log segment by segment. The snapshot may end within the old log, or after it.
func TestACrashWhileASnapshotEmptiesTheLog(t *testing.T) {
	config := DefaultConfig()
	config.SegmentBytes = 1000
	open := func(disk *vfs.Mem) (*Store, RecoveredState) {
		t.Helper()
		s, found, err := OpenStore(StoreOptions{FS: disk, Dir: "/meta", NodeID: 1, Config: config})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { s.Close() })
		return s, found
	}
	dice := rand.New(rand.NewPCG(1, 1))
	for _, end := range []int64{15, 50} {
		disk := vfs.NewMem()
		format(t, disk)
		s, found := open(disk)
		var old Write
		for i := range 20 {
			o := record.NewBuilderOptions()
			o.BaseOffset, o.LeaderEpoch = found.End+int64(i), 1
			b := record.NewBuilder(o)
			b.Append(record.Record{Value: make([]byte, 200)})
			old.Entries = append(old.Entries, Entry{found.Snapshot.Index + 1 + uint64(i), b.Build(nil)})
		}
		if err := s.Write(old); err != nil {
			t.Fatal(err)
		}
		snapshot := SnapshotPosition{SnapshotOf(end, 2), 12}
		if err := s.WriteSnapshot(snapshot, SnapshotHead{Voters: VotersOf(Voter{ID: 1})}, slices.Values([][]byte{{1}})); err != nil {
			t.Fatal(err)
		}
		var crashed []*vfs.Mem
		disk.SetSyncHook(func(string) {
			for i := range 10 {
				crashed = append(crashed, disk.CrashClone(vfs.CrashOptions{All: i == 0, Rand: dice}))
			}
		})
		if err := s.Write(Write{Snapshot: &snapshot}); err != nil || len(crashed) == 0 {
			t.Fatalf("%d crashes, %v", len(crashed), err)
		}
		disk.SetSyncHook(nil)
		for i, disk := range crashed {
			if _, found := open(disk); found.Snapshot != snapshot || found.End != end || len(found.Entries) > 0 {
				t.Errorf("crash %d: the log ends at %d, %d batches after %v; want an empty log after %v",
					i, found.End, len(found.Entries), found.Snapshot, snapshot)
			}
		}
	}
}
