package peer

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

const (
	// maxInFlight bounds the requests of one connection that wait for their responses.
	maxInFlight = 64
	// writeTimeout bounds a write: a node that reads nothing for so long is as good as gone.
	writeTimeout = 5 * time.Second
	// stallLimit is how long a response that is past its deadline may go without receiving a byte.
	stallLimit = 2 * time.Second
)

// whole is the value of conn.missing for a response that has arrived and is not yet handed to its caller.
const whole = -1

// errRetired says that another connection has replaced this one.
var errRetired = errors.New("the SASL session has expired")

// errFull says that maxInFlight requests wait for their responses.
var errFull = errors.New("too many requests wait for a response of this node")

// conn is one connection. Its reader is a goroutine of its own, so an end of the connection is noticed at once.
type conn struct {
	nc       net.Conn
	in       *bufio.Reader // of nc; a small response takes one read
	socket   net.Conn      // below TLS; set before the connection is used
	clientID string
	versions map[wire.APIKey]int16 // the highest that both sides have; set before the connection is used
	until    time.Time             // when the SASL session expires, or zero; set before the connection is used

	// missing is how many bytes of the response that is being read have yet to arrive. It is the constant whole once all have arrived, and 0
	// between responses.
	missing atomic.Int64

	// inFlight has a token for each request that is being sent or waits for its response. Callers get their tokens in order.
	inFlight chan struct{}

	writing sync.Mutex // held over a write; taken before mu

	mu      sync.Mutex
	next    int32      // correlation id
	waiting []*request // sent and not answered, in order
	heard   time.Time  // when the last response came
	failure error      // why the connection has ended
	retired bool       // it takes no more requests, and ends with the last response

	ended chan struct{} // closed when failure is set
	done  chan struct{} // closed when the reader has returned
}

// request is a request that was sent.
type request struct {
	key      wire.APIKey
	version  int16
	id       int32
	sent     time.Time
	lend     Lender       // for the response; may be nil
	onResult func(result) // called once, from the reader; it must not block
}

// result is the outcome of a request.
type result struct {
	response wire.Message
	release  func() // returns the memory of the response; nil if err is set
	err      error
}

func newConn(nc net.Conn, clientID string) *conn {
	c := &conn{nc: nc, in: bufio.NewReader(nc), clientID: clientID, ended: make(chan struct{}), done: make(chan struct{})}
	c.inFlight = make(chan struct{}, maxInFlight)
	go c.read()
	return c
}

// version returns the version to send a request in.
func (c *conn) version(m wire.Message) (int16, error) {
	info := m.Info()
	key := wire.APIKey(info.Type)
	if key >= wire.FirstPrivate || key == wire.KeyApiVersions { // the first are not listed, the second asks for the list
		return info.MaxVersion, nil
	}
	highest, ok := c.versions[key]
	if !ok || highest < key.Baseline() {
		return 0, kafka.UnsupportedVersion.Errorf("%s supports no version of %s that this node supports", c.nc.RemoteAddr(), key)
	}
	return min(highest, info.MaxVersion), nil
}

// noWait makes send fail at once on a full connection.
var noWait = func() <-chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

// send sends a request. On a full connection it waits for a free slot, and returns errFull once giveUp is closed. Unless send returns
// an error, answer is called once, with the response or with the reason why it did not come.
func (c *conn) send(giveUp <-chan struct{}, m wire.Message, lend Lender, onResult func(result)) error {
	version, err := c.version(m)
	if err != nil {
		return err
	}
	return c.sendIn(giveUp, version, m, lend, onResult)
}

// takeSlot takes a token of inFlight. A connection that has ended needs none, because it sends nothing.
func (c *conn) takeSlot(giveUp <-chan struct{}) error {
	select {
	case c.inFlight <- struct{}{}:
		return nil
	default:
	}
	select {
	case c.inFlight <- struct{}{}:
	case <-c.ended:
	case <-giveUp:
		return errFull
	}
	return nil
}

// sendIn is send in a given version.
func (c *conn) sendIn(giveUp <-chan struct{}, version int16, m wire.Message, lend Lender, onResult func(result)) error {
	if err := c.takeSlot(giveUp); err != nil {
		return err
	}
	r := &request{key: wire.APIKey(m.Info().Type), version: version, lend: lend, onResult: onResult}
	c.writing.Lock()
	defer c.writing.Unlock()
	c.mu.Lock()
	if c.retired { // its tokens are of no further use: other callers stop waiting when it ends
		c.mu.Unlock()
		return errRetired
	}
	if c.failure != nil {
		defer c.mu.Unlock()
		return c.failure
	}
	r.id, r.sent = c.next, time.Now()
	c.next++
	c.waiting = append(c.waiting, r)
	c.mu.Unlock()

	frame := wire.AppendRequestHeader(wire.BeginFrame(nil), wire.RequestHeader{Key: r.key, Version: version, CorrelationID: r.id, ClientID: c.clientID})
	frame = m.AppendTo(frame, version)
	wire.EndFrame(frame, 0)
	c.nc.SetWriteDeadline(time.Now().Add(writeTimeout))
	if _, err := c.nc.Write(frame); err != nil {
		c.reset(err) // the reader answers all that wait, this request among them
	}
	return nil
}

// read takes responses until the connection ends, then answers what waits.
func (c *conn) read() {
	defer close(c.done)
	err := c.responses()
	c.close(err)
	c.mu.Lock()
	left, failure := c.waiting, c.failure
	c.waiting = nil
	c.mu.Unlock()
	for _, r := range left {
		r.onResult(result{err: failure})
	}
}

func (c *conn) responses() error {
	head := make([]byte, wire.FrameHead)
	for {
		if _, err := io.ReadFull(c.in, head); err != nil {
			return err
		}
		size, err := wire.FrameSize(head, c.frameLimit())
		if err != nil {
			return err
		}
		if err := c.response(size); err != nil {
			return err
		}
	}
}

// frameLimit returns the largest size of the next response. A fetch has any size, as in Kafka: its request bounds it, and a batch that
// the leader has stored must get through.
func (c *conn) frameLimit() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.waiting) > 0 && c.waiting[0].key == wire.KeyFetch {
		return wire.MaxFrame
	}
	return wire.MaxFrameDefault
}

// response reads a frame, and answers the oldest request with it.
func (c *conn) response(size int) error {
	c.mu.Lock()
	if len(c.waiting) == 0 {
		c.mu.Unlock()
		return errors.New("received a response without a request")
	}
	r := c.waiting[0]
	c.mu.Unlock()
	frame, release := r.lend.frame(size) // the records of the response stay in it
	defer c.missing.Store(0)
	if err := c.fill(frame); err != nil {
		release()
		return err
	}
	c.mu.Lock()
	c.waiting[0] = nil // or an idle connection would keep the request
	c.waiting = c.waiting[1:]
	c.heard = time.Now()
	last := c.retired && len(c.waiting) == 0
	c.mu.Unlock()
	<-c.inFlight
	response, err := r.parse(frame)
	if err != nil {
		release()
		r.onResult(result{err: err})
		return err
	}
	r.onResult(result{response: response, release: release})
	if last {
		return errRetired
	}
	return nil
}

// fill reads a frame, and keeps missing up to date.
func (c *conn) fill(frame []byte) error {
	for len(frame) > 0 {
		c.missing.Store(int64(len(frame)))
		n, err := io.ReadAtLeast(c.in, frame, 1)
		if err != nil {
			return err
		}
		frame = frame[n:]
	}
	c.missing.Store(whole)
	return nil
}

// awaitArriving waits for an answer for as long as a frame is arriving. A large response on a slow network would otherwise be given
// up and asked for again, for ever.
func (c *conn) awaitArriving(results <-chan result, limit time.Duration) (result, bool) {
	for before := int64(0); ; {
		missing := c.missing.Load()
		if missing == 0 || missing == before {
			select {
			case r := <-results: // it came together with the end of the time
				return r, true
			default:
				return result{}, false
			}
		}
		before = missing
		select {
		case r := <-results:
			return r, true
		case <-time.After(limit):
		}
	}
}

func (r *request) parse(frame []byte) (wire.Message, error) {
	id, body, err := wire.ParseResponseHeader(frame, r.key, r.version)
	if err != nil {
		return nil, err
	}
	if id != r.id {
		return nil, fmt.Errorf("received the correlation id %d, but expected %d", id, r.id)
	}
	if r.key == wire.KeyApiVersions && len(body) >= 2 && kafka.ErrorCode(binary.BigEndian.Uint16(body)) == kafka.UnsupportedVersion {
		return &wire.ApiVersionsResponse{ErrorCode: kafka.UnsupportedVersion}, nil // the rest is in version 0 (KIP-511)
	}
	m := wire.NewResponse(r.key)
	if err := wire.Decode(m, r.version, body); err != nil {
		return nil, err
	}
	return m, nil
}

// outdated reports whether the login has run out.
func (c *conn) outdated() bool { return !c.until.IsZero() && time.Now().After(c.until) }

// retire has the connection end when what it was asked is answered.
func (c *conn) retire() {
	c.mu.Lock()
	c.retired = true
	idle := len(c.waiting) == 0
	c.mu.Unlock()
	if idle {
		c.close(errRetired)
	}
}

// silent reports whether the oldest request has waited for so long, and no other response came since.
func (c *conn) silent(limit time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.waiting) == 0 {
		return false
	}
	since := c.waiting[0].sent
	if c.heard.After(since) {
		since = c.heard
	}
	return time.Since(since) >= limit
}

// deafSince reports whether requests wait and no response came since a moment.
func (c *conn) deafSince(t time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.waiting) > 0 && !c.heard.After(t)
}

// reset ends the connection and discards what the other node has not received. After a plain close the kernel would deliver it when
// the network is back, for many minutes.
func (c *conn) reset(err error) {
	if tcp, ok := c.socket.(interface{ SetLinger(seconds int) error }); ok {
		tcp.SetLinger(0) // fails only when the socket is closed already
	}
	c.fail(err)
	if c.socket != nil {
		c.socket.Close() // first, because TLS would wait to send its closing alert
	}
	c.nc.Close()
}

// close ends the connection.
func (c *conn) close(err error) {
	c.fail(err)
	c.nc.Close()
}

// fail records why the connection ends. The first reason counts.
func (c *conn) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failure == nil {
		c.failure = kafka.NetworkException.Errorf("the connection to %s was closed: %v", c.nc.RemoteAddr(), err)
		close(c.ended)
	}
}
