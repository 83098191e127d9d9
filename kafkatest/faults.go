package kafkatest

import (
	"context"
	"net"

	"github.com/millrace-io/millrace/server"
)

// BreakableDisks gives each node a disk that the test can stall, fail and fill: see Disk.
func BreakableDisks() Option { return func(s *settings) { s.newDisk = server.NewBreakableDisk } }

// ServerOptions passes options to the server of every node.
func ServerOptions(options ...server.Option) Option {
	return func(s *settings) { s.ofServers = append(s.ofServers, options...) }
}

// Addresses sets host:port of the brokers, in the order of their ids, those of AddBroker included. Two clusters in memory need it to
// have different addresses.
func Addresses(addresses ...string) Option { return func(s *settings) { s.addresses = addresses } }

// Disk returns the disk of a node. KillNode, Crash and ReplaceDisk give the node another one.
func (c *Cluster) Disk(id int) *server.Disk {
	c.t.Helper()
	return c.node(id).disk
}

// ReplaceDisk gives an empty disk to a node that does not run.
func (c *Cluster) ReplaceDisk(id int) {
	c.t.Helper()
	if c.Node(id) != nil {
		c.t.Fatalf("kafkatest: node %d runs", id)
	}
	c.node(id).disk = c.set.newDisk()
}

// SetProperty sets a property of a node, from its next start on.
func (c *Cluster) SetProperty(id int, key, value string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	NodeProperty(id, key, value)(&c.set)
}

// LaunchNode is StartNode for a start that may hang or fail. It returns at once. The function that it returns waits for the outcome,
// and abandons the start if ctx ends first.
func (c *Cluster) LaunchNode(id int) (wait func(ctx context.Context) error) {
	c.t.Helper()
	n := c.node(id)
	starting, abandon := context.WithCancel(c.t.Context())
	done := make(chan struct{})
	var err error
	go func() {
		defer close(done)
		defer abandon()
		err = c.startNode(starting, n)
	}()
	c.t.Cleanup(func() { <-done })
	return func(ctx context.Context) error {
		defer context.AfterFunc(ctx, abandon)()
		<-done
		return err
	}
}

// isolation says which connections with other nodes a node cannot have.
type isolation int

const (
	fromNothing isolation = iota
	fromBrokers
	fromAll
)

// blocks reports whether a connection to a listener is impossible.
func (i isolation) blocks(listener string) bool {
	return i == fromAll || i == fromBrokers && listener == clientListener
}

// peerConn is a connection between two nodes.
type peerConn struct {
	net.Conn
	listener string
}

// CutNode cuts the network between a node and all other nodes. Clients still reach the node.
func (c *Cluster) CutNode(id int) {
	c.t.Helper()
	c.isolate(id, fromAll)
}

// CutReplication cuts the network between a broker and the other brokers. Controllers and clients still reach it.
func (c *Cluster) CutReplication(id int) {
	c.t.Helper()
	c.isolate(id, fromBrokers)
}

// RejoinNode ends CutNode and CutReplication.
func (c *Cluster) RejoinNode(id int) {
	c.t.Helper()
	c.isolate(id, fromNothing)
}

func (c *Cluster) isolate(id int, i isolation) {
	c.t.Helper()
	n := c.node(id)
	c.mu.Lock()
	defer c.mu.Unlock()
	n.isolation = i
	for _, conn := range n.conns {
		if peer, ok := conn.(peerConn); ok && i.blocks(peer.listener) {
			peer.Close()
		}
	}
}
