package apart

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"
)

// Link describes a line between hosts. The zero value is a perfect line.
type Link struct {
	RoundTrip time.Duration // timers add up to a millisecond in each direction
	Megabits  float64       // per second and direction; 0 is unlimited
	Loss      float64       // the share of the packets that are lost in each direction, from 0 to 1
}

// Packet is what a fault knows of an IP packet. TCP may pass consecutive segments as one packet of up to 64 KiB.
type Packet struct {
	Size            int
	DestinationPort int // 0 unless it is TCP or UDP
}

// Match selects the packets that a fault drops.
type Match func(Packet) bool

// All matches every packet.
func All(Packet) bool { return true }

// ToPort matches what a firewall in front of a port would.
func ToPort(port int) Match { return func(p Packet) bool { return p.DestinationPort == port } }

// LargerThan matches what an MTU black hole would.
func LargerThan(size int) Match { return func(p Packet) bool { return p.Size > size } }

type direction struct{ from, to netip.Addr }

// path is a direction that takes the relay. Network.mu guards it.
type path struct {
	to     *Host
	line   *line // nil without a link
	faults []*Match
}

// Connect puts a link between each host of a and each other host of b, in place of their previous link. They all share its bandwidth, as
// the hosts of two regions do. It also applies to open connections.
func (n *Network) Connect(a, b Hosts, link Link) {
	for _, paths := range [][]*path{n.divert(a, b), n.divert(b, a)} {
		l := &line{Link: link, random: rand.New(rand.NewPCG(1, 1)), inFlight: make(chan delivery, maxInFlight)}
		n.running.Go(func() { l.deliver(n.closed) })
		n.update(paths, func(p *path) { p.line = l })
	}
}

// Drop silently discards the matching packets of one direction, until heal is called. Links and other faults stay as they are.
func (n *Network) Drop(from, to Hosts, match Match) (heal func()) {
	return n.addFault(n.divert(from, to), &match)
}

// Cut is Drop in both directions.
func (n *Network) Cut(a, b Hosts, match Match) (heal func()) {
	return n.addFault(append(n.divert(a, b), n.divert(b, a)...), &match)
}

func (n *Network) addFault(paths []*path, fault *Match) (heal func()) {
	n.update(paths, func(p *path) { p.faults = append(p.faults, fault) })
	return func() {
		n.update(paths, func(p *path) { p.faults = slices.DeleteFunc(p.faults, func(m *Match) bool { return m == fault }) })
	}
}

// update changes all paths at the same moment.
func (n *Network) update(paths []*path, change func(*path)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range paths {
		change(p)
	}
}

// divert routes directions through the relay, and returns their paths.
func (n *Network) divert(from, to Hosts) (paths []*path) {
	for _, sender := range from {
		var routes []string
		n.mu.Lock()
		for _, receiver := range to {
			if sender == receiver {
				continue
			}
			d := direction{sender.IP, receiver.IP}
			if n.paths[d] == nil {
				n.paths[d] = &path{to: receiver}
				routes = append(routes, fmt.Sprintf("route add %s dev relay src %s", d.to, d.from))
			}
			paths = append(paths, n.paths[d])
		}
		n.mu.Unlock()
		if len(routes) > 0 {
			sender.configure(routes...)
		}
	}
	return paths
}
