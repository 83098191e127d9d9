package fetcher

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/logdir/backlog"
	"github.com/millrace-io/millrace/server/internal/quota"
)

// coldReplica has a log whose opening lasts until its directory's channel is closed.
type coldReplica struct {
	stub
	dir   *coldDirectory
	fails bool
	hot   atomic.Bool
}

func (r *coldReplica) MustOpen(*wire.FetchResponsePartitions) bool { return !r.hot.Load() }

func (r *coldReplica) Open() {
	r.dir.begun.Add(1)
	<-r.dir.responds
	r.hot.Store(!r.fails)
}

type coldDirectory struct {
	responds chan struct{}
	begun    atomic.Int64
}

func (d *coldDirectory) Store(answers []PartitionResponse) {
	for _, a := range answers {
		r := a.Replica.(*coldReplica)
		if !r.hot.Load() {
			<-d.responds
		}
		r.end.Add(1)
	}
}

func TestOpeningLogsHoldsUpNoOtherPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := new(lender)
		p := newPool(leader, new(quota.Throttle))
		slow, fast := &coldDirectory{responds: make(chan struct{})}, &coldDirectory{responds: make(chan struct{})}
		close(fast.responds)
		var all []*coldReplica
		follow := func(r *coldReplica) *coldReplica {
			p.Follow(new(Slot), Partition{Replica: r, Directory: r.dir, Key: kafka.TopicIDPartition{Partition: int32(len(all))}}, 1, 0)
			all = append(all, r)
			return r
		}
		hot := &coldReplica{dir: slow}
		hot.hot.Store(true)
		follow(hot)
		for i := range 3 * maxOpenings {
			follow(&coldReplica{dir: slow, fails: i == 0}) // only Store can report the failure
		}
		time.Sleep(time.Second)
		elsewhere := follow(&coldReplica{dir: fast})
		time.Sleep(time.Second)
		if hot.end.Load() < 150 || elsewhere.end.Load() < 50 {
			t.Errorf("an open log has stored %d answers, and one in another directory %d", hot.end.Load(), elsewhere.end.Load())
		}
		if begun, lent := slow.begun.Load(), leader.lent.Load(); begun != maxOpenings || lent > 1 {
			t.Errorf("%d logs are being opened, and %d responses are in memory", begun, lent)
		}
		close(slow.responds)
		time.Sleep(time.Second)
		for i, r := range all {
			if r.end.Load() == 0 {
				t.Errorf("partition %d has stored nothing", i)
			}
		}
		p.Close()
		time.Sleep(time.Second)
	})
}

// inSyncReplica counts the requests that report its position.
type inSyncReplica struct {
	coldReplica
	reports atomic.Int64
}

func (r *inSyncReplica) InSync() bool { return true }

func (r *inSyncReplica) Position() Position {
	r.reports.Add(1)
	return r.coldReplica.Position()
}

func (r *inSyncReplica) Store(responses []PartitionResponse) { r.end.Add(int64(len(responses))) }

func TestAReplicaThatWaitsForItsDiskIsNotSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPool(new(lender), new(quota.Throttle))
		r := new(inSyncReplica)
		r.hot.Store(true)
		r.backlog = backlog.New(time.Second, func() {})
		r.backlog.Reserve(backlog.Producer, 1).Release(1 << 30)
		p.Follow(new(Slot), Partition{Replica: r, Directory: r}, 1, 0)
		time.Sleep(10 * time.Second)
		if reports, stored := r.reports.Load(), r.end.Load(); reports < 10 || reports > 50 || stored > 0 {
			t.Errorf("in 10 s it has sent %d reports, and stored %d responses", reports, stored)
		}
		p.Close()
		time.Sleep(time.Second)
	})
}

func TestABusyDiskHoldsUpNoOtherDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPool(new(lender), new(quota.Throttle))
		busy, other := &coldReplica{dir: new(coldDirectory)}, &coldReplica{dir: new(coldDirectory)}
		busy.backlog = backlog.New(time.Second, func() {})
		for range 1000 {
			busy.backlog.Reserve(backlog.Producer, 1).Release(backlog.SmallWrite)
		}
		for i, r := range []*coldReplica{busy, other} {
			r.hot.Store(true)
			r.dir.responds = make(chan struct{})
			close(r.dir.responds)
			p.Follow(new(Slot), Partition{Replica: r, Directory: r.dir, Key: kafka.TopicIDPartition{Partition: int32(i)}}, 1, 0)
		}
		time.Sleep(time.Second)
		if busy.end.Load() != 0 || other.end.Load() < 50 {
			t.Errorf("the busy directory has stored %d responses, and the other %d", busy.end.Load(), other.end.Load())
		}
		busy.backlog.SyncBegan()
		time.Sleep(time.Second)
		p.Close()
		time.Sleep(time.Second)
		if stored, counted := busy.end.Load(), busy.backlog.SyncBegan(); stored < 50 || counted != stored {
			t.Errorf("after an fsync it has stored %d responses of one byte, and its backlog has %d bytes", stored, counted)
		}
	})
}
