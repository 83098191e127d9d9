package listener

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"io"
	"net"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/certs"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// oneKey is a Secure with a certificate that signs itself.
type oneKey struct{ tls.Certificate }

func newKey(t testing.TB) oneKey {
	t.Helper()
	return oneKey{certs.TLS(certs.SelfSigned(t, &x509.Certificate{DNSNames: []string{"node"}}))}
}

func (k oneKey) Config() *tls.Config {
	return &tls.Config{Certificates: []tls.Certificate{k.Certificate}}
}

func (oneKey) Principal(*x509.Certificate) (string, error) { return "User:client", nil }

// over is a client that speaks TLS on a connection.
func (k oneKey) over(n *node, c net.Conn) *client {
	n.t.Helper()
	trusted := x509.NewCertPool()
	if leaf, err := x509.ParseCertificate(k.Certificate.Certificate[0]); err == nil {
		trusted.AddCert(leaf)
	}
	secure := tls.Client(c, &tls.Config{RootCAs: trusted, ServerName: "node"})
	if err := secure.Handshake(); err != nil {
		n.t.Fatal(err)
	}
	return n.client(secure)
}

func TestTheHandlerSeesTheServerName(t *testing.T) {
	key := newKey(t)
	n := start(t, Config{TLS: key}, func(r *Request) { r.Complete(answer(r, []byte(r.Conn.ServerName)...)) })
	c := key.over(n, n.memory.dial(nil))
	c.send(metadata(1))
	if _, name := c.next(); string(name) != "node" {
		t.Errorf("the server name is %q", name)
	}
}

// Records of TLS are small. A large answer is neither copied together for them, nor written one by one.
func TestLargeAnswersOverTLS(t *testing.T) {
	const size, answers = 3 << 20, 20
	content := pattern(size)
	file := newFile(t, content)
	key := newKey(t)
	var live, sent atomic.Int32
	n := start(t, Config{TLS: key}, func(r *Request) {
		r.Complete(rangeAnswer(r, newCounted(fileRange{file: file, n: size, sent: &sent}, &live)))
	})
	count := &writes{}
	c := key.over(n, n.memory.dial(func(c net.Conn) net.Conn {
		count.Conn = c
		return count
	}))
	head, body := make([]byte, 8), make([]byte, size)
	fetch := func(id int32) {
		c.send(frame(wire.KeyFetch, 12, id))
		if _, err := io.ReadFull(c, head); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(c, body); err != nil || !bytes.Equal(body, content) {
			t.Fatalf("answer %d differs from the file: %v", id, err)
		}
	}
	fetch(0) // buffers that are used again are made
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	count.n.Store(0)
	for id := range int32(answers) {
		fetch(id)
	}
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / answers; each > size/10 {
		t.Errorf("an answer of %d bytes makes %d bytes of garbage", size, each)
	}
	if each := count.n.Load() / answers; each > size>>16 {
		t.Errorf("an answer of %d bytes takes %d writes", size, each)
	}
}

// A client that does not read what it asked for does not hold up the end of its connection: there is no goodbye to wait for.
func TestCloseInAnAnswerOverTLS(t *testing.T) {
	const size = 100 << 10 // all of an answer is gathered
	file := newFile(t, pattern(size))
	key := newKey(t)
	var live, sent, begun atomic.Int32
	n := start(t, Config{TLS: key}, func(r *Request) {
		begun.Add(1)
		r.Complete(rangeAnswer(r, newCounted(fileRange{file: file, n: size, sent: &sent}, &live)))
	})
	conn, err := net.Dial("tcp", n.tcp.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	c := key.over(n, conn)
	for id := range int32(500) { // more than the socket takes
		c.send(frame(wire.KeyFetch, 12, id))
	}
	last, equal := int32(0), 0
	eventually(t, "the socket is full", func() bool {
		if now := begun.Load(); now == last && now > 0 {
			equal++
		} else {
			last, equal = now, 0
		}
		return equal == 100
	})
	began := time.Now()
	n.stop()
	if took := time.Since(began); took > 4*time.Second { // TLS gives a goodbye five seconds
		testrun.TimedOut(t, "the listener took %s to close", took)
	}
}

// keyUpdate is the record in which a client changes its key and asks the server to change its own (RFC 8446, 4.6.3). It is the next one
// after so many.
func keyUpdate(t *testing.T, keys string, after byte) []byte {
	t.Helper()
	_, line, _ := strings.Cut(keys, "CLIENT_TRAFFIC_SECRET_0 ")
	secret, err := hex.DecodeString(strings.Fields(line)[1])
	if err != nil {
		t.Fatal(err)
	}
	derive := func(what string, n int) []byte {
		what = "tls13 " + what
		b, err := hkdf.Expand(sha256.New, secret, string([]byte{0, byte(n), byte(len(what))})+what+"\x00", n)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	block, err := aes.NewCipher(derive("key", 16))
	if err != nil {
		t.Fatal(err)
	}
	seal, err := cipher.NewGCM(block)
	if err != nil {
		t.Fatal(err)
	}
	nonce := derive("iv", 12)
	nonce[11] ^= after
	const handshake, update, asks = 22, 24, 1
	message := []byte{update, 0, 0, 1, asks, handshake}
	head := []byte{23, 3, 3, 0, byte(len(message) + seal.Overhead())}
	return seal.Seal(head, nonce, message, head)
}

// The answer to a client that changes its key waits until an answer under way is written. The end of the connection does not.
func TestCloseInAnAnswerWhileTheKeyChanges(t *testing.T) {
	const size = 100 << 10 // all of an answer is gathered
	file := newFile(t, pattern(size))
	key := newKey(t)
	var live, sent atomic.Int32
	requests := make(chan *Request, 1)
	n := start(t, Config{TLS: key}, func(r *Request) { requests <- r })
	below := n.memory.dial(nil)
	write := func(b []byte) { // returns when the server has read it
		if _, err := below.Write(b); err != nil {
			t.Fatal(err)
		}
	}
	var keys strings.Builder
	above := tls.Client(below, &tls.Config{InsecureSkipVerify: true, KeyLogWriter: &keys})
	c := n.client(above)
	if err := above.Handshake(); err != nil {
		t.Fatal(err)
	}
	testrun.Needs(t, "AES instructions", above.ConnectionState().CipherSuite == tls.TLS_AES_128_GCM_SHA256)
	c.send(frame(wire.KeyFetch, 12, 1))
	r, update := <-requests, keyUpdate(t, keys.String(), 1)
	write(update[:1]) // from here on another goroutine than the reader writes
	r.Complete(rangeAnswer(r, newCounted(fileRange{file: file, n: size, sent: &sent}, &live)))
	if _, err := below.Read(make([]byte, 1)); err != nil { // the answer is on its way
		t.Fatal(err)
	}
	write(update[1:])
	stacks := make([]byte, 1<<20)
	eventually(t, "the server answers with its own key", func() bool {
		all := string(stacks[:runtime.Stack(stacks, true)])
		return slices.ContainsFunc(strings.Split(all, "\n\n"), func(s string) bool {
			return strings.Contains(s, "[sync.Mutex.Lock") && strings.Contains(s, "handleKeyUpdate")
		})
	})
	n.stop()
}

func BenchmarkTLS(b *testing.B) {
	const size = 1 << 20
	key := newKey(b)
	body := pattern(size)
	file := newFile(b, body)
	var live, sent atomic.Int32
	n := start(b, Config{TLS: key}, func(r *Request) {
		if r.Header.Key == wire.KeyFetch {
			r.Complete(rangeAnswer(r, newCounted(fileRange{file: file, n: size, sent: &sent}, &live)))
		} else {
			r.Complete(answer(r, 1))
		}
	})
	for _, what := range []wire.APIKey{wire.KeyFetch, wire.KeyProduce} {
		b.Run(what.String(), func(b *testing.B) {
			conn, err := net.Dial("tcp", n.tcp.Addr().String())
			if err != nil {
				b.Fatal(err)
			}
			c := key.over(n, conn)
			request, back := frame(what, 12, 1), 8+size
			if what == wire.KeyProduce {
				request, back = frame(what, 9, 1, body...), 9
			}
			got := make([]byte, back)
			b.SetBytes(size)
			b.ReportAllocs()
			var before, after syscall.Rusage
			syscall.Getrusage(syscall.RUSAGE_SELF, &before)
			for b.Loop() {
				c.send(request)
				if _, err := io.ReadFull(c, got); err != nil {
					b.Fatal(err)
				}
			}
			syscall.Getrusage(syscall.RUSAGE_SELF, &after)
			used := time.Duration(after.Utime.Nano() + after.Stime.Nano() - before.Utime.Nano() - before.Stime.Nano())
			b.ReportMetric(float64(used.Microseconds())/float64(b.N), "cpu-µs/op")
		})
	}
}
