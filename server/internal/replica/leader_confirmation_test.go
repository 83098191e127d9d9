package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/fetcher"
)

// orphans are three nodes without a controller. Node 1 leads t-0 in epoch 0, with three committed records, and is the only
// replica of u-0.
type orphans struct {
	*clique
	lease *leasedCluster // of node 1

	probes atomic.Int64
	// While hung is set, node 3 does not answer probes. While late is set, the answers of node 2 take that long to come back.
	hung atomic.Bool
	late atomic.Int64
}

// noController is a Cluster that changes no ISR.
type noController struct{ Cluster }

func (noController) AlterPartition(context.Context, *wire.AlterPartitionRequest) (*wire.AlterPartitionResponse, error) {
	return nil, kafka.NotController
}

func newOrphans(t *testing.T, settings ...string) *orphans {
	c := &orphans{lease: new(leasedCluster)}
	c.clique = cliqueOf(t, 3, func(o *Options) {
		if o.NodeID == 1 {
			c.lease.Cluster, o.Cluster, o.Peers = noController{o.Cluster}, c.lease, probedPeers{o.Peers, c}
		}
	})
	t.Cleanup(c.close)
	c.apply(append(topicRecords("t", idT, 0, settings...), partitionRecord(idT, 0, 0, 1, 2, 3))...)
	c.apply(topicRecords("u", idU, 1)...)
	check(t, "append", c.nodes[1].append("t", 0, -1, "a", "b", "c").Err, nil)
	c.lease.expired.Store(true)
	return c
}

// probedPeers are those of node 1, which follows nothing: all of its fetches are probes.
type probedPeers struct {
	Peers
	c *orphans
}

func (p probedPeers) Fetch(ctx context.Context, to int32, number, lane int, r *wire.FetchRequest) (
	*wire.FetchResponse, func(), error,
) {
	p.c.probes.Add(1)
	if number != fetcher.Probes {
		p.c.t.Errorf("a probe uses the connection of fetcher %d", number)
	}
	if to == 3 && p.c.hung.Load() {
		<-ctx.Done()
		return nil, nil, kafka.NetworkException
	}
	response, release, err := p.Peers.Fetch(ctx, to, number, lane, r)
	if to == 2 {
		time.Sleep(time.Duration(p.c.late.Load()))
	}
	return response, release, err
}

// tell applies records on one node only.
func (c *orphans) tell(node int32, records ...wire.Message) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes[node].apply(records...)
}

// down makes a node unreachable, after it was put out of the ISR of t-0 if isr is given.
func (c *orphans) down(node int32, isr, elr []int32) {
	c.mu.Lock()
	c.cut[node] = true
	c.mu.Unlock()
	if isr != nil {
		r := partitionRecord(idT, 0, 0, 1, 2, 3)
		r.PartitionEpoch, r.Isr, r.EligibleLeaderReplicas = 1, isr, elr
		c.apply(r)
	}
}

// ask returns what node 1 finds out about t-0, and how long that takes.
func (c *orphans) ask() (outcome string, took time.Duration) {
	m, begun := c.nodes[1].m, time.Now()
	confirmed := m.Confirm(context.Background(), []kafka.TopicPartition{{Topic: "t"}, {Topic: "u"}, {Topic: "unknown"}})
	switch err := m.WithConfirmation(confirmed).CheckLeader("t", 0); {
	case err == nil:
		return "leads", time.Since(begun)
	case errors.Is(err, ErrLeaderUnconfirmed):
		return "in doubt", time.Since(begun)
	}
	return "replaced", time.Since(begun)
}

func TestALeaderWithoutALeaseAsksTheOtherReplicas(t *testing.T) {
	elected := partitionRecord(idT, 0, 1, 2, 1, 3)
	unclean := []string{"unclean.leader.election.enable", "true"}
	for _, x := range []struct {
		name     string
		settings []string
		arrange  func(c *orphans)
		outcome  string
		took     time.Duration
	}{
		{"all follow", nil, func(*orphans) {}, "leads", 0},
		{"all follow, with unclean elections", unclean, func(*orphans) {}, "leads", 0},
		{"a member of the ISR is down", nil, func(c *orphans) { c.down(3, nil, nil) }, "in doubt", ConfirmationTimeout},
		{"a member of the ISR hangs", nil, func(c *orphans) { c.hung.Store(true) }, "in doubt", ConfirmationTimeout},
		{"a replica outside the ISR is down", nil, func(c *orphans) { c.down(3, []int32{1, 2}, nil) }, "leads", 0},
		{"that with unclean elections", unclean, func(c *orphans) { c.down(3, []int32{1, 2}, nil) }, "in doubt", ConfirmationTimeout},
		{"a member of the ELR is down", nil, func(c *orphans) { c.down(3, []int32{1, 2}, []int32{3}) }, "in doubt", ConfirmationTimeout},
		{"a replica outside the ISR hangs", nil, func(c *orphans) {
			c.down(3, []int32{1, 2}, nil)
			c.hung.Store(true)
		}, "leads", probeTimeout},
		{"a replica that was proposed for the ISR is down", nil, func(c *orphans) {
			r := partitionRecord(idT, 0, 0, 1, 2, 3)
			r.PartitionEpoch, r.Isr = 1, []int32{1, 2}
			c.apply(r)
			time.Sleep(time.Second) // node 3 fetches, and the proposal gets no answer
			c.down(3, nil, nil)
		}, "in doubt", ConfirmationTimeout},
		{"an ISR of one, and the others are down", nil, func(c *orphans) {
			c.down(2, nil, nil)
			c.down(3, []int32{1}, nil)
		}, "leads", 0},
		{"an ISR of one, and an operator has elected another", nil, func(c *orphans) {
			c.tell(2, elected)
			r := partitionRecord(idT, 0, 0, 1, 2, 3)
			r.PartitionEpoch, r.Isr = 1, []int32{1}
			c.down(3, nil, nil)
			c.tell(1, r)
		}, "replaced", 0},
		{"one follower leads by now", nil, func(c *orphans) { c.tell(2, elected) }, "replaced", 0},
		{"that while the other hangs", nil, func(c *orphans) {
			c.tell(2, elected)
			c.hung.Store(true)
			c.late.Store(int64(time.Millisecond))
		}, "replaced", confirmPollInterval},
		{"a reassignment has removed the leader", nil, func(c *orphans) {
			c.tell(2, partitionRecord(idT, 0, 1, 2, 3))
		}, "replaced", 0},
		{"it leads in a later epoch, and does not know", nil, func(c *orphans) {
			c.tell(2, partitionRecord(idT, 0, 1, 1, 2, 3))
		}, "in doubt", ConfirmationTimeout},
		{"the topic was deleted and created again", nil, func(c *orphans) {
			id := kafka.TopicID{6: 0x40, 15: 99}
			c.tell(2, &wire.RemoveTopicRecord{TopicID: idT})
			c.tell(2, &wire.TopicRecord{Name: "t", TopicID: id}, partitionRecord(id, 0, 0, 1, 2, 3))
		}, "in doubt", ConfirmationTimeout},
		{"the lease comes back", nil, func(c *orphans) {
			c.hung.Store(true)
			time.AfterFunc(25*confirmPollInterval-time.Millisecond, func() { c.lease.expired.Store(false) })
		}, "leads", 25 * confirmPollInterval},
	} {
		t.Run(x.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newOrphans(t, x.settings...)
				x.arrange(c)
				outcome, took := c.ask()
				if outcome != x.outcome || took > x.took || took < x.took-confirmPollInterval {
					t.Errorf("%s after %v, want %s after %v", outcome, took, x.outcome, x.took)
				}
			})
		})
	}
}

// Node 2 has answered a probe, and is elected while the answer is on its way. A request that arrives after that must not rely on
// it.
func TestAnAnswerConfirmsNoLaterRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newOrphans(t)
		c.late.Store(int64(300 * time.Millisecond))
		var first sync.WaitGroup
		first.Go(func() {
			outcome, _ := c.ask()
			check(t, "the request before the election", outcome, "leads")
		})
		synctest.Wait()
		c.tell(2, partitionRecord(idT, 0, 1, 2, 1, 3))
		outcome, _ := c.ask()
		check(t, "the request after it", outcome, "replaced")
		first.Wait()
	})
}

func TestRequestsShareProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newOrphans(t)
		c.late.Store(int64(time.Millisecond))
		var asking sync.WaitGroup
		for range 100 {
			asking.Go(func() { c.ask() })
			synctest.Wait()
		}
		asking.Wait()
		check(t, "probes: 2 to the node that is slow, 100 to the other", c.probes.Load(), int64(102))
		check(t, "fetches that count as failed", c.nodes[2].m.topics.byName("t").failedFetch.Load(), int64(0))

		c.lease.expired.Store(false)
		c.ask()
		c.nodes[1].fetch(fetchOf("t", 3))
		check(t, "probes with a lease", c.probes.Load(), int64(102))
	})
}

func TestAFetchWaitsForTheConfirmation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newOrphans(t)
		n := c.nodes[1]
		want := func(what string, req *FetchRequest, code kafka.ErrorCode, high int64, took time.Duration) *FetchRequest {
			t.Helper()
			begun := time.Now()
			r := n.fetch(req).Responses[0]
			check(t, what, []any{kafka.CodeOf(r.Err), r.HighWatermark, time.Since(begun)}, []any{code, high, took})
			return req
		}
		both := func(offset int64) *FetchRequest {
			req := fetchOf("t", 3)
			req.Partitions = append(req.Partitions, fetchPartition("u", 0, offset))
			return req
		}
		waiting := func() *FetchRequest {
			req := fetchOf("t", 3)
			req.MaxWait = 500 * time.Millisecond
			return req
		}
		c.late.Store(int64(5 * time.Millisecond))
		want("at the end", fetchOf("t", 3), kafka.None, 3, 5*time.Millisecond)
		want("beyond the end", fetchOf("t", 9), kafka.OffsetOutOfRange, -1, 5*time.Millisecond)
		want("the hold is part of the wait", waiting(), kafka.None, 3, 500*time.Millisecond)
		check(t, "records", values(t, &want("records", fetchOf("t", 0), kafka.None, 3, 0).Responses[0]), []string{"a", "b", "c"})

		c.hung.Store(true)
		check(t, "append", n.append("u", 0, 1, "x").Err, nil)
		got := want("records of another partition", both(0), kafka.None, -1, maxRecordsDelay)
		check(t, "they come", values(t, &got.Responses[1]), []string{"x"})
		want("in doubt", fetchOf("t", 9), kafka.NotLeaderOrFollower, -1, ConfirmationTimeout)
		want("a doubt that lasts", waiting(), kafka.None, -1, 500*time.Millisecond)

		c.hung.Store(false)
		time.Sleep(3 * probeTimeout)
		want("the follower is back", fetchOf("t", 3), kafka.None, 3, 5*time.Millisecond)

		c.hung.Store(true)
		req, begun := fetchOf("t", 3), time.Now()
		done := n.fetchAsync(req)
		n.m.CancelFetch(req)
		<-done
		check(t, "a cancelled fetch", time.Since(begun), maxRecordsDelay)

		c.tell(2, partitionRecord(idT, 0, 1, 2, 1, 3))
		begun = time.Now()
		check(t, "replaced", kafka.CodeOf(n.fetch(fetchOf("t", 9)).Responses[0].Err), kafka.NotLeaderOrFollower)
		check(t, "it knows soon", time.Since(begun) < maxRecordsDelay, true)
	})
}

// A consumer at the end would otherwise wait there until it refreshes its metadata, which takes minutes.
func TestAReplacedLeaderSendsAwayAConsumerAtTheEnd(t *testing.T) {
	for _, stalled := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := newOrphans(t)
			code := func() kafka.ErrorCode { return kafka.CodeOf(c.nodes[1].fetch(fetchOf("t", 3)).Responses[0].Err) }
			if stalled {
				c.down(3, nil, nil)
				code()
				code()
			}
			c.tell(2, partitionRecord(idT, 0, 1, 2, 1, 3))
			if stalled { // this fetch is not held, and its probe finds out
				code()
				synctest.Wait()
			}
			check(t, fmt.Sprint("stalled: ", stalled), code(), kafka.NotLeaderOrFollower)
			check(t, "records", values(t, &c.nodes[1].fetch(fetchOf("t", 0)).Responses[0]), []string{"a", "b", "c"})
		})
	}
}

// Node 2 answers every probe and confirms none, as when its disk has failed or its metadata differs.
func TestADoubtThatLastsDelaysNoFetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newOrphans(t)
		n, again := c.nodes[1], partitionRecord(idT, 0, 1, 1, 2, 3)
		c.tell(2, again)
		check(t, "append", n.append("u", 0, 1, "x").Err, nil)
		took := func() time.Duration {
			req, begun := fetchOf("t", 3), time.Now()
			req.Partitions = append(req.Partitions, fetchPartition("u", 0, 0))
			check(t, "the watermark in doubt", n.fetch(req).Responses[0].HighWatermark, int64(-1))
			return time.Since(begun)
		}
		for range ConfirmationTimeout / maxRecordsDelay {
			check(t, "at first", took(), maxRecordsDelay)
		}
		check(t, "after HoldMax", took(), time.Duration(0))

		c.tell(1, again)
		c.tell(3, again)
		time.Sleep(time.Second)
		check(t, "the watermark when node 2 confirms", n.fetch(fetchOf("t", 3)).Responses[0].HighWatermark, int64(3))
	})
}

func TestAShareGroupFindsTheEndWithoutALease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		led, err := newOrphans(t).nodes[1].m.LeaderLog("t", 0, 0)
		check(t, "Led", err, nil)
		end, err := led.OffsetOf(kafka.TimestampLatest)
		check(t, "the end", []any{end, err}, []any{int64(3), nil})
	})
}
