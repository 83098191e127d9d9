package faults_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/apart"
)

// network has a host for each node. The clients run on its local host.
type network struct {
	*apart.Network
	host map[int]*apart.Host
}

func address(node int) string { return fmt.Sprintf("10.77.0.%d", node) }

func newNetwork(t *testing.T) *network {
	return &network{apart.NewNetwork(t), map[int]*apart.Host{}}
}

func (n *network) hosts(ids ...int) (hosts apart.Hosts) {
	for _, id := range ids {
		hosts = append(hosts, n.host[id])
	}
	return hosts
}

// isolate cuts a node off from all others and from the clients.
func (n *network) isolate(id int) (heal func()) {
	return n.Cut(n.hosts(id), n.Except(n.host[id]), apart.All)
}

// mute drops what a node sends to others. What they send still arrives.
func (n *network) mute(id int, others ...int) (heal func()) {
	return n.Drop(n.hosts(id), n.hosts(others...), apart.All)
}

// relayedBytes returns what a node's host has received from the hosts to which it has a link or has had a fault.
func (n *network) relayedBytes(t *testing.T, id int) (received int64) {
	n.host[id].Do(func() {
		devices, err := os.ReadFile("/proc/thread-self/net/dev")
		require(t, err)
		_, counters, _ := strings.Cut(string(devices), "relay:")
		_, err = fmt.Sscan(counters, &received)
		require(t, err)
	})
	return received
}
