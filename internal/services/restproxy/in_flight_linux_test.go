package restproxy_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/services/restproxy"
	"github.com/millrace-io/millrace/kafkatest"
)

// Each poll has a connection of its own, whose receive buffer is smaller than the one record that the poll returns.
func TestAResponseThatIsLostInFlightComesAgain(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	cluster := kafkatest.Start(t, kafkatest.InMemory())
	cluster.CreateTopic("t", 1)
	writer := cluster.Client()
	for range 10 {
		must(writer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte(strings.Repeat("x", 8000))}).FirstErr())
	}
	p, err := restproxy.New(restproxy.Config{Kafka: cluster.KafkaOpts()})
	must(err)
	defer p.Close()
	served := make(chan struct{}, 1)
	server := httpserver.New(httpserver.Config{Name: "REST proxy"}, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if p.Handler().ServeHTTP(w, r); r.Method == "GET" {
			served <- struct{}{}
		}
	}))
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	server.Serve(listener, nil)
	defer server.Close(0)
	defer http.DefaultClient.CloseIdleConnections()
	rest := &proxy{t, "http://" + listener.Addr().String(), cluster}
	rest.expect("POST", "/consumers/g", v2, `{"name":"a","auto.offset.reset":"earliest"}`, "200 .*")
	rest.expect("POST", "/consumers/g/instances/a/assignments", v2, `{"partitions":[{"topic":"t","partition":0}]}`, "204")

	dialer := net.Dialer{Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) { must(syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 2048)) })
	}}
	poll := func() *net.TCPConn {
		c, err := dialer.Dial("tcp", listener.Addr().String())
		must(err)
		t.Cleanup(func() { c.Close() })
		fmt.Fprint(c, "GET /consumers/g/instances/a/records?max_bytes=9000 HTTP/1.1\r\nHost: localhost\r\n\r\n")
		<-served
		return c.(*net.TCPConn)
	}
	var got []int64
	read := func(c *net.TCPConn) *net.TCPConn {
		response, err := http.ReadResponse(bufio.NewReader(c), nil)
		must(err)
		body, err := io.ReadAll(response.Body)
		must(err)
		var records []struct{ Offset int64 }
		must(json.Unmarshal(body, &records))
		for _, r := range records {
			got = append(got, r.Offset)
		}
		return c
	}
	testrun.Await(t, time.Minute, "the first record", func() bool { return read(poll()).Close() == nil && len(got) > 0 })
	closes := func() { read(poll()).Close() }
	keepsOpen := func() { read(poll()) }
	givesUp := func() { poll().Close() }
	givesUpEarly := func() { must(poll().CloseWrite()) } // the FIN precedes the end of the response
	resets := func() {
		c := read(poll())
		must(c.SetLinger(0)) // as HAProxy does
		c.Close()
	}
	for _, step := range []func(){givesUp, closes, givesUpEarly, givesUpEarly, keepsOpen, closes, resets, resets, resets, closes} {
		step()
	}
	if want := []int64{0, 1, 2, 3, 4, 5, 6, 7}; !slices.Equal(got, want) {
		t.Errorf("the client has read the offsets %v, want %v", got, want)
	}
	givesUp()
	rest.expect("DELETE", "/consumers/g/instances/a", v2, "", "204")
	rest.expect("POST", "/consumers/g", v2, `{"name":"a"}`, "200 .*")
	rest.expect("POST", "/consumers/g/instances/a/assignments", v2, `{"partitions":[{"topic":"t","partition":0}]}`, "204")
	got = nil
	testrun.Await(t, time.Minute, "the next instance has a record", func() bool { return read(poll()).Close() == nil && len(got) > 0 })
	if got[0] != 8 {
		t.Errorf("the next instance starts at %d, want 8", got[0])
	}
}
