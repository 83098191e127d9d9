package replica

import (
	"testing"
	"testing/synctest"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replica/linklead"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

func TestWatchesLeaveIdleLogsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewFail(vfs.NewMem())
		n := newNode(t, disk, nil).load()
		defer n.close()
		n.apply(topicRecords("t", idT, 200)...)
		n.append("t", 0, -1, "v")
		p := n.m.topics.byID(idT).partition(0)
		until(t, "a cold log", p.log.Cool)
		synctest.Wait()
		operations := &vfs.Rule{}
		disk.Add(operations)

		allocations := testing.AllocsPerRun(1, func() { check(t, "the observation", n.m.Observe().Leaders, []Wait(nil)) })
		end, err := n.m.PeekOffset(OffsetQuery{Topic: "t", Timestamp: kafka.TimestampLatest})
		check(t, "the end", []any{end.Offset, err}, []any{int64(1), nil})
		start, err := n.m.PeekOffset(OffsetQuery{Topic: "t", Timestamp: kafka.TimestampEarliest})
		check(t, "the start", []any{start.Offset, err}, []any{int64(0), nil})
		n.m.CompactionBacklog()

		if disk.Hits(operations) > 0 || p.log.Hot() || allocations > 50 {
			t.Errorf("%d operations on the disk, %v allocations; the log is hot: %t", disk.Hits(operations), allocations, p.log.Hot())
		}
	})
}

func BenchmarkObserveIdlePartitions(b *testing.B) {
	n := newNode(b, vfs.NewMem(), nil).load()
	defer n.close()
	n.apply(topicRecords("t", idT, 100_000)...)
	for b.Loop() {
		n.m.Observe()
	}
}

func TestACopyThatHasMissedItsTurnIsJudgedAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, vfs.NewMem(), nil).load()
		defer n.close()
		behind := LinkStatus{Link: "eu", Status: linklead.Status{State: metadata.LinkCopying, High: 5, Behind: 1}}
		copies := []LinkedPartition{{LinkStatus: behind}, {LinkStatus: behind}}
		copies[1].passedOver = true
		n.m.fillLinkWaits(copies)
		check(t, "the positions", []int64{copies[0].Position, copies[1].Position}, []int64{10, 5})
	})
}
