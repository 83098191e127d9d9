package beats

import (
	"bufio"
	"bytes"
	"compress/zlib"
	"encoding/binary"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect/connecttest"
)

func number(n int) string { return string(binary.BigEndian.AppendUint32(nil, uint32(n))) }

func windowOf(events int) string { return "2W" + number(events) }
func event(sequence int, text string) string {
	return "2J" + number(sequence) + number(len(text)) + text
}

func compressed(frames string) string {
	var b bytes.Buffer
	w, _ := zlib.NewWriterLevel(&b, zlib.BestSpeed)
	io.WriteString(w, frames)
	w.Close()
	return "2C" + number(b.Len()) + b.String()
}

func start(t *testing.T) (*connecttest.Source, net.Conn) {
	address := connecttest.FreeAddress(t, "tcp")
	_, port, _ := net.SplitHostPort(address)
	s := connecttest.NewSource(t, Source, map[string]string{"topic": "logs", "port": port, "tags": "beat"})
	s.Poll(0)
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(connecttest.Patience))
	return s, conn
}

// next returns the next acknowledgement, or -1 at the end of the connection.
func next(t *testing.T, conn net.Conn) int {
	t.Helper()
	var frame [6]byte
	if _, err := io.ReadFull(conn, frame[:]); os.IsTimeout(err) || err == nil && string(frame[:2]) != "2A" {
		t.Fatalf("%q: %v", frame, err)
	} else if err != nil {
		return -1
	}
	return int(binary.BigEndian.Uint32(frame[2:]))
}

func nextOfABatch(t *testing.T, conn net.Conn) (sequence int) {
	for sequence == 0 {
		sequence = next(t, conn)
	}
	return sequence
}

func TestABatchIsAcknowledgedWhenKafkaHasIt(t *testing.T) {
	usual := keepAlive
	t.Cleanup(func() { keepAlive = usual })
	keepAlive = 5 * time.Millisecond
	s, conn := start(t)
	const first = `{"@timestamp":"2024-04-22T11:31:10.000Z","@metadata":{"beat":"filebeat"},"message":"a \"b\"","event":{"module":"m"},"tags":["own"]}`
	io.WriteString(conn, windowOf(0)+windowOf(2)+compressed(event(1, first)+event(2, "{}"))+windowOf(3)+event(1, "{}")+compressed(event(2, "{}"))+event(3, "{}"))
	const want = `{"@timestamp":"2024-04-22T11:31:10.000Z","@metadata":{"beat":"filebeat","input":{"beats":{"host":{"ip":"127.0.0.1"}}}},"message":"a \"b\"",` +
		`"event":{"module":"m","original":"a \"b\""},"tags":["own","beat"],"@version":"1"}`
	if got := s.Poll(1)[0].Value.Str(); got != want {
		t.Errorf("%s\nwant %s", got, want)
	}
	s.Commit()
	for range 3 {
		if got := next(t, conn); got != 0 {
			t.Fatalf("half a batch is in Kafka, and %d is acknowledged", got)
		}
	}
	s.Poll(2)
	if s.Commit(); nextOfABatch(t, conn) != 2 {
		t.Fatal("the first batch is not acknowledged")
	}
	s.Poll(2)
	if s.Crash(); nextOfABatch(t, conn) != -1 {
		t.Fatal("a batch that is not in Kafka is acknowledged")
	}
}

func TestTheBatchesBeforeABrokenOneAreAcknowledged(t *testing.T) {
	s, conn := start(t)
	io.WriteString(conn, windowOf(1)+event(7, "{}")+windowOf(1)+windowOf(1))
	s.Poll(1)
	s.Commit()
	if first, second := nextOfABatch(t, conn), nextOfABatch(t, conn); first != 7 || second != -1 {
		t.Errorf("the acknowledgements are %d and %d", first, second)
	}
}

// decode reads batches until the first error.
func decode(stream string) (events int, err error) {
	f := frames{in: bufio.NewReader(strings.NewReader(stream)), event: func([]byte) error { events++; return nil }}
	f.other = func(text []byte, _ bool) error { return f.event(text) }
	for err == nil {
		if err = f.window(); err == nil {
			_, err = f.batch()
		}
	}
	return events, err
}

var refused = map[string]string{
	"1W" + number(1):        "version 1",
	"\x16\x03\x01":          "speaks TLS",
	"GET / HTTP/1.1":        "does not speak Lumberjack",
	event(1, "{}"):          "not with a window",
	windowOf(maxWindow + 1): "bulk_max_size",
	windowOf(1) + "2J" + number(1) + number(maxEvent+1):     "unexpected EOF",
	windowOf(1) + "2J" + number(1) + number(maxEvent):       "unexpected EOF",
	windowOf(2) + event(1, "{}"):                            "unexpected EOF",
	windowOf(1) + compressed(compressed(event(1, "{}"))):    "frame 'C' stands where",
	windowOf(1) + compressed(event(1, "{}")+event(2, "{}")): "more events than its window",
	windowOf(1) + "2C" + number(2) + "no":                   "zlib",
}

func TestRefusals(t *testing.T) {
	for stream, want := range refused {
		if _, err := decode(stream); !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", stream, err, want)
		}
	}
}

func FuzzBatches(f *testing.F) {
	for stream := range refused {
		f.Add(stream, "")
	}
	f.Add(windowOf(2)+event(1, "{\"a\":\"\xff\"}"), event(2, "{}"))
	f.Fuzz(func(t *testing.T, plain, packed string) {
		stream := plain
		if packed != "" {
			stream += compressed(packed)
		}
		if events, _ := decode(stream); events > 1000*len(stream)/12 { // zlib unpacks to about 1000 times its size
			t.Errorf("%d events in %d bytes", events, len(stream))
		}
	})
}
