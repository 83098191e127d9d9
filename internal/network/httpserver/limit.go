package httpserver

import (
	"context"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxOverflow is how many connections a server accepts beyond its limit, in order to serve a health probe or to send a short error.
	maxOverflow = 8
	// firstRequestTimeout is how long a new connection has for its first request while others want its slot.
	firstRequestTimeout = time.Second
	// While other connections wait, an overflow connection has probeTicks ticks to send a probe and get the response. A pause of the process
	// counts as one tick, since no probe could be served during it.
	probeTick  = 5 * time.Millisecond
	probeTicks = 4
	// admitTimeout is how long a request waits for a slot.
	admitTimeout = 3 * time.Second
)

// connLimiter limits the connections of a server, so that none of its clients takes the file descriptors of others in this process.
type connLimiter struct {
	limit int

	mu      sync.Mutex
	all     map[*limitedConn]bool
	ticks   int           // counts the ticks during which new connections have waited
	changed chan struct{} // closed when a connection becomes idle or leaves, for those that wait; nil: none waits
}

// limitedConn is a connection that counts toward the limit.
type limitedConn struct {
	net.Conn
	of *connLimiter
	// receipt is that of the last response, if its handler follows it.
	receipt atomic.Pointer[Receipt]

	// Under the lock of connLimiter.
	state    http.ConnState
	since    time.Time
	tick     int  // connLimiter.ticks at that time
	overflow bool // it arrived when all slots were taken; until it gets one, only probes are served
	queued   bool // it is an overflow connection, and its request is no probe
}

func newConnLimiter(limit int) *connLimiter {
	return &connLimiter{limit: limit, all: map[*limitedConn]bool{}}
}

// limitedListener is a listener whose connections count toward the limit.
type limitedListener struct {
	net.Listener
	limiter *connLimiter
}

func (e *limitedListener) Accept() (net.Conn, error) {
	c, err := e.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return e.limiter.add(c), nil
}

// add admits a connection. If no other connection can be closed to make room yet, add waits, and so do the connections in the kernel's accept
// queue.
func (p *connLimiter) add(c net.Conn) *limitedConn {
	one := &limitedConn{Conn: c, of: p, state: http.StateNew}
	for {
		p.mu.Lock()
		leaves, ok := p.admit(one)
		changed, tick := p.watch(), p.ticks
		p.mu.Unlock()
		if leaves != nil {
			leaves.Conn.Close()
		}
		if ok {
			return one
		}
		select {
		case <-changed:
		case <-time.After(probeTick):
			p.mu.Lock()
			p.ticks = max(p.ticks, tick+1) // other listeners may wait, too
			p.mu.Unlock()
		}
	}
}

// admit adds a connection if it can, and returns the one that leaves for it: the longest idle one, or else an overflow connection that is no probe.
// The caller has the lock.
func (p *connLimiter) admit(one *limitedConn) (leaves *limitedConn, ok bool) {
	if len(p.all) >= p.limit {
		leaves = p.oldest(func(o *limitedConn) bool {
			return o.state == http.StateIdle || o.state != http.StateActive && time.Since(o.since) > firstRequestTimeout
		})
		one.overflow = leaves == nil || leaves.overflow
	}
	if leaves == nil && len(p.all) >= p.limit+maxOverflow {
		if leaves = p.oldest(func(o *limitedConn) bool { return o.overflow && o.queued }); leaves == nil {
			leaves = p.oldest(func(o *limitedConn) bool { return o.overflow && p.ticks-o.tick >= probeTicks })
		}
		if leaves == nil && p.oldest(func(o *limitedConn) bool { return o.overflow }) != nil {
			one.overflow = false
			return nil, false
		}
	}
	delete(p.all, leaves)
	p.all[one], one.since, one.tick = true, time.Now(), p.ticks
	return leaves, true
}

// watch returns a channel that the next change closes. The caller has the lock.
func (p *connLimiter) watch() <-chan struct{} {
	if p.changed == nil {
		p.changed = make(chan struct{})
	}
	return p.changed
}

// idle returns the connection that may leave for another one; nil: none. The caller has the lock.
func (p *connLimiter) idle() *limitedConn {
	return p.oldest(func(o *limitedConn) bool {
		return !o.overflow && (o.state == http.StateIdle || o.state == http.StateNew && time.Since(o.since) > firstRequestTimeout)
	})
}

// oldest returns the connection that has been in its state the longest, of those that f picks; nil: none. The caller has the lock.
func (p *connLimiter) oldest(f func(*limitedConn) bool) (found *limitedConn) {
	for o := range p.all {
		if f(o) && (found == nil || o.since.Before(found.since)) {
			found = o
		}
	}
	return found
}

// enter notes what a connection does.
func (o *limitedConn) enter(state http.ConnState) {
	if o == nil {
		return
	}
	if state == http.StateActive {
		o.receipt.Swap(nil).answered()
	}
	o.of.mu.Lock()
	defer o.of.mu.Unlock()
	if o.state, o.since, o.tick = state, time.Now(), o.of.ticks; state == http.StateIdle {
		o.of.wake()
	}
}

// wake wakes the connections that wait for a slot. The caller has the lock.
func (p *connLimiter) wake() {
	if p.changed != nil {
		close(p.changed)
		p.changed = nil
	}
}

// awaitSlot takes a slot for a request on a connection that came when there was none, and waits for one a while. It reports whether there is one.
func (o *limitedConn) awaitSlot(ctx context.Context) bool {
	if o == nil {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, admitTimeout)
	defer cancel()
	for {
		o.of.mu.Lock()
		var leaves *limitedConn
		if o.overflow && len(o.of.all) > o.of.limit {
			leaves = o.of.idle()
			delete(o.of.all, leaves)
		}
		if leaves != nil || len(o.of.all) <= o.of.limit {
			o.overflow = false
		}
		overflow := o.overflow
		if overflow && !o.queued {
			o.queued = true
			o.of.wake()
		}
		changed := o.of.watch()
		o.of.mu.Unlock()
		if leaves != nil {
			leaves.Conn.Close()
		}
		if !overflow {
			return true
		}
		select {
		case <-changed:
		case <-time.After(firstRequestTimeout / 4): // the time of a connection without a request may be over
		case <-ctx.Done():
			return false
		}
	}
}

// Write first concludes the receipt, because all that can follow a response before the next request is the alert with which TLS closes.
func (o *limitedConn) Write(b []byte) (int, error) {
	o.receipt.Load().Fate()
	return o.Conn.Write(b)
}

func (o *limitedConn) Close() error {
	o.receipt.Load().Fate()
	o.of.mu.Lock()
	delete(o.of.all, o)
	o.of.wake()
	o.of.mu.Unlock()
	return o.Conn.Close()
}

type connKey struct{}

// limitedConnOf returns the limitedConn of a connection, which may be inside TLS; nil: it has none.
func limitedConnOf(c net.Conn) *limitedConn {
	if outer, ok := c.(interface{ NetConn() net.Conn }); ok {
		c = outer.NetConn()
	}
	o, _ := c.(*limitedConn)
	return o
}

func limitedConnIn(ctx context.Context) *limitedConn {
	o, _ := ctx.Value(connKey{}).(*limitedConn)
	return o
}
