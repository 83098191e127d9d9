package fetcher

import (
	"bytes"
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

const (
	backlogBytes  = 100_000 // of each partition, in one batch
	responseBytes = 10 * backlogBytes
)

// backlogLeader has one batch at offset 0 of each partition, and no room for a session. It transfers one response at a time, also after
// the request was given up, and parks a request for which it has no records.
type backlogLeader struct {
	batchTakes          time.Duration
	line                chan struct{}
	requests, sentBytes atomic.Int64
}

func (l *backlogLeader) Fetch(_ context.Context, node int32, _, _ int, r *wire.FetchRequest) (*wire.FetchResponse, func(), error) {
	l.requests.Add(1)
	records := bytes.Repeat([]byte{byte(node)}, backlogBytes)
	var topic wire.FetchResponseResponses
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			if p.FetchOffset == 0 && len(topic.Partitions) < int(r.MaxBytes)/backlogBytes {
				answer := wire.FetchResponsePartitions{PartitionIndex: p.Partition, Records: records, HighWatermark: 1}
				topic.Partitions = append(topic.Partitions, answer)
			}
		}
	}
	batches := len(topic.Partitions)
	if batches == 0 {
		time.Sleep(time.Duration(r.MaxWaitMs) * time.Millisecond)
	}
	l.sentBytes.Add(int64(batches * backlogBytes))
	l.line <- struct{}{}
	time.Sleep(time.Millisecond + time.Duration(batches)*l.batchTakes)
	<-l.line
	return &wire.FetchResponse{Responses: []wire.FetchResponseResponses{topic}}, func() { clear(records) }, nil
}

// slowLog is a replica whose log takes a time to open.
type slowLog struct {
	stub
	openingTakes time.Duration
	hot          atomic.Bool
	slot         Slot
}

func (r *slowLog) MustOpen(*wire.FetchResponsePartitions) bool { return !r.hot.Load() }

func (r *slowLog) Open() {
	time.Sleep(r.openingTakes)
	r.hot.Store(true)
}

// restarted is a follower whose logs are all cold, and lack the batch of a backlogLeader. It is their Directory.
type restarted struct {
	*Pool
	t      *testing.T
	leader *backlogLeader
	logs   []slowLog
	// The logs must store the records of this node, in this leader epoch. mu guards both.
	mu          sync.Mutex
	node, epoch int32
}

func restart(t *testing.T, partitions int, batchTakes, openingTakes time.Duration) *restarted {
	f := &restarted{t: t, leader: &backlogLeader{batchTakes: batchTakes, line: make(chan struct{}, 1)}, logs: make([]slowLog, partitions)}
	f.Pool = newPool(f.leader, new(quota.Throttle))
	f.o.Config.ResponseMaxBytes = responseBytes
	for i := range f.logs {
		f.logs[i].openingTakes = openingTakes + time.Duration(i%maxOpenings)*5*time.Millisecond
	}
	t.Cleanup(func() {
		f.Close()
		time.Sleep(time.Hour)
	})
	return f
}

func (f *restarted) follow(node, epoch int32) {
	f.mu.Lock()
	f.node, f.epoch = node, epoch
	f.mu.Unlock()
	for i := range f.logs {
		f.Follow(&f.logs[i].slot, Partition{Replica: &f.logs[i], Directory: f, Key: kafka.TopicIDPartition{Partition: int32(i)}}, node, epoch)
	}
}

func (f *restarted) Store(answers []PartitionResponse) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, a := range answers {
		r := a.Replica.(*slowLog)
		switch from := int32(a.Response.Records[0]); {
		case !r.hot.Load():
			f.t.Error("the fetcher stores in a log that is not open")
		case from != f.node || a.Epoch != f.epoch:
			f.t.Errorf("a log stores the records of node %d in epoch %d, but follows node %d in epoch %d", from, a.Epoch, f.node, f.epoch)
		case a.FetchOffset != r.end.Load():
			f.t.Errorf("a response for offset %d arrives at a log that ends at %d", a.FetchOffset, r.end.Load())
		}
		r.end.Add(1)
	}
}

func (f *restarted) wantCaughtUp() {
	f.t.Helper()
	for i := range f.logs {
		if end := f.logs[i].end.Load(); end != 1 {
			f.t.Fatalf("partition %d ends at %d, want 1", i, end)
		}
	}
}

// transfers returns how often the leader has sent the average record.
func (f *restarted) transfers() float64 {
	return float64(f.leader.sentBytes.Load()) / float64(len(f.logs)*backlogBytes)
}

func TestColdLogsReceiveEachRecordOnce(t *testing.T) {
	for name, c := range map[string]struct {
		batchTakes, openingTakes time.Duration
		minTransfers             float64 // more than 1 shows that the copies are bounded
		maxTransfers             float64
	}{
		"the network is slower than the disk": {40 * time.Millisecond, 100 * time.Millisecond, 1, 1},
		"the disk is slower than the network": {0, time.Second, 1.8, 1.9},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := restart(t, 100, c.batchTakes, c.openingTakes)
				f.logs[0].hot.Store(true)
				f.follow(1, 0)
				time.Sleep(20 * time.Second)
				f.wantCaughtUp()
				if n := f.transfers(); n < c.minTransfers || n > c.maxTransfers {
					t.Errorf("each record was sent %.2f times, want %v to %v", n, c.minTransfers, c.maxTransfers)
				}
				before := f.leader.requests.Load()
				time.Sleep(10 * time.Second)
				if n := f.leader.requests.Load() - before; n > 20 {
					t.Errorf("the fetcher has sent %d requests in 10 s, although all logs are open", n)
				}
			})
		})
	}
}

// The leader learns of a stored answer only from a request, and acks=all waits for that.
func TestAnOpenedReplicaDoesNotWaitForAParkedRequest(t *testing.T) {
	for name, partitions := range map[string]int{"alone": 1, "beside an idle partition": 2} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := restart(t, partitions, 0, 100*time.Millisecond)
				for i := 1; i < partitions; i++ {
					f.logs[i].end.Store(1)
				}
				f.follow(1, 0)
				time.Sleep(100 * time.Millisecond)
				before := f.leader.requests.Load()
				if partitions == 1 && before != 1 {
					t.Errorf("the fetcher has sent %d requests while it had no partition to ask for", before-1)
				}
				time.Sleep(3 * openingWaitMs * time.Millisecond)
				f.wantCaughtUp()
				x := f.logs[0].slot.following.Load()
				x.fetcher.mu.Lock()
				defer x.fetcher.mu.Unlock()
				if x.requested.End != 1 {
					t.Error("no request has reported the stored answer")
				}
			})
		})
	}
}

func TestChangesWhileLogsAreBeingOpened(t *testing.T) {
	for name, change := range map[string]func(*restarted){
		"nothing changes":            func(*restarted) {},
		"the pool is resized":        func(f *restarted) { f.Resize(4) },
		"another node leads":         func(f *restarted) { f.follow(2, 1) },
		"the leader has a new epoch": func(f *restarted) { f.follow(1, 1) },
		"the replicas leave and return": func(f *restarted) {
			f.follow(kafka.NoNode, 0)
			f.follow(1, 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := restart(t, 30, time.Millisecond, time.Second)
				f.follow(1, 0)
				time.Sleep(500 * time.Millisecond)
				change(f)
				time.Sleep(time.Minute)
				f.wantCaughtUp()
				f.Pool.mu.Lock()
				defer f.Pool.mu.Unlock()
				for key, x := range f.fetchers {
					x.mu.Lock()
					if x.openings != 0 || x.keptBytes != 0 || len(x.leaving) != 0 {
						t.Errorf("fetcher %v has %d openings, %d kept bytes and %d leaving partitions", key, x.openings, x.keptBytes, len(x.leaving))
					}
					x.mu.Unlock()
				}
			})
		})
	}
}

func TestTheThrottleCountsKeptAndDroppedResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rate = 1000
		f := restart(t, 30, 0, 100*time.Millisecond)
		f.o.Throttle.SetRate(rate)
		for i := range f.logs {
			f.logs[i].throttled.Store(true)
		}
		f.follow(1, 0)
		time.Sleep(time.Second)
		sent, counted := f.leader.sentBytes.Load(), int64(f.o.Throttle.Count(1, time.Now()).Seconds()*rate)
		if sent != int64(len(f.logs)*backlogBytes) || counted < sent-backlogBytes/2 || counted > sent {
			t.Errorf("the leader has sent %d bytes, and the throttle has counted %d", sent, counted)
		}
	})
}
