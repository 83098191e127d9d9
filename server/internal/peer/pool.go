package peer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Lane selects one of several connections to the same node. A request waits for the responses to the earlier requests in its lane.
type Lane int

// The lanes. Each fetcher uses Fetching + its number.
const (
	Requests   Lane = iota // requests that are answered as soon as they are decided
	Heartbeats             // only heartbeats, so that none waits behind another request
	Metadata               // fetches of the metadata log, which wait for new records
	// frames is the lane of the persistent connection that Send uses.
	frames
	Probes        // requests for the current leader, which must not wait behind a waiting fetch
	Fetching Lane = 100
)

// Options identify this node, and say how the other nodes are found.
type Options struct {
	NodeID int32
	// ClusterID is sent on each new connection, with the id of the node that is expected there (KIP-1242). A node with another id or cluster
	// refuses the connection. If ClusterID is "", neither is sent.
	ClusterID string
	// Network defaults to TCP. Lookup finds the addresses of a host, and defaults to the machine's resolver.
	Network Network
	Lookup  func(ctx context.Context, host string) (addresses []string, err error)
	// Locate returns where a node listens; false when that is not known. It is asked for each new connection.
	Locate func(node int32) (Endpoint, bool)
	// Enter does the TLS handshake and the SASL authentication on a new connection. inside is the connection to use for requests. until is when
	// the SASL session expires and a new connection replaces this one, or zero for never. Enter is nil if the other nodes require neither.
	Enter func(ctx context.Context, nc net.Conn, at Endpoint) (inside net.Conn, until time.Time, err error)
	// Admit decides whether a new connection is used. It gets the features that the other node supports, with those that it hides from
	// clients. nil admits every node.
	Admit func(features []wire.ApiVersionsResponseSupportedFeatures) error
	// ClientID is "node-N" unless set. DialTimeout bounds a connection attempt, including authentication and the negotiation of API versions; the
	// default is 2 s.
	ClientID    string
	DialTimeout time.Duration
	// StallLimit lets a response that is still arriving at its deadline continue, until no byte has arrived for this long. If it is 0, only Fetch
	// responses may continue, with a limit of 2 s.
	StallLimit time.Duration
	// Lend provides the memory for Borrow. If it is nil, the pool allocates each response.
	Lend Lender
	Log  *slog.Logger
}

// Pool is this node's connections to the others. Its methods are safe for concurrent use.
type Pool struct {
	o        Options
	clientID string
	ctx      context.Context
	cancel   context.CancelFunc
	wg       sync.WaitGroup
	// exclusive has a token for each call of CallExclusive that is under way.
	exclusive chan struct{}

	mu     sync.Mutex
	closed bool
	// failing has the nodes to which the last connection attempt failed.
	failing map[int32]dialFailures
	slots   map[address]*slot
	// keepers has the persistent connection to each node, for Send and Watch.
	keepers map[int32]*persistentConn
	names   map[string]*resolvedAddresses // see reach
	// taken says which lanes of CallExclusive are in use.
	taken [exclusiveLanes]bool
}

// address is a node and a lane.
type address struct {
	node int32
	lane Lane
}

// slot holds the connection of one address. Only the holder of its token may dial.
type slot struct {
	token chan struct{}
	mu    sync.Mutex
	conn  *conn
}

// dialTimeout bounds a connection attempt, the agreement on versions included.
const dialTimeout = 2 * time.Second

// New makes a pool. It dials when something is to be sent.
func New(o Options) *Pool {
	if o.Network == nil {
		o.Network = TCP
	}
	if o.Lookup == nil {
		o.Lookup = net.DefaultResolver.LookupHost
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	p := &Pool{o: o, clientID: cmp.Or(o.ClientID, fmt.Sprintf("node-%d", o.NodeID)), slots: make(map[address]*slot), keepers: make(map[int32]*persistentConn), names: make(map[string]*resolvedAddresses)}
	p.failing = make(map[int32]dialFailures)
	p.exclusive = make(chan struct{}, exclusiveLanes)
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return p
}

// errClosed is returned by a closed pool.
var errClosed = kafka.NetworkException.Errorf("this node is stopping")

// Call sends a request and returns its response, in the highest version that both nodes have. An error that carries
// NETWORK_EXCEPTION says that there is no response; the other node may have done what was asked all the same. Errors in the
// response are left to the caller. The response to a Fetch that is arriving at the deadline is awaited while its bytes keep coming.
// A call waits for a free slot of its connection until ctx ends, so a caller may fan out to any number of calls.
func (p *Pool) Call(ctx context.Context, to int32, lane Lane, request wire.Message) (wire.Message, error) {
	r := p.call(ctx, to, lane, request, nil)
	return r.response, r.err
}

func (p *Pool) call(ctx context.Context, to int32, lane Lane, request wire.Message, lend Lender) result {
	results := make(chan result, 1)
	begun := time.Now()
	c, err := p.connection(ctx, address{to, lane})
	for ; err == nil; c, err = p.connection(ctx, address{to, lane}) {
		if ctx.Err() != nil {
			return result{err: kafka.NetworkException.Errorf("%s was cancelled before it was sent to node %d: %v",
				request.Info().Name, to, context.Cause(ctx))}
		}
		if err = c.send(ctx.Done(), request, lend, func(r result) { results <- r }); err != errRetired { // between the two lines above
			break
		}
	}
	if err == errFull {
		return c.abandon(ctx, address{to, lane}, request, begun)
	}
	if err != nil {
		return result{err: err}
	}
	select {
	case r := <-results:
		return r
	case <-ctx.Done():
		_, fetches := request.(*wire.FetchRequest)
		if (fetches || p.o.StallLimit > 0) && errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
			if r, ok := c.awaitArriving(results, cmp.Or(p.o.StallLimit, stallLimit)); ok {
				return r
			}
		}
		if lend != nil {
			go func() { // ends with the connection at the latest
				if late := <-results; late.err == nil {
					late.release()
				}
			}()
		}
		return c.abandon(ctx, address{to, lane}, request, begun)
	}
}

// abandon ends a call whose context has ended. A connection that brought nothing since the call began may lead nowhere, as after a cut
// of the network, so the next request makes a new one.
func (c *conn) abandon(ctx context.Context, to address, request wire.Message, begun time.Time) result {
	why := context.Cause(ctx)
	if to.lane.exclusive() || (errors.Is(why, context.DeadlineExceeded) || errors.Is(why, errElsewhere)) && c.deafSince(begun) {
		c.reset(errors.New("the node does not respond"))
	}
	return result{err: kafka.NetworkException.Errorf("node %d did not answer %s in time: %v", to.node, request.Info().Name, why)}
}

// Connected reports whether there is a connection to a node in a lane now.
func (p *Pool) Connected(node int32, lane Lane) bool {
	p.mu.Lock()
	s := p.slots[address{node, lane}]
	p.mu.Unlock()
	if s == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.conn != nil && !s.conn.over()
}

// connection returns the connection of an address, and dials if necessary.
func (p *Pool) connection(ctx context.Context, a address) (*conn, error) {
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		return nil, errClosed
	}
	s := p.slots[a]
	if s == nil {
		s = &slot{token: make(chan struct{}, 1)}
		p.slots[a] = s
	}
	p.mu.Unlock()
	if c := s.live(); c != nil {
		return c, nil
	}
	select {
	case s.token <- struct{}{}:
		defer func() { <-s.token }()
	case <-ctx.Done():
		return nil, kafka.NetworkException.Errorf("no connection to node %d in time: %v", a.node, context.Cause(ctx))
	case <-p.ctx.Done():
		return nil, errClosed
	}
	if c := s.live(); c != nil { // another caller has made it
		return c, nil
	}
	c, err := p.dial(ctx, a.node)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	s.conn = c
	s.mu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed { // Close has looked at the slots already, perhaps
		c.close(net.ErrClosed)
		return nil, errClosed
	}
	return c, nil
}

func (s *slot) live() *conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conn != nil && s.conn.outdated() {
		s.conn.retire()
		s.conn = nil
	}
	if s.conn != nil && s.conn.over() {
		s.conn = nil
	}
	return s.conn
}

func (c *conn) over() bool {
	select {
	case <-c.ended:
		return true
	default:
		return false
	}
}

// dial connects to a node and asks for its versions.
func (p *Pool) dial(ctx context.Context, node int32) (*conn, error) {
	at, ok := p.o.Locate(node)
	if !ok {
		return nil, kafka.NetworkException.Errorf("the address of node %d is not known", node)
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(p.o.DialTimeout, dialTimeout))
	defer cancel()
	stop := context.AfterFunc(p.ctx, cancel)
	defer stop()
	fail := func(kind failureKind, err error) error {
		if !errors.Is(ctx.Err(), context.Canceled) {
			p.noteDial(node, at, kind, err)
		}
		if node < 0 { // it is not known which node listens there
			return &dialError{kafka.NetworkException.Errorf("cannot connect to %s: %v", at, err), err}
		}
		return &dialError{kafka.NetworkException.Errorf("cannot connect to node %d at %s: %v", node, at, err), err}
	}
	nc, err := p.reach(ctx, at)
	if err != nil {
		return nil, fail(noResponse, err)
	}
	socket := nc
	var until time.Time
	if p.o.Enter != nil {
		inside, good, err := p.o.Enter(ctx, nc, at)
		if err != nil {
			nc.Close()
			return nil, fail(noLogin, err)
		}
		nc, until = inside, good
	}
	c := newConn(nc, p.clientID)
	c.socket, c.until = socket, until
	admit := p.probeFeatures(ctx, c)
	request := wire.NewApiVersionsRequest()
	request.ClientSoftwareName, request.ClientSoftwareVersion = "millrace", "1"
	if p.o.ClusterID != "" && node >= 0 { // below 0 it is not known which node listens there
		request.ClusterID, request.NodeID = &p.o.ClusterID, node // KIP-1242
	}
	if err = c.requestVersions(ctx, request, request.Info().MaxVersion); err == kafka.UnsupportedVersion {
		err = c.requestVersions(ctx, request, 0) // an older release of Apache Kafka; all of them answer version 0
	}
	kind := noResponse
	if err == kafka.RebootstrapRequired {
		// A name may lead to the former address of a node for a while, where another one listens by now.
		p.forget(at.Host)
		kind, err = wrongNode, p.identify(ctx, c)
	}
	if err == nil {
		kind, err = admit()
	}
	if err != nil {
		c.close(err)
		<-c.done
		return nil, fail(kind, err)
	}
	p.noteDial(node, at, noResponse, nil)
	return c, nil
}

// requestVersions sends ApiVersions in a version, and takes over the answer.
func (c *conn) requestVersions(ctx context.Context, request *wire.ApiVersionsRequest, version int16) error {
	results := make(chan error, 1)
	err := c.sendIn(ctx.Done(), version, request, nil, func(r result) {
		if r.err == nil {
			r.err = c.agree(r.response.(*wire.ApiVersionsResponse))
		}
		results <- r.err
	})
	if err != nil {
		return err
	}
	select {
	case err = <-results:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// agree takes over which versions the other node has.
func (c *conn) agree(r *wire.ApiVersionsResponse) error {
	if r.ErrorCode != kafka.None {
		return r.ErrorCode
	}
	c.versions = make(map[wire.APIKey]int16, len(r.ApiKeys))
	for _, theirs := range r.ApiKeys {
		if ours, ok := wire.Lookup(wire.APIKey(theirs.ApiKey)); ok && theirs.MinVersion <= ours.MaxVersion {
			c.versions[ours.Key] = min(ours.MaxVersion, theirs.MaxVersion)
		}
	}
	return nil
}

// dialError carries NETWORK_EXCEPTION and the network's own error.
type dialError struct{ coded, cause error }

func (e *dialError) Error() string   { return e.coded.Error() }
func (e *dialError) Unwrap() []error { return []error{e.coded, e.cause} }

// Close ends all connections and waits for what the pool has started.
func (p *Pool) Close() {
	p.mu.Lock()
	p.closed = true
	slots := p.slots
	p.mu.Unlock()
	p.cancel()
	p.wg.Wait()
	for _, s := range slots {
		s.mu.Lock()
		c := s.conn
		s.mu.Unlock()
		if c != nil {
			c.close(net.ErrClosed)
			<-c.done
		}
	}
}
