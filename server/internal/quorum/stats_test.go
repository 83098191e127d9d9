package quorum

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

func TestStatsOfALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		format(t, mem)
		disk := vfs.NewFail(mem)
		n, _ := start(t, disk, nil)
		defer stop(t, n)
		before := n.Stats()
		disk.Add(&vfs.Rule{Ops: vfs.OpWrite, Path: "*.log", Times: 1, Hook: func(vfs.Op, string) { time.Sleep(30 * time.Millisecond) }})
		last, err := n.Propose(context.Background(), before.Epoch, [][]byte{[]byte("a"), []byte("b"), []byte("c")})
		if err != nil {
			t.Fatal(err)
		}
		want := Stats{
			State: "leader", Leader: 1, Epoch: 1, Vote: 1, HighWatermark: last + 1, EndOffset: last + 1,
			Totals: Totals{Appended: before.Appended + 3, Commits: 1, CommitTime: 30 * time.Millisecond},
		}
		if got := n.Stats(); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

func TestRecordsOfAnotherLeaderCountAsFetched(t *testing.T) {
	disk := vfs.NewMem()
	format(t, disk)
	n, _ := start(t, disk, nil)
	defer stop(t, n)
	before := n.Stats()
	o := record.NewBuilderOptions()
	o.LeaderEpoch = before.Epoch + 1
	b := record.NewBuilder(o)
	b.Append(record.Record{Value: []byte("a")})
	b.Append(record.Record{Value: []byte("b")})
	n.mu.Lock()
	n.countWrites([]Write{{Entries: []Entry{{Batch: b.Build(nil)}}}})
	n.mu.Unlock()
	if got := n.Stats(); got.Fetched != 2 || got.Appended != before.Appended {
		t.Errorf("got %+v after %+v", got.Totals, before.Totals)
	}
}
