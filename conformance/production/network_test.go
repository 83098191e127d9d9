package production

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/apart"
	"github.com/millrace-io/millrace/conformance/process"
)

var (
	betweenNodes = apart.Link{RoundTrip: time.Millisecond}
	betweenSites = apart.Link{RoundTrip: 100 * time.Millisecond}
)

// maxHosts is the number of the network's addresses that the certificates name.
const maxHosts = 32

// network has a host for each node. Applications, databases and HTTP services run on its local host, which is close to every site.
// It is nil for tests on loopback. A process with a network runs only one test.
var network *apart.Network

// inNetwork is apart.Run, and puts the test's sites on a network. The binaries must have been built.
func inNetwork(t *testing.T) bool {
	if !apart.Run(t) {
		return false
	}
	t.Setenv("TIMED_OUT", "") // CI must not repeat a rehearsal: a timeout may be the outage that it looks for
	network = apart.NewNetwork(t)
	return true
}

// place gives a node its host and its addresses.
func (s *site) place(m *member) {
	if network != nil {
		m.host = network.AddHost()
		s.hosts = append(s.hosts, m.host)
		network.Connect(apart.Hosts{m.host}, s.hosts, betweenNodes)
		network.Connect(apart.Hosts{m.host}, network.Except(append(apart.Hosts{network.Local}, s.hosts...)...), betweenSites)
	}
	for i, address := range []*string{&m.clients, &m.peers, &m.controller, &m.address} {
		if m.host == nil {
			*address = process.FreeAddr(s.t)
		} else {
			*address = m.host.Addr(9092 + i)
		}
	}
}

// inside runs a command on a host of the site, so that the other sites are far from it.
func (s *site) inside(command func() (string, error)) (output string, err error) {
	s.hosts[0].Do(func() { output, err = command() })
	return output, err
}

// checkDistances measures the round trip between each two nodes of the sites.
func checkDistances(a, b *site) {
	hosts := slices.Concat(a.hosts, b.hosts)
	for i, from := range hosts {
		for _, to := range hosts[:i] {
			want := betweenSites.RoundTrip
			if slices.Contains(a.hosts, from) == slices.Contains(a.hosts, to) {
				want = betweenNodes.RoundTrip
			}
			// A busy machine can only lengthen a round trip, so a long one is measured again.
			a.await("the round trip has its length", func() error {
				got := roundTrip(a.t, from, to)
				if got < want {
					a.t.Fatalf("%s is %v from %s, want %v", from.IP, got, to.IP, want)
				}
				if got > want+betweenSites.RoundTrip/2 {
					return fmt.Errorf("%s is %v from %s, want %v", from.IP, got, to.IP, want)
				}
				return nil
			})
		}
	}
}

// roundTrip returns the time that a host takes to refuse a connection.
func roundTrip(t *testing.T, from, to *apart.Host) (elapsed time.Duration) {
	const closedPort = 9091
	from.Do(func() {
		start := time.Now()
		_, err := net.DialTimeout("tcp", to.Addr(closedPort), timeout)
		elapsed = time.Since(start)
		if !errors.Is(err, syscall.ECONNREFUSED) {
			t.Fatalf("%s has not refused the connection: %v", to.IP, err)
		}
	})
	return elapsed
}
