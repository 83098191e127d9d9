package listener

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/commitlog/refused"
	"github.com/millrace-io/millrace/server/internal/inflight"
	"github.com/millrace-io/millrace/server/internal/invariants"
	"github.com/millrace-io/millrace/server/internal/logged"
)

// Conn is one connection of a client.
type Conn struct {
	// ID is unique among the connections of the listener.
	ID uint64
	// Listener is the name of the listener, Local and Remote are the ends of the connection.
	Listener      string
	Local, Remote net.Addr
	// Principal identifies the client; without authentication it is User:ANONYMOUS.
	Principal string
	// ServerName is the host name that the client asked for in its TLS handshake; empty without TLS, or if it dialed an IP address.
	ServerName string
	// Software is what ApiVersions said of the client (KIP-511). Only the connection's own handler touches it.
	SoftwareName, SoftwareVersion string
	// Login belongs to the handler. It is the state of the client's authentication.
	Login any
	// Refused has the batches that the handler has refused with a retriable error. Only the connection's own handler touches it.
	Refused refused.Batches
	// Window belongs to the handler. It tracks the produce requests in flight.
	Window inflight.Window
	// Bare is set by the handler while the client's messages come without a request header, as SASL tokens do after version 0 of SaslHandshake.
	Bare bool
	// Worked is set by the handler once the client has sent more than bootstrap requests, such as ApiVersions and Metadata.
	Worked bool
	// Redirected is set by the handler once it has told the client to ask another broker for its coordinator.
	Redirected bool
	// AfterClose, if the handler has set it, is called after the connection was closed. Only the connection's own handler touches it.
	AfterClose func()
	// Opened is when the connection was accepted.
	Opened time.Time

	l   *Listener
	nc  net.Conn
	raw syscall.RawConn // nil when the connection is not a socket
	ip  netip.Addr
	// transport is the connection as it was accepted, below TLS.
	transport net.Conn
	// backlogged is set once a request has waited long for its turn, so later ones may have waited in the socket. Only the reader uses it.
	backlogged bool
	in         input
	// clientID is the client id of the last request. Only the reader uses it.
	clientID   string
	attendance censusEntry
	// application is set by MarkApplication.
	application atomic.Bool
	// begun counts the requests that the handler was given. Only the reader touches it.
	begun uint64
	// maxFrame is the largest frame that is accepted now. Only the reader touches it.
	maxFrame int
	// parks is the request that is being handled, if it will wait for other clients. keeps is how many bytes of memory it keeps meanwhile
	// (Request.Parks). Only the reader touches them.
	parks *Request
	keeps int64
	// writeDue is the write deadline. local says that the client is on the same machine and the send buffer still has its initial
	// size. Only the writer uses them.
	writeDue time.Time
	local    bool

	mu sync.Mutex
	// idle is signalled when a request is complete, for the reader that waits for its turn.
	idle *sync.Cond
	// queue holds the requests that were started and whose responses were not handed to a writer, in order.
	queue []*Request
	// produces and others count the requests in the queue that are not complete.
	produces, others int
	writing          bool // a writer is at work; it will see what is added to the queue
	reading          bool // the reader is between frames of its buffer; it will write what is complete
	closed           bool
	reason           error
	lastCompleted    time.Time // when the last request was complete
	failed           bool      // a request failed: nothing behind it is begun
	failing          bool      // nor answered, from when its turn comes
	wrote            sync.Cond
	stopWaiting      func() // ends the reader's wait for memory, while there is one
	held             held
	// unsent is how many bytes the responses in the queue have, those of ranges included.
	unsent int64
	// muted is until when nothing is read, since the client was faster than its quotas; zero: it was not.
	muted time.Time
	// staleBefore is when the last request with DropQueued was complete. A request that was received earlier ends the connection.
	staleBefore time.Time
	// deletionsStaleBefore is the same for DropQueuedDeletions.
	deletionsStaleBefore time.Time
}

// queueMax is how many requests of a connection may be running or have an unsent response: the node stops reading from a client
// that does not read its responses. unsentMax is the same limit in bytes, and bufferedMax in bytes that take memory: small
// requests may ask for ten thousand times their own size.
const (
	queueMax    = 512
	unsentMax   = 4 << 20
	bufferedMax = 64 << 10
)

func newConn(l *Listener, nc net.Conn, ip netip.Addr) *Conn {
	c := &Conn{ID: l.ids.Add(1), Listener: l.cfg.Name, Local: nc.LocalAddr(), Remote: nc.RemoteAddr(), Principal: "User:ANONYMOUS", Opened: time.Now(),
		l: l, nc: nc, transport: nc, ip: ip, maxFrame: l.cfg.MaxRequestBytes}
	if l.cfg.LoginBytes > 0 {
		c.maxFrame = min(c.maxFrame, l.cfg.LoginBytes)
	}
	c.held.moved.set(c.Opened)
	c.idle = sync.NewCond(&c.mu)
	c.wrote.L = &c.mu
	if tcp, ok := nc.(*net.TCPConn); ok {
		if raw, err := tcp.SyscallConn(); err == nil {
			c.raw, c.local = raw, ip.IsLoopback() || ip == addrOf(nc.LocalAddr())
		}
	}
	return c
}

// errIdle is why a connection without traffic is closed. It is not logged.
var errIdle = errors.New("idle for too long")

// serve reads and runs requests until the connection ends.
func (c *Conn) serve() {
	err := c.introduce()
	if err == nil {
		err = c.encrypt()
	}
	if err == nil {
		err = c.read()
	}
	c.in.drop()
	c.linger()
	c.close(err)
	if c.AfterClose != nil {
		c.AfterClose()
	}
	// A handler may still complete requests; what remains to be done for the connection ends here.
	c.mu.Lock()
	for c.writing || c.produces+c.others > 0 {
		if c.writing {
			c.wrote.Wait()
		} else {
			c.idle.Wait()
		}
	}
	c.releaseQueue()
	reason := c.reason
	c.mu.Unlock()
	c.depart()
	if reason != nil && !quiet(reason) {
		c.l.warn("a connection was closed because of an error", "client", c.Remote, "principal", c.Principal, "reason", reason)
	}
}

// quiet reports whether an end of a connection is an everyday one.
func quiet(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) || errors.Is(err, errIdle) || errors.Is(err, io.ErrClosedPipe) ||
		errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// lingerFor is how long the answers may take that are under way when the client sends no more, or nothing that makes sense.
// Kafka reads nothing while a request is under way, so it answers that one before it finds out.
const lingerFor = 2 * time.Second

// linger waits for the responses to the requests that were read, unless the connection ends.
func (c *Conn) linger() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reading = false
	over := false
	underWay := func() bool { return !c.closed && !over && (len(c.queue) > 0 || c.writing) }
	if !underWay() {
		return
	}
	timer := time.AfterFunc(c.l.lingerFor, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		over = true
		c.idle.Broadcast()
	})
	defer timer.Stop()
	for underWay() {
		if c.ready() && !c.writing {
			c.startWriter()
		}
		c.idle.Wait()
	}
}

func (c *Conn) read() error {
	for {
		c.sitOut()
		frame, err := c.in.next(c)
		if err != nil {
			if errors.Is(err, io.EOF) && c.in.pending() > 0 {
				err = fmt.Errorf("%w in the middle of a request, after %d bytes of it", io.ErrUnexpectedEOF, c.in.pending())
			}
			return err
		}
		if err := c.run(frame); err != nil {
			return err
		}
	}
}

// run parses a frame, waits for its turn, and hands it to the handler.
func (c *Conn) run(frame []byte) error {
	r := c.newRequest()
	var body []byte
	var err error
	if c.Bare {
		r.Header, body = wire.RequestHeader{Key: wire.KeySaslAuthenticate}, frame
	} else {
		body, err = r.Header.Parse(frame)
	}
	if err != nil {
		var unsupported *wire.UnsupportedError
		if !errors.As(err, &unsupported) || unsupported.Header.Key != wire.KeyApiVersions {
			if unsupported != nil {
				c.attendRefused(unsupported, frame)
			}
			recycle(r)
			return err
		}
	}
	c.clientID = r.Header.ClientID
	r.Body, r.Received, r.frameLen = body, time.Now(), len(frame)
	if err := c.weigh(r); err != nil {
		recycle(r)
		return err
	}
	c.sitOut() // the answer before this request may have come late, and with it the wait
	if err := c.enqueue(r); err != nil {
		c.unweigh(r)
		recycle(r)
		return err
	}
	r.delayed = c.backlogged
	if err != nil { // an ApiVersions that is too new gets the supported versions (KIP-511)
		r.Complete(wire.UnsupportedAPIVersions(r.Header.CorrelationID))
	} else {
		c.begun++
		number := c.begun
		r.number = number
		c.chargeArrival(r)
		c.handleCounted(r)
		c.leaves(number)
	}
	invariants.Poison(frame)
	c.flushIfDrained()
	c.mu.Lock()
	defer c.mu.Unlock()
	if last := len(c.queue) - 1; last >= 0 && c.queue[last] == r {
		r.Body = nil // it waits, and must not keep the buffer that it came in
	}
	if c.closed {
		return c.reason
	}
	return nil
}

// handle calls the handler. A panic in it costs the connection and never the node.
func (c *Conn) handle(r *Request) {
	key, version := r.Header.Key, r.Header.Version // the request may be another's when the handler panics
	defer func() {
		if p := recover(); p != nil {
			// Verdict: harmless.
			c.l.log.Error("a request ended in a panic; its connection is closed. Report this as a bug", logged.RequestPanicked,
				"api", key, "version", version, "client", c.Remote, "panic", p, "stack", string(debug.Stack()))
			err := fmt.Errorf("%s version %d ended in a panic: %v", key, version, p)
			c.mu.Lock()
			if slices.Contains(c.queue, r) && !r.done {
				c.finish(r, wire.Response{}, err)
				c.mu.Unlock()
				return // what came before it is still answered
			}
			c.mu.Unlock()
			c.close(err)
		}
	}()
	c.l.handler.Handle(r)
	if c.parks != nil {
		c.lighten()
	}
}

// requests lends requests to all connections, so that one that pipelines many makes no garbage and an idle one keeps
// none.
var requests = sync.Pool{New: func() any { return new(Request) }}

// newRequest takes a request out of the pool. The client's id is the one of the last request on this connection, most
// likely, and then parsing allocates nothing.
func (c *Conn) newRequest() *Request {
	r := requests.Get().(*Request)
	r.Conn, r.Header.ClientID = c, c.clientID
	return r
}

// recycle returns a request to the pool. Nothing may refer to it any more.
func recycle(r *Request) {
	*r = Request{}
	requests.Put(r)
}

// enqueue puts the request at the end of the queue when its turn has come: at once if no request is unfinished, or if it and all
// unfinished ones are Produces. It returns an error when the connection ends.
func (c *Conn) enqueue(r *Request) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	produce := r.Header.Key == wire.KeyProduce
	for !c.closed && !c.failed && (c.others > 0 || c.produces > 0 && !produce || len(c.queue) >= queueMax || c.unsent > unsentMax || c.held.buffered > bufferedMax) {
		// Finished responses must not wait for unfinished ones: the client may need them to continue.
		if c.ready() && !c.writing {
			c.startWriter()
		}
		if c.writing && c.in.buf != nil {
			c.held.began(c.in.buf.Cap())
		}
		c.idle.Wait()
		c.held.began(0)
		c.backlogged = c.backlogged || time.Since(r.Received) >= longWait
	}
	if c.closed || c.failed {
		return net.ErrClosed
	}
	if c.isStale(r) {
		return errQueuedTooLong
	}
	r.dropsDeletions = r.Received.Before(c.deletionsStaleBefore)
	if produce {
		c.produces++
	} else {
		c.others++
	}
	c.queue = append(c.queue, r)
	c.reading = true
	return nil
}

// complete is Request.Complete and Request.Fail.
func (c *Conn) complete(r *Request, response wire.Response, failure error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.finish(r, response, failure)
	if !c.reading && !c.writing && c.ready() && !c.writeAtOnce() {
		c.startWriter()
	}
}

// finish marks a request complete. The lock is held.
func (c *Conn) finish(r *Request, response wire.Response, failure error) {
	if r.done {
		panic("listener: a request was completed twice")
	}
	r.done, r.response, r.failure, r.onClose, r.Body = true, response, failure, nil, nil
	if r.dropsQueued {
		c.staleBefore = time.Now()
	}
	if r.dropsDeletions {
		c.deletionsStaleBefore = time.Now()
	}
	c.unweigh(r)
	c.countResponse(r)
	c.chargeResponse(r)
	if r.Header.Key == wire.KeyProduce {
		c.produces--
	} else {
		c.others--
	}
	api := c.l.stats.api(r.Header.Key)
	api.requests.Add(1)
	api.bytesIn.Add(int64(r.frameLen))
	if failure != nil {
		c.failed = true
		api.failed.Add(1)
	}
	if !r.Received.IsZero() {
		took := time.Since(r.Received)
		c.lastCompleted = r.Received.Add(took)
		if observe := c.l.cfg.Observe; observe != nil {
			observe(r.Header.Key, took)
		}
	}
	c.idle.Signal()
}

// ready reports whether the head of the queue can be written. The lock is held.
func (c *Conn) ready() bool { return len(c.queue) > 0 && c.queue[0].done }

// flushIfDrained ends a turn of the reader. When its buffer has no whole frame left it writes the finished responses. From then on,
// the goroutine that completes a request starts the write.
func (c *Conn) flushIfDrained() {
	whole := c.in.whole(c.maxFrame)
	if whole {
		c.mu.Lock()
		queued := len(c.queue)
		c.mu.Unlock()
		if queued < 128 {
			return
		}
	}
	c.mu.Lock()
	c.reading = false
	if !c.writing && c.ready() {
		c.writing = true
		large := c.unsent > unchargedMax
		c.mu.Unlock()
		switch { // the client may take its time over much
		case large && whole:
			c.held.began(c.in.buf.Cap())
		case large:
			c.in.rest(c)
		}
		c.write()
		return
	}
	c.mu.Unlock()
}

// startWriter writes from a goroutine of its own. The lock is held.
func (c *Conn) startWriter() {
	c.writing = true
	go c.write()
}

// close ends the connection: the reader and the writer fail, and parked requests are cancelled. Responses to earlier requests are
// still sent, unless reason is nil, which means that the node is shutting down.
func (c *Conn) close(reason error) { c.end(reason, reason == nil) }

// end is close. With atOnce it does not wait until the client has taken the pending responses. It returns false if the connection was
// already ending.
func (c *Conn) end(reason error, atOnce bool) bool {
	c.mu.Lock()
	if c.closed {
		if atOnce {
			c.nc.Close() // a client that does not read must not hold it up
		}
		c.mu.Unlock()
		return false
	}
	c.closed, c.reason = true, reason
	if c.stopWaiting != nil {
		c.stopWaiting()
	}
	var cancel []func()
	for _, r := range c.queue {
		if r.onClose != nil {
			cancel = append(cancel, r.onClose)
			r.onClose, r.cancelled = nil, true
		}
	}
	switch {
	case !atOnce && !c.writing && c.ready() && !errors.Is(reason, net.ErrClosed):
		c.startWriter() // which closes the socket when it is done
	case atOnce || !c.writing:
		c.nc.Close()
	}
	c.idle.Broadcast()
	c.mu.Unlock()
	for _, f := range cancel {
		f()
	}
	return true
}

// used returns when the client last began or was answered a request; the zero time of a connection that is ending.
func (c *Conn) used() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return time.Time{}
	}
	last := c.Opened
	if c.lastCompleted.After(last) {
		last = c.lastCompleted
	}
	if n := len(c.queue); n > 0 && c.queue[n-1].Received.After(last) {
		last = c.queue[n-1].Received
	}
	if c.held.input.Load() > 0 {
		if begun := c.held.inputSince.get(); begun.After(last) {
			last = begun
		}
	}
	return last
}

func (c *Conn) releaseQueue() {
	for _, r := range c.queue {
		c.uncountResponse(r)
		r.response.Release()
	}
	c.queue = nil
}

// timedOut reports whether an error is a deadline that passed.
func timedOut(err error) bool { return errors.Is(err, os.ErrDeadlineExceeded) }
