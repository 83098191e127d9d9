package console_test

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/kafkatest"
)

// hanging accepts each request for the host hangs.invalid, and never responds. Other hosts have no connectors.
type hanging struct{ requests atomic.Int32 }

func (h *hanging) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Host != "hangs.invalid" {
		return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader("{}"))}, nil
	}
	h.requests.Add(1)
	<-r.Context().Done()
	return nil, r.Context().Err()
}

// deafConn drops a broker's responses from the first Produce request on.
type deafConn struct {
	net.Conn
	deaf *atomic.Bool
}

func (c deafConn) Write(request []byte) (int, error) {
	if len(request) >= 6 && kmsg.Key(binary.BigEndian.Uint16(request[4:])) == kmsg.Produce {
		c.deaf.Store(true)
	}
	return c.Conn.Write(request)
}

func (c deafConn) Read(b []byte) (int, error) {
	for {
		if n, err := c.Conn.Read(b); err != nil || !c.deaf.Load() {
			return n, err
		}
	}
}

func TestServicesThatHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, services := kafkatest.Start(t, kafkatest.InMemory()), &hanging{}
		cluster.CreateTopic("t", 1)
		joinAsWorker(t, cluster)
		dial := kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := cluster.Dialer()(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return deafConn{conn, new(atomic.Bool)}, nil
		})
		client := &http.Client{Transport: services}
		c, err := console.New(console.Config{
			Kafka:    append(cluster.KafkaOpts(), dial),
			Registry: &console.Service{URL: "http://hangs.invalid", Client: client},
			Connect: []console.Service{
				{Name: "one", URL: "http://hangs.invalid", Client: client}, {Name: "two", URL: "http://hangs.invalid,http://works.invalid", Client: client},
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		expect := func(request, body string, status int, text string) string {
			t.Helper()
			method, path, _ := strings.Cut(request, " ")
			w, began := httptest.NewRecorder(), time.Now()
			c.Handler().ServeHTTP(w, httptest.NewRequest(method, "http://127.0.0.1"+path, strings.NewReader(body)))
			if took := time.Since(began); w.Code != status || !strings.Contains(w.Body.String(), text) || took > 16*time.Second {
				t.Errorf("%s after %v: %d %s, want %d with %s", request, took, w.Code, w.Body, status, text)
			}
			return w.Body.String()
		}
		const unconfirmed = "may have been made"
		expect("GET /api/connect/two/connectors", "", 200, `"connectors":[]`)
		before := services.requests.Load()
		if expect("POST /api/connect/two/connectors/c/pause", "", 200, ""); services.requests.Load() != before {
			t.Error("a request went to the address that hangs, although another one had answered")
		}
		expect("GET /api/findings", "", 200, "cannot read the connectors of one: No answer in time")
		expect("GET /api/cluster", "", 200, `"online":true`)
		expect("GET /api/subjects", "", 504, "from the schema registry")
		expect("POST /api/connect/one/connectors/c/pause", "", 504, unconfirmed)
		for _, reads := range []string{"GET /api/connect/one/connectors", "DELETE /api/preview/connect/one/connectors/c"} {
			if answer := expect(reads, "", 504, "from the Connect worker"); strings.Contains(answer, unconfirmed) {
				t.Errorf("%s changes nothing, and gets %s", reads, answer)
			}
		}
		expect("POST /api/topics/t/records", `{"value": "tea"}`, 504, unconfirmed)
	})
}

// A search shares channels with the rest of the process, so it cannot run in a bubble.
func TestRecordsAreShownWhileTheRegistryHangs(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("t", 1)
	produce(t, c.Client(), &kgo.Record{Topic: "t", Value: []byte("\x00\x00\x00\x00\x01honey")})
	hangs := &console.Service{URL: "http://hangs.invalid", Client: &http.Client{Transport: &hanging{}}}
	openGuarded(t, console.Config{Kafka: c.KafkaOpts(), Registry: hangs}, "").by("admin", "GET /api/topics/t/records", "", 200, `"offset":0`, `"problem":`)
}
