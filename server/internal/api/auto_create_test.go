package api

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/controller"
)

// slow is a controller that has requests wait until the test lets one go.
type slow struct {
	requested chan []string // the topics of a request
	let       chan struct{}
}

func (s *slow) Forward(_ context.Context, _ controller.Caller, request wire.Message, _ int16) (wire.Message, error) {
	var names []string
	for _, t := range request.(*wire.CreateTopicsRequest).Topics {
		names = append(names, t.Name)
	}
	s.requested <- names
	<-s.let
	return wire.NewCreateTopicsResponse(), nil
}

// A topic that many clients want is asked for once at a time, and a controller that does not answer is not asked without end.
func TestATopicIsAskedForOnceAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // whoever asks waits for a second
		g := newGate(t)
		g.o.BrokerConfigs = config.NewTable(BrokerKeys()...)
		s := &slow{make(chan []string, 2*creationLimit), make(chan struct{})}
		g.o.Forwarder = s
		table := New(g.o)
		want := func(names ...string) {
			t.Helper()
			request := wire.NewMetadataRequest()
			for _, name := range names {
				request.Topics = append(request.Topics, wire.MetadataRequestTopics{Name: &name})
			}
			for i, one := range describeMetadata(g.callOn(table, 9), request).(*wire.MetadataResponse).Topics {
				if *one.Name != names[i] || one.ErrorCode != kafka.UnknownTopicOrPartition {
					t.Errorf("%s: %s", *one.Name, one.ErrorCode)
				}
			}
		}
		underWay := func() (topics []string, requests int) {
			table.creating.mu.Lock()
			defer table.creating.mu.Unlock()
			for name := range table.creating.topics {
				topics = append(topics, name)
			}
			slices.Sort(topics)
			return topics, table.creating.requests
		}
		check := func(what string, wantTopics string, wantRequests int) {
			t.Helper()
			if topics, requests := underWay(); strings.Join(topics, " ") != wantTopics || requests != wantRequests {
				t.Errorf("%s: %d requests for %q, want %d for %q", what, requests, topics, wantRequests, wantTopics)
			}
		}

		want("b", "a")
		want("a")
		want("a", "c", "b")
		check("a and b are asked for once", "a b c", 2)
		for range 2 {
			if names := <-s.requested; !slices.Equal(names, []string{"b", "a"}) && !slices.Equal(names, []string{"c"}) {
				t.Errorf("asked for %q", names)
			}
		}
		for i := range 2 * creationLimit {
			want(fmt.Sprint("more-", i))
		}
		if _, requests := underWay(); requests != creationLimit {
			t.Errorf("%d requests under way, want %d", requests, creationLimit)
		}
		for range creationLimit - 2 {
			<-s.requested
		}
		close(s.let)
		for done := false; !done; { // the answers have been taken: the topics may be asked for again
			want("a")
			select {
			case names := <-s.requested:
				done = slices.Equal(names, []string{"a"})
			default:
			}
		}
	})
}

// Who waits for many topics to be created is in nobody's way.
func TestNoTokenIsHeldWhileTopicsAreCreated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate(t)
		g.o.BrokerConfigs = config.NewTable(BrokerKeys()...)
		s := &slow{make(chan []string, 1), make(chan struct{})}
		g.o.Forwarder = s
		table := New(g.o)
		request := wire.NewMetadataRequest()
		for i := range manyPartitions {
			request.Topics = append(request.Topics, wire.MetadataRequestTopics{Name: new(fmt.Sprint("t", i))})
		}
		done := make(chan struct{})
		go func() {
			defer close(done)
			c := g.callOn(table, 9)
			describeMetadata(c, request)
			c.back()
		}()
		synctest.Wait()
		if n := len(table.wide); n != 0 {
			t.Errorf("%d tokens are held", n)
		}
		<-done
		if n := len(table.wide); n != 0 {
			t.Errorf("%d tokens are left", n)
		}
		close(s.let)
	})
}

func TestATopicCreatedByUseHasTheBrokersOwnDefaults(t *testing.T) {
	for _, c := range []struct {
		static     map[string]string
		partitions int32
		replicas   int16
	}{
		{nil, -1, -1},
		{map[string]string{"num.partitions": "7"}, 7, -1},
		{map[string]string{"num.partitions": "1", "default.replication.factor": "2"}, 1, 2},
	} {
		g, forwarder := newGate(t), &carrier{response: wire.NewCreateTopicsResponse()}
		g.o.Static, g.o.Forwarder = c.static, forwarder
		g.call(9).autoCreate([]string{"t"})
		if got := forwarder.request.(*wire.CreateTopicsRequest).Topics[0]; got.NumPartitions != c.partitions || got.ReplicationFactor != c.replicas {
			t.Errorf("%v: %d partitions of %d replicas", c.static, got.NumPartitions, got.ReplicationFactor)
		}
	}
}
