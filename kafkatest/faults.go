package kafkatest

import (
	"context"
	"fmt"
	"net"

	"github.com/millrace-io/millrace/internal/system/testhooks"
	"github.com/millrace-io/millrace/server"
)

var servers = testhooks.OfServer.(testhooks.Server[*server.Disk, server.Option, *server.Server])

func init() {
	testhooks.OfKafkatest = testhooks.Kafkatest[Option, *Cluster]{
		NewDisk: func() testhooks.Disk { return servers.Faults(servers.NewDisk()) },
		With:    withSetup,
		Control: func(c *Cluster) testhooks.Cluster { return rigged{c} },
	}
}

func withSetup(setup testhooks.Setup) Option {
	return func(s *settings) {
		s.newDisk, s.addresses = servers.NewDisk, setup.Addresses
		s.ofServers = append(s.ofServers, servers.Surround(setup.Surroundings))
	}
}

// rigged is the testhooks.Cluster of a cluster.
type rigged struct{ *Cluster }

func (c rigged) Disk(id int) testhooks.Disk {
	c.t.Helper()
	return servers.Faults(c.node(id).disk)
}

func (c rigged) DialHTTP(ctx context.Context, id int) (net.Conn, error) {
	s := c.Node(id)
	if s == nil {
		return nil, fmt.Errorf("node %d does not run", id)
	}
	return servers.DialHTTP(ctx, s)
}

func (c rigged) ReplaceDisk(id int) {
	c.t.Helper()
	if c.Node(id) != nil {
		c.t.Fatalf("kafkatest: node %d runs", id)
	}
	c.node(id).disk = c.set.newDisk()
}

func (c rigged) SetProperty(id int, key, value string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	NodeProperty(id, key, value)(&c.set)
}

func (c rigged) LaunchNode(id int) (wait func(ctx context.Context) error) {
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

func (c rigged) IsolateNode(id int) {
	c.t.Helper()
	c.isolate(id, fromAll)
}

func (c rigged) IsolateReplication(id int) {
	c.t.Helper()
	c.isolate(id, fromBrokers)
}

func (c rigged) RejoinNode(id int) {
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
