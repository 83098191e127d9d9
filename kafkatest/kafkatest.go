// Package kafkatest runs a real cluster inside a Go test: the same nodes as in production, on a disk in memory,
// ready in milliseconds and gone with the test.
//
//	func TestOrders(t *testing.T) {
//		c := kafkatest.Start(t)
//		c.CreateTopic("orders", 3)
//		client := c.Client(kgo.DefaultProduceTopic("orders"))
//		…
//	}
//
// Clients reach it through a loopback port (Addrs) or, faster, through Dialer; with InMemory also inside a
// testing/synctest bubble.
package kafkatest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server"
)

// Option changes the cluster that Start makes.
type Option func(*settings)

type settings struct {
	ofNodes     []nodeProperty
	brokers     int
	controllers int // the number of dedicated controllers; with 0, the brokers are controllers too
	inMemory    bool
	properties  [][2]string
	logLevel    slog.Level
	log         bool
	newDisk     func() *server.Disk
	ofServers   []server.Option
	addresses   []string // of the brokers; the others get free ports
}

type nodeProperty struct {
	node       int
	key, value string
}

// Brokers sets the number of nodes, one by default. Of several, each is a broker and a controller. Topics have one
// replica, whatever the number of brokers, unless a Property sets default.replication.factor.
func Brokers(n int) Option { return func(s *settings) { s.brokers = n } }

// Controllers sets the number of dedicated controller nodes. The other nodes are then only brokers, and their ids come first.
func Controllers(n int) Option { return func(s *settings) { s.controllers = n } }

// Property sets one of Kafka's broker properties on every node, such as num.partitions.
func Property(key, value string) Option {
	return func(s *settings) { s.properties = append(s.properties, [2]string{key, value}) }
}

// NodeProperty sets a property on one node, such as broker.rack.
func NodeProperty(node int, key, value string) Option {
	return func(s *settings) { s.ofNodes = append(s.ofNodes, nodeProperty{node, key, value}) }
}

// InMemory opens no port, so the cluster is reached only through Dialer, which Client uses. A testing/synctest bubble requires this option,
// because its clock does not advance while a goroutine waits for a socket.
func InMemory() Option { return func(s *settings) { s.inMemory = true } }

// Log writes the nodes' log lines of this level and above to the output of the test.
func Log(level slog.Level) Option {
	return func(s *settings) { s.log, s.logLevel = true, level }
}

// Cluster is a running cluster.
type Cluster struct {
	t   testing.TB
	set settings
	log *slog.Logger
	id  string // of a cluster of several nodes

	mu    sync.Mutex
	nodes []*node
}

// node is one node of a cluster, running or not.
type node struct {
	id      int
	disk    *server.Disk
	address string // of the clients' listener

	broker, controller bool

	server *server.Server // nil while it does not run
	gone   chan struct{}  // closed when a killed server has released its address; nil for none
	conns  []net.Conn     // to and from other nodes

	isolation isolation
}

// The listeners of a node. One that is alone has the first only.
const (
	clientListener     = "PLAINTEXT"
	controllerListener = "CONTROLLER"
)

// anyPort is the address of a node before its first start.
const anyPort = "127.0.0.1:0"

// Start runs a cluster until the test ends. It fails the test when the cluster does not come up.
func Start(t testing.TB, options ...Option) *Cluster {
	t.Helper()
	c := &Cluster{t: t, set: settings{brokers: 1, newDisk: server.NewMemoryDisk}, id: kafka.NewUUID().String(), log: slog.New(slog.DiscardHandler)}
	for _, o := range options {
		o(&c.set)
	}
	if c.set.brokers < 1 || c.set.brokers > 7 || c.set.controllers < 0 || c.set.controllers > 7 {
		t.Fatalf("kafkatest: Brokers(%d) and Controllers(%d): a cluster has one to seven nodes of a kind", c.set.brokers, c.set.controllers)
	}
	if c.set.log {
		c.log = slog.New(slog.NewTextHandler(&testWriter{t: t}, &slog.HandlerOptions{Level: c.set.logLevel}))
	}
	for i := range c.set.brokers + c.set.controllers {
		n := &node{id: i + 1, disk: c.set.newDisk(), address: c.firstAddress(i + 1), broker: i < c.set.brokers,
			controller: i >= c.set.brokers || c.set.controllers == 0}
		c.nodes = append(c.nodes, n)
	}
	c.start(c.nodes...)
	t.Cleanup(func() { c.stop(c.nodes...) })
	return c
}

// firstAddress returns the address of a node before its first start.
func (c *Cluster) firstAddress(id int) string {
	switch {
	case id <= len(c.set.addresses):
		return c.set.addresses[id-1]
	case c.set.inMemory && c.set.brokers+c.set.controllers > 1: // nothing is bound, so each needs a port of its own
		return fmt.Sprintf("127.0.0.1:%d", 9092+100*(id-1))
	}
	return anyPort
}

// start brings nodes up, all at once, on their disks as they are.
func (c *Cluster) start(nodes ...*node) {
	c.t.Helper()
	failures := make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
			defer cancel()
			failures[i] = c.startNode(ctx, n)
		})
	}
	wg.Wait()
	if err := errors.Join(failures...); err != nil {
		c.t.Fatalf("kafkatest: %v", err)
	}
}

func (c *Cluster) startNode(ctx context.Context, n *node) error {
	c.mu.Lock()
	address, gone, ofNodes := n.address, n.gone, c.set.ofNodes
	c.mu.Unlock()
	if gone != nil {
		<-gone
	}
	if address == anyPort && n.broker && !c.set.inMemory && runtime.GOOS == "linux" { // a stopped node keeps its port
		reserved, err := testrun.ReservePorts(c.t, 1)
		if err != nil {
			return fmt.Errorf("node %d: %w", n.id, err)
		}
		address = reserved[0]
	}
	properties := config.PropertiesOf(
		"process.roles", "broker,controller",
		"node.id", fmt.Sprint(n.id),
		"listeners", clientListener+"://"+address,
		"log.dirs", "/data",
		"memory.budget.bytes", fmt.Sprint(256<<20),
		"log.scrub.bytes.per.second", "0",
		"log.reserve.bytes", "0",
		"offsets.topic.replication.factor", "1",
		"transaction.state.log.replication.factor", "1", "transaction.state.log.min.isr", "1",
		"group.initial.rebalance.delay.ms", "0", // a test knows who belongs to its groups
	)
	if len(c.nodes) > 1 {
		var voters []string
		for _, other := range c.nodes {
			if other.controller {
				voters = append(voters, fmt.Sprintf("%d@%s", other.id, other.controllerAddress()))
			}
		}
		var roles, listeners []string
		if n.broker {
			roles, listeners = append(roles, "broker"), append(listeners, clientListener+"://"+address)
		}
		if n.controller {
			port := 0
			if c.set.inMemory { // as for the brokers
				port = 9093 + 100*(n.id-1)
			}
			roles, listeners = append(roles, "controller"), append(listeners, fmt.Sprintf("%s://127.0.0.1:%d", controllerListener, port))
		}
		properties.Set("process.roles", strings.Join(roles, ","))
		properties.Set("listeners", strings.Join(listeners, ","))
		properties.Set("controller.listener.names", controllerListener)
		properties.Set("default.replication.factor", "1")
		properties.Set("controller.quorum.voters", strings.Join(voters, ","))
	}
	for _, p := range c.set.properties {
		properties.Set(p[0], p[1])
	}
	for _, p := range ofNodes {
		if p.node == n.id {
			properties.Set(p.key, p.value)
		}
	}
	cfg, err := server.NewConfig(properties)
	if err != nil {
		return err
	}
	options := []server.Option{server.WithDisk(n.disk), server.AutoFormat(), server.WithLogger(c.log)}
	if len(c.nodes) > 1 {
		options = append(options, server.ForCluster(c.id), server.WithNetwork(func(ctx context.Context, address string) (net.Conn, error) { return c.connect(ctx, n, address) }))
	}
	if c.set.inMemory {
		options = append(options, server.WithoutSockets())
	}
	s, err := server.New(cfg, append(options, c.set.ofServers...)...)
	if err != nil {
		return err
	}
	c.mu.Lock()
	n.server = s // the others may reach it from now on
	c.mu.Unlock()
	err = s.Start(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		n.server = nil
		return fmt.Errorf("node %d does not start: %w", n.id, err)
	}
	if n.broker {
		n.address = s.Addr(clientListener).String() // the same one after a restart
	}
	return nil
}

// controllerAddress is what the other nodes call the node's controller. Only connect knows the name.
func (n *node) controllerAddress() string { return fmt.Sprintf("node-%d:9093", n.id) }

// connect connects one node, or nil for a client, with the listener of another, inside the process. A node that does not run refuses.
func (c *Cluster) connect(ctx context.Context, from *node, address string) (net.Conn, error) {
	refused := &net.OpError{Op: "dial", Net: "memory", Err: fmt.Errorf("no node at %s: %w", address, syscall.ECONNREFUSED)}
	c.mu.Lock()
	var to *node
	listener := ""
	for _, n := range c.nodes {
		switch {
		case n.server == nil || from != nil && from.server == nil:
		case n.controller && len(c.nodes) > 1 && (address == n.controllerAddress() || address == addressOf(n.server, controllerListener)):
			to, listener = n, controllerListener
		case n.broker && address == n.address:
			to, listener = n, clientListener
		}
	}
	var s *server.Server
	if to != nil {
		s = to.server
	}
	c.mu.Unlock()
	if s == nil {
		return nil, refused
	}
	conn, err := s.Dial(ctx, listener)
	if err != nil {
		return nil, fmt.Errorf("%w: %v", refused, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if to.server != s || from != nil && from.server == nil { // killed meanwhile
		conn.Close()
		return nil, refused
	}
	if from == nil {
		to.conns = append(to.conns, conn)
		return conn, nil
	}
	kept := conn
	if from != to {
		if from.isolation.blocks(listener) || to.isolation.blocks(listener) {
			conn.Close()
			return nil, &net.OpError{Op: "dial", Net: "memory", Err: fmt.Errorf("no route to %s: %w", address, syscall.EHOSTUNREACH)}
		}
		kept = peerConn{conn, listener}
	}
	to.conns = append(to.conns, kept)
	from.conns = append(from.conns, kept)
	return conn, nil
}

// addressOf returns where a listener is bound, "" when the node has none of that name or is only starting.
func addressOf(s *server.Server, listener string) string {
	if a := s.Addr(listener); a != nil {
		return a.String()
	}
	return ""
}

// stop closes nodes, all at once, and waits until nothing of them is left.
func (c *Cluster) stop(nodes ...*node) {
	c.t.Helper()
	var wg sync.WaitGroup
	for _, n := range nodes {
		c.mu.Lock()
		s := n.server
		c.mu.Unlock()
		if s == nil {
			continue
		}
		wg.Go(func() {
			failure := s.Err()
			ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
			defer cancel()
			if err := s.Close(ctx); err != nil && failure == nil {
				c.t.Errorf("kafkatest: node %d does not stop cleanly: %v", n.id, err)
			}
			if failure != nil {
				c.t.Errorf("kafkatest: node %d failed: %v", n.id, failure)
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			n.server, n.conns = nil, nil
		})
	}
	wg.Wait()
}

// Restart stops the cluster cleanly and starts it again, on the same disks and at the same addresses.
func (c *Cluster) Restart() {
	c.t.Helper()
	c.stop(c.nodes...)
	c.start(c.nodes...)
}

// Crash cuts the power of the whole cluster and starts it again: of what was not synced the seed decides what survived.
func (c *Cluster) Crash(seed uint64) {
	c.t.Helper()
	after := make([]*server.Disk, len(c.nodes))
	for i, n := range c.nodes {
		after[i] = n.disk.PowerOff(seed + uint64(i)<<32)
	}
	var ended sync.WaitGroup
	for i, n := range c.nodes {
		c.mu.Lock()
		s, conns := n.server, n.conns
		n.server, n.conns, n.disk = nil, nil, after[i]
		c.mu.Unlock()
		if s == nil {
			continue
		}
		for _, conn := range conns {
			conn.Close()
		}
		ended.Go(func() { // it fails for want of its disk, which is no fault of the test
			ctx, cancel := context.WithCancel(context.Background())
			cancel() // a node without power hands over nothing
			s.Close(ctx)
		})
	}
	ended.Wait()
	c.start(c.nodes...)
}

// node returns the node of an id, from 1 on.
func (c *Cluster) node(id int) *node {
	c.t.Helper()
	if id < 1 || id > len(c.nodes) {
		c.t.Fatalf("kafkatest: there is no node %d; the cluster has %d", id, len(c.nodes))
	}
	return c.nodes[id-1]
}

// StopNode stops one node cleanly. Ids begin with 1.
func (c *Cluster) StopNode(id int) {
	c.t.Helper()
	c.stop(c.node(id))
}

// StartNode starts a node again that was stopped or killed.
func (c *Cluster) StartNode(id int) {
	c.t.Helper()
	c.start(c.node(id))
}

// AddBroker starts one more node that is a broker alone, and returns its id. The cluster must have been started with several nodes. It gives the
// new broker its share of the replicas, unless balance.mode is off.
func (c *Cluster) AddBroker() int {
	c.t.Helper()
	if len(c.nodes) == 1 {
		c.t.Fatal("kafkatest: AddBroker: a node that was started alone has no listener for others; start the cluster with Brokers or Controllers")
	}
	n := &node{id: len(c.nodes) + 1, disk: c.set.newDisk(), address: c.firstAddress(len(c.nodes) + 1), broker: true}
	c.mu.Lock()
	c.nodes = append(c.nodes, n)
	c.mu.Unlock()
	c.start(n)
	return n.id
}

// KillNode ends a node as kill -9 does: for the others its connections end from one moment to the next, and it refuses new ones. What
// it has written stays. A client that came to its port, rather than by Dialer, may get an answer a moment longer, but nothing is stored for it.
func (c *Cluster) KillNode(id int) {
	c.t.Helper()
	n := c.node(id)
	c.mu.Lock()
	s, conns := n.server, n.conns
	n.server, n.conns = nil, nil
	c.mu.Unlock()
	if s == nil {
		c.t.Fatalf("kafkatest: node %d does not run", id)
	}
	for _, conn := range conns {
		conn.Close()
	}
	n.disk = n.disk.Killed() // after the last answer
	done := make(chan struct{})
	c.mu.Lock()
	n.gone = done
	c.mu.Unlock()
	go func() { // nobody hears it any more
		defer close(done)
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		s.Close(ctx)
	}()
	c.t.Cleanup(func() { <-done })
}

// Server returns the first node, for tests of the node itself.
func (c *Cluster) Server() *server.Server { return c.Node(1) }

// Node returns the server of a node; nil while it does not run.
func (c *Cluster) Node(id int) *server.Server {
	c.t.Helper()
	n := c.node(id)
	c.mu.Lock()
	defer c.mu.Unlock()
	return n.server
}

// Addrs returns host:port of every broker on loopback, in the order of their ids.
func (c *Cluster) Addrs() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var all []string
	for _, n := range c.nodes {
		if n.broker {
			all = append(all, n.address)
		}
	}
	return all
}

// Dialer returns a function that connects to the cluster inside the process, with the signature of
// net.Dialer.DialContext; the address is one of Addrs, or of what a client was told by the cluster.
func (c *Cluster) Dialer() func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := c.connect(ctx, nil, address)
		if err != nil {
			return nil, &net.OpError{Op: "dial", Net: network, Err: fmt.Errorf("the cluster has no node at %s: %w", address, err)}
		}
		return conn, nil
	}
}

// KafkaOpts returns what a franz-go client needs to reach the cluster.
func (c *Cluster) KafkaOpts() []kgo.Opt {
	return []kgo.Opt{kgo.SeedBrokers(c.Addrs()...), kgo.Dialer(c.Dialer())}
}

// Client makes a franz-go client of the cluster, closed with the test.
func (c *Cluster) Client(options ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	client, err := kgo.NewClient(append(c.KafkaOpts(), options...)...)
	if err != nil {
		c.t.Fatalf("kafkatest: %v", err)
	}
	c.t.Cleanup(client.Close)
	return client
}

// testWriter puts log lines into the output of a test, for as long as the test runs.
type testWriter struct {
	t  testing.TB
	mu sync.Mutex
}

func (w *testWriter) Write(line []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.t.Context().Err() == nil { // after the test t.Log panics
		w.t.Logf("%s", bytes.TrimRight(line, "\n"))
	}
	return len(line), nil
}
