package apart

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

const (
	tunDevice    = "/dev/net/tun"
	virtioHeader = 10 // the bytes before each IP packet, which describe its segmentation
	maxInFlight  = 1 << 14

	// maxQueueTime is the buffer in front of a limited line. Packets that would wait longer are dropped.
	maxQueueTime = 200 * time.Millisecond
)

// openRelay creates the TUN device of the current namespace. Segmentation offload saves most of its system calls.
func openRelay(t *testing.T) *os.File {
	fd, err := unix.Open(tunDevice, unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	require(t, "open "+tunDevice, err)
	request, err := unix.NewIfreq("relay")
	require(t, "name a TUN device", err)
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
	require(t, "create a TUN device", unix.IoctlIfreq(fd, unix.TUNSETIFF, request))
	require(t, "enable segmentation offload", unix.IoctlSetInt(fd, unix.TUNSETOFFLOAD, unix.TUN_F_CSUM|unix.TUN_F_TSO4))
	return os.NewFile(uintptr(fd), "relay")
}

// relayFrom forwards the packets of a host until the network is closed.
func (n *Network) relayFrom(h *Host) {
	buffer := make([]byte, virtioHeader+1<<16)
	for {
		size, err := h.relay.Read(buffer)
		if err != nil {
			if !errors.Is(err, os.ErrClosed) {
				n.t.Errorf("relay the packets of %s: %v", h.IP, err)
			}
			return
		}
		n.forward(buffer[:size])
	}
}

func (n *Network) forward(frame []byte) {
	d, packet := parseIPv4(frame[virtioHeader:])
	n.mu.Lock()
	defer n.mu.Unlock()
	p := n.paths[d]
	if p == nil || slices.ContainsFunc(p.faults, func(drops *Match) bool { return (*drops)(packet) }) {
		return
	}
	if p.line == nil {
		p.to.receive(frame)
		return
	}
	if due, arrives := p.line.admit(time.Now(), packet.Size); arrives {
		select {
		case p.line.inFlight <- delivery{p.to, slices.Clone(frame), due}:
		default:
		}
	}
}

// receive loses the packet if the device is closed.
func (h *Host) receive(frame []byte) { _, _ = h.relay.Write(frame) }

// parseIPv4 returns zero values for another protocol.
func parseIPv4(ip []byte) (direction, Packet) {
	if len(ip) < 20 || ip[0]>>4 != 4 {
		return direction{}, Packet{}
	}
	packet := Packet{Size: len(ip)}
	header, protocol := int(ip[0]&0xf)*4, ip[9]
	if (protocol == unix.IPPROTO_TCP || protocol == unix.IPPROTO_UDP) && len(ip) >= header+4 {
		packet.DestinationPort = int(binary.BigEndian.Uint16(ip[header+2:]))
	}
	return direction{netip.AddrFrom4([4]byte(ip[12:])), netip.AddrFrom4([4]byte(ip[16:]))}, packet
}

// line is one direction of a link.
type line struct {
	Link
	random    *rand.Rand
	busyUntil time.Time // when the last admitted packet has left the queue
	inFlight  chan delivery
}

type delivery struct {
	to    *Host
	frame []byte
	due   time.Time
}

// admit decides whether and when a packet arrives.
func (l *line) admit(now time.Time, size int) (due time.Time, arrives bool) {
	wait := max(l.busyUntil.Sub(now), 0)
	if wait > maxQueueTime || l.random.Float64() < l.Loss {
		return time.Time{}, false
	}
	if l.Megabits > 0 {
		wait += time.Duration(float64(size*8) / l.Megabits * float64(time.Microsecond))
	}
	l.busyUntil = now.Add(wait)
	return l.busyUntil.Add(l.RoundTrip / 2), true
}

func (l *line) deliver(closed <-chan struct{}) {
	for {
		select {
		case d := <-l.inFlight:
			time.Sleep(time.Until(d.due))
			d.to.receive(d.frame)
		case <-closed:
			return
		}
	}
}
