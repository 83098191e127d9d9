package peer_test

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/peer"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// other is a node that answers what its handler answers. A nil response leaves the request unanswered.
type other struct {
	t      *testing.T
	listen net.Listener
	handle func(h wire.RequestHeader, body []byte) wire.Message
	node   atomic.Int32 // its number, if one is asked for

	mu    sync.Mutex
	conns []net.Conn
	wg    sync.WaitGroup
}

func newOther(t *testing.T, address string, handle func(h wire.RequestHeader, body []byte) wire.Message) *other {
	t.Helper()
	l, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	o := &other{t: t, listen: l, handle: handle}
	o.wg.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			o.mu.Lock()
			o.conns = append(o.conns, c)
			o.mu.Unlock()
			o.wg.Go(func() { o.serve(c) })
		}
	})
	t.Cleanup(o.stop)
	return o
}

// stop ends the process, as seen from outside.
func (o *other) stop() {
	o.listen.Close()
	o.mu.Lock()
	for _, c := range o.conns {
		c.Close()
	}
	o.mu.Unlock()
	o.wg.Wait()
}

func (o *other) accepted() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.conns)
}

func (o *other) serve(c net.Conn) {
	in := bufio.NewReader(c)
	for {
		head := make([]byte, wire.FrameHead)
		if _, err := io.ReadFull(in, head); err != nil {
			return
		}
		size, _ := wire.FrameSize(head, 1<<20)
		frame := make([]byte, size)
		if _, err := io.ReadFull(in, frame); err != nil {
			return
		}
		h, body, err := wire.ParseRequestHeader(frame)
		if err != nil {
			o.t.Error(err)
			return
		}
		var answer wire.Message
		asked := wire.NewApiVersionsRequest()
		if h.Key == wire.KeyApiVersions && wire.DecodeRequest(asked, h.Version, body) == nil && asked.ClusterID != nil && asked.NodeID != o.node.Load() {
			answer = &wire.ApiVersionsResponse{ErrorCode: kafka.RebootstrapRequired}
		} else if h.Key == wire.KeyDescribeCluster {
			answer = &wire.DescribeClusterResponse{ClusterID: "c"}
		} else if h.Key == wire.KeyApiVersions {
			answer = &wire.ApiVersionsResponse{ApiKeys: []wire.ApiVersionsResponseApiKeys{{ApiKey: int16(wire.KeyBrokerHeartbeat), MaxVersion: 1}, {ApiKey: int16(wire.KeyFetch), MinVersion: 90, MaxVersion: 99}, {ApiKey: int16(wire.KeyFetchSnapshot)}}}
		} else {
			answer = o.handle(h, body)
		}
		if answer != nil {
			response := wire.MessageResponse(h.Key, h.Version, h.CorrelationID, answer)
			if _, err := c.Write(response.Parts[0].Bytes); err != nil {
				return
			}
		}
	}
}

func (o *other) endpoint() peer.Endpoint {
	a := o.listen.Addr().(*net.TCPAddr)
	return peer.Endpoint{Host: a.IP.String(), Port: a.Port}
}

func pool(t *testing.T, to *other) *peer.Pool {
	at := to.endpoint()
	p := peer.New(peer.Options{NodeID: 1, Locate: func(node int32) (peer.Endpoint, bool) { return at, node == 2 }})
	t.Cleanup(p.Close)
	return p
}

// heartbeats answers each heartbeat with its offset as the error code, so that responses can be told apart.
func heartbeats(t *testing.T) func(wire.RequestHeader, []byte) wire.Message {
	return func(h wire.RequestHeader, body []byte) wire.Message {
		r := wire.NewBrokerHeartbeatRequest()
		if err := wire.DecodeRequest(r, h.Version, body); err != nil || h.Version != 1 || h.ClientID != "node-1" {
			t.Errorf("a heartbeat of version %d from %q: %v; the other node has version 1", h.Version, h.ClientID, err)
		}
		return &wire.BrokerHeartbeatResponse{ErrorCode: kafka.ErrorCode(r.CurrentMetadataOffset)}
	}
}

func TestCallsShareAConnectionAndGetTheirOwnResponses(t *testing.T) {
	o := newOther(t, "127.0.0.1:0", heartbeats(t))
	p := pool(t, o)
	var wg sync.WaitGroup
	for i := range 30 {
		wg.Go(func() {
			for j := range 20 {
				want := kafka.ErrorCode(i*20 + j)
				r, err := p.Call(t.Context(), 2, peer.Heartbeats, &wire.BrokerHeartbeatRequest{CurrentMetadataOffset: int64(want)})
				if err != nil || r.(*wire.BrokerHeartbeatResponse).ErrorCode != want {
					t.Errorf("request %d: %+v, %v", want, r, err)
				}
			}
		})
	}
	wg.Wait()
	if n := o.accepted(); n != 1 {
		t.Errorf("%d connections in one lane", n)
	}
	if _, err := p.Call(t.Context(), 2, peer.Requests, &wire.FetchRequest{}); kafka.CodeOf(err) != kafka.UnsupportedVersion {
		t.Errorf("a request that the other node has in later versions only: %v", err)
	}
	if _, err := p.Call(t.Context(), 3, peer.Requests, &wire.BrokerHeartbeatRequest{}); kafka.CodeOf(err) != kafka.NetworkException {
		t.Errorf("a request to an unknown node: %v", err)
	}
}

func TestANodeThatDoesNotAnswerGetsANewConnection(t *testing.T) {
	var hears atomic.Bool
	o := newOther(t, "127.0.0.1:0", func(h wire.RequestHeader, _ []byte) wire.Message {
		if !hears.Load() {
			return nil
		}
		return &wire.BrokerHeartbeatResponse{}
	})
	p := pool(t, o)
	if _, err := p.Call(t.Context(), 2, peer.Requests, &wire.ApiVersionsRequest{}); err != nil { // so that the time below is not that of dialing
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := p.Call(ctx, 2, peer.Requests, &wire.BrokerHeartbeatRequest{}); kafka.CodeOf(err) != kafka.NetworkException {
		t.Fatalf("without a response: %v", err)
	}
	hears.Store(true) // the connection that read it last is closed
	if _, err := p.Call(t.Context(), 2, peer.Requests, &wire.BrokerHeartbeatRequest{}); err != nil {
		t.Error(err)
	}
}

// A node hangs, and another does its work: the call ends without its response, and so does the connection.
func TestACallEndsWhenAnotherNodeIsResponsible(t *testing.T) {
	var hears, moved atomic.Bool
	o := newOther(t, "127.0.0.1:0", func(wire.RequestHeader, []byte) wire.Message {
		if !hears.Load() {
			moved.Store(true)
			return nil
		}
		return &wire.BrokerHeartbeatResponse{}
	})
	p := pool(t, o)
	if _, err := p.Call(t.Context(), 2, peer.Requests, &wire.ApiVersionsRequest{}); err != nil { // so that there is a connection
		t.Fatal(err)
	}
	ctx, end := peer.While(t.Context(), func() bool { return !moved.Load() })
	defer end()
	if _, err := p.Call(ctx, 2, peer.Requests, &wire.BrokerHeartbeatRequest{}); kafka.CodeOf(err) != kafka.NetworkException {
		t.Fatalf("without a response: %v", err)
	}
	hears.Store(true) // the connection that read it last is closed
	if _, err := p.Call(t.Context(), 2, peer.Requests, &wire.BrokerHeartbeatRequest{}); err != nil {
		t.Error(err)
	}
	if n := o.accepted(); n != 2 {
		t.Errorf("%d connections, want a second one", n)
	}
}

// A connection whose login runs out gives its place to another. No request fails, and the node does not seem to be away.
func TestALoginThatRunsOutIsRenewed(t *testing.T) {
	o := newOther(t, "127.0.0.1:0", func(h wire.RequestHeader, body []byte) wire.Message {
		if h.Key == wire.KeyBrokerHeartbeat {
			return heartbeats(t)(h, body)
		}
		return &wire.QuorumFramesResponse{}
	})
	p := peer.New(peer.Options{NodeID: 1, Locate: func(int32) (peer.Endpoint, bool) { return o.endpoint(), true },
		Enter: func(_ context.Context, nc net.Conn, _ peer.Endpoint) (net.Conn, time.Time, error) {
			return nc, time.Now().Add(5 * time.Millisecond), nil
		}})
	t.Cleanup(p.Close)
	var away atomic.Bool
	p.Watch(2, func(s peer.Sign) {
		if s != peer.Connected {
			away.Store(true)
		}
	})
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for o.accepted() < 20 {
				if _, err := p.Call(t.Context(), 2, peer.Heartbeats, &wire.BrokerHeartbeatRequest{}); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
	if away.Load() {
		t.Error("a login was renewed, and the node seemed to be away")
	}
}

// A node that does not let this one in closes nothing but the attempt, which says why.
func TestANodeThatDoesNotLetUsIn(t *testing.T) {
	o := newOther(t, "127.0.0.1:0", heartbeats(t))
	reason := errors.New("the password is wrong")
	p := peer.New(peer.Options{NodeID: 1, Locate: func(int32) (peer.Endpoint, bool) { return o.endpoint(), true },
		Enter: func(context.Context, net.Conn, peer.Endpoint) (net.Conn, time.Time, error) {
			return nil, time.Time{}, reason
		}})
	t.Cleanup(p.Close)
	if _, err := p.Call(t.Context(), 2, peer.Requests, &wire.BrokerHeartbeatRequest{}); kafka.CodeOf(err) != kafka.NetworkException || !errors.Is(err, reason) {
		t.Error(err)
	}
}

// The address of a node belongs to another one by now, and a name still leads there: no request goes to the wrong node, and the right one is
// found when the name leads to it.
func TestAnotherNodeAtTheAddress(t *testing.T) {
	wrong, right := newOther(t, "127.0.0.1:0", heartbeats(t)), newOther(t, "127.0.0.1:0", heartbeats(t))
	wrong.node.Store(3)
	right.node.Store(2)
	var at atomic.Pointer[other]
	at.Store(wrong)
	p := peer.New(peer.Options{NodeID: 1, ClusterID: "c", Locate: func(int32) (peer.Endpoint, bool) { return at.Load().endpoint(), true }})
	t.Cleanup(p.Close)
	if _, err := p.Call(t.Context(), 2, peer.Requests, &wire.BrokerHeartbeatRequest{}); kafka.CodeOf(err) != kafka.NetworkException || !strings.Contains(err.Error(), "another node") {
		t.Errorf("a request for node 2 went to node 3: %v", err)
	}
	if _, err := p.Call(t.Context(), -2, peer.Requests, &wire.BrokerHeartbeatRequest{}); err != nil {
		t.Errorf("a request to an address of which no number is known: %v", err)
	}
	at.Store(right)
	if _, err := p.Call(t.Context(), 2, peer.Requests, &wire.BrokerHeartbeatRequest{}); err != nil {
		t.Errorf("the name leads to node 2 again: %v", err)
	}
}

// The first name server is down, so each lookup takes longer than an attempt to connect may.
func TestNamesThatAreFoundLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lookups, dials int
		p := peer.New(peer.Options{NodeID: 1, Locate: func(int32) (peer.Endpoint, bool) { return peer.Endpoint{Host: "node", Port: 9}, true },
			Lookup: func(ctx context.Context, host string) ([]string, error) {
				lookups++
				time.Sleep(5 * time.Second)
				return []string{"10.0.0.1", "10.0.0.2"}, ctx.Err()
			},
			Network: dialer(func(ctx context.Context, e peer.Endpoint) (net.Conn, error) {
				switch e.Host {
				case "node":
					<-ctx.Done()
					return nil, &net.OpError{Op: "dial", Err: &net.DNSError{Name: e.Host, IsTimeout: true}}
				case "10.0.0.1":
					<-ctx.Done()
					return nil, ctx.Err()
				}
				dials++
				return nil, syscall.ECONNREFUSED
			})})
		defer p.Close()
		begun := time.Now()
		for dials == 0 && time.Since(begun) < time.Minute {
			p.Call(t.Context(), 2, peer.Requests, &wire.BrokerHeartbeatRequest{})
		}
		if took := time.Since(begun); took > 10*time.Second || lookups != 1 {
			t.Errorf("the node was tried after %v and %d lookups", took, lookups)
		}
	})
}

// The address of a node may be for others than this one, as localhost is that of a container: that it is refused says nothing of the node.
func TestAnAddressThatWasNeverReached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dials := 0
		p := peer.New(peer.Options{NodeID: 1, Locate: func(int32) (peer.Endpoint, bool) { return peer.Endpoint{Host: "127.0.0.1", Port: 9}, true },
			Network: dialer(func(context.Context, peer.Endpoint) (net.Conn, error) {
				dials++
				return nil, syscall.ECONNREFUSED
			})})
		p.Watch(2, func(s peer.Sign) { t.Errorf("%s after %d attempts", s, dials) })
		time.Sleep(time.Minute)
		p.Close()
		if dials < 10 {
			t.Errorf("%d attempts", dials)
		}
	})
}

// dialer is a network.
type dialer func(ctx context.Context, e peer.Endpoint) (net.Conn, error)

func (d dialer) Dial(ctx context.Context, e peer.Endpoint) (net.Conn, error) { return d(ctx, e) }

func TestTheEndOfAProcessIsNoticed(t *testing.T) {
	got := make(chan string, 100)
	frames := func(_ wire.RequestHeader, _ []byte) wire.Message {
		got <- "frame"
		return &wire.QuorumFramesResponse{}
	}
	o := newOther(t, testrun.Address(t), frames)
	p := pool(t, o)
	p.Watch(2, func(s peer.Sign) { got <- s.String() })
	expect := func(want string) {
		t.Helper()
		select {
		case is := <-got:
			if is != want {
				t.Fatalf("%s, want %s", is, want)
			}
		case <-time.After(time.Minute):
			testrun.TimedOut(t, "no %s", want)
		}
	}
	expect("connected")
	if !p.Send(2, &wire.QuorumFramesRequest{}) {
		t.Fatal("a message was dropped although none waited")
	}
	expect("frame")
	o.stop()
	expect("closed")
	expect("refused")
	newOther(t, o.listen.Addr().String(), frames)
	expect("connected")
}

func TestSendNeverBlocks(t *testing.T) {
	o := newOther(t, "127.0.0.1:0", func(wire.RequestHeader, []byte) wire.Message { return nil })
	p := peer.New(peer.Options{NodeID: 1, Locate: func(int32) (peer.Endpoint, bool) { return o.endpoint(), true }, Network: silent{}})
	defer p.Close()
	var sent []bool
	for range 20 {
		sent = append(sent, p.Send(2, &wire.QuorumFramesRequest{}))
	}
	if !sent[0] || slices.Contains(sent[:16], false) || sent[19] {
		t.Errorf("sixteen messages wait for a node that cannot be reached: %v", sent)
	}
}

// silent is a network where no connection comes about.
type silent struct{}

func (silent) Dial(ctx context.Context, _ peer.Endpoint) (net.Conn, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}
