package peer_test

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/peer"
)

func TestNoRequestGoesToANodeThatIsNotAdmitted(t *testing.T) {
	var requests atomic.Int32
	o := newOther(t, "127.0.0.1:0", func(wire.RequestHeader, []byte) wire.Message {
		requests.Add(1)
		return wire.NewBrokerHeartbeatResponse()
	})
	tooOld := errors.New("too old")
	decision := tooOld
	p := peer.New(peer.Options{NodeID: 1, Locate: func(int32) (peer.Endpoint, bool) { return o.endpoint(), true },
		Admit: func([]wire.ApiVersionsResponseSupportedFeatures) error { return decision }})
	defer p.Close()

	if _, err := p.Call(t.Context(), 2, peer.Requests, &wire.BrokerHeartbeatRequest{}); !errors.Is(err, tooOld) || requests.Load() != 0 {
		t.Errorf("the call ends with %v, and the node has got %d requests", err, requests.Load())
	}
	if failures := p.Failures(); len(failures) != 1 || !failures[0].Rejected {
		t.Errorf("the failures are %+v", failures)
	}
	decision = nil
	if _, err := p.Call(t.Context(), 2, peer.Requests, &wire.BrokerHeartbeatRequest{}); err != nil || len(p.Failures()) != 0 {
		t.Errorf("after an upgrade of the node, the call ends with %v, and the failures are %+v", err, p.Failures())
	}
}
