package production

import (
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
