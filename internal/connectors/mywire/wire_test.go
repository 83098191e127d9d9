package mywire

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// packets cuts messages into packets, from sequence number 1 on.
func packets(messages ...[]byte) (out []byte) {
	var sequence byte
	for _, m := range messages {
		for n := packetSizeMax; n == packetSizeMax; m = m[n:] {
			n, sequence = min(len(m), packetSizeMax), sequence+1
			out = append(out, packet(sequence, m[:n])...)
		}
	}
	return out
}

func TestAMessageIsReservedBeforeItIsRead(t *testing.T) {
	var got bytes.Buffer
	var calls [][2]int // the size, and what the driver had read
	refusal := errors.New("too large")
	w := &wire{reserve: func(size int) error {
		calls = append(calls, [2]int{size, got.Len()})
		if size > packetSizeMax {
			return refusal
		}
		return nil
	}}
	w.use(bytes.NewBuffer(packets(make([]byte, 6), make([]byte, Large), make([]byte, packetSizeMax+1))))
	_, err := got.ReadFrom(w)
	want := [][2]int{{Large, 10}, {packetSizeMax, 14 + Large}, {packetSizeMax + 1, 18 + Large + packetSizeMax}}
	if err != refusal || !slices.Equal(calls, want) {
		t.Errorf("%v, %v; want %v", calls, err, want)
	}
}

// openStream returns a stream, and the server's end of its connection.
func openStream(t *testing.T) (*Stream, net.Conn) {
	client, server := net.Pipe()
	t.Cleanup(func() { client.Close() })
	go io.Copy(io.Discard, server)
	w := &wire{Conn: client}
	w.use(client)
	s, err := (&Conn{wire: w}).Stream([]byte("command"))
	if err != nil {
		t.Fatal(err)
	}
	return s, server
}

func TestStreamJoinsPackets(t *testing.T) {
	s, server := openStream(t)
	zeros := make([]byte, packetSizeMax+1)
	go server.Write(packets(zeros[:packetSizeMax], zeros, []byte("\xff\xd4\x04#HY000purged")))
	for _, size := range []int64{packetSizeMax - 1, packetSizeMax} {
		begun := s.Next()
		_, err := io.CopyN(io.Discard, s, size)
		if err := errors.Join(begun, err, s.End()); err != nil {
			t.Fatal(size, err)
		}
	}
	if err := s.Next(); Number(err) != 1236 || err.Error() != "Error 1236 (HY000): purged" {
		t.Error(err)
	}
}

func TestOnlyTheServerEndsAStream(t *testing.T) {
	for sent, want := range map[string]error{
		"\x01\x00\x00\x01\xfe": io.EOF, "": io.ErrUnexpectedEOF, "\x01\x00": io.ErrUnexpectedEOF,
		"\x00\x00\x00\x01": io.ErrUnexpectedEOF, "\x01\x00\x00\x02\xfe": io.ErrUnexpectedEOF, "\x01\x00\x00\x01x": errMalformed,
	} {
		s, server := openStream(t)
		go func() {
			server.Write([]byte(sent))
			server.Close()
		}()
		if err := s.Next(); !errors.Is(err, want) {
			t.Errorf("%q: %v; want %v", sent, err, want)
		}
	}
}

func TestWaitWakeAndSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, server := openStream(t)
		s.LimitSilence(10 * time.Second)
		wait := func(ready bool, seconds time.Duration) {
			t.Helper()
			began := time.Now()
			if got := s.Wait(4 * time.Second); got != ready || time.Since(began) != seconds*time.Second {
				t.Fatalf("%t after %s", got, time.Since(began))
			}
		}
		time.AfterFunc(time.Second, s.Wake)
		wait(false, 1)
		time.AfterFunc(time.Second, s.Wake)
		time.AfterFunc(2*time.Second, func() { server.Write(packets([]byte{0})) })
		if err := s.Next(); err != nil {
			t.Fatal("Wake has disturbed Next:", err)
		}
		wait(false, 0)
		time.Sleep(time.Hour) // a slow caller is no silence
		wait(false, 4)
		wait(false, 4)
		wait(true, 2)
		if err := s.Next(); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Error(err)
		}
	})
}

func hello(capabilities string) []byte {
	return []byte("\x0a8.4.2\x00\x07\x00\x00\x00scramble\x00" + capabilities + "\xff\x02\x00\xff\x00\x15" + string(make([]byte, 10)) +
		"twelve bytes\x00caching_sha2_password\x00")
}

func TestNoLoginWithoutTheRequiredTLS(t *testing.T) {
	for name, c := range map[string]struct {
		sent []byte
		want error
	}{
		"no TLS":                 {packet(0, hello("\xff\xf7")), ErrSettings},
		"answers instead of TLS": {slices.Concat(packet(0, hello("\xff\xff")), packet(3, make([]byte, 7))), io.EOF},
		"too many connections":   {packet(0, []byte("\xff\x10\x04full")), &Error{Number: 1040}},
		"another protocol":       {[]byte("HTTP/1.1 400"), errMalformed},
		"silence":                {nil, context.DeadlineExceeded},
	} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		received := make(chan []byte, 1)
		go func() {
			defer close(received)
			if conn, err := l.Accept(); err == nil {
				defer conn.Close()
				if c.sent != nil {
					conn.Write(c.sent)
					conn.(*net.TCPConn).CloseWrite()
				}
				all, _ := io.ReadAll(conn)
				received <- all
			}
		}()
		a, _ := Parse("mysql://someone:secret@" + l.Addr().String() + "?sslMode=REQUIRED")
		if c.sent == nil {
			a.config.Timeout = 50 * time.Millisecond
		}
		_, err = a.Dial(t.Context(), a.Hosts[0], Options{})
		l.Close()
		if all := <-received; !errors.Is(err, c.want) || bytes.Contains(all, []byte("someone")) {
			t.Errorf("%s: %v; the server got %q", name, err, all)
		}
	}
}

func FuzzGreeting(f *testing.F) {
	f.Add(hello("\xff\xff"))
	f.Add([]byte("\xff\x10\x04#08004full"))
	f.Fuzz(func(t *testing.T, body []byte) {
		if g, err := parseGreeting(body); err == nil && !bytes.HasPrefix(body[1:], []byte(g.version)) || parseError(body) == nil {
			t.Errorf("%+v", g)
		}
	})
}
