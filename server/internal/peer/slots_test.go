package peer

import (
	"context"
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// slowNode returns a pool whose connection to node 2 answers each heartbeat after a delay, one at a time.
func slowNode(t *testing.T, delay time.Duration) *Pool {
	near, far := net.Pipe()
	p, c := New(Options{}), newConn(near, "test")
	c.versions = map[wire.APIKey]int16{wire.KeyBrokerHeartbeat: 1}
	p.slots[address{2, Requests}] = &slot{conn: c}
	received := make(chan wire.RequestHeader, 1000)
	var node sync.WaitGroup
	node.Go(func() {
		defer close(received)
		for head := make([]byte, wire.FrameHead); ; {
			if _, err := io.ReadFull(far, head); err != nil {
				return
			}
			size, _ := wire.FrameSize(head, 1<<20)
			frame := make([]byte, size)
			io.ReadFull(far, frame)
			h, _, _ := wire.ParseRequestHeader(frame)
			if received <- h; len(received) > maxInFlight {
				t.Errorf("%d requests are in flight", len(received))
			}
		}
	})
	node.Go(func() {
		for h := range received {
			time.Sleep(delay)
			frame := wire.AppendResponseHeader(wire.BeginFrame(nil), h.Key, h.Version, h.CorrelationID)
			frame = new(wire.BrokerHeartbeatResponse).AppendTo(frame, h.Version)
			wire.EndFrame(frame, 0)
			far.Write(frame)
		}
	})
	t.Cleanup(func() {
		p.Close()
		node.Wait()
	})
	return p
}

func TestAFanOutWaitsForFreeSlotsWithinItsDeadline(t *testing.T) {
	const deadline = 10 * time.Second
	for delay, want := range map[time.Duration]kafka.ErrorCode{time.Millisecond: kafka.None, time.Hour: kafka.NetworkException} {
		synctest.Test(t, func(t *testing.T) {
			p, began := slowNode(t, delay), time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), deadline)
			defer cancel()
			var calls sync.WaitGroup
			for range 10 * maxInFlight {
				calls.Go(func() {
					if _, err := p.Call(ctx, 2, Requests, &wire.BrokerHeartbeatRequest{}); kafka.CodeOf(err) != want {
						t.Errorf("a node that answers after %v: %v", delay, err)
					}
				})
			}
			calls.Wait()
			if took := time.Since(began); took > deadline {
				t.Errorf("the calls took %v", took)
			}
		})
	}
}
