package apply_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply"
	"github.com/millrace-io/millrace/internal/client/service"
)

// gate is a stage whose clients lose the answer to one request, after the target has carried it out.
type gate struct {
	stage
	ctx      context.Context
	lose     func() // called when the answer is lost
	at       int32  // counts from 1
	all      bool   // requests that only read count, too
	requests atomic.Int32
	writes   atomic.Int32
}

// gated returns a gate that loses the answer to one request. With kill, the gate also ends the run at that request.
func (s *stage) gated(at int, kill bool) *gate {
	g := &gate{stage: *s, at: int32(at), ctx: s.Context(), lose: func() {}, all: everyRequest()}
	if kill {
		g.ctx, g.lose = context.WithCancel(g.ctx)
	}
	g.Kafka = must(kgo.NewClient(append(s.options, kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		return &gatedConn{Conn: conn, gate: g}, err
	}))...))
	s.Cleanup(g.Kafka.Close)
	g.Worker = &service.Service{URLs: s.Worker.URLs, Client: &http.Client{Transport: g}}
	g.Registry = must(sr.NewClient(sr.URLs(s.registryURL), sr.HTTPClient(g.Worker.Client)))
	return g
}

// loses counts a request, and reports whether its answer is lost.
func (g *gate) loses(writes bool) bool {
	if writes {
		g.writes.Add(1)
	}
	return (writes || g.all) && g.requests.Add(1) == g.at
}

func (g *gate) RoundTrip(r *http.Request) (*http.Response, error) {
	lookUp := r.Method == http.MethodPost && strings.HasPrefix(r.URL.Path, "/subjects/") && !strings.HasSuffix(r.URL.Path, "/versions")
	lost := g.loses(r.Method != http.MethodGet && !lookUp)
	answer, err := http.DefaultTransport.RoundTrip(r)
	if err == nil && lost {
		answer.Body.Close()
		g.lose()
		return nil, io.EOF
	}
	return answer, err
}

type gatedConn struct {
	net.Conn
	gate *gate
	lost atomic.Bool
}

func (c *gatedConn) Write(p []byte) (int, error) {
	key := kmsg.Key(binary.BigEndian.Uint16(p[4:]))
	if !slices.Contains([]kmsg.Key{kmsg.ApiVersions, kmsg.SASLHandshake, kmsg.SASLAuthenticate, kmsg.GetTelemetrySubscriptions}, key) {
		reads := key == kmsg.Metadata || strings.HasPrefix(key.Name(), "Describe") || strings.HasPrefix(key.Name(), "List")
		if c.gate.loses(!reads) {
			c.lost.Store(true)
		}
	}
	return c.Conn.Write(p)
}

func (c *gatedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.lost.Load() {
		c.gate.lose()
		c.Close()
		return 0, io.EOF
	}
	return n, err
}

// everyRequest has the test interrupt a run at each request, and not only at some of those that write.
func everyRequest() bool { return os.Getenv("MILLRACE_APPLY_EVERY_REQUEST") != "" }

// interrupted kills a run at a request, or cuts its connection there, and repeats it.
func interrupted(s *stage) {
	for i, kill := range []bool{true, false} {
		at, stride := 2+3*i, 5
		if everyRequest() {
			at, stride = 1, 1
		}
		for ; ; at += stride {
			prefix := fmt.Sprintf("%v%d-", kill, at)
			s.apply(new(apply.Applier), s.resources(prefix, before))
			next, g := s.resources(prefix, after), s.gated(at, kill)
			new(apply.Applier).Apply(g.ctx, next, g.Targets, func(apply.Result) {})
			g.Kafka.Close()
			if said := s.apply(new(apply.Applier), next); strings.Contains(said, "failed") {
				s.Errorf("after request %d, kill %v:\n%s", at, kill, said)
			}
			s.eventually(prefix, end) // the repeated run has not waited for the changes of the first
			if s.Failed() {
				s.Fatalf("after request %d, kill %v", at, kill)
			}
			s.apply(new(apply.Applier), s.resources(prefix, "KafkaConnector @lines {state: absent}\nKafkaConnector @new {state: absent}"))
			if int(g.requests.Load()) < at {
				if s.Logf("kill %v: %d requests", kill, g.requests.Load()); g.requests.Load() < 19 {
					s.Error("the gate has missed requests")
				}
				break
			}
		}
	}
}

func (s *stage) eventually(prefix, want string) {
	got := s.state(prefix)
	for deadline := time.Now().Add(2 * time.Minute); got != strings.TrimSpace(want) && time.Now().Before(deadline); got = s.state(prefix) {
		time.Sleep(20 * time.Millisecond)
	}
	s.is(got, want)
}
