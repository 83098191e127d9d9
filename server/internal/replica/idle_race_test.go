package replica

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// sessionConsumer reads topic t in a session. It reuses one request, as package api does.
type sessionConsumer struct {
	*node
	req *FetchRequest
}

// poll sends one fetch, and returns the number of records.
func (c sessionConsumer) poll(wait time.Duration) (records int) {
	req := c.req
	req.MaxWait = wait
	c.fetch(req)
	req.SessionID, req.SessionEpoch, req.Partitions = req.ResponseSessionID, req.SessionEpoch+1, req.Partitions[:0]
	for i := range req.Responses {
		if r := &req.Responses[i]; r.Slice.Range != nil {
			req.Partitions = append(req.Partitions, fetchPartition("t", r.Partition, r.Slice.NextOffset))
			records += len(values(c.t, r))
		}
	}
	return records
}

// Appends race with the fetches of consumers and followers. The clock moves only while all goroutines wait, so a round lasts as long as
// a fetch may wait only if a wake-up is lost.
func TestNoWakeUpIsLostAmongIdlePartitions(t *testing.T) {
	const partitions, rounds, writers, wait = 16, 300, 2, time.Second
	synctest.Test(t, func(t *testing.T) {
		c := cliqueOf(t, 3, func(o *Options) { o.Broker.Fetcher.Wait = wait })
		defer c.close()
		c.apply(topicRecords("t", idT, 0)...)
		for p := range int32(partitions) {
			c.apply(partitionRecord(idT, p, 0, 1, 2, 3))
		}
		time.Sleep(5 * wait)
		var consumers []sessionConsumer
		for i := range 4 {
			req := fetchOf("t", make([]int64, partitions)...)
			req.SessionEpoch, req.Isolation = 0, kafka.IsolationLevel(i%2)
			req.Authorize = func(string) bool {
				runtime.Gosched()
				return true
			}
			consumers = append(consumers, sessionConsumer{c.nodes[1], req})
		}
		for round := 0; round < rounds && !t.Failed(); round++ {
			var running sync.WaitGroup
			begun := time.Now()
			for i, consumer := range consumers {
				running.Go(func() {
					records := 0
					for range (round + i) % 4 {
						records += consumer.poll(0)
					}
					for polls := 0; records < writers && polls < writers; polls++ {
						records += consumer.poll(wait)
					}
					check(t, "records", records, writers)
				})
			}
			for i := range writers {
				running.Go(func() { check(t, "append", c.nodes[1].append("t", int32(round/(i+1)%partitions), -1, "a").Err, nil) })
			}
			running.Wait()
			check(t, "a round has waited for a timeout", time.Since(begun) >= wait/2, false)
		}
	})
}

// A follower gives a request up, and forgets all partitions in the next one. That ends the session while the first is still being read.
func TestASessionThatIsEmptiedWhileAFetchReads(t *testing.T) {
	withIdleSession(t, 2, func(s *idleSession) {
		proposed := s.noteProposals()
		s.fetch(s.next(0, 1))
		first, second := s.next(), s.next()
		for p := range int32(4) {
			second.Forgotten = append(second.Forgotten, FetchForgotten{Topic: "t", Partition: p})
		}
		first.Authorize = func(topic string) bool {
			if topic != "" {
				s.fetch(second)
			}
			return true
		}
		s.fetch(first)
		time.Sleep(defaultMaxSilence + 2*lagCheckInterval)
		check(s.t, "the ISRs that the follower leaves", proposed(), "map[0:1 1:1 2:1 3:1]")
	})
}

// endingLease is current for a number of questions.
type endingLease struct {
	leasedCluster
	left atomic.Int32
}

func (c *endingLease) Current() bool { return c.left.Add(-1) >= 0 }

func TestALeaseThatEndsWhileAFetchReads(t *testing.T) {
	for questions := range int32(4) {
		lease := new(endingLease)
		lease.left.Store(1 << 30)
		s := &idleSession{reader: consumerReplica}
		s.node = newNode(t, vfs.NewMem(), func(o *Options) { lease.Cluster, o.Cluster = o.Cluster, lease }).load()
		s.apply(topicRecords("t", idT, 1)...)
		s.id = s.fetch(s.next(0, 0)).ResponseSessionID
		lease.left.Store(questions)
		s.reads()
		lease.left.Store(0)
		check(t, "partitions that a fetch reads without a lease", s.reads(), 1)
		s.close()
	}
}

// The session of a consumer that has died stays until its slot is needed.
func TestAnAbandonedSessionKeepsNoDeletedReplica(t *testing.T) {
	for name, abandon := range map[string]func(*idleSession){
		"between fetches": func(*idleSession) {},
		"during a fetch": func(s *idleSession) {
			req := s.next(0, 1)
			req.MaxWait = time.Second
			s.fetchAsync(req)
			s.m.CancelFetch(req)
		},
	} {
		withIdleSession(t, consumerReplica, func(s *idleSession) {
			replica := weak.Make(s.m.topics.byName("t").partition(0))
			abandon(s)
			s.apply(removeTopic(idT))
			time.Sleep(10 * time.Minute)
			for i := 0; i < 10 && replica.Value() != nil; i++ {
				runtime.GC()
			}
			check(s.t, name+": the replica is in memory", replica.Value() != nil, false)
		})
	}
}

// A session takes waitMu under its own lock, so all its partitions would wait for the disk.
func TestCollectOpensNoColdLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, vfs.NewMem(), nil).load()
		defer n.close()
		n.apply(topicRecords("t", idT, 1)...)
		check(t, "append", n.append("t", 0, -1, "a").Err, nil)
		p := n.partition("t")
		for offset, woken := range []int{1, 0} {
			check(t, "sync", p.log.SyncFiles(), nil)
			_, err := p.log.PrepareCheckpoint()
			check(t, "checkpoint", err, nil)
			p.log.Cool()
			check(t, "open before", p.log.Hot(), false)
			f, wake := new(parkedFetch), new(wakeList)
			f.watch(&watcher{fetch: f, fetchInterest: fetchInterest{partition: p, offset: int64(offset), view: visibleToLastStable}})
			p.collectReady(wake)
			f.end()
			check(t, "open afterwards", p.log.Hot(), false)
			check(t, "fetches to look again", len(wake.fetches), woken)
		}
	})
}
