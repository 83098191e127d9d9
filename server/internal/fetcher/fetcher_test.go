package fetcher

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/logdir/backlog"
	"github.com/millrace-io/millrace/server/internal/quota"
)

// Replication between brokers is tested through the manager, in replica/cluster_test.go, and in the simulator.

// stub is a leader that has one record of 1000 bytes for every request, and a follower that stores it.
type stub struct {
	throttled, later atomic.Bool
	requests, end    atomic.Int64
	backlog          *backlog.Backlog
}

func (s *stub) Position() Position { return Position{End: s.end.Load(), Flushed: s.end.Load()} }
func (s *stub) Throttled() bool    { return s.throttled.Load() }
func (s *stub) InSync() bool       { return false }
func (s *stub) Arriving() bool     { return false }

func (s *stub) MustOpen(*wire.FetchResponsePartitions) bool { return false }
func (s *stub) Backlog() *backlog.Backlog                   { return s.backlog }
func (s *stub) Open()                                       {}

func (s *stub) Store(answers []PartitionResponse) {
	s.end.Add(1)
	answers[0].Later = s.later.Load()
}

func (s *stub) Fetch(ctx context.Context, _ int32, _, _ int, request *wire.FetchRequest) (*wire.FetchResponse, func(), error) {
	s.requests.Add(1)
	select {
	case <-time.After(10 * time.Millisecond):
	case <-ctx.Done():
		return nil, nil, ctx.Err()
	}
	response := wire.NewFetchResponse()
	for _, t := range request.Topics {
		response.Responses = append(response.Responses, wire.FetchResponseResponses{TopicID: t.TopicID, Partitions: farBehind()})
	}
	return response, func() {}, nil
}

// farBehind is an answer of 1000 bytes that leaves the follower far behind.
func farBehind() []wire.FetchResponsePartitions {
	return []wire.FetchResponsePartitions{{Records: make([]byte, 1000), HighWatermark: 1 << 40}}
}

func newPool(peers Peers, throttle *quota.Throttle) *Pool {
	begun := time.Now()
	return New(Options{
		Peers: peers, Config: Config{Wait: 500 * time.Millisecond, Timeout: 5 * time.Second}, Directories: 1, Throttle: throttle,
		BrokerEpoch: func() int64 { return 1 }, TopicName: func(kafka.TopicID) string { return "t" },
		Now: func() time.Duration { return time.Since(begun) }, After: func(d time.Duration, f func()) { time.AfterFunc(d, f) },
	})
}

// follow starts a pool in which the stub follows.
func (s *stub) follow(throttle *quota.Throttle) *Pool {
	p := newPool(s, throttle)
	p.Follow(new(Slot), Partition{Replica: s, Directory: s}, 1, 0)
	return p
}

// requestsIn counts the requests during a time.
func (s *stub) requestsIn(d time.Duration) int64 {
	before := s.requests.Load()
	time.Sleep(d)
	return s.requests.Load() - before
}

// TestAThrottledFetcherIsSilent: it sends nothing while its only replica waits for the throttle, and resumes when the throttle changes.
func TestAThrottledFetcherIsSilent(t *testing.T) {
	for name, release := range map[string]func(*stub, *quota.Throttle){
		"the rate rises":           func(_ *stub, throttle *quota.Throttle) { throttle.SetRate(1 << 30) },
		"the replica is not named": func(s *stub, _ *quota.Throttle) { s.throttled.Store(false) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var s stub
				var throttle quota.Throttle
				s.throttled.Store(true)
				throttle.SetRate(1)
				defer s.follow(&throttle).Close()
				time.Sleep(time.Minute)
				if n := s.requests.Load(); n != 1 {
					t.Errorf("%d requests for 1000 bytes at 1 byte a second", n)
				}
				release(&s, &throttle)
				if n := s.requestsIn(time.Second); n < 10 {
					t.Errorf("%d requests in the second after", n)
				}
			})
		})
	}
}

// TestBackOff: a replica that cannot store its answers is asked for less and less often, down to once a second.
func TestBackOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s stub
		s.later.Store(true)
		defer s.follow(new(quota.Throttle)).Close()
		time.Sleep(5 * time.Second)
		if n := s.requestsIn(10 * time.Second); n < 9 || n > 10 {
			t.Errorf("%d requests in ten seconds", n)
		}
		s.later.Store(false)
		if n := s.requestsIn(2 * time.Second); n < 50 {
			t.Errorf("%d requests in the two seconds after it has recovered", n)
		}
	})
}

// parking is a leader like Apache Kafka: a request without records waits as long as it asks for, and blocks its connection meanwhile.
// Partition 0 always has 1000 bytes, and the others have none.
type parking struct {
	lanes [2]chan struct{}
}

func (l *parking) Fetch(ctx context.Context, _ int32, _, lane int, request *wire.FetchRequest) (*wire.FetchResponse, func(), error) {
	select {
	case l.lanes[lane] <- struct{}{}:
		defer func() { <-l.lanes[lane] }()
	case <-ctx.Done():
		return nil, nil, ctx.Err()
	}
	response := wire.NewFetchResponse()
	response.SessionID = 1
	for _, t := range request.Topics {
		if slices.ContainsFunc(t.Partitions, func(p wire.FetchRequestPartitions) bool { return p.Partition == 0 }) {
			response.Responses = []wire.FetchResponseResponses{{Partitions: farBehind()}}
			return response, func() {}, nil
		}
	}
	select {
	case <-time.After(time.Duration(request.MaxWaitMs) * time.Millisecond):
		return response, func() {}, nil
	case <-ctx.Done():
		return nil, nil, ctx.Err()
	}
}

// TestTheRateIsReachedBesideAnIdleReplica: requests for the idle replica do not keep the throttled one waiting.
func TestTheRateIsReachedBesideAnIdleReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var busy, idle stub
		var throttle quota.Throttle
		busy.throttled.Store(true)
		throttle.SetRate(50_000)
		p := newPool(&parking{lanes: [2]chan struct{}{make(chan struct{}, 1), make(chan struct{}, 1)}}, &throttle)
		defer p.Close()
		p.Follow(new(Slot), Partition{Replica: &idle, Directory: &idle, Key: kafka.TopicIDPartition{Partition: 1}}, 1, 0)
		p.Follow(new(Slot), Partition{Replica: &busy, Directory: &busy}, 1, 0)
		time.Sleep(10 * time.Second)
		if n := busy.end.Load(); n < 480 || n > 510 {
			t.Errorf("%d times 1000 bytes in ten seconds at 50,000 bytes a second", n)
		}
	})
}

// The leader has a backlog for both partitions, and sends the records of one in each answer.
func TestAPartitionIsPassedOverWhenItMissesItsTurn(t *testing.T) {
	for name, c := range map[string]struct {
		served     func(answer int) int32
		session    int32
		behindFrom int // the answer from which partition 1 has a backlog
		want       bool
	}{
		"they take turns":           {func(answer int) int32 { return int32(answer % 2) }, 1, 0, false},
		"one gets all":              {func(int) int32 { return 0 }, 1, 0, true},
		"it has just fallen behind": {func(int) int32 { return 0 }, 1, 18, false},
		"no session, so no turns":   {func(int) int32 { return 0 }, 0, 0, false},
	} {
		p := newPool(nil, new(quota.Throttle))
		p.o.Consumer = true
		p.Manual(nil)
		var slots [2]Slot
		var replicas [2]stub
		for i := range slots {
			key := kafka.TopicIDPartition{Partition: int32(i)}
			p.Follow(&slots[i], Partition{Replica: &replicas[i], Directory: &replicas[0], Key: key}, 1, 0)
		}
		for answer := range 20 {
			p.Next(1)
			parts := []wire.FetchResponsePartitions{{HighWatermark: 1 << 40}, {PartitionIndex: 1}}
			if answer >= c.behindFrom {
				parts[1].HighWatermark = 1 << 40
			}
			parts[c.served(answer)].Records = make([]byte, 1000)
			response := &wire.FetchResponse{SessionID: c.session, Responses: []wire.FetchResponseResponses{{Partitions: parts}}}
			p.Take(1, response, func() {}, nil)
		}
		if slots[0].PassedOver() || slots[1].PassedOver() != c.want {
			t.Errorf("%s: passed over are %t and %t", name, slots[0].PassedOver(), slots[1].PassedOver())
		}
		p.Close()
	}
}
