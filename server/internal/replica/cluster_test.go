package replica

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// clique is several nodes in one process: managers that reach each other without a network, and a controller that does what
// leaders and tests say.
type clique struct {
	t     *testing.T
	nodes map[int32]*node

	mu      sync.Mutex
	records []wire.Message
	pending chan []wire.Message
	cut     map[int32]bool // nodes that nobody reaches
	stopped chan struct{}
}

// cliqueOf starts nodes 1 to n. Each registers in broker epoch 10 times its id.
func cliqueOf(t *testing.T, n int32, change func(*Options)) *clique {
	c := &clique{t: t, nodes: map[int32]*node{}, cut: map[int32]bool{}, pending: make(chan []wire.Message, 100), stopped: make(chan struct{})}
	for id := range n {
		c.start(id+1, vfs.NewMem(), change)
	}
	go func() { // what leaders ask for reaches all nodes a little later
		defer close(c.stopped)
		for records := range c.pending {
			c.mu.Lock()
			c.publish(records...)
			c.mu.Unlock()
		}
	}()
	return c
}

func (c *clique) start(id int32, disk vfs.FS, change func(*Options)) *node {
	n := newNode(c.t, disk, func(o *Options) {
		o.NodeID, o.Peers = id, &cliquePeers{c, id}
		o.Broker.ReplicaLagMax = 5 * time.Second
		if change != nil {
			change(o)
		}
	})
	n.cluster.alter = c.alter
	n.load()
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.records) > 0 {
		n.apply(c.records...)
	}
	c.nodes[id] = n
	epoch := int64(10 * id)
	for _, r := range c.records {
		if old, ok := r.(*wire.RegisterBrokerRecord); ok && old.BrokerID == id {
			epoch = old.BrokerEpoch + 1
		}
	}
	n.m.SetBrokerEpoch(epoch)
	r := wire.NewRegisterBrokerRecord()
	r.BrokerID, r.BrokerEpoch, r.Fenced, r.LogDirs = id, epoch, false, []kafka.UUID{dir1.ID}
	c.publish(r)
	return n
}

// publish hands records to every node. The caller holds mu.
func (c *clique) publish(records ...wire.Message) {
	c.records = append(c.records, records...)
	for _, id := range c.ids() {
		c.nodes[id].apply(records...)
	}
}

func (c *clique) ids() []int32 {
	var ids []int32
	for id := range c.nodes {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

func (c *clique) apply(records ...wire.Message) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.publish(records...)
}

// alter is the controller: it takes what a leader asks for in the current epochs.
func (c *clique) alter(_ context.Context, r *wire.AlterPartitionRequest) (*wire.AlterPartitionResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cut[r.BrokerID] {
		return nil, kafka.NetworkException
	}
	image := c.nodes[c.ids()[0]].image
	response := wire.NewAlterPartitionResponse()
	var records []wire.Message
	for _, t := range r.Topics {
		topic := wire.AlterPartitionResponseTopics{TopicID: t.TopicID}
		for _, p := range t.Partitions {
			answer := wire.AlterPartitionResponsePartitions{PartitionIndex: p.PartitionIndex}
			now := image.TopicByID(t.TopicID).Partition(p.PartitionIndex)
			switch {
			case now == nil:
				answer.ErrorCode = kafka.UnknownTopicOrPartition
			case now.Leader != r.BrokerID || now.LeaderEpoch != p.LeaderEpoch:
				answer.ErrorCode = kafka.FencedLeaderEpoch
			case now.PartitionEpoch != p.PartitionEpoch:
				answer.ErrorCode = kafka.InvalidUpdateVersion
			case p.LinkRaise > 0 || p.LinkOpen || p.LinkCompleteMs > 0 || p.LinkStale:
				records = append(records, linkRecords(t.TopicID, now, &p))
			default:
				change := wire.NewPartitionChangeRecord()
				change.TopicID, change.PartitionID, change.Isr = t.TopicID, p.PartitionIndex, nil
				change.LeaderRecoveryState = p.LeaderRecoveryState
				for _, m := range p.NewIsrWithEpochs {
					change.Isr = append(change.Isr, m.BrokerID)
				}
				if (p.HandedOver || p.Unreachable) && p.Successor != kafka.NoNode {
					change.Leader, answer.ErrorCode = p.Successor, kafka.NewLeaderElected
				}
				records = append(records, change)
			}
			topic.Partitions = append(topic.Partitions, answer)
		}
		response.Topics = append(response.Topics, topic)
	}
	if len(records) > 0 {
		c.pending <- records
	}
	return response, nil
}

func (c *clique) close() {
	for _, id := range c.ids() {
		c.nodes[id].close()
	}
	close(c.pending)
	<-c.stopped
}

// cliquePeers carries the fetches of one node.
type cliquePeers struct {
	c    *clique
	from int32
}

func (p *cliquePeers) Fetch(ctx context.Context, to int32, _, _ int, r *wire.FetchRequest) (*wire.FetchResponse, func(), error) {
	p.c.mu.Lock()
	n, lost := p.c.nodes[to], p.c.cut[to] || p.c.cut[p.from]
	p.c.mu.Unlock()
	if n == nil || lost {
		return nil, nil, kafka.NetworkException
	}
	response := n.serve(ctx, r)
	p.c.mu.Lock()
	defer p.c.mu.Unlock()
	if p.c.cut[to] || p.c.cut[p.from] { // while it was parked
		return nil, nil, kafka.NetworkException
	}
	return response, wipe(response), ctx.Err()
}

// wipe returns the release of a response. It clears the records, as the next user of their memory would.
func wipe(response *wire.FetchResponse) func() {
	return func() {
		for _, t := range response.Responses {
			for _, p := range t.Partitions {
				clear(p.Records)
			}
		}
	}
}

// serve answers the fetch of a follower, as api does.
func (n *node) serve(ctx context.Context, r *wire.FetchRequest) *wire.FetchResponse {
	f := &FetchRequest{Version: 18, ReplicaID: r.ReplicaState.ReplicaID, ReplicaEpoch: r.ReplicaState.ReplicaEpoch, MaxWait: time.Duration(r.MaxWaitMs) * time.Millisecond,
		MinBytes: r.MinBytes, MaxBytes: r.MaxBytes, SessionID: r.SessionID, SessionEpoch: r.SessionEpoch}
	f.ClientID = linkproto.ClientID("test") // the only consumers that come here are links
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			f.Partitions = append(f.Partitions, FetchPartition{Topic: n.m.TopicNameByID(t.TopicID), TopicID: t.TopicID, Partition: p.Partition, CurrentLeaderEpoch: p.CurrentLeaderEpoch,
				FetchOffset: p.FetchOffset, LastFetchedEpoch: p.LastFetchedEpoch, LogStartOffset: p.LogStartOffset, MaxBytes: p.PartitionMaxBytes,
				HighWatermark: p.HighWatermark, FlushedOffset: p.FlushedOffset, MustFlush: p.MustFlush})
		}
	}
	for _, t := range r.ForgottenTopicsData {
		for _, p := range t.Partitions {
			f.Forgotten = append(f.Forgotten, FetchForgotten{TopicID: t.TopicID, Partition: p})
		}
	}
	done := make(chan struct{})
	f.Done = func(*FetchRequest) { close(done) }
	n.m.Fetch(f)
	select {
	case <-done:
	case <-ctx.Done():
		n.m.CancelFetch(f)
		<-done
	}
	response := wire.NewFetchResponse()
	response.ErrorCode, response.SessionID = kafka.CodeOf(f.Err), f.ResponseSessionID
	for i := range f.Responses {
		x := &f.Responses[i]
		a := wire.NewFetchResponsePartitions()
		a.PartitionIndex, a.ErrorCode, a.HighWatermark, a.LogStartOffset = x.Partition, kafka.CodeOf(x.Err), x.HighWatermark, x.LogStartOffset
		a.DivergingEpoch.Epoch, a.DivergingEpoch.EndOffset = x.Diverging.Epoch, x.Diverging.Offset
		a.FlushAwaited, a.Basis, a.Doubt = x.FlushAwaited, x.Basis, x.DivergenceHint
		if x.Leader.Known {
			a.CurrentLeader.LeaderID, a.CurrentLeader.LeaderEpoch = x.Leader.Leader, x.Leader.Epoch
		}
		if x.Slice.Range != nil {
			a.Records = make([]byte, x.Slice.Range.Len())
			if _, err := x.Slice.Range.ReadAt(a.Records, 0); err != nil {
				a.Records = nil
			}
			x.Slice.Range.Release()
		}
		response.Responses = append(response.Responses, wire.FetchResponseResponses{TopicID: x.TopicID, Partitions: []wire.FetchResponsePartitions{a}})
	}
	return response
}

// until waits for a condition.
func until(t testing.TB, what string, ok func() bool) {
	t.Helper()
	testrun.Await(t, time.Minute, what, ok)
}

// untilStored is until for records that were acknowledged. Its end may show a loss, so it is not a time-out.
func untilStored(t testing.TB, what string, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !ok(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("never: %s", what)
		}
	}
}

// isr returns the ISR of a partition as a node's newest image has it.
func (c *clique) isr(topic string, partition int32) []int32 {
	c.mu.Lock()
	defer c.mu.Unlock()
	isr := slices.Clone(c.nodes[c.ids()[0]].image.Topic(topic).Partition(partition).ISR)
	slices.Sort(isr)
	return isr
}

// stored returns all values of a replica, read from its log.
func (n *node) stored(topic string, partition int32) []string {
	all, err := n.readStored(topic, partition)
	if err != nil {
		n.t.Fatal(err)
	}
	return all
}

// readStored is stored for a log that may be truncated meanwhile, which fails the read.
func (n *node) readStored(topic string, partition int32) ([]string, error) {
	p, err := n.m.find(topic, kafka.TopicID{}, partition)
	if err != nil {
		return nil, err
	}
	var all []string
	for offset := p.log.StartOffset(); ; {
		s, err := p.log.Read(offset, 1<<20, p.log.EndOffset(), true)
		if err != nil || s.Range == nil {
			return all, err
		}
		batches := make([]byte, s.Range.Len())
		read, err := s.Range.ReadAt(batches, 0)
		if s.Range.Release(); read < len(batches) {
			return nil, err
		}
		offset, all = s.NextOffset, append(all, valuesIn(batches)...)
	}
}

// TestFollowersFetch: acks=all waits until every in-sync replica has the record, and their logs are the same.
func TestFollowersFetch(t *testing.T) {
	for _, durability := range []string{"disk", "cache"} {
		t.Run(durability, func(t *testing.T) {
			c := cliqueOf(t, 3, nil)
			defer c.close()
			c.apply(topicRecords("t", idT, 0, "durability", durability, "min.insync.replicas", "2")...)
			c.apply(partitionRecord(idT, 0, 0, 1, 2, 3), partitionRecord(idT, 1, 0, 2, 3, 1))
			for i := range 20 {
				begun := time.Now()
				check(t, "append", c.nodes[1].append("t", 0, -1, fmt.Sprint("a", i)).Err, nil)
				check(t, "append", c.nodes[2].append("t", 1, -1, fmt.Sprint("b", i)).Err, nil)
				t.Log(time.Since(begun))
				for id := int32(1); id <= 3; id++ {
					p, _ := c.nodes[id].m.find("t", kafka.TopicID{}, 0)
					if durability == "disk" && p.log.Flushed() < int64(i+1) || p.log.EndOffset() < int64(i+1) {
						t.Fatalf("record %d was acknowledged, and node %d has %d flushed, %d in all", i, id, p.log.Flushed(), p.log.EndOffset())
					}
				}
			}
			for id := int32(2); id <= 3; id++ {
				check(t, "the log of a follower", c.nodes[id].stored("t", 0), c.nodes[1].stored("t", 0))
			}
		})
	}
}

// TestAFollowerLeavesAndReturns: one that is cut off leaves the ISR, so that writes go on; one that comes back gets what it lacks
// and joins again.
func TestAFollowerLeavesAndReturns(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := cliqueOf(t, 3, nil)
	defer c.close()
	c.apply(topicRecords("t", idT, 0, "min.insync.replicas", "2")...)
	c.apply(partitionRecord(idT, 0, 0, 1, 2, 3))
	check(t, "append", c.nodes[1].append("t", 0, -1, "a").Err, nil)
	c.mu.Lock()
	c.cut[3] = true
	c.mu.Unlock()
	check(t, "append", c.nodes[1].append("t", 0, -1, "b").Err, nil) // once 3 has left
	check(t, "ISR without it", c.isr("t", 0), []int32{1, 2})
	c.mu.Lock()
	c.cut[3] = false
	c.mu.Unlock()
	until(t, "a full ISR", func() bool { return len(c.isr("t", 0)) == 3 })
	check(t, "append", c.nodes[1].append("t", 0, -1, "c").Err, nil)
	check(t, "the log of the one that was away", c.nodes[3].stored("t", 0), []string{"a", "b", "c"})
}

// TestOtherReplicasHaveTheTimeOfTheRequest: a client that waits for them is told in its own time that they have not answered.
func TestOtherReplicasHaveTheTimeOfTheRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cliqueOf(t, 3, nil)
		defer c.close()
		c.apply(topicRecords("t", idT, 0, "min.insync.replicas", "2")...)
		c.apply(partitionRecord(idT, 0, 0, 1, 2, 3))
		check(t, "append", c.nodes[1].append("t", 0, -1, "a").Err, nil)
		c.mu.Lock()
		c.cut[2], c.cut[3] = true, true
		c.mu.Unlock()
		begun, answered := time.Now(), make(chan error, 1)
		request := &AppendRequest{Acks: -1, Timeout: 50 * time.Millisecond, Version: 12, Done: func(r *AppendRequest) { answered <- r.Entries[0].Err }}
		request.Entries = []AppendEntry{{Topic: "t", Records: batchOf("b")}}
		c.nodes[1].m.Append(request)
		check(t, "answer", <-answered, kafka.RequestTimedOut)
		if took := time.Since(begun); took > 2*time.Second {
			t.Errorf("it came after %v", took)
		}
	})
}

// TestALeaderThatWasReplacedCutsItsTail: what it had appended alone goes, and what was acknowledged stays.
func TestALeaderThatWasReplacedCutsItsTail(t *testing.T) {
	c := cliqueOf(t, 3, nil)
	defer c.close()
	c.apply(topicRecords("t", idT, 0, "min.insync.replicas", "2")...)
	c.apply(partitionRecord(idT, 0, 0, 1, 2, 3))
	check(t, "append", c.nodes[1].append("t", 0, -1, "a", "b").Err, nil)
	c.mu.Lock()
	c.cut[1] = true
	c.mu.Unlock()
	alone := c.nodes[1].appendAsync("t", 0, -1, batchOf("only here"))
	check(t, "with acks=1", c.nodes[1].append("t", 0, 1, "only here, too").Err, nil)

	change := wire.NewPartitionChangeRecord()
	change.TopicID, change.PartitionID, change.Leader, change.Isr = idT, 0, 2, []int32{2, 3}
	c.apply(change)
	check(t, "the append that was not committed", (<-alone).Err, kafka.NotLeaderOrFollower)
	check(t, "append to the new leader", c.nodes[2].append("t", 0, -1, "c").Err, nil)
	c.mu.Lock()
	c.cut[1] = false
	c.mu.Unlock()
	until(t, "a full ISR", func() bool { return len(c.isr("t", 0)) == 3 })
	check(t, "append", c.nodes[2].append("t", 0, -1, "d").Err, nil)
	for id := int32(1); id <= 3; id++ {
		check(t, fmt.Sprint("the log of ", id), c.nodes[id].stored("t", 0), []string{"a", "b", "c", "d"})
	}
}
