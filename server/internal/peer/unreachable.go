package peer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/logthrottle"
)

// failureKind is a kind of reason why connections to a node fail. Callers retry at once, so each is logged once for a node.
type failureKind int

const (
	noResponse failureKind = iota
	noLogin
	wrongNode
	notAdmitted
)

var obstacles = [...]struct {
	message string
	timeout time.Duration
}{
	noResponse:  {"cannot connect to another node; retrying. Check that it is running, and the network to it", logthrottle.GracePeriod},
	noLogin:     {"authentication with another node failed; check the SASL credentials and TLS certificates of both", 0},
	wrongNode:   {"a wrong node answers at another node's address; check advertised.listeners and the voters", 0},
	notAdmitted: {"this node refuses to connect to another node, whose release is not supported", 0},
}

// Failure is the last attempt to connect to a node.
type Failure struct {
	Node int32
	At   Endpoint
	Err  error
	// Rejected says that a process answered, but authentication failed, it is another node, or Options.Admit refused it.
	Rejected bool
}

// dialFailures are the attempts to connect to a node since the last one that worked.
type dialFailures struct {
	streaks [len(obstacles)]logthrottle.Streak
	last    Failure
	lastAt  time.Time
}

// failureRetention is how long a failed attempt counts. A node that is still needed is dialed again within that time.
const failureRetention = dialTimeout + 10*time.Second

// Failures returns the nodes that the pool is failing to connect to, in no order.
func (p *Pool) Failures() (failures []Failure) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, f := range p.failing {
		if time.Since(f.lastAt) < failureRetention {
			failures = append(failures, f.last)
		}
	}
	return failures
}

// noteDial logs the outcome of a connection attempt, unless it only repeats the last one.
func (p *Pool) noteDial(node int32, at Endpoint, kind failureKind, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return
	}
	streaks := p.failing[node].streaks
	if err != nil {
		streaks[kind].Fail(p.o.Log, obstacles[kind].timeout, obstacles[kind].message, "node", node, "address", at, "err", err)
		p.failing[node] = dialFailures{streaks, Failure{node, at, err, kind != noResponse}, time.Now()}
		return
	}
	for i := range streaks {
		streaks[i].End(p.o.Log, "connected to another node again", "node", node, "address", at)
	}
	delete(p.failing, node)
}

// Stranger asks a node that has refused this one's cluster id for its own, and returns an error that names both.
func (p *Pool) Stranger(ctx context.Context, node int32, lane Lane) error {
	c, err := p.connection(ctx, address{node, lane})
	if err != nil {
		return err
	}
	return kafka.InconsistentClusterID.Errorf("%v", p.identify(ctx, c))
}

// identify says how the node behind a connection differs from the expected one.
func (p *Pool) identify(ctx context.Context, c *conn) error {
	for _, endpointType := range []int8{2, 1} { // a controller's listener, then a broker's
		r, ok := c.roundTrip(ctx, 1, &wire.DescribeClusterRequest{EndpointType: endpointType}).(*wire.DescribeClusterResponse)
		switch {
		case !ok || r.ErrorCode != kafka.None:
		case r.ClusterID == p.o.ClusterID:
			return errors.New("the address belongs to another node of this cluster")
		default:
			return fmt.Errorf("the node there belongs to the cluster %s, and this node to the cluster %s", r.ClusterID, p.o.ClusterID)
		}
	}
	return fmt.Errorf("the address belongs to another node, or to a cluster other than %s", p.o.ClusterID)
}

// roundTrip sends a request in a version and returns its response, or nil.
func (c *conn) roundTrip(ctx context.Context, version int16, request wire.Message) wire.Message {
	results := make(chan wire.Message, 1)
	if c.sendIn(ctx.Done(), version, request, nil, func(r result) { results <- r.response }) != nil {
		return nil
	}
	select {
	case response := <-results:
		return response
	case <-ctx.Done():
		return nil
	}
}
