package peer_test

import (
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/peer"
)

func TestConnectionsEndWithARegistration(t *testing.T) {
	for name, end := range map[string]func(*peer.Pool, int32){"Forget": (*peer.Pool).Forget, "Renew": (*peer.Pool).Renew} {
		o := newOther(t, "127.0.0.1:0", heartbeats(t))
		p := pool(t, o)
		for _, node := range []int32{3, 2, 3} {
			if _, err := p.Call(t.Context(), 2, peer.Requests, wire.NewBrokerHeartbeatRequest()); err != nil {
				t.Fatal(err)
			}
			end(p, node)
		}
		if n := o.accepted(); n != 2 {
			t.Errorf("%s: %d connections, want 2", name, n)
		}
	}
}

func TestForgetMakesNoSuspect(t *testing.T) {
	p := pool(t, newOther(t, "127.0.0.1:0", heartbeats(t)))
	signs := make(chan peer.Sign, 10)
	p.Watch(2, func(s peer.Sign) { signs <- s })
	<-signs
	p.Forget(2)
	if s := <-signs; s != peer.Connected {
		t.Errorf("the next sign is %v", s)
	}
}
