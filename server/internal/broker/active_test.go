package broker

import (
	"context"
	"io"
	"net"
	"reflect"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/peer"
)

// What a client asked for and who it is arrive at the controller as they left the broker.
func TestAnEnvelopeKeepsTheCaller(t *testing.T) {
	for _, want := range []controller.Caller{
		{Principal: "User:ada", ClientID: "admin-1", Host: "10.1.2.3", Listener: "PLAINTEXT", ViaBroker: true, Broker: 2},
		{Principal: "User:a:b", Host: "fe80::1", Broker: -1},
		{Principal: "User:ANONYMOUS", ClientID: "broker-3", Broker: -1},
	} {
		request := &wire.CreateTopicsRequest{TimeoutMs: 7, Topics: []wire.CreateTopicsRequestTopics{{Name: "t", NumPartitions: 3, ReplicationFactor: 1}}}
		sent := Envelope(want, request, 7)
		arrived := wire.NewEnvelopeRequest()
		if err := wire.Decode(arrived, 0, sent.AppendTo(nil, 0)); err != nil {
			t.Fatal(err)
		}
		caller, inner, header, err := OpenEnvelope(arrived)
		if err != nil || caller != want || header.Version != 7 || !reflect.DeepEqual(inner.AppendTo(nil, 7), request.AppendTo(nil, 7)) {
			t.Errorf("%+v arrived as %+v with %+v, %v", want, caller, inner, err)
		}
	}
}

// The active controller hangs, and another takes over: a request that waits for the first one is to be sent again at once, not when its time
// is over.
func TestTheResponseOfAFormerControllerIsNotAwaited(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var leader atomic.Int32
	leader.Store(2)
	var wg sync.WaitGroup
	wg.Go(func() {
		c, err := l.Accept()
		if err != nil {
			return
		}
		defer c.Close()
		for head := make([]byte, wire.FrameHead); ; {
			if _, err := io.ReadFull(c, head); err != nil {
				return
			}
			size, _ := wire.FrameSize(head, 1<<20)
			frame := make([]byte, size)
			if _, err := io.ReadFull(c, frame); err != nil {
				return
			}
			h, _, err := wire.ParseRequestHeader(frame)
			if err != nil || h.Key != wire.KeyApiVersions {
				leader.Store(3) // it never answers
				continue
			}
			versions := &wire.ApiVersionsResponse{ApiKeys: []wire.ApiVersionsResponseApiKeys{{ApiKey: int16(wire.KeyEnvelope)}}}
			if _, err := c.Write(wire.MessageResponse(h.Key, h.Version, h.CorrelationID, versions).Parts[0].Bytes); err != nil {
				return
			}
		}
	})
	at := l.Addr().(*net.TCPAddr)
	pool := peer.New(peer.Options{NodeID: 1, Locate: func(int32) (peer.Endpoint, bool) { return peer.Endpoint{Host: at.IP.String(), Port: at.Port}, true }})
	defer wg.Wait()
	defer l.Close()
	defer pool.Close()
	a := &Active{NodeID: 1, Leader: func() (int32, int32) { return leader.Load(), 1 }, Controllers: pool}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	if _, _, err := a.Decide(ctx, controller.Caller{}, &wire.AllocateProducerIdsRequest{}, 0); kafka.CodeOf(err) != kafka.NotController || ctx.Err() != nil {
		t.Errorf("%v; want NOT_CONTROLLER while there is time left", err)
	}
}

// FuzzEnvelope: whatever a node sends is opened or refused.
func FuzzEnvelope(f *testing.F) {
	e := Envelope(controller.Caller{Principal: "User:ada", Host: "::1"}, &wire.BrokerHeartbeatRequest{}, 1)
	f.Add(e.RequestData, e.RequestPrincipal, e.ClientHostAddress)
	f.Fuzz(func(t *testing.T, data, principal, host []byte) {
		_, request, header, err := OpenEnvelope(&wire.EnvelopeRequest{RequestData: data, RequestPrincipal: principal, ClientHostAddress: host})
		if err == nil && request.Info().Type != int16(header.Key) {
			t.Errorf("%x holds %T for %s", data, request, header.Key)
		}
	})
}
