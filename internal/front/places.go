package front

import (
	"context"
	"net"
	"net/http"
	"sync"
	"time"
)

const (
	// standing is how many connections a server accepts beyond its places. They get a short answer, or that of a probe.
	standing = 8
	// firstRequest is how long a new connection has for its first request while others want its place.
	firstRequest = time.Second
	// A standing connection has probeTicks ticks to send a probe and get its answer while others want to stand. A pause of the process counts as
	// one tick, since no probe could be answered in it.
	probeTick  = 5 * time.Millisecond
	probeTicks = 4
	// seatTime is how long a request waits for a place.
	seatTime = 3 * time.Second
)

// places are the connections that a server may have, so that none of its clients takes the file descriptors of others in this process.
type places struct {
	limit int

	mu      sync.Mutex
	all     map[*place]bool
	ticks   int           // for which new connections have waited
	changed chan struct{} // closed when a connection becomes idle or leaves, for those that wait; nil: none waits
}

// place is one connection.
type place struct {
	net.Conn
	of *places

	// Under the lock of places.
	state    http.ConnState
	since    time.Time
	tick     int  // places.ticks at that time
	standing bool // it came when all places were taken, and gets no answer but that of a probe
	queued   bool // it stands, and its request is no probe
}

func newPlaces(limit int) *places { return &places{limit: limit, all: map[*place]bool{}} }

// entrance is a listener whose connections take places.
type entrance struct {
	net.Listener
	places *places
}

func (e *entrance) Accept() (net.Conn, error) {
	c, err := e.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return e.places.add(c), nil
}

// add gives a connection a place. Where no connection can leave for it yet, it waits, and so do those that the kernel holds behind it.
func (p *places) add(c net.Conn) *place {
	one := &place{Conn: c, of: p, state: http.StateNew}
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

// admit adds a connection if it can, and returns the one that leaves for it: the longest idle one, or else a standing one that is no probe.
// The caller has the lock.
func (p *places) admit(one *place) (leaves *place, ok bool) {
	if len(p.all) >= p.limit {
		leaves = p.oldest(func(o *place) bool {
			return o.state == http.StateIdle || o.state != http.StateActive && time.Since(o.since) > firstRequest
		})
		one.standing = leaves == nil || leaves.standing
	}
	if leaves == nil && len(p.all) >= p.limit+standing {
		if leaves = p.oldest(func(o *place) bool { return o.standing && o.queued }); leaves == nil {
			leaves = p.oldest(func(o *place) bool { return o.standing && p.ticks-o.tick >= probeTicks })
		}
		if leaves == nil && p.oldest(func(o *place) bool { return o.standing }) != nil {
			one.standing = false
			return nil, false
		}
	}
	delete(p.all, leaves)
	p.all[one], one.since, one.tick = true, time.Now(), p.ticks
	return leaves, true
}

// watch returns a channel that the next change closes. The caller has the lock.
func (p *places) watch() <-chan struct{} {
	if p.changed == nil {
		p.changed = make(chan struct{})
	}
	return p.changed
}

// idle returns the connection that may leave for another one; nil: none. The caller has the lock.
func (p *places) idle() *place {
	return p.oldest(func(o *place) bool {
		return !o.standing && (o.state == http.StateIdle || o.state == http.StateNew && time.Since(o.since) > firstRequest)
	})
}

// oldest returns the connection that has been in its state the longest, of those that f picks; nil: none. The caller has the lock.
func (p *places) oldest(f func(*place) bool) (found *place) {
	for o := range p.all {
		if f(o) && (found == nil || o.since.Before(found.since)) {
			found = o
		}
	}
	return found
}

// enter notes what a connection does.
func (o *place) enter(state http.ConnState) {
	if o == nil {
		return
	}
	o.of.mu.Lock()
	defer o.of.mu.Unlock()
	if o.state, o.since, o.tick = state, time.Now(), o.of.ticks; state == http.StateIdle {
		o.of.wake()
	}
}

// wake wakes the connections that wait for a place. The caller has the lock.
func (p *places) wake() {
	if p.changed != nil {
		close(p.changed)
		p.changed = nil
	}
}

// sit takes a place for a request on a connection that came when there was none, and waits for one a while. It reports whether there is one.
func (o *place) sit(ctx context.Context) bool {
	if o == nil {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, seatTime)
	defer cancel()
	for {
		o.of.mu.Lock()
		var leaves *place
		if o.standing && len(o.of.all) > o.of.limit {
			leaves = o.of.idle()
			delete(o.of.all, leaves)
		}
		if leaves != nil || len(o.of.all) <= o.of.limit {
			o.standing = false
		}
		standing := o.standing
		if standing && !o.queued {
			o.queued = true
			o.of.wake()
		}
		changed := o.of.watch()
		o.of.mu.Unlock()
		if leaves != nil {
			leaves.Conn.Close()
		}
		if !standing {
			return true
		}
		select {
		case <-changed:
		case <-time.After(firstRequest / 4): // the time of a connection without a request may be over
		case <-ctx.Done():
			return false
		}
	}
}

func (o *place) Close() error {
	o.of.mu.Lock()
	delete(o.of.all, o)
	o.of.wake()
	o.of.mu.Unlock()
	return o.Conn.Close()
}

type placeKey struct{}

// placeOf returns the place of a connection, which may be inside TLS; nil: it has none.
func placeOf(c net.Conn) *place {
	if outer, ok := c.(interface{ NetConn() net.Conn }); ok {
		c = outer.NetConn()
	}
	o, _ := c.(*place)
	return o
}

func placeIn(ctx context.Context) *place {
	o, _ := ctx.Value(placeKey{}).(*place)
	return o
}
