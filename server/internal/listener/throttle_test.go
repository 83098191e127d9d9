package listener

import (
	"encoding/binary"
	"net"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/quota"
)

// limited returns quotas for each user.
func limited(kind quota.Kind, value float64) *Quotas {
	all := ""
	q := NewQuotas()
	q.Rates.Set([]quota.Limit{{Who: quota.Who{User: &all}, Kind: kind, Value: value}})
	return q
}

// A Produce that is too large is answered at once, says what the client waits, and the next one is taken only then.
func TestProducersWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var waits []int32
		n := prepare(t, Config{Quotas: limited(quota.Produce, 1000)}, func(r *Request) {
			waits = append(waits, r.ThrottleMs())
			echo(r)
		})
		go n.Serve(n.memory)
		t.Cleanup(n.stop)
		c := n.pipe()
		begun := time.Now()
		c.send(produce(1, make([]byte, 3000)...), produce(2), produce(3))
		c.want(1)
		if took := time.Since(begun); took != 0 {
			t.Errorf("the first answer came after %s", took)
		}
		c.want(2, 3)
		if took := time.Since(begun); took < 2*time.Second || took > 2100*time.Millisecond {
			t.Errorf("the second answer came after %s, where 3000 bytes at 1000 a second leave a debt of 2 s", took)
		}
		if waits[0] < 2000 || waits[0] > 2100 {
			t.Errorf("the client is told to wait %d ms", waits[0])
		}
		other := n.pipe() // who only asks does not wait
		other.send(metadata(9))
		other.want(9)
	})
}

// What a Fetch brings is charged when it is answered, and its answer says what the client waits.
func TestConsumersWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := prepare(t, Config{Quotas: limited(quota.Fetch, 1000)}, func(r *Request) {
			response := wire.NewFetchResponse()
			response.Responses = make([]wire.FetchResponseResponses, 1)
			response.Responses[0].Topic = string(make([]byte, 4000))
			go r.Complete(wire.MessageResponse(wire.KeyFetch, r.Header.Version, r.Header.CorrelationID, response))
		})
		go n.Serve(n.memory)
		t.Cleanup(n.stop)
		c := n.pipe()
		begun := time.Now()
		c.send(frame(wire.KeyFetch, 11, 1))
		id, body := c.next()
		if wait := int32(binary.BigEndian.Uint32(body)); id != 1 || wait < 3000 || wait > 3200 {
			t.Errorf("4000 bytes at 1000 a second: the client is told to wait %d ms", wait)
		}
		c.send(metadata(2))
		c.next()
		if took := time.Since(begun); took < 3*time.Second || took > 3200*time.Millisecond {
			t.Errorf("the next request is answered after %s", took)
		}
	})
}

// Time is charged for what the handler itself took.
func TestBusyClientsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := prepare(t, Config{Quotas: limited(quota.RequestTime, 10)}, func(r *Request) {
			if r.Header.CorrelationID == 1 {
				time.Sleep(150 * time.Millisecond) // 15 % of a second
				echo(r)
				return
			}
			time.AfterFunc(5*time.Second, func() { r.Complete(answer(r)) }) // costs nothing
		})
		go n.Serve(n.memory)
		t.Cleanup(n.stop)
		c := n.pipe()
		begun := time.Now()
		c.send(frame(wire.KeyHeartbeat, 4, 1))
		c.want(1)
		for id := int32(2); id < 5; id++ {
			c.send(frame(wire.KeyHeartbeat, 4, id))
			c.want(id)
		}
		if took := time.Since(begun); took < 15600*time.Millisecond || took > 15700*time.Millisecond {
			t.Errorf("with 10 %% of the time, 150 ms of work and three waits of 5 s took %s", took)
		}
	})
}

// Many requests wait in their handlers at once, as for a lock. A quota of all processors cannot be exceeded.
func TestRequestsAreChargedNoMoreThanTheProcessorsGive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		processors := runtime.GOMAXPROCS(0)
		quotas := limited(quota.RequestTime, float64(100*processors))
		n := prepare(t, Config{Quotas: quotas}, func(r *Request) {
			time.Sleep(900 * time.Millisecond)
			echo(r)
		})
		go n.Serve(n.memory)
		t.Cleanup(n.stop)
		var clients []*client
		for range 4 * processors {
			clients = append(clients, n.pipe())
		}
		begun := time.Now()
		for id := range int32(2) {
			for _, c := range clients {
				c.send(frame(wire.KeyHeartbeat, 4, id))
			}
			for _, c := range clients {
				c.want(id)
			}
		}
		if took := time.Since(begun); took != 1800*time.Millisecond {
			t.Errorf("two requests of 900 ms took %s", took)
		}
	})
}

// A request waits for its turn behind one that is parked.
func TestWaitingInTheQueueCostsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := prepare(t, Config{Quotas: limited(quota.RequestTime, 10)}, func(r *Request) {
			time.AfterFunc(5*time.Second, func() { r.Complete(answer(r)) })
		})
		go n.Serve(n.memory)
		t.Cleanup(n.stop)
		c, begun := n.pipe(), time.Now()
		c.send(frame(wire.KeyHeartbeat, 4, 1), frame(wire.KeyHeartbeat, 4, 2))
		c.want(1, 2)
		c.send(frame(wire.KeyHeartbeat, 4, 3))
		c.want(3)
		if took := time.Since(begun); took != 15*time.Second {
			t.Errorf("three waits of 5 s took %s", took)
		}
	})
}

// distant is a connection from an address.
type distant struct {
	net.Conn
	ip string
}

func (d *distant) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(d.ip), Port: 40000} }

// An address that connects too often is turned away, and kept waiting before.
func TestAddressesWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		any := ""
		quotas := NewQuotas()
		quotas.Rates.Set([]quota.Limit{{IP: &any, Kind: quota.Connections, Value: 1}})
		n := prepare(t, Config{Quotas: quotas}, echo)
		go n.Serve(n.memory)
		t.Cleanup(n.stop)
		connects := func(ip string) bool {
			c := n.client(n.memory.dial(func(nc net.Conn) net.Conn { return &distant{nc, ip} }))
			c.Write(metadata(1)) // fails when the connection is closed instead
			_, _, err := c.read()
			return err == nil
		}
		for i := range 11 { // the connections of ten seconds before, and of this one
			if !connects("10.0.0.7") {
				t.Fatalf("connection %d is turned away", i+1)
			}
		}
		begun := time.Now()
		if connects("10.0.0.7") || time.Since(begun) != time.Second {
			t.Errorf("after %s it is known whether an address connects too often", time.Since(begun))
		}
		if !connects("10.0.0.8") || !connects("10.0.0.7") {
			t.Error("another address, or the same one a second later, is turned away")
		}
	})
}
