package peer_test

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/peer"
)

// resets is TCP that counts the connections that are closed without lingering.
type resets struct{ count atomic.Int32 }

type resettable struct {
	*net.TCPConn
	of *resets
}

func (r *resets) Dial(ctx context.Context, e peer.Endpoint) (net.Conn, error) {
	c, err := peer.TCP.Dial(ctx, e)
	if err != nil {
		return nil, err
	}
	return resettable{c.(*net.TCPConn), r}, nil
}

func (c resettable) SetLinger(seconds int) error {
	if seconds == 0 {
		c.of.count.Add(1)
	}
	return c.TCPConn.SetLinger(seconds)
}

func TestAnExclusiveCallEndsWithItsConnection(t *testing.T) {
	arrived, answer := make(chan struct{}, 2), make(chan struct{})
	o := newOther(t, "127.0.0.1:0", func(wire.RequestHeader, []byte) wire.Message {
		arrived <- struct{}{}
		<-answer
		return &wire.BrokerHeartbeatResponse{}
	})
	network := new(resets)
	p := peer.New(peer.Options{NodeID: 1, Network: network, Locate: func(int32) (peer.Endpoint, bool) { return o.endpoint(), true }})
	defer p.Close()

	var waiting sync.WaitGroup
	waiting.Go(func() {
		if _, err := p.CallExclusive(t.Context(), 2, &wire.BrokerHeartbeatRequest{}); err != nil {
			t.Errorf("the call that was not given up: %v", err)
		}
	})
	<-arrived
	ctx, giveUp := context.WithCancel(t.Context())
	go func() {
		<-arrived
		giveUp()
	}()
	if _, err := p.CallExclusive(ctx, 2, &wire.BrokerHeartbeatRequest{}); kafka.CodeOf(err) != kafka.NetworkException || network.count.Load() != 1 {
		t.Errorf("the call that was given up: %v, and %d connections were reset", err, network.count.Load())
	}
	close(answer)
	waiting.Wait()

	if _, err := p.CallExclusive(ctx, 2, &wire.BrokerHeartbeatRequest{CurrentMetadataOffset: 1}); err == nil {
		t.Error("a call that was given up before it began is answered")
	}
	if _, err := p.CallExclusive(t.Context(), 2, &wire.BrokerHeartbeatRequest{}); err != nil || o.accepted() != 2 || len(arrived) != 1 {
		t.Errorf("the next call: %v, after %d connections and %d more requests", err, o.accepted(), len(arrived))
	}
}
