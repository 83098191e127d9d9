package connect

import (
	"bytes"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/process"
	opensearch "github.com/millrace-io/millrace/conformance/search"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// search is an OpenSearch node, and a proxy in front of it that sees the bulk requests.
type search struct {
	t       testing.TB
	node    atomic.Pointer[url.URL] // changes when the node starts again
	process *process.Process
	data    string // the directory of the node
	url     string // the URL of the proxy, for sinks

	refused atomic.Int64 // documents and requests answered with 429
	// Called once, when a bulk request has come, or when it is stored and not yet answered.
	arrived, stored atomic.Pointer[func()]
}

// startSearch starts a node that can take little at once, so that a sink under load is refused.
func startSearch(t testing.TB) *search {
	t.Helper()
	s := &search{t: t, data: t.TempDir()}
	s.start(t)
	return s.proxy()
}

// start starts the node on its data, also after a kill. It ends with t.
func (s *search) start(t testing.TB) {
	t.Helper()
	var address string
	address, s.process = opensearch.Start(t, map[string]string{"node.processors": "1", "thread_pool.write.queue_size": "1", "path.data": s.data})
	node, err := url.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	s.node.Store(node)
}

// proxy starts the proxy.
func (s *search) proxy() *search {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		s.t.Fatal(err)
	}
	forward := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(s.node.Load()) }}
	forward.ModifyResponse = func(r *http.Response) error {
		if !strings.HasPrefix(r.Request.URL.Path, "/_bulk") {
			return nil
		}
		text, err := io.ReadAll(r.Body)
		if err != nil {
			return err
		}
		r.Body = io.NopCloser(bytes.NewReader(text))
		s.refused.Add(int64(bytes.Count(text, []byte(`"status":429`))))
		if r.StatusCode == http.StatusTooManyRequests {
			s.refused.Add(1)
		}
		if f := s.stored.Swap(nil); f != nil {
			(*f)()
		}
		return nil
	}
	forward.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) } // the sink or the node was killed
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/_bulk") {
			if f := s.arrived.Swap(nil); f != nil {
				(*f)()
			}
			r.Header.Set("Accept-Encoding", "identity") // answers are looked at
		}
		forward.ServeHTTP(w, r)
	})}
	go server.Serve(l)
	s.t.Cleanup(func() { server.Close() })
	s.url = "http://" + l.Addr().String()
	return s
}

// within calls f in the middle of the next bulk request, and returns when f has.
func (s *search) within(t testing.TB, middle *atomic.Pointer[func()], f func()) {
	t.Helper()
	done := make(chan struct{})
	once := func() { f(); close(done) }
	middle.Store(&once)
	select {
	case <-done:
	case <-time.After(patience):
		testrun.TimedOut(t, "no bulk request came")
	}
}

// ask sends a request to the node and decodes its answer.
func (s *search) ask(method, path, body string, into any) int {
	s.t.Helper()
	r, err := http.NewRequest(method, s.node.Load().String()+path, strings.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/json")
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	defer answer.Body.Close()
	if into != nil && answer.StatusCode < 300 {
		if err := json.NewDecoder(answer.Body).Decode(into); err != nil {
			s.t.Fatal(err)
		}
	}
	return answer.StatusCode
}

// count returns how many documents match a query; -1 while there is no index.
func (s *search) count(index, query string) int {
	s.t.Helper()
	s.ask("POST", "/"+index+"/_refresh", "", nil)
	var out struct{ Count int }
	if code := s.ask("GET", "/"+index+"/_count?q="+url.QueryEscape(query), "", &out); code != http.StatusOK {
		return -1
	}
	return out.Count
}
