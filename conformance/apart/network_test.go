package apart

import (
	"io"
	"math/rand/v2"
	"net"
	"os/exec"
	"strings"
	"testing"
	"time"
)

func TestALineQueuesAndLoses(t *testing.T) {
	now := time.Now()
	l := line{Link: Link{RoundTrip: 100 * time.Millisecond, Megabits: 8}, random: rand.New(rand.NewPCG(1, 1))}
	for i := range 300 { // each takes a millisecond
		due, arrives := l.admit(now, 1000)
		if arrives != (i <= 200) || (arrives && due.Sub(now) != time.Duration(51+i)*time.Millisecond) {
			t.Fatalf("packet %d: arrives %t, after %v", i, arrives, due.Sub(now))
		}
	}
	l.Link = Link{Loss: 0.05}
	lost := 0
	for range 10_000 {
		if _, arrives := l.admit(now.Add(time.Second), 1000); !arrives {
			lost++
		}
	}
	if lost < 400 || lost > 600 {
		t.Errorf("%d of 10,000 packets were lost; want about 500", lost)
	}
}

// The test has only lower bounds, which a busy machine cannot violate.
func TestALinkSlowsAnOpenConnection(t *testing.T) {
	if !Run(t) {
		return
	}
	n := NewNetwork(t)
	far := n.AddHost()
	var listener net.Listener
	far.Do(func() {
		out, err := exec.Command("ip", "address").Output()
		if err != nil || !strings.Contains(string(out), "10.77.0.1/24") {
			t.Fatalf("a process of the first host sees: %v\n%s", err, out)
		}
		listener, err = net.Listen("tcp", far.Addr(0))
		require(t, "listen", err)
	})
	client, err := net.Dial("tcp", listener.Addr().String())
	require(t, "connect", err)
	server, err := listener.Accept()
	require(t, "accept", err)
	go io.Copy(server, server)
	for _, c := range []struct {
		link    Link
		bytes   int
		atLeast time.Duration
	}{
		{Link{RoundTrip: 300 * time.Millisecond}, 1, 300 * time.Millisecond},
		{Link{Megabits: 16, Loss: 0.01}, 1e6, 500 * time.Millisecond},
	} {
		n.Connect(Hosts{n.Local}, Hosts{far}, c.link)
		start := time.Now()
		go client.Write(make([]byte, c.bytes))
		_, err := io.ReadFull(client, make([]byte, c.bytes))
		if took := time.Since(start); err != nil || took < c.atLeast {
			t.Errorf("%+v: the echo of %d bytes took %v: %v", c.link, c.bytes, took, err)
		}
	}
}

func TestFaultsDropOnlyWhatTheyMatch(t *testing.T) {
	if !Run(t) {
		return
	}
	n := NewNetwork(t)
	a, b := n.AddHost(), n.AddHost()
	sockets := map[*Host]net.PacketConn{}
	for _, h := range (Hosts{a, b}) {
		h.Do(func() {
			socket, err := net.ListenPacket("udp", h.Addr(7))
			require(t, "listen", err)
			require(t, "set a deadline", socket.SetDeadline(time.Now().Add(time.Minute)))
			sockets[h] = socket
		})
	}
	// A path keeps the order, so the arrival of the last datagram proves that the others were dropped.
	onlyLastArrives := func(from, to *Host, sizes ...int) {
		t.Helper()
		for _, size := range sizes {
			_, err := sockets[from].WriteTo(make([]byte, size), sockets[to].LocalAddr())
			require(t, "send", err)
		}
		if size, _, err := sockets[to].ReadFrom(make([]byte, 1500)); size != sizes[len(sizes)-1] {
			t.Fatalf("of %d, the first to arrive has %d bytes: %v", sizes, size, err)
		}
	}
	heal := n.Drop(Hosts{a}, Hosts{b}, func(p Packet) bool { return ToPort(7)(p) && p.Size > 100 })
	onlyLastArrives(a, b, 200, 1)
	onlyLastArrives(b, a, 200)
	n.Cut(Hosts{a}, n.Except(a), LargerThan(1000))
	n.Cut(Hosts{a}, Hosts{b}, ToPort(8))
	n.Cut(Hosts{a}, Hosts{n.Local}, All)
	heal()
	onlyLastArrives(a, b, 1200, 200)
	onlyLastArrives(b, a, 1200, 200)
}

func FuzzParseIPv4(f *testing.F) {
	f.Add([]byte("\x45\x00\x00\x18\x00\x00\x00\x00\x40\x06\x00\x00\x0a\x4d\x00\x01\x0a\x4d\x00\x02\x00\x01\x23\x84"))
	f.Fuzz(func(t *testing.T, ip []byte) {
		if d, packet := parseIPv4(ip); d.to.IsValid() && packet.Size != len(ip) {
			t.Errorf("%d bytes are parsed as %+v", len(ip), packet)
		}
	})
}
