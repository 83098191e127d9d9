package broker

import (
	"context"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/share"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/peer"
)

// ShareStateOptions has the dependencies and settings of a ShareState.
type ShareStateOptions struct {
	NodeID int32
	Image  func() *metadata.Image
	// Here is the coordinator of this node.
	Here *share.Coordinator
	// Call sends a request to a node (peer.Pool.Call).
	Call func(ctx context.Context, to int32, lane peer.Lane, request wire.Message) (wire.Message, error)
	// CreateTopic requests the creation of __share_group_state, and does not wait. It is called repeatedly until the topic exists.
	CreateTopic func()
	// Timeout is request.timeout.ms: how long a response of another node is awaited, and how long a request is tried again.
	Timeout time.Duration
}

// ShareState reads and writes the state of share groups for the leaders of partitions and the coordinators of groups. The coordinator of
// a share partition is this node or another one.
//
// A request names one group and any number of partitions. done is called once, from any goroutine and maybe before the method returns,
// with a response that has a result for each partition, errors included. Retriable errors are retried until Timeout is over. Two writes of
// one partition at the same time may be applied in either order, so a caller sends the next one when the last one is answered.
type ShareState struct {
	o       ShareStateOptions
	closing context.Context
	close   context.CancelFunc
	calls   sync.WaitGroup

	mu     sync.Mutex
	closed bool

	initialize stateClient[wire.InitializeShareGroupStateRequestPartitions, wire.InitializeShareGroupStateResponsePartitions]
	read       stateClient[wire.ReadShareGroupStateRequestPartitions, wire.ReadShareGroupStateResponsePartitions]
	write      stateClient[wire.WriteShareGroupStateRequestPartitions, wire.WriteShareGroupStateResponsePartitions]
	delete     stateClient[wire.DeleteShareGroupStateRequestPartitions, wire.DeleteShareGroupStateResponsePartitions]
	summary    stateClient[wire.ReadShareGroupStateSummaryRequestPartitions, wire.ReadShareGroupStateSummaryResponsePartitions]
}

// NewShareState makes a ShareState.
func NewShareState(o ShareStateOptions) *ShareState {
	s := &ShareState{o: o}
	s.closing, s.close = context.WithCancel(context.Background())
	s.initialize.open(s, share.Initialize)
	s.read.open(s, share.Read)
	s.write.open(s, share.Write)
	s.delete.open(s, share.Delete)
	s.summary.open(s, share.Summary)
	return s
}

// Close ends the requests under way: they are answered with their last error.
func (s *ShareState) Close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.close()
	s.calls.Wait()
}

// Initialize begins a new state epoch of share partitions.
func (s *ShareState) Initialize(r *wire.InitializeShareGroupStateRequest, done func(*wire.InitializeShareGroupStateResponse)) {
	s.initialize.submit(r.GroupID, share.Parts(r.Topics), func(parts []share.Part[wire.InitializeShareGroupStateResponsePartitions]) {
		done(&wire.InitializeShareGroupStateResponse{Results: share.Topics[wire.InitializeShareGroupStateResponseResults](parts)})
	})
}

// Read returns the states of share partitions, and fences the leaders of older epochs.
func (s *ShareState) Read(r *wire.ReadShareGroupStateRequest, done func(*wire.ReadShareGroupStateResponse)) {
	s.read.submit(r.GroupID, share.Parts(r.Topics), func(parts []share.Part[wire.ReadShareGroupStateResponsePartitions]) {
		done(&wire.ReadShareGroupStateResponse{Results: share.Topics[wire.ReadShareGroupStateResponseResults](parts)})
	})
}

// Write changes the states of share partitions. The request belongs to ShareState until done is called.
func (s *ShareState) Write(r *wire.WriteShareGroupStateRequest, done func(*wire.WriteShareGroupStateResponse)) {
	s.write.submit(r.GroupID, share.Parts(r.Topics), func(parts []share.Part[wire.WriteShareGroupStateResponsePartitions]) {
		done(&wire.WriteShareGroupStateResponse{Results: share.Topics[wire.WriteShareGroupStateResponseResults](parts)})
	})
}

// Delete deletes the states of share partitions.
func (s *ShareState) Delete(r *wire.DeleteShareGroupStateRequest, done func(*wire.DeleteShareGroupStateResponse)) {
	s.delete.submit(r.GroupID, share.Parts(r.Topics), func(parts []share.Part[wire.DeleteShareGroupStateResponsePartitions]) {
		done(&wire.DeleteShareGroupStateResponse{Results: share.Topics[wire.DeleteShareGroupStateResponseResults](parts)})
	})
}

// Summary returns the start offsets of share partitions.
func (s *ShareState) Summary(r *wire.ReadShareGroupStateSummaryRequest, done func(*wire.ReadShareGroupStateSummaryResponse)) {
	s.summary.submit(r.GroupID, share.Parts(r.Topics), func(parts []share.Part[wire.ReadShareGroupStateSummaryResponsePartitions]) {
		done(&wire.ReadShareGroupStateSummaryResponse{Results: share.Topics[wire.ReadShareGroupStateSummaryResponseResults](parts)})
	})
}

// coordinatorOf returns the node that coordinates a share partition, NoNode while it has no coordinator.
func (s *ShareState) coordinatorOf(image *metadata.Image, k share.Key) int32 {
	t := image.Topic(share.Topic)
	if t == nil || len(t.Partitions) == 0 {
		return kafka.NoNode
	}
	return t.Partitions[k.In(len(t.Partitions))].Leader
}

// run starts a goroutine that Close waits for; false when the ShareState is closed.
func (s *ShareState) run(f func()) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		s.calls.Go(f)
	}
	return !s.closed
}

// The time between two tries grows from shareAgainFirst to maxShareAgain.
const (
	shareAgainFirst = 50 * time.Millisecond
	maxShareAgain   = time.Second
)

// later calls f with true after a pause, or with false when the ShareState is closed.
func (s *ShareState) later(pause time.Duration, f func(on bool)) {
	if !s.run(func() {
		timer := time.NewTimer(pause)
		defer timer.Stop()
		select {
		case <-timer.C:
			f(true)
		case <-s.closing.Done():
			f(false)
		}
	}) {
		f(false)
	}
}

// stateClient sends the requests of one kind.
type stateClient[Q, A any] struct {
	s    *ShareState
	kind *share.Kind[Q, A]

	mu sync.Mutex
	// queues hold the requests that wait for the call under way to a node, by the group that it is about. The next call takes all of them.
	queues map[destination][]queued[Q, A]
}

type destination struct {
	node  int32
	group string
}

// queued is the part of a request that goes to one node.
type queued[Q, A any] struct {
	parts []share.Part[Q]
	done  func([]share.Part[A])
}

func (c *stateClient[Q, A]) open(s *ShareState, kind *share.Kind[Q, A]) {
	c.s, c.kind, c.queues = s, kind, make(map[destination][]queued[Q, A])
}

// stateRequest is a request under way.
type stateRequest[Q, A any] struct {
	*stateClient[Q, A]
	group   string
	parts   []share.Part[Q]
	results []share.Part[A]
	done    func([]share.Part[A])
	begun   time.Time
}

func (c *stateClient[Q, A]) submit(group string, parts []share.Part[Q], done func([]share.Part[A])) {
	r := &stateRequest[Q, A]{stateClient: c, group: group, parts: parts, results: make([]share.Part[A], len(parts)), done: done, begun: time.Now()}
	all := make([]int, len(parts))
	for i := range all {
		all[i] = i
	}
	r.try(all, shareAgainFirst)
}

func (c *stateClient[Q, A]) key(group string, p *share.Part[Q]) share.Key {
	return share.Key{Group: group, Topic: p.Topic, Partition: c.kind.Partition(&p.Of)}
}

// try sends the partitions at the given indexes to their coordinators.
func (r *stateRequest[Q, A]) try(indexes []int, pause time.Duration) {
	image := r.s.o.Image()
	byNode := make(map[int32][]int)
	for _, i := range indexes {
		node := r.s.coordinatorOf(image, r.key(r.group, &r.parts[i]))
		byNode[node] = append(byNode[node], i)
	}
	if t := image.Topic(share.Topic); t == nil && len(indexes) > 0 {
		r.s.o.CreateTopic()
	}
	var mu sync.Mutex
	waits := len(byNode) + 1 // one for the asking itself
	arrived := func() {
		mu.Lock()
		waits--
		last := waits == 0
		mu.Unlock()
		if last {
			r.tried(indexes, pause)
		}
	}
	for node, indexes := range byNode {
		parts := make([]share.Part[Q], len(indexes))
		for n, i := range indexes {
			parts[n] = r.parts[i]
		}
		take := func(results []share.Part[A]) {
			for n, i := range indexes {
				r.results[i] = results[n]
			}
			arrived()
		}
		switch node {
		case kafka.NoNode:
			take(r.refused(parts, kafka.CoordinatorNotAvailable.Errorf("the share partition has no coordinator now")))
		case r.s.o.NodeID:
			share.Serve(r.s.o.Here, r.kind, r.group, parts, take)
		default:
			r.send(destination{node, r.group}, queued[Q, A]{parts, take})
		}
	}
	arrived()
}

// tried retries the partitions with retriable errors, or completes the request.
func (r *stateRequest[Q, A]) tried(indexes []int, pause time.Duration) {
	var again []int
	for _, i := range indexes {
		if _, code := r.kind.Outcome(&r.results[i].Of); r.retriable(code, i) {
			again = append(again, i)
		}
	}
	if len(again) == 0 || time.Since(r.begun)+pause >= r.s.o.Timeout {
		r.done(r.results)
		return
	}
	r.s.later(pause, func(on bool) {
		if !on {
			r.done(r.results)
			return
		}
		r.try(again, retry.Longer(pause, pause, maxShareAgain))
	})
}

// retriable reports whether a later try may succeed.
func (r *stateRequest[Q, A]) retriable(code kafka.ErrorCode, index int) bool {
	switch code {
	case kafka.NotCoordinator, kafka.CoordinatorLoadInProgress, kafka.CoordinatorNotAvailable, kafka.NetworkException:
		return true
	case kafka.UnknownTopicOrPartition: // the coordinator may not have the metadata of a new topic yet
		p := &r.parts[index]
		return r.s.o.Image().Partition(p.Topic, r.kind.Partition(&p.Of)) != nil
	}
	return false
}

func (c *stateClient[Q, A]) refused(parts []share.Part[Q], err error) []share.Part[A] {
	results := make([]share.Part[A], len(parts))
	for i := range parts {
		results[i] = share.Part[A]{Topic: parts[i].Topic, Of: c.kind.Refuse(c.kind.Partition(&parts[i].Of), err)}
	}
	return results
}

// send sends partitions to another node: at once, or together with others of the group when the call under way has returned. A node
// serves the requests of a connection one after the other, and each waits for a disk.
func (c *stateClient[Q, A]) send(to destination, p queued[Q, A]) {
	c.mu.Lock()
	waiting, busy := c.queues[to]
	if busy {
		c.queues[to] = append(waiting, p)
		c.mu.Unlock()
		return
	}
	c.queues[to] = nil
	c.mu.Unlock()
	if !c.s.run(func() { c.sendQueued(to, []queued[Q, A]{p}) }) {
		c.mu.Lock()
		left := append(c.queues[to], p)
		delete(c.queues, to)
		c.mu.Unlock()
		for _, p := range left {
			p.done(c.refused(p.parts, kafka.NetworkException.Errorf("this node is stopping")))
		}
	}
}

// sendQueued calls a node until no request waits for it any more.
func (c *stateClient[Q, A]) sendQueued(to destination, batch []queued[Q, A]) {
	for {
		var parts []share.Part[Q]
		for _, p := range batch {
			parts = append(parts, p.parts...)
		}
		results := c.call(to, parts)
		for _, p := range batch {
			p.done(results[:len(p.parts):len(p.parts)])
			results = results[len(p.parts):]
		}
		c.mu.Lock()
		if batch = c.queues[to]; len(batch) == 0 {
			delete(c.queues, to)
			c.mu.Unlock()
			return
		}
		c.queues[to] = nil
		c.mu.Unlock()
	}
}

// shareLane is the first of the connections for these requests. A group always takes the same one.
const shareLane peer.Lane = 70

// shareLanes is how many there are.
const shareLanes = 8

// call sends one request and returns the responses in the order of the partitions.
func (c *stateClient[Q, A]) call(to destination, parts []share.Part[Q]) []share.Part[A] {
	ctx, cancel := context.WithTimeout(c.s.closing, c.s.o.Timeout)
	defer cancel()
	while, end := peer.While(ctx, func() bool { // else a request would wait for a node that hangs though another one has taken over
		image := c.s.o.Image()
		for i := range parts {
			if c.s.coordinatorOf(image, c.key(to.group, &parts[i])) != to.node {
				return false
			}
		}
		return true
	})
	defer end()
	response, err := c.s.o.Call(while, to.node, shareLane+peer.Lane(coordinator.PartitionOf(to.group, shareLanes)), c.kind.Request(to.group, parts))
	if err != nil {
		return c.refused(parts, kafka.NetworkException.Errorf("node %d: %v", to.node, err))
	}
	found := make(map[share.Key]share.Part[A])
	for _, a := range c.kind.Response(response) {
		partition, code := c.kind.Outcome(&a.Of)
		k := share.Key{Group: to.group, Topic: a.Topic, Partition: partition}
		if _, twice := found[k]; !twice || code != kafka.None { // of two answers for one partition the error counts
			found[k] = a
		}
	}
	results := make([]share.Part[A], len(parts))
	for i := range parts {
		k := c.key(to.group, &parts[i])
		a, ok := found[k]
		if !ok {
			a = share.Part[A]{Topic: k.Topic, Of: c.kind.Refuse(k.Partition, kafka.UnknownServerError.Errorf("the response of node %d has no result for %s", to.node, k))}
		}
		results[i] = a
	}
	return results
}
