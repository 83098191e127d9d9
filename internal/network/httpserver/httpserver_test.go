package httpserver

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// serve runs a server on loopback.
func serve(t *testing.T, c Config, h http.Handler) (s *Server, address string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s = New(c, h)
	s.Serve(l, nil)
	t.Cleanup(func() { s.Close(time.Second) })
	return s, l.Addr().String()
}

func reply(text string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, text) })
}

func TestWhoGetsIn(t *testing.T) {
	local := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}
	other := &net.TCPAddr{IP: net.IPv4(10, 0, 0, 7), Port: 1}
	for _, c := range []struct {
		config Config
		at     net.Addr
		host   string
		want   bool
	}{
		{Config{}, local, "127.0.0.1:8083", true},
		{Config{}, local, "[::1]:8083", true},
		{Config{}, local, "localhost", true},
		{Config{}, local, "connect:8083", true}, // no page has such a name
		{Config{}, local, "connect.test", true},
		{Config{}, local, "evil.example.com:8083", false},
		{Config{}, local, "127.0.0.1.example.com", false},
		{Config{}, other, "connect.example.com", true}, // its names are not known
		{Config{OnlyHosts: true}, other, "connect.example.com", false},
		{Config{OnlyHosts: true}, other, "connect", false},
		{Config{OnlyHosts: true, Hosts: []string{"Connect.Example.com"}}, other, "connect.example.com:1", true},
		{Config{AnyHost: true}, local, "evil.example.com", true},
	} {
		r := httptest.NewRequest("GET", "http://"+c.host+"/", nil)
		r = r.WithContext(contextAt(r, c.at))
		w := httptest.NewRecorder()
		c.config.Guard(reply("in")).ServeHTTP(w, r)
		if got := w.Code == 200; got != c.want || w.Header().Get("X-Content-Type-Options") != "nosniff" {
			t.Errorf("%+v, %v, %s: %d %s", c.config, c.at, c.host, w.Code, w.Body)
		}
	}
}

func TestWhatPagesMaySend(t *testing.T) {
	for _, c := range []struct {
		config  Config
		headers string
		want    int
	}{
		{Config{JSON: true}, "", 200},
		{Config{JSON: true}, "Content-Type: application/json; charset=utf-8", 200},
		{Config{JSON: true}, "Content-Type: application/vnd.schemaregistry.v1+json", 200},
		{Config{JSON: true}, "Content-Type: text/plain", 415},
		{Config{JSON: true}, "Content-Type: Text/Plain;a", 415},
		{Config{JSON: true}, "Content-Type: multipart/form-data; boundary=x", 415},
		{Config{JSON: true}, "Content-Type: application/x-www-form-urlencoded", 415},
		{Config{JSON: true}, "Content-Type: application/x-www-form-urlencoded\nUser-Agent: curl/8.5.0", 200},
		{Config{JSON: true}, "Origin: http://evil.example.com", 403},
		{Config{JSON: true}, "Origin: null", 403},
		{Config{JSON: true}, "Origin: http://127.0.0.1:1", 200},
		{Config{JSON: true}, "Sec-Fetch-Site: cross-site", 403},
		{Config{Origins: []string{"https://console.example.com"}}, "Origin: https://console.example.com", 200},
		{Config{Origins: []string{"*"}}, "Origin: http://evil.example.com", 200},
	} {
		r := httptest.NewRequest("POST", "http://127.0.0.1:1/", strings.NewReader("{}"))
		for line := range strings.Lines(c.headers) {
			name, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
			r.Header.Set(name, value)
		}
		w := httptest.NewRecorder()
		if c.config.Guard(reply("in")).ServeHTTP(w, r); w.Code != c.want {
			t.Errorf("%s: %d %s, want %d", c.headers, w.Code, w.Body, c.want)
		}
	}
}

func TestNamesOfThisMachine(t *testing.T) {
	names := loopbackNames("127.0.0.1 localhost\n127.0.1.1\tmill.Example.com mill # the FQDN\r\n::1 six.example.com\n10.0.0.1 other.example.com\n#127.0.0.1 off.example.com\nx\n\n")
	for name, want := range map[string]bool{"mill.example.com": true, "six.example.com": true, "other.example.com": false, "off.example.com": false, "the": false} {
		if names[name] != want {
			t.Errorf("%s: %v", name, names[name])
		}
	}
}

func TestAProbeThatLeavesFreesNoPlace(t *testing.T) {
	p := newConnLimiter(1)
	p.all[&limitedConn{state: http.StateActive}], p.all[&limitedConn{state: http.StateIdle, overflow: true}] = true, true
	next := &limitedConn{of: p}
	if _, ok := p.admit(next); !ok || !next.overflow {
		t.Errorf("beside a busy connection, the next is admitted: %t; it has a place: %t", ok, !next.overflow)
	}
}

// Idle connections leave when their places are wanted, and while all places are busy, probes are answered and others refused at once.
func TestPlaces(t *testing.T) {
	release, working := make(chan struct{}), make(chan struct{}, 10)
	s, address := serve(t, Config{Name: "registry", MaxConnections: 2, Probes: []string{"/healthz"}}, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/work" {
			working <- struct{}{}
			<-release
		}
		io.WriteString(w, "done")
	}))
	ask := func(path string) (net.Conn, *bufio.Reader) {
		t.Helper()
		c, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: localhost\r\n\r\n", path)
		return c, bufio.NewReader(c)
	}
	status := func(from *bufio.Reader) int {
		t.Helper()
		answer, err := http.ReadResponse(from, nil)
		if err != nil {
			t.Fatal(err)
		}
		io.Copy(io.Discard, answer.Body)
		return answer.StatusCode
	}
	var idle []*bufio.Reader
	for range 20 {
		_, from := ask("/")
		if got := status(from); got != 200 {
			t.Fatalf("a connection beside idle ones gets %d", got)
		}
		idle = append(idle, from)
		testrun.Await(t, time.Minute, "idle connections", func() bool { // the server notes that after the client has its answer
			s.limiter.mu.Lock()
			defer s.limiter.mu.Unlock()
			return s.limiter.oldest(func(o *limitedConn) bool { return o.state != http.StateIdle }) == nil
		})
	}
	if _, err := idle[0].ReadByte(); !errors.Is(err, io.EOF) {
		t.Errorf("the longest idle connection is open: %v", err)
	}
	var busy []*bufio.Reader
	for range 2 {
		_, from := ask("/work")
		busy = append(busy, from)
		<-working
	}
	for path, want := range map[string]int{"/": 503, "/healthz": 200} {
		if _, from := ask(path); status(from) != want {
			t.Errorf("%s beside busy connections is not %d", path, want)
		}
	}
	close(release)
	for _, from := range busy {
		if got := status(from); got != 200 {
			t.Errorf("a request that had a place gets %d", got)
		}
	}
}

// A probe that found no place keeps its connection while a crowd comes behind it.
func TestAProbeOutlastsACrowd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, come := busyPlace()
		probe := come()
		for range 10 * maxOverflow {
			go come().awaitSlot(t.Context())
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		if !p.all[probe] || len(p.all) > 1+maxOverflow {
			t.Errorf("the probe has its connection: %v; there are %d connections", p.all[probe], len(p.all))
		}
	})
}

// Time in which the server did not run is not held against a probe. A silent connection still leaves for the next one.
func TestAProbeOutlastsAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, come := busyPlace()
		for range maxOverflow {
			come()
		}
		time.Sleep(firstRequestTimeout / 2)
		begun := time.Now()
		come()
		if waited := time.Since(begun); waited != probeTicks*probeTick {
			t.Errorf("a standing connection had to leave %v after the pause", waited)
		}
	})
}

// busyPlace makes one place, which an active connection has. come adds another connection.
func busyPlace() (p *connLimiter, come func() *limitedConn) {
	p = newConnLimiter(1)
	come = func() *limitedConn {
		c, _ := net.Pipe()
		return p.add(c)
	}
	come().enter(http.StateActive)
	return p, come
}

// What bodies and answers take together is bounded, and comes out of a budget that others use.
func TestMemory(t *testing.T) {
	budget := &purse{left: 1 << 20}
	text := strings.Repeat("x", 300<<10)
	_, address := serve(t, Config{Name: "registry", Memory: NewMemory(10<<20, budget)}, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			http.Error(w, "the handler's own words", http.StatusBadRequest)
			return
		}
		if len(body) == 0 {
			w.Header().Set("Content-Length", fmt.Sprint(len(text)))
			io.WriteString(w, text)
		}
	}))
	url := "http://" + address
	returned := func() { // the server returns the memory of a request after the client has its answer
		testrun.Await(t, time.Minute, "the whole budget", func() bool { return budget.TryAcquire(1 << 20) })
		budget.Release(1 << 20)
	}
	post := func(n int) (int, string) {
		t.Helper()
		defer returned()
		answer, err := http.Post(url, "application/json", bytes.NewReader(make([]byte, n)))
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		said, _ := io.ReadAll(answer.Body)
		return answer.StatusCode, string(said)
	}
	if code, _ := post(400 << 10); code != 200 {
		t.Errorf("a body that fits gets %d", code)
	}
	if code, said := post(600 << 10); code != 503 || !strings.Contains(said, "no memory left") {
		t.Errorf("a body that does not fit gets %d %s", code, said)
	}
	get := func() int {
		answer, err := http.Get(url)
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		io.Copy(io.Discard, answer.Body)
		return answer.StatusCode
	}
	if code := get(); code != 200 {
		t.Errorf("an answer that fits is %d", code)
	}
	returned()
	budget.TryAcquire(900 << 10)
	if code := get(); code != 503 {
		t.Errorf("an answer without memory is %d", code)
	}
}

// A client that stops sending or reading loses its connection, and the handler goes on.
func TestStalledClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &pipes{connections: make(chan net.Conn), closed: make(chan struct{})}
		ended := make(chan error, 2)
		s := New(Config{Name: "registry"}, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, err := io.Copy(io.Discard, r.Body)
			if err == nil {
				_, err = w.Write(make([]byte, 1<<20))
			}
			ended <- err
		}))
		s.Serve(l, nil)
		defer s.Close(time.Second)
		for _, request := range []string{"POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\nhalf", "GET / HTTP/1.1\r\nHost: x\r\n\r\n"} {
			near, far := net.Pipe()
			defer near.Close()
			l.connections <- far
			began := time.Now()
			if _, err := io.WriteString(near, request); err != nil {
				t.Fatal(err)
			}
			if err := <-ended; err == nil || time.Since(began) > time.Minute {
				t.Errorf("%.20q ends with %v after %v", request, err, time.Since(began))
			}
		}
	})
}

// Each further wrong login of an address is answered later, and a right one at once.
func TestFailedLoginsAreSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &Login{Realm: "r", Users: map[string]User{"ada": {Password: "tea"}}}
		h := l.Guard(Config{Name: "slow logins"}, reply("in"))
		login := func(password string) (code int, took time.Duration) {
			r, w, began := httptest.NewRequest("GET", "/", nil), httptest.NewRecorder(), time.Now()
			r.SetBasicAuth("ada", password)
			h.ServeHTTP(w, r)
			return w.Code, time.Since(began)
		}
		last, before := time.Duration(0), FailedLogins()["slow logins"] // the counter is the process's
		for range 5 {
			code, took := login("coffee")
			if code != 401 || took <= last {
				t.Errorf("a wrong login is %d after %v, the one before took %v", code, took, last)
			}
			last = took
		}
		if code, took := login("tea"); code != 200 || took != 0 {
			t.Errorf("a right login is %d after %v", code, took)
		}
		if n := FailedLogins()["slow logins"] - before; n != 5 {
			t.Errorf("%d failures were counted", n)
		}
		var waiting sync.WaitGroup
		defer waiting.Wait()
		for range maxWaiting {
			waiting.Go(func() { login("coffee") })
		}
		synctest.Wait()
		if code, _ := login("tea"); code != 429 {
			t.Errorf("beside many wrong logins another one is %d", code)
		}
	})
}
