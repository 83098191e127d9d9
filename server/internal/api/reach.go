package api

import (
	"hash/maphash"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/listener"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// endpoint returns the address at which the client of this call is to reach a broker: the one that the broker registered for the listener. For
// this node, with advertised.listeners=auto, it is the address that the client's connection came in on, which the client can certainly reach.
func (c *call) endpoint(b *metadata.Broker) (host string, port int32, ok bool) {
	e, ok := b.Endpoint(c.Conn.Listener)
	if b.ID == c.t.o.NodeID && c.t.o.AutoAdvertised != nil && c.t.o.AutoAdvertised(c.Conn.Listener) {
		if h, p, err := net.SplitHostPort(c.Conn.Local.String()); err == nil {
			// A TLS client that came to this broker's own name checks the certificate against that name. Any other name may belong to
			// several brokers.
			if ok && e.Host != "" && strings.EqualFold(c.Conn.ServerName, e.Host) {
				h = e.Host
			}
			if n, err := strconv.ParseUint(p, 10, 16); err == nil {
				return h, int32(n), true
			}
		}
	}
	return e.Host, int32(e.Port), ok
}

func joinHostPort(host string, port int32) string {
	return net.JoinHostPort(host, strconv.Itoa(int(port)))
}

// reach detects and logs clients that fetch metadata and never connect to the advertised address. The broker cannot guess the right address
// behind network address translation, but it can report the problem. A client is identified by its address and client id. The state is
// bounded in size, and needs no goroutine or timer.
type reach struct {
	log *slog.Logger

	mu      sync.Mutex
	seed    maphash.Seed
	waiting map[visitor]visit // clients that have sent only Metadata requests so far
	settled generations       // clients that have reached the broker, or were logged
}

// visitor is the hash of a client's address and id: ids can be long.
type visitor uint64

type visit struct {
	first, last time.Time
	requests    int
}

const (
	// reachAfter is how long a client may take from its metadata to its first real request. reachMinRequests is how often it must have asked for
	// metadata in that time to be logged: a client that asks once may have wanted nothing else.
	reachAfter       = 30 * time.Second
	reachMinRequests = 3
	// reachGap is the longest pause of a client that is retrying. One that works with other brokers asks only every few minutes.
	reachGap = time.Minute
	// reachMax bounds what is remembered of clients.
	reachMax = 8192
)

// generations is a set that forgets: it holds the last reachMax members, and at most as many older ones.
type generations struct{ now, before map[visitor]struct{} }

func (g *generations) has(v visitor) bool {
	if _, ok := g.now[v]; ok {
		return true
	}
	_, ok := g.before[v]
	return ok
}

func (g *generations) add(v visitor) {
	if len(g.now) >= reachMax {
		g.now, g.before = nil, g.now
	}
	if g.now == nil {
		g.now = make(map[visitor]struct{})
	}
	g.now[v] = struct{}{}
}

// visitor needs mu.
func (r *reach) visitor(c *listener.Conn, clientID string) visitor {
	if r.waiting == nil {
		r.seed, r.waiting = maphash.MakeSeed(), make(map[visitor]visit)
	}
	return visitor(maphash.Comparable(r.seed, [2]string{host(c.Remote), clientID}))
}

// sawMetadata notes that a client was given an address. A client that asks repeatedly for longer than reachAfter, and does nothing else, is
// logged once.
func (r *reach) sawMetadata(c *listener.Conn, clientID, advertised string) {
	if c.Worked || cameTo(c.Local, advertised) && host(c.Remote) == host(c.Local) {
		return // on this machine there is nothing between the client and the address
	}
	if c.SoftwareName == "millrace" {
		return // many commands need only metadata, and the others report an unreachable address themselves
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	v := r.visitor(c, clientID)
	if r.settled.has(v) {
		return
	}
	now := time.Now()
	seen, known := r.waiting[v]
	if !known || now.Sub(seen.last) > reachGap {
		if len(r.waiting) >= reachMax {
			clear(r.waiting)
		}
		seen = visit{first: now}
	}
	seen.last = now
	seen.requests++
	if waited := now.Sub(seen.first); seen.requests >= reachMinRequests && waited >= reachAfter {
		delete(r.waiting, v)
		r.settled.add(v)
		// Verdict: harmless.
		r.log.Warn("a client asks for metadata again and again but never connects to the advertised address, which is in the attribute "+
			"`told`. Check that the client can resolve and reach that address, or correct advertised.listeners", logged.AdvertisedAddressUnused,
			"client", host(c.Remote), "client id", clientID, "told", advertised, "for", waited.Round(time.Second))
		return
	}
	r.waiting[v] = seen
}

// cameTo reports whether the address that a connection came in on is the advertised one, which may call the loopback by
// its name.
func cameTo(local net.Addr, advertised string) bool {
	if advertised == local.String() {
		return true
	}
	tcp, ok := local.(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback() && advertised == joinHostPort("localhost", int32(tcp.Port))
}

// sawWork notes that a client has reached an advertised address: it sent a request that is not part of bootstrapping. After the first time on
// a connection it costs one read of a field.
func (r *reach) sawWork(c *listener.Conn, clientID string) {
	if c.Worked {
		return
	}
	c.Worked = true
	r.mu.Lock()
	defer r.mu.Unlock()
	v := r.visitor(c, clientID)
	delete(r.waiting, v)
	r.settled.add(v)
}

// isBootstrapRequest reports whether a request is one that clients send to the address that they were configured with.
func isBootstrapRequest(key wire.APIKey) bool {
	switch key {
	case wire.KeyApiVersions, wire.KeyMetadata, wire.KeyDescribeCluster, wire.KeySaslHandshake, wire.KeySaslAuthenticate:
		return true
	}
	return false
}
