package fetcher

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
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
