package replica

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/fetchsession"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// idleSession is a session with the four partitions of topic t, each of which has the record "a".
type idleSession struct {
	*node
	reader, id, epoch int32
	denied            atomic.Bool
}

// withIdleSession runs a test once all partitions are idle. The reader is a consumer, or node 2 as a follower.
func withIdleSession(t *testing.T, reader int32, test func(*idleSession)) {
	synctest.Test(t, func(t *testing.T) {
		s := &idleSession{node: newNode(t, vfs.NewMem(), func(o *Options) { o.Broker.SessionSlots = 1 }).load(), reader: reader}
		defer s.close()
		s.apply(topicRecords("t", idT, 4)...)
		for p := range int32(4) {
			s.append("t", p, -1, "a")
			if reader >= 0 {
				s.apply(partitionRecord(idT, p, 1, 1, reader))
			}
		}
		synctest.Wait()
		s.id = s.fetch(s.next(0, 1, 1, 1, 2, 1, 3, 1)).ResponseSessionID
		s.fetch(s.next())
		check(t, "partitions that a fetch reads", s.reads(), 0)
		test(s)
	})
}

// next returns the next request, which names pairs of a partition and an offset.
func (s *idleSession) next(named ...int64) *FetchRequest {
	req := sessionFetch(s.id, s.epoch, named...)
	req.ReplicaID, req.Authorize = s.reader, func(string) bool { return !s.denied.Load() }
	for i := range req.Partitions {
		req.Partitions[i].FlushedOffset = req.Partitions[i].FetchOffset
	}
	s.epoch++
	return req
}

// reads sends a fetch, and returns how many partitions it has read.
func (s *idleSession) reads() int64 {
	count := &s.m.topics.byName("t").fetchRequests
	before := count.Load()
	told(s.t, s.fetch(s.next()))
	return count.Load() - before
}

func (s *idleSession) fetchFor(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(70 * time.Millisecond) {
		s.reads()
	}
}

func (s *idleSession) revoke() {
	s.denied.Store(true)
	s.apply(topicRecords("u", idU, 0)...) // any new image, as an ACL makes one
}

func TestAnIdlePartitionReportsEachChange(t *testing.T) {
	all := func(code string) string { return fmt.Sprintf("0:[]!%[1]s 1:[]!%[1]s 2:[]!%[1]s 3:[]!%[1]s ", code) }
	for name, c := range map[string]struct {
		change func(*idleSession)
		want   string
		wakes  bool
	}{
		"a record":        {func(s *idleSession) { s.append("t", 2, 1, "b") }, "2:[b] ", true},
		"a new start":     {func(s *idleSession) { s.m.DeleteRecords("t", 1, 1, time.Second, func(int64, error) {}) }, "1:[] ", false},
		"a moved replica": {func(s *idleSession) { s.apply(partitionRecord(idT, 3, 2, 7)) }, "3:[]!NOT_LEADER_OR_FOLLOWER ", true},
		"a failed disk":   {func(s *idleSession) { s.m.dirs[0].Fail(kafka.KafkaStorageError) }, all("KAFKA_STORAGE_ERROR"), true},
		"a deleted topic": {func(s *idleSession) { s.apply(removeTopic(idT)) }, all("UNKNOWN_TOPIC_OR_PARTITION"), true},
		"a revoked right": {(*idleSession).revoke, all("TOPIC_AUTHORIZATION_FAILED"), false},
	} {
		for _, reader := range []int32{consumerReplica, 2} {
			t.Run(fmt.Sprint(name, " between fetches of ", reader), func(t *testing.T) {
				withIdleSession(t, reader, func(s *idleSession) {
					c.change(s)
					synctest.Wait()
					check(s.t, "the answer", told(s.t, s.fetch(s.next())), c.want)
				})
			})
			t.Run(fmt.Sprint(name, " during a fetch of ", reader), func(t *testing.T) {
				withIdleSession(t, reader, func(s *idleSession) {
					req, begun := s.next(), time.Now()
					req.MaxWait = time.Second
					done := s.fetchAsync(req)
					c.change(s)
					<-done
					check(s.t, "the answer", told(s.t, req), c.want)
					check(s.t, "it came late", c.wakes && time.Since(begun) >= time.Second, false)
				})
			})
		}
	}
}

// The authorizer runs before each read, so it can append at the two moments at which a fetch has no watch on a partition.
func TestARecordThatArrivesWhileAFetchReads(t *testing.T) {
	for _, state := range []string{"idle", "about to become idle"} {
		t.Run(state, func(t *testing.T) {
			withIdleSession(t, consumerReplica, func(s *idleSession) {
				reads := 1
				if state != "idle" {
					s.fetch(s.next(0, 1))
					reads++
				}
				req, begun := s.next(3, 1), time.Now()
				req.MaxWait, req.Authorize = time.Second, func(string) bool {
					reads--
					if reads == 0 {
						s.append("t", 0, -1, "b")
					}
					return true
				}
				check(s.t, "the answer", told(s.t, s.fetch(req)), "0:[b] ")
				check(s.t, "it came late", time.Since(begun) >= time.Second, false)
			})
		})
	}
}

func TestALogStartThatMovesWhileAFetchReads(t *testing.T) {
	withIdleSession(t, consumerReplica, func(s *idleSession) {
		s.fetch(s.next(0, 1))
		req, reads := s.next(3, 1), 0
		req.Authorize = func(string) bool {
			reads++
			if reads == 2 {
				s.m.DeleteRecords("t", 0, 1, time.Second, func(int64, error) {})
			}
			return true
		}
		s.fetch(req)
		check(s.t, "the next answer", told(s.t, s.fetch(s.next())), "0:[] ")
	})
}

func TestIdlePartitionsAddUpToMinBytes(t *testing.T) {
	withIdleSession(t, consumerReplica, func(s *idleSession) {
		req, begun := s.next(), time.Now()
		req.MaxWait, req.MinBytes = time.Second, int32(2*len(batchOf("b")))
		done := s.fetchAsync(req)
		s.append("t", 3, -1, "b")
		synctest.Wait()
		s.append("t", 1, -1, "c")
		<-done
		check(s.t, "the answer", told(s.t, req), "1:[c] 3:[b] ")
		check(s.t, "it came late", time.Since(begun) >= time.Second, false)
	})
}

func TestPartitionsThatAByteLimitCutsTakeTurns(t *testing.T) {
	withIdleSession(t, consumerReplica, func(s *idleSession) {
		for p := range int32(3) {
			s.append("t", 2-p, -1, "b")
		}
		for _, want := range []string{"0:[b] 1:[] 2:[] ", "1:[b] ", "2:[b] ", "0:[b] "} {
			req := s.next()
			req.MaxBytes = 1
			check(s.t, "the answer", told(s.t, s.fetch(req)), want)
		}
	})
}

func TestAnIdlePartitionIsStillInUse(t *testing.T) {
	withIdleSession(t, consumerReplica, func(s *idleSession) {
		time.Sleep(time.Second)
		check(s.t, "reads", s.reads(), 0)
		check(s.t, "the last poll", s.m.Usage(idT).Report().PolledMs, time.Now().UnixMilli())
		time.Sleep(fetchsession.IdleMax)
		check(s.t, "reads of two fetches after IdleMax", []int64{s.reads(), s.reads()}, "[4 0]")
	})
}

func TestASessionThatEndsLeavesNoWatch(t *testing.T) {
	for name, end := range map[string]func(*idleSession){
		"closed": func(s *idleSession) { s.fetch(sessionFetch(s.id, -1)) },
		"evicted": func(s *idleSession) {
			time.Sleep(3 * time.Minute)
			s.fetch(sessionFetch(0, 0, 0, 1))
		},
	} {
		withIdleSession(t, consumerReplica, func(s *idleSession) {
			end(s)
			for p := range s.m.topics.replicas() {
				check(s.t, name+": is watched", p.hasWaiters.Load(), false)
			}
		})
	}
}

func TestWhenAnIdleFollowerLeavesTheISR(t *testing.T) {
	for name, c := range map[string]struct {
		event   func(*idleSession)
		fetches bool
		after   time.Duration
		leaves  string
	}{
		"it keeps fetching": {func(*idleSession) {}, true, time.Minute, "map[]"},
		"it is silent":      {func(*idleSession) {}, false, 3 * time.Second, "map[0:1 1:1 2:1 3:1]"},
		"it is denied":      {(*idleSession).revoke, true, 3 * time.Second, "map[0:1 1:1 2:1 3:1]"},
		"it stays behind":   {func(s *idleSession) { s.append("t", 1, 1, "b") }, true, 30 * time.Second, "map[1:1]"},
		"a partition fails": {func(s *idleSession) { s.fetch(s.next(3, 9)) }, true, 3 * time.Second, "map[3:1]"},
		"it forgets a partition": {func(s *idleSession) {
			req := s.next()
			req.Forgotten = []FetchForgotten{{Topic: "t", Partition: 2}}
			s.fetch(req)
		}, true, 3 * time.Second, "map[2:1]"},
		"a late request has an old position": {func(s *idleSession) {
			req := fetchOf("t", 0)
			req.ReplicaID = s.reader
			told(s.t, s.fetch(req))
		}, true, time.Minute, "map[]"},
	} {
		t.Run(name, func(t *testing.T) {
			withIdleSession(t, 2, func(s *idleSession) {
				proposed := s.noteProposals()
				s.fetchFor(5 * time.Second)
				for p := range s.m.topics.replicas() {
					check(s.t, "an idle partition is checked for lag", p.lagQueued.Load(), false)
				}
				c.event(s)
				pass := time.Sleep
				if c.fetches {
					pass = s.fetchFor
				}
				pass(c.after - lagCheckInterval)
				check(s.t, "shortly before", proposed(), "map[]")
				pass(3 * lagCheckInterval)
				check(s.t, "shortly after", proposed(), c.leaves)
			})
		})
	}
}

// noteProposals returns a function that lists the size of the last ISR that was proposed for each partition.
func (n *node) noteProposals() func() string {
	var mu sync.Mutex
	sizes := map[int32]int{}
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	n.cluster.alter = func(_ context.Context, r *wire.AlterPartitionRequest) (*wire.AlterPartitionResponse, error) {
		mu.Lock()
		defer mu.Unlock()
		for _, p := range r.Topics[0].Partitions {
			sizes[p.PartitionIndex] = len(p.NewIsr)
		}
		return nil, kafka.NetworkException
	}
	return func() string {
		mu.Lock()
		defer mu.Unlock()
		return fmt.Sprint(sizes)
	}
}

func TestADisputeReachesAnIdleConsumer(t *testing.T) {
	inDoubt(t, "the watermark is withdrawn", func(t *testing.T, c doubted) {
		s := &idleSession{node: c.nodes[1], reader: consumerReplica}
		synctest.Wait()
		agrees := fetchOf("t", 1) // so that the leader knows its watermark
		agrees.ReplicaID, agrees.Partitions[0].FlushedOffset = 2, 1
		s.fetch(agrees)
		s.id = s.fetch(s.next(0, 1)).ResponseSessionID
		check(t, "reads of two fetches", []int64{s.reads(), s.reads()}, "[1 0]")
		c.reach(true)
		fetched := s.fetch(s.next()).Responses
		check(t, "withdrawn", len(fetched) == 1 && fetched[0].HighWatermark == -1, true)
	})
}
