package syslog

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/youmark/pkcs8"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/dev/testrun/certs"
)

// start opens a source on a free port of loopback and returns its address.
func start(t *testing.T, kind string, props ...string) (*connecttest.Source, string) {
	network := "tcp"
	if kind == udp {
		network = "udp"
	}
	address := connecttest.FreeAddress(t, network)
	_, port, _ := net.SplitHostPort(address)
	p := map[string]string{"topic": "logs", "syslog.listener": kind, "syslog.host": "127.0.0.1", "syslog.port": port, "syslog.timezone": "UTC"}
	for i := 0; i < len(props); i += 2 {
		if p[props[i]] = props[i+1]; props[i+1] == "" {
			delete(p, props[i])
		}
	}
	s := connecttest.NewSource(t, Source, p)
	s.Poll(0)
	return s, address
}

func TestFormats(t *testing.T) {
	now := time.Date(2024, 1, 1, 10, 0, 0, 0, time.UTC)
	for _, c := range []struct{ raw, want string }{
		{`<165>1 2003-10-11T22:14:15.003Z host.example evntslog 77 ID47 [ex@1 iut="3" s="a\"b"] An event`,
			`{"type":"RFC5424","timestamp":1065910455003,"facility":20,"level":5,"host":"host.example","appName":"evntslog","processId":"77","messageId":"ID47","structuredData":{"ex@1":{"s":"a\"b","iut":"3"}},"message":"An event"`},
		{`<34>1 2003-10-11T22:14:15.003Z h su - - - failed`, `{"type":"RFC5424","timestamp":1065910455003,"facility":4,"level":2,"host":"h","appName":"su","processId":null,"messageId":null,"structuredData":null,"message":"failed"`},
		{`no syslog at all`, `{"type":"UNKNOWN","timestamp":null,"facility":null,"level":null,"host":null,"appName":null,"processId":null,"messageId":null,"structuredData":null,"message":"no syslog at all"`},
	} {
		got := string(newParser(time.UTC).parse([]byte(c.raw), "1.2.3.4", now).AppendJSON(nil))
		if !strings.HasPrefix(got, c.want) || !strings.Contains(got, `"remoteAddress":"1.2.3.4","rawMessage":`) {
			t.Errorf("%s is\n%s, want\n%s", c.raw, got, c.want)
		}
	}
	year := time.Now().UTC()
	d := newParser(time.UTC).parse([]byte("<34>Oct 11 22:14:15 web sshd[99]: closed"), "", year)
	at, _ := d.Field("timestamp")
	if got := time.UnixMilli(at.Int()).UTC(); got.Month() != 10 || got.Day() != 11 || got.Hour() != 22 || got.After(year.Add(48*time.Hour)) || year.Sub(got) > 370*24*time.Hour {
		t.Errorf("the time is %v", got)
	}
	for field, want := range map[string]string{"type": "RFC3164", "host": "web", "appName": "sshd", "processId": "99", "message": "closed"} {
		if got, _ := d.Field(field); got.Str() != want {
			t.Errorf("%s is %q, want %q", field, got.Str(), want)
		}
	}
}

func messages(records []connect.SourceRecord) (out []string) {
	for _, r := range records {
		m, _ := r.Value.Field("message")
		out = append(out, m.Str())
	}
	return out
}

const head = "<13>1 2024-01-01T00:00:00Z h app - - - "

func TestStreams(t *testing.T) {
	s, address := start(t, tcp, "syslog.max.message.bytes", "480")
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	counted := head + "two\nlines"
	fmt.Fprintf(conn, "%sone\r\n%d %s%sthree\x00%s%s\n%slast", head, len(counted), counted, head, head, strings.Repeat("x", 1000), head)
	conn.(*net.TCPConn).CloseWrite()
	records := s.Poll(5)
	got := messages(records)
	if want := []string{"one", "two\nlines", "three", strings.Repeat("x", 480-len(head)), "last"}; fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%q, want %q", got, want)
	}
	if len(records[3].Headers) != 1 || len(records[0].Headers) != 0 {
		t.Errorf("headers of the cut message: %v", records[3].Headers)
	}
}

// The last trace ends because its sender pauses.
func TestATraceIsOneMessage(t *testing.T) {
	s, address := start(t, tcp, "multiline.pattern", `^<%{INT}>`, "multiline.negate", "true", "multiline.timeout.ms", "20")
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprintf(conn, "%[1]sfailed\n\tat a.B\r\n\tat c.D\n%[1]sfine\n%[1]sagain\n\tat e.F\n", head)
	if got, want := messages(s.Poll(3)), []string{"failed\n\tat a.B\n\tat c.D", "fine", "again\n\tat e.F"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	c, _ := definition.Parse(map[string]string{"syslog.port": "514", "multiline.pattern": "^ "})
	if wrong := validate(t.Context(), c); len(wrong) != 1 || !strings.Contains(wrong[0].Error(), "UDP") {
		t.Errorf("joining over UDP: %v", wrong)
	}
}

func TestLinesThatBeginWithADigit(t *testing.T) {
	for stream, want := range map[string][]string{
		"2024-04-22 11:31:10 started\n404 <html>\n7\n12 apples\n5 <1>ab3 two": {"2024-04-22 11:31:10 started", "404 <html>", "7", "12 apples", "<1>ab", "two"},
		"12345678901234567890 <1>a\n":                                         {"12345678901234567890 <1>a"},
		"50 <1>the sender ends here":                                          {"<1>the sender ends here"},
	} {
		in := frames{in: bufio.NewReader(strings.NewReader(stream)), largest: 100}
		var got []string
		for err := error(nil); err == nil; {
			var raw []byte
			if raw, _, err = in.read(); len(raw) > 0 {
				got = append(got, string(raw))
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%q gives %q, want %q", stream, got, want)
		}
	}
}

func TestKeysOfConfluentsConnector(t *testing.T) {
	s, address := start(t, "tcp", "topic", "", "topic.prefix", "devices", "syslog.host", "", "syslog.listen.address", "127.0.0.1", "syslog.queue.max.size", "1", "syslog.write.timeout.millis", "1")
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprint(conn, "a\nb\nc\n")
	if records := s.Poll(3); records[2].Topic != "devices" {
		t.Errorf("the topic is %s", records[2].Topic)
	}
	c, _ := definition.Parse(map[string]string{"syslog.listen.address": "127.0.0.1", "syslog.queue.max.size": "1", "syslog.queue.size": "2"})
	if at, size := host.Get(c), waiting.Get(c); at != "127.0.0.1" || size != 2 {
		t.Errorf("the source listens on %q with a queue of %d", at, size)
	}
	if found := definition.Review(map[string]string{"syslog.listener": "TCPSSL", "syslog.ssl.self.signed.certificate.enable": "true"}); len(found) != 1 || !found[0].Refused {
		t.Errorf("%v", found)
	}
}

func TestDatagrams(t *testing.T) {
	s, address := start(t, udp)
	conn, err := net.Dial("udp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for i := range 50 {
		fmt.Fprintf(conn, "%s%d\n", head, i)
	}
	if got := messages(s.Poll(50)); got[0] != "0" || got[49] != "49" {
		t.Errorf("%q", got)
	}
}

func TestTLS(t *testing.T) {
	cert, key := certs.Loopback(t)
	der, err := pkcs8.MarshalPrivateKey(key, []byte("tea"), nil)
	if err != nil {
		t.Fatal(err)
	}
	encrypted := filepath.Join(t.TempDir(), "key.pem")
	if err := os.WriteFile(encrypted, pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: der}), 0o600); err != nil {
		t.Fatal(err)
	}
	sendSecret(t, certs.Pool(cert), "syslog.ssl.certificate.location", certs.WriteFile(t, cert, key))
	sendSecret(t, certs.Pool(cert), "syslog.ssl.cert.chain.path", certs.WriteFile(t, cert, nil), "syslog.ssl.key.path", encrypted,
		"syslog.ssl.key.password", "tea")
}

func sendSecret(t *testing.T, pool *x509.CertPool, props ...string) {
	s, address := start(t, tcpSSL, props...)
	conn, err := tls.Dial("tcp", address, &tls.Config{RootCAs: pool})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprintf(conn, "%ssecret\n", head)
	if got := messages(s.Poll(1)); got[0] != "secret" {
		t.Errorf("%q", got)
	}
}

func FuzzFrames(f *testing.F) {
	f.Add([]byte("5 hello<1>a\n9999999999 x"), 10)
	f.Fuzz(func(t *testing.T, stream []byte, largest int) {
		largest = max(1, min(largest, 1000))
		in := frames{in: bufio.NewReader(strings.NewReader(string(stream))), largest: largest}
		for range len(stream) + 1 {
			raw, _, err := in.read()
			if len(raw) > largest {
				t.Fatalf("%d bytes of %d", len(raw), largest)
			}
			if err != nil {
				return
			}
			newParser(time.UTC).parse(raw, "", time.Now())
		}
		t.Fatal("more messages than bytes")
	})
}
