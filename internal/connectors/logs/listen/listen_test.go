package listen

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/dev/testrun/certs"
)

func props(protocol, port string, settings ...string) map[string]string {
	all := map[string]string{"topic": "logs", "protocol": protocol, "port": port}
	for pair := range slices.Chunk(settings, 2) {
		all[pair[0]] = pair[1]
	}
	return all
}

func start(t *testing.T, protocol string, settings ...string) (*connecttest.Source, string) {
	address := connecttest.FreeAddress(t, strings.Replace(protocol, overHTTP, overTCP, 1))
	_, port, _ := net.SplitHostPort(address)
	s := connecttest.NewSource(t, Source, props(protocol, port, settings...))
	s.Poll(0)
	return s, address
}

func dial(t *testing.T, network, address string) net.Conn {
	conn, err := net.Dial(network, address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(connecttest.Patience))
	return conn
}

// field returns a field of each record, such as host.ip.
func field(t *testing.T, records []connect.SourceRecord, name string) (all []string) {
	for _, r := range records {
		var v any
		if err := json.Unmarshal([]byte(r.Value.Str()), &v); err != nil {
			t.Fatal(err)
		}
		for part := range strings.SplitSeq(name, ".") {
			object, _ := v.(map[string]any)
			v = object[part]
		}
		all = append(all, fmt.Sprint(v))
	}
	return all
}

func expect(t *testing.T, records []connect.SourceRecord, name string, want ...string) {
	t.Helper()
	if got := field(t, records, name); !slices.Equal(got, want) {
		t.Errorf("%s is %.200q, want %.200q", name, got, want)
	}
}

func TestTCP(t *testing.T) {
	s, address := start(t, overTCP, "ecs", "disabled")
	conn, long := dial(t, "tcp", address), strings.Repeat("x", 100_000)
	io.WriteString(conn, "\ufeffone\r\ntw")
	records := s.Poll(1)
	io.WriteString(conn, "o\n"+long+"\nlast")
	conn.Close()
	records = append(records, s.Poll(3)...)
	expect(t, records, "message", "one", "two", long, "last")
	expect(t, records[:1], "host", "127.0.0.1")
	expect(t, records[:1], "port", fmt.Sprint(conn.LocalAddr().(*net.TCPAddr).Port))
}

func TestAStoppedTaskHoldsItsWholeLines(t *testing.T) {
	var task connect.SourceTask
	class, address := Source, connecttest.FreeAddress(t, overTCP)
	class.Open = func(ctx context.Context, c connect.Config, t *connect.SourceContext) (_ connect.SourceTask, err error) {
		task, err = open(ctx, c, t)
		return task, err
	}
	_, port, _ := net.SplitHostPort(address)
	s := connecttest.NewSource(t, class, props(overTCP, port, "multiline.pattern", `^\s`, "multiline.timeout.ms", "3600000"))
	s.Poll(0)
	io.WriteString(dial(t, "tcp", address), "first\nsecond\n more\ncut in the mid")
	s.Poll(1)
	s.Crash()
	expect(t, task.(unacknowledged).Held(), "message", "second\n more")
}

func TestEachConnectionJoinsItsOwnLines(t *testing.T) {
	s, address := start(t, overTCP, "multiline.pattern", `^\s`, "multiline.timeout.ms", "3600000")
	a, b := dial(t, "tcp", address), dial(t, "tcp", address)
	io.WriteString(a, "first\na\n")
	s.Poll(1)
	io.WriteString(b, "b\n of b\nnext\n")
	expect(t, s.Poll(1), "message", "b\n of b")
	io.WriteString(a, " of a")
	a.Close()
	expect(t, s.Poll(1), "message", "a\n of a")

	s, address = start(t, overTCP, "multiline.pattern", `^\s`, "multiline.timeout.ms", "10")
	a = dial(t, "tcp", address)
	for range 2 {
		io.WriteString(a, "a\n until a pause\n")
		expect(t, s.Poll(1), "message", "a\n until a pause")
	}
}

func TestLimitsOfConnections(t *testing.T) {
	closed := func(conn net.Conn) {
		t.Helper()
		if _, err := conn.Read(make([]byte, 1)); err == nil || os.IsTimeout(err) {
			t.Errorf("the connection stays open: %v", err)
		}
	}
	s, address := start(t, overTCP, "max.connections", "1")
	first := dial(t, "tcp", address)
	io.WriteString(first, "first\n")
	s.Poll(1)
	closed(dial(t, "tcp", address))
	first.(*net.TCPConn).CloseWrite()
	closed(first)
	io.WriteString(dial(t, "tcp", address), "third\n")
	expect(t, s.Poll(1), "message", "third")

	_, address = start(t, overTCP, "idle.timeout.ms", "10")
	closed(dial(t, "tcp", address))
}

// certificate writes a certificate that is its own authority, with its key.
func certificate(t *testing.T) (file string, pair tls.Certificate, pool *x509.CertPool) {
	cert, key := certs.Loopback(t)
	return certs.WriteFile(t, cert, key), certs.TLS(cert, key), certs.Pool(cert)
}

func TestCertificatesOfSenders(t *testing.T) {
	file, pair, pool := certificate(t)
	for auth, want := range map[string][]string{"required": {"known"}, "optional": {"anonymous", "known"}} {
		s, address := start(t, overTCP, "ssl.certificate.location", file, "ssl.client.ca.location", file, "ssl.client.auth", auth)
		for i, name := range []string{"anonymous", "known"} {
			conn := tls.Client(dial(t, "tcp", address), &tls.Config{RootCAs: pool, ServerName: "127.0.0.1", Certificates: []tls.Certificate{pair}[:i]})
			io.WriteString(conn, name+"\n")
			conn.CloseWrite()
			io.Copy(io.Discard, conn) // until the source has read all, or refused
		}
		expect(t, s.Poll(len(want)), "message", want...)
	}
}

func TestUDP(t *testing.T) {
	for codec, want := range map[string][]string{"plain": {"{\"message\":\"a\"}\nb"}, "line": {`{"message":"a"}`, "b"}, "json": {"a", "b"}} {
		s, address := start(t, overUDP, "codec", codec)
		io.WriteString(dial(t, "udp", address), "{\"message\":\"a\"}\nb")
		records := s.Poll(len(want))
		expect(t, records, "message", want...)
		expect(t, records[:1], "host.ip", "127.0.0.1")
	}
}

// post sends a request, and returns where its status will come. Headers are names and values.
func post(t *testing.T, url, body string, headers ...string) <-chan int {
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for pair := range slices.Chunk(headers, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	status := make(chan int, 1)
	go func() {
		defer close(status)
		if answer, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Do(r); err == nil {
			answer.Body.Close()
			status <- answer.StatusCode
		}
	}()
	return status
}

func gzipped(text string) string {
	var b bytes.Buffer
	w, _ := gzip.NewWriterLevel(&b, gzip.BestSpeed)
	io.WriteString(w, text)
	w.Close()
	return b.String()
}

func TestHTTP(t *testing.T) {
	s, address := start(t, overHTTP, "http.user", "u", "http.password", "p")
	url := "http://u:p@" + address + "/in?x=1"
	for _, c := range [][]string{
		{"a\nb", "Content-Type", "text/plain"},
		{`[{"message":"a"},{"message":"b"}]`, "Content-Type", "application/json; charset=utf-8"},
		{gzipped("{\"message\":\"a\"}\n{\"message\":\"b\"}\n"), "Content-Type", "application/x-ndjson", "Content-Encoding", "gzip"},
	} {
		status := post(t, url, c[0], c[1:]...)
		records := s.Poll(2)
		expect(t, records, "message", "a", "b")
		for name, want := range map[string]string{"host.ip": "127.0.0.1", "url.path": "/in?x=1", "http.method": "POST", "user_agent.original": "Go-http-client/1.1",
			"@metadata.input.http.request.headers.content_type": c[2], "@metadata.input.http.request.headers.authorization": "<nil>"} {
			expect(t, records[:1], name, want)
		}
		if s.Commit(); <-status != http.StatusOK {
			t.Errorf("%q is not answered with 200", c)
		}
	}
	for want, status := range map[int]<-chan int{
		401: post(t, "http://u:wrong@"+address, "a"),
		400: post(t, url, "a", "Content-Encoding", "gzip"),
		413: post(t, url, gzipped(strings.Repeat("a", maxBody+1)), "Content-Encoding", "gzip"),
		415: post(t, url, "a", "Content-Encoding", "br"),
		431: post(t, url, "a", "X-Large", strings.Repeat("a", maxHeaders)),
	} {
		if got := <-status; got != want {
			t.Errorf("the answer is %d, want %d", got, want)
		}
	}
	status := post(t, url, "not in Kafka")
	s.Poll(1)
	if s.Crash(); <-status == http.StatusOK {
		t.Error("an event that is not in Kafka is answered with 200")
	}
}

func TestHTTPSendersAreToldToWait(t *testing.T) {
	s, address := start(t, overHTTP)
	const lines = 20_000 // as events they are more than the queue holds
	large := post(t, "http://"+address, strings.Repeat("a\n", lines))
	for deadline := time.Now().Add(connecttest.Patience); ; {
		select {
		case status := <-post(t, "http://"+address, "", "Content-Encoding", "br"): // it is refused either way, and adds no event
			if status != http.StatusTooManyRequests && time.Now().Before(deadline) {
				continue
			}
			s.Poll(lines)
			if s.Commit(); status != http.StatusTooManyRequests || <-large != http.StatusOK {
				t.Errorf("a request is answered with %d while the queue is full", status)
			}
			return
		case status := <-large:
			t.Fatalf("the answer %d came before Poll", status)
		}
	}
}

func TestRefusedSettings(t *testing.T) {
	for want, all := range map[string]map[string]string{
		"joined only with protocol=tcp":                    props(overUDP, "1", "multiline.pattern", "a"),
		"ssl.certificate.location acts only with protocol": props(overUDP, "1", "ssl.certificate.location", "a"),
		"ssl.key.location acts only with ssl.certificate":  props(overTCP, "1", "ssl.key.location", "a"),
		"http.user acts only with protocol=http":           props(overTCP, "1", "http.user", "a", "http.password", "b"),
		"http.user acts only with http.password":           props(overHTTP, "1", "http.user", "a"),
	} {
		c, err := Source.Config.Parse(all)
		if got := fmt.Sprint(err, Source.Config.Review(all), Source.Validate(t.Context(), c)); !strings.Contains(got, want) {
			t.Errorf("%v: %s", all, got)
		}
	}
}
