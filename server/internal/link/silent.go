package link

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/peer"
)

// A broker of the source that is paused or has vanished closes no connection. So when a request has waited for silenceLimit, the link asks
// another broker for metadata (a probe), and cancels the request if the metadata no longer lists its broker. A link only reads, so any of its
// requests may be repeated.

const (
	silenceLimit = 2 * time.Second
	// probeInterval is the minimum time between two probes, and probeTimeout bounds one.
	probeInterval           = time.Second
	probeTimeout            = 3 * time.Second
	probeLane     peer.Lane = 52
	// stallLimit is how long an overdue response may go without receiving a byte. It allows for several retransmissions between regions.
	stallLimit = 10 * time.Second
)

// whileListed returns the context for a request to a node. The caller calls end when the request has returned.
func (s *source) whileListed(ctx context.Context, node int32, request wire.Message) (_ context.Context, end func()) {
	_, anyBrokerWillDo := request.(*wire.MetadataRequest)
	begun := time.Now()
	at, _ := s.locate(node)
	return peer.While(ctx, func() bool {
		if time.Since(begun) < silenceLimit {
			return true
		}
		responded := s.probe(ctx, at)
		if node < 0 { // metadata does not list a bootstrap server
			return !anyBrokerWillDo || !responded.After(begun)
		}
		now, listed := s.locate(node)
		return listed && now == at
	})
}

// probe updates the list of brokers from one that is not at the given address. It returns when a probe was last answered.
func (s *source) probe(ctx context.Context, silent peer.Endpoint) time.Time {
	s.mu.Lock()
	others := slices.DeleteFunc(slices.Collect(maps.Keys(s.brokers)), func(node int32) bool { return s.brokers[node] == silent })
	if len(others) == 0 || time.Since(s.probed) < probeInterval {
		defer s.mu.Unlock()
		return s.probeResponded
	}
	s.probed = time.Now()
	s.mu.Unlock()

	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	node, request := others[rand.IntN(len(others))], wire.NewMetadataRequest()
	request.AllowAutoTopicCreation, request.Topics = false, []wire.MetadataRequestTopics{}
	response, err := s.pool.Call(ctx, node, probeLane, s.workable(request))
	if err == nil {
		err = s.take(response.(*wire.MetadataResponse))
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.probeResponded = time.Now()
		s.good = node // the search for the new leaders must not begin with the silent broker
	}
	return s.probeResponded
}
