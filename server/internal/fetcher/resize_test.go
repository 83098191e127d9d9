package fetcher

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/quota"
)

// recorder is a leader that notes which fetcher has requested each partition last.
type recorder struct {
	lender
	mu      sync.Mutex
	numbers map[int32]int
}

func (l *recorder) Fetch(ctx context.Context, node int32, number, lane int, r *wire.FetchRequest) (*wire.FetchResponse, func(), error) {
	l.mu.Lock()
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			l.numbers[p.Partition] = number
		}
	}
	l.mu.Unlock()
	return l.lender.Fetch(ctx, node, number, lane, r)
}

func (l *recorder) fetchersInUse() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	used := map[int]bool{}
	for _, number := range l.numbers {
		used[number] = true
	}
	return len(used)
}

// strictReplica is a replica in a directory of its own, which fails the test if it receives a stale response or two at a time.
type strictReplica struct {
	stub
	t       *testing.T
	takes   time.Duration
	storing atomic.Bool
}

func (r *strictReplica) Store(answers []PartitionResponse) {
	if r.storing.Swap(true) {
		r.t.Error("two fetchers store in one log at the same time")
	}
	defer r.storing.Store(false)
	if offset, end := answers[0].FetchOffset, r.end.Load(); offset != end {
		r.t.Errorf("a response for offset %d arrives at a log that ends at %d", offset, end)
	}
	time.Sleep(r.takes)
	r.stub.Store(answers)
}

func TestAPartitionChangesItsFetcherWhenNothingIsPending(t *testing.T) {
	for name, c := range map[string]struct {
		directories      int
		takes            time.Duration
		throttled, later bool
	}{
		"the fetcher stores":                      {directories: 1, takes: 30 * time.Millisecond},
		"the fetcher continues without the store": {directories: 2, takes: 3 * storeTimeout},
		"every response is throttled":             {directories: 1, throttled: true},
		"every response causes a back-off":        {directories: 1, later: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				leader := &recorder{numbers: map[int32]int{}, lender: lender{high: 1 << 40}}
				throttle := new(quota.Throttle)
				throttle.SetRate(4)
				p := newPool(leader, throttle)
				p.o.Directories = c.directories
				var replicas [8]strictReplica
				for i := range replicas {
					r := &replicas[i]
					r.t, r.takes = t, c.takes
					r.throttled.Store(c.throttled)
					r.later.Store(c.later)
					p.Follow(new(Slot), Partition{Replica: r, Directory: r, Key: kafka.TopicIDPartition{Partition: int32(i)}}, 1, 0)
				}
				for _, size := range []int{2, 8, 4, 1, 4} {
					time.Sleep(15 * time.Millisecond)
					p.Resize(3) // the next change follows before this one is complete
					time.Sleep(15 * time.Millisecond)
					p.Resize(size)
					time.Sleep(10 * time.Second)
					if used := leader.fetchersInUse(); used != size {
						t.Errorf("%d fetchers are in use, want %d", used, size)
					}
				}
				p.Close()
				time.Sleep(time.Minute)
				if lent := leader.lent.Load(); lent != 0 {
					t.Errorf("%d responses were not released", lent)
				}
			})
		})
	}
}

// unresponsive is a leader that never responds.
type unresponsive struct{ otherFetchers atomic.Int64 }

func (l *unresponsive) Fetch(ctx context.Context, _ int32, number, _ int, _ *wire.FetchRequest) (*wire.FetchResponse, func(), error) {
	if number != 0 {
		l.otherFetchers.Add(1)
	}
	<-ctx.Done()
	return nil, nil, ctx.Err()
}

// A request that has timed out may still reach the leader, after the requests of another fetcher.
func TestAPartitionKeepsItsFetcherUntilTheLeaderResponds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := new(unresponsive)
		p := newPool(leader, new(quota.Throttle))
		defer p.Close()
		var replicas [2]stub
		for i := range replicas {
			p.Follow(new(Slot), Partition{Replica: &replicas[i], Directory: &replicas[i], Key: kafka.TopicIDPartition{Partition: int32(i)}}, 1, 0)
		}
		time.Sleep(2 * time.Second)
		p.Resize(2)
		time.Sleep(time.Minute)
		if n := leader.otherFetchers.Load(); n != 0 {
			t.Errorf("another fetcher has sent %d requests", n)
		}
	})
}
