package fetcher

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/quota"
)

// slowLeader takes 20 ms for a request, and keeps sessions.
type slowLeader struct {
	mu       sync.Mutex
	open     map[int32]bool
	opened   int32
	asked    int  // partitions in all requests
	loseNext bool // the answer to the next request in a session
	endNext  bool // the session of the next such request, as when all its partitions were left out
}

func (l *slowLeader) Fetch(_ context.Context, _ int32, _, _ int, request *wire.FetchRequest) (*wire.FetchResponse, func(), error) {
	time.Sleep(20 * time.Millisecond)
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, t := range request.Topics {
		l.asked += len(t.Partitions)
	}
	response := wire.NewFetchResponse()
	response.SessionID = request.SessionID
	if request.SessionEpoch == 0 {
		delete(l.open, request.SessionID)
		l.opened++
		l.open[l.opened], response.SessionID = true, l.opened
	} else if l.loseNext {
		l.loseNext = false
		return nil, nil, kafka.NetworkException
	} else if l.endNext {
		delete(l.open, request.SessionID)
		l.endNext, response.SessionID = false, 0
	}
	return response, func() {}, nil
}

// TestAFetcherLeavesNoSessionBehind: neither partitions that keep arriving nor a lost answer make the leader hold a second session.
func TestAFetcherLeavesNoSessionBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 500
		leader, replica := &slowLeader{open: map[int32]bool{}}, new(stub)
		pool := newPool(leader, new(quota.Throttle))
		for p := range int32(partitions) {
			pool.Follow(new(Slot), Partition{Key: kafka.TopicIDPartition{Partition: p}, Replica: replica, Directory: replica}, 1, 0)
			time.Sleep(time.Millisecond)
		}
		time.Sleep(time.Second)
		leader.mu.Lock()
		if leader.opened != 1 || leader.asked != partitions {
			t.Errorf("%d partitions were asked for %d times, in %d sessions", partitions, leader.asked, leader.opened)
		}
		leader.loseNext = true
		leader.mu.Unlock()
		time.Sleep(time.Second)
		pool.Close()
		time.Sleep(time.Second)
		if leader.opened != 2 || len(leader.open) != 1 {
			t.Errorf("after a lost answer %d sessions were opened, and %d are still open", leader.opened, len(leader.open))
		}
	})
}

// A leader closes a session that has become empty. That does not mean that it lacks room for the next one.
func TestAFetcherLeavesNoSessionBehindAfterAnEmptyOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader, replica := &slowLeader{open: map[int32]bool{}, endNext: true}, new(stub)
		pool := newPool(leader, new(quota.Throttle))
		for p := range int32(100) {
			pool.Follow(new(Slot), Partition{Key: kafka.TopicIDPartition{Partition: p}, Replica: replica, Directory: replica}, 1, 0)
			if time.Sleep(time.Millisecond); p == 0 {
				time.Sleep(45 * time.Millisecond)
			}
		}
		time.Sleep(time.Second)
		pool.Close()
		time.Sleep(time.Second)
		if len(leader.open) != 1 {
			t.Errorf("%d sessions are open", len(leader.open))
		}
	})
}

// The leader has no room for a session, and one partition fills its response. Each topic has two busy partitions and an idle one.
func TestPartitionsTakeTurnsWithoutASession(t *testing.T) {
	const topics, busy, turns = 2, 2, 3
	pool, replica := newPool(nil, new(quota.Throttle)), new(stub)
	pool.Manual(nil)
	defer pool.Close()
	for topic := range byte(topics) {
		for p := range int32(busy + 1) {
			key := kafka.TopicIDPartition{TopicID: kafka.TopicID{topic}, Partition: p}
			pool.Follow(new(Slot), Partition{Key: key, Replica: replica, Directory: replica}, 1, 0)
		}
	}
	var served [topics][busy]int
	for range topics * busy * turns {
		response := wire.NewFetchResponse()
		for _, topic := range pool.Next(1).Topics {
			for _, p := range topic.Partitions {
				if p.Partition < busy && len(response.Responses) == 0 {
					records := farBehind()
					records[0].PartitionIndex = p.Partition
					response.Responses = []wire.FetchResponseResponses{{TopicID: topic.TopicID, Partitions: records}}
					served[topic.TopicID[0]][p.Partition]++
				}
			}
		}
		pool.Take(1, response, func() {}, nil)
	}
	if served != [topics][busy]int{{turns, turns}, {turns, turns}} {
		t.Errorf("the partitions were served %v times, want %d each", served, turns)
	}
}
