package broker

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/memlog"
	"github.com/millrace-io/millrace/server/internal/coordinator/share"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/peer"
)

// shareNodes are two nodes with a coordinator each. Partition p of __share_group_state is led by node 1 + p%2, and the topic t has 20
// partitions.
type shareNodes struct {
	t     *testing.T
	nodes [3]*share.Coordinator

	mu        sync.Mutex
	image     *metadata.Image
	offset    int64
	calls     int           // to node 2
	requested int           // for the topic to be created
	cut       bool          // node 2 cannot be reached
	hold      chan struct{} // when set, node 2 answers when it is closed
}

var shareTopicT = kafka.TopicID{15: 9}

func newShareNodes(t *testing.T) *shareNodes {
	s := &shareNodes{t: t, image: metadata.Empty()}
	settings, err := share.ParseConfig(func(string) string { return "" })
	if err != nil {
		t.Fatal(err)
	}
	for node := 1; node <= 2; node++ {
		s.nodes[node] = share.New(share.Options{NodeID: int32(node), Config: settings, Open: func(int32, int32) (coordinator.Log, error) { return &memlog.Log{Direct: true}, nil }})
	}
	records := []wire.Message{&wire.TopicRecord{Name: "t", TopicID: shareTopicT}}
	for p := range int32(20) {
		records = append(records, s.partition(shareTopicT, p, 1))
	}
	s.apply(records...)
	return s
}

func (s *shareNodes) partition(topic kafka.TopicID, n, leader int32) wire.Message {
	p := wire.NewPartitionRecord()
	p.TopicID, p.PartitionID, p.Replicas, p.Isr, p.Leader = topic, n, []int32{1, 2}, []int32{1, 2}, leader
	return p
}

// create makes __share_group_state.
func (s *shareNodes) create() {
	id := kafka.TopicID{15: 1}
	records := []wire.Message{&wire.TopicRecord{Name: share.Topic, TopicID: id}}
	for p := range int32(6) {
		records = append(records, s.partition(id, p, 1+p%2))
	}
	s.apply(records...)
}

func (s *shareNodes) apply(records ...wire.Message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := metadata.NewDelta(s.image)
	for _, r := range records {
		if err := d.Replay(r); err != nil {
			s.t.Fatal(err)
		}
		s.offset++
	}
	s.image = d.Apply(s.offset, 1, 0)
	for _, c := range s.nodes[1:] {
		c.Publish(s.image, d)
	}
}

// call answers as the listener of node 2 does.
func (s *shareNodes) call(ctx context.Context, to int32, _ peer.Lane, request wire.Message) (wire.Message, error) {
	s.mu.Lock()
	s.calls++
	cut, hold := s.cut, s.hold
	s.mu.Unlock()
	if cut || to != 2 {
		return nil, errors.New("nothing listens there")
	}
	if hold != nil {
		select {
		case <-hold:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	response := make(chan wire.Message, 1)
	switch r := request.(type) {
	case *wire.InitializeShareGroupStateRequest:
		share.Serve(s.nodes[2], share.Initialize, r.GroupID, share.Parts(r.Topics), func(parts []share.Part[wire.InitializeShareGroupStateResponsePartitions]) {
			response <- &wire.InitializeShareGroupStateResponse{Results: share.Topics[wire.InitializeShareGroupStateResponseResults](parts)}
		})
	case *wire.ReadShareGroupStateRequest:
		share.Serve(s.nodes[2], share.Read, r.GroupID, share.Parts(r.Topics), func(parts []share.Part[wire.ReadShareGroupStateResponsePartitions]) {
			response <- &wire.ReadShareGroupStateResponse{Results: share.Topics[wire.ReadShareGroupStateResponseResults](parts)}
		})
	}
	return <-response, nil
}

// state is that of node 1.
func (s *shareNodes) state() *ShareState {
	return NewShareState(ShareStateOptions{NodeID: 1, Here: s.nodes[1], Call: s.call, Timeout: 30 * time.Second,
		Image: func() *metadata.Image {
			s.mu.Lock()
			defer s.mu.Unlock()
			return s.image
		},
		CreateTopic: func() {
			s.mu.Lock()
			s.requested++
			s.mu.Unlock()
		}})
}

// initialize initializes partitions, and returns the errors in their order.
func initialize(state *ShareState, partitions ...int32) []kafka.ErrorCode {
	request := &wire.InitializeShareGroupStateRequest{GroupID: "g", Topics: []wire.InitializeShareGroupStateRequestTopics{{TopicID: shareTopicT}}}
	for _, p := range partitions {
		request.Topics[0].Partitions = append(request.Topics[0].Partitions, wire.InitializeShareGroupStateRequestPartitions{Partition: p, StartOffset: int64(p)})
	}
	response := make(chan *wire.InitializeShareGroupStateResponse, 1)
	state.Initialize(request, func(r *wire.InitializeShareGroupStateResponse) { response <- r })
	var codes []kafka.ErrorCode
	for i, p := range (<-response).Results[0].Partitions {
		if p.Partition != partitions[i] {
			return nil
		}
		codes = append(codes, p.ErrorCode)
	}
	return codes
}

func all20() (list []int32) {
	for p := range int32(20) {
		list = append(list, p)
	}
	return list
}

var noErrors = make([]kafka.ErrorCode, 20)

// A request goes to the coordinator of each partition, here or elsewhere, as soon as there is one.
func TestShareState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShareNodes(t)
		state := s.state()
		defer state.Close()
		time.AfterFunc(time.Second, s.create)
		if got := initialize(state, all20()...); !slices.Equal(got, noErrors) {
			t.Errorf("initialized: %v", got)
		}
		if s.requested == 0 {
			t.Error("the topic was not asked for")
		}
		if s.calls == 0 || s.calls > 3 {
			t.Errorf("%d calls to the other node, want one for all of its partitions", s.calls)
		}
		response := make(chan *wire.ReadShareGroupStateResponse, 1)
		request := &wire.ReadShareGroupStateRequest{GroupID: "g", Topics: []wire.ReadShareGroupStateRequestTopics{{TopicID: shareTopicT}}}
		for _, p := range all20() {
			request.Topics[0].Partitions = append(request.Topics[0].Partitions, wire.ReadShareGroupStateRequestPartitions{Partition: p})
		}
		state.Read(request, func(r *wire.ReadShareGroupStateResponse) { response <- r })
		for i, p := range (<-response).Results[0].Partitions {
			if int(p.Partition) != i || p.StartOffset != int64(i) || p.ErrorCode != kafka.None {
				t.Errorf("partition %d is read as %+v", i, p)
			}
		}
	})
}

// A node that cannot be reached is tried again, until it can, another one leads, or the time is over.
func TestShareStateOfANodeThatIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShareNodes(t)
		s.create()
		synctest.Wait()
		state := s.state()
		s.cut = true
		time.AfterFunc(5*time.Second, func() { s.mu.Lock(); s.cut = false; s.mu.Unlock() })
		begun := time.Now()
		if got := initialize(state, all20()...); !slices.Equal(got, noErrors) || time.Since(begun) < 5*time.Second {
			t.Errorf("initialized after %v: %v", time.Since(begun), got)
		}
		s.mu.Lock()
		s.cut = true
		s.mu.Unlock()
		begun = time.Now()
		got := initialize(state, all20()...)
		if took := time.Since(begun); !slices.Contains(got, kafka.NetworkException) || !slices.Contains(got, kafka.None) || took < 28*time.Second || took > 31*time.Second {
			t.Errorf("after %v: %v", took, got)
		}
		time.AfterFunc(time.Second, state.Close)
		begun = time.Now()
		if got := initialize(state, all20()...); !slices.Contains(got, kafka.NetworkException) || time.Since(begun) > 2*time.Second {
			t.Errorf("when it is closed, after %v: %v", time.Since(begun), got)
		}
		state.Close()
		if got := initialize(state, all20()...); !slices.Contains(got, kafka.NetworkException) {
			t.Errorf("once it is closed: %v", got)
		}
	})
}

// What comes for a node while a call to it is under way goes out together.
func TestShareStateCollectsRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShareNodes(t)
		s.create()
		synctest.Wait()
		state := s.state()
		defer state.Close()
		s.hold = make(chan struct{})
		var requested sync.WaitGroup
		for _, p := range all20() {
			requested.Go(func() {
				if got := initialize(state, p); !slices.Equal(got, noErrors[:1]) {
					t.Errorf("partition %d: %v", p, got)
				}
			})
		}
		synctest.Wait()
		close(s.hold)
		requested.Wait()
		if s.calls != 2 {
			t.Errorf("%d calls, want one, and one for all that came meanwhile", s.calls)
		}
	})
}
